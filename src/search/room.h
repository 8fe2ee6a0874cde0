/*
 * room.h — memory that is counted, and that grows without a long copy.
 */
#pragma once

#include "base/buffer.h"
#include "base/mover.h"
#include "base/pace.h"

/* As realloc, and keeps *bytes up to date.  Size 0 goes with NULL.  Memory moves only when its size
 * class changes, so an array needs no capacity beside its count. */
void *room_resize(uint64_t *bytes, void *memory, size_t size, size_t new_size);

static inline void room_free(uint64_t *bytes, void *memory, size_t size)
{
    (void)room_resize(bytes, memory, size, 0);
}

/* As mover_offer, for memory of this size from room_resize. */
MUST_USE void *room_offer(struct mover *mover, void *memory, size_t size);

/* As mempcpy, buffer_reserve and buffer_append_slice, with pauses. */
char *room_copy(char *to, struct slice from, struct pace *pace);
char *room_reserve(struct buffer *buffer, size_t more, struct pace *pace);
void room_append(struct buffer *buffer, struct slice bytes, struct pace *pace);

enum { ROOM_PIECE_BYTES = 32 << 10 };

/* Takes the next piece off a text.  A piece is short enough to scan without a pause. */
static inline struct slice room_take_piece(struct slice *text)
{
    size_t size = text->size < ROOM_PIECE_BYTES ? text->size : ROOM_PIECE_BYTES;
    *text = slice_make(text->data + size, text->size - size);
    return slice_make(text->data - size, size);
}

/* An array in pages, whose items never move.  Zeroed: empty. */
enum { ROOM_PAGE_ITEMS = 256 };
struct room_array {
    char **pages;
    uint32_t count;
};

static inline void *room_at(const struct room_array *array, uint32_t at, size_t item_size)
{
    return array->pages[at / ROOM_PAGE_ITEMS] + at % ROOM_PAGE_ITEMS * item_size;
}

static inline uint32_t *room_u32(const struct room_array *array, uint32_t at)
{
    return room_at(array, at, sizeof(uint32_t));
}

/* Returns item `at`, after appending zeroed items if the array is too short. */
void *room_extend(uint64_t *bytes, struct room_array *array, uint32_t at, size_t item_size);
/* Returns the new item, zeroed. */
void *room_push(uint64_t *bytes, struct room_array *array, size_t item_size);
void room_pop(uint64_t *bytes, struct room_array *array, size_t item_size);
void room_clear(uint64_t *bytes, struct room_array *array, size_t item_size);
