/*
 * handles.h — a table that gives pointers small numbers, by which messages can name them.
 *
 * A number that is released is the next to be given out. So a message that may come late has to
 * carry something more that tells the holders of one number apart.
 */
#pragma once

#include "base/mem.h"

#include <stdint.h>

/* Zeroed, it is empty. */
struct handles {
    void **items;       /* owned array; NULL: released */
    uint32_t *released; /* owned stack */
    uint32_t count;     /* numbers below this have been given out */
    uint32_t released_count, capacity;
};

static inline uint32_t handles_in_use(const struct handles *handles)
{
    return handles->count - handles->released_count;
}

static inline uint32_t handles_take(struct handles *handles, void *item)
{
    enum { FIRST_CAPACITY = 64 };
    if (handles_in_use(handles) == handles->capacity) {
        handles->capacity = handles->capacity == 0 ? FIRST_CAPACITY : 2 * handles->capacity;
        handles->items = mem_realloc(handles->items, handles->capacity * sizeof(void *));
        handles->released = mem_realloc(handles->released, handles->capacity * sizeof(uint32_t));
    }
    uint32_t handle = handles->released_count > 0 ? handles->released[--handles->released_count]
                                                  : handles->count++;
    handles->items[handle] = item;
    return handle;
}

static inline void handles_release(struct handles *handles, uint32_t handle)
{
    handles->items[handle] = NULL;
    handles->released[handles->released_count++] = handle;
}

/* Any number may be asked for. NULL: nothing has it. */
static inline void *handles_find(const struct handles *handles, uint64_t handle)
{
    return handle < handles->count ? handles->items[handle] : NULL;
}

static inline void handles_deinit(struct handles *handles)
{
    mem_free(handles->items);
    mem_free(handles->released);
}
