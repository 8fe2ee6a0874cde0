/*
 * io_keepalive_thread.h — a keepalive thread, which serves the network while a long command blocks
 * the event loop.  The identifiers call it `standby`.
 *
 * All state belongs to the event loop's thread.  But a command touches only data and its reply, so
 * while it runs the loop releases the rest: sockets, links and the I/O backend.  Once a loop
 * iteration has lasted for two to four periods, the keepalive thread runs its callback once per
 * period, and the loop cannot resume during a callback.  If the process is stopped, or hangs
 * anywhere else, the callback does not run.
 *
 * The thread watches the loop only while commands are being run.  After IO_STANDBY_IDLE_ITERATIONS
 * iterations without a command, it sleeps until the next command.
 *
 * Read next: replication/adaptive_raft_timeouts.h.
 */
#pragma once

#include "base/compiler.h"

#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

enum io_standby_holder { IO_STANDBY_LOOP, IO_STANDBY_NOBODY, IO_STANDBY_THREAD };

enum { IO_STANDBY_IDLE_ITERATIONS = 64 };

struct io_standby_thread;

/* The state that the event loop shares with the keepalive thread.  A zeroed struct has no thread,
 * and is safe to pass to every function. */
struct io_standby {
    /* The thread that may currently use the sockets and links, as an enum io_standby_holder. */
    atomic_uint holder;
    atomic_uint iterations;
    /* The number of further loop iterations for which the keepalive thread stays awake.  Only the
     * event loop writes this field. */
    atomic_uint watched;
    struct io_standby_thread *thread;
};

/* Starts the keepalive thread, which calls `run` every `period_ms` during a long command.  Does
 * nothing if the thread cannot be created. */
void io_standby_begin(struct io_standby *standby, uint32_t period_ms, void (*run)(void *context),
                      void *context);
void io_standby_end(struct io_standby *standby);
COLD void io_standby_wait(struct io_standby *standby);
COLD void io_standby_wake(struct io_standby *standby);

/* Tells the keepalive thread that the event loop has begun a new iteration. */
static inline void io_standby_iterate(struct io_standby *standby)
{
    unsigned before = atomic_load_explicit(&standby->iterations, memory_order_relaxed);
    atomic_store_explicit(&standby->iterations, before + 1, memory_order_relaxed);
    unsigned watched = atomic_load_explicit(&standby->watched, memory_order_relaxed);
    atomic_store_explicit(&standby->watched, watched - (watched > 0), memory_order_relaxed);
}

/* Lets the keepalive thread use the sockets while a command runs.  Call io_standby_take_back after
 * the command; these pairs must not be nested. */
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
