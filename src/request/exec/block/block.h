/*
 * block.h — clients that wait in BLPOP, XREAD BLOCK and the like.
 *
 * A waiter lives on its client's node, never in the log or among the forwarded requests.  For each
 * of its keys it has a place in a queue at that key's leader (wait_queues.h), which may be this
 * node.  When the leader says READY, the command runs like any other, in its form that does not
 * wait (types/generic/blocking.h).  If that finds nothing after all, the waiter goes back to its
 * place.
 *
 *   client's node                          leader
 *   BLPOP k 0        ── ENTER k ──>        k is empty
 *                    <── EMPTY ──
 *                    <── READY ──          LPUSH k v is applied
 *                    ── BLPOP k 0 ──>      logged and applied, exactly once
 *   answers k v      ── LEAVE ──>
 *
 * Where it can, the leader saves that second commit: it logs the pop right behind the push
 * (handoff.h), for its own waiters and for other nodes' standing pops (standing.h).
 *
 * What holds:
 *   - A wait that finds nothing logs nothing, unless its standing pop is in doubt.
 *   - A timeout is answered only when each key was seen empty, linearizably, during the wait.
 *   - The command does not run for a client that is known to be gone.  Once it runs, its answer is
 *     waited for, whatever the timeout or CLIENT UNBLOCK say.
 *   - A pop of several keys of one group runs with the first key that is ready.
 *   - A request that its client numbers runs whole and once, at the latest when its time is up,
 *     since its answer is kept under that number.
 *
 * A waiter's connection has nothing else under way, and its next request waits.
 */
#pragma once

#include "request/request.h"
#include "types/generic/blocking.h"

struct block;
struct peer_event;
struct dispatch;

/* A waiter's command in its form that does not wait. */
struct block_attempt {
    struct request request;
    struct slice narrowed[BLOCKING_NARROWED_MAX];
};

struct block *block_new(struct dispatch *dispatch);
/* When no answer can come any more, and before the connections go.  NULL is allowed. */
void block_free(struct block *block);
/* The node stops: waiters' connections are closed, so that they go elsewhere.  NULL is allowed. */
void block_stop(struct block *block);
/* Behind block_stop: a pop is still under way, and its element would be lost with the process. */
bool block_has_waiters(const struct block *block);

/* The command, which may be NULL, is one that can wait for keys. */
static inline bool block_is_for(const struct command *command)
{
    return command != NULL && UNLIKELY((command->flags & COMMAND_BLOCKING) != 0) &&
           (command->flags & (COMMAND_READ | COMMAND_WRITE)) != 0;
}
/* Of such a request that has just been read.  False: it surely does not wait. */
bool block_may_wait(const struct block *block, const struct request *request);
/* Whether this node's replica, which may be behind, has something for such a pop.  A node without
 * one guesses that it fares as its connection's last blocking command did. */
bool block_may_find(const struct block *block, const struct request *request);
/* Such a request, checked.  False: it does not wait, and runs like any other. */
bool block_takes(struct block *block, struct request *request);

/* Events of the CLIENT links.  True: it was a frame for us.  NULL is allowed. */
bool block_on_peer_event(struct block *block, const struct peer_event *event);
/* Once per iteration, after apply; then the second function until it is false.  The caller runs
 * each attempt like any request, and resets dispatch->arena. */
void block_step(struct block *block);
bool block_next_attempt(struct block *block, struct block_attempt *out);
/* In the shard's timer_ms; UINT64_MAX: never. */
uint64_t block_deadline_ms(const struct block *block);
