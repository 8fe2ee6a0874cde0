/*
 * older_version_test.c — at cluster version 0.2 commands do and answer what release 0.2.0 does, and
 * what it does not have is refused before it is logged.  The answers here are that release's.
 */
#include "test.h"

#include "test_lines.h"

static void begin(struct test_db *db)
{
    test_db_init(db);
    db->keyspace.cluster_version = VERSION_0_2;
}

TEST(answers_that_have_been_corrected_stay)
{
    static const char *const rows[][2] = {
        { "ZADD big 1700000000000000000 c", ":1" },
        { "ZSCORE big c", "$7 1.7e+18" },
        { "ZRANGE big 0 0 WITHSCORES", "*2 $1 c $7 1.7e+18" },
        { "ZSCAN big 0", "*2 $1 0 *2 $1 c $7 1.7e+18" },
        { "ZADD z 1 a 2 b 3 c", ":3" },
        { "ZRANGE z [a [b BYLEX", "*1 $1 a" },
        { "ZRANGESTORE {z}to z [a [b BYLEX", ":1" },
        { "ZREMRANGEBYLEX z [b [c", ":0" },
        { "SADD s 30 10 20", ":3" },
        { "SMEMBERS s", "*3 $2 30 $2 10 $2 20" },
        { "SUNION s s", "*3 $2 30 $2 10 $2 20" },
        { "SORT s BY nosort LIMIT 0 1", "*1 $2 30" },
        { "SPOP s 3", "*3 $2 30 $2 10 $2 20" },
        { "XADD x 1 a 1", "$3 1-0" },
        { "XADD x 2 a 2", "$3 2-0" },
        { "XADD x 3 a 3", "$3 3-0" },
        { "XGROUP CREATE x g 0", "+OK" },
        { "XREADGROUP GROUP g c COUNT 1 STREAMS x >", "*1 *2 $1 x *1 *2 $3 1-0 *2 $1 a $1 1" },
        { "XTRIM x MAXLEN 1", ":2" },
        { "XREADGROUP GROUP g c STREAMS x >", "*1 *2 $1 x *1 *2 $3 3-0 *2 $1 a $1 3" },
        { "XINFO GROUPS x", "*1 *12 $4 name $1 g $9 consumers :1 $7 pending :2 "
                            "$17 last-delivered-id $3 3-0 $12 entries-read :2 $3 lag :1" },
        { "XREADGROUP GROUP g c STREAMS x +",
          "-ERR Invalid stream ID specified as stream command argument" },
        { "HSET h novalues 1", ":1" },
        { "HSCAN h 0 MATCH novalues", "*2 $1 0 *2 $8 novalues $1 1" },
        { "ZUNION 2 aggregate count", "*0" },
        { "GEOSEARCH none FROMMEMBER bypolygon BYRADIUS 1 km", "*0" },
        { "XREAD STREAMS + 0", "*-1" },
        { "SETRANGE long 8388607 x", ":8388608" },
        { "APPEND long y", "-ERR string exceeds maximum allowed size (proto-max-bulk-len)" },
        { "SETBIT long 67108864 1", "-ERR bit offset is not an integer or out of range" },
        { "BITFIELD long SET u8 67108860 1", "-ERR bit offset is not an integer or out of range" },
    };
    struct test_db db;
    begin(&db);
    for (size_t i = 0; i < ARRAY_COUNT(rows); i++) {
        CHECK(is(say(&db, "%s", rows[i][0]), rows[i][1]));
    }
    test_db_deinit(&db);
}

TEST(newer_options_are_refused)
{
    static const char *const lines[] = {
        "HSCAN h 0 NOVALUES",
        "ZSCAN z 0 COUNT 1 NOSCORES",
        "BITCOUNT k 1",
        "BITOP ONE d k",
        "GEOSEARCH g BYPOLYGON 3 0 0 1 0 0 1",
        "GEOSEARCHSTORE d g BYPOLYGON 3 0 0 1 0 0 1",
        "HSETEX h NX FIELDS 1 a 1",
        "ZINTER 1 z AGGREGATE COUNT",
        "ZUNIONSTORE d 1 z AGGREGATE COUNT",
        "XREAD STREAMS x +",
        "XREADGROUP GROUP g c CLAIM 1 STREAMS x >",
        "XTRIM x MAXLEN 1 ACKED",
        "XADD x KEEPREF * a 1",
        "XADD x IDMPAUTO p * a 1",
    };
    struct test_db db;
    begin(&db);
    for (size_t i = 0; i < ARRAY_COUNT(lines); i++) {
        CHECK(strstr(say(&db, "%s", lines[i]), "needs cluster version 0.3") != NULL);
    }
    CHECK_EQ(db.index, 0);
    test_db_deinit(&db);
}

TEST(the_import_record_waits_for_0_5)
{
    struct test_db db;
    test_db_init(&db);
    db.keyspace.cluster_version = VERSION_0_4;
    CHECK(strstr(say(&db, "STANDBY RAISE 1"), "then run CLUSTER UPGRADE") != NULL);
    CHECK(strstr(say(&db, "STANDBY ROOM 1"), "then run CLUSTER UPGRADE") != NULL);
    test_db_deinit(&db);
}

/* A logged SPOP chooses by rank: the order in which members are stored is a format. */
TEST(spop_takes_the_same_members_at_both_versions)
{
    struct test_db old;
    struct test_db new;
    begin(&old);
    test_db_init(&new);
    for (uint32_t i = 0; i < 300; i++) {
        CHECK(is(say(&old, "SADD s %u", i * 7919 % 1000), say(&new, "SADD s %u", i * 7919 % 1000)));
        CHECK(i % 3 != 2 || is(say(&old, "SPOP s"), say(&new, "SPOP s")));
    }
    test_db_deinit(&old);
    test_db_deinit(&new);
}

/* The error of a command that names the key "z" thousands of times. */
static const char *repeating(struct test_db *db, const char *name, const char *second)
{
    enum { WORDS = 4098 };
    static struct slice words[WORDS];
    bool is_sort = strcmp(name, "SORT") == 0;
    words[0] = slice_from(name);
    words[1] = slice_from(second);
    for (uint32_t i = 2; i < WORDS; i++) {
        words[i] = slice_from(!is_sort ? "z" : i % 2 == 0 ? "GET" : "#");
    }
    test_db_run(db, WORDS, words);
    db->out.data[db->out.size - 2] = '\0';
    return db->out.data;
}

/* Replicas compare the replies that they remember, so a text changes with the cluster's version. */
TEST(errors_of_large_results_give_advice_from_0_5_on)
{
    struct test_db db;
    test_db_init(&db);
    for (uint32_t i = 0; i < 4096; i++) {
        CHECK(is(say(&db, "ZADD z 1 %u", i), ":1"));
    }
    CHECK(is(repeating(&db, "ZUNION", "4096"), "-ERR more than 8388608 members would have to be "
                                               "combined; combine fewer or smaller keys"));
    CHECK(is(repeating(&db, "SORT", "z"),
             "-ERR more than 8388608 elements would have to be sorted; "
             "sort a smaller key, or use fewer GET patterns"));
    db.keyspace.cluster_version = VERSION_0_4;
    CHECK(is(repeating(&db, "ZUNION", "4096"),
             "-ERR more than 8388608 members would have to be put together"));
    CHECK(
        is(repeating(&db, "SORT", "z"), "-ERR more than 8388608 elements would have to be sorted"));
    test_db_deinit(&db);
}

TEST_MAIN
