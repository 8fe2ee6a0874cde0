/*
 * io_startup_load_threads.c — see io_startup_load_threads.h.
 *
 * Each lane (a worker thread with a queue) counts its jobs, with done <= taken <= put <= taken +
 * IO_LOAD_THREAD_JOBS.  One mutex protects the lane.  Locking it twice per job is cheap, as jobs
 * are large.
 */
#include "io/linux/io_startup_load_threads.h"

#include "base/assert.h"
#include "base/mem.h"
#include "io/linux/io_spawn_thread.h"

#include <pthread.h>

/* ── one thread ──────────────────────────────────────────────────────────────────────────────── */

struct io_thread {
    void (*run)(void *argument);
    void *argument;
    unsigned arena;
    pthread_t thread;
};

static void *thread_main(void *argument)
{
    struct io_thread *thread = argument;
    mem_arena_use(thread->arena);
    thread->run(thread->argument);
    return NULL;
}

struct io_thread *io_thread_begin(void (*run)(void *argument), void *argument)
{
    struct io_thread *thread = mem_zalloc(sizeof(*thread));
    *thread = (struct io_thread){ .run = run, .argument = argument, .arena = mem_arena() };
    int failed = io_spawn(&thread->thread, thread_main, thread);
    if (failed != 0) {
        mem_free(thread);
        return NULL;
    }
    return thread;
}

void io_thread_end(struct io_thread *thread)
{
    (void)pthread_join(thread->thread, NULL);
    mem_free(thread);
}

/* ── lanes ───────────────────────────────────────────────────────────────────────────────────── */

struct lane {
    struct io_load_threads *lanes;
    struct io_thread *thread;
    pthread_mutex_t mutex;
    pthread_cond_t changed;
    void *jobs[IO_LOAD_THREAD_JOBS];
    uint64_t put, taken, done;
    bool is_closing;
};

struct io_load_threads {
    void (*run)(void *context, uint32_t lane, void *job);
    void *context;
    uint32_t count;
    struct lane lanes[];
};

static void lane_main(void *argument)
{
    struct lane *lane = argument;
    struct io_load_threads *lanes = lane->lanes;
    (void)pthread_mutex_lock(&lane->mutex);
    for (;;) {
        while (lane->taken == lane->put && !lane->is_closing) {
            (void)pthread_cond_wait(&lane->changed, &lane->mutex);
        }
        if (lane->taken == lane->put) {
            break;
        }
        void *job = lane->jobs[lane->taken++ % IO_LOAD_THREAD_JOBS];
        (void)pthread_cond_broadcast(&lane->changed);
        (void)pthread_mutex_unlock(&lane->mutex);
        lanes->run(lanes->context, (uint32_t)(lane - lanes->lanes), job);
        (void)pthread_mutex_lock(&lane->mutex);
        lane->done++;
        (void)pthread_cond_broadcast(&lane->changed);
    }
    (void)pthread_mutex_unlock(&lane->mutex);
}

struct io_load_threads *io_load_threads_new(uint32_t count,
                                            void (*run)(void *context, uint32_t lane, void *job),
                                            void *context)
{
    struct io_load_threads *lanes = mem_zalloc(sizeof(*lanes) + count * sizeof(lanes->lanes[0]));
    *lanes = (struct io_load_threads){ .run = run, .context = context };
    for (; lanes->count < count; lanes->count++) {
        struct lane *lane = &lanes->lanes[lanes->count];
        lane->lanes = lanes;
        (void)pthread_mutex_init(&lane->mutex, NULL);
        (void)pthread_cond_init(&lane->changed, NULL);
        lane->thread = io_thread_begin(lane_main, lane);
        if (lane->thread == NULL) {
            (void)pthread_mutex_destroy(&lane->mutex);
            (void)pthread_cond_destroy(&lane->changed);
            io_load_threads_free(lanes);
            return NULL;
        }
    }
    return lanes;
}

void io_load_threads_put(struct io_load_threads *lanes, uint32_t at, void *job)
{
    ASSERT(at < lanes->count);
    struct lane *lane = &lanes->lanes[at];
    (void)pthread_mutex_lock(&lane->mutex);
    while (lane->put - lane->taken == IO_LOAD_THREAD_JOBS) {
        (void)pthread_cond_wait(&lane->changed, &lane->mutex);
    }
    lane->jobs[lane->put++ % IO_LOAD_THREAD_JOBS] = job;
    (void)pthread_cond_broadcast(&lane->changed);
    (void)pthread_mutex_unlock(&lane->mutex);
}

void io_load_threads_drain(struct io_load_threads *lanes)
{
    for (uint32_t i = 0; i < lanes->count; i++) {
        struct lane *lane = &lanes->lanes[i];
        (void)pthread_mutex_lock(&lane->mutex);
        while (lane->done != lane->put) {
            (void)pthread_cond_wait(&lane->changed, &lane->mutex);
        }
        (void)pthread_mutex_unlock(&lane->mutex);
    }
}

void io_load_threads_free(struct io_load_threads *lanes)
{
    for (uint32_t i = 0; lanes != NULL && i < lanes->count; i++) {
        struct lane *lane = &lanes->lanes[i];
        (void)pthread_mutex_lock(&lane->mutex);
        /* The worker thread exits once its queue is empty. */
        lane->is_closing = true;
        (void)pthread_cond_broadcast(&lane->changed);
        (void)pthread_mutex_unlock(&lane->mutex);
        io_thread_end(lane->thread);
        (void)pthread_mutex_destroy(&lane->mutex);
        (void)pthread_cond_destroy(&lane->changed);
    }
    mem_free(lanes);
}
