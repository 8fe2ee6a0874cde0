/*
 * mem.h — the heap.  mem.c is the only file that may call an allocator.
 *
 * Allocation does not fail: when the machine has no memory left the process says so in one line
 * and ends (a database that limps on after a failed allocation cannot keep its promises).  What a
 * client may cause to be allocated is bounded before it comes to that (limits.h, maxmemory).
 */
#pragma once

#include "base/slice.h"

#include <stddef.h>
#include <stdint.h>

/* Uninitialised memory of `size` bytes (size > 0), owned by the caller until mem_free. */
[[nodiscard]] void *mem_alloc(size_t size);
/* Zeroed memory. */
[[nodiscard]] void *mem_zalloc(size_t size);
/* Zeroed memory aligned to `alignment` (a power of two); freed with mem_free. */
[[nodiscard]] void *mem_zalloc_aligned(size_t alignment, size_t size);
/* As realloc; `memory` may be NULL. */
[[nodiscard]] void *mem_realloc(void *memory, size_t size);
[[nodiscard]] char *mem_string(struct slice text); /* a copy that ends in a NUL */
/* NULL is allowed. */
void mem_free(void *memory);
/* As mem_free, for a caller that knows the size it asked for (cheaper with jemalloc). */
void mem_free_sized(void *memory, size_t size);
/* The bytes really reserved for an allocation of `size` bytes. */
size_t mem_good_size(size_t size);
/* ── moving ──────────────────────────────────────────────────────────────────────────────────────
 *
 * What many deletions leave behind are pages that are nearly empty.  Allocations that can move give
 * them back. */

/* Whether it stands in a run of pages that has so much free room that it should go. */
bool mem_is_sparse(const void *memory);
/* The same bytes in another place, in the run of pages that is being filled. */
[[nodiscard]] void *mem_copy_densely(const void *memory, size_t size);
/* The same, and `memory` is freed. */
[[nodiscard]] void *mem_move(void *memory, size_t size);
/* Bytes of the pages that hold allocations: never less than mem_allocated_bytes.  Refreshed
 * alike. */
size_t mem_active_bytes(void);

/* Bytes the process has allocated and not freed, as the allocator counts them; refreshed at most
 * when mem_stats_refresh is called (that call costs microseconds). */
size_t mem_allocated_bytes(void);
size_t mem_resident_bytes(void);
size_t mem_retained_bytes(void); /* addresses that the allocator keeps without their pages */
void mem_stats_refresh(void);
/* Counts the bytes that this thread has ever allocated, for who looks too often to refresh.  NULL:
 * the allocator does not say. */
const uint64_t *mem_thread_counter(void);
/* Gives freed pages back to the machine, now.  Slow when they are many: not for the loop. */
void mem_release(void);
/* From now on a thread of the allocator's does so by itself, with what was not used for seconds.
 * Without it freed pages stay until something else is allocated. */
void mem_release_begin(void);
/* Where this thread's memory comes from.  A thread that makes what another one is going to change
 * takes its memory from the same place: what is freed is used again only there. */
unsigned mem_arena(void);
void mem_arena_use(unsigned arena);
/* Name and version of the allocator built in. */
const char *mem_allocator_name(void);
