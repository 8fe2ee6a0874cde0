/*
 * io_worker.c — five lanes of worker threads and one list of what has ended.
 *
 * Idea: the log lane carries the writes that acknowledgements wait for; the bulk lane carries
 * snapshots, one at a time and at a lower priority, so that a gigabyte of them never stands before
 * a log write.  The read lane carries values that clients wait for, as many at once as a disk needs
 * to be busy.  Snapshots that clients wait for have a bulk lane at the usual priority, because a
 * thread cannot raise its own again.  Calls have a lane of their own, because their files may lie
 * on another disk, which may hang.
 *
 * Threads start when there is work and nobody idle to do it, up to the lane's limit.
 *
 * The cost of a trip matters (every acknowledged write pays it): submitting takes one lock that is
 * hardly ever contended and at most one futex wake; ending takes one compare-and-swap, and the
 * loop's eventfd is written only when the loop sleeps (notify decides).  A condition variable would
 * cost a second futex call.  An operation counts as finished before the loop hears of it, so that
 * the next one starts no thread.
 *
 * Invariants: `done` is pushed by workers and emptied as a whole by the loop's thread, so a node is
 * never popped singly and the push cannot suffer from ABA.  The lanes' lists are under `mutex`.
 */
#include "io/linux/io_worker.h"

#include "base/assert.h"
#include "base/limits.h"
#include "base/mem.h"
#include "io/linux/io_file.h"
#include "io/linux/io_spawn_thread.h"

#include <errno.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <sys/resource.h>
#include <unistd.h>

enum {
    LOG_THREADS_MAX = 4, /* a write, a sync, a segment being zeroed and one to spare */
    BULK_THREADS_MAX = 1,
    READ_THREADS_MAX = COLD_READS_MAX,
    /* A tenth of a busy CPU.  Not the lowest: a bulk write may hold a lock of the file system that
     * the log's sync needs, and must be able to get to where it lets go of it. */
    BULK_NICE = 10,
};

struct lane {
    struct io_workers *workers;
    struct io_file_op *first;
    struct io_file_op *last;
    _Atomic uint32_t unfinished; /* operations that are queued or running */
    uint32_t threads_count;
    uint32_t threads_max;
    int nice;
    sem_t work; /* is posted for each operation, and at the end for each thread */
    pthread_t threads[READ_THREADS_MAX];
};

struct io_workers {
    pthread_mutex_t mutex;
    struct lane log;
    struct lane bulk;
    struct lane awaited_bulk;
    struct lane read;
    struct lane calls;
    _Atomic(struct io_file_op *) done;
    void (*notify)(void *context);
    void *context;
};

static_assert(BULK_THREADS_MAX <= READ_THREADS_MAX && LOG_THREADS_MAX <= READ_THREADS_MAX,
              "struct lane has room for READ_THREADS_MAX");

static void lane_start_thread(struct lane *lane);
static void lane_join(struct lane *lane);
static void *worker_main(void *argument);
static void worker_end(struct lane *lane, struct io_file_op *op);

static void lane_init(struct lane *lane, struct io_workers *workers, uint32_t threads_max,
                      int nice_value)
{
    lane->workers = workers;
    lane->threads_max = threads_max;
    lane->nice = nice_value;
    int failed = sem_init(&lane->work, /* pshared= */ 0, /* value= */ 0);
    ASSERT(failed == 0);
}

struct io_workers *io_workers_new(void (*notify)(void *context), void *context)
{
    struct io_workers *workers = mem_zalloc(sizeof(*workers));
    int failed = pthread_mutex_init(&workers->mutex, NULL);
    ASSERT(failed == 0);
    lane_init(&workers->log, workers, LOG_THREADS_MAX, 0);
    lane_init(&workers->bulk, workers, BULK_THREADS_MAX, BULK_NICE);
    lane_init(&workers->awaited_bulk, workers, BULK_THREADS_MAX, 0);
    lane_init(&workers->read, workers, READ_THREADS_MAX, 0);
    lane_init(&workers->calls, workers, 1, 0);
    workers->notify = notify;
    workers->context = context;
    return workers;
}

void io_workers_free(struct io_workers *workers)
{
    lane_join(&workers->log);
    lane_join(&workers->bulk);
    lane_join(&workers->awaited_bulk);
    lane_join(&workers->read);
    lane_join(&workers->calls);
    (void)pthread_mutex_destroy(&workers->mutex);
    mem_free(workers);
}

static struct lane *lane_of(struct io_workers *workers, const struct io_file_op *op)
{
    bool is_awaited = (op->flags & IO_FILE_AWAITED) != 0;
    if (op->kind == IO_CALL) {
        return &workers->calls;
    }
    if ((op->flags & IO_FILE_BULK) != 0) {
        return is_awaited ? &workers->awaited_bulk : &workers->bulk;
    }
    return is_awaited ? &workers->read : &workers->log;
}

void io_workers_submit(struct io_workers *workers, struct io_file_op *op)
{
    struct lane *lane = lane_of(workers, op);
    op->next = NULL;
    (void)pthread_mutex_lock(&workers->mutex);
    if (lane->first == NULL) {
        lane->first = op;
    } else {
        lane->last->next = op;
    }
    lane->last = op;
    (void)pthread_mutex_unlock(&workers->mutex);
    bool is_short = atomic_fetch_add(&lane->unfinished, 1) >= lane->threads_count;
    (void)sem_post(&lane->work);
    if (is_short && lane->threads_count < lane->threads_max) {
        lane_start_thread(lane);
    }
}

bool io_workers_has_done(struct io_workers *workers)
{
    return atomic_load(&workers->done) != NULL;
}

struct io_file_op *io_workers_take(struct io_workers *workers)
{
    if (atomic_load_explicit(&workers->done, memory_order_relaxed) == NULL) {
        return NULL;
    }
    struct io_file_op *newest = atomic_exchange(&workers->done, NULL);
    struct io_file_op *list = NULL;
    while (newest != NULL) {
        struct io_file_op *older = newest->next;
        newest->next = list;
        list = newest;
        newest = older;
    }
    return list;
}

/* Waits for the lane's next operation, and takes it.  Returns NULL when the lane has ended. */
static struct io_file_op *lane_pop(struct lane *lane)
{
    while (sem_wait(&lane->work) != 0) {
        ASSERT(errno == EINTR);
    }
    (void)pthread_mutex_lock(&lane->workers->mutex);
    struct io_file_op *op = lane->first;
    lane->first = op != NULL ? op->next : NULL;
    (void)pthread_mutex_unlock(&lane->workers->mutex);
    return op;
}

/* Only the submitting thread starts threads, so threads_count needs no lock. */
static void lane_start_thread(struct lane *lane)
{
    int failed = io_spawn(&lane->threads[lane->threads_count], worker_main, lane);
    if (failed == 0) {
        lane->threads_count += 1;
        return;
    }
    if (lane->threads_count == 0) { /* the machine gives us no thread at all: do it here */
        struct io_file_op *op = lane_pop(lane);
        ASSERT(op != NULL);
        worker_end(lane, op);
    }
}

static void lane_join(struct lane *lane)
{
    for (uint32_t i = 0; i < lane->threads_count; i++) {
        (void)sem_post(&lane->work);
    }
    for (uint32_t i = 0; i < lane->threads_count; i++) {
        (void)pthread_join(lane->threads[i], NULL);
    }
    ASSERT(lane->first == NULL);
    (void)sem_destroy(&lane->work);
}

static void worker_end(struct lane *lane, struct io_file_op *op)
{
    struct io_workers *workers = lane->workers;
    (void)io_file_execute(op);
    atomic_fetch_sub(&lane->unfinished, 1);
    op->next = atomic_load_explicit(&workers->done, memory_order_relaxed);
    while (!atomic_compare_exchange_weak(&workers->done, &op->next, op)) {
        /* op->next now holds the newer head: try again */
    }
    workers->notify(workers->context);
}

static void *worker_main(void *argument)
{
    struct lane *lane = argument;
    if (lane->nice != 0) {
        (void)setpriority(PRIO_PROCESS, (id_t)gettid(),
                          lane->nice); /* Linux: of this thread only */
    }
    for (struct io_file_op *op = NULL; (op = lane_pop(lane)) != NULL;) {
        worker_end(lane, op);
    }
    return NULL;
}
