/*
 * merge_partition_streams.h — merges the change records of all partitions into one sequence of
 * commits.  It does no I/O.
 *
 * A commit consists of all records with one stamp, plus the parts of the transactions that those
 * records decide.  It can be assembled once every partition is *settled* up to its stamp, which
 * means that no more records for commits up to there can follow.  The lowest of these marks is the
 * *horizon*.  A transaction's part whose decision lies before the start of the merge belongs to an
 * earlier commit.
 *
 * Read next: partition/change_record.h.
 */
#pragma once

#include "changes/cursor.h"
#include "partition/change_record.h"

struct merge;

/* Creates a merger of the partitions' change records, for the commits whose timestamps are greater
 * than `after`. */
struct merge *merge_new(uint32_t partitions, uint64_t after);
/* Frees the merge.  `merge` may be NULL. */
void merge_free(struct merge *merge);

/* How much of one partition's change records the merge has received. */
struct merge_input {
    /* All of the partition's change records up to this commit timestamp have been received. */
    uint64_t after;
    /* The number of bytes already received of the change records that follow the timestamp `after`,
     * from an answer that was cut short. */
    uint64_t cut;
    uint64_t settled;
    size_t waiting_bytes;
};

struct merge_input merge_input(const struct merge *merge, uint32_t partition);
/* Adds the next untrusted bytes of a partition's change records.  `marks` says up to which
 * timestamps they are complete, and is NULL if they are cut short.  Returns false if they are not
 * valid records, and then drops them and any earlier incomplete bytes. */
[[nodiscard]] bool merge_add(struct merge *merge, uint32_t partition, struct slice bytes,
                             const struct change_marks *marks);
void merge_drop_cut(struct merge *merge, uint32_t partition);

uint64_t merge_horizon(struct merge *merge);
/* Returns the highest commit timestamp of any change record received so far. */
uint64_t merge_highest(const struct merge *merge);
/* Returns the memory that the merge has allocated for records and commands. */
uint64_t merge_bytes(const struct merge *merge);

/* Sets *out to the next commit, except for position.history.  Returns false if there is none up to
 * both the timestamp `last` and the timestamp that all partitions have reached.  The commands are
 * valid until the next call. */
bool merge_next(struct merge *merge, uint64_t last, struct commit *out);
