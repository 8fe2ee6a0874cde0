/*
 * sorter.h — keeps the first offset + limit rows of a plan's stage, ordered by the stage's sort
 * keys.
 */
#pragma once

#include "search/query/plan.h"
#include "search/result/row_cell.h"

/* A bounded collection of sorted rows.  To initialise it, set `work` and `stage`, and zero the
 * other members. */
struct sorter {
    struct search_work *work;
    const struct plan_stage *stage;
    struct sorter_row **rows;
    uint32_t count, capacity;
    /* True if `rows` is a heap with the last-sorting row on top.  It is false as long as the rows
     * have arrived in sorted order. */
    bool is_heap;
};

/* Returns true if the row sorts early enough to be kept.  Only the row's sort keys are read. */
[[nodiscard]] bool sorter_wants(struct sorter *sorter, const struct cell *row);
/* Adds a copy of a row for which sorter_wants has returned true. */
void sorter_add(struct sorter *sorter, const struct cell *row);
/* Adds a row that was decoded from `encoded`, borrowing those bytes instead of copying them.
 * sorter_wants must have returned true for it. */
void sorter_add_encoded(struct sorter *sorter, const struct cell *row, struct slice encoded);
/* Sorts the rows.  No row may be added afterwards. */
void sorter_finish(struct sorter *sorter);
struct slice sorter_encoded(const struct sorter *sorter, uint32_t rank);
void sorter_read(const struct sorter *sorter, uint32_t rank, struct cell *row);
void sorter_free(struct sorter *sorter);
