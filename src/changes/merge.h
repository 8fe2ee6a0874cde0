/*
 * merge.h — makes one sequence of commits of the records of all partitions.  It does no I/O.
 *
 * A commit is all records of one stamp, and the parts of the transactions that they decide.  It can
 * be made once every partition is settled up to its stamp: the lowest of those marks is the
 * *horizon*.  A part whose decision lies before the beginning belongs to an earlier commit.
 *
 * Read next: partition/change_record.h.
 */
#pragma once

#include "changes/cursor.h"
#include "partition/change_record.h"

struct merge;

/* For the commits above a stamp. */
struct merge *merge_new(uint32_t partitions, uint64_t after);
void merge_free(struct merge *merge); /* NULL is allowed */

/* What it has of one partition. */
struct merge_input {
    uint64_t after; /* all records up to this stamp ... */
    uint64_t cut;   /* ... and so many bytes of later ones */
    uint64_t settled;
    size_t waiting_bytes;
};

struct merge_input merge_input(const struct merge *merge, uint32_t partition);
/* The bytes that follow, untrusted.  marks NULL: they are cut.  False: they are no such records,
 * and are dropped with the cut ones. */
MUST_USE bool merge_add(struct merge *merge, uint32_t partition, struct slice bytes,
                        const struct change_marks *marks);
void merge_drop_cut(struct merge *merge, uint32_t partition);

uint64_t merge_horizon(struct merge *merge);
/* The highest stamp of a record so far. */
uint64_t merge_highest(const struct merge *merge);
/* Allocated. */
uint64_t merge_bytes(const struct merge *merge);

/* The next commit, unless its stamp is above `last` or the horizon.  It sets no history.  The
 * commands are valid until the next merge_next. */
bool merge_next(struct merge *merge, uint64_t last, struct commit *out);
