/*
 * series_rdb.c — see series_rdb.h.
 */
#include "types/timeseries/series_rdb.h"

#include "base/assert.h"
#include "base/compare.h"
#include "storage/series/series_rules.h"
#include "storage/series/series_samples.h"
#include "types/timeseries/series_gorilla.h"

enum {
    ENCODING_PLAIN = 1,
    ENCODING_COMPRESSED = 2,
    PLAIN_SAMPLE_BYTES = 16,
    /* The number of samples in each chunk that we write, except the last. */
    WRITTEN_SAMPLES = 1024,
    /* What a sample is charged for the time that it takes to load, besides its memory.  The
     * smallest take two bits in RDB, and RESTORE must still admit them (RESTORE_GROWTH_MAX). */
    SAMPLE_CHARGE = 2,
    /* One step writes about this many samples at most, however little room they take. */
    STEP_SAMPLES = 64 * WRITTEN_SAMPLES,
};

/* The versions of the encoding that have changed its fields. */
enum { VERSION_SHORT_STATES = 7, VERSION_IGNORE = 8, VERSION_HAS_SAMPLES = 9 };

/* Returns the fields of an aggregator's state, a letter for each.  Capitals are doubles.
 *
 *   V value   O other   C, c count   e 1 if the count is 0   m is_mean   n 1 without a neighbour
 *   b begun   p previous   l the last sample's time   s, t the open bucket's start and end   0 zero
 */
static const char *state_fields(enum series_aggregator aggregator)
{
    static const char *const fields[SERIES_AGGREGATORS_END] = {
        [SERIES_MIN] = "VO",      [SERIES_MAX] = "VO",         [SERIES_RANGE] = "VO",
        [SERIES_SUM] = "V",       [SERIES_LAST] = "V",         [SERIES_FIRST] = "Ve",
        [SERIES_AVG] = "VCm",     [SERIES_TWA] = "VpOstblnc0", [SERIES_COUNT] = "C",
        [SERIES_COUNT_NAN] = "C", [SERIES_COUNT_ALL] = "C",    [SERIES_STD_P] = "VOc",
        [SERIES_STD_S] = "VOc",   [SERIES_VAR_P] = "VOc",      [SERIES_VAR_S] = "VOc",
    };
    ASSERT(aggregator >= SERIES_MIN && aggregator < SERIES_AGGREGATORS_END);
    return fields[aggregator];
}

/* ── reading ─────────────────────────────────────────────────────────────────────────────────── */

struct reading {
    struct rdb_reader *reader;
    unsigned version;
    struct series series;
    /* A scratch buffer into which a compressed string is decompressed. */
    struct buffer room;
    /* The samples that do not fill a chunk yet, and the earliest time that the next may have. */
    struct series_batch batch;
    uint64_t next_time;
};

static bool take_numbers(struct rdb_reader *reader, uint32_t count, uint64_t *out)
{
    for (uint32_t i = 0; i < count; i++) {
        if (!rdb_take_unsigned(reader, &out[i])) {
            return false;
        }
    }
    return true;
}

static bool take_name(struct reading *reading, size_t size_max, struct slice *out)
{
    struct rdb_reader *reader = reading->reader;
    if (!rdb_take_bytes(reader, &reading->room, out)) {
        return false;
    }
    reader->is_too_large |= out->size > size_max;
    return rdb_spend(reader, out->size + RDB_ITEM_BYTES);
}

/* The newest sample and the number of samples are ignored, since the chunks tell them. */
static bool read_settings(struct reading *reading)
{
    enum { RETENTION, CHUNK_SIZE, ENCODING, LAST_TIME, FIRST_FIELDS };
    enum { SAMPLES, POLICY, HAS_SOURCE, SECOND_FIELDS };
    struct rdb_reader *reader = reading->reader;
    struct series_settings settings = { 0 };
    uint64_t first[FIRST_FIELDS], second[SECOND_FIELDS];
    struct slice name;
    double last_value = 0;
    if (!take_name(reading, SIZE_MAX, &name) || !take_numbers(reader, FIRST_FIELDS, first) ||
        !rdb_take_double(reader, &last_value) || !take_numbers(reader, SECOND_FIELDS, second) ||
        (second[HAS_SOURCE] != 0 && !take_name(reading, KEY_BYTES_MAX, &name)) ||
        (reading->version >= VERSION_IGNORE &&
         (!rdb_take_unsigned(reader, &settings.ignored_ms) ||
          !rdb_take_double(reader, &settings.ignored_difference))) ||
        second[POLICY] > SERIES_KEEP_SUM) {
        return false;
    }
    settings.retention_ms = first[RETENTION];
    settings.is_uncompressed = (first[ENCODING] & ENCODING_PLAIN) != 0;
    /* Old versions of Redis took any chunk size, and left the policy open to mean their default. */
    settings.chunk_size =
        max_u64(min_u64(first[CHUNK_SIZE], SERIES_CHUNK_SIZE_MAX), SERIES_CHUNK_SIZE_MIN) / 8 * 8;
    settings.policy = second[POLICY] != 0 ? (enum series_policy)second[POLICY] : SERIES_BLOCK;
    if (!series_settings_are_valid(&settings)) {
        return false;
    }
    series_configure(&reading->series, &settings);
    series_set_source(&reading->series, second[HAS_SOURCE] != 0 ? &name : NULL);
    return true;
}

static bool read_labels(struct reading *reading)
{
    CLEANUP(buffer_free) struct buffer labels = { 0 };
    CLEANUP(buffer_free) struct buffer name = { 0 };
    uint64_t count = 0;
    bool is_good = rdb_take_unsigned(reading->reader, &count);
    for (struct slice text; is_good && count > 0; count--) {
        /* The name is copied, because the value may be decompressed into the same buffer. */
        name.size = 0;
        if (!take_name(reading, SERIES_LABELS_BYTES_MAX, &text)) {
            return false;
        }
        buffer_append_slice(&name, text);
        is_good = take_name(reading, SERIES_LABELS_BYTES_MAX, &text) &&
                  series_label_append(&labels, (struct series_label){ buffer_slice(&name), text });
        reading->reader->is_too_large |= labels.size > SERIES_LABELS_BYTES_MAX;
        is_good &= !reading->reader->is_too_large;
    }
    if (is_good) {
        series_set_labels(&reading->series, buffer_slice(&labels));
    }
    return is_good;
}

static bool read_state_field(struct rdb_reader *reader, char field, struct series_fold *fold)
{
    uint64_t number = 0;
    double count = 0;
    if (field == 'V' || field == 'O') {
        return rdb_take_double(reader, field == 'V' ? &fold->value : &fold->other);
    }
    if (field == 'C') {
        bool is_count = rdb_take_double(reader, &count) && count >= 0 && count < 0x1p63;
        fold->count = is_count ? (uint64_t)count : 0;
        return is_count;
    }
    bool is_read = rdb_take_unsigned(reader, &number);
    if (field == 'c' || field == 'e') {
        fold->count = field == 'c' ? number : number == 0;
    } else if (field == 'm') {
        fold->is_mean = number != 0;
    } else if (field == 'n') {
        fold->has_neighbour = number == 0;
    } else if (field == 'b') {
        fold->begun = number;
    } else if (field == 'p') {
        fold->previous = number;
    }
    return is_read;
}

static bool read_rule(struct reading *reading)
{
    enum { DURATION, ALIGNMENT, AGGREGATOR, OPEN, HAS_SAMPLES, FIELDS };
    uint64_t fields[FIELDS] = { [HAS_SAMPLES] = 1 };
    struct series_rule rule = { 0 };
    if (!take_name(reading, KEY_BYTES_MAX, &rule.destination) ||
        !take_numbers(reading->reader,
                      reading->version < VERSION_HAS_SAMPLES ? HAS_SAMPLES : FIELDS, fields)) {
        return false;
    }
    rule.duration = fields[DURATION];
    rule.alignment = fields[ALIGNMENT];
    rule.open = fields[OPEN];
    rule.fold.aggregator =
        (enum series_aggregator)min_u64(fields[AGGREGATOR], SERIES_AGGREGATORS_END);
    rule.fold.count = fields[HAS_SAMPLES] != 0 && rule.open != SERIES_NO_BUCKET;
    if (!series_rule_is_valid(&rule) || !rdb_spend(reading->reader, RDB_ITEM_BYTES)) {
        return false;
    }
    for (const char *field = state_fields(rule.fold.aggregator); *field != '\0'; field++) {
        if (!read_state_field(reading->reader, *field, &rule.fold)) {
            return false;
        }
    }
    /* In older versions an unused flag follows a state that has only one field. */
    if (reading->version < VERSION_SHORT_STATES && state_fields(rule.fold.aggregator)[1] == '\0' &&
        !read_state_field(reading->reader, '0', &rule.fold)) {
        return false;
    }
    if (rule.fold.has_neighbour && rule.fold.count == 0) {
        /* Redis notes where the area begins only at the bucket's first number. */
        rule.fold.begun = rule.open;
    }
    series_rule_put(&reading->series, &rule);
    return true;
}

static bool batch_store(struct reading *reading)
{
    const struct tree *rows = &reading->series.large->ranked;
    uint64_t before = tree_bytes(rows), count = reading->batch.count;
    if (count > 0) {
        series_append_chunk(&reading->series, &reading->batch);
    }
    reading->batch.count = 0;
    return rdb_spend(reading->reader, tree_bytes(rows) - before + count * SAMPLE_CHARGE);
}

static bool sample_store(struct reading *reading, uint64_t time, uint64_t bits)
{
    struct series_batch *batch = &reading->batch;
    if (time < reading->next_time || time > SERIES_TIME_MAX) {
        return false;
    }
    reading->next_time = time + 1;
    batch->times[batch->count] = time;
    batch->values[batch->count++] = series_value_of(bits);
    return batch->count < SERIES_CHUNK_SAMPLES || batch_store(reading);
}

static bool read_plain_chunk(struct reading *reading)
{
    enum { FIRST_TIME, SAMPLES, SIZE, FIELDS };
    uint64_t fields[FIELDS];
    struct slice data;
    bool is_good = take_numbers(reading->reader, FIELDS, fields) &&
                   rdb_take_bytes(reading->reader, &reading->room, &data) &&
                   data.size == fields[SIZE] && fields[SAMPLES] <= data.size / PLAIN_SAMPLE_BYTES;
    for (uint64_t i = 0; is_good && i < fields[SAMPLES]; i++) {
        const char *at = data.data + i * PLAIN_SAMPLE_BYTES;
        is_good = sample_store(reading, load_u64(at), load_u64(at + sizeof(uint64_t)));
    }
    return is_good;
}

static bool read_compressed_chunk(struct reading *reading)
{
    enum { SIZE, SAMPLES, BITS, FIRST_VALUE, FIRST_TIME, LAST_TIME, FIELDS = 10 };
    uint64_t fields[FIELDS];
    struct slice data;
    if (!take_numbers(reading->reader, FIELDS, fields) ||
        !rdb_take_bytes(reading->reader, &reading->room, &data)) {
        return false;
    }
    struct gorilla state = gorilla_begin(fields[FIRST_TIME], fields[FIRST_VALUE]);
    for (uint64_t i = 0; i < fields[SAMPLES]; i++) {
        if ((i > 0 && !gorilla_read(&state, data)) ||
            !sample_store(reading, state.time, state.value)) {
            return false;
        }
    }
    return fields[SAMPLES] == 0 || (state.bits == fields[BITS] && state.time == fields[LAST_TIME]);
}

bool series_rdb_read(struct rdb_reader *reader, struct rdb_form form, struct items *value)
{
    struct reading reading = { .reader = reader,
                               .version = rdb_module_version(form.module),
                               .series = series_create(value, &SERIES_DEFAULTS) };
    uint64_t rules = 0, chunks = 0;
    bool is_good =
        read_settings(&reading) && read_labels(&reading) && rdb_take_unsigned(reader, &rules);
    for (uint64_t i = 0; is_good && i < rules; i++) {
        reader->is_too_large |= i == SERIES_RULES_MAX;
        is_good = read_rule(&reading);
    }
    is_good = is_good && rdb_take_unsigned(reader, &chunks);
    for (uint64_t i = 0; is_good && i < chunks; i++) {
        is_good = reading.series.settings.is_uncompressed ? read_plain_chunk(&reading)
                                                          : read_compressed_chunk(&reading);
    }
    is_good = is_good && batch_store(&reading);
    series_drop_expired(&reading.series);
    series_store_head(&reading.series);
    buffer_free(&reading.room);
    return is_good;
}

/* ── writing ─────────────────────────────────────────────────────────────────────────────────── */

static void put_bytes(struct buffer *out, struct slice bytes)
{
    rdb_put_bytes_head(out, bytes.size);
    buffer_append_slice(out, bytes);
}

static void put_numbers(struct buffer *out, size_t count, const uint64_t *numbers)
{
    for (size_t i = 0; i < count; i++) {
        rdb_put_unsigned(out, numbers[i]);
    }
}

static uint64_t state_number(const struct series_rule *rule, char field)
{
    const struct series_fold *fold = &rule->fold;
    bool is_open = rule->open != SERIES_NO_BUCKET;
    switch (field) {
    case 'c':
        return fold->count;
    case 'e':
        return fold->count == 0;
    case 'm':
        return fold->is_mean;
    case 'n':
        return !fold->has_neighbour;
    case 'b':
        return fold->begun;
    case 'p':
        return fold->previous;
    case 'l':
        return fold->count > 0 ? fold->previous : 0;
    case 's':
        return is_open ? rule->open : 0;
    case 't':
        return is_open ? series_bucket_of(rule->open, rule->duration, rule->alignment).end : 0;
    default:
        return 0;
    }
}

static void write_rule(struct buffer *out, const struct series_rule *rule)
{
    const struct series_fold *fold = &rule->fold;
    const uint64_t fields[] = { rule->duration, rule->alignment, fold->aggregator, rule->open,
                                fold->count > 0 };
    put_bytes(out, rule->destination);
    put_numbers(out, ARRAY_COUNT(fields), fields);
    for (const char *field = state_fields(fold->aggregator); *field != '\0'; field++) {
        if (*field == 'V' || *field == 'O') {
            rdb_put_double(out, *field == 'V' ? fold->value : fold->other);
        } else if (*field == 'C') {
            rdb_put_double(out, (double)fold->count);
        } else {
            rdb_put_unsigned(out, state_number(rule, *field));
        }
    }
}

/* Redis needs one chunk even in a series without samples. */
static uint64_t chunks_of(const struct series *series)
{
    return max_u64((series_count(series) + WRITTEN_SAMPLES - 1) / WRITTEN_SAMPLES, 1);
}

static void write_head(struct buffer *out, const struct series *series, struct slice own_name)
{
    const struct series_settings *settings = &series->settings;
    struct series_sample last;
    struct series_rule rule;
    struct slice source;
    bool has_source = series_source(series, &source);
    rdb_put_module(out, RDB_MODULE_TIMESERIES);
    put_bytes(out, own_name);
    rdb_put_unsigned(out, settings->retention_ms);
    rdb_put_unsigned(out, settings->chunk_size);
    rdb_put_unsigned(out, settings->is_uncompressed ? ENCODING_PLAIN : ENCODING_COMPRESSED);
    rdb_put_unsigned(out, series->newest);
    rdb_put_double(out, series_last(series, &last) ? last.value : 0);
    rdb_put_unsigned(out, series_count(series));
    rdb_put_unsigned(out, settings->policy);
    rdb_put_unsigned(out, has_source);
    if (has_source) {
        put_bytes(out, source);
    }
    rdb_put_unsigned(out, settings->ignored_ms);
    rdb_put_double(out, settings->ignored_difference);
    struct wire labels = wire_of(series_labels(series));
    rdb_put_unsigned(out, series_labels_count(labels.left));
    for (struct series_label label; series_label_next(&labels, &label);) {
        put_bytes(out, label.name);
        put_bytes(out, label.value);
    }
    rdb_put_unsigned(out, series_rules_count(series));
    for (uint32_t i = 0; series_rule_at(series, i, &rule); i++) {
        write_rule(out, &rule);
    }
    rdb_put_unsigned(out, chunks_of(series));
}

/* Writes a chunk of the cursor's next samples, and returns the time after the last.  `data` is a
 * scratch buffer. */
static uint64_t write_chunk(struct buffer *out, struct series_cursor *cursor, bool is_plain,
                            struct buffer *data)
{
    struct series_sample first = { 0 }, sample = { 0 };
    struct gorilla state = gorilla_begin(0, 0);
    uint64_t count = 0;
    data->size = 0;
    for (; count < WRITTEN_SAMPLES && series_cursor_next(cursor, &sample); count++) {
        first = count == 0 ? sample : first;
        if (is_plain) {
            const uint64_t pair[] = { sample.time, series_bits_of(sample.value) };
            buffer_append(data, pair, sizeof(pair));
        } else if (count == 0) {
            state = gorilla_begin(sample.time, series_bits_of(sample.value));
        } else {
            gorilla_write(&state, sample, data);
        }
    }
    if (data->size == 0) {
        /* Redis refuses empty data, and puts the first sample into the last chunk unasked. */
        buffer_append(data, (char[SERIES_CHUNK_SIZE_MIN]){ 0 }, SERIES_CHUNK_SIZE_MIN);
    }
    const uint64_t plain[] = { first.time, count, data->size };
    const uint64_t compressed[] = { data->size,     count,
                                    state.bits,     series_bits_of(first.value),
                                    first.time,     state.time,
                                    state.distance, state.value,
                                    state.leading,  state.trailing };
    put_numbers(out, is_plain ? ARRAY_COUNT(plain) : ARRAY_COUNT(compressed),
                is_plain ? plain : compressed);
    put_bytes(out, buffer_slice(data));
    return count > 0 ? sample.time + 1 : UINT64_MAX;
}

/* The cursor is the time from which samples are still to be written. */
uint64_t series_rdb_write(struct buffer *out, const struct items *value, uint64_t cursor,
                          size_t bytes, const struct rdb_dialect *dialect)
{
    /* All dialects that have the type read the same encoding. */
    (void)dialect;
    CLEANUP(buffer_free) struct buffer data = { 0 };
    struct series series = series_of(value->large);
    struct series_cursor samples;
    size_t begin = out->size;
    if (cursor == 0) {
        write_head(out, &series, value->name);
    }
    series_cursor_begin(&samples, &series, cursor, SERIES_TIME_MAX, /* is_reverse= */ false);
    uint32_t written = 0;
    do {
        cursor = write_chunk(out, &samples, series.settings.is_uncompressed, &data);
        written += WRITTEN_SAMPLES;
    } while (cursor <= series.newest && out->size - begin < bytes && written < STEP_SAMPLES);
    return cursor <= series.newest ? cursor : 0;
}

/* A compressed sample takes up to 18 bytes, and a plain one 16.  So DUMP also bounds its time. */
uint64_t series_rdb_bytes(const struct items *value)
{
    enum { SAMPLE_BYTES_MAX = 19, ROW_BYTES_MAX = 256, TAG_TIMES = 2 };
    struct series series = series_of(value->large);
    const struct tree *others = &value->large->members;
    return series_count(&series) * SAMPLE_BYTES_MAX + tree_bytes(others) * TAG_TIMES +
           tree_count(others) * ROW_BYTES_MAX + value->name.size;
}
