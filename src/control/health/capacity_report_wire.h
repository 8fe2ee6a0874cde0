/*
 * capacity_report_wire.h — the wire format of a node's report on its capacity and the size of its
 * data.  The module is pure.  The identifiers call the figures in it a `footprint`.
 *
 *   PEER_FRAME_FOOTPRINT, little-endian:
 *     u64 incarnation of its log
 *     u8  1: it is a cache   2: it has data   4: it has judged its share   8: it is too small
 *     a u64 for each enum resource, four times: its limits, its fixed use, its data, its shortfall
 *     u32 partitions that it refuses although they lack a replica
 *     u16 count, and as often, ascending: u16 group that it is to hold, u8 1: it takes it;
 *         from version 0.9 on also those that it offers to hold as a substitute, or no longer does
 *     for each group that it leads: u16 group, u64 term, and u64 data bytes for each partition
 *
 * Read next: capacity_reports.h.
 */
#pragma once

#include "base/buffer.h"
#include "sharding/node_capacity_check.h"

/* Reported sizes are capped at this value, so that no sum of them overflows. */
#define FOOTPRINT_BYTES_MAX (UINT64_C(1) << 50)

struct footprint_report {
    uint64_t incarnation;
    /* The sender's limits and usage.  Its weight is not sent, because the list of members has
     * it. */
    struct fit_node node;
    bool has_data;
    /* True if the sender knows the size of its share of the data, so that the following fields are
     * valid.  `sizes` is valid in any case. */
    bool has_judged;
    bool is_too_small;
    /* The amounts by which the sender's limits would have to rise for it to take all groups
     * assigned to it. */
    struct footprint lack;
    /* The number of partitions that the sender refuses to take although they lack a replica. */
    uint32_t unreplicated;
    /* The encoded decisions on which groups the sender accepts, and the encoded sizes of the
     * partitions that it leads.  The report does not own these bytes. */
    struct slice verdicts, sizes;
};

enum intake_verdict {
    /* The node has not decided, because it has not heard yet that the group is assigned to it. */
    INTAKE_OPEN,
    INTAKE_TAKEN,
    INTAKE_REFUSED,
};

struct group_sizes {
    uint32_t group;
    uint64_t term;
    /* The encoded sizes of the group's partitions, to be read with footprint_size_at. */
    const char *bytes;
};

void footprint_report_write(const struct footprint_report *report, struct buffer *out);
/* Decodes a capacity report from untrusted bytes.  Returns false if they are malformed. */
[[nodiscard]] bool footprint_report_read(struct slice bytes, uint32_t partitions,
                                         struct footprint_report *out);

void footprint_verdict_write(uint32_t group, bool takes, struct buffer *verdicts);
enum intake_verdict footprint_verdict_find(struct slice verdicts, uint32_t group);

/* Appends the header for one group's sizes.  The caller must then append the size of each of the
 * group's partitions. */
void footprint_sizes_begin(uint32_t group, uint64_t term, struct buffer *sizes);
void footprint_size_write(uint64_t data_bytes, struct buffer *sizes);
/* Decodes the first group of `sizes` and advances past it.  Returns false at the end, or if the
 * rest is malformed. */
[[nodiscard]] bool footprint_sizes_next(struct slice *sizes, uint32_t partitions,
                                        struct group_sizes *out);
uint64_t footprint_size_at(const struct group_sizes *sizes, uint32_t at);
