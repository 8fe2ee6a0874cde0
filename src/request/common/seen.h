/*
 * seen.h — reads at level ANY see what their connection wrote, and never go back on it.
 *
 * The replica of the node that was asked answers them, and it may be behind.  So a connection
 * knows, of each partition that it asked something of:
 *
 *   what is under way    a read behind it goes the same way, and sees it
 *   what it was told     by another node, which says how much of the log it had applied; until the
 *                        replica here has applied as much, the leader answers this connection
 *
 * A group goes by its first partition here.
 *
 * The replica only moves on, so that what it answers itself needs no remembering.  A connection
 * has CONN_SEEN places.  What loses its place to another partition before the replica has caught
 * up holds for everybody from then on (replica->any_floor), and so does what is told of a
 * partition that is not held here.
 *
 * A leader of an older version does not say what it had applied, only the version of a key that was
 * set or read.  What it was told otherwise a connection may then read as it was before.
 *
 * Read next: route/plan.c.
 */
#pragma once

#include "answer/answers.h"
#include "replication/consensus.h"

/* A request of the connection to this partition is under way: the newest that was deferred. */
void seen_ask(struct conn *conn, uint32_t partition);
/* The asker is told what another node had applied up to this index; 0: not said. */
void seen_note(const struct consensus *consensus, const struct asker *asker, uint32_t group,
               uint64_t index);
/* True while reads of the connection that compare the partition's replicas are under way. */
bool seen_compares(const struct conn *conn, uint32_t partition);
/* True when this replica has applied all that the connection was told of its group. */
bool seen_is_applied(const struct replica *replica, const struct conn *conn);
/* True when this replica may answer the connection's reads at level ANY. */
bool seen_may_read(const struct replica *replica, const struct conn *conn);
