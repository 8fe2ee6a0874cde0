/*
 * grouper.h — the groups of one GROUPBY.  A row with a list belongs to the group of each element.
 */
#pragma once

#include "search/result/reducer.h"

struct grouper {
    struct search_work *work;
    const struct plan_stage *stage;
    struct key_table groups; /* from the encoded keys to the states of the reducers */
    struct key_table distinct;
    struct buffer key;
    uint64_t row_count;
};

/* That of a stage which sorts stays empty. */
struct grouper grouper_of(struct search_work *work, const struct plan_stage *stage);
void grouper_add(struct grouper *grouper, const struct cell *row);
/* Appends all groups. */
void grouper_write(struct grouper *grouper, struct buffer *out);
/* Reads one of them; untrusted. */
void grouper_merge(struct grouper *grouper, struct wire *wire);
/* Makes an entry of `groups` a row of the next stage. */
void grouper_read(struct grouper *grouper, struct key_entry *group, struct cell *row);
void grouper_free(struct grouper *grouper);
