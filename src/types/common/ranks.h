/*
 * ranks.h — places in a collection: those that were found, or chosen at random.
 *
 * Items must not change while they are walked over: so LREM first looks for what it removes.
 */
#pragma once

#include "base/prng.h"
#include "storage/values/items.h"

/* Zeroed: none. */
struct ranks {
    uint64_t *at; /* owned */
    uint64_t count, capacity;
};

void ranks_free(struct ranks *ranks);
void ranks_add(struct ranks *ranks, uint64_t rank);
/* Chooses `count` of `total` (count <= total), each choice as likely as any other; ascending. */
void ranks_choose(struct ranks *ranks, struct prng *prng, uint64_t total, uint64_t count);
void ranks_reverse(struct ranks *ranks);
/* Removes these items, which stand here in ascending order. */
void ranks_remove(const struct ranks *ranks, struct items *items);

/* Of a hash with fields that are due: ranks among those that are there become ranks among all, and
 * `hash` sees all from now on.  Without may_search that takes a look at each one that is due. */
void ranks_among_all(struct ranks *ranks, struct items *hash, bool may_search);
/* Whether so many are found sooner one by one than by a look at all that are due. */
bool ranks_are_few(uint64_t count, const struct items *hash);
/* Ascending, and each once. */
void ranks_sort(struct ranks *ranks);
