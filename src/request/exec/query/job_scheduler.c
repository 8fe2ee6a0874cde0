/*
 * job_scheduler.c — see job_scheduler.h.
 */
#include "request/exec/query/job_scheduler.h"

#include "base/compare.h"
#include "base/large_value_thresholds.h"
#include "base/limits.h"
#include "base/memory_checksum.h"
#include "io/io.h"
#include "io/linux/io_fiber.h"
#include "partition/shard.h"
#include "storage/snapshot/cold_value_reads.h"

/* The base amount of work that each finished job is charged, even if it reports none. */
enum { JOB_BYTES = 1024 };
enum { FAR_LONGER_TIMES = 4, FAR_LONGER_SLICES = 16 };

void query_jobs_init(struct query_jobs *jobs, struct shard *shard)
{
    *jobs = (struct query_jobs){ .shard = shard };
    list_init(&jobs->fresh);
    list_init(&jobs->paused);
    list_init(&jobs->postponed);
}

void query_jobs_deinit(struct query_jobs *jobs)
{
    ASSERT(!query_jobs_have_work(jobs) && jobs->paused_count == 0);
    io_fiber_free(jobs->spare);
}

static void pause_job(struct pace *pace)
{
    io_fiber_pause(OWNER_OF(pace, struct query_job, pace)->fiber);
}

void query_job_await(struct query_job *job, struct cold_page *page)
{
    struct cold_reads *reads = job->jobs->shard->keyspace.cold_reads;
    if (reads == NULL || job->pace.is_cancelled) {
        buffer_free(&page->keys);
        return;
    }
    job->cold_ticket = cold_reads_ask(reads, &page->keys, /* is_urgent= */ false);
    if (!cold_reads_are_done(reads, job->cold_ticket)) {
        job->pace.pause(&job->pace);
    }
    job->cold_ticket = 0;
}

/* Returns the first paused job that is not waiting for the disk, or NULL. */
static struct query_job *next_paused(const struct query_jobs *jobs)
{
    for (struct list *at = jobs->paused.next; at != &jobs->paused; at = at->next) {
        struct query_job *job = OWNER_OF(at, struct query_job, in_jobs);
        if (cold_reads_are_done(jobs->shard->keyspace.cold_reads, job->cold_ticket)) {
            return job;
        }
    }
    return NULL;
}

static void run_job(void *context)
{
    struct query_job *job = context;
    job->run(job);
    job->state = JOB_DONE;
}

/* Runs the job for one time slice.  The job must have a fiber, and must not be in any list. */
static void run_slice(struct query_job *job)
{
    struct query_jobs *jobs = job->jobs;
    struct shard *shard = jobs->shard;
    uint64_t broken = seals_broken, start_ns = io_clock_ns(shard->io);
    job->pace.spent_bytes =
        max_u64(job->pace.spent_bytes, PACE_SLICE_BYTES - thresholds.search_slice_bytes);
    current_request_begin(&shard->current, &job->asker, /* origin= */ NULL, 0, NULL);
    if (job->state == JOB_PAUSED) {
        jobs->paused_count--;
        io_fiber_resume(job->fiber);
    } else {
        io_fiber_call(job->fiber, run_job, job);
    }
    current_request_end(&shard->current);
    job->has_met_damage |= seals_broken != broken;
    job->took_ns += io_clock_ns(shard->io) - start_ns;
    if (job->state == JOB_DONE) {
        io_fiber_free(jobs->spare);
        jobs->spare = job->fiber;
        job->fiber = NULL;
    } else {
        job->most_slices = max_u64(job->most_slices, ++job->slices);
        job->state = JOB_PAUSED;
        jobs->paused_count++;
        list_push(&jobs->paused, &job->in_jobs);
    }
}

static void enqueue(struct list *queue, struct query_job *job)
{
    job->state = JOB_QUEUED;
    list_push(queue, &job->in_jobs);
}

static struct query_job *dequeue(struct list *queue)
{
    struct query_job *job = OWNER_OF(queue->next, struct query_job, in_jobs);
    list_remove(&job->in_jobs);
    return job;
}

static void run_first_slice(struct query_job *job, bool may_pause)
{
    struct query_jobs *jobs = job->jobs;
    job->pace = (struct pace){ .pause = pause_job };
    job->budget.bytes = 0;
    job->slices = 0;
    job->fiber = jobs->spare != NULL ? jobs->spare : io_fiber_new();
    jobs->spare = NULL;
    if (job->fiber != NULL) {
        run_slice(job);
    }
    if (job->state != JOB_DONE && (job->fiber == NULL || !may_pause)) {
        query_job_cancel(job);
        enqueue(&jobs->postponed, job);
    }
}

static void cancel_pace(struct pace *pace)
{
    pace->is_cancelled = true;
}

static void run_without_fiber(struct query_job *job)
{
    job->pace = (struct pace){ .pause = cancel_pace };
    run_job(job);
    if (job->pace.is_cancelled) {
        job->looks_short = false;
        enqueue(&job->jobs->fresh, job);
    }
}

static void run_fresh(struct query_job *job)
{
    struct query_jobs *jobs = job->jobs;
    if (job->looks_short) {
        run_without_fiber(job);
    } else {
        run_first_slice(job,
                        jobs->paused_count < SEARCH_PAUSED_MAX && list_is_empty(&jobs->postponed));
    }
    jobs->spent_bytes +=
        job->state == JOB_DONE ? JOB_BYTES + job->pace.spent_bytes : PACE_SLICE_BYTES;
}

void query_job_start(struct query_jobs *jobs, struct query_job *job, size_t bytes_max,
                     void (*run)(struct query_job *job))
{
    ASSERT(job->state == JOB_IDLE);
    job->jobs = jobs;
    job->run = run;
    job->budget.pace = &job->pace;
    job->budget.seed = prng_next(&jobs->shard->prng);
    job->budget.bytes_max = bytes_max;
    list_init(&job->in_jobs);
    if (jobs->spent_bytes < PACE_SLICE_BYTES && list_is_empty(&jobs->fresh)) {
        run_fresh(job);
    } else {
        enqueue(&jobs->fresh, job);
    }
}

void query_job_cancel(struct query_job *job)
{
    if (job->state != JOB_IDLE) {
        list_remove(&job->in_jobs);
    }
    if (job->state == JOB_PAUSED) {
        job->pace.is_cancelled = true;
        run_slice(job);
        ASSERT(job->state == JOB_DONE);
    }
    job->state = JOB_IDLE;
}

static void make_way(struct query_jobs *jobs)
{
    struct query_job *shortest = OWNER_OF(jobs->postponed.next, struct query_job, in_jobs);
    struct query_job *youngest = OWNER_OF(jobs->paused.next, struct query_job, in_jobs);
    for (struct list *at = jobs->postponed.next; at != &jobs->postponed; at = at->next) {
        struct query_job *job = OWNER_OF(at, struct query_job, in_jobs);
        shortest = job->most_slices < shortest->most_slices ? job : shortest;
    }
    for (struct list *at = jobs->paused.next; at != &jobs->paused; at = at->next) {
        struct query_job *job = OWNER_OF(at, struct query_job, in_jobs);
        if (job->most_slices < FAR_LONGER_TIMES * shortest->most_slices + FAR_LONGER_SLICES) {
            return;
        }
        youngest = job->slices < youngest->slices ? job : youngest;
    }
    query_job_cancel(youngest);
    enqueue(&jobs->postponed, youngest);
    list_remove(&shortest->in_jobs);
    run_first_slice(shortest, /* may_pause= */ true);
}

void query_jobs_step(struct query_jobs *jobs)
{
    if (jobs->paused_count < SEARCH_PAUSED_MAX && !list_is_empty(&jobs->postponed)) {
        run_first_slice(dequeue(&jobs->postponed), /* may_pause= */ true);
    } else if (!list_is_empty(&jobs->postponed)) {
        make_way(jobs);
    }
    struct query_job *paused = next_paused(jobs);
    if (paused != NULL) {
        list_remove(&paused->in_jobs);
        run_slice(paused);
    }
    jobs->spent_bytes = 0;
    while (jobs->spent_bytes < PACE_SLICE_BYTES && !list_is_empty(&jobs->fresh)) {
        run_fresh(dequeue(&jobs->fresh));
    }
}

bool query_jobs_have_work(const struct query_jobs *jobs)
{
    return next_paused(jobs) != NULL || !list_is_empty(&jobs->fresh) ||
           (!list_is_empty(&jobs->postponed) && jobs->paused_count < SEARCH_PAUSED_MAX);
}

uint64_t query_jobs_bytes(const struct query_jobs *jobs)
{
    uint64_t bytes = 0;
    for (struct list *at = jobs->paused.next; at != &jobs->paused; at = at->next) {
        bytes += OWNER_OF(at, struct query_job, in_jobs)->budget.bytes;
    }
    return bytes;
}
