/*
 * grouper.c — assigns result rows to the groups of a GROUPBY; see grouper.h.
 *
 * A serialised group is the size of its encoded keys, those keys, and then the state of each
 * reducer.
 */
#include "search/result/grouper.h"

struct grouper grouper_of(struct search_work *work, const struct plan_stage *stage)
{
    size_t reducers = stage->group != NULL ? stage->group->reducer_count : 0;
    return (struct grouper){
        .work = work,
        .stage = stage,
        .groups = { .work = work, .value_bytes = reducers * sizeof(struct reducer_state) },
        .distinct.work = work,
    };
}

static struct reducer reducer_at(struct grouper *grouper, struct key_entry *group, uint32_t i)
{
    struct reducer_state *states = (struct reducer_state *)group->value;
    return (struct reducer){ grouper->work, &grouper->stage->group->reducers[i], &states[i],
                             &grouper->distinct };
}

static bool has_reducer(struct grouper *grouper, uint32_t i)
{
    return i < grouper->stage->group->reducer_count && search_spend(grouper->work, 0);
}

static void reduce(struct grouper *grouper, const struct cell *row)
{
    const struct plan_stage *stage = grouper->stage;
    struct key_entry *group = key_table_put(&grouper->groups, buffer_slice(&grouper->key));
    struct cell rank =
        stage->group->is_input_sorted ? cell_number((double)grouper->row_count) : row[stage->first];
    for (uint32_t i = 0; has_reducer(grouper, i); i++) {
        struct reducer reducer = reducer_at(grouper, group, i);
        reducer_add(&reducer, row, rank);
    }
}

/* Adds the row to a group for each combination of its remaining key values.  grouper->key already
 * holds the first `known` encoded keys. */
static void add_to_groups(struct grouper *grouper, const struct cell *row, uint32_t known)
{
    const struct plan_group *plan = grouper->stage->group;
    if (known == plan->key_count) {
        reduce(grouper, row);
        return;
    }
    struct cell whole = row[plan->keys[known]];
    struct wire elements = wire_of(whole.bytes);
    size_t size = grouper->key.size;
    for (uint32_t i = 0; (i == 0 || i < whole.count) && !grouper->work->has_failed; i++) {
        struct cell cell = whole.kind == CELL_LIST ? cell_read(&elements) : whole;
        cell = cell_is_absent(cell) ? cell_null() : cell;
        cells_write(grouper->work, &cell, 1, &grouper->key);
        add_to_groups(grouper, row, known + 1);
        search_release(grouper->work, grouper->key.size - size);
        grouper->key.size = size;
    }
}

void grouper_add(struct grouper *grouper, const struct cell *row)
{
    const struct plan_group *plan = grouper->stage->group;
    double combinations = 1;
    for (uint32_t i = 0; i < plan->key_count; i++) {
        combinations *= row[plan->keys[i]].count > 0 ? row[plan->keys[i]].count : 1;
    }
    if (combinations > (double)SEARCH_ROW_GROUPS_MAX) {
        search_work_fail(
            grouper->work,
            "ERR GROUPBY puts one row into more than %d groups; group by fewer multi-value fields",
            SEARCH_ROW_GROUPS_MAX);
    }
    grouper->row_count++;
    add_to_groups(grouper, row, 0);
}

void grouper_write(struct grouper *grouper, struct buffer *out)
{
    for (struct key_entry *group = grouper->groups.newest;
         group != NULL && search_spend(grouper->work, 0); group = group->next) {
        size_t before = out->size;
        (void)paced_reserve(out, VARINT_BYTES_MAX, grouper->work->budget->pace);
        buffer_append_varint(out, group->key.size);
        search_append(grouper->work, out, group->key);
        for (uint32_t i = 0; has_reducer(grouper, i); i++) {
            struct reducer reducer = reducer_at(grouper, group, i);
            reducer_write(&reducer, out);
        }
        search_hold(grouper->work, out->size - before);
    }
}

void grouper_merge(struct grouper *grouper, struct wire *wire)
{
    struct slice key = wire_text(wire);
    struct wire cells = wire_of(key);
    for (uint32_t i = 0; i < grouper->stage->group->key_count; i++) {
        (void)cell_read_checked(grouper->work, &cells);
    }
    if (cells.has_failed || cells.left.size > 0) {
        wire_fail(wire);
        return;
    }
    struct key_entry *group = key_table_put(&grouper->groups, key);
    for (uint32_t i = 0; has_reducer(grouper, i); i++) {
        struct reducer reducer = reducer_at(grouper, group, i);
        reducer_merge(&reducer, wire);
    }
}

void grouper_read(struct grouper *grouper, struct key_entry *group, struct cell *row)
{
    const struct plan_stage *next = grouper->stage->next;
    struct cell *cell = memset(row + next->first, 0, (next->end - next->first) * sizeof(*row));
    struct wire keys = wire_of(group->key);
    *cell++ = cell_text(group->key);
    for (uint32_t i = 0; i < grouper->stage->group->key_count; i++) {
        *cell++ = cell_read(&keys);
    }
    for (uint32_t i = 0; has_reducer(grouper, i); i++) {
        struct reducer reducer = reducer_at(grouper, group, i);
        *cell++ = reducer_result(&reducer);
    }
}

void grouper_free(struct grouper *grouper)
{
    for (struct key_entry *group = grouper->groups.newest; group != NULL; group = group->next) {
        for (uint32_t i = 0; i < grouper->stage->group->reducer_count; i++) {
            struct reducer reducer = reducer_at(grouper, group, i);
            reducer_free(&reducer);
        }
        (void)search_spend(grouper->work, grouper->groups.value_bytes);
    }
    key_table_free(&grouper->groups);
    key_table_free(&grouper->distinct);
    buffer_free(&grouper->key);
}
