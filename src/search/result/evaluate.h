/*
 * evaluate.h — runs the APPLY and FILTER steps of a stage on a row.
 *
 * A row is an array with a cell for each column of the plan.  Texts that are computed last until
 * search_row_end.
 */
#pragma once

#include "search/query/plan.h"
#include "search/result/cell.h"

/* False: a filter drops the row, or the work has failed. */
MUST_USE bool search_steps_run(struct search_work *work, const struct plan_step *steps,
                               struct cell *row);

struct search_call {
    struct search_work *work;
    enum search_function function;
    const struct cell *operands;
    uint32_t count;
};

/* functions.c */
struct cell search_function_call(const struct search_call *call);
