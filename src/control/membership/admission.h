/*
 * admission.h — handles a new node's request to join the cluster, on the member that receives it
 * (joiner.h has the protocol).  A request gets here once its node has proved itself (join_gate.h).
 *
 * Each request is a state machine in memory.  A crash may lose it, since the new node asks again.
 *
 *   FOUNDING  <──>  WAITING  <──>  PROPOSED          and from each of them to ANSWERED
 *
 *   WAITING    The request waits for a leader of the meta group, or to learn whether a member with
 *              the same id is alive.  A standalone node pauses writes until its log has drained.
 *   FOUNDING   That log has drained, and the loop makes the node the first member of a cluster.
 *   PROPOSED   This node has proposed the membership change.  It does so again in a later term.
 *   ANSWERED   The only reply is sent.  It is a WELCOME only if the applied list has the new node.
 *
 * A known id with a new incarnation means that the disk was wiped or copied.  Raft must not mistake
 * that node for the voter that it was.  So MEMBER_REPLACE retires the old incarnation, and only
 * when no process answers under it.  That needs a majority without the new node.
 */
#pragma once

#include <stdint.h>

struct admission;
struct cluster;
struct peer_event;

struct admission *admission_new(void);
void admission_free(struct admission *admission);

/* Handles an event of an incoming link from a node that asks to join. */
void admission_on_event(struct cluster *cluster, const struct peer_event *event);
/* Advances the join requests below index `*at`, which starts as UINT32_MAX.  Returns true if it has
 * stopped at a request that needs a cluster to be founded.  The caller then passes the result of
 * cluster_begin to admission_founded, and calls again. */
[[nodiscard]] bool admission_step(struct cluster *cluster, uint32_t *at);
void admission_founded(struct cluster *cluster, uint32_t at, int status);
