/*
 * identity.h — whose log this is: copies, logs that went back, names that are taken, and a new
 * cluster out of what is left of an old one.
 *
 * What votes and acknowledges is a log, not a name at an address.  A log of which there may be two,
 * or a later one, is renounced: the node goes on with the same files under another incarnation,
 * which stays outside until a majority of the others has put it in the place of the old one.
 *
 * A log that votes alone has no majority to ask.  It elects itself only when the other members have
 * had their say: after a moment, or, if it is known to be a copy, however long that takes.
 *
 * Read next: storage/data_dir.h, network/peer/peer_witness.c, docs/applications/CONSISTENCY.md.
 */
#pragma once

#include "control/cluster.h"

struct join_welcome;

/* The data directory may be a copy.  < 0: the node must not start, and `error` says why. */
MUST_USE int cluster_look_at_copy(struct cluster *cluster, char *error, size_t error_size);
/* A member has said HELLO: it may know that this node's data is from a time that is over. */
void cluster_look_at_epoch(struct cluster *cluster, uint64_t epoch);
/* The others have let its log in.  What it remembers of them may be old (they may have other logs
 * now, too): it takes over their list and begins again with that.  < 0: the disk failed. */
MUST_USE int cluster_admitted(struct cluster *cluster, const struct join_welcome *welcome);
/* --force-new-cluster: whether this start is the one that does so. */
void cluster_look_at_force(struct cluster *cluster);
/* This node, with all that its log held, is a cluster of its own from now on: one write of the meta
 * file.  < 0: the disk failed. */
MUST_USE int cluster_refound(struct cluster *cluster);
/* Others have said something of this node that has consequences. */
void cluster_hear_verdict(struct cluster *cluster);
/* Everybody who may know more of this node's log than it does itself has been heard, or does not
 * answer.  Before that it takes no part in any decision. */
bool cluster_has_asked_around(struct cluster *cluster);
void cluster_begin_asking(struct cluster *cluster);
/* Another node is the one that this would be: the next iteration is the last. */
void cluster_give_way(struct cluster *cluster, const char *reason);
