/*
 * vitals.h — the load and latency of every node, now and over the last hour, for the status page.
 *
 * Each node measures itself every VITALS_REPORT_MS and tells all others.  So any node can show the
 * whole cluster, and what a node did before it died.  Nothing is decided by any of this.
 *
 * In a large cluster a node is told only while somebody looks at its page, and asks for that.
 *
 *   PEER_FRAME_VITALS_ASK: empty
 *   PEER_FRAME_VITALS: a u64 for each of enum vital, in that order; more may follow
 */
#pragma once

#include "meta/members.h"
#include "services/meter/samples.h"

struct cluster;
struct peer_event;

enum { PEER_FRAME_VITALS = 60, PEER_FRAME_VITALS_ASK = 124 }; /* RAFT channel */

enum {
    VITALS_REPORT_MS = 2000,
    VITALS_POINT_MS = 10000,
    VITALS_POINTS = 360, /* an hour */
};

/* Rates are since the report before; times are in microseconds, of the last VITALS_POINT_MS. */
enum vital {
    VITAL_REQUESTS, /* of its own clients, a second */
    VITAL_ERRORS,
    VITAL_CLIENTS,
    VITAL_MEMORY, /* of its data: the heap is the process's, which simulated nodes share */
    VITAL_MEDIAN,
    VITAL_P99,
    VITAL_PART_P99, /* one for each enum request_part */
    VITALS = VITAL_PART_P99 + REQUEST_PARTS,
};

/* The reports of one VITALS_POINT_MS. */
struct vitals_point {
    uint64_t number; /* the time of io_clock_ns, in VITALS_POINT_MS */
    uint32_t reports;
    uint64_t requests, errors; /* sums */
    uint64_t p99, memory;      /* the highest */
};

struct vitals_node {
    uint64_t number;   /* 0: free */
    uint64_t heard_ms; /* by io_clock_ns */
    uint64_t latest[VITALS];
    struct vitals_point *points; /* owned: a ring by their number; NULL without a metrics-port */
};

struct vitals;

struct vitals *vitals_new(void);
void vitals_free(struct vitals *vitals); /* NULL is allowed */
/* A few times a second, on a lone node too. */
void vitals_step(struct cluster *cluster);
/* Events of the RAFT links.  True: the frame was for us. */
bool vitals_on_frame(struct cluster *cluster, const struct peer_event *event);
/* Somebody looks at them. */
void vitals_want(struct cluster *cluster);
/* NULL: the node has not reported. */
const struct vitals_node *vitals_of(const struct cluster *cluster, uint64_t number);
