/*
 * sorter.h — keeps the first offset + limit rows of a stage, in the order of its sort keys.
 */
#pragma once

#include "search/query/plan.h"
#include "search/result/cell.h"

/* Set the first two members, and zero the others. */
struct sorter {
    struct search_work *work;
    const struct plan_stage *stage;
    struct sorter_row **rows;
    uint32_t count, capacity;
    bool is_heap; /* with the last row on top; else the rows have come in order */
};

/* Whether the row would be kept.  Only its sort keys are read. */
MUST_USE bool sorter_wants(struct sorter *sorter, const struct cell *row);
/* Adds a copy of a row that it wants. */
void sorter_add(struct sorter *sorter, const struct cell *row);
/* The same for a row that was read from `encoded`, which it borrows. */
void sorter_add_encoded(struct sorter *sorter, const struct cell *row, struct slice encoded);
/* Puts the rows in order.  None is added afterwards. */
void sorter_finish(struct sorter *sorter);
struct slice sorter_encoded(const struct sorter *sorter, uint32_t rank);
void sorter_read(const struct sorter *sorter, uint32_t rank, struct cell *row);
void sorter_free(struct sorter *sorter);
