/*
 * watch_test.c — WATCH where a node has to go by its own history: it may be too careful only where
 * that has a gap.  Which commands it sees is held against Redis by tests/spec/differential.py.
 */
#include "test.h"

#include "test_lines.h"

#include <stdlib.h>

static unsigned long long watch(struct test_db *db, const char *key)
{
    return strtoull(say(db, "WATCH %s", key) + strlen("*1 :"), NULL, 10);
}

static bool holds(struct test_db *db, const char *key, unsigned long long token)
{
    return strcmp(say(db, "EXEC 3 WATCH %s %llu 2 INCR {%s}count", key, token, key), "*-1") != 0;
}

static void remove_expired(struct test_db *db, const char *name)
{
    struct slice key = slice_from(name);
    uint32_t partition = keyspace_partition(&db->keyspace, key);
    struct kv *kv = db->keyspace.partitions[partition];
    keyspace_apply_begin(&db->keyspace, partition, ++db->index);
    CHECK_EQ(kv_expire_hash(kv, kv_hash(kv, key), db->now_ms), 1);
    keyspace_apply_end(&db->keyspace);
}

/* One by one, over an overlay that is then applied, and over one in which EXEC follows. */
static void check_scene(const char *before, const char *first, const char *second, bool is_seen)
{
    for (unsigned way = 0; way < 3; way++) {
        struct test_db db;
        test_db_init(&db);
        say(&db, "SET {k}other 1");
        say(&db, "%s", before);
        db.now_ms += 10;
        unsigned long long token = watch(&db, "k");
        db.keeps_overlay = way > 0;
        CHECK(say(&db, "%s", first)[0] != '-');
        db.now_ms += 10;
        CHECK(say(&db, "%s", second)[0] != '-');
        if (way == 1) {
            db.keeps_overlay = false;
            test_db_commit(&db);
        }
        if (holds(&db, "k", token) == is_seen) {
            printf("    way %u: %s; %s; %s\n", way, before, first, second);
            test_fail(__FILE__, __LINE__, is_seen ? "missed" : "taken for a change");
        }
        test_db_deinit(&db);
    }
}

TEST(a_key_that_came_and_went)
{
    check_scene("GET k", "SET k 1", "DEL k", true);
    check_scene("GET k", "RPUSH k 1", "LPOP k", true);
    check_scene("GET k", "SET k 1", "FLUSHALL", true);
    check_scene("GET k", "SET k 1", "FLUSHDB", true);
    check_scene("GET k", "SET k 1", "SWAPDB 0 1", true);
    check_scene("GET k", "SET k 1 PX 1", "GET k", true);
    check_scene("SET k 1 PX 1", "SET k 2", "DEL k", true);
    check_scene("GET k", "SET {k}near 1", "DEL {k}near", false);
    check_scene("GET k", "DEL k", "FLUSHALL", false);
    check_scene("SET k 1 PX 1", "DEL k", "GET k", false);
}

TEST(the_groups_of_a_stream)
{
    const char *create = "XADD k 1-0 f v";
    check_scene(create, "XGROUP CREATE k g 0", "XREADGROUP GROUP g c STREAMS k >", false);
    check_scene(create, "XGROUP CREATE k g 0", "XADD k 2-0 f v", true);
    check_scene(create, "XADD k MAXLEN 1 2-0 f v", "XGROUP CREATE k g 0", true);
    check_scene(create, "XGROUP CREATE k g 0", "XDEL k 1-0", true);
    check_scene(create, "XGROUP CREATE k g 0", "EXPIRE k 100", true);
    check_scene(create, "DEL k", "XGROUP CREATE k g 0 MKSTREAM", true);
    check_scene(create, "XGROUP CREATE k g 0", "FLUSHALL", true);
    check_scene("GET k", "XGROUP CREATE k g 0 MKSTREAM", "GET {k}other", true);
}

TEST(expiry_counts_for_a_key_that_was_written_since)
{
    struct test_db db;
    test_db_init(&db);
    say(&db, "SET k 1 PX 1");
    db.now_ms += 10;
    unsigned long long token = watch(&db, "k");
    remove_expired(&db, "k");
    CHECK(holds(&db, "k", token));
    say(&db, "SET k 1 PX 1");
    db.now_ms += 10;
    remove_expired(&db, "k");
    CHECK(!holds(&db, "k", token));
    test_db_deinit(&db);
}

TEST(what_is_forgotten_counts_as_a_change)
{
    struct test_db db;
    test_db_init(&db);
    unsigned long long token = watch(&db, "k");
    say(&db, "SET k 1");
    say(&db, "DEL k");
    for (unsigned i = 1; i <= REMOVALS_MAX + 1; i++) {
        say(&db, "SET {k}%u 1", i);
        say(&db, "DEL {k}%u", i);
        if (i == REMOVALS_MAX - 1) {
            CHECK(!holds(&db, "k", token) && holds(&db, "{k}never", token));
        }
    }
    CHECK(!holds(&db, "k", token));
    token = watch(&db, "k");
    CHECK(holds(&db, "k", token));
    /* A snapshot says nothing of the entries that it stands for. */
    db.index += 2;
    keyspace_report_replaced(&db.keyspace, keyspace_partition(&db.keyspace, slice_from("k")));
    CHECK(!holds(&db, "k", token));
    CHECK(holds(&db, "k", watch(&db, "k")));
    test_db_deinit(&db);
}

TEST(a_node_that_was_not_asked_has_not_looked)
{
    struct test_db asked, other;
    test_db_init(&asked);
    test_db_init(&other);
    unsigned long long token = watch(&asked, "k");
    say(&other, "SET k 1");
    say(&other, "DEL k");
    CHECK(!holds(&other, "k", token));
    test_db_deinit(&asked);
    test_db_deinit(&other);
}

TEST_MAIN
