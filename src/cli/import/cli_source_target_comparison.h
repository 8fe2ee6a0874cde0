/*
 * cli_source_target_comparison.h — compares source and target during `import --follow`, while the
 * clients are still writing.
 *
 * All keys are compared once.  A key that was equal stays equal until one side changes it, and both
 * the sources and the cluster report their changes through feeds.  So from then on only changed
 * ("doubted") keys are compared, once they have stopped changing.  A database is *stale*, and is
 * compared in full again, if it has changed in a way that was not reported key by key.
 *
 * While the clients write, a difference may just be a change that is still in flight, so such keys
 * are only remembered.  The final result comes from reading them once more at the end.
 *
 * With --no-compare there is no comparison object, so all functions except the last two accept
 * NULL.
 *
 * Read next: cli_target_changes.h, cli_live_migration.c.
 */
#pragma once

#include "cli/import/cli_redis_import_state.h"

/* Creates redis->comparison, with all databases marked for a full comparison. */
void comparison_begin(struct redis *redis);
void comparison_free(struct comparison *comparison);

/* These mark one key, or all keys of some databases, for another comparison, because
 * the source or the target has changed them. */
void comparison_mark_changed(struct comparison *comparison, uint32_t database, struct slice key);
void comparison_mark_stale(struct comparison *comparison, const struct database_set *databases);
/* Processes the changes that the target cluster has reported since the last call.  It must be
 * called often. */
void comparison_listen(struct comparison *comparison);
/* These record a key that is being compared: a key that a source has, or a foreign key, which only
 * the target cluster has. */
void comparison_meet(struct comparison *comparison, const struct rdb_record *record);
void comparison_meet_foreign(struct comparison *comparison, uint32_t database, struct slice key);

/* Returns true if the next comparison_step will compare whole databases. */
bool comparison_is_stale(const struct comparison *comparison);
/* Returns the number of changed keys that still have to be compared. */
uint64_t comparison_backlog(const struct comparison *comparison);

/* The functions below must be called while no write is in flight.  They return false with the
 * reason in import->error. */

/* Compares the databases that need a full comparison, or else the changed keys that have stopped
 * changing. */
[[nodiscard]] bool comparison_step(struct comparison *comparison);
/* Compares all keys and databases that are known to have changed so far. */
[[nodiscard]] bool comparison_catch_up(struct comparison *comparison);
/* Makes the final comparison, and leaves the result in import->load.  Since comparison_catch_up,
 * the caller must have checked the sources and passed their latest changes to
 * comparison_mark_changed. */
[[nodiscard]] bool comparison_finish(struct comparison *comparison);
