/*
 * backup_export_cursors.h — the state of READOUT commands, with which backup clients export
 * partitions chunk by chunk.
 *
 * A readout covers one partition, or all partitions of a group.  It opens their views in one step,
 * between two log entries, so that all chunks show one point in time while writes continue.  A view
 * needs memory for the keys that have changed but were not read yet, and is closed after its last
 * chunk.
 *
 * A node has at most READOUTS_MAX readouts, and a partition READOUTS_SHARING_MAX.  An idle readout
 * is cancelled after READOUT_IDLE_MS, or already after READOUT_LEFT_MS if another client needs its
 * slot.  So is one whose views hold too much memory.  Its client then has to start again.
 *
 * Read next: services/backup/cmd_readout_partition_export.c.
 */
#pragma once

#include "base/buffer.h"
#include "base/compiler.h"
#include "base/limits.h"

#include <stdint.h>

struct kv;
struct kv_view;

struct readout_part {
    /* The partition's point-in-time view, owned by this struct.  It is NULL if the partition was
     * read completely or left out. */
    struct kv_view *view;
    /* The number of the next chunk that the client will ask for. */
    uint64_t piece;
    /* The database number of the last key that was sent to the backup client. */
    uint32_t database;
    /* A chunk that a long item has made too large for one reply, and that is being sent in parts.
     * This struct owns it. */
    struct buffer rest;
    size_t rest_sent;
    /* True if the chunk in `rest` is the partition's last. */
    bool has_ended;
};

struct readout {
    /* An owned array with the export's state for each partition, or NULL if this slot holds no
     * export. */
    struct readout_part *parts;
    /* The first partition that this backup export covers, and the number of partitions. */
    uint32_t first, count;
    /* The number of the export's partitions whose point-in-time views are still open. */
    uint32_t open;
    /* The id by which the backup client refers to this export.  It is never 0. */
    uint64_t ticket;
    uint64_t used_ms;
    /* The data size of the exported partitions when the export began. */
    uint64_t data_bytes;
    /* True if this is part of a cluster-wide backup export.  It then has a longer idle timeout,
     * because the client may be reading other nodes meanwhile. */
    bool is_joined;
};

struct readouts {
    struct readout all[READOUTS_MAX];
    uint32_t count;
    uint64_t checked_ms;
};

/* Starts a backup export of `count` partitions from `first` on, whose stores are in `kvs`.  A NULL
 * element is left out, but at least one must be set.  Returns NULL if too many exports are open. */
struct readout *readout_begin(struct readouts *readouts, struct kv *const *kvs, uint32_t first,
                              uint32_t count, uint64_t ticket, uint64_t now_ms);
/* Adds one partition, out of `count`, to the cluster-wide backup export with the id `ticket`, and
 * creates that if necessary.  Returns false if too many exports are open. */
bool readout_join(struct readouts *readouts, struct kv *kv, uint32_t partition, uint32_t count,
                  uint64_t ticket, uint64_t now_ms);
/* Returns the backup export with the id `ticket`, provided that `piece` is the partition's next
 * chunk.  Otherwise, or if the export has ended, returns NULL. */
struct readout *readout_find(struct readouts *readouts, uint64_t ticket, uint32_t partition,
                             uint64_t piece);

static inline struct readout_part *readout_part(const struct readout *readout, uint32_t partition)
{
    return &readout->parts[partition - readout->first];
}

/* Closes the point-in-time view of a partition that has been exported.  Closing the last partition
 * ends the export. */
void readout_end_part(struct readouts *readouts, struct readout *readout, uint32_t partition);
/* Cancels backup exports that have been idle for too long or hold too much memory.  Call it
 * periodically. */
void readouts_expire(struct readouts *readouts, uint64_t now_ms);
/* Cancels all backup exports.  It must be called before the partitions are freed. */
void readouts_end(struct readouts *readouts);
