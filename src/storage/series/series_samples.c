/*
 * series_samples.c — see series_samples.h.
 */
#include "storage/series/series_samples.h"

#include "base/compare.h"

enum { LOOSE_MAX = 32 };
/* A time in microseconds is a thousand times too large, and no real gap comes near this factor. */
enum { FAR_FACTOR = 100 };

static const struct slice no_key = { "", 0 };

/* ── rows ────────────────────────────────────────────────────────────────────────────────────── */

static bool row_is_loose(const struct tree_item *row)
{
    return row->key.size == 0;
}

static uint32_t row_samples(const struct tree_item *row)
{
    return row_is_loose(row) ? 1 : 1 + (uint32_t)(unsigned char)row->key.data[0];
}

static double loose_value(const struct tree_item *row)
{
    return row->value.size == sizeof(double) ? series_value_of(load_u64(row->value.data)) : 0;
}

void series_row_read(const struct tree_item *row, struct series_batch *out)
{
    if (row_is_loose(row)) {
        out->count = 1;
        out->times[0] = row->order;
        out->values[0] = loose_value(row);
    } else {
        (void)series_chunk_decode(row->value, row_samples(row), row->order, out);
    }
}

bool series_row_is_valid(const struct tree_item *row)
{
    struct series_batch batch;
    series_row_read(row, &batch);
    bool is_good = batch.count > 0 && row->order <= SERIES_TIME_MAX &&
                   (row_is_loose(row) ? row->value.size == sizeof(double) : row->key.size == 1);
    for (uint32_t i = 0; is_good && i < batch.count; i++) {
        is_good = (i == 0 || batch.times[i - 1] < batch.times[i]) &&
                  series_bits_of(batch.values[i]) == load_u64(&batch.values[i]);
    }
    return is_good;
}

/* Returns the rank of the row in which a sample with this time is, or would be inserted. */
static uint64_t rank_of(const struct series *series, uint64_t time)
{
    return tree_rank(&series->large->ranked, time, no_key);
}

/* Returns the number of the batch's samples before `time`. */
static uint32_t batch_before(const struct series_batch *batch, uint64_t time)
{
    uint32_t begin = 0, end = batch->count;
    while (begin < end) {
        uint32_t at = (begin + end) / 2;
        bool is_before = batch->times[at] < time;
        begin = is_before ? at + 1 : begin;
        end = is_before ? end : at;
    }
    return begin;
}

/* Moves the samples from index `from` on to index `to`, which opens or closes a gap. */
static void batch_shift(struct series_batch *batch, uint32_t from, uint32_t to)
{
    uint32_t count = batch->count - from;
    memmove(&batch->times[to], &batch->times[from], count * sizeof(batch->times[0]));
    memmove(&batch->values[to], &batch->values[from], count * sizeof(batch->values[0]));
    batch->count = to + count;
}

static void batch_reverse(struct series_batch *batch)
{
    for (uint32_t low = 0, high = batch->count - 1; low < high; low++, high--) {
        struct series_sample sample = { batch->times[low], batch->values[low] };
        batch->times[low] = batch->times[high];
        batch->values[low] = batch->values[high];
        batch->times[high] = sample.time;
        batch->values[high] = sample.value;
    }
}

/* ── reading ─────────────────────────────────────────────────────────────────────────────────── */

uint64_t series_newest_time(const struct items_large *large)
{
    struct tree_item row;
    return tree_at(&large->ranked, tree_count(&large->ranked) - 1, &row) ? row.order : 0;
}

void series_cursor_begin(struct series_cursor *cursor, const struct series *series, uint64_t from,
                         uint64_t to, bool is_reverse)
{
    cursor->from = max_u64(from, series_horizon(series));
    cursor->to = min_u64(to, series->newest);
    cursor->is_reverse = is_reverse;
    cursor->batch.count = cursor->at = 0;
    uint64_t rank = cursor->from > cursor->to
                        ? UINT64_MAX
                        : rank_of(series, is_reverse ? cursor->to : cursor->from);
    tree_walk_begin(&cursor->rows, &series->large->ranked, rank);
}

bool series_cursor_fill(struct series_cursor *cursor)
{
    struct series_batch *batch = &cursor->batch;
    struct tree_item row;
    batch->count = cursor->at = 0;
    while (batch->count == 0) {
        if (!(cursor->is_reverse ? tree_previous : tree_next)(&cursor->rows, &row) ||
            row.order < cursor->from) {
            cursor->rows.depth = 0;
            return false;
        }
        series_row_read(&row, batch);
        if (row.order >= cursor->to) {
            batch->count = batch_before(batch, cursor->to + 1);
            cursor->rows.depth = cursor->is_reverse ? cursor->rows.depth : 0;
        }
        if (batch->count > 0 && batch->times[0] < cursor->from) {
            batch_shift(batch, batch_before(batch, cursor->from), 0);
        }
    }
    if (cursor->is_reverse) {
        batch_reverse(batch);
    }
    return true;
}

bool series_last(const struct series *series, struct series_sample *out)
{
    const struct tree *rows = &series->large->ranked;
    struct series_batch batch;
    struct tree_item row;
    if (!tree_at(rows, tree_count(rows) - 1, &row)) {
        return false;
    }
    series_row_read(&row, &batch);
    *out = (struct series_sample){ row.order, batch.count > 0 ? batch.values[batch.count - 1] : 0 };
    return true;
}

uint64_t series_count(const struct series *series)
{
    const struct tree *rows = &series->large->ranked;
    struct series_batch batch;
    struct tree_item row;
    uint64_t horizon = series_horizon(series), hidden = 0;
    if (horizon > 0 && tree_at(rows, 0, &row)) {
        series_row_read(&row, &batch);
        hidden = batch_before(&batch, horizon);
    }
    return tree_count(rows) + series->surplus - hidden;
}

uint64_t series_chunks_count(const struct series *series)
{
    uint64_t count = tree_count(&series->large->ranked);
    struct tree_walk walk;
    struct tree_item row;
    tree_walk_begin(&walk, &series->large->ranked, count - 1);
    for (uint32_t i = 0; i < LOOSE_MAX && tree_previous(&walk, &row) && row_is_loose(&row); i++) {
        count -= 1;
    }
    return count;
}

/* ── changing rows: the callers store the head ───────────────────────────────────────────────── */

static void loose_put(const struct series *series, struct series_sample sample)
{
    struct items_large *large = series->large;
    uint64_t bits = series_bits_of(sample.value);
    struct tree_item row = { sample.time, no_key, slice_make(&bits, sizeof(bits)) };
    if (sample.time > series->newest) {
        tree_put_last(large->heap, &large->ranked, &row);
    } else {
        (void)tree_put(large->heap, &large->ranked, &row);
    }
}

static void chunk_put(struct series *series, const struct series_batch *batch, uint32_t first,
                      uint32_t count)
{
    char chunk[SERIES_CHUNK_BYTES_MAX];
    unsigned char more = (unsigned char)(count - 1);
    struct tree_item row = {
        .order = batch->times[first + more],
        .key = slice_make(&more, 1),
        .value = slice_make(chunk, series_chunk_encode(batch, first, count, chunk)),
    };
    (void)tree_put(series->large->heap, &series->large->ranked, &row);
    series->surplus += more;
}

/* Removes `count` rows from `rank` on, and returns the number of their samples. */
static uint64_t rows_remove(struct series *series, uint64_t rank, uint64_t count)
{
    struct items_large *large = series->large;
    struct tree_walk walk;
    struct tree_item row;
    uint64_t samples = 0;
    tree_walk_begin(&walk, &large->ranked, rank);
    for (uint64_t i = 0; i < count && tree_next(&walk, &row); i++) {
        samples += row_samples(&row);
    }
    tree_remove(large->heap, &large->ranked, rank, count);
    series->surplus -= samples - count;
    return samples;
}

/* Replaces `count` rows from `rank` on by the batch, which is halved if it overflows a chunk. */
static void rows_replace(struct series *series, uint64_t rank, uint64_t count,
                         const struct series_batch *batch)
{
    uint32_t half = batch->count > SERIES_CHUNK_SAMPLES ? batch->count / 2 : 0;
    (void)rows_remove(series, rank, count);
    if (half > 0) {
        chunk_put(series, batch, 0, half);
    }
    if (batch->count > 0) {
        chunk_put(series, batch, half, batch->count - half);
    }
}

/* Compresses the loose samples if there is no room for another.  Returns true if it has. */
static bool loose_make_room(struct series *series)
{
    const struct tree *rows = &series->large->ranked;
    uint64_t end = tree_count(rows), first = end - LOOSE_MAX;
    struct tree_item row;
    if (end < LOOSE_MAX || !tree_at(rows, first, &row) || !row_is_loose(&row)) {
        return false;
    }
    struct series_batch batch;
    struct tree_walk walk;
    batch.count = 0;
    tree_walk_begin(&walk, rows, first);
    if (tree_at(rows, first - 1, &row) && row_samples(&row) + LOOSE_MAX <= SERIES_CHUNK_SAMPLES) {
        series_row_read(&row, &batch);
        first -= 1;
    }
    while (tree_next(&walk, &row)) {
        batch.times[batch.count] = row.order;
        batch.values[batch.count++] = loose_value(&row);
    }
    rows_replace(series, first, end - first, &batch);
    return true;
}

/* Deletes the samples from `from` to `to` of one row, and returns how many. */
static uint64_t row_cut(struct series *series, uint64_t rank, uint64_t from, uint64_t to)
{
    struct series_batch batch;
    struct tree_item row;
    if (!tree_at(&series->large->ranked, rank, &row)) {
        return 0;
    }
    series_row_read(&row, &batch);
    uint32_t begin = batch_before(&batch, from), end = batch_before(&batch, to + 1);
    if (begin >= end) {
        return 0;
    }
    batch_shift(&batch, end, begin);
    rows_replace(series, rank, 1, &batch);
    return end - begin;
}

/* Deletes the stored samples from `from` to `to`.  Only the rows at both ends are decoded. */
static uint64_t rows_cut(struct series *series, uint64_t from, uint64_t to)
{
    uint64_t first = rank_of(series, from), last = rank_of(series, to + 1);
    uint64_t count = row_cut(series, last, from, to);
    if (first < last) {
        count += rows_remove(series, first + 1, last - first - 1);
        count += row_cut(series, first, from, to);
    }
    return count;
}

/* ── changing samples ────────────────────────────────────────────────────────────────────────── */

static void append(struct series *series, struct series_sample sample)
{
    (void)loose_make_room(series);
    loose_put(series, sample);
    series->newest = sample.time;
    uint64_t horizon = series_horizon(series);
    uint64_t expired = horizon > 0 ? rank_of(series, horizon) : 0;
    if (expired > 0) {
        (void)rows_remove(series, 0, expired);
    }
}

/* Decides the value at a time that has the value `old`, and is given *value.  A number always wins
 * over NaN, unless the policy would have to compute with both. */
static enum series_outcome resolve(enum series_policy policy, double old, double *value)
{
    bool has_one_nan = !isnan(old) != !isnan(*value);
    if (policy == SERIES_BLOCK || (has_one_nan && policy >= SERIES_KEEP_MIN)) {
        return SERIES_BLOCKED;
    }
    if (isnan(*value) || (policy == SERIES_KEEP_FIRST && !isnan(old)) ||
        (policy == SERIES_KEEP_MIN && old < *value) ||
        (policy == SERIES_KEEP_MAX && old > *value)) {
        *value = old;
    } else if (policy == SERIES_KEEP_SUM) {
        *value += old;
    }
    return series_bits_of(*value) == series_bits_of(old) ? SERIES_UNCHANGED : SERIES_UPSERTED;
}

/* Adds a sample that is not later than the newest. */
static enum series_outcome upsert(struct series *series, struct series_sample sample,
                                  enum series_policy policy)
{
    struct series_batch batch;
    struct tree_item row;
    uint64_t rank = rank_of(series, sample.time);
    if (!tree_at(&series->large->ranked, rank, &row)) {
        return SERIES_BLOCKED;
    }
    series_row_read(&row, &batch);
    uint32_t at = batch_before(&batch, sample.time);
    bool is_there = at < batch.count && batch.times[at] == sample.time;
    enum series_outcome outcome =
        is_there ? resolve(policy, batch.values[at], &sample.value) : SERIES_UPSERTED;
    if (outcome != SERIES_UPSERTED) {
        return outcome;
    }
    if (row_is_loose(&row)) {
        if (!is_there && loose_make_room(series)) {
            /* The sample belongs into the chunk that was just made. */
            return upsert(series, sample, policy);
        }
        loose_put(series, sample);
        return outcome;
    }
    batch_shift(&batch, at, at + !is_there);
    batch.times[at] = sample.time;
    batch.values[at] = sample.value;
    /* Expired samples are left out, since halving could put some of them into the second chunk. */
    batch_shift(&batch, batch_before(&batch, series_horizon(series)), 0);
    rows_replace(series, rank, 1, &batch);
    return outcome;
}

static bool is_ignored(const struct series *series, struct series_sample sample)
{
    struct series_sample last;
    return sample.time >= series->newest &&
           sample.time - series->newest <= series->settings.ignored_ms &&
           series_last(series, &last) &&
           fabs(sample.value - last.value) <= series->settings.ignored_difference;
}

bool series_is_far_ahead(const struct series *series, uint64_t time, uint64_t now_ms)
{
    uint64_t retention_ms = series->settings.retention_ms;
    return retention_ms > 0 &&
           time > (unsigned __int128)FAR_FACTOR * max_u64(series->newest, now_ms) &&
           time - series->newest > retention_ms && !series_is_empty(series);
}

enum series_outcome series_add(struct series *series, struct series_sample sample,
                               enum series_policy policy)
{
    if (sample.time < series_horizon(series)) {
        return SERIES_TOO_OLD;
    }
    if (policy == SERIES_KEEP_LAST && is_ignored(series, sample)) {
        return SERIES_IGNORED;
    }
    uint64_t surplus = series->surplus;
    enum series_outcome outcome = SERIES_APPENDED;
    if (sample.time > series->newest || series_is_empty(series)) {
        append(series, sample);
    } else {
        outcome = upsert(series, sample, policy);
    }
    if (series->surplus != surplus) {
        series_store_head(series);
    }
    return outcome;
}

void series_drop_expired(struct series *series)
{
    uint64_t horizon = series_horizon(series);
    if (horizon > 0 && rows_cut(series, 0, horizon - 1) > 0) {
        series_store_head(series);
    }
}

uint64_t series_delete(struct series *series, uint64_t from, uint64_t to)
{
    from = max_u64(from, series_horizon(series));
    if (from > min_u64(to, series->newest)) {
        return 0;
    }
    if (to >= series->newest) {
        series_drop_expired(series);
    }
    uint64_t count = rows_cut(series, from, to);
    if (count > 0) {
        series->newest = series_newest_time(series->large);
        series_store_head(series);
    }
    return count;
}

void series_append_chunk(struct series *series, const struct series_batch *batch)
{
    chunk_put(series, batch, 0, batch->count);
    series->newest = batch->times[batch->count - 1];
}
