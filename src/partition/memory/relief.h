/*
 * relief.h — memory that nobody uses any more goes back to the machine.
 *
 * What FLUSHALL removes is freed a few entries an iteration, so that nothing pauses.  The allocator
 * keeps freed pages for a while in case they are needed again; after a FLUSHALL, and when MEMORY
 * PURGE asks for it, a worker thread makes it give them back at once.
 *
 * Read next: relief.c, base/mem.h.
 */
#pragma once

#include "io/io.h"

struct shard;

struct relief {
    struct shard *shard;      /* borrowed */
    uint32_t partitions_left; /* that may hold flushed entries to free */
    bool has_freed;           /* many of them, since the pages were given back last */
    /* Numbers of rounds in which pages are given back. */
    uint64_t wanted, begun, done;
    uint64_t idle_kept; /* the least that was idle since relief_bound_idle has last asked */
    struct io_file_op op;
};

/* Looks again at every partition: something may have been flushed. */
void relief_look(struct relief *relief);
/* A bounded piece of work; each iteration. */
void relief_step(struct relief *relief);
bool relief_has_work(const struct relief *relief);
/* Frees about so much at once, if so much waits for it. */
void relief_free(struct relief *relief, uint64_t bytes);
/* The number of a round that gives back all that is flushed or freed now. */
uint64_t relief_ask(struct relief *relief);
/* Asks for one if the bytes that the allocator keeps have grown by more than `most` since the last.
 * Some it can never give back. */
void relief_bound_idle(struct relief *relief, uint64_t idle, uint64_t most);
bool relief_is_done(const struct relief *relief, uint64_t round);
/* The worker has ended. */
void relief_on_event(struct relief *relief);
bool relief_is_busy(const struct relief *relief);
