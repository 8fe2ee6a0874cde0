/*
 * series_test.c — the samples of a time series against an array, and what its diffs and chunks
 * carry.  tests/e2e/commands/test_timeseries.py has the commands.
 */
#include "storage/series/series_samples.h"

#include "base/prng.h"
#include "test.h"

enum { TIMES = 4000 };

static uint64_t memory_bytes;
static struct tree_heap heap = { .memory_bytes = &memory_bytes };

struct model {
    bool has[TIMES];
    double values[TIMES];
    uint64_t newest, retention_ms;
};

static void model_trim(struct model *model)
{
    model->newest = TIMES - 1;
    while (model->newest > 0 && !model->has[model->newest]) {
        model->newest -= 1;
    }
    for (uint64_t at = 0; model->retention_ms > 0 && at + model->retention_ms < model->newest;) {
        model->has[at++] = false;
    }
}

static void check_same(const struct series *series, const struct model *model)
{
    struct series_cursor cursor;
    struct series_sample sample = { 0 };
    uint64_t count = 0;
    series_cursor_begin(&cursor, series, 0, SERIES_TIME_MAX, /* is_reverse= */ false);
    for (uint64_t at = 0; at < TIMES; at++) {
        if (model->has[at]) {
            CHECK(series_cursor_next(&cursor, &sample));
            CHECK_EQ(sample.time, at);
            CHECK_EQ(load_u64(&sample.value), series_bits_of(model->values[at]));
            count += 1;
        }
    }
    CHECK(!series_cursor_next(&cursor, &sample));
    CHECK_EQ(series_count(series), count);
}

static double value_draw(struct prng *prng, uint64_t kind)
{
    if (kind == 0 || (kind == 1 && prng_chance(prng, 1, 20))) {
        return series_value_of(prng_next(prng));
    }
    return kind == 2 ? (double)prng_below(prng, 9999) / 100 : prng_chance(prng, 1, 50) ? -0.0 : 0;
}

static void change_both(struct prng *prng, uint64_t kind, struct series *series,
                        struct model *model)
{
    uint64_t choice = prng_below(prng, 200), time = prng_below(prng, model->newest + 1);
    if (choice == 0) {
        struct series_settings settings = series->settings;
        settings.retention_ms = model->retention_ms = prng_below(prng, 3) * 300;
        series_configure(series, &settings);
    } else if (choice < 4) {
        uint64_t from = choice == 1 ? model->newest : time, to = from + prng_below(prng, 90);
        uint64_t count = 0;
        for (uint64_t at = from; at <= to && at < TIMES; at++) {
            count += model->has[at];
            model->has[at] = false;
        }
        CHECK_EQ(series_delete(series, from, to), count);
    } else {
        struct series_sample sample = { time, value_draw(prng, kind) };
        sample.time = choice < 40 ? time : (model->newest + 1 + choice % 2) % TIMES;
        bool is_old = model->retention_ms > 0 && sample.time + model->retention_ms < model->newest;
        bool is_new = !is_old && !model->has[sample.time];
        CHECK((series_add(series, sample, SERIES_BLOCK) <= SERIES_UPSERTED) == is_new);
        model->has[sample.time] |= is_new;
        model->values[sample.time] = is_new ? sample.value : model->values[sample.time];
    }
    model_trim(model);
}

TEST(samples_are_those_of_an_array_also_through_diffs)
{
    for (uint64_t seed = 0; seed < 8; seed++) {
        struct prng prng;
        struct model model = { 0 };
        struct items value;
        struct buffer diff = { 0 };
        prng_init(&prng, seed);
        items_init(&value, KV_TIMESERIES, &heap);
        struct series series = series_create(&value, &SERIES_DEFAULTS);
        for (uint32_t round = 0; round < 100; round++) {
            struct items_large *copy = items_large_copy(value.large, &heap);
            for (uint32_t i = 0; i < 25; i++) {
                change_both(&prng, seed % 4, &series, &model);
            }
            check_same(&series, &model);
            diff.size = 0;
            CHECK(timeseries_value_ops.diff(copy, value.large, SIZE_MAX, NULL, &diff));
            CHECK(timeseries_value_ops.apply_diff(copy, buffer_slice(&diff)));
            struct series replica = series_of(copy);
            check_same(&replica, &model);
            items_large_unref(copy);
        }
        buffer_free(&diff);
        items_drop(&value);
    }
    while (tree_reclaim(&heap, UINT32_MAX)) {
    }
    CHECK_EQ(memory_bytes, 0);
}

TEST_MAIN
