/*
 * stale.h — members that have left a sorted set, and are still in its tree by name.
 *
 * A range leaves the tree by score in logarithmic time, but in the tree by name (items_large.h) its
 * members stand anywhere.  So they stay there at first: the range is kept to tell what is to be
 * swept, and until then an item by name counts only if the tree by score has it too.  Sweeping
 * happens between commands, and a little with each new member, so that it cannot fall behind.
 *
 * Replicas sweep each at its own pace: nothing that a command does or answers depends on it.
 */
#pragma once

#include "base/compiler.h"
#include "storage/values/items_large.h"

/* Of a sorted set: whether an item of its tree by name is a member no more. */
bool stale_is(const struct items_large *zset, const struct tree_item *by_name);
/* These members are about to leave the tree by score. */
void stale_add(struct items_large *zset, uint64_t rank, uint64_t count);
/* A copy has to sweep the same. */
void stale_copy(struct items_large *to, const struct items_large *from);
/* Nothing more is swept: it is about to be freed, or its tree by name is. */
void stale_forget(struct items_large *zset);
/* Looks at up to `budget` members of one that has any to sweep. */
void stale_sweep(struct items_large *zset, uint32_t budget);
/* The same for any sorted set of the heap; true while there are more. */
bool stale_sweep_any(struct tree_heap *heap, uint32_t budget);

/* A copy in another heap must not be the last to hold a node of this one, whose sweeping goes on.
 * So a list of pins holds all that sweeping lets go of.  NULL is an empty list. */
struct stale_pin;
/* As it is now, unless the list has it so already. */
void stale_pin(struct stale_pin **pins, const struct items_large *zset);
/* When the copies are gone, and their trash too. */
void stale_unpin_all(struct stale_pin **pins);
