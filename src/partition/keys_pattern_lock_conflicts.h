/*
 * keys_pattern_lock_conflicts.h — matches the glob patterns of a cross-group KEYS command against
 * the keys that other requests write, to decide whether its lock blocks them.
 *
 * Other requests wait during the matching, so it has a budget of steps.  A key that cannot be ruled
 * out within the budget counts as a possible match.
 */
#pragma once

#include "base/slice.h"

#include <stdint.h>

struct patterns {
    /* The glob patterns as length-prefixed strings (base/wire_reader.h), which may be malformed.
     * An empty list matches all keys. */
    struct slice list;
    uint64_t steps_left;
};

/* Returns false if the key certainly matches none of the patterns.  The key's database is
 * ignored. */
bool patterns_may_match(struct patterns *patterns, struct slice key);
