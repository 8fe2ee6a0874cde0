/*
 * encoder.h — commits as the bytes that a replica counts.
 *
 *   SELECT 0, then each commit: one command as it is, several between MULTI and EXEC
 *   a PING wherever the stamps pass a whole second
 *
 * The bytes depend only on the replication id and the commits, and not on the heartbeats that a
 * node's cursor happens to yield.  So an offset means the same at every node.
 */
#pragma once

#include "changes/cursor.h"
#include "changes/psync/checkpoints.h"
#include "rdb/rdb_convert.h"

struct encoder {
    bool has_field_expiries;
    uint8_t modules;
    struct checkpoint at; /* of all bytes taken; its stamp fits when there are no more */
    uint64_t changes_end; /* the offset after the last byte that is no PING */
    struct rdb_tally lost_expiries, lost_keys;
    const struct rdb_dialect *dialect; /* may be NULL; it changes no byte */
    struct rdb_tally libraries;        /* that it cannot run */
    /* What is still to be taken, in this order. */
    struct slice run;
    uint64_t pings;
    bool owes_multi;
    struct slice commands;
    bool owes_exec;
    bool is_ping; /* the run */
};

void encoder_init(struct encoder *encoder, const struct replication_id *id, struct checkpoint from);
/* False: encoder_put may fail on the way to this stamp. */
bool encoder_can_reach(const struct encoder *encoder, uint64_t stamp);
/* A commit or heartbeat, when all bytes are taken.  Its commands are borrowed until they are.
 * False: a clock has jumped so far ahead that the PINGs would be too many. */
MUST_USE bool encoder_put(struct encoder *encoder, const struct commit *commit);
/* Up to so many of the next bytes; none: all are taken. */
struct slice encoder_take(struct encoder *encoder, uint64_t bytes_max);
