/*
 * positions.h — a number for each partition, read and raised by group.  Pure.
 *
 * Groups are the nodes of a binary tree over the partitions (sharding/group_number.h), so each
 * operation takes logarithmic time however wide the group is, and under any layout.
 */
#pragma once

#include <stdint.h>

struct positions {
    struct position_node *nodes; /* owned */
    uint32_t partitions;
};

/* All are 0.  `partitions` is a power of two. */
void positions_init(struct positions *positions, uint32_t partitions);
void positions_deinit(struct positions *positions);

/* Each partition of the group is at least there afterwards. */
void positions_raise(struct positions *positions, uint32_t group, uint64_t position);
/* Each is at most there afterwards.  This alone is slow: it visits all partitions. */
void positions_lower(struct positions *positions, uint32_t group, uint64_t position);
/* Among the partitions of the group. */
uint64_t positions_lowest(const struct positions *positions, uint32_t group);
uint64_t positions_highest(const struct positions *positions, uint32_t group);
