/*
 * duration_test.c — durations as people write them.
 */
#include "base/compiler.h"
#include "base/duration.h"
#include "test.h"

TEST(units_and_decimals)
{
    static const struct {
        const char *text;
        uint64_t ms;
    } rows[] = {
        { "0", 0 },        { "30", 30000 },   { "0.25", 250 },     { "2000us", 2 },
        { "500ms", 500 },  { "1.5s", 1500 },  { "1m", 60000 },     { "1M", 60000 },
        { "0.5m", 30000 }, { "2h", 7200000 }, { "7d", 604800000 },
    };
    for (size_t i = 0; i < ARRAY_COUNT(rows); i++) {
        uint64_t ms = 1;
        CHECK(duration_parse(slice_from(rows[i].text), DURATION_S, DURATION_MS, &ms));
        CHECK_EQ(ms, rows[i].ms);
    }
}

TEST(nothing_is_rounded_or_guessed)
{
    static const char *const texts[] = {
        "",      "s",     "-1s",    "1.s", ".5s",        "1 s",           "1x",
        "1m30s", "1.5ms", "1500us", "1e3", "1.0000001s", "999999999999d", "99999999999999999999",
    };
    for (size_t i = 0; i < ARRAY_COUNT(texts); i++) {
        uint64_t ms = 1;
        CHECK(!duration_parse(slice_from(texts[i]), DURATION_S, DURATION_MS, &ms));
        CHECK_EQ(ms, 1);
    }
}

TEST_MAIN
