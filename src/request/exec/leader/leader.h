/*
 * leader.h — runs a request on the leader of its Raft group.  In all these functions, this node's
 * `replica` is that leader.
 *
 *   a read               runs at once under the leader's lease, or else once a read index is
 *                        confirmed; always after the earlier writes of its connection
 *   a write              of one partition is logged as it is, and runs when it is applied
 *   MSET, DEL ...        are logged with one record for each partition, all in one append
 *   all other writes     wait for their turn, and run once over an overlay (queue.c); so does
 *                        a write that may not fit into memory (partition/memory/reservations.h)
 *
 * The blocking pops that a push wakes are logged directly after it (commit_pops_with_push.h).
 *
 * Each file calls only later ones: leader.c, run_queued_requests.c, commit_pops_with_push.c,
 * queue.c, lock_wait.c, run_request.c.
 */
#pragma once

#include "request/common/common.h"

struct hash_set;

/* Runs the request, logs it, or queues it.  OUTCOME_REPLAN means that the leader cannot take it
 * now, and request->lacks_room then says whether it is only too busy. */
[[nodiscard]] enum outcome leader_run(struct dispatch *dispatch, struct replica *replica,
                                      struct request *request);

/* Returns a node that holds a replica of the group and has no memory left, or 0 if there is
 * none. */
uint64_t leader_full_member(const struct dispatch *dispatch, const struct replica *replica);
/* Writes the error reply that says why a damaged or disputed partition is not served. */
void leader_reply_unfit(const struct shard *shard, uint32_t partition, struct reply *reply);
/* Reserves `bytes` of its link's credit for another node's request.  Returns false if too many long
 * replies are in flight to that node (common/reply_flow_control.h). */
[[nodiscard]] bool leader_take_credit(struct dispatch *dispatch, const struct request *request,
                                      uint32_t bytes);
/* Returns true if no partition that the request needs is damaged or disputed.  Otherwise it answers
 * the request with an error. */
bool leader_serves(struct dispatch *dispatch, struct request *request);

/* ── the queues ──────────────────────────────────────────────────────────────────────────────── */

/* If leader_run has just queued the request, returns the `bytes` of credit that it has taken.  It
 * takes them again when its turn has come. */
void queue_defer_credit(struct dispatch *dispatch, const struct replica *replica,
                        const struct request *request, uint32_t bytes);

/* Moves the queued requests of this node's own clients to forward.c.  Call it before forwarding a
 * request that could otherwise overtake one of them. */
void queue_pass_on(struct dispatch *dispatch, const struct replica *replica);

/* queue_withdraw calls this function with the reply target of each queued request that was
 * forwarded to this leader.  If it returns true, it has taken care of the answer, and that request
 * never runs. */
typedef bool queue_withdraw_fn(void *context, const struct asker *asker);
void queue_withdraw(struct dispatch *dispatch, const struct replica *replica,
                    queue_withdraw_fn *withdraw, void *context);

/* Returns true if a cross-group transaction (txn/txn.h) of age `stamp` has to let queued requests
 * run before it locks these keys. */
bool queue_goes_first(struct dispatch *dispatch, const struct replica *replica, uint64_t stamp,
                      const struct hash_set *keys);
/* Wakes the queue of the partition's group, because locks in that partition were released. */
void queue_unblock(struct dispatch *dispatch, uint32_t partition);

/* Makes the leader's queues retry their waiting requests, because values that were only on disk
 * have been loaded. */
void queues_retry(struct dispatch *dispatch);

/* Passes requests that were queued in an earlier term back to forwarding, so that later requests
 * cannot overtake them. */
void queues_give_back(struct dispatch *dispatch);

void queues_resume(struct dispatch *dispatch);
uint64_t queues_deadline_ms(const struct dispatch *dispatch);
void queues_free(struct dispatch *dispatch);
/* Returns all queued requests to their senders, because the groups are about to split or merge. */
void queues_leave_groups(struct dispatch *dispatch);
