/*
 * footprints.h — how much room each member has, and how much each partition takes.
 *
 * From cluster version 0.8 on, each node tells all others its limits, the sizes of the partitions
 * that it leads, and which of the groups that it is to get it will take (status/intake.h).  It does
 * so when any of that has changed noticeably.  In a large cluster this is a part of its report
 * (reports.h).
 *
 * Sizes are kept by partition, so they stay right through splits and merges.
 *
 * Read next: footprint_wire.h, sharding/fit.h.
 */
#pragma once

#include "control/health/footprint_wire.h"

struct cluster;
struct footprints;
struct member;
struct peer_event;

enum { PEER_FRAME_FOOTPRINT = 63 }; /* It goes over the RAFT channel. */

struct footprints *footprints_new(uint32_t partitions);
/* NULL is allowed. */
void footprints_free(struct footprints *footprints);

/* Measures this node, and the partitions that it leads. */
struct fit_node footprints_measure(struct cluster *cluster);
/* Makes this the node's report, with those sizes, and tells the others if it is news.  A report is
 * repeated now and then, and often if `is_awaited`. */
void footprints_tell(struct cluster *cluster, const struct footprint_report *own, bool is_awaited);
/* Returns whether the event was a frame of this module. */
bool footprints_on_peer_event(struct cluster *cluster, const struct peer_event *event);

/* These two serve the reports of a large cluster.  The bytes are borrowed until the next tick. */
struct slice footprints_own(const struct cluster *cluster);
/* Returns false if the bytes are malformed. */
MUST_USE bool footprints_take(struct cluster *cluster, uint64_t from, struct slice bytes);

/* Returns what the member, which may be this node, said last.  NULL: it has said nothing. */
const struct footprint_report *footprints_of(const struct cluster *cluster,
                                             const struct member *member);
/* Collects the members with data, but for one, and returns their number.  `out` has MEMBERS_MAX. */
uint32_t footprints_holders(const struct cluster *cluster, uint64_t but, struct fit_node *out);
/* Returns whether some leader has told the size of a partition. */
bool footprints_are_known(const struct cluster *cluster);
/* Returns what these partitions take.  One of unknown size counts as an average one. */
struct footprint footprints_sum(const struct cluster *cluster, uint32_t first, uint32_t count);

/* Appends what a node lacks, as in "node2 lacks 12.5 MiB of maxmemory (it has 64.0 MiB)". */
void footprints_lack_write(const char *id, const struct footprint *limit,
                           const struct footprint *lack, struct buffer *out);
/* Returns the part of a lack that is no matter of the disk. */
uint64_t footprint_memory(const struct footprint *lack);
