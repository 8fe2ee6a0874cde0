/*
 * snapshot_delta.h — a partition as somebody has it, made from an earlier state and what differs.
 *
 * The taker has the partition as of the log index `since`, the giver as of a later one.  A key's
 * version is the index of its last write, so the giver knows what was written since.  All his other
 * keys the taker has as well, and beside them some that are gone.
 *
 *   taker   copies what he has, and makes an outline of its hashes (outline.h)
 *   giver   reads all he has: newer entries go into blocks (snapshot_block.h); cells of the outline
 *           with a hash into which no older key falls are "gone"; all goes into a digest
 *   taker   loads the blocks into the copy, drops what is gone, and reads the copy for its digest
 *
 * Only the digest says that the result is right.  It is of every byte that a whole snapshot would
 * have brought, in their order.  Wrong versions, bad memory, keys of one hash or a mistake here can
 * make a delta fail, but not make it wrong.
 *
 * "Gone" is a varint for each such cell: how many cells with a hash were passed since the last one.
 *
 * No step reads more than a block.  Nothing here changes what either side serves.
 *
 * Read next: partition/snapshot/snapshot_transfer.h.
 */
#pragma once

#include "base/buffer.h"
#include "base/compiler.h"
#include "storage/kv/kv_store.h"

struct delta_giver;

struct delta_giver *delta_giver_new(uint64_t hash_seed);
void delta_giver_free(struct delta_giver *giver); /* NULL is allowed */
/* More of the outline, before the first step.  Untrusted bytes: false when they are too many. */
MUST_USE bool delta_giver_outline(struct delta_giver *giver, uint64_t since, struct slice more);
/* Reads more of the view, which is the same each time.  Appends to *block, counted in *entries, and
 * to *gone.  False: that was the last. */
MUST_USE bool delta_giver_step(struct delta_giver *giver, struct kv_view *view,
                               struct buffer *block, uint32_t *entries, struct buffer *gone);
/* After the last step. */
uint64_t delta_giver_digest(const struct delta_giver *giver);

struct delta_taker;

/* Takes one of the views of `old` until it is copied.  `copy` is empty.  Both are borrowed. */
struct delta_taker *delta_taker_new(struct kv *old, uint64_t since, struct kv *copy);
void delta_taker_free(struct delta_taker *taker); /* NULL is allowed */
/* Copies some, and appends to *outline.  False: that was the last; blocks may be loaded now. */
MUST_USE bool delta_taker_copy(struct delta_taker *taker, struct buffer *outline);
/* Untrusted bytes: false when they are too many. */
MUST_USE bool delta_taker_gone(struct delta_taker *taker, struct slice more);

enum delta_check { DELTA_GOES_ON, DELTA_SAME, DELTA_DIFFERS };
/* When all has come: a step towards knowing whether the copy is what the giver has. */
MUST_USE enum delta_check delta_taker_check(struct delta_taker *taker, uint64_t digest);
/* After DELTA_SAME: what the blocks of a whole snapshot would have had. */
uint64_t delta_taker_whole_bytes(const struct delta_taker *taker);
