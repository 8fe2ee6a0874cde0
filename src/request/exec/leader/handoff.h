/*
 * handoff.h — a push and the pops that it wakes share one commit.
 *
 * A leader that logs a push does not wait until it is applied: right behind it, it logs the pops of
 * those whose turn it is.  These are waiters of this node, and standing pops of others
 * (standing.h).  Any other waiter is told READY meanwhile, and no pop is logged ahead of its own.
 *
 *   a plain push               its arguments say how many elements come
 *   ... whose pop needs an     the push runs over that overlay, too
 *       overlay (BLMOVE)
 *   a script, a transaction    the overlay shows how many have come
 *
 * That number is advice.  A pop that finds nothing after all, or an error, has taken nothing, and
 * its waiter goes back to its place.
 *
 * Read next: block.h, wait_queues.h.
 */
#pragma once

#include "request/request.h"
#include "services/table.h"

struct dispatch;

/* False for nearly all writes: then none of the first two functions needs to be called. */
static inline bool handoff_is_for(const struct command *command)
{
    uint32_t id = command->id;
    return UNLIKELY(id == COMMAND_ID_lpush || id == COMMAND_ID_rpush || id == COMMAND_ID_zadd ||
                    id == COMMAND_ID_xadd || id == COMMAND_ID_exec);
}

/* True: it is a plain request, but was queued to run over an overlay. */
bool handoff_takes(struct dispatch *dispatch, const struct replica *replica,
                   const struct request *request);
/* As leader_try, and the pops follow if it is logged. */
enum outcome handoff_try(struct dispatch *dispatch, struct replica *replica,
                         struct request *request);
/* Whether a client waits for one of the request's keys. */
bool handoff_has_waiters(struct dispatch *dispatch, const struct request *request);
/* The effects of an overlay have just been logged. */
void handoff_behind_effects(struct dispatch *dispatch);
