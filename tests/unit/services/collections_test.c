/*
 * collections_test.c — what cannot be written as a spec table: answers that would be too large, and
 * random choices on which replicas agree.
 */
#include "test.h"

#include "base/text.h"
#include "test_db.h"

enum { LONG_BYTES = VALUE_BYTES_MAX - 64, WORDS_MAX = 64, MEMBERS = 400 };

static const char *run_words(struct test_db *db, uint32_t count, const struct slice *words)
{
    test_db_run(db, count, words);
    buffer_append_byte(&db->out, '\0');
    return db->out.data;
}

/* The first words, then the last one until there are `count`. */
static const char *run_many(struct test_db *db, const char *name, struct slice word, uint32_t count)
{
    struct slice words[WORDS_MAX] = { slice_from(name), slice_from("key") };
    for (uint32_t i = 2; i < count; i++) {
        words[i] = word;
    }
    return run_words(db, count, words);
}

static bool is_too_large(const char *reply)
{
    return strstr(reply, "-ERR values exceed maximum allowed size of a reply") == reply;
}

/* 40 times 8 MiB is more than one answer may hold. */
TEST(answers_are_bounded)
{
    struct test_db db;
    test_db_init(&db);
    char *bytes = mem_zalloc(LONG_BYTES);
    struct slice text = { bytes, LONG_BYTES };
    struct slice field = slice_from("f");
    struct slice set_words[] = { slice_from("hset"), slice_from("key"), field, text };
    CHECK(strcmp(run_words(&db, 4, set_words), ":1\r\n") == 0);
    CHECK(is_too_large(run_many(&db, "hmget", field, 42)));
    CHECK(is_too_large(run_many(&db, "hmget", field, 42)));
    CHECK(run_many(&db, "hmget", field, 3)[0] == '*');
    CHECK(run_many(&db, "del", field, 2)[0] == ':');
    CHECK(strcmp(run_many(&db, "sadd", text, 3), ":1\r\n") == 0);
    CHECK(is_too_large(run_many(&db, "srandmember", slice_from("-40"), 3)));
    CHECK(run_many(&db, "srandmember", slice_from("-2"), 3)[0] == '*');
    CHECK(run_many(&db, "del", field, 2)[0] == ':');
    for (int i = 0; i < 40; i++) {
        CHECK(run_many(&db, "rpush", text, 3)[0] == ':');
    }
    struct slice range[] = { slice_from("lrange"), slice_from("key"), slice_from("0"),
                             slice_from("-1") };
    CHECK(is_too_large(run_words(&db, 4, range)));
    /* What cannot be answered is not removed. */
    CHECK(is_too_large(run_many(&db, "lpop", slice_from("40"), 3)));
    CHECK(strcmp(run_many(&db, "llen", field, 2), ":40\r\n") == 0);
    CHECK(run_many(&db, "lpop", slice_from("2"), 3)[0] == '*');
    mem_free(bytes);
    test_db_deinit(&db);
}

/* Both apply the same entries, with the same seeds. */
TEST(replicas_pop_the_same)
{
    struct test_db dbs[2];
    struct slice words[MEMBERS + 2] = { slice_from("sadd"), slice_from("key") };
    char texts[MEMBERS][TEXT_I64_BYTES_MAX];
    for (uint32_t i = 0; i < MEMBERS; i++) {
        words[i + 2] = slice_make(texts[i], text_from_u64(i, texts[i]));
    }
    for (int i = 0; i < 2; i++) {
        test_db_init(&dbs[i]);
        (void)run_words(&dbs[i], MEMBERS + 2, words);
    }
    for (int round = 0; round < 60; round++) {
        const char *count = round % 2 == 0 ? "1" : "7";
        const char *popped = run_many(&dbs[0], "spop", slice_from(count), 3);
        CHECK(popped[1] == count[0]);
        CHECK(strcmp(popped, run_many(&dbs[1], "spop", slice_from(count), 3)) == 0);
    }
    CHECK(strcmp(run_many(&dbs[0], "scard", words[0], 2), ":160\r\n") == 0);
    CHECK(strcmp(run_many(&dbs[0], "smembers", words[0], 2),
                 run_many(&dbs[1], "smembers", words[0], 2)) == 0);
    test_db_deinit(&dbs[0]);
    test_db_deinit(&dbs[1]);
}

TEST_MAIN
