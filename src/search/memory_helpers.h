/*
 * memory_helpers.h — memory helpers for search indexes: allocations that update a byte counter, and
 * copies and arrays that never stall the event loop.
 */
#pragma once

#include "base/buffer.h"
#include "base/defrag_step_interface.h"
#include "base/yield_pacing.h"

/* Resizes memory like realloc, and updates the counter *bytes.  Size 0 corresponds to NULL.  Memory
 * moves only when its size class changes, so an array needs no separate capacity. */
void *tracked_resize(uint64_t *bytes, void *memory, size_t size, size_t new_size);

static inline void tracked_free(uint64_t *bytes, void *memory, size_t size)
{
    (void)tracked_resize(bytes, memory, size, 0);
}

/* Offers a block from tracked_resize to the defragmenter, like mover_offer.  Returns the block's
 * possibly new address. */
[[nodiscard]] void *tracked_offer(struct mover *mover, void *memory, size_t size);

/* Copies bytes like mempcpy, but may yield to the event loop during a long copy.  paced_reserve and
 * paced_append are yielding forms of buffer_reserve and buffer_append_slice. */
char *paced_copy(char *to, struct slice from, struct pace *pace);
char *paced_reserve(struct buffer *buffer, size_t more, struct pace *pace);
void paced_append(struct buffer *buffer, struct slice bytes, struct pace *pace);

enum { PACED_CHUNK_BYTES = 32 << 10 };

/* Removes the next chunk from the front of `text`, and returns it.  A chunk is short enough to scan
 * without yielding. */
static inline struct slice paced_take_chunk(struct slice *text)
{
    size_t size = text->size < PACED_CHUNK_BYTES ? text->size : PACED_CHUNK_BYTES;
    *text = slice_make(text->data + size, text->size - size);
    return slice_make(text->data - size, size);
}

/* A paged_array stores its items in pages of this many items, so items never move.  A zeroed array
 * is empty. */
enum { PAGED_ARRAY_PAGE_ITEMS = 256 };
struct paged_array {
    char **pages;
    uint32_t count;
};

static inline void *paged_array_at(const struct paged_array *array, uint32_t at, size_t item_size)
{
    return array->pages[at / PAGED_ARRAY_PAGE_ITEMS] + at % PAGED_ARRAY_PAGE_ITEMS * item_size;
}

static inline uint32_t *paged_array_u32(const struct paged_array *array, uint32_t at)
{
    return paged_array_at(array, at, sizeof(uint32_t));
}

/* Returns the item at index `at`, first appending zeroed items if the array is too short. */
void *paged_array_extend(uint64_t *bytes, struct paged_array *array, uint32_t at, size_t item_size);
/* Appends a zeroed item to the array, and returns it. */
void *paged_array_push(uint64_t *bytes, struct paged_array *array, size_t item_size);
void paged_array_pop(uint64_t *bytes, struct paged_array *array, size_t item_size);
void paged_array_clear(uint64_t *bytes, struct paged_array *array, size_t item_size);
