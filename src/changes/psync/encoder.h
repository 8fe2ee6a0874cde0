/*
 * encoder.h — encodes commits as the Redis replication stream, whose bytes a replica counts as its
 * offset.
 *
 *   SELECT 0, then each commit: a single command as it is, several between MULTI and EXEC
 *   a PING wherever the stamps pass a whole second
 *
 * The bytes depend only on the replication id and the commits, and not on the heartbeats that a
 * node's cursor happens to yield.  So an offset means the same on every node.
 */
#pragma once

#include "changes/cursor.h"
#include "changes/psync/checkpoints.h"
#include "rdb/rdb_convert_for_version.h"

struct encoder {
    bool has_field_expiries;
    uint8_t modules;
    /* The replication offset after all bytes taken so far.  Its commit timestamp matches that
     * offset only when no bytes are pending. */
    struct checkpoint at;
    /* The replication offset after the last byte that does not belong to a PING. */
    uint64_t changes_end;
    struct rdb_tally lost_expiries, lost_keys;
    /* True once a command has written a key that the replica cannot hold. */
    bool lacks_key;
    /* The replica's server version, or NULL.  It is used only to find what the replica cannot take,
     * and changes no byte of the stream. */
    const struct rdb_dialect *dialect;
    /* A count of the function libraries that were sent although the replica cannot run them. */
    struct rdb_tally libraries;
    /* The output that encoder_take has yet to return, in this order: the rest of the current
     * command (`run`), PINGs, MULTI, the commit's commands, and EXEC. */
    struct slice run;
    uint64_t pings;
    bool owes_multi;
    struct slice commands;
    bool owes_exec;
    /* True if the current command, `run`, is a PING. */
    bool is_ping;
};

void encoder_init(struct encoder *encoder, const struct replication_id *id, struct checkpoint from);
/* Returns false if the commit timestamp `stamp` is so far ahead that encoder_put may fail on the
 * way there, because the stream needs a PING for each second in between. */
bool encoder_can_reach(const struct encoder *encoder, uint64_t stamp);
/* Queues a commit or heartbeat, after all earlier bytes were taken.  Its commands must stay valid
 * until they are taken.  Returns false if a clock has jumped so far ahead that too many PINGs would
 * be needed. */
[[nodiscard]] bool encoder_put(struct encoder *encoder, const struct commit *commit);
/* Returns up to `bytes_max` of the stream's next bytes, or an empty slice if all have been
 * taken. */
struct slice encoder_take(struct encoder *encoder, uint64_t bytes_max);
