/*
 * transaction_test.c — EXEC against the same commands one by one: same answers, same keys left.
 *
 * Once as an entry of the log, once by effects (as on a lone node over several partitions).
 */
#include "test.h"

#include "base/prng.h"
#include "base/text.h"
#include "db/effect_internal.h"
#include "test_db.h"

#include <stdio.h>

enum { CALLS_MAX = 12, WORDS_MAX = 12, KEYS = 6, ROUNDS = 4000 };

struct typed {
    char text[128];
    struct slice words[WORDS_MAX];
    uint32_t count;
};

static void split(struct typed *typed)
{
    typed->count = 0;
    typed->words[0] = slice_from("");
    for (const char *at = typed->text; *at != '\0'; at += *at == ' ') {
        size_t size = strcspn(at, " ");
        typed->words[typed->count++] = slice_make(at, size);
        at += size;
    }
}

static void type_random(struct prng *prng, struct typed *typed, bool may_clear)
{
    static const char *const forms[] = {
        "SET k%u %u",         "GET k%u",           "INCR k%u",          "APPEND k%u %u",
        "DEL k%u k%u",        "RENAME k%u k%u",    "EXPIRE k%u %u",     "PTTL k%u",
        "MSETNX k%u 1 k%u 2", "MGET k%u k%u",      "PERSIST k%u",       "SET k%u x EX %u",
        "COPY k%u k%u",       "GETDEL k%u",        "SETRANGE k%u 3 %u", "OBJECT ENCODING k%u",
        "EXISTS k%u k%u",     "SET k%u 1 EX zero", "PEXPIREAT k%u %u",  "SET k%u %u IFVERSION 0",
        "SET k%u 1 IFNE %u",  "DELEX k%u IFEQ %u", "DIGEST k%u",        "ZADD k%u %u 3 2 5",
        "ZINCRBY k%u %u 3",   "ZPOPMAX k%u",       "GEOADD k%u 1 %u 4", "ZMPOP 2 k%u k%u MIN",
        "SORT k%u STORE k%u", "SORT k%u GET k*",   "FLUSHALL",
    };
    uint64_t form = prng_below(prng, ARRAY_COUNT(forms) - (may_clear ? 0 : 1));
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wformat-nonliteral"
#pragma GCC diagnostic ignored "-Wformat-extra-args"
    (void)snprintf(typed->text, sizeof(typed->text), forms[form], (unsigned)prng_below(prng, KEYS),
                   (unsigned)prng_below(prng, KEYS));
#pragma GCC diagnostic pop
    split(typed);
}

/* Everything a client can see, in an order that both have. */
static void describe(struct test_db *db, struct buffer *out)
{
    for (unsigned i = 0; i < KEYS; i++) {
        struct typed typed;
        static const char *const looks[] = { "GET k%u", "PTTL k%u", "OBJECT ENCODING k%u",
                                             "ZRANGE k%u 0 -1 WITHSCORES" };
        for (size_t k = 0; k < ARRAY_COUNT(looks); k++) {
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wformat-nonliteral"
            (void)snprintf(typed.text, sizeof(typed.text), looks[k], i);
#pragma GCC diagnostic pop
            split(&typed);
            test_db_run(db, typed.count, typed.words);
            buffer_append_slice(out, buffer_slice(&db->out));
        }
    }
}

static void compare(uint64_t seed, bool by_effects)
{
    struct prng prng;
    struct test_db together, alone;
    prng_init(&prng, seed);
    test_db_init(&together);
    test_db_init(&alone);
    together.is_effects_always = by_effects;
    for (uint32_t round = 0; round < ROUNDS; round++) {
        struct typed typed[CALLS_MAX];
        struct slice argv[1 + CALLS_MAX * (1 + WORDS_MAX)] = { slice_from("exec") };
        char counts[CALLS_MAX][4];
        uint32_t argc = 1;
        uint32_t calls = (uint32_t)prng_below(&prng, CALLS_MAX);
        struct buffer expected = { 0 }, got = { 0 };
        buffer_printf(&expected, "*%u\r\n", calls);
        for (uint32_t i = 0; i < calls; i++) {
            type_random(&prng, &typed[i], by_effects);
            test_db_run(&alone, typed[i].count, typed[i].words);
            buffer_append_slice(&expected, buffer_slice(&alone.out));
            (void)snprintf(counts[i], sizeof(counts[i]), "%u", typed[i].count);
            argv[argc++] = slice_from(counts[i]);
            for (uint32_t k = 0; k < typed[i].count; k++) {
                argv[argc++] = typed[i].words[k];
            }
        }
        test_db_run(&together, argc, argv);
        buffer_append_slice(&got, buffer_slice(&together.out));
        describe(&alone, &expected);
        describe(&together, &got);
        if (!slice_equal(buffer_slice(&expected), buffer_slice(&got))) {
            printf("expected\n%.*s\ngot\n%.*s\n", (int)expected.size, expected.data, (int)got.size,
                   got.data);
            test_fail(__FILE__, __LINE__, "answers or keys differ");
        }
        buffer_free(&expected);
        buffer_free(&got);
        together.now_ms = alone.now_ms += prng_below(&prng, 3000);
    }
    test_db_deinit(&together);
    test_db_deinit(&alone);
}

TEST(exec_answers_and_does_what_its_commands_do)
{
    compare(1, /* by_effects= */ false);
}

TEST(exec_over_several_partitions_too)
{
    compare(2, /* by_effects= */ true);
}

static void run(struct test_db *db, const char *line, const char *expected)
{
    struct typed typed;
    (void)snprintf(typed.text, sizeof(typed.text), "%s", line);
    split(&typed);
    test_db_run(db, typed.count, typed.words);
    if (!slice_equal(buffer_slice(&db->out), slice_from(expected))) {
        test_fail(__FILE__, __LINE__, line);
    }
}

static int version_of(struct test_db *db, const char *key)
{
    struct slice words[] = { slice_from("watch"), slice_from(key) };
    int64_t version = -1;
    test_db_run(db, 2, words);
    CHECK(db->out.size > 7); /* *1, :version */
    CHECK(text_to_i64(slice_make(db->out.data + 5, db->out.size - 7), &version));
    return (int)version;
}

/* `line` with the version of `a` in place of %d. */
static void run_with(struct test_db *db, int version, const char *line, const char *expected)
{
    char text[128];
    const char *at = strstr(line, "%d");
    (void)snprintf(text, sizeof(text), "%.*s%d%s", (int)(at - line), line, version, at + 2);
    run(db, text, expected);
}

/* A condition is a version: what the key's value says does not matter. */
static void check_conditions(bool by_effects)
{
    struct test_db db;
    test_db_init(&db);
    db.is_effects_always = by_effects;
    run(&db, "SET a 1", "+OK\r\n");
    int version = version_of(&db, "a");
    run_with(&db, version, "EXEC 5 WATCH a %d b 0 2 INCR a", "*1\r\n:2\r\n");
    run_with(&db, version, "EXEC 2 INCR a 3 WATCH a %d", "*-1\r\n"); /* wherever it stands */
    version = version_of(&db, "a");
    run(&db, "PEXPIREAT a 1700000000100", ":1\r\n");
    run_with(&db, version, "EXEC 3 WATCH a %d 2 GET a", "*-1\r\n");
    version = version_of(&db, "a");
    run_with(&db, version, "EXEC 3 WATCH a %d 2 GET a", "*1\r\n$1\r\n2\r\n");
    db.now_ms += 200; /* expired, and still in memory */
    run_with(&db, version, "EXEC 3 WATCH a %d 2 GET a", "*-1\r\n");
    run(&db, "EXEC 3 WATCH a 0 3 SET a 1", "*1\r\n+OK\r\n");
    version = version_of(&db, "a");
    run(&db, "DEL a", ":1\r\n");
    run(&db, "SET a 1", "+OK\r\n"); /* the same value, another version */
    run_with(&db, version, "EXEC 3 WATCH a %d 3 SET a 9", "*-1\r\n");
    run(&db, "GET a", "$1\r\n1\r\n");
    test_db_deinit(&db);
}

TEST(watched_keys_are_compared_by_version)
{
    check_conditions(/* by_effects= */ false);
    check_conditions(/* by_effects= */ true);
}

TEST(calls_that_are_none_are_refused)
{
    static const char *const bad[] = {
        "EXEC x",
        "EXEC 0",
        "EXEC 3 SET a",
        "EXEC 3 SET a 1 1",
        "EXEC 2 SET a",
        "EXEC 1 NOPE",
        "EXEC 1 MULTI",
        "EXEC 3 EXEC 1 DBSIZE",
        "EXEC 2 WATCH a",
        "EXEC 3 WATCH a b",
        "EXEC 1 INFO",
        "EXEC 4 WATCH a 1 b",
        "EXEC 4294967298 GET a",
        "EXEC -1 GET a",
    };
    struct test_db db;
    test_db_init(&db);
    for (size_t i = 0; i < ARRAY_COUNT(bad); i++) {
        struct typed typed;
        (void)snprintf(typed.text, sizeof(typed.text), "%s", bad[i]);
        split(&typed);
        test_db_run(&db, typed.count, typed.words);
        CHECK(db.out.data[0] == '-');
    }
    /* EXEC n EXEC n-2 EXEC ...: as deep as a request can be. */
    enum { DEEP = 400001 };
    struct slice *nested = mem_alloc(DEEP * sizeof(*nested));
    char (*counts)[12] = mem_alloc(DEEP * sizeof(*counts));
    for (uint32_t i = 0; i < DEEP; i += 2) {
        nested[i] = slice_from("exec");
        if (i + 1 < DEEP) {
            (void)snprintf(counts[i], sizeof(counts[i]), "%u", DEEP - i - 2);
            nested[i + 1] = slice_from(counts[i]);
        }
    }
    test_db_run(&db, DEEP, nested);
    CHECK(db.out.data[0] == '-');
    CHECK_EQ(command_effect(command_lookup(nested[0]), DEEP, nested), 0);
    CHECK(command_first_key(command_lookup(nested[0]), DEEP, nested) == NULL);
    mem_free(counts);
    mem_free(nested);
    /* A known answer must be one. */
    struct slice reply[] = { slice_from("exec"), slice_from("2"), slice_make("\0\0", 2),
                             slice_from("+PONG\r\n") };
    test_db_run(&db, 4, reply);
    CHECK(slice_equal(buffer_slice(&db.out), slice_from("*1\r\n+PONG\r\n")));
    reply[3] = slice_from("*2\r\n+PONG\r\n");
    test_db_run(&db, 4, reply);
    CHECK(db.out.data[0] == '-');
    test_db_deinit(&db);
}

/* Release 0.3.0 could log an answer that is nested too deeply. */
TEST(an_unreadable_answer_does_not_stop_its_effects)
{
    struct buffer body = { 0 };
    struct kv *kv = kv_new(1);
    effect_append_answer(&body, slice_from("*2\r\n:1\r\n"));
    effect_append_put(&body, slice_from("k"), slice_from("v"), KV_NO_EXPIRY, /* raw= */ false);
    CHECK(effects_apply(kv, buffer_slice(&body), 1));
    CHECK_EQ(kv_stats(kv)->keys, 1);
    struct slice answer = effects_read_answer(buffer_slice(&body));
    CHECK(answer.size > 8 && memcmp(answer.data, "-UNKNOWN", 8) == 0);
    kv_free(kv);
    buffer_free(&body);
}

TEST_MAIN
