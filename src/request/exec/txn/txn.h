/*
 * txn.h — transactions across groups: whatever has keys in several, atomic and strictly
 * serializable.
 *
 * The client's node coordinates.  It locks the keys at their leaders, runs the request once, and
 * commits in two phases:
 *
 *   coordinator                    home (a group that it writes)         the other groups
 *   LOCK ------------------------> locks, sends the values ------------> likewise
 *   runs the request over them
 *   PREPARE -----------------------------------------------------------> log locks and effects
 *   DECIDE ----------------------> logs its effects and the decision
 *   answers the client             COMMIT -----------------------------> apply, and release
 *
 *   - Small values travel to the coordinator.  A large one stays, and calls on it go there.
 *   - A key that nobody declared is found by running: the script pauses, or runs again with it.
 *   - The decision is one entry of the home's log.  The home takes it only while it holds the locks
 *     that it gave, so once it has let go of them, "not decided" means "never".
 *   - A prepared partition that hears nothing of the coordinator asks the home.  Locks that are not
 *     prepared are dropped then, and with their leader's term.
 *   - Deadlocks are prevented by age (wound-wait): an older transaction takes the locks of a
 *     younger one that is not prepared, which begins again and keeps its age.
 *   - While the leader of one of its partitions cannot be reached, a transaction that is not being
 *     decided holds no locks.
 *   - What only reads takes no locks at first.  One round is enough if none of its keys was written
 *     just now; else the leaders confirm in a second that nothing has changed.
 *   - Requests of one node run as one transaction, and share its steps and commits: those that
 *     want the same keys, follow each other on a connection, or come at the same time.  Nodes
 *     that keep wanting the same keys leave those requests to one of them.
 *
 * The coordinator and the participant are a layer each, with a state machine in its header.  The
 * participant does not know the coordinator.
 *
 * Read next: coordinator/coordinator.h, participant/participant.h, wire/step.h (the messages),
 * partition/locks.h, db/prepared.h.
 */
#pragma once

#include "request/exec/forward/forward.h"
#include "services/meter/txn_stats.h"

struct conn;
struct request;
struct shard;
struct txns;

/* A member has one, as it has `forward`. */
struct txns *txns_new(struct dispatch *dispatch, struct shard *shard);
/* After forward_free.  The askers get no answer.  NULL is allowed. */
void txns_free(struct txns *txns);
/* Once per iteration, after apply; then the second function until it returns NULL.  It hands back
 * the requests that need no transaction after all: the caller routes and frees each. */
void txns_step(struct txns *txns);
/* Cold values were read. */
void txns_on_cold_reads(struct txns *txns);
struct request *txns_next_direct(struct txns *txns);
uint64_t txns_deadline_ms(const struct txns *txns); /* in the shard's timer_ms */
struct txn_stats *txns_stats(struct txns *txns);    /* NULL of NULL */
void txns_reset_stats(struct txns *txns);

/* ── requests of this node's clients ─────────────────────────────────────────────────────────── */

enum txn_flag {
    TXN_SPANS =
        1 << 0, /* else it is for one group, and stays behind its connection's others here */
    TXN_KEEPS_ORDER = 1 << 1, /* and behind those that are anywhere else */
    TXN_IS_ALONE = 1 << 2,    /* it shares no transaction */
};

/* A client's KEYS or DBSIZE that can see one point in time (survey.c).  txns may be NULL. */
bool txns_may_survey(const struct txns *txns, const struct request *record);
/* Keeps a copy.  flags: enum txn_flag. */
void txns_add(struct txns *txns, const struct request *record, uint32_t flags);
/* True while so many requests wait or run that no client should be read. */
bool txns_are_full(const struct txns *txns);
/* True from a quarter of that on. */
bool txns_are_filling(const struct txns *txns);
/* Of the connection's last request that is here. */
bool txns_keep_order(struct conn *conn);
/* It went to one group, whose leader has found that it needs others as well. */
void txns_add_strayed(struct txns *txns, const struct request *record);

/* ── at a group's leader ─────────────────────────────────────────────────────────────────────── */

/* This node leads its partition, in its term. */
void txns_take_step(struct txns *txns, const struct request *request);
/* Likewise, for a bundle of which it is the delegate. */
void txns_take_bundle(struct txns *txns, const struct request *request);
/* Before entries are applied: lets go of what was held in terms that are over. */
void txns_follow_leaders(struct txns *txns);
/* The groups are about to be others. */
void txns_leave_groups(struct txns *txns);
