/*
 * cli_feed.h — how one server tells which of its keys change.
 *
 *   cli_feed_replica.c  as to a replica (PSYNC): all of them, and no setting is touched
 *   cli_feed_events.c   by keyspace events, where it takes no replicas
 *
 * What is not told key by key (FLUSHDB, SWAPDB, what happened while the connection was lost) makes
 * whole databases stale.
 *
 * Read next: cli_follow.c.
 */
#pragma once

#include "base/database.h"
#include "cli/import/cli_redis.h"
#include "cli/import/cli_words.h"

enum { REPLICA_ID_BYTES = 40, EVENTS_FLAGS_BYTES = 32 };

struct replica_feed {
    enum { REPLICA_ASKED, REPLICA_SNAPSHOT_HEAD, REPLICA_SNAPSHOT, REPLICA_STREAM } state;
    char id[REPLICA_ID_BYTES + 1]; /* of the history that the offsets count in; "": none yet */
    uint64_t offset;               /* behind the last whole command */
    uint64_t partial;              /* bytes of the next one */
    uint64_t written;              /* the offset up to which the cluster has all */
    uint32_t database;
    uint32_t snapshots;          /* so far */
    bool has_mark, is_beginning; /* of the snapshot: it ends with `mark`, or after `left` bytes */
    char mark[REPLICA_ID_BYTES];
    uint64_t left;
    struct cli_words words;
};

struct events_feed {
    bool is_changed; /* the setting, which had these flags */
    char flags[EVENTS_FLAGS_BYTES];
    /* The server does not let the setting be read or changed, and that has been said. */
    bool is_managed;
    uint64_t flushes, reads; /* how often the commands without events were called */
    uint64_t others;         /* a hash of that, for commands whose effects are not known */
    uint64_t infos;          /* calls of INFO: they only rise, unless the statistics are reset */
    bool is_awaited;         /* the answer to events_mark */
};

struct feed {
    struct source *source; /* borrowed */
    struct cli_conn conn;
    struct key_list changed[DATABASES];
    /* Those with groups: reading one changes it, and may tell nobody. */
    struct key_list streams[DATABASES];
    bool are_streams_stale;
    uint32_t stale;        /* databases, a bit for each */
    uint32_t stale_at_end; /* those that may change without a word */
    bool is_ended;         /* the last round has begun: what is told now is only compared */
    int snapshot;          /* a file; -1: none */
    uint64_t ticked_ms;
    bool is_replica;
    struct replica_feed replica;
    struct events_feed events;
};

/* cli_follow.c */
void feed_note(struct feed *feed, uint32_t database, struct slice key);
/* The feed may miss changes, so all keys are copied once more at the end. */
void feed_distrust(struct feed *feed, const char *why);

/* All return false with import->error. */

/* Asks to be a replica.  Once replica_is_streaming, all that is not in the snapshot will be told.
 * Before that, feed->is_replica becomes false if the server refuses. */
MUST_USE bool replica_open(struct feed *feed);
static inline bool replica_is_streaming(const struct feed *feed)
{
    return feed->replica.state == REPLICA_STREAM;
}
/* Takes what has been received. */
MUST_USE bool replica_take(struct feed *feed);
/* Several times a second. */
void replica_tick(struct feed *feed);
void replica_close(struct feed *feed);

MUST_USE bool events_open(struct feed *feed);
void events_take(struct feed *feed);
MUST_USE bool events_tick(struct feed *feed);
/* All events up to now have been taken once feed->events.is_awaited is false again. */
void events_mark(struct feed *feed);
/* Gives the server its setting back. */
MUST_USE bool events_close(struct feed *feed);
