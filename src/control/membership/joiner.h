/*
 * joiner.h — the protocol by which a node joins a cluster, and the joining node's side of it.
 *
 * As with CockroachDB's --join, and unlike etcd's `member add`, the new node asks by itself.  It
 * dials its seeds in turn, and the leader of the meta group commits it to the list of members.  At
 * that point it has no data and no vote: its groups add it later, first as a learner
 * (moves/rebalance.h).
 *
 *   new node                         any member (admission.h)
 *   JOIN_ASK      ───────────────>   proposes MEMBER_ADD, if it leads the meta group
 *   JOIN_WELCOME  <───────────────   that is applied: cluster id, hash seed, partitions, members
 *   JOIN_REDIRECT <───────────────   another node leads the meta group: ask there
 *   JOIN_LATER    <───────────────   there is no leader right now, or the join has to wait
 *   JOIN_REFUSED  <───────────────   an operator must change something, such as the password
 *   JOIN_TAKEN    <───────────────   a running node has this id, so the new node exits
 *
 * From cluster version 0.9 on, the new node first proves a password where it must (join_gate.h).
 * It tries each of its own on a link of its own, until one is not DENIED.  ASK and WELCOME are then
 * sealed, and the WELCOME comes with the cluster's key.  A node that has a password joins only by
 * way of a member that proves to know it too.
 *
 *                 dials                  a valid WELCOME
 *   RESTING  ───────────────>  ASKING  ──────────────────>  WELCOMED
 *            <───────────────
 *            any other answer, a broken link, or a timeout
 *
 * The new node backs off for a second between attempts, except after a redirect or a timeout.  It
 * logs why it is waiting whenever the reason changes.
 *
 * Joining is idempotent: the same id with the same incarnation is welcomed again.  Both are written
 * to the data directory before the first request, so the new node may crash at any step.  It gets
 * its cluster id only from the WELCOME, and serves nothing until then.
 *
 * A member whose data directory is a copy joins again under a new incarnation (identity.h).  It
 * first asks the members that it remembers, and meanwhile serves reads at consistency ANY.
 *
 * A member that lacks the cluster's key asks for that alone, in the same way (cluster_key.h).
 *
 * Read next: admission.h, join_wire.h, meta/members.h.
 */
#pragma once

#include "control/membership/join_wire.h"

struct cluster;
struct io_event;
struct joiner;
struct peer_event;

/* Reads the passwords that the node may have to show, so only a starting node may call it. */
struct joiner *joiner_new(const struct cluster *cluster);
void joiner_free(struct joiner *joiner);

/* These two functions drive the requests of a member that rejoins under a new incarnation, or lacks
 * the cluster's key.  The events are those of outgoing JOIN links. */
void joiner_step(struct cluster *cluster);
void joiner_on_event(struct cluster *cluster, const struct peer_event *event);

/* These two functions are the whole event loop of a node that has not joined yet.  joiner_run_once
 * returns 0 if the node is to stop, and otherwise 1. */
void joiner_on_io_event(struct cluster *cluster, const struct io_event *event);
[[nodiscard]] int joiner_run_once(struct cluster *cluster);
/* Returns the WELCOME message that admitted this node, or NULL if none has arrived yet. */
const struct join_welcome *joiner_welcome(const struct joiner *joiner);
