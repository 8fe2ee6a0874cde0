/*
 * lifecycle.h — creates and frees the modules of a member.
 *
 * Every node may open its cluster port.  It starts Raft and the control plane when its data
 * directory is a member's, when it has joined, or when a second node asks to join it.
 *
 * Read next: member.h.
 */
#pragma once

#include "control/cluster.h"

struct replica_log;

/* Opens the cluster port.  `peers` stays NULL where a lone node does without it. */
MUST_USE int cluster_listen(struct cluster *cluster, char *error, size_t error_size);
void cluster_close_port(struct cluster *cluster);
/* The options say another cluster-secret, or another one beside it. */
void cluster_change_secret(struct cluster *cluster);

/* A lone node becomes the first member of a cluster; needs !dispatch_is_busy and a data directory.
 * < 0: the disk failed.  The node stays alone, or exits if the meta file may have changed. */
MUST_USE int cluster_begin(struct cluster *cluster);
/* Raft and all it needs, over what recovery found (or a lone node has): `count` replicas. */
void cluster_start(struct cluster *cluster, const struct layout *layout,
                   const struct replica_log *logs, uint32_t count);
/* Frees what cluster_start made, once the log is closed. */
void cluster_end(struct cluster *cluster);
