/*
 * kv_block.h — a long text in memory of its own, which entries share.
 *
 *   references, size | text --> free <-- a seal for each page of the text, the first one last
 *
 * A command that reads or changes a few bytes of a long text checks only their pages (base/seal.h).
 *
 * A *lazy* block is a copy whose pages are made when they are first checked, of its origin or of
 * zeros.  So an overlay changes a few bytes of a long text at the cost of a few pages, and a text
 * that arrives in parts takes its memory as they come.  The origin may also be a part of a spool.
 *
 * Read next: kv_entry.h.
 */
#pragma once

#include "base/spool.h"
#include "storage/kv/kv_entry.h"

enum { KV_PAGE_BYTES = 1024 };

struct kv_block {
    struct kv_shared shared;
    uint32_t size;
    struct kv_lazy *lazy; /* owned; NULL: all pages are there */
    char bytes[];
};

/* What a block with so much text takes, the allocator's rounding included. */
size_t kv_block_memory(size_t size);

/* With one reference, the caller's. */
struct kv_block *kv_block_new(struct slice text);
struct kv_block *kv_block_copy(struct kv_block *block);
/* A lazy one, of a text that lies in the spool. */
struct kv_block *kv_block_borrow(struct spool *spool, struct slice text);
/* The same with `before` and `behind` around the text, which are copied. */
struct kv_block *kv_block_borrow_between(struct spool *spool, struct slice before,
                                         struct slice text, struct slice behind);
/* A lazy copy, with zeros behind the text up to `size`.  `block` NULL: only zeros. */
struct kv_block *kv_block_fork(struct kv_block *block, size_t size);
/* Makes all pages: it is lazy no more. */
void kv_block_complete(struct kv_block *block);
void kv_block_unref(struct kv_block *block);

static inline struct kv_block *kv_block_share(struct kv_block *block)
{
    block->shared.refs += 1;
    return block;
}

/* Not checked. */
static inline struct slice kv_block_text(const struct kv_block *block)
{
    return slice_make(block->bytes, block->size);
}

/* Checks the seals of these bytes, as far as the text has them.  Only then may they be read. */
void kv_block_check(const struct kv_block *block, size_t offset, size_t size);
/* Writes over part of the text or behind it, zeros in between; its memory has room for that.  The
 * pages get new seals, after the old ones were checked. */
void kv_block_write(struct kv_block *block, size_t offset, struct slice part);
/* Copies whole pages, checked, without making those that a lazy block lacks. */
void kv_block_read(const struct kv_block *block, size_t offset, size_t size, char *to);
/* Writes whole pages, whatever they were.  With its last one a block is lazy no more. */
void kv_block_fill(struct kv_block *block, size_t offset, struct slice pages);
/* At most so many bytes differ from `other` (may be NULL) with zeros behind it. */
size_t kv_block_own_bytes(const struct kv_block *block, const struct kv_block *other);
/* The first page from `offset` on, which begins one, that may differ from a text of `other_size`
 * bytes with zeros behind it; block->size: none.  `other`: its block, or NULL if it has none. */
size_t kv_block_skip_same(const struct kv_block *block, size_t offset, const struct kv_block *other,
                          size_t other_size);
