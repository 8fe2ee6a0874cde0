/*
 * hunks.h — where a list has changed.
 *
 * Comparing the trees of two lists gives a result that depends on their shapes, and comparing their
 * elements costs as much as the lists are long.  So the splices are recorded while a large list is
 * edited, and only short stretches are compared.
 */
#pragma once

#include "base/buffer.h"
#include "storage/values/items.h"

/* `gone` elements from this rank of the old list on make way for `come` others. */
struct hunk {
    uint64_t rank, gone, come;
};

struct hunks {
    struct tree_observer observer;
    struct buffer all;  /* owned: of struct hunk */
    uint64_t last_rank; /* where the last of them begins in the list as it is now */
    enum { HUNKS_ONE, HUNKS_ASCENDING, HUNKS_DESCENDING, HUNKS_UNKNOWN } order;
};

/* `observer` is to be told of every splice. */
void hunks_init(struct hunks *hunks);
void hunks_deinit(struct hunks *hunks);
/* Makes hunks that ascend, with elements that stay between them.  `recorded` may be NULL. */
void hunks_find(struct hunks *hunks, const struct hunks *recorded, const struct items *before,
                const struct items *after);

static inline size_t hunks_count(const struct hunks *hunks)
{
    return hunks->all.size / sizeof(struct hunk);
}

static inline struct hunk *hunks_at(const struct hunks *hunks, size_t at)
{
    return (struct hunk *)(void *)hunks->all.data + at;
}
