/*
 * snapshot_block.h — the entries of a partition as blocks of bytes, and back.
 *
 * One codec for two uses: the blocks of a snapshot file (snapshot_writer.c, snapshot_reader.c), and
 * those in which a view is streamed to another node.  A block is a row of encoded entries
 * (snapshot_format.h) in hash order and nothing else; how many there are, and a checksum, travel
 * beside it.
 *
 * Read next: snapshot_format.h (the bytes of an entry).
 */
#pragma once

#include "base/buffer.h"
#include "storage/snapshot/snapshot.h"

/* Appends the view's next entries to *out: at most budget_entries, and none once bytes_target bytes
 * have been added (the last one may go beyond) or the view is not ready.  Adds how many to
 * *out_entries.  False: the view is at its end, and what this call appended was the last of it. */
[[nodiscard]] bool snapshot_block_fill(struct kv_view *view, uint32_t budget_entries,
                                       size_t bytes_target, struct buffer *out,
                                       uint32_t *out_entries);

/* Some entries as they are now, whatever becomes of them while they are written.  To be freed
 * before the keyspace they come from. */
struct snapshot_pick;
struct snapshot_pick *snapshot_pick_new(void);
void snapshot_pick_free(struct snapshot_pick *pick); /* NULL is allowed */
/* Adds those whose keys have this hash. */
void snapshot_pick_add(struct snapshot_pick *pick, const struct kv *kv, uint64_t hash);
/* As snapshot_block_fill. */
[[nodiscard]] bool snapshot_pick_fill(struct snapshot_pick *pick, size_t bytes_target,
                                      struct buffer *out, uint32_t *out_entries);

/* Puts a block's entries into the keyspace; those in it under the same keys are replaced.
 * Untrusted bytes: false when they are not exactly so many entries of known types; some may have
 * been put by then, so the keyspace is good for nothing but freeing. */
[[nodiscard]] bool snapshot_block_load(struct kv *kv, struct slice body, uint32_t entries);
/* The same, for a reader that says what is wrong: SNAPSHOT_GOOD, or SNAPSHOT_DAMAGED or
 * SNAPSHOT_TOO_NEW with a text in *out_detail.  Adds to *parts how many of the entries were further
 * parts of a value: no keys of their own. */
[[nodiscard]] enum snapshot_check snapshot_block_check_load(struct kv *kv, struct slice body,
                                                            uint32_t entries, uint64_t *parts,
                                                            const char **out_detail);
