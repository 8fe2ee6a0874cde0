/*
 * capacity_reports.h — tracks the memory and disk capacity of each member, and the size of each
 * partition.  The identifiers call these figures `footprints`.
 *
 * From cluster version 0.8 on, each node tells all others its limits, the sizes of the partitions
 * that it leads, and which of the groups assigned to it it will accept (status/capacity_check.h).
 * It does so when any of that has changed noticeably.  In a large cluster this is part of its
 * flooded report (member_reports.h).
 *
 * Sizes are kept by partition, so they stay right through splits and merges.
 *
 * Read next: capacity_report_wire.h, sharding/node_capacity_check.h.
 */
#pragma once

#include "control/health/capacity_report_wire.h"

struct cluster;
struct footprints;
struct member;
struct peer_event;

/* The frame with a node's capacity report, which is sent on the RAFT channel. */
enum { PEER_FRAME_FOOTPRINT = 63 };

struct footprints *footprints_new(uint32_t partitions);
/* Frees all capacity reports and partition sizes.  NULL is allowed. */
void footprints_free(struct footprints *footprints);

/* Returns this node's limits and usage, and records the sizes of the partitions that it leads. */
struct fit_node footprints_measure(struct cluster *cluster);
/* Stores `own`, with the last measured partition sizes, as this node's capacity report, and sends
 * it to the other nodes if it has changed noticeably.  An unchanged report is repeated
 * periodically, more often if `is_awaited`. */
void footprints_tell(struct cluster *cluster, const struct footprint_report *own, bool is_awaited);
/* Sends this node's capacity report on a new link, or stores one that arrives.  Returns true if the
 * event was such a report. */
bool footprints_on_peer_event(struct cluster *cluster, const struct peer_event *event);

/* Returns this node's encoded capacity report, for flooding in a large cluster.  The bytes are
 * valid until the next tick. */
struct slice footprints_own(const struct cluster *cluster);
/* Stores the capacity report of node `from`.  Returns false if the bytes are malformed. */
[[nodiscard]] bool footprints_take(struct cluster *cluster, uint64_t from, struct slice bytes);

/* Returns the latest capacity report of a member, which may be this node, or NULL if it has sent
 * none. */
const struct footprint_report *footprints_of(const struct cluster *cluster,
                                             const struct member *member);
/* Stores the limits and usage of the members that have data, except node `but`, and returns their
 * number.  `out` must have MEMBERS_MAX elements. */
uint32_t footprints_holders(const struct cluster *cluster, uint64_t but, struct fit_node *out);
/* Returns whether the size of at least one partition has been reported by its leader. */
bool footprints_are_known(const struct cluster *cluster);
/* Returns the resources that `count` partitions from `first` on take.  A partition of unknown size
 * counts as an average one. */
struct footprint footprints_sum(const struct cluster *cluster, uint32_t first, uint32_t count);

/* Appends a description of a node's shortfall, as in "node2 lacks 12.5 MiB of maxmemory (it has
 * 64.0 MiB)". */
void footprints_lack_write(const char *id, const struct footprint *limit,
                           const struct footprint *lack, struct buffer *out);
/* Returns the largest shortfall among the memory resources, ignoring the disk. */
uint64_t footprint_memory(const struct footprint *lack);
