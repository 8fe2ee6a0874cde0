/*
 * cli_comparison.h — the comparison of a move, made while the clients still write.
 *
 * All keys are compared once.  A key that was equal stays so until one side changes it, and both
 * sides tell that: the sources by their feeds, the cluster by its own.  So from then on only keys
 * in doubt are compared, when they have come to rest.  A database is *stale*, and compared whole
 * again, if it has changed in a way that was not told key by key.
 *
 * While the clients write, a difference may be a change that is on its way.  Such keys are only
 * remembered.  The verdict comes from reading them once more at the end.
 *
 * With --no-compare there is none, and all functions but the last two take NULL.
 *
 * Read next: cli_target_feed.h, cli_follow.c.
 */
#pragma once

#include "cli/import/cli_redis.h"

/* Sets redis->comparison.  All databases are stale. */
void comparison_begin(struct redis *redis);
void comparison_free(struct comparison *comparison);

/* One side has changed this key, or any key of these databases, a bit for each. */
void comparison_doubt(struct comparison *comparison, uint32_t database, struct slice key);
void comparison_doubt_all(struct comparison *comparison, uint32_t databases);
/* Takes what the cluster has told meanwhile; to be called often. */
void comparison_listen(struct comparison *comparison);
/* A key that is being compared: one that a source has, or one of the cluster's own. */
void comparison_meet(struct comparison *comparison, const struct rdb_record *record);
void comparison_meet_foreign(struct comparison *comparison, uint32_t database, struct slice key);

/* Whether the next step compares whole databases. */
bool comparison_is_stale(const struct comparison *comparison);
/* Keys in doubt. */
uint64_t comparison_backlog(const struct comparison *comparison);

/* These are called when no write is on its way.  False: import->error. */

/* Compares what is stale, and the keys that have come to rest. */
MUST_USE bool comparison_step(struct comparison *comparison);
/* Compares all that is in doubt by now. */
MUST_USE bool comparison_catch_up(struct comparison *comparison);
/* Leaves the verdict in import->load.  The sources have been checked since comparison_catch_up, and
 * what they had changed by then is in doubt. */
MUST_USE bool comparison_finish(struct comparison *comparison);
