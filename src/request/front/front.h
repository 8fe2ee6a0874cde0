/*
 * front.h — the front end of the request path: takes requests from client connections and hands
 * them to the router.
 *
 *   request_batching.c    takes requests in batches, so that their keys are prefetched together
 *   pipeline_order.c      decides whether a connection's next request may start
 *   blocking_pop_batch.c  sends a blocking pop to its leader together with the requests after it
 *   admission_checks.c    checks a request, and hands it to the router (route/route.h)
 *
 * The front end calls the router, which never calls back: the build hides this folder from it.
 */
#pragma once

#include "partition/script_catalog_sync.h"
#include "request/common/dispatch.h"
#include "request/front/cross_group_request_sampler.h"
#include "request/front/process_pause.h"
#include "request/front/rate_limits.h"
#include "request/front/script_cache_updates.h"

/* Describes a long-running script that keeps another node busy
 * (control/clients/busy_script_broadcast.h). */
struct busy_elsewhere {
    /* The number that identifies this execution of the script, or 0 if no other node is busy. */
    uint64_t number;
    uint64_t node, until_ms;
    bool is_function;
    /* True if a client of this node has asked to kill the script that keeps the other node busy. */
    bool is_killed;
};

/* The state of the request front end.  It is initialised with zeros, catalog_peers_init and
 * queries_new. */
struct front {
    /* True while the dataset is being loaded.  Only commands that need no data run meanwhile. */
    bool is_loading;
    struct busy_elsewhere busy;
    /* The kinds of requests that are held back while connections are drained: a set of enum
     * drain_kind (connection_draining.h). */
    uint32_t drain_kinds;
    /* The total time for which the event loop had been stalled (held_ns of the statistics) when the
     * current batch of requests began. */
    uint64_t batch_held_ns;
    struct standstill standstill;
    struct spanning spanning;
    struct rates rates;
    /* Scratch memory for the current batch's keys, rewritten with their database number. */
    struct arena names;
    /* An owned array of single reads from different connections, collected to run as one batch
     * (request_batching.c). */
    struct request *reads;
    uint32_t reads_count;
    /* An owned list of the requests that wait for the script catalog (script_catalog_lookup.c). */
    struct lookup *lookups;
    /* An owned list of the batches of a blocking pop and its neighbouring requests whose answers
     * have arrived, but are not yet passed to their clients (blocking_pop_batch.c). */
    struct run *answered_runs;
    struct queries *queries;
    /* An owned list of the requests that need searches before they can finish
     * (search_requests.c). */
    struct search_task *search_tasks;
    struct catalog_peers catalog;
    struct script_cache_updates script_cache_updates;
    /* The driver of the search indexes.  The node owns it. */
    struct index_sync *index_sync;
    bool are_indexes_congested;
};

/* Frees everything that the front end and the executors own. */
void front_deinit(struct dispatch *dispatch);
/* Parses and runs the complete requests in a connection's input buffer. */
void front_read(struct dispatch *dispatch, struct conn *conn);
/* Handles an I/O event of the client server, and runs the requests that it brings.  Single reads
 * are collected into a batch, so call front_run_reads after the last event of a loop iteration. */
void front_on_event(struct dispatch *dispatch, const struct io_event *event);
void front_run_reads(struct dispatch *dispatch);
/* Serves other clients while a script runs long: answers them with BUSY, and runs SCRIPT KILL and
 * the like. */
void front_serve_busy(struct dispatch *dispatch);
/* Carries out CLIENT PAUSE, or CLIENT UNPAUSE if until_ms is 0.  As in Redis, a second pause
 * neither shortens nor weakens the first. */
void front_pause(struct dispatch *dispatch, uint64_t until_ms, bool writes_only);
/* Resumes all requests that waited for values that were only on disk, after those have been
 * read. */
void front_on_cold_reads(struct dispatch *dispatch);
/* Lifts backpressure that is no longer needed, and runs the requests that have waited.  Call it
 * once per loop iteration, after committed entries are applied. */
void front_resume(struct dispatch *dispatch);
/* Returns the time at which front_resume has to be called next, in the store's timer_ms, or
 * UINT64_MAX for never. */
uint64_t front_deadline_ms(const struct dispatch *dispatch);
