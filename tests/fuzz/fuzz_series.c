/*
 * fuzz_series.c — any bytes as a chunk of a time series, as samples to compress, as a diff of its
 * rows, as its rules, and as the options of a range.  Samples come back bit for bit, and rows that
 * contradict each other can still be read and changed.  fuzz_rdb.c covers the RDB encoding.
 */
#include "base/assert.h"
#include "base/memory_checksum.h"
#include "types/timeseries/label_result.h"
#include "types/timeseries/series_compaction.h"
#include "types/timeseries/series_scan.h"

enum { WORDS_MAX = 32, STEPS_MAX = 2000 };

static void compress(const struct series_batch *batch)
{
    char chunk[SERIES_CHUNK_BYTES_MAX];
    struct series_batch back;
    size_t size = series_chunk_encode(batch, 0, batch->count, chunk);
    ASSERT(series_chunk_decode(slice_make(chunk, size), batch->count,
                               batch->times[batch->count - 1], &back));
    for (uint32_t i = 0; i < batch->count; i++) {
        ASSERT(back.times[i] == batch->times[i] &&
               load_u64(&back.values[i]) == series_bits_of(batch->values[i]));
    }
}

static void samples_take(struct slice input, struct series *series)
{
    struct series_batch batch = { 0 };
    struct wire in = wire_of(input);
    for (uint64_t time = 0; batch.count < SERIES_CHUNK_SAMPLES && in.left.size > 0;) {
        uint64_t step = wire_number(&in), number = wire_number(&in);
        double value = step % 2 == 0 ? (double)number / 10 : series_value_of(number);
        batch.times[batch.count] = time += 1 + step % (UINT64_C(1) << 50);
        batch.values[batch.count++] = value;
        (void)series_add(series, (struct series_sample){ step % 3 == 0 ? step / 2 : time, value },
                         SERIES_KEEP_SUM);
    }
    if (batch.count > 0) {
        compress(&batch);
        (void)series_delete(series, batch.times[batch.count / 3], batch.times[batch.count / 2]);
    }
}

/* Gives the series a rule whose stored words are the input's, and then adds and deletes samples.
 * The series is its own destination, as forged links can make it. */
static void rules_run(struct slice input, struct series *series)
{
    CLEANUP(buffer_free) struct buffer links = { 0 };
    CLEANUP(buffer_free) struct buffer changes = { 0 };
    struct wire in = wire_of(input);
    uint64_t words[9];
    for (uint32_t i = 0; i < ARRAY_COUNT(words); i++) {
        words[i] = wire_number(&in);
    }
    series_links_begin(&links, &input);
    buffer_append_sized(&links, slice_from("destination"));
    buffer_append_sized(&links, slice_make(words, sizeof(words)));
    struct slice chosen = series_links_are_valid(input) ? input : buffer_slice(&links);
    if (!series_links_are_valid(chosen)) {
        return;
    }
    series_links_set(series, chosen);
    for (uint32_t i = 0; i < WORDS_MAX && in.left.size > 0 && !in.has_failed; i++) {
        uint64_t time = wire_number(&in) & SERIES_TIME_MAX, number = wire_number(&in);
        uint64_t newest = series->newest;
        double value = number % 2 == 0 ? (double)number : series_value_of(number);
        struct series_sample sample = { time, isnan(value) ? NAN : value };
        changes.size = 0;
        if (number % 5 != 0) {
            enum series_outcome outcome = series_add(series, sample, SERIES_KEEP_LAST);
            (void)series_compact_sample(series, sample, outcome, &changes);
        } else if (series_compaction_allows_deletion(series, time)) {
            (void)series_delete(series, time, number & SERIES_TIME_MAX);
            (void)series_compact_deletion(series, time, number & SERIES_TIME_MAX, newest, &changes);
        }
        for (struct wire each = wire_of(buffer_slice(&changes)); each.left.size > 0;) {
            struct series_change change;
            (void)wire_text(&each);
            memcpy(&change, wire_bytes(&each, sizeof(change)).data, sizeof(change));
            (void)series_change_apply(series, change);
        }
        struct series_rule rule;
        if (series_rule_at(series, 0, &rule)) {
            (void)series_rule_open_bucket(&rule, &sample);
        }
    }
    links.size = 0;
    series_links_get(series, &links);
    ASSERT(series_links_are_valid(buffer_slice(&links)));
}

static bool may_read(void *context, struct slice key)
{
    return context == NULL && key.size != 1;
}

/* Takes the input for another node's partial result. */
static void labels_run(struct series_words words, struct slice input, const struct series *series)
{
    static const char *const names[] = { "ts.queryindex", "ts.mget", "ts.mrange", "ts.mrevrange" };
    struct slice argv[1 + WORDS_MAX] = { slice_from(names[input.size % 4]) };
    words = series_words_from(words, input.size % 4 < 2 ? 2 : 0);
    memcpy(argv + 1, words.argv, words.count * sizeof(*argv));
    CLEANUP(label_query_free) struct label_query query = { 0 };
    CLEANUP(buffer_free) struct buffer own = { 0 };
    CLEANUP(buffer_free) struct buffer out = { 0 };
    struct label_budget budget = { .bytes_max = 1 << 16 };
    if (label_query_read(1 + words.count, argv, &query) != NULL ||
        label_result_add(&query, argv[0], query.kind != LABEL_QUERY_NAMES ? series : NULL, budget,
                         &own) != NULL) {
        return;
    }
    (void)label_filter_matches(&query.filter, input, NULL);
    struct slice partials[] = { buffer_slice(&own), input, input };
    for (uint32_t count = 1; count <= ARRAY_COUNT(partials); count += 2) {
        struct reply reply;
        reply_begin_kept(&reply, &out);
        if (label_result_reply(&query, partials, count, (struct label_reader){ may_read, NULL },
                               budget, &reply) == NULL) {
            reply_end(&reply);
        }
    }
}

static void query_run(struct slice input, const struct series *series)
{
    struct slice argv[WORDS_MAX] = { slice_from("-"), slice_from("+") };
    uint32_t count = 2;
    for (size_t begin = 0, end = 0; end < input.size && count < WORDS_MAX; end++) {
        if (input.data[end] == ' ') {
            argv[count++] = slice_make(input.data + begin, end - begin);
            begin = end + 1;
        }
    }
    struct series_words words = { argv, count };
    CLEANUP(series_options_free) struct series_options options = { .settings = SERIES_DEFAULTS };
    ASSERT(series_options_read(words, &options) != NULL ||
           series_settings_are_valid(&options.settings));
    labels_run(words, input, series);
    struct series_query query;
    struct series_scan scan;
    struct series_row row;
    (void)series_value_read(argv[count - 1], &row.values[0]);
    if (series_query_read(words, input.size % 2 == 1, &query) == NULL) {
        series_scan_begin(&scan, series, &query);
        for (uint32_t i = 0; i < STEPS_MAX && series_scan_next(&scan, &row) != SERIES_END; i++) {
        }
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    uint64_t memory_bytes = 0;
    struct tree_heap heap = { .memory_bytes = &memory_bytes };
    struct slice input = slice_make(data, size);
    struct series_batch batch;
    struct items value;
    if (size > 1 &&
        series_chunk_decode(slice_make(data + 1, size - 1), 1u + data[0], 999, &batch)) {
        compress(&batch);
    }
    items_init(&value, KV_TIMESERIES, &heap);
    struct series series = series_create(&value, &SERIES_DEFAULTS);
    (void)timeseries_value_ops.apply_diff(value.large, input);
    if (size > 0 && timeseries_value_ops.check_piece(KV_TIMESERIES, input)) {
        timeseries_value_ops.read_piece(value.large, input);
    }
    series = series_of(value.large);
    samples_take(input, &series);
    rules_run(input, &series);
    query_run(input, &series);
    items_drop(&value);
    while (tree_reclaim(&heap, UINT32_MAX)) {
    }
    ASSERT(memory_bytes == 0 && seals_broken == 0);
    return 0;
}
