/*
 * local_indexes_test.c — indexes follow what real commands do to the keys (search/local_indexes.h).
 *
 * An index is compared with what HGET and JSON.GET answer.
 */
#include "test.h"

#include "base/large_value_thresholds.h"
#include "base/memory_checksum.h"
#include "base/prng.h"
#include "search/index/run_query.h"
#include "search/index_lookup_by_prefix.h"
#include "search/index_snapshot.h"
#include "search/local_indexes.h"
#include "services/search/index_catalog.h"
#include "storage/kv/kv_checksum.h"
#include "test_db.h"

#include <stdarg.h>

enum { KEYS = 120, WORDS_MAX = 24, STEPS_MAX = 100000 };

static struct test_db db;
static struct indexes *indexes;
static struct buffer long_text; /* takes several slices */

/* The word LONG stands for long_text.  Returns the reply. */
__attribute__((format(printf, 1, 2))) static const char *say(const char *format, ...)
{
    char line[256];
    struct slice argv[WORDS_MAX] = { 0 };
    uint32_t argc = 0;
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(line, sizeof(line), format, arguments);
    va_end(arguments);
    for (char *rest = line, *word = NULL; (word = strsep(&rest, " ")) != NULL;) {
        argv[argc++] = strcmp(word, "LONG") == 0 ? buffer_slice(&long_text) : slice_from(word);
    }
    test_db_run(&db, argc, argv);
    buffer_append_byte(&db.out, '\0');
    return db.out.data;
}

static void begin(void)
{
    test_db_init(&db);
    indexes = indexes_new(&db.keyspace);
    for (uint32_t i = 0; i < 40000; i++) {
        buffer_printf(&long_text, "word%u ", i % 500);
    }
}

static void end(void)
{
    indexes_free(indexes);
    test_db_deinit(&db);
    buffer_free(&long_text);
}

static struct index_definition definition_of(const char *name)
{
    struct index_definition found = { 0 };
    CHECK(index_catalog_find(&(struct command_ctx){ .keyspace = &db.keyspace }, slice_from(name),
                             &found));
    return found;
}

static struct local_index *create(const char *name, const char *words)
{
    CHECK(strcmp(say("FT.CREATE %s %s", name, words), "+OK\r\n") == 0);
    return indexes_adopt(indexes, definition_of(name));
}

static bool step(void)
{
    return indexes_step(indexes, /* has_room= */ true);
}

static enum index_state state_of(struct local_index *index)
{
    return local_index_state(index, 0, db.keyspace.count, db.now_ms);
}

/* Takes no step more than a query would wait for.  Returns their number. */
static uint32_t await(struct local_index *index)
{
    uint32_t steps = 0;
    for (; state_of(index) != INDEX_READY && indexes_have_work(indexes) && steps < STEPS_MAX;
         steps++) {
        (void)step();
    }
    return steps;
}

static uint64_t count_of(struct local_index *index)
{
    (void)await(index);
    CHECK_EQ(state_of(index), INDEX_READY);
    return index_count(index->contents, NULL, NULL, db.now_ms, NULL);
}

/* ── against the keys ────────────────────────────────────────────────────────────────────────── */

/* The field n of key k<number>; 0: it has none. */
static uint64_t stored_number(const struct local_index *index, uint32_t key)
{
    const char *reply =
        index->schema->is_json ? say("JSON.GET k%u .n", key) : say("HGET k%u n", key);
    return reply[0] == '$' ? strtoul(strchr(reply, '\n'), NULL, 10) : 0;
}

/* Returns how many documents have the field. */
static uint32_t compare(struct local_index *index, const char *prefix)
{
    struct arena arena = { 0 };
    struct search_query query;
    struct search_error error;
    struct index_hit hit;
    uint64_t indexed[KEYS] = { 0 };
    uint64_t documents = count_of(index);
    uint32_t hits = 0;
    char name[16];
    CHECK(search_query_parse(index->schema, slice_from("@n:[0 inf]"),
                             &(struct query_options){ .dialect = 2 }, &arena, &query, &error));
    struct index_search search = { &query, .now_ms = db.now_ms, .order = INDEX_BY_FIELD,
                                   .sort_field = index->schema->fields, .expected = KEYS };
    struct index_run *run = index_run_begin(index->contents, &search, &error);
    for (; index_run_next(run, &hit); hits++) {
        (void)snprintf(name, sizeof(name), "%.*s", (int)hit.key.size, hit.key.data);
        indexed[strtoul(name + 1, NULL, 10) % KEYS] += (uint64_t)hit.sort_number;
    }
    index_run_end(run);
    arena_free(&arena);
    for (uint32_t key = 0; key < KEYS; key++) {
        (void)snprintf(name, sizeof(name), "k%u", key);
        bool is_covered = slice_begins(slice_from(name), prefix);
        CHECK_EQ(indexed[key], is_covered ? stored_number(index, key) : 0);
        documents -= is_covered && say("TYPE %s", name)[1] == (index->schema->is_json ? 'R' : 'h');
    }
    CHECK_EQ(documents, 0);
    return hits;
}

/* As a repair does it: without a report of the key. */
static void replace(uint32_t key)
{
    char name[16];
    (void)snprintf(name, sizeof(name), "k%u", key);
    uint32_t partition = keyspace_partition(&db.keyspace, slice_from(name));
    (void)kv_delete_hash(db.keyspace.partitions[partition],
                         keyspace_hash(&db.keyspace, slice_from(name)));
    keyspace_report_replaced(&db.keyspace, partition);
}

static void change(struct prng *prng, bool may_replace)
{
    /* A key and a number go between the parts. */
    static const char *const forms[][3] = {
        { "HSET", " n ", "" },
        { "HSET", " t a n ", "" },
        { "HINCRBY", " n ", "" },
        { "HDEL", " n ", "" },
        { "SET", " ", "" },
        { "DEL", " k", "" },
        { "RENAME", " k", "" },
        { "COPY", " k", " REPLACE" },
        { "PEXPIRE", " ", "" },
        { "HPEXPIRE", " ", " FIELDS 1 n" },
        { "HPERSIST", " FIELDS 2 n ", "" },
        { "COPY", " k", " DB 1" },
        { "JSON.SET", " $ {\"n\":", "}" },
        { "JSON.NUMINCRBY", " $.n ", "" },
    };
    uint32_t key = (uint32_t)prng_below(prng, KEYS);
    uint32_t number = 1 + (uint32_t)prng_below(prng, KEYS - 1);
    uint64_t lot = may_replace ? prng_below(prng, 1000) : 14 + prng_below(prng, 1000);
    const char *const *form = forms[prng_below(prng, ARRAY_COUNT(forms))];
    if (lot < 2) {
        (void)say("SWAPDB 0 1");
    } else if (lot < 4) {
        (void)say("HSET k%u t LONG n %u", key, number);
    } else if (lot < 14) {
        replace(key);
    } else if (lot < 50) {
        (void)say("MOVE k%u 1", key);
    } else {
        (void)say("%s k%u%s%u%s", form[0], key, form[1], number, form[2]);
    }
}

TEST(indexes_equal_the_keys_whenever_they_are_ready)
{
    struct prng prng;
    prng_init(&prng, 69);
    begin();
    struct local_index *all = create("all", "SCHEMA n NUMERIC t TEXT NOSTEM");
    struct local_index *some = create("some", "PREFIX 2 k1 k10 SCHEMA n NUMERIC");
    struct local_index *json = create("json", "ON JSON PREFIX 1 k SCHEMA $.n AS n NUMERIC");
    uint32_t hits[3] = { 0 };
    for (uint32_t round = 0; round < 150; round++) {
        for (uint32_t i = 0; i < 30; i++) {
            change(&prng, /* may_replace= */ true);
            if (prng_below(&prng, 8) == 0) {
                (void)indexes_step(indexes, prng_below(&prng, 2) == 0);
            }
        }
        (void)step();
        db.now_ms += 10;
        hits[0] += compare(all, "");
        hits[1] += compare(some, "k1");
        hits[2] += compare(json, "k");
    }
    CHECK(hits[0] > 1000 && hits[1] > 200 && hits[2] > 200);
    end();
}

/* ── snapshots ───────────────────────────────────────────────────────────────────────────────── */

struct taken {
    struct index_snapshot *snapshot;
    bool has_moment;
    uint64_t numbers[KEYS]; /* as of that moment */
};

static bool take_number(void *context, struct slice value)
{
    double number = 0;
    slice_copy(&number, value);
    *(uint64_t *)context = (uint64_t)number;
    return false;
}

/* Checks the index's number and the key's value of each hit, also under INKEYS. */
static void check_snapshot(struct local_index *index, const struct taken *taken, bool lists_keys)
{
    struct arena arena = { 0 };
    struct search_query query;
    struct search_error error;
    char names[KEYS][16];
    struct slice keys[KEYS];
    uint64_t indexed[KEYS] = { 0 }, stored[KEYS] = { 0 };
    CHECK(search_query_parse(index->schema, slice_from("@n:[0 inf]"),
                             &(struct query_options){ .dialect = 2 }, &arena, &query, &error));
    for (uint32_t key = 0; key < KEYS; key++) {
        keys[key] = slice_make(names[key], (size_t)snprintf(names[key], 16, "k%u", key));
    }
    query.keys = lists_keys ? keys : NULL;
    query.key_count = lists_keys ? KEYS : 0;
    struct index_search search = { &query,
                                   .now_ms = db.now_ms,
                                   .order = INDEX_BY_FIELD,
                                   .sort_field = index->schema->fields,
                                   .expected = KEYS,
                                   .as_of = taken->snapshot->contents };
    struct index_run *run = index_run_begin(index->contents, &search, &error);
    for (struct index_hit hit; index_run_next(run, &hit);) {
        uint32_t key = 0;
        while (key < KEYS - 1 && !slice_equal(keys[key], hit.key)) {
            key++;
        }
        indexed[key] += (uint64_t)hit.sort_number;
        struct search_record record;
        if (record_open(&record, index->schema,
                        read_view_find(taken->snapshot->keys, hit.partition, hit.key,
                                       keyspace_hash(&db.keyspace, hit.key), db.now_ms),
                        db.now_ms)) {
            (void)record_values(&record, index->schema->fields, NULL, take_number, &stored[key]);
            record_close(&record);
        }
    }
    index_run_end(run);
    arena_free(&arena);
    CHECK(memcmp(indexed, taken->numbers, sizeof(indexed)) == 0);
    CHECK(memcmp(stored, taken->numbers, sizeof(stored)) == 0);
}

/* Notes the keys when the snapshot gets its moment, and checks it at some time after it is ready.
 * Returns true if it has done that. */
static bool follow(struct local_index *index, struct taken *taken, struct prng *prng)
{
    if (taken->snapshot->keys != NULL && !taken->has_moment) {
        taken->has_moment = true;
        for (uint32_t key = 0; key < KEYS; key++) {
            taken->numbers[key] = stored_number(index, key);
        }
    }
    if (!index_snapshot_is_ready(taken->snapshot) || prng_below(prng, 16) != 0) {
        return false;
    }
    check_snapshot(index, taken, /* lists_keys= */ prng_below(prng, 2) == 0);
    index_snapshot_release(taken->snapshot);
    *taken = (struct taken){ 0 };
    return true;
}

TEST(a_snapshot_shows_one_moment_although_the_index_never_catches_up)
{
    struct prng prng;
    uint64_t held_bytes = 0;
    prng_init(&prng, 126);
    for (uint32_t is_json = 0; is_json < 2; is_json++) {
        struct taken all[4] = { 0 };
        uint32_t checked = 0, waited = 0;
        begin();
        struct local_index *index =
            create("i", is_json ? "ON JSON SCHEMA $.n AS n NUMERIC" : "SCHEMA n NUMERIC");
        (void)await(index);
        thresholds.search_slice_bytes = 128;
        for (uint32_t round = 0; round < 3000; round++) {
            for (uint32_t i = 0; i < (round % 1000 < 800 ? 12 : 1); i++) {
                change(&prng, /* may_replace= */ false);
                (void)say("DEL k%u", (uint32_t)prng_below(&prng, 4 * KEYS));
            }
            (void)step();
            for (struct taken *taken = all; taken < all + ARRAY_COUNT(all); taken++) {
                if (taken->snapshot == NULL) {
                    taken->snapshot = index_snapshot_take(
                        index, db.now_ms, (struct read_view_budget){ UINT64_MAX, &held_bytes });
                    waited += !index_snapshot_is_ready(taken->snapshot);
                }
                checked += follow(index, taken, &prng);
            }
        }
        for (uint32_t i = 0; i < ARRAY_COUNT(all); i++) {
            index_snapshot_release(all[i].snapshot);
        }
        thresholds.search_slice_bytes = PACE_SLICE_BYTES;
        CHECK(waited > 50 && checked > waited && held_bytes == 0);
        CHECK(compare(index, "k") > 0);
        end();
    }
}

TEST(a_key_finds_exactly_its_prefixes)
{
    static const char letters[] = "aaaabaabbababbbbaaa";
    struct prng prng;
    struct prefixes prefixes = { 0 };
    prng_init(&prng, 1);
    for (uint32_t round = 0; round < 2000; round++) {
        struct slice text = slice_make(letters + prng_below(&prng, 14), prng_below(&prng, 6));
        uint32_t expected = 0;
        for (uint32_t i = 0; i < prefixes.count; i++) {
            struct slice one = prefixes.all[i].text;
            expected += one.size <= text.size && memcmp(one.data, text.data, one.size) == 0;
        }
        for (const struct prefix *at = prefixes_match(&prefixes, text); at != NULL;
             at = at->shorter, expected--) {
            CHECK(memcmp(at->text.data, text.data, at->text.size) == 0);
        }
        CHECK_EQ(expected, 0);
        prefixes_add(&prefixes, text, NULL);
        if (round % 20 == 19) {
            prefixes_free(&prefixes);
        }
    }
}

/* ── slices and limits ───────────────────────────────────────────────────────────────────────── */

TEST(a_huge_document_holds_up_no_other_index_and_may_be_dropped_midway)
{
    begin();
    struct local_index *slow = create("slow", "SCHEMA a TEXT b TEXT c TEXT d TEXT");
    struct local_index *quick = create("quick", "SCHEMA n NUMERIC");
    CHECK_EQ(count_of(slow) + count_of(quick), 0);
    (void)say("HSET k a LONG b LONG c LONG d LONG n 1");
    (void)step();
    CHECK_EQ(count_of(quick), 1);
    CHECK_EQ(state_of(slow), INDEX_BEHIND);
    (void)say("DEL k"); /* while it is being indexed */
    CHECK_EQ(count_of(slow), 0);
    (void)say("HSET k a LONG b LONG c LONG d LONG");
    (void)step();
    (void)step();
    CHECK_EQ(state_of(slow), INDEX_BEHIND);
    end();
}

TEST(a_backlog_holds_back_only_the_writers_of_its_keys)
{
    begin();
    struct local_index *index = create("i", "PREFIX 1 k SCHEMA n NUMERIC");
    CHECK_EQ(count_of(create("other", "PREFIX 1 x SCHEMA n NUMERIC")) + count_of(index), 0);
    for (uint32_t i = 0; i < 5000; i++) {
        (void)say("HSET k%u n %u", i % 4000, i);
    }
    CHECK_EQ(local_index_progress(index).backlog, 4000);
    CHECK(!step() && indexes_are_congested(indexes));
    CHECK(indexes_delay(indexes, slice_from("k1")) && !indexes_delay(indexes, slice_from("x1")));
    while (!step()) {
        CHECK(indexes_have_work(indexes));
    }
    CHECK(!indexes_are_congested(indexes) && state_of(index) == INDEX_READY);
    end();
}

TEST(a_long_backlog_gets_more_of_each_turn)
{
    enum { MARKS = 33000 };
    begin();
    struct local_index *index = create("i", "SCHEMA n NUMERIC");
    CHECK_EQ(count_of(index), 0);
    for (uint32_t i = 0; i < MARKS; i++) {
        (void)say("HSET k%u n 1", i);
    }
    (void)step();
    uint64_t left = local_index_progress(index).backlog;
    (void)step();
    CHECK(2 * (MARKS - left) > 3 * (left - local_index_progress(index).backlog));
    CHECK_EQ(count_of(index), MARKS);
    end();
}

TEST(arrears_end_although_writes_go_on)
{
    begin();
    struct local_index *index = create("i", "SCHEMA n NUMERIC");
    CHECK_EQ(count_of(index), 0);
    for (uint32_t i = 0; i < 20000; i++) {
        if (i == 2000) {
            indexes_note_caught_up(indexes);
            CHECK_EQ(local_index_arrears(index), 2000);
        }
        (void)say("HSET k%u n 1", i);
        if (i > 2000 && i % 500 == 0) {
            (void)step();
        }
    }
    CHECK(local_index_arrears(index) == 0 && local_index_progress(index).backlog > 2000);
    end();
}

TEST(small_indexes_are_freed_many_at_a_time)
{
    begin();
    for (uint32_t i = 0; i < 50; i++) {
        CHECK_EQ(count_of(create("i", "SCHEMA n NUMERIC")), 0);
        (void)say("FT.DROPINDEX i");
    }
    indexes_define(indexes, NULL, 0, UINT64_MAX);
    (void)step();
    CHECK_EQ(indexes_bytes(indexes), 0);
    end();
}

TEST(one_walk_feeds_all_indexes)
{
    enum { TENANTS = 50, DOCUMENTS = 10000 };
    struct local_index *all[TENANTS];
    char name[16], words[48];
    begin();
    for (uint32_t i = 0; i < DOCUMENTS; i++) {
        (void)say("HSET t%u:%u n 1", i % TENANTS, i);
    }
    for (uint32_t i = 0; i < TENANTS; i++) {
        (void)snprintf(name, sizeof(name), "i%u", i);
        (void)snprintf(words, sizeof(words), "PREFIX 1 t%u: SCHEMA n NUMERIC", i);
        all[i] = create(name, words);
    }
    for (uint32_t round = 1; round <= 2; round++) { /* the second has old documents to remove */
        uint64_t before = indexes_walked_keys(indexes);
        for (uint32_t i = 0; i < TENANTS; i++) {
            CHECK_EQ(count_of(all[i]), DOCUMENTS / TENANTS);
        }
        CHECK_EQ((indexes_walked_keys(indexes) - before) / DOCUMENTS, 1);
        for (uint32_t partition = 0; partition < db.keyspace.count; partition++) {
            keyspace_report_replaced(&db.keyspace, partition);
        }
    }
    end();
}

TEST(a_slow_build_holds_up_no_quick_one)
{
    begin();
    for (uint32_t i = 0; i < 8000; i++) {
        (void)say("HSET k%u t a,b,c,d,e,f,g,h,i,j,k,l,m,n,o,p,q,r,s,t,u,v,w,x,y,z", i);
    }
    struct local_index *slow = create("slow", "SCHEMA t TEXT t AS u TAG");
    (void)step();
    (void)step();
    CHECK_EQ(count_of(create("quick", "PREFIX 1 k799 SCHEMA t TAG")), 11);
    CHECK(local_index_progress(slow).built < 0.5);
    CHECK_EQ(count_of(slow), 8000);
    end();
}

TEST(a_build_rests_without_room)
{
    begin();
    for (uint32_t i = 0; i < 4000; i++) {
        (void)say("HSET {one}%u n %u", i, i);
    }
    struct local_index *index = create("i", "SCHEMA n NUMERIC");
    for (uint32_t i = 0; i < STEPS_MAX && index_info(index->contents, NULL).documents == 0; i++) {
        (void)step();
    }
    CHECK_EQ(state_of(index), INDEX_BUILDING);
    (void)indexes_step(indexes, /* has_room= */ false);
    struct index_progress progress = local_index_progress(index);
    CHECK(state_of(index) == INDEX_NO_ROOM && !indexes_have_work(indexes));
    CHECK(progress.lacks_room && progress.built > 0 && progress.built < 0.9);
    for (uint32_t i = 0; i < 1000; i++) { /* on both sides of the walk */
        (void)say("DEL {one}%u", i);
    }
    CHECK_EQ(count_of(index), 3000);
    CHECK(local_index_progress(index).built >= 1);
    end();
}

static struct local_index *alter(const char *field)
{
    CHECK(strcmp(say("FT.ALTER i SCHEMA ADD %s TAG", field), "+OK\r\n") == 0);
    struct index_definition definition = definition_of("i");
    indexes_define(indexes, &definition, 1, definition.id + 1);
    return indexes_find(indexes, slice_from("i"));
}

TEST(the_former_index_makes_room_for_the_altered_one)
{
    begin();
    for (uint32_t i = 0; i < 4000; i++) {
        (void)say("HSET k%u n %u", i, i);
    }
    struct local_index *first = create("i", "SCHEMA n NUMERIC");
    CHECK_EQ(count_of(first), 4000);
    CHECK(local_index_former(alter("a")) == first);
    (void)step();
    struct local_index *last = alter("b");
    CHECK(local_index_former(last) == first && indexes_count(indexes) == 2);
    uint64_t bytes = local_index_progress(first).bytes;
    indexes_drop_formers(indexes);
    CHECK(local_index_former(last) == NULL && indexes_garbage_bytes(indexes) >= bytes);
    CHECK_EQ(count_of(last), 4000);
    end();
}

TEST(a_damaged_key_is_not_passed_over)
{
    begin();
    (void)say("HSET k n 1");
    kv_spoil(db.keyspace.partitions[keyspace_partition(&db.keyspace, slice_from("k"))],
             keyspace_hash(&db.keyspace, slice_from("k")));
    struct local_index *index = create("i", "SCHEMA n NUMERIC");
    (void)await(index);
    CHECK_EQ(state_of(index), INDEX_DAMAGED);
    (void)say("SET k 1");
    indexes_retry(indexes);
    CHECK_EQ(count_of(index), 0);
    end();
}

TEST(only_a_catalog_that_has_reached_an_index_drops_it)
{
    begin();
    CHECK(db.keyspace.changes.listeners == NULL);
    struct local_index *index = create("i", "SCHEMA n NUMERIC");
    (void)say("HSET k n 1");
    indexes_define(indexes, NULL, 0, index->id - 1);
    CHECK_EQ(count_of(index), 1);
    local_index_pin(index);
    indexes_define(indexes, NULL, 0, index->id);
    CHECK(db.keyspace.changes.listeners == NULL && state_of(index) == INDEX_DROPPED);
    CHECK(indexes_adopt(indexes, definition_of("i")) == NULL);
    (void)await(index);
    CHECK_EQ(index_count(index->contents, NULL, NULL, db.now_ms, NULL), 1);
    local_index_unpin(index);
    while (indexes_have_work(indexes)) {
        (void)step();
    }
    CHECK_EQ(indexes_bytes(indexes), 0);
    CHECK(indexes_adopt(indexes, (struct index_definition){ UINT64_MAX, slice_from("\x7f") }) ==
          NULL);
    end();
}

TEST_MAIN
