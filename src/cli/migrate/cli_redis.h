/*
 * cli_redis.h — a running Redis whose keys are imported: what the scan of it and the following of
 * its changes share.
 */
#pragma once

#include "cli/migrate/cli_import.h"

struct follow;

struct redis {
    struct import import;
    struct cli_conn conn;
    struct buffer keys; /* whose values come next: each behind its size */
    struct buffer cursor;
    bool says_when;        /* PEXPIRETIME: since 7.0.  Else PTTL says how long */
    struct follow *follow; /* owned; NULL: changes are not followed */
};

typedef bool redis_record_fn(struct import *import, const struct rdb_record *record);

/* One command to the source; false: import->error. */
MUST_USE bool redis_ask(struct redis *redis, const struct slice *args, uint32_t count);
MUST_USE bool redis_select(struct redis *redis, uint32_t database);
/* Adds one to redis->keys. */
void redis_key_add(struct redis *redis, struct slice key);
/* Asks for the values of redis->keys, and hands them on.  Those that are gone: `is_mirror` deletes
 * them from the cluster, too. */
MUST_USE bool redis_values_take(struct redis *redis, uint32_t database, redis_record_fn *fn,
                                bool is_mirror);

/* ── cli_follow.c ────────────────────────────────────────────────────────────────────────────── */

/* Notes from now on which keys change; false: import->error. */
MUST_USE bool follow_begin(struct redis *redis);
/* Takes what was told meanwhile; to be called often.  False: import->error, or Ctrl-C. */
MUST_USE bool follow_note(struct redis *redis);
/* Brings the changes over until Ctrl-C, and then the last of them. */
MUST_USE bool follow_run(struct redis *redis);
void follow_end(struct redis *redis);
