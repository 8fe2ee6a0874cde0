/*
 * id_set.h — ids that a query has gathered: a sorted array if they are few, or else a bitmap.
 */
#pragma once

#include "base/assert.h"
#include "base/pace.h"

#include <stdint.h>

struct id_set {
    uint64_t *words;
    uint32_t count; /* of those in use */
    uint32_t id_end;
    uint64_t most;
    bool is_bitmap;
};

/* The memory that a set needs for up to so many additions. */
size_t id_set_bytes(uint64_t most, uint32_t id_end);
struct id_set id_set_of(void *memory, uint64_t most, uint32_t id_end);

/* In any order, also twice.  Ids from id_end on are ignored.  id_set_sort must follow. */
static inline void id_set_add(struct id_set *set, uint32_t id)
{
    if (id < set->id_end && set->is_bitmap) {
        set->words[id / 64] |= UINT64_C(1) << id % 64;
    } else if (id < set->id_end) {
        ASSERT(set->count < set->most);
        set->words[set->count++] = id;
    }
}

void id_set_sort(struct id_set *set, struct pace *pace);
/* The first from this one on, or POSTING_END. */
uint32_t id_set_seek(const struct id_set *set, uint32_t id);
bool id_set_has(const struct id_set *set, uint32_t id);
