/*
 * front.h — from a connection's bytes to an executor.
 *
 *   intake.c    takes requests in batches, so that their keys are fetched from memory together
 *   order.c     decides whether a connection's next request may start
 *   run.c       sends a blocking pop to its leader together with what follows it
 *   admit.c     checks it, and hands it to the router (route/route.h)
 *
 * The front calls the router, which never calls back: the build hides this folder from it.
 */
#pragma once

#include "partition/catalog_peers.h"
#include "request/common/dispatch.h"
#include "request/front/rates.h"
#include "request/front/script_uses.h"
#include "request/front/spanning.h"
#include "request/front/standstill.h"

/* A script runs long on another node (control/clients/busy_script.h). */
struct busy_elsewhere {
    uint64_t number; /* of the run; 0: none does */
    uint64_t node, until_ms;
    bool is_function;
    bool is_killed; /* a client of this node wants that */
};

/* Begins with zeros, catalog_peers_init and queries_new. */
struct front {
    bool is_loading; /* the data is not there yet, so only commands that need none run */
    struct busy_elsewhere busy;
    /* These kinds of requests wait: a set of enum bar (barring.h). */
    uint32_t bars;
    /* The meter's held_ns had this value when the batch of requests began. */
    uint64_t batch_held_ns;
    struct standstill standstill;
    struct spanning spanning;
    struct rates rates;    /* owned */
    struct arena names;    /* scratch: the keys of a batch with their database */
    struct request *reads; /* owned: single reads that wait to form a batch (intake.c) */
    uint32_t reads_count;
    struct lookup *lookups;           /* owned list: requests that catalog.c holds back */
    struct run *answered_runs;        /* owned list (run.c) */
    struct queries *queries;          /* owned */
    struct search_task *search_tasks; /* owned list (search.c) */
    struct catalog_peers catalog;     /* owned */
    struct script_uses script_uses;
    struct index_sync *index_sync; /* the node's */
    bool are_indexes_congested;
};

/* Frees what the front and the executors own. */
void front_deinit(struct dispatch *dispatch);
/* Takes and runs the complete requests that a connection has. */
void front_read(struct dispatch *dispatch, struct conn *conn);
/* Handles an event that the server owns, and runs the requests that it brings. Single reads wait
 * for others, so front_run_reads has to follow the last event of an iteration. */
void front_on_event(struct dispatch *dispatch, const struct io_event *event);
void front_run_reads(struct dispatch *dispatch);
/* While a script runs: answers other clients with BUSY, and runs SCRIPT KILL and the like. */
void front_serve_busy(struct dispatch *dispatch);
/* CLIENT PAUSE, or UNPAUSE if until_ms is 0. */
void front_pause(struct dispatch *dispatch, uint64_t until_ms, bool writes_only);
/* Cold values were read: whoever has waited for them goes on. */
void front_on_cold_reads(struct dispatch *dispatch);
/* Once per iteration, after apply: lifts holds that are over, and runs what has waited. */
void front_resume(struct dispatch *dispatch);
/* When front_resume is due, in the store's timer_ms; UINT64_MAX: never. */
uint64_t front_deadline_ms(const struct dispatch *dispatch);
