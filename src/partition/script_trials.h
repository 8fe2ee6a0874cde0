/*
 * script_trials.h — a script that writes nothing is answered as a read.
 *
 * Libraries send EVAL even where a call mostly just looks, as when a lock is refused.  Only running
 * it tells.  So the client's node runs a *trial*: on its own replica, where a STRONG read may be
 * answered, and over an overlay that is dropped.  The trial is void, whatever pcall catches, if it
 *
 *   - changes a key, publishes, or meets an error;
 *   - calls a command about the node, such as TIME, whose answers would then come from two nodes;
 *   - meets a key that is locked, due, cold or in another group, or looks at all keys;
 *   - runs long;
 *   - draws by chance, below cluster version 0.8.  The leader would not get the trial's seed.
 *
 * The call then goes to the leader as any write.  A trial never leaves its node, so it cannot
 * arrive a second time and write then.
 *
 * A void trial has cost a read index.  So each one doubles the number of calls for which its script
 * rests, and each good one halves it.
 *
 * Read next: request/route/noop.c, noop_writes.h.
 */
#pragma once

#include "partition/noop_writes.h"

/* Counts a call, and returns true if it is worth a trial. */
bool script_trial_is_due(struct shard *shard, const struct replica *replica,
                         const struct call *call);
/* Runs the trial and answers the client.  False: it is void, and nothing was answered. */
MUST_USE bool script_trial_answer(struct shard *shard, const struct replica *replica,
                                  const struct noop_write *script, const struct asker *client);

/* A trial has cost a wait in vain, so the script's next calls go straight to the leader. */
void script_trial_give_up(struct shard *shard, const struct call *call);
