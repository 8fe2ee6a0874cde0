/*
 * sampling_test.c — what is chosen at random is chosen evenly, and what is answered in an order of
 * its own is whole.
 */
#include "test.h"

#include "test_lines.h"

#include <stdlib.h>

enum { NAMES_MAX = 4000 };

/* Draws names like k17; they should be `count` different ones, all about as often.  Chi-squared is
 * below twice its mean, and far above that when only a few names are favoured. */
static void check_even(struct test_db *db, const char *line, uint32_t count, uint32_t each)
{
    uint32_t drawn[NAMES_MAX] = { 0 };
    for (uint32_t i = 0; i < count * each; i++) {
        const char *name = strchr(say(db, "%s", line), 'k');
        unsigned long number = name == NULL ? count : strtoul(name + 1, NULL, 10);
        CHECK(number < count);
        drawn[number % NAMES_MAX] += 1;
    }
    double chi_squared = 0;
    for (uint32_t i = 0; i < count; i++) {
        double off = (double)drawn[i] - each;
        chi_squared += off * off / each;
    }
    CHECK(chi_squared < 2 * count + 10);
}

TEST(randomkey_is_even)
{
    static const uint32_t counts[] = { 1, 5, 100, NAMES_MAX };
    for (size_t i = 0; i < 2 * ARRAY_COUNT(counts); i++) {
        struct test_db db;
        const char *tag = i % 2 == 0 ? "" : "{t}";
        test_db_init(&db);
        for (uint32_t n = 0; n < counts[i / 2]; n++) {
            (void)say(&db, "SET %sk%u v", tag, n);
            (void)say(&db, "SET %sgone%u v PX 1", tag, n);
        }
        db.now_ms += 1;
        /* Partitions are chosen by their keys, the expired ones among them. */
        for (uint32_t n = 0; i % 2 == 0 && n < counts[i / 2]; n++) {
            (void)say(&db, "DEL gone%u", n);
        }
        check_even(&db, "RANDOMKEY", counts[i / 2], counts[i / 2] > 100 ? 20 : 200);
        test_db_deinit(&db);
    }
}

/* Of the fields that are left, some expire later and some never. */
TEST(a_hash_whose_fields_have_nearly_all_expired)
{
    enum { DUE = 20000 };
    static const uint32_t counts[][2] = { { 1, 0 }, { 0, 1 }, { 60, 0 }, { 70, 30 } };
    for (size_t i = 0; i < ARRAY_COUNT(counts); i++) {
        struct test_db db;
        uint32_t live = counts[i][0] + counts[i][1];
        test_db_init(&db);
        for (uint32_t n = 0; n < live; n++) {
            (void)say(&db, "HSETEX h %s FIELDS 1 k%u v", n < counts[i][0] ? "" : "EX 9", n);
        }
        (void)say(&db, "HSETEX h PX 1 FIELDS 1 due v");
        (void)say(&db, "HDEL h due");
        struct buffer all = { 0 };
        buffer_printf(&all, "%s%c", say(&db, "HGETALL h"), 0);
        for (uint32_t n = 0; n < DUE; n++) {
            (void)say(&db, "HSETEX h PX 1 FIELDS 1 due%u v", n);
        }
        db.now_ms += 1;
        check_even(&db, "HRANDFIELD h", live, 100);
        CHECK(is(say(&db, "HGETALL h"), all.data));
        buffer_free(&all);
        test_db_deinit(&db);
    }
}

TEST(integers_are_in_order_up_to_512)
{
    struct test_db db;
    struct buffer expected = { 0 };
    test_db_init(&db);
    buffer_printf(&expected, "*512");
    for (int n = 0; n < 512; n++) {
        (void)say(&db, "SADD s %d", n * 37 % 512 - 200);
        buffer_printf(&expected, " $%d %d", snprintf(NULL, 0, "%d", n - 200), n - 200);
    }
    buffer_append_byte(&expected, '\0');
    CHECK(is(say(&db, "SMEMBERS s"), expected.data));
    CHECK(is(say(&db, "SSCAN s 0") + strlen("*2 $1 0 "), expected.data));
    CHECK(is(say(&db, "SADD s 1000"), ":1"));
    CHECK(strncmp(say(&db, "SMEMBERS s"), "*513 ", 5) == 0);
    buffer_free(&expected);
    test_db_deinit(&db);
}

TEST_MAIN
