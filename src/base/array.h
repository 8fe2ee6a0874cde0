/*
 * array.h — growable arrays, whose capacity doubles when they are full.
 */
#pragma once

#include "base/compiler.h"
#include "base/mem.h"

/* Grows the array if it is full, so that items[count] can be written.  `first` is the initial
 * capacity.  The arguments are evaluated more than once. */
#define ARRAY_RESERVE(items, count, capacity, first)                                               \
    do {                                                                                           \
        if (UNLIKELY((count) == (capacity))) {                                                     \
            (capacity) = (capacity) == 0 ? (first) : 2 * (capacity);                               \
            (items) = mem_realloc(items, (capacity) * sizeof(typeof(*(items))));                   \
        }                                                                                          \
    } while (0)
