/*
 * label_result.c — see label_result.h.
 */
#include "types/timeseries/label_result.h"

#include "base/compare.h"
#include "base/database_prefix.h"
#include "base/mem.h"
#include "base/text.h"
#include "types/timeseries/series_command_helpers.h"
#include "types/timeseries/series_scan.h"

#include <ctype.h>

const char label_result_too_large[] =
    "ERR TSDB: the result is too large; narrow the filter or the range, or use COUNT or "
    "AGGREGATION";
static const char malformed[] = "ERR another node has sent a malformed part of this query";

/* The costs of a series, a number in a reply and a step in a heap, in units of pace_spend. */
enum { SERIES_COST = 128, NUMBER_COST = 32, HEAP_COST = 64 };
/* The size of a row with one column. */
enum { SAMPLE_BYTES = sizeof(uint64_t) + sizeof(double) };

static size_t row_size(const struct label_query *query)
{
    return sizeof(uint64_t) + series_query_columns(&query->range) * sizeof(double);
}

/* ── a node's part ───────────────────────────────────────────────────────────────────────────── */

/* Removes the rows from `begin` on, except for the last `count`. */
static void keep_last(struct buffer *out, size_t begin, uint64_t count)
{
    size_t size = min_u64((out->size - begin) / SAMPLE_BYTES, count) * SAMPLE_BYTES;
    memmove(out->data + begin, out->data + out->size - size, size);
    out->size = begin + size;
}

static void reverse_rows(char *first, char *end, struct pace *pace)
{
    for (char row[SAMPLE_BYTES]; end - first > SAMPLE_BYTES && pace_spend(pace, 1);
         first += SAMPLE_BYTES) {
        end -= SAMPLE_BYTES;
        memcpy(row, first, SAMPLE_BYTES);
        memcpy(first, end, SAMPLE_BYTES);
        memcpy(end, row, SAMPLE_BYTES);
    }
}

/* As in Redis, the buckets of a group's series are always computed from the oldest sample on, which
 * matters for the last digits of sums. */
static const char *rows_append(const struct label_query *query, const struct series *series,
                               struct label_budget budget, struct buffer *out)
{
    struct series_query range = query->range;
    bool turns = query->is_grouped && range.is_reverse && range.aggregators_count > 0;
    uint64_t rows_max = range.rows_max, paid = 0;
    size_t begin = out->size, size = row_size(query);
    struct series_scan scan;
    struct series_row row;
    if (turns) {
        range.is_reverse = false;
        range.rows_max = UINT64_MAX;
    }
    series_scan_begin(&scan, series, &range);
    for (enum series_step step; (step = series_scan_next(&scan, &row)) != SERIES_END;) {
        if (step == SERIES_TOO_SPARSE) {
            return SERIES_TOO_SPARSE_ERROR;
        }
        if (step == SERIES_ROW) {
            buffer_append(out, &row, size);
        }
        if (turns && (out->size - begin) / (2 * SAMPLE_BYTES) > rows_max) {
            keep_last(out, begin, rows_max);
        }
        if (out->size > budget.bytes_max || !pace_spend(budget.pace, 1 + 2 * (scan.work - paid))) {
            return label_result_too_large;
        }
        paid = scan.work;
    }
    if (turns) {
        keep_last(out, begin, rows_max);
        reverse_rows(out->data + begin, out->data + out->size, budget.pace);
    }
    return NULL;
}

static bool label_find(struct slice labels, struct slice name, struct slice *out_value)
{
    struct wire in = wire_of(labels);
    for (struct series_label label; series_label_next(&in, &label);) {
        if (slice_equal(label.name, name)) {
            *out_value = label.value;
            return true;
        }
    }
    return false;
}

static bool needs_labels(const struct label_query *query)
{
    return query->shows_all_labels || query->selected.count > 0 || query->is_grouped;
}

const char *label_result_add(const struct label_query *query, struct slice key,
                             const struct series *series, struct label_budget budget,
                             struct buffer *out)
{
    struct slice labels = needs_labels(query) ? series_labels(series) : slice_from(""), value;
    const char *error = NULL;
    buffer_append_sized(out, key);
    buffer_append_sized(out, labels);
    (void)buffer_reserve(out, sizeof(uint32_t));
    size_t begin = out->size += sizeof(uint32_t);
    if (series != NULL && (!query->is_grouped || label_find(labels, query->group_label, &value))) {
        error = rows_append(query, series, budget, out);
    }
    store_u32(out->data + begin - sizeof(uint32_t), (uint32_t)(out->size - begin));
    (void)pace_spend(budget.pace, SERIES_COST + key.size + labels.size);
    return error == NULL && out->size > budget.bytes_max ? label_result_too_large : error;
}

/* Returns the least that a row takes in a reply, in any protocol. */
static size_t shown_size(const struct series_row *row, uint32_t columns)
{
    char time[TEXT_I64_BYTES_MAX], digits[TEXT_DOUBLE_DIGITS_MAX];
    size_t size = strlen("*2\r\n:\r\n") + text_from_u64(row->time, time);
    for (uint32_t i = 0; i < columns; i++) {
        double value = fabs(row->values[i]);
        int point = 0;
        int count = isfinite(value) && value > 0 ? text_shortest_digits(value, digits, &point) : 1;
        size += strlen("+\r\n") + (size_t)count + (count > 1 && point < count);
    }
    return size;
}

const char *label_result_measure(const struct label_query *query, struct slice key,
                                 const struct series *series, struct label_budget budget,
                                 struct label_sizes *sizes)
{
    uint32_t columns = series_query_columns(&query->range);
    struct slice labels = series_labels(series), value;
    struct series_scan scan;
    struct series_row row;
    uint64_t paid = 0;
    sizes->partial_bytes += key.size + (needs_labels(query) ? labels.size : 0);
    if (query->is_grouped && !label_find(labels, query->group_label, &value)) {
        return NULL;
    }
    series_scan_begin(&scan, series, &query->range);
    for (enum series_step step; (step = series_scan_next(&scan, &row)) != SERIES_END;) {
        if (step == SERIES_TOO_SPARSE) {
            return SERIES_TOO_SPARSE_ERROR;
        }
        if (step == SERIES_ROW) {
            sizes->partial_bytes += row_size(query);
            sizes->reply_bytes += query->is_grouped ? 0 : shown_size(&row, columns);
        }
        if (max_u64(sizes->partial_bytes, sizes->reply_bytes) > budget.bytes_max ||
            !pace_spend(budget.pace, (size_t)columns * NUMBER_COST + 2 * (scan.work - paid))) {
            return label_result_too_large;
        }
        paid = scan.work;
    }
    return NULL;
}

/* ── ordering ────────────────────────────────────────────────────────────────────────────────── */

/* A series of a partial result. */
struct found {
    /* The value of GROUPBY's label, which is empty without that option. */
    struct slice group;
    struct slice name, labels, rows;
};

struct merge {
    const struct label_query *query;
    struct label_budget budget;
    struct reply *reply;
    /* If the reply is only measured, its bytes are dropped and counted here.  Otherwise NULL. */
    size_t *dropped_bytes;
};

typedef bool precedes_fn(const struct found *a, const struct found *b);

/* Restores a binary heap, whose top precedes all others, below the position `at`. */
static ALWAYS_INLINE void sift_down(struct found **heap, size_t count, size_t at,
                                    precedes_fn *precedes)
{
    struct found *moved = heap[at];
    for (size_t child; (child = 2 * at + 1) < count; at = child) {
        child += child + 1 < count && precedes(heap[child + 1], heap[child]);
        if (!precedes(heap[child], moved)) {
            break;
        }
        heap[at] = heap[child];
    }
    heap[at] = moved;
}

static bool is_later_by_name(const struct found *a, const struct found *b)
{
    int order = a->group.size > 0 ? slice_compare(a->group, b->group) : 0;
    return (order != 0 ? order : slice_compare(a->name, b->name)) > 0;
}

static size_t sifting_cost(const struct found *found)
{
    return HEAP_COST + found->group.size + found->name.size;
}

/* This is a heapsort, because that can pause. */
static void sort_by_name(struct found **all, size_t count, struct pace *pace)
{
    for (size_t i = count / 2; i-- > 0 && pace_spend(pace, sifting_cost(all[i]));) {
        sift_down(all, count, i, is_later_by_name);
    }
    while (count > 1 && pace_spend(pace, 4 * sifting_cost(all[0]))) {
        struct found *last = all[0];
        all[0] = all[--count];
        all[count] = last;
        sift_down(all, count, 0, is_later_by_name);
    }
}

/* Equal times are ordered by name, so that sums do not depend on which nodes have answered. */
static bool is_older(const struct found *a, const struct found *b)
{
    uint64_t one = load_u64(a->rows.data), other = load_u64(b->rows.data);
    return one != other ? one < other : a < b;
}

static bool is_newer(const struct found *a, const struct found *b)
{
    uint64_t one = load_u64(a->rows.data), other = load_u64(b->rows.data);
    return one != other ? one > other : a < b;
}

/* ── the parts of a reply ────────────────────────────────────────────────────────────────────── */

/* Reports work.  Returns false if the reply has become too large, or the merge is cancelled. */
static bool may_go_on(const struct merge *merge, size_t cost)
{
    size_t size = reply_size(merge->reply);
    if (merge->dropped_bytes != NULL) {
        size = *merge->dropped_bytes += size;
        merge->reply->out->size = merge->reply->start;
    }
    return pace_spend(merge->budget.pace, cost) && size <= merge->budget.bytes_max;
}

static bool is_equal_nocase(struct slice a, struct slice b)
{
    size_t at = 0;
    while (a.size == b.size && at < a.size &&
           tolower((unsigned char)a.data[at]) == tolower((unsigned char)b.data[at])) {
        at += 1;
    }
    return a.size == b.size && at == a.size;
}

/* The reply is left incomplete only if may_go_on has failed. */
static void reply_labels(const struct merge *merge, struct slice labels)
{
    struct series_words selected = merge->query->selected;
    if (merge->query->shows_all_labels) {
        series_reply_labels(merge->reply, labels);
        return;
    }
    reply_named(merge->reply, selected.count);
    for (uint32_t i = 0; i < selected.count && may_go_on(merge, labels.size); i++) {
        struct wire in = wire_of(labels);
        struct series_label label;
        bool is_there = false;
        while (!is_there && series_label_next(&in, &label)) {
            is_there = is_equal_nocase(label.name, selected.argv[i]);
        }
        reply_name(merge->reply, is_there ? label.name : selected.argv[i]);
        if (is_there) {
            reply_bulk(merge->reply, label.value);
        } else {
            reply_null(merge->reply);
        }
    }
}

static void reply_row(struct reply *reply, const char *row, uint32_t columns)
{
    reply_array(reply, 1 + columns);
    reply_integer(reply, (int64_t)load_u64(row));
    for (uint32_t i = 1; i <= columns; i++) {
        series_reply_value(reply, series_value_of(load_u64(row + i * sizeof(double))));
    }
}

static bool reply_rows(const struct merge *merge, struct slice rows)
{
    uint32_t columns = series_query_columns(&merge->query->range);
    size_t size = row_size(merge->query);
    if (merge->query->kind == LABEL_QUERY_NEWEST && rows.size > 0) {
        reply_row(merge->reply, rows.data, columns);
        return true;
    }
    reply_array(merge->reply, (uint32_t)(rows.size / size));
    for (size_t at = 0; at < rows.size; at += size) {
        if (!may_go_on(merge, (size_t)columns * NUMBER_COST)) {
            return false;
        }
        reply_row(merge->reply, rows.data + at, columns);
    }
    return true;
}

/* Begins a map of one name to an array, whose elements follow. */
static void reply_list(struct reply *reply, const char *name, size_t count)
{
    reply_map(reply, 1);
    reply_text(reply, name);
    reply_array(reply, (uint32_t)count);
}

/* Begins the entry of a series or a group, whose `count` fields follow. */
static void reply_entry(struct reply *reply, bool is_map, struct slice name, uint32_t count)
{
    if (!is_map) {
        reply_array(reply, 1 + count);
    }
    reply_bulk(reply, name);
    if (is_map) {
        reply_array(reply, count);
    }
}

static bool reply_series(const struct merge *merge, const struct found *series, bool is_map)
{
    const struct series_query *range = &merge->query->range;
    bool shows_aggregators = is_map && merge->query->kind == LABEL_QUERY_RANGES;
    reply_entry(merge->reply, is_map, series->name, shows_aggregators ? 3 : 2);
    reply_labels(merge, series->labels);
    if (shows_aggregators) {
        reply_list(merge->reply, "aggregators", range->aggregators_count);
        for (uint32_t i = 0; i < range->aggregators_count; i++) {
            reply_text(merge->reply, series_aggregator_name(range->aggregators[i]));
        }
    }
    return reply_rows(merge, series->rows) && may_go_on(merge, SERIES_COST + series->labels.size);
}

/* ── groups ──────────────────────────────────────────────────────────────────────────────────── */

/* Without any number, only the reducers that count have a value. */
static double reduced_value(const struct series_fold *fold)
{
    bool counts = fold->aggregator == SERIES_COUNT || fold->aggregator == SERIES_COUNT_NAN ||
                  fold->aggregator == SERIES_COUNT_ALL;
    return counts || fold->count > 0 ? series_fold_result(fold) : NAN;
}

/* Appends a row for each time at which a member has one. */
static void reduce(const struct merge *merge, struct found *const *members, size_t count,
                   struct buffer *out)
{
    const struct label_query *query = merge->query;
    precedes_fn *precedes = query->range.is_reverse ? is_newer : is_older;
    struct pace *pace = merge->budget.pace;
    struct found *copies = mem_alloc(count * sizeof(*copies));
    struct found **heap = mem_alloc(count * sizeof(struct found *));
    size_t left = 0;
    for (size_t i = 0; i < count && pace_spend(pace, NUMBER_COST); i++) {
        copies[left] = *members[i];
        heap[left] = &copies[left];
        left += members[i]->rows.size > 0;
    }
    for (size_t i = left / 2; i-- > 0 && pace_spend(pace, HEAP_COST);) {
        sift_down(heap, left, i, precedes);
    }
    bool goes_on = true;
    while (goes_on && left > 0 && out->size / SAMPLE_BYTES < query->range.rows_max) {
        struct series_fold fold = series_fold_begin(query->reducer);
        uint64_t time = load_u64(heap[0]->rows.data);
        while (goes_on && left > 0 && load_u64(heap[0]->rows.data) == time) {
            struct slice *rows = &heap[0]->rows;
            double value = series_value_of(load_u64(rows->data + sizeof(time)));
            series_fold_add(&fold, &time, &value, 1);
            *rows = slice_make(rows->data + SAMPLE_BYTES, rows->size - SAMPLE_BYTES);
            if (rows->size == 0) {
                heap[0] = heap[--left];
            }
            sift_down(heap, left, 0, precedes);
            goes_on = pace_spend(pace, HEAP_COST);
        }
        buffer_append(out, &(struct series_row){ time, { reduced_value(&fold) } }, SAMPLE_BYTES);
    }
    mem_free(heap);
    mem_free(copies);
}

static void label_put(struct buffer *labels, struct slice name, struct slice value)
{
    buffer_append_sized(labels, name);
    buffer_append_sized(labels, value);
}

/* RESP2 has no other place for the reducer and the sources than among the labels. */
static void reply_group_labels(const struct merge *merge, struct found *const *members,
                               size_t count, bool is_map)
{
    const struct label_query *query = merge->query;
    CLEANUP(buffer_free) struct buffer labels = { 0 };
    CLEANUP(buffer_free) struct buffer names = { 0 };
    label_put(&labels, query->group_label, members[0]->group);
    if (query->selected.count > 0 || (query->shows_all_labels && !is_map)) {
        for (size_t i = 0; i < count && pace_spend(merge->budget.pace, members[i]->name.size + 1);
             i++) {
            buffer_append_slice(&names, members[i]->name);
            buffer_append_text(&names, i + 1 < count ? "," : "");
        }
        label_put(&labels, slice_from("__reducer__"),
                  slice_from(series_aggregator_name(query->reducer)));
        label_put(&labels, slice_from("__source__"), buffer_slice(&names));
    }
    reply_labels(merge, buffer_slice(&labels));
}

static bool reply_group(const struct merge *merge, struct found *const *members, size_t count,
                        bool is_map)
{
    struct reply *reply = merge->reply;
    CLEANUP(buffer_free) struct buffer scratch = { 0 };
    buffer_append_slice(&scratch, merge->query->group_label);
    buffer_append_byte(&scratch, '=');
    buffer_append_slice(&scratch, members[0]->group);
    reply_entry(reply, is_map, buffer_slice(&scratch), is_map ? 4 : 2);
    reply_group_labels(merge, members, count, is_map);
    if (is_map) {
        reply_list(reply, "reducers", 1);
        reply_text(reply, series_aggregator_name(merge->query->reducer));
        reply_list(reply, "sources", count);
        for (size_t i = 0; i < count; i++) {
            reply_bulk(reply, members[i]->name);
            (void)pace_spend(merge->budget.pace, NUMBER_COST + members[i]->name.size);
        }
    }
    scratch.size = 0;
    reduce(merge, members, count, &scratch);
    return reply_rows(merge, buffer_slice(&scratch)) && may_go_on(merge, SERIES_COST);
}

/* ── the whole reply ─────────────────────────────────────────────────────────────────────────── */

/* Returns the position behind the group, or the single series, that begins at `at`. */
static size_t entry_end(const struct merge *merge, struct found *const *all, size_t count,
                        size_t at)
{
    size_t end = at + 1;
    while (merge->query->is_grouped && end < count &&
           pace_spend(merge->budget.pace, NUMBER_COST + all[end]->group.size) &&
           slice_equal(all[end]->group, all[at]->group)) {
        end += 1;
    }
    return end;
}

static bool reply_entries(const struct merge *merge, struct found *const *all, size_t count,
                          bool is_map)
{
    uint32_t entries = 0;
    for (size_t at = 0; at < count; at = entry_end(merge, all, count, at)) {
        entries += 1;
    }
    (is_map ? reply_map : reply_array)(merge->reply, entries);
    bool is_good = may_go_on(merge, 0);
    for (size_t at = 0, end = 0; is_good && at < count; at = end) {
        end = entry_end(merge, all, count, at);
        is_good = merge->query->is_grouped ? reply_group(merge, all + at, end - at, is_map)
                                           : reply_series(merge, all[at], is_map);
    }
    return is_good;
}

static bool reply_all(const struct merge *merge, struct found *const *all, size_t count)
{
    if (merge->query->kind != LABEL_QUERY_NAMES) {
        struct reply_shapes shapes = reply_either(merge->reply);
        return (!shapes.has_resp2 || reply_entries(merge, all, count, /* is_map= */ false)) &&
               (!shapes.has_resp3 || reply_entries(merge, all, count, /* is_map= */ true));
    }
    reply_set(merge->reply, (uint32_t)count);
    for (size_t i = 0; i < count; i++) {
        if (!may_go_on(merge, NUMBER_COST + all[i]->name.size)) {
            return false;
        }
        reply_bulk(merge->reply, all[i]->name);
    }
    return true;
}

/* Returns false if the reply would be too large, which it finds out without holding that reply. */
static bool reply_fits(const struct merge *merge, struct found *const *all, size_t count)
{
    CLEANUP(buffer_free) struct buffer scratch = { 0 };
    size_t dropped_bytes = 0;
    struct reply reply = *merge->reply;
    reply.out = &scratch;
    reply.start = 0;
    return reply_all(&(struct merge){ merge->query, merge->budget, &reply, &dropped_bytes }, all,
                     count);
}

/* Appends a struct found for each series of the partial result that the reply is to show.
 * TS.QUERYINDEX leaves out the keys that its user may not read, as KEYS does. */
static const char *partial_read(const struct merge *merge, struct slice partial,
                                struct label_reader reader, struct buffer *out)
{
    const struct label_query *query = merge->query;
    for (struct wire in = wire_of(partial); in.left.size > 0;) {
        struct slice key = wire_text(&in);
        struct found found = { .name = database_bare(key), .labels = wire_text(&in) };
        found.rows = wire_bytes(&in, wire_fixed(&in, sizeof(uint32_t)));
        if (in.has_failed || found.rows.size % row_size(query) != 0) {
            return malformed;
        }
        if (out->size > merge->budget.bytes_max ||
            !may_go_on(merge, SERIES_COST + key.size + found.labels.size)) {
            return label_result_too_large;
        }
        bool may_read = reader.may_read(reader.context, key);
        if (!may_read && query->kind != LABEL_QUERY_NAMES) {
            return "NOPERM TSDB: current user doesn't have read permission to one or more keys "
                   "that match the specified filter";
        }
        if (may_read &&
            (!query->is_grouped || label_find(found.labels, query->group_label, &found.group))) {
            buffer_append(out, &found, sizeof(found));
        }
    }
    return NULL;
}

const char *label_result_reply(const struct label_query *query, const struct slice *partials,
                               uint32_t count, struct label_reader reader,
                               struct label_budget budget, struct reply *reply)
{
    const struct merge merge = { query, budget, reply, /* dropped_bytes= */ NULL };
    size_t partial_bytes = 0;
    CLEANUP(buffer_free) struct buffer found = { 0 };
    for (uint32_t i = 0; i < count; i++) {
        const char *error = partial_read(&merge, partials[i], reader, &found);
        if (error != NULL) {
            return error;
        }
        partial_bytes += partials[i].size;
    }
    size_t total = found.size / sizeof(struct found);
    struct found **all = mem_alloc((total + 1) * sizeof(struct found *));
    for (size_t i = 0; i < total; i++) {
        all[i] = (struct found *)(void *)found.data + i;
    }
    sort_by_name(all, total, budget.pace);
    /* A row takes less than four times as much in a reply, which may have it in two shapes. */
    bool is_short = partial_bytes <= budget.bytes_max / (reply->is_kept ? 8 : 4);
    bool is_whole = (is_short || reply_fits(&merge, all, total)) && reply_all(&merge, all, total);
    mem_free(all);
    return is_whole ? NULL : label_result_too_large;
}
