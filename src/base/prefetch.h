/*
 * prefetch.h — asking for memory some time before it is needed.
 *
 * What a node knows of its groups and keys is larger than the processor's caches, and a line that
 * is in none of them costs as much as some hundred instructions.  Lines that are asked for together
 * arrive together.
 */
#pragma once

#include <stddef.h>

enum { CACHE_LINE_BYTES = 64 };

/* To gcc a function that only fetches has no effect, and it drops the calls; so this claims one. */
static inline void prefetch_line(const void *at)
{
    __builtin_prefetch(at);
    __asm__ volatile("");
}

/* Every line of [from, from + size).  Any address will do: nothing is read. */
static inline void prefetch(const void *from, size_t size)
{
    for (size_t at = 0; at < size; at += CACHE_LINE_BYTES) {
        prefetch_line((const char *)from + at);
    }
    prefetch_line((const char *)from + size - 1);
}
