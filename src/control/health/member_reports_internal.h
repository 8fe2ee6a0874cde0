/*
 * member_reports_internal.h — the state that the files implementing member_reports.h share.
 *
 *   member_reports.c         this node's report, other nodes' reports, the list of members, links
 *   member_reports_tally.c   derives the members' states and this node's neighbours from the
 *                            verdicts
 */
#pragma once

#include "control/health/flood_broadcast.h"
#include "control/health/member_report_wire.h"
#include "control/health/member_reports.h"

struct reported_member {
    struct reported is;
    /* A hash of the incarnation and the liveness verdicts in the member's report, to detect
     * changes. */
    uint64_t liveness;
    uint32_t rebalances;
    /* True if this node monitors the member directly, and its link had recent traffic at the last
     * check. */
    bool is_heard;
};

struct reports {
    struct flood flood;
    /* The state of each member, indexed by its position in the list of members. */
    struct reported_member members[MEMBERS_MAX];
    /* The epoch of the list of members that the indexes of `members` refer to. */
    uint64_t epoch;
    uint64_t started_ms;
    /* The earliest times for the next check of the links, own report, count of verdicts, and
     * installation of a list of members. */
    uint64_t look_ms, write_ms, tally_ms, list_ms;
    bool has_news, is_tally_due;
    uint32_t rebalances;
    /* The membership epoch that this node reports, the latest epoch on its disk, and the time from
     * which it will report that one. */
    uint64_t told_epoch, seen_epoch, seen_ms;
    /* A hash of the ACL users at the last change of the membership epoch, to detect whether the
     * next one changes them. */
    uint64_t told_users;
    /* Scratch buffers for encoding this node's report. */
    struct buffer verdicts, bytes;
};

/* Decodes the report of the member at index `place`.  Returns false if there is none, or if it came
 * from another incarnation of the member. */
[[nodiscard]] bool reports_read(const struct reports *reports, uint32_t place, struct report *out);
void reports_tally(struct cluster *cluster);
/* Marks as suspect the neighbours whose links have fallen silent. */
void reports_listen(struct cluster *cluster);
/* Appends this node's liveness verdicts on its neighbours to `out`. */
void reports_verdicts_write(const struct cluster *cluster, struct buffer *out);
