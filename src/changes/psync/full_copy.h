/*
 * full_copy.h — all keys of the cluster as one RDB file, for SYNC and PSYNC.
 *
 * This node asks for one partition after the other as a backup would (READOUT), a piece at a time
 * and only as quickly as the client reads.  All partitions are of one moment; before
 * FEATURE_TRANSACTIONS, those of a group.  They are held back until they are whole or large, so
 * that they can be begun anew when their leader changes.  Later than that the copy is lost.
 *
 * For a client that needs the size first, the same moment is read twice, and only counted at first.
 *
 * Read next: services/backup/cmd_readout.c, rdb/rdb_convert.h.
 */
#pragma once

#include "answer/answers.h"
#include "base/position.h"
#include "changes/psync/psync.h"
#include "network/protocol/gap.h"
#include "network/server/server.h"
#include "rdb/rdb_convert.h"

struct shard;

struct full_copy {
    struct answer_taker taker;
    const struct shard *shard;
    struct gap *gap; /* borrowed; NULL: it is closed, and waits only for its answer */
    enum rdb_filter filter;
    struct rdb_converter converter; /* without a dialect: none */
    struct position position;       /* final once there are bytes; of a replica's keys only */
    bool is_sized, is_counting;
    uint64_t size;  /* is_sized: of the file; final once there are bytes */
    uint64_t given; /* of those bytes */
    bool is_asking;
    bool is_wanted; /* the client has taken all there was */
    bool is_lost;
    uint32_t partition, partitions;
    uint32_t first, end;    /* the partitions of the readout */
    uint64_t ticket, piece; /* ticket 0: the readout is still to be begun */
    bool asks_group;        /* the answer will be a ticket, and no piece */
    bool is_begun;          /* some of the readout was let go */
    bool has_head;
    uint32_t failures; /* in a row */
    uint64_t not_before_ms;
    struct buffer held;  /* of the readout */
    struct buffer ready; /* for the client */
    uint64_t crc;
};

/* dialect: a replica's; NULL: the file is minidb's own, and needs no position. */
struct full_copy *full_copy_open(const struct shard *shard, struct gap *gap, enum rdb_filter filter,
                                 const struct rdb_dialect *dialect, bool is_sized);
void full_copy_close(struct full_copy *copy); /* NULL is allowed */
/* As a gap's fill. */
enum gap_result full_copy_fill(struct full_copy *copy, struct buffer *out);
/* When to call full_copy_ask, in the shard's timer_ms; UINT64_MAX: not by itself. */
uint64_t full_copy_due_ms(const struct full_copy *copy);
void full_copy_ask(struct full_copy *copy, psync_ask_fn *ask, void *context);
