/*
 * filter.c — see filter.h.
 */
#include "search/result/filter.h"

#include "base/assert.h"
#include "search/result/evaluate.h"
#include "search/result/load.h"

enum { ROOM_BYTES = 1024 }; /* most filters need no more, and so allocate nothing */

void search_filter_apply(const struct search_schema *schema, struct slice key,
                         struct search_record *record, struct pace *pace)
{
    if (schema->filter == NULL) {
        return;
    }
    /* The limit is no option of the node, since all replicas have to take the same keys. */
    struct search_budget budget = { .pace = pace, .bytes_max = SEARCH_RECORD_BYTES_MAX };
    struct search_work work = search_work_begin(&budget);
    _Alignas(ARENA_ALIGNMENT) char room[ROOM_BYTES];
    work.scratch = (struct arena){ .at = room, .left = sizeof(room) };

    const struct plan_stage *stage = schema->filter->plan->stages;
    ASSERT(stage->steps != NULL && stage->steps->is_filter && stage->next == NULL);
    struct cell *row = search_scratch(&work, stage->end * sizeof(*row));
    struct search_loader loader = { &work, schema->filter, .hit.key = key, .record = record };
    search_load(&loader, true, row);
    bool holds = search_steps_run(&work, stage->steps, row);
    record->is_excluded = !search_work_end(&work) || !holds;
}
