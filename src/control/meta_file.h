/*
 * meta_file.h — keeps the meta file (storage/data_dir.h) up to date.
 *
 * The file is the meta group's snapshot, and tells the next start how far to trust the log.  A
 * serving member leaves its writes to a worker, so that reads and heartbeats go on while the disk
 * hesitates.  What relies on the file waits for it instead:
 *
 *   - the release of the log, and the epoch that the node reports, follow `written`;
 *   - the log is held back behind a list that its next records rely on;
 *   - a laxer `appendfsync` takes effect when the file warns of it.
 */
#pragma once

#include "base/compiler.h"

#include <stdbool.h>
#include <stdint.h>

struct cluster;
struct io_event;

/* This names one state of the list of members, and counts the states of the whole file. */
struct list_mark {
    uint64_t index, epoch;
    uint64_t serial;
};

struct meta_file {
    /* These lists stand in cluster->meta, in the worker's write, and on the disk. */
    struct list_mark stamped, writing, written;
    /* cluster->meta has changes that no write under way includes. */
    bool is_due;
    /* The last write has failed, and the next one begins at this time.  0: it has not failed. */
    uint64_t retry_ms;
    /* The log is not written until the file has the list of this index.  0: it is not held. */
    uint64_t log_awaits_index;
    /* The log syncs every write until the file says that it may not have. */
    bool delays_lax_sync;
};

/* Notes which list the file has at the start.  The log may have led to a later one. */
void meta_file_start(struct cluster *cluster);
/* Blocks until the disk has the node's present state.  It is for a node that cannot go on without
 * that, because it takes another identity or cluster version, for one that starts, and for a lone
 * one.  < 0: -errno. */
MUST_USE int meta_file_write(struct cluster *cluster);
/* Has a worker write the node's present state, again and again if that fails. */
void meta_file_write_soon(struct cluster *cluster);
/* The disk has the state with this serial number, or refuses the file at present. */
static inline bool meta_file_has_tried(const struct meta_file *file, uint64_t serial)
{
    return file->written.serial >= serial || file->retry_ms != 0;
}
/* True: the event belongs to that worker. */
bool meta_file_take_event(struct cluster *cluster, const struct io_event *event);
/* Repeats a write that has failed.  Call it a few times a second. */
void meta_file_tick(struct cluster *cluster);

/* Writes the list of members if it has changed.  A member calls it once per iteration. */
void meta_file_follow(struct cluster *cluster);
/* The log's next records rely on the present list, which is another node's or has a new layout.
 * A start could not make sense of them if they reached the disk first. */
void meta_file_precede_log(struct cluster *cluster);
static inline bool meta_file_holds_log(const struct meta_file *file)
{
    return file->log_awaits_index != 0;
}

/* Gives the log the policy of `appendfsync`, now or when the file allows it. */
void meta_file_follow_sync(struct cluster *cluster);
