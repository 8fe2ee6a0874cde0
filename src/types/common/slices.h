/*
 * slices.h — many words: members of sets, or keys.
 *
 * They lie where they were found.
 */
#pragma once

#include "base/slice.h"

#include <stdint.h>

struct slices {
    struct slice *at; /* owned */
    uint64_t count;
};

/* Drops those that stand there already.  The seed is one that clients cannot know, so that they
 * cannot slow this down. */
void slices_once_each(struct slices *slices, uint64_t seed);

/* Tells quickly whether a word is among some.  Zeroed: empty. */
struct slices_index {
    struct slices words; /* owned */
    uint64_t capacity;
    uint64_t *places; /* owned: in `words` plus one, by hash; 0: free */
    uint64_t slots, seed;
};
void slices_index_add(struct slices_index *index, struct slice word);
/* After the last one was added.  The seed as above. */
void slices_index_build(struct slices_index *index, uint64_t seed);
bool slices_index_has(const struct slices_index *index, struct slice word);
void slices_index_free(struct slices_index *index);
