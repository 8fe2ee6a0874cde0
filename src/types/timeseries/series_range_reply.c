/*
 * series_range_reply.c — see series_range_reply.h.
 *
 * An array begins with its length, so a first pass counts the rows.  It keeps them while they are
 * few.  Only a long result has to be computed a second time, as it is written.
 */
#include "types/timeseries/series_range_reply.h"

#include "base/assert.h"
#include "base/large_value_thresholds.h"
#include "base/mem.h"
#include "base/memory_checksum.h"
#include "storage/kv/kv_checksum.h"
#include "types/timeseries/series_command_helpers.h"
#include "types/timeseries/series_scan.h"

enum {
    /* The work (series_scan.work) of one slice, which takes a fraction of a millisecond. */
    SLICE_WORK = 64 << 10,
    /* The first pass keeps this many times thresholds.gap_items times and values. */
    KEPT_TIMES = 32,
    /* The most that a row's time or one of its values takes in a reply. */
    NUMBER_BYTES = 32,
};

struct range {
    struct series series;
    struct series_query query;
    struct series_scan scan;
    /* Counting fails beyond this many rows. */
    uint64_t rows_max;
    /* Once the rows are counted, this is how many are still to be written. */
    uint64_t rows_left;
    const char *error;
    /* True if `kept` holds all rows so far, each cut to its columns. */
    bool keeps_rows;
    struct buffer kept;
    size_t kept_at;
};

static size_t row_size(const struct range *range)
{
    return offsetof(struct series_row, values) +
           series_query_columns(&range->query) * sizeof(double);
}

static void range_begin(struct range *range, const struct series *series,
                        const struct series_query *query, uint64_t rows_max)
{
    range->series = *series;
    range->query = *query;
    range->rows_max = rows_max;
    range->error = NULL;
    range->keeps_rows = true;
    range->kept = (struct buffer){ 0 };
    range->kept_at = 0;
    series_scan_begin(&range->scan, &range->series, &range->query);
}

/* Goes on counting for about `work`.  Returns true once the count or the error is known. */
static bool range_count(struct range *range, uint64_t work)
{
    struct series_scan *scan = &range->scan;
    size_t kept_max = (size_t)thresholds.gap_items * KEPT_TIMES * sizeof(double);
    struct series_row row;
    for (uint64_t begun = scan->work; scan->work - begun < work;) {
        enum series_step step = series_scan_next(scan, &row);
        if (step == SERIES_TOO_SPARSE) {
            range->error = SERIES_TOO_SPARSE_ERROR;
        } else if (scan->rows > range->rows_max) {
            range->error = "ERR values exceed maximum allowed size of a reply";
        }
        if (step == SERIES_END || range->error != NULL) {
            return true;
        }
        if (step == SERIES_ROW && range->keeps_rows) {
            range->keeps_rows = range->kept.size < kept_max;
            buffer_append(&range->kept, &row, range->keeps_rows ? row_size(range) : 0);
        }
    }
    return false;
}

/* Begins the reply to a range that has been counted. */
static void range_announce(struct range *range, struct reply *reply)
{
    range->rows_left = range->error == NULL ? range->scan.rows : 0;
    if (range->error != NULL) {
        reply_error(reply, range->error);
        return;
    }
    reply_array(reply, (uint32_t)range->rows_left);
    if (!range->keeps_rows) {
        buffer_free(&range->kept);
        series_scan_begin(&range->scan, &range->series, &range->query);
    }
}

/* Writes the next row, unless the scan has only made progress towards it. */
static void range_write(struct range *range, struct reply *reply)
{
    struct series_row row;
    uint32_t columns = series_query_columns(&range->query);
    if (range->keeps_rows) {
        memcpy(&row, range->kept.data + range->kept_at, row_size(range));
        range->kept_at += row_size(range);
    } else {
        enum series_step step = series_scan_next(&range->scan, &row);
        if (step == SERIES_BUSY) {
            return;
        }
        if (step != SERIES_ROW) {
            /* The two passes differ only if memory was corrupted, which the checksums report. */
            row = (struct series_row){ 0 };
        }
    }
    reply_array(reply, 1 + columns);
    reply_integer(reply, (int64_t)row.time);
    for (uint32_t i = 0; i < columns; i++) {
        series_reply_value(reply, row.values[i]);
    }
    range->rows_left -= 1;
}

/* ── streamed values ─────────────────────────────────────────────────────────────────────────── */

struct streamed_range {
    struct gap gap;
    bool is_counted;
    struct reply reply;
    /* Its series is a frozen copy, which this struct owns. */
    struct range range;
};

static enum gap_result streamed_fill(struct gap *gap, struct buffer *out)
{
    struct streamed_range *streamed = (struct streamed_range *)gap;
    struct range *range = &streamed->range;
    size_t begin = out->size;
    uint64_t broken = seals_broken;
    /* The buffer is allocated so that even an empty slice has a non-NULL address. */
    (void)buffer_reserve(out, 1);
    if (streamed->is_counted) {
        streamed->reply.out = out;
        streamed->reply.start = begin;
    } else if (range_count(range, SLICE_WORK)) {
        streamed->is_counted = true;
        reply_begin_bare(&streamed->reply, gap->protocol, out);
        range_announce(range, &streamed->reply);
    }
    uint64_t work = range->scan.work, rows = range->rows_left;
    while (streamed->is_counted && range->rows_left > 0 && out->size - begin < GAP_SLICE_BYTES &&
           rows - range->rows_left < thresholds.gap_slice_items &&
           range->scan.work - work < SLICE_WORK) {
        range_write(range, &streamed->reply);
    }
    if (UNLIKELY(seals_broken != broken)) {
        kv_spoil_large(range->series.large);
        out->size = begin;
        return GAP_LOST;
    }
    if (!streamed->is_counted || range->rows_left > 0) {
        return GAP_MORE;
    }
    reply_end(&streamed->reply);
    return GAP_DONE;
}

static void streamed_release(struct gap *gap)
{
    struct range *range = &((struct streamed_range *)gap)->range;
    buffer_free(&range->kept);
    items_large_thaw(range->series.large);
    mem_free(gap);
}

/* The whole series is frozen, because twa and EMPTY look beyond the range. */
static struct gap *streamed_new(const struct series *series, const struct series_query *query)
{
    struct streamed_range *streamed = mem_zalloc(sizeof(*streamed));
    const struct tree *rows = &series->large->ranked;
    struct series frozen = *series;
    frozen.large = items_large_freeze(series->large, 0, tree_count(rows));
    range_begin(&streamed->range, &frozen, query, UINT32_MAX);
    /* The size stands for what a client that stops reading keeps alive. */
    uint64_t chunks = tree_rank(rows, query->to, slice_from("")) + 1 -
                      tree_rank(rows, query->from, slice_from(""));
    uint64_t row_bytes = tree_bytes(rows) / (tree_count(rows) + 1);
    streamed->gap = (struct gap){ .fill = streamed_fill,
                                  .release = streamed_release,
                                  .bytes = GAP_BYTES_MIN + chunks * row_bytes };
    return &streamed->gap;
}

void series_reply_range(struct reply *reply, const struct series *series,
                        const struct series_query *query)
{
    if (reply->is_sink) {
        reply_null(reply);
        return;
    }
    /* A kept reply has each value in both protocols. */
    uint64_t numbers = 1 + (uint64_t)series_query_columns(query) * (reply->is_kept ? 2 : 1);
    bool may_stream = reply->gaps_left > 0;
    struct range range;
    range_begin(&range, series, query,
                may_stream ? thresholds.gap_items / series_query_columns(query)
                           : REPLY_VALUES_BYTES_MAX / (numbers * NUMBER_BYTES));
    bool is_counted = range_count(&range, may_stream ? SLICE_WORK : UINT64_MAX);
    if (may_stream && (!is_counted || range.error != NULL)) {
        reply_gap(reply, streamed_new(series, query));
    } else {
        for (range_announce(&range, reply); range.rows_left > 0;) {
            range_write(&range, reply);
        }
    }
    buffer_free(&range.kept);
}
