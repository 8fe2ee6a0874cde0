/*
 * schedule.h — when a round of snapshots starts by itself.
 *
 * A round writes all the data.  So it is due when the log has grown by `snapshot-log-size`, and by
 * `snapshot-log-percent` of what the last round wrote: then the disk's work for a write does not
 * grow with the data.
 *
 * The log serves the older of two generations too, so it takes two rounds to get rid of a long one,
 * and a full disk has no room for them.  So the share counts only while the disk has room for those
 * two rounds, and for the log that is written meanwhile.  When that ends, a round is due at once.
 *
 * On a full disk rounds follow deletions, until the log lets go of what is not held any more.
 * They need the log's reserve, so the other files that a node writes by itself leave it free.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct shard;

/* A snapshot file that this process has written. */
struct filed {
    uint64_t index;
    uint64_t bytes; /* schedule_file_bytes */
};

struct schedule {
    const struct shard *shard;
    uint64_t log_bytes_min; /* `snapshot-log-size`; 0: the log makes no round due */
    uint32_t log_percent;   /* `snapshot-log-percent` */
    /* The log. */
    uint64_t log_bytes_seen;
    uint64_t appended;          /* since the last round began, or ended well */
    uint64_t appended_before;   /* the one that runs */
    uint64_t appended_in_round; /* while the last good one ran */
    uint32_t rounds_to_shorten; /* until it is no longer than `snapshot-log-size` makes it */
    /* The data, as of the last tick. */
    struct filed (*filed)[2]; /* owned: the newest two of each partition */
    uint64_t data_bytes;      /* that one generation would take */
    uint64_t round_bytes;     /* of the last round, but no more than the data takes now */
    uint64_t growth_bytes;    /* that the files need for two more rounds, at most */
    /* The log looks at the disk's free space only when it grows. */
    uint64_t free_bytes_seen, filed_since_look;
    /* A full disk. */
    uint32_t rounds_to_free;  /* still to be made for it to get its space back */
    uint64_t segment_at_free; /* the log's newest when they were asked for last */
    uint64_t data_bytes_seen; /* of all keys, as records of the log */
};

void schedule_init(struct schedule *schedule, const struct shard *shard);
void schedule_deinit(struct schedule *schedule);

/* Once per iteration. */
void schedule_count_log(struct schedule *schedule);
void schedule_tick(struct schedule *schedule, bool is_in_round);
/* Between rounds. */
bool schedule_is_due(struct schedule *schedule);
/* Whether the disk has room for views to keep two replaced files of each partition. */
bool schedule_has_room_for_views(const struct schedule *schedule);
/* The free space that the partition's next file needs if it is to leave the reserve.  0: the disk
 * need not be asked, since it has plenty, or gets as much back from the older generation. */
uint64_t schedule_room_needed(const struct schedule *schedule, uint32_t partition,
                              uint64_t file_bytes);

void schedule_round_begins(struct schedule *schedule);
/* The partition has a new newest file. */
void schedule_file_done(struct schedule *schedule, uint32_t partition, uint64_t bytes);
void schedule_round_fails(struct schedule *schedule);
void schedule_round_done(struct schedule *schedule, uint64_t bytes);

/* What a snapshot of the partition would take on the disk, about. */
uint64_t schedule_file_bytes(const struct shard *shard, uint32_t partition);
/* Free space that deletions need on a disk that is full to all others: for what is still missing of
 * two generations of an empty keyspace, and for the log of their making. */
uint64_t schedule_reserve_bytes(const struct shard *shard);
