/*
 * mem.c — the heap, by jemalloc (build with ALLOCATOR=libc for the C library's).
 */
#include "base/mem.h"

#include "base/assert.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#ifdef MINIDB_LIBC_MALLOC
#include <malloc.h>
#ifndef __GLIBC__
#error "ALLOCATOR=libc needs glibc: no other C library tells how much is allocated"
#endif
#else
#include <jemalloc/jemalloc.h>

enum { SPARSE_SHARE = 5 }; /* a run of pages with a fifth of its places free is sparse */

/* Read by jemalloc at start.  Keys lie all over the memory, so each access is a miss of the
 * translation cache with pages of 4 KiB.  No process of ours forks to copy them. */
extern const char *malloc_conf;
const char *malloc_conf = "thp:always";
#endif

[[noreturn]] COLD static void out_of_memory(size_t size)
{
    char what[64];
    (void)snprintf(what, sizeof(what), "out of memory allocating %zu bytes", size);
    panic_say(what);
    _Exit(1);
}

static void *checked(void *memory, size_t size)
{
    if (UNLIKELY(memory == NULL)) {
        out_of_memory(size);
    }
    return memory;
}

void *mem_alloc(size_t size)
{
    ASSERT(size > 0);
    return checked(malloc(size), size);
}

void *mem_zalloc(size_t size)
{
    ASSERT(size > 0);
    return checked(calloc(1, size), size);
}

void *mem_zalloc_aligned(size_t alignment, size_t size)
{
    ASSERT(size > 0);
    size_t rounded = (size + alignment - 1) / alignment * alignment;
    void *memory = checked(aligned_alloc(alignment, rounded), rounded);
    return memset(memory, 0, rounded);
}

void *mem_realloc(void *memory, size_t size)
{
    ASSERT(size > 0);
    return checked(memory == NULL ? malloc(size) : realloc(memory, size), size); /* a faster path */
}

void mem_free(void *memory)
{
    if (memory != NULL) { /* jemalloc takes its slow path for NULL */
        free(memory);
    }
}

#ifdef MINIDB_LIBC_MALLOC

void mem_free_sized(void *memory, size_t size)
{
    (void)size;
    free(memory);
}

size_t mem_good_size(size_t size)
{
    return size < 24 ? 32 : (size + 8 + 15) / 16 * 16; /* glibc's chunk header and granularity */
}

size_t mem_allocated_bytes(void)
{
    struct mallinfo2 info = mallinfo2();
    return info.uordblks + info.hblkhd;
}

size_t mem_resident_bytes(void)
{
    struct mallinfo2 info = mallinfo2();
    return info.arena + info.hblkhd;
}

size_t mem_retained_bytes(void)
{
    return 0;
}

void mem_stats_refresh(void)
{
}

const uint64_t *mem_thread_counter(void)
{
    return NULL;
}

void mem_release(void)
{
    (void)malloc_trim(0);
}

bool mem_is_sparse(const void *memory)
{
    (void)memory;
    return false; /* it does not tell */
}

void *mem_copy_densely(const void *memory, size_t size)
{
    return memcpy(mem_alloc(size), memory, size);
}

void *mem_move(void *memory, size_t size)
{
    void *moved = mem_copy_densely(memory, size);
    mem_free(memory);
    return moved;
}

size_t mem_active_bytes(void)
{
    return mem_allocated_bytes();
}

void mem_release_begin(void)
{
}

unsigned mem_arena(void)
{
    return 0;
}

void mem_arena_use(unsigned arena)
{
    (void)arena; /* it has its own ways */
}

const char *mem_allocator_name(void)
{
    return "libc";
}

#else

void mem_free_sized(void *memory, size_t size)
{
    if (memory != NULL) {
        sdallocx(memory, size, 0);
    }
}

size_t mem_good_size(size_t size)
{
    return nallocx(size, 0);
}

static size_t stat_read(const char *name)
{
    size_t value = 0;
    size_t size = sizeof(value);
    (void)mallctl(name, &value, &size, NULL, 0);
    return value;
}

size_t mem_allocated_bytes(void)
{
    return stat_read("stats.allocated");
}

size_t mem_resident_bytes(void)
{
    return stat_read("stats.resident");
}

size_t mem_retained_bytes(void)
{
    return stat_read("stats.retained");
}

size_t mem_active_bytes(void)
{
    return stat_read("stats.active");
}

/* jemalloc's answer for a pointer: of its run of pages. */
struct utilization {
    size_t free, places, bytes;
};

bool mem_is_sparse(const void *memory)
{
    struct utilization run;
    size_t size = sizeof(run);
    bool is_told = mallctl("experimental.utilization.batch_query", &run, &size, (void *)&memory,
                           sizeof(memory)) == 0;
    return is_told && run.free * SPARSE_SHARE >= run.places;
}

/* Past the thread's own store of freed places: that would hand out the same ones again. */
void *mem_copy_densely(const void *memory, size_t size)
{
    return memcpy(checked(mallocx(size, MALLOCX_TCACHE_NONE), size), memory, size);
}

void *mem_move(void *memory, size_t size)
{
    void *moved = mem_copy_densely(memory, size);
    sdallocx(memory, size, MALLOCX_TCACHE_NONE);
    return moved;
}

void mem_stats_refresh(void)
{
    size_t epoch = 1;
    (void)mallctl("epoch", NULL, NULL, &epoch, sizeof(epoch));
}

const uint64_t *mem_thread_counter(void)
{
    uint64_t *counter = NULL;
    size_t size = sizeof(counter);
    (void)mallctl("thread.allocatedp", (void *)&counter, &size, NULL, 0);
    return counter;
}

#define TEXT_OF(number) #number
#define ARENA(number) "arena." TEXT_OF(number)

/* The machine may have none; *was: whether there was one. */
static void thread_set(bool wanted, bool *was)
{
    size_t size = sizeof(*was);
    (void)mallctl("background_thread", was, &size, &wanted, sizeof(wanted));
}

/* What the allocator's thread is busy with at that moment, a purge leaves out; so it ends first. */
void mem_release(void)
{
    bool had_thread = false;
    bool ignored = false;
    thread_set(false, &had_thread);
    (void)mallctl(ARENA(MALLCTL_ARENAS_ALL) ".purge", NULL, NULL, NULL, 0);
    if (had_thread) {
        thread_set(true, &ignored);
    }
}

void mem_release_begin(void)
{
    bool ignored = false;
    thread_set(true, &ignored);
}

unsigned mem_arena(void)
{
    unsigned arena = 0;
    size_t size = sizeof(arena);
    (void)mallctl("thread.arena", &arena, &size, NULL, 0);
    return arena;
}

void mem_arena_use(unsigned arena)
{
    (void)mallctl("thread.arena", NULL, NULL, &arena, sizeof(arena));
}

const char *mem_allocator_name(void)
{
    return "jemalloc " JEMALLOC_VERSION;
}

#endif

char *mem_string(struct slice text)
{
    char *copy = mem_alloc(text.size + 1);
    slice_copy(copy, text);
    copy[text.size] = '\0';
    return copy;
}
