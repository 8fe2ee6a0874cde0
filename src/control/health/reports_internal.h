/*
 * reports_internal.h — what the files of reports.h share.
 *
 *   reports.c         this node's report, those of others, the list of members, links
 *   reports_tally.c   from verdicts to the states of members, and to this node's neighbours
 */
#pragma once

#include "control/health/flood.h"
#include "control/health/report_wire.h"
#include "control/health/reports.h"

struct reported_member {
    struct reported is;
    uint64_t liveness; /* a hash of what its report says of incarnations and verdicts */
    uint32_t rebalances;
    bool is_heard; /* a neighbour whose link showed life at the last look */
};

struct reports {
    struct flood flood;
    struct reported_member members[MEMBERS_MAX]; /* by place, as the flood's items */
    uint64_t epoch;                              /* of the list that those places are in */
    uint64_t started_ms;
    uint64_t look_ms, write_ms, tally_ms, list_ms; /* not before */
    bool has_news, is_tally_due;
    uint32_t rebalances;
    uint64_t told_epoch, seen_epoch, seen_ms; /* reports_epoch */
    uint64_t told_users;                      /* a hash of them */
    struct buffer verdicts, bytes;            /* scratch */
};

/* False: it has none, or it is of another log of that node. */
MUST_USE bool reports_read(const struct reports *reports, uint32_t place, struct report *out);
void reports_tally(struct cluster *cluster);
/* Accuses the neighbours whose links have fallen silent. */
void reports_listen(struct cluster *cluster);
/* This node's, on its neighbours. */
void reports_verdicts_write(const struct cluster *cluster, struct buffer *out);
