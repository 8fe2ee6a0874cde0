/*
 * patterns.h — the patterns of a KEYS across groups, held against keys that others write.
 *
 * Others wait while that is done, so it has a budget.  What cannot be told within it may match.
 */
#pragma once

#include "base/slice.h"

#include <stdbool.h>
#include <stdint.h>

struct patterns {
    struct slice list; /* sized texts (base/wire.h), untrusted; empty: all keys match */
    uint64_t steps_left;
};

/* False: the key matches none of them, in whichever database it is. */
bool patterns_may_match(struct patterns *patterns, struct slice key);
