/*
 * kv_defrag.h — entries and their values move out of nearly empty pages.
 *
 * A *pass* visits the keys of a partition in the order of their hashes, and pauses also within a
 * large value.  Keys may change between its steps.  If shared leaves were forwarded
 * (storage/btree/tree_defrag.h), a second round finds the parents that the first one has missed.
 *
 * Whoever points into a tree between two steps has to make kv_is_shown true.  Then only those
 * blocks move that a write might change in place, too.
 *
 * Read next: base/mover.h, partition/memory/defrag.h (when this is done).
 */
#pragma once

#include "base/mover.h"

struct kv;

/* A step of the partition's pass, which it begins if need be.  True: the pass is over.  The mover's
 * reach is MOVE_NOTHING or MOVE_ALL. */
bool kv_defrag(struct kv *kv, struct mover *mover);
/* Gives up the pass, if one is under way. */
void kv_defrag_end(struct kv *kv);
