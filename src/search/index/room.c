/*
 * room.c — see room.h.
 */
#include "search/index/room.h"

#include "base/assert.h"
#include "base/mem.h"
#include "storage/kv/kv_entry.h"

void *room_resize(uint64_t *bytes, void *memory, size_t size, size_t new_size)
{
    size = kv_size_class(size);
    new_size = kv_size_class(new_size);
    *bytes += new_size - size;
    if (new_size == 0) {
        mem_free(memory);
        return NULL;
    }
    return new_size == size ? memory : mem_realloc(memory, new_size);
}

char *room_copy(char *to, struct slice from, struct pace *pace)
{
    while (from.size > 0) {
        struct slice piece = room_take_piece(&from);
        to = mempcpy(to, piece.data, piece.size);
        (void)pace_spend(pace, piece.size / 4);
    }
    return to;
}

char *room_reserve(struct buffer *buffer, size_t more, struct pace *pace)
{
    if (UNLIKELY(buffer->capacity - buffer->size < more && buffer->capacity > ROOM_PIECE_BYTES)) {
        struct buffer larger = { 0 };
        room_copy(buffer_reserve(&larger, 2 * buffer->size + more), buffer_slice(buffer), pace);
        larger.size = buffer->size;
        buffer_free(buffer);
        *buffer = larger;
    }
    return buffer_reserve(buffer, more);
}

void room_append(struct buffer *buffer, struct slice bytes, struct pace *pace)
{
    room_copy(room_reserve(buffer, bytes.size + 1, pace), bytes, pace);
    buffer->size += bytes.size;
}

void *room_push(uint64_t *bytes, struct room_array *array, size_t item_size)
{
    ASSERT(array->count < UINT32_MAX);
    if (array->count % ROOM_PAGE_ITEMS == 0) {
        size_t page = array->count / ROOM_PAGE_ITEMS;
        array->pages =
            room_resize(bytes, array->pages, page * sizeof(char *), (page + 1) * sizeof(char *));
        array->pages[page] = room_resize(bytes, NULL, 0, ROOM_PAGE_ITEMS * item_size);
    }
    return memset(room_at(array, array->count++, item_size), 0, item_size);
}

void room_pop(uint64_t *bytes, struct room_array *array, size_t item_size)
{
    ASSERT(array->count > 0);
    if (--array->count % ROOM_PAGE_ITEMS == 0) {
        size_t page = array->count / ROOM_PAGE_ITEMS;
        room_free(bytes, array->pages[page], ROOM_PAGE_ITEMS * item_size);
        array->pages =
            room_resize(bytes, array->pages, (page + 1) * sizeof(char *), page * sizeof(char *));
    }
}
