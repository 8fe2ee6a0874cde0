/*
 * index_filter_evaluation.c — see index_filter_evaluation.h.
 */
#include "search/result/index_filter_evaluation.h"

#include "base/assert.h"
#include "search/result/expression_eval.h"
#include "search/result/load_fields_into_row.h"

/* The size of the scratch buffer on the stack.  It is enough for most filters, which then allocate
 * nothing. */
enum { ROOM_BYTES = 1024 };

void search_filter_apply(const struct search_schema *schema, struct slice key,
                         struct search_record *record, struct pace *pace)
{
    if (schema->filter == NULL) {
        return;
    }
    /* The memory limit is a constant and not a node's option, because all replicas must index the
     * same keys. */
    struct search_budget budget = { .pace = pace, .bytes_max = SEARCH_RECORD_BYTES_MAX };
    struct search_work work = search_work_begin(&budget);
    alignas(ARENA_ALIGNMENT) char room[ROOM_BYTES];
    work.scratch = (struct arena){ .at = room, .left = sizeof(room) };

    const struct plan_stage *stage = schema->filter->plan->stages;
    ASSERT(stage->steps != NULL && stage->steps->is_filter && stage->next == NULL);
    struct cell *row = search_scratch(&work, stage->end * sizeof(*row));
    struct search_loader loader = { &work, schema->filter, .hit.key = key, .record = record };
    search_load(&loader, true, row);
    bool holds = search_steps_run(&work, stage->steps, row);
    record->is_excluded = !search_work_end(&work) || !holds;
}
