/*
 * late_reads.h — runs the reads that have waited at their leader, for a read index or for writes.
 *
 * One confirmation frees hundreds of reads of the nodes that hold no replica.  They run in batches:
 * their keys wait for memory together, and they share the time that they take.
 *
 * Read next: shard_apply.c, which knows when a read's turn has come.
 */
#pragma once

#include "partition/shard.h"

/* The time by which a read goes: no write that it does not wait for was logged earlier. */
uint64_t late_read_time_ms(const struct shard *shard, const struct replica *replica,
                           const struct late_request *late);
/* Answers and frees it.  Locks were looked at when it came, in `term`: it runs before all that was
 * logged since. */
void late_read_answer(struct shard *shard, const struct replica *replica, struct late_request *late,
                      uint64_t term);

/* Reads of one group, in order.  Only `count` has to be set to begin. */
struct late_reads {
    uint32_t count;
    struct late_read {
        struct late_request *late; /* owned */
        uint64_t term;
        struct key_place place;
    } items[PIPELINE_BATCH];
};

/* As late_read_answer, at the latest with the second function. */
void late_reads_add(struct shard *shard, const struct replica *replica, struct late_reads *reads,
                    struct late_request *late, uint64_t term);
void late_reads_answer(struct shard *shard, const struct replica *replica,
                       struct late_reads *reads);
