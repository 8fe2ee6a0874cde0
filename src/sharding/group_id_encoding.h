/*
 * group_id_encoding.h — encodes the range of partitions that a Raft group owns in the group's
 * number.
 *
 * A group owns `width` consecutive partitions.  The width is a power of two, and the first
 * partition is a multiple of it.  A group of one partition has that partition's number.  A wider
 * group has GROUP_WIDE plus the number of its middle partition, whose lowest set bit is half the
 * width.  So a group number in a record or a message means the same range under every layout
 * (meta/group_split_merge_state.h).
 */
#pragma once

#include "base/limits.h"

#include <stdint.h>
#include <stdio.h>

enum {
    GROUP_WIDE = 0x4000,
    /* The number of the meta group, whose log holds the list of members.  It owns no partition. */
    GROUP_META = 0xFFFF,
};

static_assert((int)PARTITIONS_MAX <= (int)GROUP_WIDE, "numbers of groups are told apart");

static inline uint32_t group_number(uint32_t first, uint32_t width)
{
    return width == 1 ? first : GROUP_WIDE + first + width / 2;
}

/* Returns true if `number` is a valid number of a data group in a cluster with `partitions`
 * partitions. */
static inline bool group_exists(uint32_t number, uint32_t partitions)
{
    return number < partitions || (number > GROUP_WIDE && number - GROUP_WIDE < partitions);
}

static inline uint32_t group_width(uint32_t number)
{
    uint32_t middle = number - GROUP_WIDE;
    return number < GROUP_WIDE ? 1 : number == GROUP_META ? 0 : 2 * (middle & -middle);
}

static inline uint32_t group_first(uint32_t number)
{
    return number < GROUP_WIDE    ? number
           : number == GROUP_META ? 0
                                  : number - GROUP_WIDE - group_width(number) / 2;
}

static inline bool group_owns(uint32_t number, uint32_t partition)
{
    return partition - group_first(number) < group_width(number);
}

/* A group's name for display: its partitions, as in "17" or "64-127", or "meta". */
struct group_name {
    char text[24];
};

static inline struct group_name group_name(uint32_t number)
{
    struct group_name name = { "meta" };
    uint32_t first = group_first(number);
    if (group_width(number) > 1) {
        (void)snprintf(name.text, sizeof(name.text), "%u-%u", first,
                       first + group_width(number) - 1);
    } else if (number != GROUP_META) {
        (void)snprintf(name.text, sizeof(name.text), "%u", first);
    }
    return name;
}

/* Builds the "group" field of a log line (io/log.h).  Besides the printed name, the field carries
 * the group's number for code that taps the log. */
#define LOG_GROUP(number)                                                                          \
    ((struct log_field){ "group", group_width(number) > 1 ? LOG_FIELD_STR : LOG_FIELD_U64,         \
                         slice_from(group_name(number).text), (number) })

/* Returns the group's index in a table of 2 * `partitions` rows, which has a row for every possible
 * group.  The meta group takes the one spare row. */
static inline uint32_t group_row(uint32_t number, uint32_t partitions)
{
    return number < GROUP_WIDE    ? number
           : number == GROUP_META ? partitions
                                  : partitions + number - GROUP_WIDE;
}

static inline uint32_t group_of_row(uint32_t row, uint32_t partitions)
{
    return row < partitions ? row : row == partitions ? GROUP_META : GROUP_WIDE + row - partitions;
}
