/*
 * cli_redis.h — a running Redis whose keys are imported: what the scan of it and the following of
 * its changes share.
 *
 * Read next: cli_import_redis.c, cli_follow.c, cli_comparison.h.
 */
#pragma once

#include "cli/import/cli_access.h"
#include "cli/import/cli_key_set.h"

struct comparison;
struct follow;

struct redis {
    struct import import;
    struct sources sources;
    struct access access;
    uint32_t at;             /* the source that is being read */
    struct key_set seen;     /* by the pass over all keys that is under way */
    struct key_set imported; /* with --follow or --replace: the cluster may have others, too */
    struct buffer payload;   /* scratch */
    struct follow *follow;   /* owned; NULL: changes are not followed */
    struct comparison *comparison; /* owned, while they are; NULL: there is none */
};

/* Lists of keys are those of rdb_texts_add. */
static inline struct slice keys_next(struct slice *rest)
{
    struct slice key;
    return rdb_texts_next(rest, &key) ? key : slice_from("");
}

/* Gives the cluster what redis->at has under these keys now, or has not any more. */
MUST_USE bool redis_keys_mirror(struct redis *redis, uint32_t database, struct slice keys);
/* The same for all keys of some databases, a bit for each, and of all sources. */
MUST_USE bool redis_mirror(struct redis *redis, uint32_t databases);
/* Likewise, to compare them.  The first asks whichever source has a key's slot, and answers may be
 * outstanding after it (cli_load_finish). */
MUST_USE bool redis_keys_compare(struct redis *redis, uint32_t database, struct slice keys);
MUST_USE bool redis_compare(struct redis *redis, uint32_t databases);
/* Whether a key that only the cluster has is its own, and so no difference. */
bool redis_is_foreign(const struct redis *redis, uint32_t database, struct slice key);

/* ── cli_follow.c ────────────────────────────────────────────────────────────────────────────── */

/* From now on the first SIGINT, SIGTERM or SIGHUP only shows in the next two functions. */
void follow_catch_interrupts(void);
bool follow_has_signal(int number);
bool follow_is_interrupted(void);

/* Notes from now on which keys change. */
MUST_USE bool follow_begin(struct redis *redis);
/* A file with the keys that redis->at had then, which is the caller's; -1: there is none. */
int follow_take_snapshot(struct redis *redis);
/* Takes what was told meanwhile; to be called often.  False: import->error, or Ctrl-C. */
MUST_USE bool follow_note(struct redis *redis);
/* Whether redis->at has told of a change of this key that is not brought over yet. */
bool follow_has_noted(const struct redis *redis, uint32_t database, struct slice key);
/* A key of redis->at is on its way to the cluster. */
void follow_copied(struct redis *redis, const struct rdb_record *record);
/* Brings the changes over until Ctrl-C, and then the last of them. */
MUST_USE bool follow_run(struct redis *redis);
/* False: a setting of the source could not be put back. */
MUST_USE bool follow_end(struct redis *redis);
