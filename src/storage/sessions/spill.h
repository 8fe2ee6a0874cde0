/*
 * spill.h — answers to forwarded writes that the sessions have no room for.
 *
 * Each becomes a hidden key of its partition (base/database.h), whatever its size.  So it is
 * replicated, snapshotted and moved like any key, but does not count as data.  It goes when a
 * later write of the same node says that it has arrived, or expires after SESSION_SPILLED_MS.
 *
 * Read next: sessions.h.
 */
#pragma once

#include "base/database.h"

struct entry;
struct kv;

/* For the write that `node` has numbered `seq`. */
struct slice spill_key(char to[PIECE_KEY_BYTES], uint64_t node, uint64_t seq);
/* While `entry` is applied. */
void spill_put(struct kv *kv, const struct entry *entry, uint64_t node, uint64_t seq,
               struct slice answer);
void spill_drop(struct kv *kv, uint64_t node, uint64_t seq);
/* False, and nothing is written: it is gone or damaged.  Valid until the partition changes. */
bool spill_find(const struct kv *kv, uint64_t node, uint64_t seq, struct slice *out_answer);
