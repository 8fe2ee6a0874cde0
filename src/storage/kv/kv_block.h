/*
 * kv_block.h — a long text in memory of its own, which entries share.
 *
 *   references, size | text --> free <-- a seal for each page of the text, the first one last
 *
 * A command that reads or changes a few bytes of a long text checks only their pages (base/seal.h).
 *
 * Read next: kv_entry.h.
 */
#pragma once

#include "storage/kv/kv_entry.h"

struct kv_block {
    struct kv_shared shared;
    uint32_t size;
    char bytes[];
};

/* What a block with so much text takes, the allocator's rounding included. */
size_t kv_block_memory(size_t size);

/* With one reference, the caller's. */
struct kv_block *kv_block_new(struct slice text);
struct kv_block *kv_block_copy(const struct kv_block *block);
void kv_block_unref(struct kv_block *block);

/* Checks the seals of these bytes, as far as the text has them. */
void kv_block_check(const struct kv_block *block, size_t offset, size_t size);
/* Writes over part of the text or behind it, zeros in between; its memory has room for that.  The
 * pages get new seals, after the old ones were checked. */
void kv_block_write(struct kv_block *block, size_t offset, struct slice part);
