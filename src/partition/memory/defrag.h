/*
 * defrag.h — active defragmentation: empties sparsely used allocator pages and returns them to the
 * operating system.
 *
 * When values of many sizes are created and deleted, the pages of deleted values stay allocated for
 * the few values that remain in them.  Once a second the allocator is asked how much more memory
 * its pages take than their contents.  While that waste is too large, the blocks of keys, values
 * and search indexes are moved together, a few at a time, in at most a tenth of the node's time.
 * When a pass over all of them has moved few, the next pass waits, unless the waste grows much
 * meanwhile.
 *
 * Read next: defrag.c, storage/kv/kv_defrag.h.
 */
#pragma once

#include "base/defrag_step_interface.h"

#include <stdint.h>

struct relief;
struct shard;

struct defrag {
    struct shard *shard;
    struct relief *relief;
    /* True if the option `activedefrag` is on. */
    bool is_allowed;
    bool is_running;
    /* The partition that is being defragmented.  Numbers beyond the last partition refer to search
     * indexes. */
    uint32_t at;
    /* Counts the memory blocks that the current defragmentation pass has seen and moved. */
    struct mover mover;
    /* The earliest time for the next step of the running defragmentation pass. */
    uint64_t next_ns;
    /* The time (shard->timer_ms) until which defragmentation backs off, because the last pass found
     * little to move. */
    uint64_t rest_until;
    uint64_t rest_ms;
    /* The lowest number of wasted bytes that was measured since the last defragmentation pass
     * began. */
    uint64_t wasted_least;
    /* The number of allocated bytes from which huge pages are enabled, or 0 if they are enabled
     * now. */
    uint64_t small_until;
    /* The highest number of allocated bytes since huge pages were enabled. */
    uint64_t huge_peak;
    /* The number of memory blocks that have been moved since the node started. */
    uint64_t moved;
};

void defrag_init(struct defrag *defrag, struct shard *shard, struct relief *relief);
/* Announces that about `bytes` of data are going to be loaded, so that huge pages can be enabled in
 * advance. */
void defrag_expect(struct defrag *defrag, uint64_t bytes);
/* Starts a defragmentation pass if enough memory is wasted.  Call it once a second, with the
 * allocator's counts of allocated bytes and of bytes in active pages. */
void defrag_look(struct defrag *defrag, uint64_t allocated, uint64_t active);
/* Moves a few memory blocks if a defragmentation pass is running.  Call it in each iteration of the
 * event loop. */
void defrag_step(struct defrag *defrag);
/* Returns the time at which defrag_step next has work, or UINT64_MAX if no pass is running. */
uint64_t defrag_deadline_ns(const struct defrag *defrag);
