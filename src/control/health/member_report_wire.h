/*
 * member_report_wire.h — the wire format of the status report that a member of a large cluster
 * floods to all others.  The module is pure.
 *
 *   u8 format       u8 1: it has subscribers   u8 memory, in percent   u8 size of the program's
 *   version   u16 size of the health report   u16 verdicts   u32 REBALANCE commands so far
 *   u64 term in which it leads the meta group, or 0   u64 when its process began (Unix ms)
 *   u64 incarnation of its log   u64 incarnation in gossip
 *   verdicts: u64 node, u64 incarnation of its log, u64 incarnation in gossip, u8 state
 *   in format 2 (cluster version 0.8): u32 size, and its capacity report (capacity_report_wire.h)
 *   the version   the health report (replica_alerts_wire.h)
 *   the groups it leads (leader_hints_wire.h)
 *
 * Read next: member_reports.h.
 */
#pragma once

#include "base/buffer.h"
#include "cluster/swim/membership_wire.h"

enum { REPORT_VERDICT_BYTES = 25, REPORT_VERSION_BYTES_MAX = 31 };

/* A member's decoded status report.  Its slices point into memory that it does not own. */
struct report {
    bool is_listening;
    uint8_t memory_percent;
    uint32_t rebalances;
    uint64_t meta_term, started_ms;
    uint64_t identity, incarnation;
    /* The sender's encoded liveness verdicts on the neighbours that it suspects, and on those that
     * replace dead neighbours. */
    struct slice verdicts;
    struct slice version, health, hints;
    /* The sender's encoded capacity report, which is empty in format 1. */
    struct slice footprint;
};

struct report_verdict {
    uint64_t number, identity, incarnation;
    enum membership_state state;
};

void report_write(const struct report *report, struct buffer *out);
/* Decodes a member's status report from untrusted bytes.  Returns false if they are malformed. */
[[nodiscard]] bool report_read(struct slice bytes, struct report *out);

void report_verdict_write(const struct report_verdict *verdict, struct buffer *out);
/* Decodes the first liveness verdict of `verdicts` and advances past it.  Returns false at the
 * end. */
[[nodiscard]] bool report_verdict_next(struct slice *verdicts, struct report_verdict *out);
