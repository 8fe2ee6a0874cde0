/*
 * standby.h — standby mode, in which a read-only cluster repeats the changes of another cluster,
 * its source.
 *
 * Each partition of a standby has a record under a hidden key (base/database_prefix.h).  One
 * transaction writes all the records, and one removes them, so the mode is as durable and as atomic
 * as any data.  The leader of a partition that has a record expires nothing, evicts nothing and
 * refuses writes.
 *
 * The *applier*, the process that copies the changes, writes with transactions whose first call is
 * STANDBY APPLY.  That call checks and advances the record of partition 0, and the other calls
 * treat no key as expired.  Such a transaction runs over an overlay, so the log has only its
 * effects, and neither apply nor recovery knows of the mode.
 *
 * The positions in the other partitions' records may lag by a second.  They let every node report a
 * position.
 *
 * While it has only part of its base (the initial full copy) or of a large commit, the standby is
 * *torn*, and refuses reads.  All records say so, and the applier marks them in a separate
 * transaction before the first change.  The last changes clear the mark, and their keys stay locked
 * until they are applied.  So any record of a group tells whether the group's keys may be read.
 *
 * Read next: cmd_standby.c, cli/standby/cli_apply_changes.h.
 */
#pragma once

#include "base/change_stream_position.h"
#include "command/command.h"

/* The states of a standby cluster.  Their numbers are stored in records. */
enum standby_state {
    STANDBY_NONE,
    /* The standby has only part of its initial full copy. */
    STANDBY_LOADING,
    /* The standby has exactly the data that the source had at the recorded position. */
    STANDBY_CONSISTENT,
    /* The standby also has part of the next commit, which is too large for one transaction. */
    STANDBY_PARTIAL,
    STANDBY_STATES,
};

struct standby_record {
    enum standby_state state;
    /* True if the standby serves a one-time migration, so that the process that copies the changes
     * promotes the cluster when its user ends the migration. */
    bool is_move;
    /* The id of the only applier (the process that copies the changes) that may write. */
    uint64_t applier;
    /* The number of transactions that all processes that copy the source's changes (appliers) have
     * made on this standby. */
    uint64_t sequence;
    struct position position;
    /* For STANDBY_PARTIAL, how many commands of the next commit the standby has. */
    uint64_t offset;
    /* The time of `position`, the place that the standby has reached in the source's stream of
     * changes, on the source cluster's clock. */
    uint64_t time_ms;
};

enum { STANDBY_RECORD_BYTES = 50, STANDBY_ROOM_MS_MAX = 600000 };

/* STANDBY RAISE rounds a key version up to a multiple of RAISE_STEP, and adds RAISE_MARGIN for
 * writes of the source that were never reported.  Log indexes have 48 bits, so versions stay below
 * 2^53, which a double holds exactly. */
#define RAISE_STEP UINT64_C(1000000000)
#define RAISE_MARGIN (1000 * RAISE_STEP)
#define RAISE_VERSION_MAX (8700 * RAISE_MARGIN)

struct slice standby_record_write(const struct standby_record *record,
                                  char to[STANDBY_RECORD_BYTES]);
/* Decodes the standby's state and position from the entry of a partition's hidden key.  If `entry`
 * is NULL, the state is STANDBY_NONE. */
struct standby_record standby_record_read(const struct kv_entry *entry);
struct slice standby_key(const struct keyspace *keyspace, uint32_t partition,
                         char to[STANDBY_KEY_BYTES]);
/* Returns the newest record of the standby's state and position among this node's replicas of
 * partitions. */
struct standby_record standby_here(const struct keyspace *keyspace);

const char *standby_state_name(enum standby_state state);
/* Returns the standby state with this name, or STANDBY_NONE if there is none. */
enum standby_state standby_state_find(struct slice name);
uint64_t standby_lag_ms(const struct standby_record *record, uint64_t now_ms);
/* Replies with the map of STANDBY STATUS, which lacks `groups` if `keyspace` is NULL.  Writes pass
 * NULL, because replicas remember their replies, which must be the same on replicas that run
 * 0.7.0. */
void standby_reply(struct reply *reply, const struct standby_record *record,
                   const struct keyspace *keyspace, uint64_t now_ms);

/* Returns true if a standby refuses this request with the error standby_read_only, because it
 * changes data. */
bool standby_refuses(const struct command *command, uint32_t argc, const struct slice *argv);
/* Returns true if the record says that the standby is *torn*: it has only part of its initial copy
 * or of a large commit.  Before its first STANDBY APPLY a cluster is unchanged, and so is not
 * torn. */
bool standby_record_is_torn(const struct standby_record *record);
bool standby_is_torn(const struct kv *kv);
/* Returns true if a standby with incomplete data refuses this request with the error
 * standby_loading, because it reads data. */
bool standby_withholds(const struct command *command, uint32_t argc, const struct slice *argv);
/* Returns true if a request in this partition's group has to be refused, because it reads data and
 * the standby's data is incomplete. */
static inline bool standby_hides(const struct kv *kv, const struct command *command, uint32_t argc,
                                 const struct slice *argv)
{
    return UNLIKELY(kv_is_standby(kv)) && standby_is_torn(kv) &&
           standby_withholds(command, argc, argv);
}
/* Checks a STANDBY APPLY, and advances the standby's recorded position in the source's changes.
 * Returns true if it did, and then has not replied yet; otherwise it has replied. */
[[nodiscard]] bool standby_advance(struct command_ctx *ctx);

extern const char standby_read_only[];
extern const char standby_loading[];
extern const char standby_is_none[];
extern const char standby_has_gap[];
extern const char standby_has_rival[];
