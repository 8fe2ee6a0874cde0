/*
 * array.h — arrays that double when they are full.
 */
#pragma once

#include "base/mem.h"

/* Makes room for items[count]; `first` is the first capacity.  Arguments are used several times. */
#define ARRAY_RESERVE(items, count, capacity, first)                                               \
    do {                                                                                           \
        if (UNLIKELY((count) == (capacity))) {                                                     \
            (capacity) = (capacity) == 0 ? (first) : 2 * (capacity);                               \
            (items) = mem_realloc(items, (capacity) * sizeof(__typeof__(*(items))));               \
        }                                                                                          \
    } while (0)
