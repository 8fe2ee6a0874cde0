/*
 * group_number.h — which partitions a Raft group owns, told by its number.
 *
 * A group owns `width` partitions in a row.  The width is a power of two, and the first partition a
 * multiple of it.  A group of one partition has that partition's number.  A wider one has
 * GROUP_WIDE plus the partition in its middle, whose lowest bit is half the width.  So a number in
 * a record or a message means the same range under every layout (meta/layout.h).
 */
#pragma once

#include "base/limits.h"

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

enum {
    GROUP_WIDE = 0x4000,
    GROUP_META = 0xFFFF, /* its log holds the list of members; it owns no partition */
};

_Static_assert((int)PARTITIONS_MAX <= (int)GROUP_WIDE, "numbers of groups are told apart");

static inline uint32_t group_number(uint32_t first, uint32_t width)
{
    return width == 1 ? first : GROUP_WIDE + first + width / 2;
}

/* Whether some layout of so many partitions has this group. */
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

/* What people read: its partitions, as "17" or "64-127"; or "meta". */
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

/* The field "group" of a line of the log (io/log.h).  It keeps the number, for who taps the log. */
#define LOG_GROUP(number)                                                                          \
    ((struct log_field){ "group", group_width(number) > 1 ? LOG_FIELD_STR : LOG_FIELD_U64,         \
                         slice_from(group_name(number).text), (number) })

/* Its place in a table of 2 * partitions rows, which has one for every group that exists.  The meta
 * group takes the row that no other has. */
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
