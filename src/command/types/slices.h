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
