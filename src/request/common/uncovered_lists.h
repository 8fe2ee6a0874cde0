/*
 * uncovered_lists.h — remembers the lists without redelivery for which this node's clients have
 * waited, so that `minidb-cli doctor` can name them.  It uses no clock, I/O or randomness.
 *
 * The table is small.  When it is full, the list with the fewest waits makes room.  So lists that
 * are used once, such as those for the replies of remote calls, push out no busy queue.
 */
#pragma once

#include "base/buffer.h"
#include "base/limits.h"

#include <stdint.h>

/* A zeroed table is empty. */
struct uncovered_lists {
    uint32_t count;
    struct uncovered_list {
        uint64_t waits;
        uint32_t size;
        /* The key without its database prefix.  All priorities of a Celery queue count as 0. */
        char name[UNCOVERED_NAME_BYTES_MAX];
    } items[UNCOVERED_LISTS_MAX];
};

/* Counts a wait for the list `bare`, a key without its database prefix.  If redelivery covers it,
 * the list is forgotten instead. */
void uncovered_lists_note(struct uncovered_lists *lists, struct slice bare, bool is_covered);
/* Appends a pattern for each list that `patterns`, the option `redeliver`, still leaves out.  They
 * are printable, and separated by spaces.  Returns their number. */
uint32_t uncovered_lists_write(const struct uncovered_lists *lists, const char *patterns,
                               struct buffer *out);
