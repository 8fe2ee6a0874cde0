/*
 * idle_test.c — OBJECT IDLETIME and FREQ, with a clock of the test's own.
 */
#include "test.h"

#include "test_db.h"

/* The number in the reply; the word "?" stands for the text of the reply before. */
static int64_t run(struct test_db *db, const char *line)
{
    struct slice words[8];
    struct buffer before = db->out;
    uint32_t count = 0;
    db->out = (struct buffer){ 0 };
    for (size_t size = 0; *line != '\0'; line += size + (line[size] == ' ')) {
        size = strcspn(line, " ");
        words[count++] = *line != '?' ? slice_make(line, size)
                                      : slice_make(strchr(before.data, '\n') + 1,
                                                   strtoul(before.data + 1, NULL, 10));
    }
    test_db_run(db, count, words);
    buffer_free(&before);
    buffer_append_byte(&db->out, '\0');
    CHECK(db->out.data[0] != '-');
    return strtoll(db->out.data + 1, NULL, 10);
}

TEST(what_counts_as_a_use)
{
    const char *uses[] = { "SET k v", "GET k",         "SET k w",           "APPEND k x",
                           "TOUCH k", "EXPIRE k 9999", "SETRANGE k 9000 x", "SETRANGE k 5 y" };
    const char *looks[] = { "EXISTS k", "TYPE k", "TTL k", "OBJECT ENCODING k", "MEMORY USAGE k" };
    struct test_db db;
    test_db_init(&db);
    for (size_t i = 0; i < ARRAY_COUNT(uses); i++) {
        (void)run(&db, uses[i]);
        for (size_t j = 0; j < ARRAY_COUNT(looks); j++) {
            db.now_ms += 7000;
            (void)run(&db, looks[j]);
            CHECK_EQ(run(&db, "OBJECT IDLETIME k"), 7 * (j + 1));
        }
    }
    db.now_ms -= 3600000;
    CHECK_EQ(run(&db, "OBJECT IDLETIME k"), 0);
    test_db_deinit(&db);
}

TEST(versions_stay_whole_and_times_are_never_too_long)
{
    struct test_db db;
    struct slice key = slice_from("k");
    test_db_init(&db);
    struct kv *kv = db.keyspace.partitions[keyspace_partition(&db.keyspace, key)];
    for (unsigned i = 2; i <= 96; i++) {
        uint64_t version = (UINT64_C(1) << i / 2) - 1 + i % 2;
        int64_t idle_s = 1000000 + 7919 * i;
        int64_t step_s = i <= 44 ? 1 : i <= 54 ? 32 : i <= 64 ? 1024 : i <= 74 ? 32768 : INT32_MAX;
        db.index = version - 1;
        (void)run(&db, "SET k v");
        db.now_ms += 123456000;
        (void)run(&db, "GET k");
        db.now_ms += 1000 * (uint64_t)idle_s;
        int64_t told_s = run(&db, "OBJECT IDLETIME k");
        CHECK(told_s <= idle_s && told_s > idle_s - step_s);
        CHECK_EQ(kv_entry_version(kv_find(kv, key, kv_hash(kv, key), 0)), version);
    }
    test_db_deinit(&db);
}

TEST(restore_sets_them)
{
    struct test_db db;
    test_db_init(&db);
    (void)run(&db, "SADD k a");
    (void)run(&db, "DUMP k");
    (void)run(&db, "RESTORE k 0 ? REPLACE IDLETIME 1000");
    CHECK_EQ(run(&db, "OBJECT IDLETIME k"), 1000);
    db.keyspace.is_lfu = true;
    (void)run(&db, "DUMP k");
    (void)run(&db, "RESTORE k 0 ? REPLACE FREQ 2");
    CHECK_EQ(run(&db, "OBJECT FREQ k"), 2);
    test_db_deinit(&db);
}

TEST_MAIN
