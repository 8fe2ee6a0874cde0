/*
 * leader.h — a request runs where its group is led: `replica` leads.
 *
 *   a read               at once under the leader's lease, else when a read point is confirmed;
 *                        behind the writes that its connection sent before it
 *   a write              of one partition is logged as it is, and runs at apply
 *   MSET, DEL ...        likewise, a part for each partition, all in one append
 *   all other writes     run once over an overlay, when it is their turn (queue.c);
 *                        so does a write that may not fit into memory (partition/memory/promises.h)
 *
 * The pops that a push wakes follow it at once (handoff.h).
 *
 * Each file calls only later ones: leader.c, queue_run.c, handoff.c, queue.c, lock_wait.c,
 * attempt.c.
 */
#pragma once

#include "request/common/common.h"

struct hash_set;

/* With OUTCOME_REPLAN it has set request->lacks_room. */
MUST_USE enum outcome leader_run(struct dispatch *dispatch, struct replica *replica,
                                 struct request *request);

/* A member that holds the group and has no memory left; 0: none. */
uint64_t leader_full_member(const struct dispatch *dispatch, const struct replica *replica);
/* Why a damaged or disputed partition is not served. */
void leader_reply_unfit(const struct shard *shard, uint32_t partition, struct reply *reply);
/* For one of its own keys, or behind another request. */
bool leader_may_wait_for_lock(const struct dispatch *dispatch, const struct replica *replica,
                              const struct request *request);
/* Whether no partition that it needs is damaged or disputed; else it has got that answer. */
bool leader_serves(struct dispatch *dispatch, struct request *request);

/* ── the queues ──────────────────────────────────────────────────────────────────────────────── */

/* Before a request goes to forward.c that may follow one in the queue: this node's own clients' go
 * there first. */
void queue_pass_on(struct dispatch *dispatch, const struct replica *replica);

/* Offers `withdraw` the askers of the group's queue that forwarding has brought.  If it returns
 * true, it has seen to the answer, and that request never runs. */
typedef bool queue_withdraw_fn(void *context, const struct asker *asker);
void queue_withdraw(struct dispatch *dispatch, const struct replica *replica,
                    queue_withdraw_fn *withdraw, void *context);

/* Whether a transaction across groups (txn/txn.h) of this age has to let requests of the queue go
 * first, before it locks these keys. */
bool queue_goes_first(struct dispatch *dispatch, const struct replica *replica, uint64_t stamp,
                      const struct hash_set *keys);
/* Locks of the partition were released. */
void queue_unblock(struct dispatch *dispatch, uint32_t partition);

/* Cold values were read. */
void queues_retry(struct dispatch *dispatch);

/* Gives back what waits for a term that is over, so that nothing overtakes it. */
void queues_give_back(struct dispatch *dispatch);

void queues_resume(struct dispatch *dispatch);
uint64_t queues_deadline_ms(const struct dispatch *dispatch);
void queues_free(struct dispatch *dispatch);
/* The groups are about to change: what waits for one of them goes back to whoever sent it. */
void queues_leave_groups(struct dispatch *dispatch);
