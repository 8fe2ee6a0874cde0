/*
 * command_propagation_test.c — a copy that runs the propagated commands stays equal to its source.
 *
 * The calls are drawn from the whole command table (workload/draw.c).  Several make one entry: run
 * directly, as in EXEC, or over the overlay, as in a script.  A twin of the source applies the same
 * entries to trees of other shapes, and has to write the same bytes.
 *
 * $SIM_SEED is the first seed, and $SIM_SEEDS their number.
 */
#include "services/propagate/log_entry_to_commands.h"

#include "base/crc64.h"
#include "base/text.h"
#include "changes/psync/encoder.h"
#include "storage/values/stream.h"
#include "types/generic/value_dispatch.h"
#include "unit/services/test_lines.h"
#include "unit/test.h"
#include "workload/workload.h"

#include <stdlib.h>

enum { SLOT_BITS = 14, STEPS_MAX = 12, KEYS_MAX = 256, LONG_COUNT = 3000 };

struct replica {
    struct test_db db;
    struct kv *kv; /* has all keys */
    struct propagator *propagator;
    struct buffer out;
};

struct model {
    struct replica source, twin, copy;
    struct thresholds thresholds; /* as they were */
    struct life life;
    struct round round;
    struct buffer trace, shown; /* of the last entry: its calls, and its commands */
    size_t bytes_max;
    uint8_t version;
    struct propagated result;
};

static void replica_init(struct replica *replica)
{
    test_db_init(&replica->db);
    replica->db.keyspace.slot_shift = SLOT_BITS;
    replica->db.is_seed_fixed = true;
    replica->kv = replica->db.keyspace.partitions[0];
    replica->propagator = propagator_new(&replica->db.keyspace);
}

static void replica_deinit(struct replica *replica)
{
    propagator_free(replica->propagator);
    test_db_deinit(&replica->db);
    buffer_free(&replica->out);
}

static struct model *setup(uint64_t seed)
{
    struct model *model = mem_zalloc(sizeof(*model));
    replica_init(&model->source);
    replica_init(&model->twin);
    replica_init(&model->copy);
    model->copy.db.now_ms = 1; /* nothing expires there */
    /* By that clock any real sample is from the far future, which this version accepts. */
    model->copy.db.keyspace.cluster_version = VERSION_0_8;
    model->thresholds = thresholds;
    model->bytes_max = INT32_MAX;
    model->version = VERSION_NEWEST;
    model->life = (struct life){ .seed = seed, .model = model, .wall_ms = model->source.db.now_ms };
    model->round.life = &model->life;
    prng_init(&model->life.prng, seed);
    return model;
}

static void teardown(struct model *model)
{
    thresholds = model->thresholds;
    replica_deinit(&model->source);
    replica_deinit(&model->twin);
    replica_deinit(&model->copy);
    arena_free(&model->round.arena);
    buffer_free(&model->trace);
    buffer_free(&model->shown);
    mem_free(model);
}

/* For draw.c, in the place of model.c. */
struct slice model_dump(struct model *model, const char *key, struct arena *arena)
{
    struct value reply;
    test_db_run(&model->source.db, 2, (struct slice[]){ slice_from("dump"), slice_from(key) });
    CHECK(value_parse(buffer_slice(&model->source.db.out), arena, &reply) > 0);
    return reply.type == '$' ? reply.text : slice_from("");
}

static uint32_t below(struct model *model, uint32_t bound)
{
    return (uint32_t)prng_below(&model->life.prng, bound);
}

static uint32_t entries_of(const struct kv *kv,
                           const struct kv_entry *out[KEYS_MAX + KV_SCAN_SLACK])
{
    uint64_t position = 0;
    uint32_t count = kv_scan(kv, &position, KEYS_MAX, out, KEYS_MAX + KV_SCAN_SLACK);
    CHECK_EQ(position, 0);
    return count;
}

/* ── contents ────────────────────────────────────────────────────────────────────────────────── */

static uint64_t mix(uint64_t sum, struct stream_id id, uint64_t number)
{
    const uint64_t numbers[] = { id.ms, id.seq, number };
    return hash_key(slice_make(numbers, sizeof(numbers)), sum);
}

/* Without times of delivery, which are ahead of the copy's clock; test_command_propagation.py has
 * those. */
static uint64_t group_sum(const struct items_large *stream, const struct stream_group *group)
{
    struct stream_names consumers;
    struct stream_consumer consumer;
    struct stream_pending pending = { 0 };
    struct slice name;
    uint64_t sum = mix(0, group->last, (uint64_t)group->read);
    stream_consumers(stream, group, &consumers);
    while (stream_consumers_next(&consumers, &name, &consumer)) {
        sum = hash_key(name, sum);
    }
    while (stream_pending_from(stream, group, /* owner= */ 0, pending.id, &pending)) {
        sum = hash_key(stream_consumer_name(stream, group, pending.owner),
                       mix(sum, pending.id, pending.times));
        CHECK(stream_id_next(&pending.id));
    }
    return sum;
}

static uint64_t stream_sum(const struct items_large *stream)
{
    struct stream_head head = stream_head(stream);
    struct stream_walk walk;
    struct stream_entry entry;
    struct stream_names groups;
    struct stream_group group;
    struct slice name;
    struct slice value;
    head.max_deleted.seq += stream_id_is_zero(head.max_deleted); /* see log_entry_to_commands.h */
    uint64_t sum = mix(mix(0, head.last, head.added), head.max_deleted, 0);
    for (stream_walk_begin(&walk, stream, 0); stream_next(&walk, &entry);) {
        sum = mix(sum, entry.id, entry.fields);
        for (uint32_t left = entry.fields; left > 0; left--) {
            stream_entry_next(&entry, &name, &value);
            sum = hash_key(name, hash_key(value, sum));
        }
    }
    for (stream_groups(stream, &groups); stream_groups_next(&groups, &name, &group);) {
        sum += hash_key(name, group_sum(stream, &group));
    }
    return sum;
}

static uint64_t value_sum(const struct kv_entry *entry)
{
    enum kv_type type = kv_entry_type(entry);
    struct kv_scratch scratch;
    if (type == KV_STRING || type == KV_STREAM) {
        return type == KV_STRING ? hash_key(kv_entry_value(entry, &scratch), 0)
                                 : stream_sum(kv_entry_large(entry));
    }
    if (!type_is_collection(type)) {
        struct buffer dump = { 0 };
        rdb_put_entry(&dump, entry, /* now_ms= */ 0);
        uint64_t hash = hash_key(buffer_slice(&dump), 0);
        buffer_free(&dump);
        return hash;
    }
    struct items items;
    struct items_walk walk;
    struct item item;
    uint64_t sum = type;
    items_of(&items, entry);
    for (items_walk_begin(&walk, &items, 0); items_next(&walk, &item);) {
        uint64_t seed = type == KV_LIST ? walk.rank : item.expire_ms; /* or the score's bits */
        sum += hash_key(item.member, type == KV_HASH ? hash_key(item.value, seed) : seed);
    }
    return sum;
}

static uint64_t contents_sum(const struct kv *kv)
{
    const struct kv_entry *entries[KEYS_MAX + KV_SCAN_SLACK];
    uint64_t sum = 0;
    for (uint32_t i = entries_of(kv, entries); i-- > 0;) {
        sum +=
            hash_key(kv_entry_key(entries[i]), value_sum(entries[i]) + kv_entry_expiry(entries[i]));
    }
    return sum;
}

/* Builds every value anew, as loading a snapshot does. */
static void reshape(struct replica *replica)
{
    const struct kv_entry *entries[KEYS_MAX + KV_SCAN_SLACK];
    struct buffer body = { 0 };
    for (uint32_t i = entries_of(replica->kv, entries); i-- > 0;) {
        body.size = 0;
        effect_append_value(&body, entries[i]);
        CHECK(effects_apply(replica->kv, buffer_slice(&body), kv_entry_version(entries[i])));
    }
    buffer_free(&body);
}

/* ── one entry ───────────────────────────────────────────────────────────────────────────────── */

static void put_into_database(struct model *model, struct step *step, uint32_t database)
{
    for (struct key_walk walk = { 0 };
         command_key_next(step->command, step->argc, step->argv, &walk);) {
        struct slice *key = &step->argv[walk.at];
        char *room = arena_alloc(&model->round.arena, key->size + DATABASE_PREFIX_BYTES_MAX);
        *key = database_key(room, database, *key);
    }
}

static void show(struct buffer *out, const struct step *step)
{
    for (uint32_t i = 0; i < step->argc; i++) {
        buffer_append_text(out, i > 0 ? " " : out->size > 0 ? "; " : "");
        buffer_append(out, step->argv[i].data, step->argv[i].size < 20 ? step->argv[i].size : 20);
    }
}

/* False: a command has failed in the copy, or they are not what `result` says. */
static bool feed_copy(struct model *model)
{
    struct arena *arena = &model->round.arena;
    struct slice rest = buffer_slice(&model->source.out);
    uint64_t database = 0;
    bool is_good = true;
    for (uint32_t i = 0; model->result.flushed != NULL && i < DATABASES_MIN; i++) {
        if (database_set_has(model->result.flushed, i)) {
            kv_clear_database(model->copy.kv, i, 0, 0);
        }
    }
    for (uint32_t left = model->result.count; left > 0 && is_good; left--) {
        struct value words;
        size_t size = value_parse(rest, arena, &words);
        CHECK(size > 0 && words.count <= CHANGES_COMMAND_WORDS + 8);
        rest = slice_make(rest.data + size, rest.size - size);
        struct step step = { .argc = words.count,
                             .argv = arena_alloc(arena, words.count * sizeof(struct slice)) };
        for (uint32_t i = 0; i < words.count; i++) {
            step.argv[i] = words.items[i].text;
        }
        step.command = command_resolve(step.argc, step.argv);
        show(&model->shown, &step);
        if (step_is(&step, "select")) {
            is_good = text_to_u64(step.argv[1], &database);
        } else {
            put_into_database(model, &step, (uint32_t)database);
            test_db_run(&model->copy.db, step.argc, step.argv);
            is_good = model->copy.db.out.data[0] != '-';
        }
    }
    return is_good && rest.size == 0 && database == 0;
}

static void expire_some(struct replica *replica, const struct entry *entry)
{
    const struct kv_entry *entries[KEYS_MAX + KV_SCAN_SLACK];
    for (uint32_t i = entries_of(replica->kv, entries); i-- > 0;) {
        uint64_t hash = kv_hash(replica->kv, kv_entry_key(entries[i]));
        (void)kv_expire_hash(replica->kv, hash, entry->time_ms);
        (void)kv_expire_fields(replica->kv, hash, entry->time_ms, entry->index, /* max= */ 2);
    }
}

static void run_steps(struct replica *replica, const struct entry *entry, const struct step *steps,
                      uint32_t count)
{
    replica->db.now_ms = entry->time_ms;
    replica->db.seed = entry->seed;
    for (uint32_t i = 0; i < count; i++) {
        test_db_run(&replica->db, steps[i].argc, steps[i].argv);
    }
}

static void apply(struct model *model, struct replica *replica, const struct entry *entry,
                  const struct step *steps, uint32_t count)
{
    replica->out.size = 0;
    replica->db.index = entry->index;
    propagate_begin(replica->propagator, entry, &replica->out, model->bytes_max);
    keyspace_apply_begin(&replica->db.keyspace, entry->group, entry->index);
    if (entry->kind == ENTRY_COMMAND) {
        run_steps(replica, entry, steps, count);
    } else if (entry->kind == ENTRY_EFFECT) {
        CHECK(effects_apply(replica->kv, entry->body, entry->index));
    } else {
        expire_some(replica, entry);
    }
    keyspace_apply_end(&replica->db.keyspace);
    model->result = propagate_end(replica->propagator);
    (void)kv_reclaim(replica->kv, UINT32_MAX);
}

/* Returns the entry's commands as one line. */
static const char *commit(struct model *model, enum entry_kind kind, const struct step *steps,
                          uint32_t count)
{
    struct test_db *leader = &model->source.db;
    struct entry entry = { .kind = kind,
                           .cluster_version = model->version,
                           .index = leader->index + 1,
                           .time_ms = model->life.wall_ms,
                           .seed = below(model, UINT32_MAX),
                           .body = slice_from("") };
    if (kind == ENTRY_EFFECT) {
        leader->keeps_overlay = true;
        run_steps(&model->source, &entry, steps, count);
        leader->keeps_overlay = false;
        CHECK(effects_finish(&leader->effects) && leader->effects.count <= 1);
        if (leader->effects.count > 0) {
            entry.body = buffer_slice(&leader->effects.parts[0].body);
        }
    }
    apply(model, &model->twin, &entry, steps, count);
    apply(model, &model->source, &entry, steps, count);
    effects_reset(&leader->effects, &leader->keyspace);
    if (model->result.is_lost) {
        CHECK(model->bytes_max < INT32_MAX);
        return "lost";
    }
    model->shown.size = 0;
    bool is_fed = feed_copy(model);
    bool is_equal = contents_sum(model->source.kv) == contents_sum(model->copy.kv);
    bool is_same = slice_equal(buffer_slice(&model->source.out), buffer_slice(&model->twin.out));
    buffer_append_byte(&model->shown, '\0');
    if (!is_fed || !is_equal || !is_same) {
        for (uint32_t i = 0; i < count; i++) {
            step_print(&steps[i], &model->trace);
            buffer_append_byte(&model->trace, '\n');
        }
        buffer_append_byte(&model->trace, '\0');
        printf("seed %" PRIu64 ", entry of kind %d:\n%sgives %s\n", model->life.seed, (int)kind,
               model->trace.data, model->shown.data);
        model->life.has_failed = true;
    }
    CHECK(is_fed);
    CHECK(is_equal);
    CHECK(is_same);
    arena_free(&model->round.arena);
    return model->shown.data;
}

/* Calls with "; " between them. */
static const char *commit_line(struct model *model, enum entry_kind kind, const char *line)
{
    struct step steps[STEPS_MAX];
    uint32_t count = 0;
    for (; *line != '\0'; line += strspn(line, "; ")) {
        step_make(&model->round, &steps[count++], "%.*s", (int)strcspn(line, ";"), line);
        line += strcspn(line, ";");
    }
    return commit(model, kind, steps, count);
}

/* The keys l, h, s, z and x get so many items, and l has only `kinds` different ones. */
static void fill(struct model *model, uint32_t count, uint32_t kinds)
{
    struct step *steps = arena_alloc(&model->round.arena, sizeof(*steps) * count * 5);
    struct step *step = steps;
    for (uint32_t i = 1; i <= count; i++) {
        step_make(&model->round, step++, "rpush l %u", i % kinds);
        step_make(&model->round, step++, "hset h %u v", i);
        step_make(&model->round, step++, "sadd s %u", i);
        step_make(&model->round, step++, "zadd z %u %u", i, i);
        step_make(&model->round, step++, "xadd x %u-0 f v", i);
    }
    (void)commit(model, ENTRY_EFFECT, steps, count * 5);
}

/* ── random lives ────────────────────────────────────────────────────────────────────────────── */

static uint64_t number_from(const char *variable, uint64_t otherwise)
{
    const char *text = getenv(variable);
    return text != NULL ? strtoull(text, NULL, 10) : otherwise;
}

static void draw_any(struct model *model, struct step *step)
{
    do {
        step_draw(&model->round, FORM_MULTI, step);
    } while ((step->command->flags & COMMAND_WRITE) == 0 ||
             strcmp(row_group(step->command), "pubsub") == 0);
    put_into_database(model, step, below(model, 8) == 0 ? below(model, DATABASES_USED) : 0);
}

/* Of the keys of `fill`.  In a call, # is a number up to about their size, and ? a small one. */
static void draw_deep(struct model *model, struct step *step)
{
    static const char *const calls[] = {
        "lpush l ? #",
        "rpush l ? ? #",
        "lpop l ?",
        "rpop l ?",
        "lset l # ?",
        "lrem l ? ?",
        "lrem l -? ?",
        "lrem l 1 #",
        "linsert l before # ?",
        "linsert l after ? #",
        "ltrim l ? -2",
        "lmove l l left right",
        "lmove l l right left",
        "hset h # ? ? ?",
        "hdel h # ?",
        "hexpire h ? fields 2 # ?",
        "hpersist h fields 1 ?",
        "hincrby h ? 1",
        "spop s ?",
        "sadd s # #",
        "zadd z # # #.1 #",
        "zremrangebyscore z # #",
        "xadd x * ? ?",
        "xdel x #-0 ?-0",
        "xgroup create x g 0",
        "xgroup create x g? #",
        "xgroup destroy x g?",
        "xreadgroup group g c? count ? streams x >",
        "xreadgroup group g? c count # streams x >",
        "xreadgroup group g c? streams x 0",
        "xgroup delconsumer x g c?",
        "xack x g ?-0 1?-0",
        "xclaim x g c? 0 #-0 ?-0 force",
        "xautoclaim x g c? 0 0 count ?",
        "xtrim x minid ??",
        "xtrim x maxlen # acked",
        "xnack x g fail ids 2 ?-0 1?-0",
        "copy x y replace",
        "copy y x replace",
        "setrange t #? ?",
        "append t #",
    };
    struct buffer line = { 0 };
    for (const char *at = calls[below(model, ARRAY_COUNT(calls))]; *at != '\0'; at++) {
        if (*at == '#' || *at == '?') {
            buffer_printf(&line, "%u", below(model, *at == '#' ? 600 : 5));
        } else {
            buffer_append_byte(&line, *at);
        }
    }
    step_make(&model->round, step, "%.*s", (int)line.size, line.data);
    buffer_free(&line);
}

static void live(struct model *model, uint32_t entries, void (*draw)(struct model *, struct step *))
{
    for (; entries > 0 && !model->life.has_failed; entries--) {
        struct step steps[STEPS_MAX];
        uint32_t count = 1 + below(model, 2) * below(model, STEPS_MAX);
        for (uint32_t i = 0; i < count; i++) {
            draw(model, &steps[i]);
        }
        (void)commit(model, below(model, 2) == 0 ? ENTRY_COMMAND : ENTRY_EFFECT, steps, count);
        model->life.wall_ms += below(model, 16) == 0 ? TICK_MS : 0;
        if (below(model, 32) == 0) {
            (void)commit(model, ENTRY_EXPIRE, steps, 0);
            reshape(&model->twin);
        }
    }
}

TEST(calls_of_the_whole_table)
{
    uint64_t seed = number_from("SIM_SEED", 1);
    for (uint64_t end = seed + number_from("SIM_SEEDS", test_rounds(27)); seed < end; seed++) {
        struct model *model = setup(seed);
        struct plan *plan = &model->life.plan;
        plan_draw(plan, &model->life.prng, /* has_modules= */ true);
        thresholds = plan->thresholds;
        model->round.focus[0] = plan->types[2 * seed % plan->names_count];
        model->round.focus[1] = seed % 2 == 0 ? "stream" : model->round.focus[0];
        live(model, 300, draw_any);
        teardown(model);
    }
}

TEST(changes_inside_large_values)
{
    uint64_t seed = number_from("SIM_SEED", 1);
    for (uint64_t end = seed + number_from("SIM_SEEDS", test_rounds(6)); seed < end; seed++) {
        struct model *model = setup(seed);
        fill(model, seed % 3 == 0 ? 20 : 600, seed % 2 == 0 ? 4 : 500);
        live(model, 150, draw_deep);
        teardown(model);
    }
}

/* ── what the commands look like ─────────────────────────────────────────────────────────────── */

static const struct {
    const char *calls, *commands; /* NULL: they are the same */
} examples[] = {
    { "SET k 1", NULL },
    { "INCRBYFLOAT k 0.5", "SET k 1.5" },
    { "SETNX k 2; LPUSH k a; DEL none; SADD s 1; LREM l 0 none", "" },
    { "MOVE k 1", "SELECT 1; SET k 1.5; SELECT 0; DEL k" },
    { "LPUSH l a b", NULL },
    { "RPUSH l c", NULL },
    { "LPOP l", NULL },
    { "LPUSH l d; RPOP l", NULL },
    { "LSET l 9 e", NULL },
    { "LREM l 1 12", NULL },
    { "LINSERT l AFTER 14 f", NULL },
    { "LTRIM l 5 -1", NULL },
    { "HSET h 7 w", NULL },
    { "HDEL h 8", NULL },
    { "HEXPIRE h 1 FIELDS 1 9", "HPEXPIREAT h 1700000001000 FIELDS 1 9" },
    { "EXPIRE s 1", "PEXPIREAT s 1700000001000" },
    { "SREM s 3", NULL },
    { "ZINCRBY z 0.1 5", "ZADD z 5.1 5" },
    { "ZPOPMIN z", "ZREM z 1" },
    { "XADD x * f w", "XADD x 1700000000000-0 f w" },
    { "XDEL x 1-0", NULL },
    { "XGROUP CREATE x g 0-0 ENTRIESREAD 0; XGROUP CREATECONSUMER x g c", NULL },
    { "XCLAIM x g c 0 2-0 3-0 TIME 5 RETRYCOUNT 1 FORCE JUSTID", NULL },
    { "XACK x g 2-0 3-0", NULL },
};

TEST(a_small_change_is_a_small_command)
{
    for (uint32_t i = 0; i < 4; i++) {
        struct model *model = setup(1);
        enum entry_kind kind = i % 2 == 0 ? ENTRY_COMMAND : ENTRY_EFFECT;
        fill(model, i < 2 ? 40 : LONG_COUNT, UINT32_MAX);
        for (size_t at = 0; at < ARRAY_COUNT(examples); at++) {
            const char *calls = examples[at].calls;
            const char *commands = examples[at].commands;
            CHECK(is(commit_line(model, kind, calls), commands != NULL ? commands : calls));
        }
        model->life.wall_ms += TICK_MS;
        CHECK(is(commit_line(model, kind, "SADD s 1"), "DEL s; SADD s 1"));
        CHECK(is(commit_line(model, kind, "HSET h 9 v"), "HDEL h 9; HSET h 9 v"));
        CHECK(is(commit_line(model, kind, "ZREMRANGEBYSCORE z 102 400"),
                 i < 2 ? "" : "ZREMRANGEBYRANK z 100 398"));
        teardown(model);
    }
}

/* Each LINSERT would search the list, both here and in the copy. */
TEST(writes_among_equal_elements_are_no_insertions)
{
    struct model *model = setup(1);
    const char *calls = "LSET l 2000 a; LSET l 2002 b; LSET l 2004 c";
    fill(model, LONG_COUNT, /* kinds= */ 1);
    CHECK(is(commit_line(model, ENTRY_EFFECT, calls), calls));
    teardown(model);
}

static uint64_t crc_of_commit(uint64_t crc, const struct model *model, struct encoder *encoder)
{
    struct commit last = { .position.stamp = encoder->at.stamp + 300000000,
                           .count = model->result.count,
                           .commands = buffer_slice(&model->source.out) };
    CHECK(encoder_put(encoder, &last));
    for (struct slice run = encoder_take(encoder, UINT64_MAX); run.size > 0;
         run = encoder_take(encoder, UINT64_MAX)) {
        crc = crc64(crc, run.data, run.size);
    }
    return crc;
}

/* A replica continues by counting bytes, also at a node of another build.  If the same calls give
 * other bytes than a release, those need a cluster version and new `formats` in checkpoints.c. */
TEST(the_replication_id_names_these_bytes)
{
    struct replication_id id = { .has_field_expiries = true };
    struct buffer text = { 0 };
    struct encoder encoder;
    uint64_t crc = 0;
    encoder_init(&encoder, &id, (struct checkpoint){ 0 });
    for (uint32_t count = 40; count <= 600; count += 560) {
        struct model *model = setup(1);
        model->version = VERSION_0_4;
        fill(model, count, /* kinds= */ 30);
        for (size_t at = 0; at < ARRAY_COUNT(examples) + 200; at++) {
            struct step step;
            if (at < ARRAY_COUNT(examples)) {
                (void)commit_line(model, ENTRY_COMMAND, examples[at].calls);
            } else {
                draw_deep(model, &step);
                (void)commit(model, ENTRY_COMMAND, &step, 1);
            }
            crc = crc_of_commit(crc, model, &encoder);
        }
        teardown(model);
    }
    replication_id_write(&id, &text);
    buffer_printf(&text, " %016" PRIx64, crc);
    buffer_append_byte(&text, '\0');
    CHECK(is(text.data + strspn(text.data, "0"), "db000101 e1463e93961c98b0"));
    buffer_free(&text);
}

TEST(streams_that_go_back_or_are_made_anew)
{
    static const char *const lines[] = {
        "xadd x 9-0 f v; xreadgroup group g c streams x >; xdel x 9-0",
        "xadd x 9-0 f v; xreadgroup group g c streams x >; xtrim x maxlen 0; xsetid x 0-0",
        "xdel x 3-0; xsetid x 3-0 maxdeletedid 1-0; xsetid x 2-0",
        "xtrim x maxlen 0; xsetid x 1-0; xadd x 2-0 f other",
        "xack x g 2-0; xtrim x maxlen 0 acked",
        "xgroup delconsumer x g c; xclaim x g c 0 2-0 force",
        "xgroup destroy x g; xgroup create x g 0; xreadgroup group g c streams x >",
        "del x; xadd x 1-0 e v; xadd x 2-0 e v; xadd x 3-0 e v; xgroup create x h 0",
    };
    for (size_t i = 0; i < 2 * ARRAY_COUNT(lines); i++) {
        struct model *model = setup(i);
        fill(model, 3, 3);
        (void)commit_line(model, ENTRY_COMMAND,
                          "xgroup create x g 0; xreadgroup group g c streams x >; expire x 9");
        CHECK(*commit_line(model, i % 2 == 0 ? ENTRY_COMMAND : ENTRY_EFFECT, lines[i / 2]) != '\0');
        (void)commit_line(model, ENTRY_COMMAND, "copy x y; xtrim x maxlen 0; xsetid x 0-0");
        teardown(model);
    }
}

TEST(to_release_a_deleted_entry_is_a_small_command)
{
    for (uint32_t i = 0; i < 2; i++) {
        struct model *model = setup(1);
        enum entry_kind kind = i == 0 ? ENTRY_COMMAND : ENTRY_EFFECT;
        fill(model, 600, 3);
        (void)commit_line(model, kind,
                          "xgroup create x g 0; xreadgroup group g c count 4 streams x >; "
                          "xtrim x minid 9");
        model->version = VERSION_0_4;
        CHECK(strstr(commit_line(model, kind, "xnack x g fail ids 1 1-0"), "DEL x; XADD") != NULL);
        model->version = VERSION_NEWEST;
        CHECK(is(commit_line(model, kind, "xnack x g silent ids 1 2-0"),
                 "XNACK x g FAIL IDS 1 2-0 RETRYCOUNT 0"));
        CHECK(is(commit_line(model, kind, "xnack x g fail ids 1 3-0; xgroup delconsumer x g c"),
                 "XNACK x g FAIL IDS 1 3-0 RETRYCOUNT 1; XGROUP DELCONSUMER x g c; XACK x g 4-0"));
        teardown(model);
    }
}

TEST(commands_beyond_the_bound_are_lost)
{
    struct model *model = setup(1);
    fill(model, LONG_COUNT, UINT32_MAX);
    model->bytes_max = 1000;
    CHECK(is(commit_line(model, ENTRY_COMMAND, "MOVE l 1; MOVE x 1"), "lost"));
    CHECK(model->source.out.size < 2 * model->bytes_max);
    CHECK(is(commit_line(model, ENTRY_EFFECT, "FLUSHALL; SET k v"), "SET k v"));
    teardown(model);
}

TEST_MAIN
