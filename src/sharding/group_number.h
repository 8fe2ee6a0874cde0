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
