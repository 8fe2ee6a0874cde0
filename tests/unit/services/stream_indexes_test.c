/*
 * stream_indexes_test.c — idempotent ids and the index of deliveries against plain tables, while
 * time goes on and the stream goes through snapshot blocks.
 */
#include "test.h"

#include "base/prng.h"
#include "storage/snapshot/snapshot_block.h"
#include "test_lines.h"

#include <stdlib.h>

enum { STEPS = 4000, PRODUCERS = 3, IIDS = 8, SIZE = 5, DURATION_MS = 2000, ENTRIES = 40 };

/* A replica that begins with a snapshot. */
static void restart(struct test_db *db)
{
    struct kv **place =
        &db->keyspace.partitions[keyspace_partition(&db->keyspace, slice_from("x"))];
    struct kv *loaded = kv_new(db->keyspace.hash_seed);
    struct kv_view *view = kv_view_begin(*place);
    for (bool has_more = true; has_more;) {
        struct buffer block = { 0 };
        uint32_t entries = 0;
        has_more = snapshot_block_fill(view, 1, 4096, &block, &entries);
        CHECK(snapshot_block_load(loaded, buffer_slice(&block), entries));
        buffer_free(&block);
    }
    kv_view_end(view);
    kv_free(*place);
    *place = loaded;
}

/* When each iid of a producer was added, if it is still known; else 0.  Returns how many are. */
static uint32_t forget_old(uint64_t added_ms[IIDS], uint64_t now_ms)
{
    uint32_t count = 0;
    uint32_t oldest = 0;
    for (uint32_t i = 0; i < IIDS; i++) {
        added_ms[i] = added_ms[i] + DURATION_MS > now_ms ? added_ms[i] : 0;
        count += added_ms[i] != 0;
        oldest = added_ms[i] != 0 && (added_ms[oldest] == 0 || added_ms[i] < added_ms[oldest])
                     ? i
                     : oldest;
    }
    if (count > SIZE) {
        added_ms[oldest] = 0;
    }
    return count > SIZE ? SIZE : count;
}

TEST(idempotent_ids)
{
    struct test_db db;
    struct prng prng;
    uint64_t added_ms[PRODUCERS][IIDS] = { 0 };
    char expected[96];
    test_db_init(&db);
    prng_init(&prng, 1);
    (void)say(&db, "XADD x 1 a 1");
    CHECK(is(say(&db, "XCFGSET x IDMP-DURATION %d IDMP-MAXSIZE %d", DURATION_MS / 1000, SIZE),
             "+OK"));
    for (uint32_t step = 0; step < STEPS; step++) {
        int producer = (int)prng_below(&prng, PRODUCERS);
        uint32_t iid = (uint32_t)prng_below(&prng, IIDS);
        db.now_ms += 1 + prng_below(&prng, step % 50 == 0 ? 3000 : 100);
        (void)forget_old(added_ms[producer], db.now_ms);
        uint64_t *at_ms = &added_ms[producer][iid];
        *at_ms = *at_ms != 0 ? *at_ms : db.now_ms;
        (void)snprintf(expected, sizeof(expected), "$15 %llu-0", (unsigned long long)*at_ms);
        CHECK(
            is(say(&db, "XADD x MAXLEN 3 IDMP %.*s %u * a 1", producer + 1, "ppp", iid), expected));
        uint32_t producers = 0;
        uint32_t iids = 0;
        for (uint32_t i = 0; i < PRODUCERS; i++) {
            uint32_t count = forget_old(added_ms[i], db.now_ms);
            producers += count > 0;
            iids += count;
        }
        (void)snprintf(expected, sizeof(expected), "pids-tracked :%u $12 iids-tracked :%u ",
                       producers, iids);
        CHECK(strstr(say(&db, "XINFO STREAM x"), expected) != NULL);
        if (step % 100 == 0) {
            restart(&db);
        }
    }
    test_db_deinit(&db);
}

enum { NOT_PENDING = -1 };

/* The one that was delivered first, if that is long enough ago; else 0. */
static uint32_t longest_idle(const int64_t delivered_ms[ENTRIES + 1], int64_t latest_ms)
{
    uint32_t found = 0;
    for (uint32_t id = 1; id <= ENTRIES; id++) {
        bool is_idle = delivered_ms[id] != NOT_PENDING && delivered_ms[id] <= latest_ms;
        found = is_idle && (found == 0 || delivered_ms[id] < delivered_ms[found]) ? id : found;
    }
    return found;
}

TEST(claiming_while_reading_takes_what_has_been_idle_for_longest)
{
    struct test_db db;
    struct prng prng;
    int64_t delivered_ms[ENTRIES + 1];
    test_db_init(&db);
    prng_init(&prng, 2);
    (void)say(&db, "XGROUP CREATE x g 0 MKSTREAM");
    for (uint32_t id = 1; id <= ENTRIES; id++) {
        (void)say(&db, "XADD x %u a 1", id);
        delivered_ms[id] = (int64_t)db.now_ms;
    }
    (void)say(&db, "XREADGROUP GROUP g c STREAMS x >");
    for (uint32_t step = 0; step < STEPS; step++) {
        uint32_t id = 1 + (uint32_t)prng_below(&prng, ENTRIES);
        uint64_t kind = prng_below(&prng, 8);
        db.now_ms += prng_below(&prng, 6);
        if (kind == 0) {
            CHECK(is(say(&db, "XACK x g %u", id), delivered_ms[id] == NOT_PENDING ? ":0" : ":1"));
            delivered_ms[id] = NOT_PENDING;
        } else if (kind == 1) {
            CHECK(is(say(&db, "XNACK x g FAIL IDS 1 %u FORCE", id), ":1"));
            delivered_ms[id] = 0;
        } else if (kind < 4) {
            (void)say(&db, "XCLAIM x g d 0 %u FORCE", id);
            delivered_ms[id] = (int64_t)db.now_ms;
        } else {
            const char *answer = say(&db, "XREADGROUP GROUP g e COUNT 1 CLAIM 200 STREAMS x >");
            const char *entry = strstr(answer, "*4 $");
            id = longest_idle(delivered_ms, (int64_t)db.now_ms - 200);
            CHECK_EQ(entry == NULL ? 0 : strtoul(entry + strlen("*4 $3 "), NULL, 10), id);
            delivered_ms[id] = (int64_t)db.now_ms;
        }
        if (step % 100 == 99) {
            restart(&db);
        }
    }
    test_db_deinit(&db);
}

TEST(released_entries_survive_dump_and_restore)
{
    struct test_db db;
    test_db_init(&db);
    (void)say(&db, "XADD x 1 a 1");
    (void)say(&db, "XGROUP CREATE x g $");
    (void)say(&db, "XNACK x g FAIL IDS 1 1 FORCE RETRYCOUNT 3");
    test_db_run(&db, 2, (struct slice[]){ slice_from("DUMP"), slice_from("x") });
    struct buffer dumped = db.out;
    db.out = (struct buffer){ 0 };
    const char *payload = (const char *)memchr(dumped.data, '\n', dumped.size) + 1;
    test_db_run(&db, 4,
                (struct slice[]){ slice_from("RESTORE"), slice_from("y"), slice_from("0"),
                                  slice_make(payload, strtoul(dumped.data + 1, NULL, 10)) });
    CHECK(is(say(&db, "XPENDING y g - + 9"), "*1 *4 $3 1-0 $0  :-1 :3"));
    CHECK(is(say(&db, "XINFO CONSUMERS y g"), "*0"));
    buffer_free(&dumped);
    test_db_deinit(&db);
}

TEST_MAIN
