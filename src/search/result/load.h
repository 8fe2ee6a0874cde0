/*
 * load.h — fills the columns of a row from a hit and its key's value.
 */
#pragma once

#include "search/index/run.h"
#include "search/query/plan.h"
#include "search/result/cell.h"

struct search_loader {
    struct search_work *work;
    const struct search_request *request;
    bool hits_have_sort_values;
    struct index_hit hit;
    struct search_record *record; /* NULL if no column needs it */
    struct buffer hash;           /* the cell of PLAN_HASH; the caller frees it */
};

bool search_load_needs_record(const struct search_loader *loader);
/* Loads either the operands or the other columns.  The cells borrow from the hit and the record,
 * and last until search_row_end. */
void search_load(struct search_loader *loader, bool operands, struct cell *row);
