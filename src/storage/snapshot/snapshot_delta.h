/*
 * snapshot_delta.h — brings a replica's outdated partition up to date by transferring only the
 * differences, instead of a whole snapshot.  The identifiers call the sender `giver`, and the
 * receiver `taker`.
 *
 * The receiver has the partition as of the log index `since`, and the sender as of a later index.
 * A key's version is the index of its last write, so the sender knows which keys were written
 * since.  The receiver has all of the sender's other keys, and also some that have been deleted.
 *
 *   receiver   copies its partition, and makes a sketch of its key hashes (key_hash_sketch.h)
 *   sender     reads all its keys: newer entries go into blocks (snapshot_block.h); occupied cells
 *              of the sketch into which no older key falls are "gone"; everything is digested
 *   receiver   loads the blocks into the copy, deletes what is gone, and digests the copy
 *
 * Only the digest proves that the result is right.  It covers every byte that a whole snapshot
 * would have had, in order.  Wrong versions, faulty memory, hash collisions or a bug here can make
 * a delta fail, but cannot make it wrong.
 *
 * The "gone" list has a varint for each such cell: the number of occupied cells skipped since the
 * previous one.
 *
 * No step reads more than one block.  Nothing here changes the data that either side serves.
 *
 * Read next: partition/snapshot/snapshot_transfer.h.
 */
#pragma once

#include "base/buffer.h"
#include "storage/kv/kv_store.h"

struct delta_giver;

struct delta_giver *delta_giver_new(uint64_t hash_seed);
/* Frees the sender's state.  NULL is allowed. */
void delta_giver_free(struct delta_giver *giver);
/* Appends untrusted bytes to the receiver's sketch of key hashes, before the first
 * delta_giver_step.  Returns false if the sketch would be too large. */
[[nodiscard]] bool delta_giver_outline(struct delta_giver *giver, uint64_t since,
                                       struct slice more);
/* Reads the next part of `view`, the sender's point-in-time view of the partition, which must be
 * the same in every call.  Appends changed entries to *block, counting them in *entries, and
 * deletions to *gone.  Returns false after the last step. */
[[nodiscard]] bool delta_giver_step(struct delta_giver *giver, struct kv_view *view,
                                    struct buffer *block, uint32_t *entries, struct buffer *gone);
/* Returns the digest of the whole partition from which the delta was made.  It is valid after the
 * last delta_giver_step. */
uint64_t delta_giver_digest(const struct delta_giver *giver);

struct delta_taker;

/* Starts receiving a delta: `old`, the partition as of log index `since`, will be copied into the
 * empty `copy`.  Until then it occupies one of the KV_VIEWS_MAX point-in-time views of `old`.  The
 * caller keeps owning both. */
struct delta_taker *delta_taker_new(struct kv *old, uint64_t since, struct kv *copy);
/* Frees the receiver's state.  NULL is allowed. */
void delta_taker_free(struct delta_taker *taker);
/* Copies the next batch of the outdated partition's keys, and appends a compact sketch of their
 * hashes, for the delta's sender, to *outline.  Returns false when copying is finished and the
 * sender's blocks may be loaded. */
[[nodiscard]] bool delta_taker_copy(struct delta_taker *taker, struct buffer *outline);
/* Appends untrusted bytes to the list of deleted keys that arrives with the delta.  Returns false
 * if the list would be too long. */
[[nodiscard]] bool delta_taker_gone(struct delta_taker *taker, struct slice more);

enum delta_check { DELTA_GOES_ON, DELTA_SAME, DELTA_DIFFERS };
/* Once the whole delta has arrived, runs one step of applying its deletions to the receiver's copy
 * of the partition, and comparing that with the sender's digest.  Repeat it while it returns
 * DELTA_GOES_ON. */
[[nodiscard]] enum delta_check delta_taker_check(struct delta_taker *taker, uint64_t digest);
/* Returns the size that the blocks of a whole snapshot would have had.  It is valid after
 * delta_taker_check has returned DELTA_SAME. */
uint64_t delta_taker_whole_bytes(const struct delta_taker *taker);
