/*
 * jobs.h — the computing of queries, in slices between the node's other work.
 *
 * A job runs on a fiber, and most end within their first slice.  Each turn of the loop gives one
 * slice to new jobs and one to a long job, so short queries do not wait for long ones.
 *
 * A paused job holds memory, so only a few may pause.  A further one that turns out to be long is
 * cancelled, and starts over when one of them has ended.  If all of them have run far longer than
 * it has, the youngest gives way instead.  So endless queries only slow the others down.
 */
#pragma once

#include "answer/answers.h"
#include "base/list.h"
#include "base/pace.h"
#include "search/result/result.h"

struct cold_page;
struct shard;

enum job_state { JOB_IDLE, JOB_QUEUED, JOB_PAUSED, JOB_DONE };

/* Begins with zeros. */
struct query_job {
    struct pace pace;
    struct search_budget budget; /* for `run` to use */
    enum job_state state;
    struct asker asker;  /* of another node, which is told if the job crashes this one */
    bool has_met_damage; /* a checksum in memory has failed, so the result is void */
    bool looks_short;    /* and reads no keys: it is first tried without a fiber, and not timed */
    uint64_t took_ns;

    void (*run)(struct query_job *job);
    uint64_t slices, most_slices; /* of this attempt, and of its longest one */
    uint32_t cold_ticket;         /* it gets no slice until that is done */
    struct query_jobs *jobs;
    struct list in_jobs;
    struct io_fiber *fiber; /* owned while it runs or is paused */
};

struct query_jobs {
    struct shard *shard;
    struct list fresh, paused, postponed;
    uint32_t paused_count;
    size_t spent_bytes;     /* by new jobs in this turn */
    struct io_fiber *spare; /* owned; may be NULL */
};

void query_jobs_init(struct query_jobs *jobs, struct shard *shard);
void query_jobs_deinit(struct query_jobs *jobs); /* no job is left */
/* It may be done on return.  `run` is called again if the job has to start over. */
void query_job_start(struct query_jobs *jobs, struct query_job *job, size_t bytes_max,
                     void (*run)(struct query_job *job));
/* For `run`: pauses until the page's values are read from the disk.  Frees the page. */
void query_job_await(struct query_job *job, struct cold_page *page);
/* In any state; it is idle afterwards. */
void query_job_cancel(struct query_job *job);

/* Once per turn. */
void query_jobs_step(struct query_jobs *jobs);
bool query_jobs_have_work(const struct query_jobs *jobs);
/* What the paused jobs hold. */
uint64_t query_jobs_bytes(const struct query_jobs *jobs);
