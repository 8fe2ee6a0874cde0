/*
 * cli_redis_import_state.h — the state of an import from a running Redis, shared by the code that
 * scans its keys and the code that follows its changes.
 *
 * Read next: cli_import_redis.c, cli_live_migration.c, cli_source_target_comparison.h.
 */
#pragma once

#include "cli/import/cli_key_hash_set.h"
#include "cli/import/cli_users_and_settings.h"

struct comparison;
struct follow;

struct redis {
    struct import import;
    struct sources sources;
    struct access access;
    /* The index of the source server that is being read. */
    uint32_t at;
    /* The keys that the current pass over all source keys has seen. */
    struct key_set seen;
    /* The keys that this import has written.  They are tracked only with --follow or --replace,
     * where the cluster may have other keys too. */
    struct key_set imported;
    /* A scratch buffer for the reply to DUMP. */
    struct buffer payload;
    /* True once the source has sent a time series.  TS.INFO is then asked of every copied key. */
    bool has_series;
    /* The links that TS.INFO has shown for the current key, and that key's value with them. */
    struct buffer links, linked_value;
    /* The keys at the other ends of the links of the keys that were just copied. */
    struct buffer linked_keys;
    /* The state of --follow, owned by this struct, or NULL if changes are not followed. */
    struct follow *follow;
    /* The running comparison while changes are followed, owned by this struct, or NULL. */
    struct comparison *comparison;
};

/* Returns the next key of a list that was built with rdb_texts_add, or an empty slice at its
 * end. */
static inline struct slice keys_next(struct slice *rest)
{
    struct slice key;
    return rdb_texts_next(rest, &key) ? key : slice_from("");
}

/* Copies the current values of `keys` from source redis->at to the cluster, and deletes those that
 * the source no longer has. */
[[nodiscard]] bool redis_keys_mirror(struct redis *redis, uint32_t database, struct slice keys);
/* Copies all keys of these databases from all sources again, and deletes the imported
 * keys that they no longer have. */
[[nodiscard]] bool redis_mirror(struct redis *redis, const struct database_set *databases);
/* These compare the given keys, or whole databases, with the cluster.  redis_keys_compare asks the
 * source that owns each key's slot, and may leave replies outstanding (cli_load_finish). */
[[nodiscard]] bool redis_keys_compare(struct redis *redis, uint32_t database, struct slice keys);
[[nodiscard]] bool redis_compare(struct redis *redis, const struct database_set *databases);
/* Returns true if a key that only the cluster has was not written by the import, and so does not
 * count as a difference. */
bool redis_is_foreign(const struct redis *redis, uint32_t database, struct slice key);

/* ── cli_live_migration.c ────────────────────────────────────────────────────────────────────── */

/* Catches the first SIGINT, SIGTERM or SIGHUP, which then only shows in follow_has_signal and
 * follow_is_interrupted. */
void follow_catch_interrupts(void);
bool follow_has_signal(int number);
bool follow_is_interrupted(void);

/* Opens a change feed on each source, so that changed keys are recorded from now on. */
[[nodiscard]] bool follow_begin(struct redis *redis);
/* Returns the file with the RDB snapshot that source redis->at sent when following began, or -1 if
 * there is none.  The caller closes it. */
int follow_take_snapshot(struct redis *redis);
/* Records the changes that the feeds have reported since the last call; it must be called often.
 * Returns false with import->error set on a failure or an early Ctrl-C. */
[[nodiscard]] bool follow_note(struct redis *redis);
/* Returns true if source redis->at has reported a change of this key that has not been copied
 * yet. */
bool follow_has_noted(const struct redis *redis, uint32_t database, struct slice key);
/* Notes that a key of the current source server (redis->at) is being written to the cluster, so
 * that --follow can track streams and large keys. */
void follow_copied(struct redis *redis, const struct rdb_record *record);
/* Copies the sources' changes until Ctrl-C, and then copies the last remaining changes. */
[[nodiscard]] bool follow_run(struct redis *redis);
/* Closes the change feeds.  Returns false if a source's notify-keyspace-events could not be
 * restored. */
[[nodiscard]] bool follow_end(struct redis *redis);
