/*
 * schedule.h — decides when a round of snapshots starts automatically.
 *
 * A round writes all the data.  So it is due when the log has grown by `snapshot-log-size`, and by
 * `snapshot-log-percent` of what the last round wrote.  Then the disk's work for each write does
 * not grow with the data.
 *
 * The log is also kept for the older of the two generations of snapshots, so it takes two rounds to
 * get rid of a long log, and a full disk has no room for them.  So the percentage counts only while
 * the disk has room for those two rounds, and for the log that is written meanwhile.  When that
 * room runs out, a round is due at once.
 *
 * On a full disk, rounds follow deletions until the log has released the deleted data.  These
 * rounds need the log's reserve of disk space, so the other files that a node writes automatically
 * leave that reserve free.
 */
#pragma once

#include <stdint.h>

struct shard;

/* The log index and size of a snapshot file that this process has written. */
struct filed {
    uint64_t index;
    /* The file's size as estimated by schedule_file_bytes. */
    uint64_t bytes;
};

struct schedule {
    const struct shard *shard;
    /* The option `snapshot-log-size`: the log growth after which a round of snapshots may be due.
     * With 0, log growth never starts a round. */
    uint64_t log_bytes_min;
    /* The option `snapshot-log-percent`: the log growth that a round of snapshots requires, as a
     * percentage of the bytes that the last round wrote. */
    uint32_t log_percent;
    /* The size of the log when schedule_count_log last checked it. */
    uint64_t log_bytes_seen;
    /* The bytes appended to the log since the last round of snapshots began or ended
     * successfully. */
    uint64_t appended;
    /* The log growth (`appended`) at the start of the running round of snapshots.  It is added back
     * if the round fails. */
    uint64_t appended_before;
    /* The bytes that were appended to the log while the last successful round of snapshots ran. */
    uint64_t appended_in_round;
    /* The number of snapshot rounds still needed to shrink the log to the length that
     * `snapshot-log-size` alone would give it. */
    uint32_t rounds_to_shorten;
    /* The two newest snapshot files of each partition.  The array is owned by this struct. */
    struct filed (*filed)[2];
    /* The disk space that one snapshot of every partition would take, as of the last tick. */
    uint64_t data_bytes;
    /* The bytes that the last round of snapshots wrote, but no more than the data would take
     * now. */
    uint64_t round_bytes;
    /* The most additional disk space that the snapshot files need for two more rounds of
     * snapshots. */
    uint64_t growth_bytes;
    /* The free disk space that the log last measured, and the bytes that snapshot files have added
     * since.  The log measures free space only when it grows. */
    uint64_t free_bytes_seen, filed_since_look;
    /* The number of snapshot rounds still needed for a full disk to get its space back. */
    uint32_t rounds_to_free;
    /* The number of the newest log segment when snapshots were last requested in order to free a
     * full disk. */
    uint64_t segment_at_free;
    /* The estimated size of all keys as log records, at the last tick. */
    uint64_t data_bytes_seen;
};

void schedule_init(struct schedule *schedule, const struct shard *shard);
void schedule_deinit(struct schedule *schedule);

/* Counts the bytes that have been appended to the log.  Call it once per iteration of the event
 * loop. */
void schedule_count_log(struct schedule *schedule);
void schedule_tick(struct schedule *schedule, bool is_in_round);
/* Returns true if a round of snapshots should start now.  It must not be called while a round is
 * running. */
bool schedule_is_due(struct schedule *schedule);
/* Returns true if the disk has room for two replaced snapshot files of each partition, which open
 * point-in-time views may keep reading. */
bool schedule_has_room_for_views(const struct schedule *schedule);
/* Returns the free disk space that the partition's next snapshot file needs in order to leave the
 * reserve untouched.  Returns 0 if no check is needed, because there is plenty of space, or
 * deleting the older generation frees as much. */
uint64_t schedule_room_needed(const struct schedule *schedule, uint32_t partition,
                              uint64_t file_bytes);

void schedule_round_begins(struct schedule *schedule);
/* Records that a new snapshot file of `bytes` has been written for the partition. */
void schedule_file_done(struct schedule *schedule, uint32_t partition, uint64_t bytes);
void schedule_round_fails(struct schedule *schedule);
void schedule_round_done(struct schedule *schedule, uint64_t bytes);

/* Returns the approximate disk space that a snapshot of the partition would take. */
uint64_t schedule_file_bytes(const struct shard *shard, uint32_t partition);
/* Returns the disk space that is reserved for deletions on an otherwise full disk.  It covers the
 * files still missing from two generations of snapshots of an empty keyspace, and the log that is
 * written meanwhile. */
uint64_t schedule_reserve_bytes(const struct shard *shard);
