/*
 * partial_result.c — runs the first stage of a plan on this node's hits, producing a partial
 * result.
 *
 * A partial result starts with the number of rows that reached the sort, as a u64.  Next is the
 * number of leading rows that were skipped, as a varint.  Then come rows (as their cells) or groups
 * (grouper.c), in any order.
 */
#include "search/result/result.h"

#include "base/mem.h"
#include "search/result/expression_eval.h"
#include "search/result/grouper.h"
#include "search/result/load_fields_into_row.h"
#include "search/result/sorter.h"
#include "search/result/tagvals.h"
#include "storage/snapshot/cold_value_reads.h"

/* The cost of finding a key and opening its value, as a number of bytes for search_spend. */
enum { RECORD_COST_BYTES = 512 };

struct scan {
    struct search_work *work;
    const struct search_source *source;
    const struct plan_stage *stage;
    struct index_run *run;
    uint64_t run_bytes;
    /* The number of hits whose keys could not be read. */
    uint64_t lost;
    /* The query's parameters.  Once a hit's value is only on disk, they start a second run of the
     * query, `ahead`, which prefetches the values of later hits. */
    const struct index_search *search;
    struct index_run *ahead;
    /* The number of hits fetched from `run` and from `ahead`. */
    uint64_t hits, hits_ahead;
    struct search_loader loader;
    struct cell *row;
    struct buffer *out;
};

/* Lets the index sort the hits if it can, since the index does not need to read the keys' values
 * for that. */
static void choose_order(const struct search_request *request, struct index_search *search)
{
    const struct plan_stage *stage = request->plan->stages;
    const struct plan_column *column = &request->plan->columns[stage->sort.keys[0].column];
    bool is_search = request->command == SEARCH_COMMAND_SEARCH;
    if (stage->group != NULL || stage->steps != NULL || stage->sort.is_unlimited) {
        return;
    }
    search->expected = stage->sort.offset + stage->sort.limit;
    if (request->query.knn != NULL || stage->sort.key_count == 1 || search->expected == 0) {
        search->order = INDEX_BY_KEY;
    } else if (is_search && column->source == PLAN_SCORE) {
        search->order = INDEX_BY_SCORE;
    } else if (column->source == PLAN_SORT_VALUE && index_can_sort_by(column->field)) {
        search->order = INDEX_BY_FIELD;
        search->sort_field = column->field;
        search->is_descending = stage->sort.keys[0].is_descending;
    }
}

static bool next_hit(struct scan *scan)
{
    search_release(scan->work, scan->run_bytes);
    scan->run_bytes = index_run_bytes(scan->run);
    search_hold(scan->work, scan->run_bytes);
    scan->hits++;
    return search_spend(scan->work, 0) && index_run_next(scan->run, &scan->loader.hit);
}

static void read_ahead(struct scan *scan, struct cold_page *page)
{
    const struct search_source *source = scan->source;
    const struct plan_sort *sort = &scan->stage->sort;
    uint64_t last =
        scan->search->order == INDEX_UNORDERED ? UINT64_MAX : (uint64_t)sort->offset + sort->limit;
    if (scan->ahead == NULL && scan->hits < last) {
        scan->ahead = index_run_begin(source->index, scan->search, &(struct search_error){ 0 });
    }
    struct index_hit hit;
    while (scan->ahead != NULL && scan->hits_ahead < last && !cold_page_is_full(page) &&
           search_spend(scan->work, 0) && index_run_next(scan->ahead, &hit)) {
        if (++scan->hits_ahead > scan->hits) {
            cold_page_add(page, source->cold_keyspace, hit.partition, hit.key);
        }
    }
    source->await_page(source->context, page);
}

/* Opens the value of the hit's key.  Returns false if it cannot be read, or if the search has
 * failed. */
static bool open_record(struct scan *scan)
{
    const struct search_source *source = scan->source;
    const struct index_hit *hit = &scan->loader.hit;
    if (!search_spend(scan->work, RECORD_COST_BYTES)) {
        return false;
    }
    struct cold_page page = { 0 };
    while (UNLIKELY(source->cold_keyspace != NULL) &&
           cold_page_begin(&page, source->cold_keyspace, hit->partition, hit->key)) {
        read_ahead(scan, &page);
    }
    const struct kv_entry *entry = source->find(source->context, hit->key, hit->partition);
    return record_open(scan->loader.record, scan->loader.request->schema, entry, source->now_ms);
}

/* Moves to the next matching hit and loads the columns that the plan computes with.  Returns false
 * at the end.  After true, the caller must call end_row. */
static bool begin_row(struct scan *scan)
{
    for (; next_hit(scan); scan->lost++) {
        if (scan->loader.record == NULL || open_record(scan)) {
            search_load(&scan->loader, true, scan->row);
            return true;
        }
    }
    return false;
}

static void end_row(struct scan *scan)
{
    if (scan->loader.record != NULL) {
        record_close(scan->loader.record);
    }
    search_row_end(scan->work);
}

/* Writes the requested rows when the index already returns hits in order.  Like scan_all, it
 * returns the number of rows that reached the sort. */
static uint64_t scan_in_order(struct scan *scan)
{
    const struct plan_sort *sort = &scan->stage->sort;
    uint32_t taken = 0;
    while (scan->source->is_whole && taken < sort->offset && next_hit(scan)) {
        taken++;
    }
    buffer_append_varint(scan->out, taken);
    for (; taken < sort->offset + sort->limit && begin_row(scan); taken++) {
        search_load(&scan->loader, false, scan->row);
        cells_write(scan->work, scan->row, scan->stage->end, scan->out);
        end_row(scan);
    }
    bool is_knn = scan->loader.request->query.knn != NULL;
    return is_knn ? taken : index_run_total(scan->run) - scan->lost;
}

static uint64_t scan_all(struct scan *scan)
{
    CLEANUP(sorter_free) struct sorter sorter = { .work = scan->work, .stage = scan->stage };
    CLEANUP(grouper_free) struct grouper grouper = grouper_of(scan->work, scan->stage);
    uint64_t total = 0;
    for (; begin_row(scan); end_row(scan)) {
        if (!search_steps_run(scan->work, scan->stage->steps, scan->row)) {
            continue;
        }
        total++;
        if (scan->stage->group != NULL) {
            grouper_add(&grouper, scan->row);
        } else if (sorter_wants(&sorter, scan->row)) {
            search_load(&scan->loader, false, scan->row);
            sorter_add(&sorter, scan->row);
        }
    }
    buffer_append_varint(scan->out, 0);
    grouper_write(&grouper, scan->out);
    for (uint32_t i = 0; i < sorter.count && search_spend(scan->work, 0); i++) {
        search_hold(scan->work, sorter_encoded(&sorter, i).size);
        search_append(scan->work, scan->out, sorter_encoded(&sorter, i));
    }
    return total;
}

bool search_partial(const struct search_request *request, const struct search_source *source,
                    struct search_budget *budget, struct buffer *out)
{
    if (request->command == SEARCH_COMMAND_TAGVALS) {
        return search_tags_partial(request, source, budget, out);
    }
    struct search_work work = search_work_begin(budget);
    struct index_search search = {
        .query = &request->query,
        .partitions = source->partitions,
        .now_ms = source->now_ms,
        .wants_scores = request->plan->uses_scores,
        .statistics = source->statistics,
        .pace = budget->pace,
        .as_of = source->as_of,
    };
    choose_order(request, &search);
    struct scan scan = {
        .work = &work,
        .source = source,
        .stage = request->plan->stages,
        .run = index_run_begin(source->index, &search, &budget->error),
        .search = &search,
        .loader = { &work, request, .hits_have_sort_values = search.order == INDEX_BY_FIELD },
        .out = out,
    };
    if (scan.run == NULL) {
        return false;
    }
    struct search_record record;
    scan.loader.record = search_load_needs_record(&scan.loader) ? &record : NULL;
    scan.row = mem_zalloc(scan.stage->end * sizeof(struct cell));

    size_t start = out->size;
    uint64_t total = 0;
    buffer_append(out, &total, sizeof(total));
    total = search.order == INDEX_UNORDERED ? scan_all(&scan) : scan_in_order(&scan);
    store_u64(out->data + start, total);

    mem_free(scan.row);
    buffer_free(&scan.loader.hash);
    index_run_end(scan.run);
    if (scan.ahead != NULL) {
        index_run_end(scan.ahead);
    }
    search_release(&work, scan.run_bytes);
    if (!search_work_end(&work)) {
        out->size = start;
        return false;
    }
    return true;
}
