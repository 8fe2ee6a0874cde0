/*
 * combining_test.c — what commands make of whole values, at sizes that the spec tables do not
 * reach, against arrays and against commands that take one member at a time.
 */
#include "test.h"

#include "base/endian.h"
#include "base/prng.h"
#include "test_lines.h"

enum { NUMBERS = 700, TEXT_MAX = 400 };

static const uint32_t sizes[] = { 0, 3, 20, 100, 127, 128, 129, 300, 512, NUMBERS };

/* Ascending: a few next to each other, and some from the whole range. */
static int64_t number_of(uint32_t at, bool is_wide)
{
    return is_wide && at == 0             ? INT64_MIN
           : is_wide && at == NUMBERS - 1 ? INT64_MAX
                                          : ((int64_t)at - 200) * (at > 600 ? 1000003 : 1);
}

static void choose(struct prng *prng, bool is_in[NUMBERS])
{
    uint32_t left = sizes[prng_below(prng, ARRAY_COUNT(sizes))];
    for (uint32_t i = 0; i < NUMBERS; i++) {
        is_in[i] = prng_below(prng, NUMBERS - i) < left;
        left -= is_in[i];
    }
}

static void check_integers(struct test_db *db, bool is_in[2][NUMBERS], bool is_wide)
{
    static const char *const names[] = { "sinter", "sunion", "sdiff" };
    for (uint32_t kind = 0; kind < ARRAY_COUNT(names); kind++) {
        struct buffer expected = { 0 };
        uint32_t count = 0;
        for (uint32_t i = 0; i < NUMBERS; i++) {
            bool a = is_in[0][i], b = is_in[1][i];
            char text[TEXT_MAX];
            if (kind == 0 ? a && b : kind == 1 ? a || b : a && !b) {
                int size = sprintf(text, "%" PRId64, number_of(i, is_wide));
                buffer_printf(&expected, " $%d %s", size, text);
                count += 1;
            }
        }
        buffer_append_byte(&expected, '\0');
        char *rest = NULL;
        CHECK_EQ(strtoul(say(db, "%s a b", names[kind]) + 1, &rest, 10), count);
        CHECK(count > 512 || is(rest, expected.data));
        CHECK(kind != 0 || strtoul(say(db, "sintercard 2 a b") + 1, NULL, 10) == count);
        buffer_free(&expected);
    }
}

TEST(sets_of_integers_are_combined_in_order)
{
    struct prng prng;
    prng_init(&prng, 1);
    for (uint32_t round = 0; round < 80; round++) {
        struct test_db db;
        bool is_in[2][NUMBERS];
        test_db_init(&db);
        for (uint32_t set = 0; set < 2; set++) {
            choose(&prng, is_in[set]);
            for (uint32_t i = 0; i < NUMBERS; i++) {
                uint32_t at = i * 333 % NUMBERS;
                if (is_in[set][at]) {
                    (void)say(&db, "sadd %c %" PRId64, "ab"[set], number_of(at, round % 2 == 0));
                }
            }
        }
        check_integers(&db, is_in, round % 2 == 0);
        test_db_deinit(&db);
    }
}

/* The same items in the same order, and both are packed or neither is. */
static void check_same(struct test_db *db, const char *one_key, const char *other_key)
{
    struct items both[2];
    struct items_walk walks[2];
    for (uint32_t i = 0; i < 2; i++) {
        struct slice key = slice_from(i == 0 ? one_key : other_key);
        const struct kv *kv = db->keyspace.partitions[keyspace_partition(&db->keyspace, key)];
        const struct kv_entry *entry = kv_peek(kv, key, kv_hash(kv, key));
        entry != NULL ? items_of(&both[i], entry) : items_init(&both[i], KV_SET, NULL);
        items_walk_begin(&walks[i], &both[i], 0);
    }
    CHECK_EQ(items_count(&both[0]), items_count(&both[1]));
    CHECK_EQ(both[0].large == NULL, both[1].large == NULL);
    for (struct item one, other; items_next(&walks[0], &one) && items_next(&walks[1], &other);) {
        CHECK(slice_equal(one.member, other.member));
        CHECK(items_find(&both[0], other.member, &one));
        CHECK(load_u64(&one.score) == load_u64(&other.score));
    }
}

/* Into "set" and "sorted".  Some members are long, and some collections too long to be packed. */
static void fill(struct test_db *db, struct prng *prng, uint32_t count, int width)
{
    for (uint32_t i = 0; i < count; i++) {
        char member[TEXT_MAX];
        char scores[2][TEXT_MAX];
        int score = (int)prng_below(prng, 9) - 4;
        (void)sprintf(member, "%0*u", prng_chance(prng, 1, 400) ? 300 : width, i);
        (void)sprintf(scores[0], "%d", score);
        (void)sprintf(scores[1], "%d", -2 * score);
        test_db_run(db, 3,
                    (struct slice[]){ slice_from("sadd"), slice_from("set"), slice_from(member) });
        for (uint32_t key = 0; key < 2; key++) {
            test_db_run(db, 4,
                        (struct slice[]){ slice_from("zadd"),
                                          slice_from(key == 0 ? "sorted" : "weighted"),
                                          slice_from(scores[key]), slice_from(member) });
        }
    }
}

TEST(a_stored_result_is_as_if_its_members_were_added)
{
    struct prng prng;
    prng_init(&prng, 2);
    for (uint32_t round = 0; round <= 8 * ARRAY_COUNT(sizes); round++) {
        struct test_db db;
        test_db_init(&db);
        if (round < 8 * ARRAY_COUNT(sizes)) {
            fill(&db, &prng, sizes[round / 8], round % 4 < 2 ? 1 : 30);
        } else {
            fill(&db, &prng, 15000, 300); /* more than a bulk takes */
        }
        db.is_effects_always = round % 2 == 0;
        (void)say(&db, "sunionstore {set}1 set");
        check_same(&db, "{set}1", "set");
        (void)say(&db, "zrangestore {sorted}1 sorted 0 -1");
        check_same(&db, "{sorted}1", "sorted");
        (void)say(&db, "zinterstore {sorted}2 2 sorted {sorted}1 weights -1 -1");
        check_same(&db, "{sorted}2", "weighted");
        test_db_deinit(&db);
    }
}

TEST(bits_of_a_long_text_are_counted)
{
    enum { BITS = 8 * 50000 };
    static char text[BITS / 8];
    static uint32_t before[BITS + 1];
    struct test_db db;
    struct prng prng;
    prng_init(&prng, 3);
    for (uint32_t i = 0; i < BITS; i++) {
        bool is_set = prng_chance(&prng, 7, 8);
        text[i / 8] = (char)(text[i / 8] | is_set << (7 - i % 8));
        before[i + 1] = before[i] + is_set;
    }
    test_db_init(&db);
    test_db_run(&db, 3,
                (struct slice[]){ slice_from("set"), slice_from("k"), { text, sizeof(text) } });
    for (uint32_t round = 0; round < 300; round++) {
        uint32_t first = (uint32_t)prng_below(&prng, BITS);
        uint32_t last = first + (uint32_t)prng_below(&prng, BITS - first);
        CHECK_EQ(strtoul(say(&db, "bitcount k %u %u bit", first, last) + 1, NULL, 10),
                 before[last + 1] - before[first]);
    }
    test_db_deinit(&db);
}

TEST_MAIN
