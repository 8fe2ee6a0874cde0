/*
 * meta_file.h — keeps the meta file (storage/data_dir.h), which holds the node's identity and the
 * list of members, up to date.
 *
 * The file is the meta group's snapshot, and tells the next start how far to trust the log.  A
 * serving member writes it on a worker thread, so that reads and heartbeats go on while the disk is
 * slow.  The steps that rely on the file wait for it instead:
 *
 * - the release of log segments, and the epoch that the node reports, follow `written`;
 * - log writes are held back until the file has the list of members that they rely on;
 * - a weaker `appendfsync` takes effect only when the file records it.
 */
#pragma once

#include <stdint.h>

struct cluster;
struct io_event;

/* Identifies one version of the meta file: the log index and epoch of its list of members, and a
 * serial number that counts all versions of the file. */
struct list_mark {
    uint64_t index, epoch;
    uint64_t serial;
};

struct meta_file {
    /* The versions of the meta file that are in cluster->meta, being written by the worker thread,
     * and on disk. */
    struct list_mark stamped, writing, written;
    /* True if cluster->meta has changes that are neither on disk nor being written. */
    bool is_due;
    /* The time at which a failed write of the meta file is retried, or 0 if the last write
     * succeeded. */
    uint64_t retry_ms;
    /* Log writes are held back until the meta file has the list of members with this index.  0
     * means that they are not held back. */
    uint64_t log_awaits_index;
    /* True while the log still syncs every write, because the meta file does not yet record the
     * weaker `appendfsync`. */
    bool delays_lax_sync;
};

/* Records which list of members the meta file holds at startup.  Replaying the log may have
 * produced a newer list. */
void meta_file_start(struct cluster *cluster);
/* Gives the users and the node's reading of its logins to the data directory, for its next write.
 * The two functions that write the file do so by themselves. */
void meta_file_set_users(struct cluster *cluster);
/* Writes the meta file and blocks until it is on disk.  Only a node that is starting, is
 * standalone, or takes a new identity or cluster version should block like this.  Returns 0 or
 * -errno. */
[[nodiscard]] int meta_file_write(struct cluster *cluster);
/* Starts writing the meta file on a worker thread.  A failed write is retried until it succeeds. */
void meta_file_write_soon(struct cluster *cluster);
/* Returns true if the version of the meta file with this serial number is on disk, or if writing
 * the file currently fails. */
static inline bool meta_file_has_tried(const struct meta_file *file, uint64_t serial)
{
    return file->written.serial >= serial || file->retry_ms != 0;
}
/* Handles the completion of a background write of the meta file.  Returns false if the event
 * belongs to another module. */
bool meta_file_take_event(struct cluster *cluster, const struct io_event *event);
/* Starts a pending write of the meta file, or retries a failed one.  Call it a few times a
 * second. */
void meta_file_tick(struct cluster *cluster);

/* Starts writing the meta file if the list of members has changed.  A member calls it in each turn
 * of the event loop. */
void meta_file_follow(struct cluster *cluster);
/* Holds back log writes until the current list of members is in the meta file.  Call it when the
 * list came from another node or records a split or merge of the groups, since recovery could not
 * interpret the next records without it. */
void meta_file_precede_log(struct cluster *cluster);
static inline bool meta_file_holds_log(const struct meta_file *file)
{
    return file->log_awaits_index != 0;
}

/* Applies the `appendfsync` option to the log.  On a member, a weaker policy takes effect only once
 * the meta file records it. */
void meta_file_follow_sync(struct cluster *cluster);
