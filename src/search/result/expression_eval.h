/*
 * expression_eval.h — runs the APPLY and FILTER steps of a plan's stage on one result row.
 *
 * A row is an array with one cell for each column of the plan.  Computed texts are valid until
 * search_row_end.
 */
#pragma once

#include "search/query/plan.h"
#include "search/result/row_cell.h"

/* Runs the APPLY and FILTER steps on a row.  Returns false if a filter drops the row, or if the
 * search has failed. */
[[nodiscard]] bool search_steps_run(struct search_work *work, const struct plan_step *steps,
                                    struct cell *row);

struct search_call {
    struct search_work *work;
    enum search_function function;
    const struct cell *operands;
    uint32_t count;
};

/* Evaluates an operator or function on its operands, and returns the result.  It is defined in
 * expression_functions.c. */
struct cell search_function_call(const struct search_call *call);
