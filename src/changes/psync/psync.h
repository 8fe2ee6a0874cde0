/*
 * psync.h — Redis's replication, as its primary: the replies to PSYNC and SYNC.
 *
 *   +FULLRESYNC id 1     $EOF:mark, an RDB file, mark;  after the replica's ACK, commands
 *                        or without REPLCONF capa eof: $size, an RDB file, commands
 *   +CONTINUE            commands
 *
 * SYNC has no first line, and after REPLCONF rdb-only no commands.  The node that serves a replica
 * tells the others checkpoints, so that each of them can go on from the replica's offset.
 *
 * Read next: full_copy.h, encoder.h, checkpoints.h, acks.h.
 */
#pragma once

#include "base/buffer.h"

struct answer_taker;
struct changes;
struct conn;
struct psync;

enum { PEER_FRAME_PSYNC_CHECKPOINT = 175 }; /* one or more, as in checkpoints.h */

/* Runs READOUT or FUNCTION DUMP for a connection. */
typedef void psync_ask_fn(void *context, struct conn *conn, uint32_t argc, struct slice *argv,
                          struct answer_taker *taker);

struct psync *psync_new(struct changes *changes);
void psync_free(struct psync *psync); /* after its gaps */

/* The reply for a connection, by its handshake.  id NULL: to SYNC.  next: the first byte that the
 * replica lacks, counted from 1.  NULL: the node serves too many. */
struct gap *psync_open(struct psync *psync, const struct conn *conn, const struct slice *id,
                       int64_t next);
/* Once per iteration, where requests may run. */
void psync_step(struct psync *psync, psync_ask_fn *ask, void *context);
uint64_t psync_deadline_ms(const struct psync *psync); /* in the shard's timer_ms */
void psync_on_checkpoint(struct psync *psync, struct slice frame);
/* Appends all that it knows, as such a frame. */
void psync_write_checkpoints(const struct psync *psync, struct buffer *out);
/* A node has dialed this CLIENT link.  It may have just started, and gets all checkpoints. */
void psync_on_link(const struct psync *psync, uint64_t link);

/* Counts the replicas, and finds the largest lag. */
uint64_t psync_replicas(const struct psync *psync, uint64_t *out_lag_ms);
/* Appends a line of INFO for each. */
void psync_describe(const struct psync *psync, struct buffer *out);
