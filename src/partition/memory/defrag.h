/*
 * defrag.h — nearly empty pages are emptied and given back.
 *
 * When values of many sizes come and go, the pages of those that went stay, with a few others in
 * them.  Once a second the allocator is asked how much more memory its pages take than what is in
 * them.  While that is too much, the blocks of keys, values and search indexes move together, a few
 * at a time, in at most a tenth of the node's time.  When a pass over all of them has moved few,
 * the next one waits, unless much more is wasted meanwhile.
 *
 * Read next: defrag.c, storage/kv/kv_defrag.h.
 */
#pragma once

#include "base/mover.h"

#include <stdbool.h>
#include <stdint.h>

struct relief;
struct shard;

struct defrag {
    struct shard *shard; /* borrowed */
    struct relief *relief;
    bool is_allowed; /* activedefrag */
    bool is_running;
    uint32_t at;         /* the partition, or behind those the index, at which the pass stands */
    struct mover mover;  /* counts the blocks of this pass */
    uint64_t next_ns;    /* the next piece of work */
    uint64_t rest_until; /* ms: there was little to do */
    uint64_t rest_ms;
    /* The fewest bytes that were wasted since the last pass began. */
    uint64_t wasted_least;
    /* Bytes in use from which huge pages are worth it; 0: they are now. */
    uint64_t small_until;
    /* The most bytes that were in use since huge pages were allowed. */
    uint64_t huge_peak;
    uint64_t moved; /* blocks, since the start of the node */
};

void defrag_init(struct defrag *defrag, struct shard *shard, struct relief *relief);
/* About so much is going to be loaded. */
void defrag_expect(struct defrag *defrag, uint64_t bytes);
/* Once a second: begins a pass when it is worth it.  The allocator's bytes. */
void defrag_look(struct defrag *defrag, uint64_t allocated, uint64_t active);
/* Each iteration. */
void defrag_step(struct defrag *defrag);
/* When it wants to go on; UINT64_MAX: never by itself. */
uint64_t defrag_deadline_ns(const struct defrag *defrag);
