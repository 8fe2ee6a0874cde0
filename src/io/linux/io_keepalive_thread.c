/*
 * io_keepalive_thread.c — see io_keepalive_thread.h.
 *
 * The keepalive thread holds the mutex except while it sleeps, so the event loop waits for a
 * running callback by locking that mutex.
 */
#include "io/linux/io_keepalive_thread.h"

#include "base/mem.h"
#include "io/linux/io_startup_load_threads.h"

#include <pthread.h>
#include <time.h>

enum { NS_PER_MS = 1000000, NS_PER_S = 1000000000 };

struct io_standby_thread {
    struct io_standby *standby;
    void (*run)(void *context);
    void *context;
    uint32_t period_ms;
    bool is_ending, is_parked;
    pthread_mutex_t mutex;
    pthread_cond_t wakes;
    struct io_thread *thread;
};

static void sleep_periods(struct io_standby_thread *thread, uint32_t periods)
{
    struct timespec until = { 0 };
    (void)clock_gettime(CLOCK_MONOTONIC, &until);
    int64_t ns = until.tv_nsec + (int64_t)periods * thread->period_ms * NS_PER_MS;
    until.tv_sec += ns / NS_PER_S;
    until.tv_nsec = ns % NS_PER_S;
    (void)pthread_cond_timedwait(&thread->wakes, &thread->mutex, &until);
}

static void watch(void *argument)
{
    struct io_standby_thread *thread = argument;
    struct io_standby *standby = thread->standby;
    (void)pthread_mutex_lock(&thread->mutex);
    bool has_moved = true;
    while (!thread->is_ending) {
        thread->is_parked = atomic_load(&standby->watched) == 0;
        if (thread->is_parked) {
            (void)pthread_cond_wait(&thread->wakes, &thread->mutex);
            continue;
        }
        unsigned before = atomic_load(&standby->iterations);
        unsigned expected = IO_STANDBY_NOBODY;
        sleep_periods(thread, has_moved ? 2 : 1);
        has_moved = atomic_load(&standby->iterations) != before;
        if (!has_moved &&
            atomic_compare_exchange_strong(&standby->holder, &expected, IO_STANDBY_THREAD)) {
            thread->run(thread->context);
            atomic_store(&standby->holder, IO_STANDBY_NOBODY);
        }
    }
    (void)pthread_mutex_unlock(&thread->mutex);
}

void io_standby_wake(struct io_standby *standby)
{
    struct io_standby_thread *thread = standby->thread;
    if (thread == NULL) {
        return;
    }
    (void)pthread_mutex_lock(&thread->mutex);
    if (thread->is_parked) {
        /* Only a parked keepalive thread is signalled, since the signal would cut a timed sleep
         * short. */
        (void)pthread_cond_signal(&thread->wakes);
    }
    (void)pthread_mutex_unlock(&thread->mutex);
}

void io_standby_wait(struct io_standby *standby)
{
    (void)pthread_mutex_lock(&standby->thread->mutex);
    atomic_store(&standby->holder, IO_STANDBY_LOOP);
    (void)pthread_mutex_unlock(&standby->thread->mutex);
}

static void thread_free(struct io_standby *standby)
{
    (void)pthread_cond_destroy(&standby->thread->wakes);
    (void)pthread_mutex_destroy(&standby->thread->mutex);
    mem_free(standby->thread);
    standby->thread = NULL;
}

void io_standby_begin(struct io_standby *standby, uint32_t period_ms, void (*run)(void *context),
                      void *context)
{
    struct io_standby_thread *thread = mem_zalloc(sizeof(*thread));
    *thread = (struct io_standby_thread){ standby, run, context, .period_ms = period_ms };
    pthread_condattr_t attributes;
    (void)pthread_condattr_init(&attributes);
    (void)pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
    (void)pthread_cond_init(&thread->wakes, &attributes);
    (void)pthread_condattr_destroy(&attributes);
    (void)pthread_mutex_init(&thread->mutex, NULL);
    atomic_store(&standby->holder, IO_STANDBY_LOOP);
    standby->thread = thread;
    thread->thread = io_thread_begin(watch, thread);
    if (thread->thread == NULL) {
        thread_free(standby);
    }
}

void io_standby_end(struct io_standby *standby)
{
    struct io_standby_thread *thread = standby->thread;
    if (thread == NULL) {
        return;
    }
    (void)pthread_mutex_lock(&thread->mutex);
    thread->is_ending = true;
    (void)pthread_cond_signal(&thread->wakes);
    (void)pthread_mutex_unlock(&thread->mutex);
    io_thread_end(thread->thread);
    thread_free(standby);
}
