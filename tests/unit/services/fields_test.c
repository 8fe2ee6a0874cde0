/*
 * fields_test.c — hashes whose fields expire, against a table of what should be there.
 *
 * Random commands go to both, while time goes on and what is due is collected at times that nobody
 * can see.  Now and then a hash is renamed or copied, by effects too, and everything goes through
 * snapshot blocks into another keyspace, which takes the place of the first.
 */
#include "test.h"

#include "base/prng.h"
#include "base/text.h"
#include "storage/snapshot/snapshot_block.h"
#include "test_db.h"

enum { KEYS = 3, FIELDS = 260, WORDS_MAX = FIELDS + 16, STEPS = 6000 };

struct field {
    uint32_t value; /* 0: it is not there */
    uint64_t expire_ms;
};

struct world {
    struct test_db db;
    struct prng prng;
    struct field fields[KEYS][FIELDS];
    struct slice words[WORDS_MAX];
    char texts[WORDS_MAX][TEXT_I64_BYTES_MAX + 8];
    uint32_t count;
    struct buffer expected;
};

/* ── words and answers ───────────────────────────────────────────────────────────────────────── */

static void word(struct world *world, const char *text)
{
    world->words[world->count++] = slice_from(text);
}

static void number(struct world *world, const char *before, uint64_t value)
{
    char *text = world->texts[world->count];
    int size = snprintf(text, sizeof(world->texts[0]), "%s%llu", before, (unsigned long long)value);
    world->words[world->count++] = slice_make(text, (size_t)size);
}

/* All keys of one partition. */
static void begin(struct world *world, const char *command, uint32_t key)
{
    world->count = 0;
    world->expected.size = 0;
    word(world, command);
    number(world, "{k}", key);
}

static void expect(struct world *world, char kind, int64_t value)
{
    buffer_printf(&world->expected, "%c%lld\r\n", kind, (long long)value);
}

static void expect_value(struct world *world, uint32_t value)
{
    char text[16];
    int size = snprintf(text, sizeof(text), "%u", value);
    if (value == 0) {
        buffer_printf(&world->expected, "$-1\r\n");
    } else {
        buffer_printf(&world->expected, "$%d\r\n%s\r\n", size, text);
    }
}

static void run(struct world *world)
{
    test_db_run(&world->db, world->count, world->words);
    bool is_right = slice_equal(buffer_slice(&world->db.out), buffer_slice(&world->expected));
    if (!is_right) {
        (void)fprintf(stderr, "%.*s: got %.*s, expected %.*s\n", (int)world->words[0].size,
                      world->words[0].data, (int)world->db.out.size, world->db.out.data,
                      (int)world->expected.size, world->expected.data);
    }
    CHECK(is_right);
}

/* ── the table ───────────────────────────────────────────────────────────────────────────────── */

static uint64_t random_below(struct world *world, uint64_t bound)
{
    return prng_below(&world->prng, bound);
}

static void drop_due(struct world *world)
{
    for (uint32_t i = 0; i < KEYS * FIELDS; i++) {
        struct field *field = &world->fields[i / FIELDS][i % FIELDS];
        if (field->expire_ms != 0 && field->expire_ms <= world->db.now_ms) {
            *field = (struct field){ 0 };
        }
    }
}

static uint32_t live(const struct world *world, uint32_t key)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < FIELDS; i++) {
        count += world->fields[key][i].value != 0;
    }
    return count;
}

/* Some of them are over at once. */
static uint64_t random_deadline(struct world *world)
{
    return world->db.now_ms + random_below(world, 40) * random_below(world, 40);
}

/* ── changes ─────────────────────────────────────────────────────────────────────────────────── */

static void change_set(struct world *world, uint32_t key)
{
    uint32_t at = (uint32_t)random_below(world, FIELDS);
    uint32_t value = 1 + (uint32_t)random_below(world, 1000);
    struct field *field = &world->fields[key][at];
    bool adds = random_below(world, 3) == 0;
    begin(world, adds ? "HINCRBY" : "HSET", key);
    number(world, "f", at);
    number(world, "", value);
    expect(world, ':', adds ? field->value + value : field->value == 0);
    *field = adds ? (struct field){ field->value + value, field->expire_ms }
                  : (struct field){ value, 0 };
    run(world);
}

static void change_many(struct world *world, uint32_t key)
{
    uint32_t first = (uint32_t)random_below(world, FIELDS - 40);
    uint64_t expire_ms = random_deadline(world);
    begin(world, "HSETEX", key);
    word(world, "PXAT");
    number(world, "", expire_ms);
    word(world, "FIELDS");
    number(world, "", 40);
    for (uint32_t i = first; i < first + 40; i++) {
        number(world, "f", i);
        number(world, "", i + 1);
        world->fields[key][i] = (struct field){ i + 1, expire_ms };
    }
    expect(world, ':', 1);
    run(world);
    drop_due(world);
}

static void change_expiry(struct world *world, uint32_t key)
{
    static const char *const conditions[] = { "NX", "XX", "GT", "LT" };
    uint64_t expire_ms = random_deadline(world);
    uint64_t condition = random_below(world, 4);
    begin(world, "HPEXPIREAT", key);
    number(world, "", expire_ms);
    word(world, conditions[condition]);
    word(world, "FIELDS");
    number(world, "", 20);
    expect(world, '*', 20);
    for (uint32_t i = 0; i < 20; i++) {
        uint32_t at = (uint32_t)random_below(world, FIELDS);
        struct field *field = &world->fields[key][at];
        bool expires = field->expire_ms != 0;
        bool holds[] = { !expires, expires, expires && expire_ms > field->expire_ms,
                         !expires || expire_ms < field->expire_ms };
        bool is_over = expire_ms <= world->db.now_ms;
        number(world, "f", at);
        expect(world, ':', field->value == 0 ? -2 : !holds[condition] ? 0 : is_over ? 2 : 1);
        if (field->value != 0 && holds[condition]) {
            *field = is_over ? (struct field){ 0 } : (struct field){ field->value, expire_ms };
        }
    }
    run(world);
}

static void change_persist(struct world *world, uint32_t key)
{
    bool removes = random_below(world, 2) == 0;
    begin(world, removes ? "HGETDEL" : "HPERSIST", key);
    word(world, "FIELDS");
    number(world, "", 10);
    expect(world, '*', 10);
    for (uint32_t i = 0; i < 10; i++) {
        uint32_t at = (uint32_t)random_below(world, FIELDS);
        struct field *field = &world->fields[key][at];
        number(world, "f", at);
        if (removes) {
            expect_value(world, field->value);
            *field = (struct field){ 0 };
        } else {
            expect(world, ':', field->value == 0 ? -2 : field->expire_ms == 0 ? -1 : 1);
            field->expire_ms = 0;
        }
    }
    run(world);
}

static void change_place(struct world *world, uint32_t key)
{
    uint32_t to = (key + 1) % KEYS;
    if (live(world, key) == 0) {
        return;
    }
    world->db.is_effects_always = random_below(world, 2) == 0;
    bool copies = random_below(world, 2) == 0;
    begin(world, copies ? "COPY" : "RENAME", key);
    number(world, "{k}", to);
    if (copies) {
        word(world, "REPLACE");
        expect(world, ':', 1);
    } else {
        buffer_printf(&world->expected, "+OK\r\n");
    }
    memcpy(world->fields[to], world->fields[key], sizeof(world->fields[0]));
    if (!copies) {
        memset(world->fields[key], 0, sizeof(world->fields[0]));
    }
    run(world);
}

/* ── what nobody sees ────────────────────────────────────────────────────────────────────────── */

static struct kv **partition_of(struct world *world)
{
    struct keyspace *keyspace = &world->db.keyspace;
    return &keyspace->partitions[keyspace_partition(keyspace, slice_from("{k}0"))];
}

static uint32_t collect(struct world *world, uint32_t max)
{
    struct kv *kv = *partition_of(world);
    uint64_t hashes[KEYS];
    uint32_t count = kv_expiry_collect(kv, world->db.now_ms, hashes, KEYS);
    uint32_t removed = 0;
    for (uint32_t i = 0; i < count; i++) {
        removed += kv_expire_hash(kv, hashes[i], world->db.now_ms);
        removed += kv_expire_fields(kv, hashes[i], world->db.now_ms, ++world->db.index, max);
    }
    return removed;
}

/* A replica that begins with a snapshot. */
static void restart(struct world *world)
{
    struct kv **place = partition_of(world);
    struct kv *loaded = kv_new(world->db.keyspace.hash_seed);
    struct kv_view *view = kv_view_begin(*place);
    bool has_more = true;
    while (has_more) {
        struct buffer block = { 0 };
        uint32_t entries = 0;
        has_more = snapshot_block_fill(view, 1, 4096, &block, &entries);
        CHECK(snapshot_block_load(loaded, buffer_slice(&block), entries));
        buffer_free(&block);
    }
    kv_view_end(view);
    CHECK_EQ(kv_stats(loaded)->keys, kv_stats(*place)->keys);
    CHECK_EQ(kv_stats(loaded)->value_bytes, kv_stats(*place)->value_bytes);
    kv_free(*place);
    *place = loaded;
}

/* ── comparing ───────────────────────────────────────────────────────────────────────────────── */

static void check_fields(struct world *world, uint32_t key)
{
    begin(world, "HPEXPIRETIME", key);
    word(world, "FIELDS");
    number(world, "", FIELDS);
    expect(world, '*', FIELDS);
    for (uint32_t i = 0; i < FIELDS; i++) {
        const struct field *field = &world->fields[key][i];
        number(world, "f", i);
        expect(world, ':',
               field->value == 0       ? -2
               : field->expire_ms == 0 ? -1
                                       : (int64_t)field->expire_ms);
    }
    run(world);
    begin(world, "HMGET", key);
    expect(world, '*', FIELDS);
    for (uint32_t i = 0; i < FIELDS; i++) {
        number(world, "f", i);
        expect_value(world, world->fields[key][i].value);
    }
    run(world);
}

/* Every field that is there comes once, and no other. */
static void check_all_of(struct world *world, const char *command, uint32_t key)
{
    struct kv *kv = *partition_of(world);
    begin(world, command, key);
    if (strcmp(command, "HRANDFIELD") == 0) {
        number(world, "", FIELDS);
    }
    test_db_run(&world->db, world->count, world->words);
    buffer_append_byte(&world->db.out, '\0');
    CHECK_EQ(strtoull(world->db.out.data + 1, NULL, 10), live(world, key));
    const char *at = world->db.out.data;
    for (uint32_t i = 0; i < live(world, key); i++) {
        const char *field = strchr(at, 'f');
        ASSERT(field != NULL);
        at = field + 1;
        CHECK(world->fields[key][strtoul(at, NULL, 10)].value != 0);
    }
    CHECK(strchr(at, 'f') == NULL);
    CHECK(kv_stats(kv)->keys <= KEYS);
}

static void check(struct world *world)
{
    for (uint32_t key = 0; key < KEYS; key++) {
        check_fields(world, key);
        check_all_of(world, "HKEYS", key);
        check_all_of(world, "HRANDFIELD", key);
        begin(world, "HLEN", key);
        expect(world, ':', live(world, key));
        run(world);
        begin(world, "EXISTS", key);
        expect(world, ':', live(world, key) > 0);
        run(world);
    }
}

TEST(random_changes_against_a_table)
{
    typedef void change_fn(struct world * world, uint32_t key);
    static change_fn *const changes[] = {
        change_set,    change_set,    change_set,     change_many,
        change_expiry, change_expiry, change_persist, change_place
    };
    struct world *world = mem_zalloc(sizeof(*world));
    test_db_init(&world->db);
    prng_init(&world->prng, 1);
    for (uint32_t step = 0; step < STEPS; step++) {
        world->db.now_ms += random_below(world, 8) == 0 ? random_below(world, 500) : 0;
        drop_due(world);
        changes[random_below(world, ARRAY_COUNT(changes))](world,
                                                           (uint32_t)random_below(world, KEYS));
        if (random_below(world, 10) == 0) {
            (void)collect(world, 1 + (uint32_t)random_below(world, 30));
        }
        if (random_below(world, 30) == 0) {
            check(world);
        }
        if (random_below(world, 200) == 0) {
            restart(world);
        }
    }
    /* In the end all that expires is gone, in steps, and nothing of it is left. */
    world->db.now_ms += 10000;
    drop_due(world);
    check(world);
    uint32_t rounds = 0;
    for (struct kv *kv = *partition_of(world); kv_expiry_next_ms(kv) <= world->db.now_ms;) {
        (void)collect(world, 7);
        world->db.now_ms += 1000;
        CHECK(++rounds < 1000);
    }
    check(world);
    uint64_t keys = 0;
    for (uint32_t key = 0; key < KEYS; key++) {
        keys += live(world, key) > 0;
    }
    CHECK_EQ(kv_stats(*partition_of(world))->keys, keys);
    buffer_free(&world->expected);
    test_db_deinit(&world->db);
    mem_free(world);
}

/* Many fields due at the same moment go in steps, one collecting after the other. */
TEST(what_is_left_is_due_at_once)
{
    struct world *world = mem_zalloc(sizeof(*world));
    test_db_init(&world->db);
    uint64_t expire_ms = world->db.now_ms + 5;
    begin(world, "HSETEX", 0);
    word(world, "PXAT");
    number(world, "", expire_ms);
    word(world, "FIELDS");
    number(world, "", 100);
    for (uint32_t i = 0; i < 100; i++) {
        number(world, "f", i);
        word(world, "v");
    }
    expect(world, ':', 1);
    run(world);
    CHECK_EQ(collect(world, 30), 0);
    CHECK_EQ(kv_expiry_next_ms(*partition_of(world)) <= expire_ms, true);
    world->db.now_ms = expire_ms;
    static const uint32_t steps[] = { 30, 30, 30, 10, 0 };
    for (size_t i = 0; i < ARRAY_COUNT(steps); i++) {
        CHECK_EQ(collect(world, 30), steps[i]);
    }
    CHECK_EQ(kv_stats(*partition_of(world))->keys, 0);
    buffer_free(&world->expected);
    test_db_deinit(&world->db);
    mem_free(world);
}

TEST_MAIN
