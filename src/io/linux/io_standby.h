/*
 * io_standby.h — a thread that stands in for the loop while a command keeps it away.
 *
 * Everything belongs to the loop's thread.  But a command touches only data and its reply, so while
 * one runs the loop lends out the rest: sockets, links, the io.  When an iteration has lasted for
 * two to four periods, the standby calls its function once a period, and the loop cannot come back
 * meanwhile.  A process that is stopped, or hangs anywhere else, calls nothing.
 *
 * The thread looks only while commands run now and then.  After IO_STANDBY_IDLE_ITERATIONS without
 * one it sleeps until the next.
 *
 * Read next: replication/timing.h.
 */
#pragma once

#include "base/compiler.h"

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum io_standby_holder { IO_STANDBY_LOOP, IO_STANDBY_NOBODY, IO_STANDBY_THREAD };

enum { IO_STANDBY_IDLE_ITERATIONS = 64 };

struct io_standby_thread;

/* Zeroed: there is no thread, and all else does no harm. */
struct io_standby {
    atomic_uint holder; /* enum io_standby_holder */
    atomic_uint iterations;
    atomic_uint watched; /* for so many more iterations; only the loop writes it */
    struct io_standby_thread *thread;
};

/* Does nothing where the machine gives no thread. */
void io_standby_begin(struct io_standby *standby, uint32_t period_ms, void (*run)(void *context),
                      void *context);
void io_standby_end(struct io_standby *standby);
COLD void io_standby_wait(struct io_standby *standby);
COLD void io_standby_wake(struct io_standby *standby);

/* The loop begins an iteration. */
static inline void io_standby_iterate(struct io_standby *standby)
{
    unsigned before = atomic_load_explicit(&standby->iterations, memory_order_relaxed);
    atomic_store_explicit(&standby->iterations, before + 1, memory_order_relaxed);
    unsigned watched = atomic_load_explicit(&standby->watched, memory_order_relaxed);
    atomic_store_explicit(&standby->watched, watched - (watched > 0), memory_order_relaxed);
}

/* Around a command; not nested. */
static inline void io_standby_lend(struct io_standby *standby)
{
    bool sleeps = atomic_load_explicit(&standby->watched, memory_order_relaxed) == 0;
    atomic_store_explicit(&standby->watched, IO_STANDBY_IDLE_ITERATIONS, memory_order_relaxed);
    if (UNLIKELY(sleeps)) {
        io_standby_wake(standby);
    }
    atomic_store_explicit(&standby->holder, IO_STANDBY_NOBODY, memory_order_release);
}

static inline void io_standby_take_back(struct io_standby *standby)
{
    unsigned expected = IO_STANDBY_NOBODY;
    if (standby->thread != NULL &&
        UNLIKELY(!atomic_compare_exchange_strong(&standby->holder, &expected, IO_STANDBY_LOOP))) {
        io_standby_wait(standby);
    }
}
