/*
 * reducer.h — what one REDUCE knows of one group.
 *
 * The states of several nodes merge into the state that all their rows would have given.  Every
 * reducer is exact, so those that Redis estimates keep their values.
 */
#pragma once

#include "search/query/plan.h"
#include "search/result/cell.h"
#include "search/result/key_table.h"

/* Zero at first.  It must not move. */
struct reducer_state {
    uint64_t count;      /* of rows, of numbers, or of `cells` */
    double number;       /* the sum, minimum or maximum; of STDDEV the mean */
    double squares;      /* STDDEV: the sum of the squared deviations */
    struct buffer cells; /* encoded; of FIRST_VALUE its sort key, its row's rank, and the value */
};

struct reducer {
    struct search_work *work;
    const struct plan_reducer *plan;
    struct reducer_state *state;
    struct key_table *distinct; /* shared by all states */
};

/* `rank` orders the rows for FIRST_VALUE. */
void reducer_add(const struct reducer *reducer, const struct cell *row, struct cell rank);
void reducer_write(const struct reducer *reducer, struct buffer *out);
/* What reducer_write has written; untrusted. */
void reducer_merge(const struct reducer *reducer, struct wire *wire);
/* Valid until search_row_end. */
struct cell reducer_result(const struct reducer *reducer);
void reducer_free(const struct reducer *reducer);
