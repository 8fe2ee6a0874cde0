/*
 * cli_source_changes.h — learns which keys change on one source server during `import --follow`.
 * There are two methods:
 *
 *   cli_source_changes_psync.c    as a replica (PSYNC): sees all changes, and touches no setting
 *   cli_source_changes_events.c   by keyspace events, if the server accepts no replicas
 *
 * A change that is not reported key by key (FLUSHDB, SWAPDB, or anything while the connection was
 * lost) marks whole databases as stale, so that they are copied again.
 *
 * Read next: cli_live_migration.c.
 */
#pragma once

#include "base/database_prefix.h"
#include "cli/import/cli_command_args.h"
#include "cli/import/cli_redis_import_state.h"

enum { REPLICA_ID_BYTES = 40, EVENTS_FLAGS_BYTES = 32 };

struct replica_feed {
    enum { REPLICA_ASKED, REPLICA_SNAPSHOT_HEAD, REPLICA_SNAPSHOT, REPLICA_STREAM } state;
    /* The source's replication id, to which the offsets refer.  It is empty until the first full
     * sync. */
    char id[REPLICA_ID_BYTES + 1];
    /* The replication offset after the last complete command. */
    uint64_t offset;
    /* The number of bytes received of the next, incomplete command. */
    uint64_t partial;
    /* The replication offset up to which all changes have been written to the cluster. */
    uint64_t written;
    uint32_t database;
    /* The number of full resynchronisations so far. */
    uint32_t snapshots;
    /* has_mark says that the RDB transfer ends with `mark` instead of after `left` bytes.
     * is_beginning says that its first bytes have not been processed yet. */
    bool has_mark, is_beginning;
    char mark[REPLICA_ID_BYTES];
    uint64_t left;
    struct cli_command_args words;
};

struct events_feed {
    /* Whether the import has changed notify-keyspace-events on the source.  `flags` then holds the
     * original value. */
    bool is_changed;
    char flags[EVENTS_FLAGS_BYTES];
    /* The server refuses to read or change notify-keyspace-events, as managed services do, and a
     * warning has been printed. */
    bool is_managed;
    /* The source's call counts of commands that send no keyspace events: flushes and SWAPDB, and
     * the commands of stream consumers. */
    uint64_t flushes, reads;
    /* A hash over the source's call counts of commands whose effects are unknown. */
    uint64_t others;
    /* The source's count of INFO calls.  It rises with each poll, unless the statistics were
     * reset. */
    uint64_t infos;
    /* The reply to events_mark is still outstanding. */
    bool is_awaited;
};

struct feed {
    struct source *source;
    struct cli_conn conn;
    struct key_lists changed;
    /* The stream keys that have consumer groups.  Reading from a group changes the stream, possibly
     * without any notification. */
    struct key_lists streams;
    bool are_streams_stale;
    /* The databases that must be copied again in full. */
    struct database_set stale;
    /* True if keys may change without notification, so that all are copied again at the end. */
    bool is_stale_at_end;
    /* The final copying of changed keys has begun, so keys reported from now on are only
     * compared. */
    bool is_ended;
    /* The temporary file that holds the RDB of the full sync, or -1. */
    int snapshot;
    uint64_t ticked_ms;
    bool is_replica;
    struct replica_feed replica;
    struct events_feed events;
};

/* Records that a key has changed on the source and must be copied again.  Defined in
 * cli_live_migration.c. */
void feed_note(struct feed *feed, uint32_t database, struct slice key);
/* Records that the feed may miss changes, so that all keys are copied once more at the end.  `why`
 * is printed the first time. */
void feed_distrust(struct feed *feed, const char *why);

/* The functions below that can fail return false with the reason in import->error. */

/* Connects to the source as a replica.  Once replica_is_streaming is true, every change after the
 * RDB snapshot will be reported.  If the server refuses PSYNC, feed->is_replica becomes false
 * before that. */
[[nodiscard]] bool replica_open(struct feed *feed);
static inline bool replica_is_streaming(const struct feed *feed)
{
    return feed->replica.state == REPLICA_STREAM;
}
/* Processes the replication data that has been received from the source. */
[[nodiscard]] bool replica_take(struct feed *feed);
/* Sends REPLCONF ACK to the source.  It must be called several times a second. */
void replica_tick(struct feed *feed);
void replica_close(struct feed *feed);

[[nodiscard]] bool events_open(struct feed *feed);
void events_take(struct feed *feed);
[[nodiscard]] bool events_tick(struct feed *feed);
/* Sends a marker request on the subscription.  Once feed->events.is_awaited is false again, all
 * earlier keyspace events have been processed. */
void events_mark(struct feed *feed);
/* Restores the source's original notify-keyspace-events. */
[[nodiscard]] bool events_close(struct feed *feed);
