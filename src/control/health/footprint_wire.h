/*
 * footprint_wire.h — what a node says about its room and its data, as bytes.  Pure.
 *
 *   PEER_FRAME_FOOTPRINT, little-endian:
 *     u64 incarnation of its log
 *     u8  1: it is a cache   2: it has data   4: it has judged its share   8: it is too small
 *     a u64 for each enum resource, four times: its limits, its fixed use, its data, its lack
 *     u32 partitions that it refuses although they lack a replica
 *     u16 count, and as often, ascending: u16 group that it is to hold, u8 1: it takes it
 *     for each group that it leads: u16 group, u64 term, and u64 data bytes for each partition
 *
 * Read next: footprints.h.
 */
#pragma once

#include "base/buffer.h"
#include "base/compiler.h"
#include "sharding/fit.h"

/* Larger figures are cut to this, so that no sum of them overflows. */
#define FOOTPRINT_BYTES_MAX (UINT64_C(1) << 50)

struct footprint_report {
    uint64_t incarnation;
    /* The weight is not sent, because the list of members has it. */
    struct fit_node node;
    bool has_data;
    /* The node knows the size of its share, so what follows counts. */
    bool has_judged;
    bool is_too_small;
    /* Its limits would have to rise by so much for it to take all that it is to get. */
    struct footprint lack;
    /* It refuses so many partitions that lack a replica. */
    uint32_t unreplicated;
    /* These two are borrowed, and are read and written with the functions below. */
    struct slice verdicts, sizes;
};

enum intake_verdict {
    /* The node has not heard yet that it is to get the group. */
    INTAKE_OPEN,
    INTAKE_TAKEN,
    INTAKE_REFUSED,
};

struct group_sizes {
    uint32_t group;
    uint64_t term;
    /* footprint_size_at reads this. */
    const char *bytes;
};

void footprint_report_write(const struct footprint_report *report, struct buffer *out);
/* Returns false if the untrusted bytes are malformed. */
MUST_USE bool footprint_report_read(struct slice bytes, uint32_t partitions,
                                    struct footprint_report *out);

void footprint_verdict_write(uint32_t group, bool takes, struct buffer *verdicts);
enum intake_verdict footprint_verdict_find(struct slice verdicts, uint32_t group);

/* The size of each of the group's partitions has to follow. */
void footprint_sizes_begin(uint32_t group, uint64_t term, struct buffer *sizes);
void footprint_size_write(uint64_t data_bytes, struct buffer *sizes);
/* Takes one group off the front.  Returns false at the end, or if the rest is malformed. */
MUST_USE bool footprint_sizes_next(struct slice *sizes, uint32_t partitions,
                                   struct group_sizes *out);
uint64_t footprint_size_at(const struct group_sizes *sizes, uint32_t at);
