/*
 * message_horizons.h — which subscriptions get the messages of a group's commits.  The module is
 * pure.
 *
 * A commit's *horizon* is the serial of the newest subscription that gets its messages.  A node
 * may hear of a commit long before it delivers them, so it keeps bounds of the form "no commit up
 * to this log position reaches a subscription beyond this serial".
 *
 * Read next: relay_new_subscriptions.c, where the bounds come from.
 */
#pragma once

#include "base/buffer.h"

/* A zeroed struct has no bounds. */
struct horizons {
    /* An array of at most RELAY_HORIZONS_MAX bounds, none of which implies another. */
    struct buffer bounds;
    /* The horizon of the last commit that was delivered. */
    uint64_t reached;
};

/* Frees all bounds.  The struct can be used again. */
void horizons_clear(struct horizons *horizons);
/* Limits the commits up to `position` to the subscriptions up to `serial`, and forgets the commits
 * up to `delivered`.  A bound for which there is no room is dropped, so no message is lost. */
void horizons_limit(struct horizons *horizons, uint64_t position, uint64_t serial,
                    uint64_t delivered);
/* Returns the horizon of the commit that is delivered next, given the `newest` subscription.  It is
 * never below that of an earlier commit, because a subscriber would see a gap. */
uint64_t horizons_take(struct horizons *horizons, uint64_t position, uint64_t newest);
