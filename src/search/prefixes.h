/*
 * prefixes.h — finds the indexes that cover a key, without asking each of them.
 */
#pragma once

#include "base/slice.h"

#include <stdint.h>

struct upkeep;

struct prefix {
    struct slice text; /* borrowed */
    struct upkeep *index;
    const struct prefix *shorter; /* the next that this one begins with; it may be equal */
};

/* Zeroed it is empty. */
struct prefixes {
    struct prefix *all;
    uint32_t count, capacity;
    bool is_sorted;
};

void prefixes_free(struct prefixes *prefixes);
void prefixes_add(struct prefixes *prefixes, struct slice text, struct upkeep *index);
/* The longest that the key begins with, or NULL.  `shorter` leads to all others. */
const struct prefix *prefixes_match(struct prefixes *prefixes, struct slice key);
