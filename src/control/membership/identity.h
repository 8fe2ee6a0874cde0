/*
 * identity.h — protects a node's identity against copied or rolled-back data directories and
 * duplicate ids, and founds a new cluster from the remains of an old one.
 *
 * Votes and acknowledgements belong to a log, not to a name at an address.  A node renounces its
 * log if a second copy or a later state of it may exist.  It then goes on with the same files under
 * another incarnation, which stays outside the cluster until a majority of the other members has
 * put it in place of the old one.
 *
 * A sole voter has no majority to ask.  It elects itself only when the other members have had a
 * chance to object: after a short wait, or, if its log is known to be a copy, however long that
 * takes.
 *
 * Read next: storage/data_dir.h, network/peer/peer_rollback_check.c,
 * docs/applications/CONSISTENCY.md.
 */
#pragma once

#include "control/cluster.h"

struct join_welcome;

/* Checks at startup whether the data directory is a copy.  Returns a negative value, with the
 * reason in `error`, if the node must not start. */
[[nodiscard]] int cluster_look_at_copy(struct cluster *cluster, char *error, size_t error_size);
/* Checks the membership epoch in another member's HELLO, which may show that this node's data is
 * outdated. */
void cluster_look_at_epoch(struct cluster *cluster, uint64_t epoch);
/* Handles this node's readmission under a new incarnation.  Its own list of members may be stale,
 * so it adopts the list in `welcome` and restarts.  Returns a negative value if the disk failed. */
[[nodiscard]] int cluster_admitted(struct cluster *cluster, const struct join_welcome *welcome);
/* Decides whether this start carries out --force-new-cluster, and sets `cluster->refounds`
 * accordingly. */
void cluster_look_at_force(struct cluster *cluster);
/* Makes this node, with all its data, a new cluster of its own, by a single write of the meta file.
 * Returns a negative value if the disk failed. */
[[nodiscard]] int cluster_refound(struct cluster *cluster);
/* Acts on another node's verdict about this node, for example that its log was rolled back or that
 * another process is running with its identity. */
void cluster_hear_verdict(struct cluster *cluster);
/* Returns true once every node that might know that this node's log is stale has answered or timed
 * out.  Until then this node takes no part in any decision. */
bool cluster_has_asked_around(struct cluster *cluster);
void cluster_begin_asking(struct cluster *cluster);
/* Raises an alert if a member of another cluster has dialed this node while it is alone, since it
 * has then probably founded a second cluster in that member's place.  Anybody can send a greeting,
 * so the node goes on. */
void cluster_hear_foreigner(struct cluster *cluster);
/* Returns true while that alert lasts. */
bool cluster_is_second(const struct cluster *cluster);
/* Makes the node exit after the next turn of the loop, because another node has its identity. */
void cluster_give_way(struct cluster *cluster, const char *reason);
