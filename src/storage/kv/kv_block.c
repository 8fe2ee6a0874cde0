/*
 * kv_block.c — see kv_block.h.
 */
#include "storage/kv/kv_block.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/seal.h"

enum { PAGE_BYTES = 1024 };

static size_t pages_of(size_t size)
{
    return (size + PAGE_BYTES - 1) / PAGE_BYTES;
}

size_t kv_block_memory(size_t size)
{
    return kv_size_class(sizeof(struct kv_block) + size + pages_of(size) * sizeof(uint16_t));
}

/* In block->bytes. */
static size_t seal_at(const struct kv_block *block, size_t page)
{
    return kv_block_memory(block->size) - sizeof(*block) - (page + 1) * sizeof(uint16_t);
}

static uint16_t seal_of(const struct kv_block *block, size_t page)
{
    size_t left = block->size - page * PAGE_BYTES;
    return seal_16(seal_sum(
        page, slice_make(block->bytes + page * PAGE_BYTES, left < PAGE_BYTES ? left : PAGE_BYTES)));
}

static void seal_pages(struct kv_block *block, size_t begin, size_t end)
{
    for (size_t page = begin / PAGE_BYTES; page < pages_of(end); page++) {
        store_u16(block->bytes + seal_at(block, page), seal_of(block, page));
    }
}

struct kv_block *kv_block_new(struct slice text)
{
    struct kv_block *block = mem_alloc(kv_block_memory(text.size));
    block->shared.refs = 1;
    block->size = (uint32_t)text.size;
    memcpy(block->bytes, text.data, text.size);
    seal_pages(block, 0, text.size);
    return block;
}

struct kv_block *kv_block_copy(const struct kv_block *block)
{
    struct kv_block *copy = mem_alloc(kv_block_memory(block->size));
    memcpy(copy, block, kv_block_memory(block->size));
    copy->shared.refs = 1;
    return copy;
}

void kv_block_unref(struct kv_block *block)
{
    ASSERT(block->shared.refs > 0);
    block->shared.refs -= 1;
    if (block->shared.refs == 0) {
        mem_free_sized(block, kv_block_memory(block->size));
    }
}

void kv_block_check(const struct kv_block *block, size_t offset, size_t size)
{
    size_t end = offset + size < block->size ? offset + size : block->size;
    for (size_t page = offset / PAGE_BYTES; page < pages_of(end); page++) {
        seals_broken += load_u16(block->bytes + seal_at(block, page)) != seal_of(block, page);
    }
}

void kv_block_write(struct kv_block *block, size_t offset, struct slice part)
{
    size_t begin = offset < block->size ? offset : block->size;
    size_t end = offset + part.size;
    kv_block_check(block, begin, end - begin);
    if (end > block->size) {
        ASSERT(kv_block_memory(end) == kv_block_memory(block->size));
        memset(block->bytes + begin, 0, offset - begin);
        block->size = (uint32_t)end;
    }
    memcpy(block->bytes + offset, part.data, part.size);
    seal_pages(block, begin, end);
}
