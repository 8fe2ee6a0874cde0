/*
 * block.h — blocking commands: clients that wait in BLPOP, XREAD BLOCK and the like.
 *
 * A waiting client (a "waiter") is tracked on its own node, never in the log or among the forwarded
 * requests.  For each of its keys it has an entry in a queue at that key's leader (wait_queues.h),
 * which may be this node.  When the leader sends READY, the command runs like any other, in its
 * non-blocking form (types/generic/blocking_key_readiness.h).  If that finds nothing after all, the
 * waiter returns to its place in the queue.
 *
 *   client's node                          leader
 *   BLPOP k 0        ── ENTER k ──>        k is empty
 *                    <── EMPTY ──
 *                    <── READY ──          LPUSH k v is applied
 *                    ── BLPOP k 0 ──>      logged and applied, exactly once
 *   answers k v      ── LEAVE ──>
 *
 * Where possible, the leader avoids that second commit by logging the pop right after the push
 * (commit_pops_with_push.h).  It does so for its own waiters and for other nodes' leader-side pops
 * (leader_side_pop_sender.h).
 *
 * These guarantees hold:
 * - A wait that finds nothing logs nothing, unless its leader-side pop is in doubt.
 * - A timeout is reported only if each key was seen empty, linearizably, during the wait.
 * - The command does not run for a client that is known to be gone.  Once it runs, its reply is
 *   awaited regardless of the timeout or CLIENT UNBLOCK.
 * - A pop of several keys of one group runs with the first key that is ready.
 * - A request with a client's sequence number runs whole and once, at the latest when it times out,
 *   since its reply is stored under that number.
 *
 * A waiter's connection has no other request in flight, and its next request waits.
 */
#pragma once

#include "request/request.h"
#include "types/generic/blocking_key_readiness.h"

struct block;
struct peer_event;
struct dispatch;

/* A blocked client's command, rewritten into its form that does not wait. */
struct block_attempt {
    struct request request;
    struct slice narrowed[BLOCKING_NARROWED_MAX];
};

struct block *block_new(struct dispatch *dispatch);
/* Frees the module.  Call it when no answer can arrive any more, and before the connections are
 * freed.  `block` may be NULL. */
void block_free(struct block *block);
/* Closes the connections of blocked clients because the node stops, so that they reconnect
 * elsewhere.  `block` may be NULL. */
void block_stop(struct block *block);
/* Returns true if any blocked client is left.  After block_stop that means that a pop is still
 * under way, whose element would be lost if the process ended. */
bool block_has_waiters(const struct block *block);
/* `block` may be NULL. */
struct host_blocked block_counts(const struct block *block);

/* Returns true if the command can block on keys.  `command` may be NULL. */
static inline bool block_is_for(const struct command *command)
{
    return command != NULL && UNLIKELY((command->flags & COMMAND_BLOCKING) != 0) &&
           (command->flags & (COMMAND_READ | COMMAND_WRITE)) != 0;
}
/* Returns false if a newly parsed blocking command is sure not to wait, for example XREAD without
 * BLOCK. */
bool block_may_wait(const struct block *block, const struct request *request);
/* Guesses whether a blocking pop finds an element at once, by looking at this node's replica, which
 * may be behind.  A node without a replica guesses that it fares like the connection's last
 * blocking command. */
bool block_may_find(const struct block *block, const struct request *request);
/* Takes over a blocking command that has passed its checks, and returns true.  Returns false if it
 * does not wait, and is to run like any other request. */
bool block_takes(struct block *block, struct request *request);

/* Handles the beginning or end of a CLIENT link.  `block` may be NULL. */
void block_on_link(struct block *block, const struct peer_event *event);
/* Handles another node's messages about blocked clients.  Returns false if they are malformed, or
 * if `block` is NULL. */
bool block_on_frame(struct block *block, const struct peer_event *event);
/* Call block_step once in each turn of the loop, after applying entries, and then
 * block_next_attempt until it returns false.  The caller runs each attempt like any request, and
 * resets dispatch->arena. */
void block_step(struct block *block);
bool block_next_attempt(struct block *block, struct block_attempt *out);
/* Returns when block_step has to run next, on the clock of shard->timer_ms, or UINT64_MAX for
 * never. */
uint64_t block_deadline_ms(const struct block *block);
