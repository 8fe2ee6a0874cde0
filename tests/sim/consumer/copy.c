/*
 * copy.c — see copy.h.  Each database is a keyspace of its own, on which the commands' functions
 * run directly.  One more holds the code of each library under its name, and likewise the
 * definition of each search index.
 */
#include "consumer/copy.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/text.h"
#include "base/wire_reader.h"
#include "command/command.h"
#include "rdb/rdb_dump_payload.h"
#include "rdb/rdb_file.h"
#include "services/table.h"

enum { LIBRARIES = DATABASES_MAX, SLOT_BITS = 14, NOW_MS = 1 };

struct copy {
    struct keyspace *databases[LIBRARIES + 1]; /* owned; NULL: empty */
    uint32_t selected;
    uint64_t version;
    struct arena arena; /* of replies, until a public function returns */
    struct buffer out;
};

#define WORD slice_from
#define RUN(copy, ...)                                                                             \
    run(copy, ARRAY_COUNT(((struct slice[]){ __VA_ARGS__ })), (struct slice[]){ __VA_ARGS__ })

struct copy *copy_new(void)
{
    return mem_zalloc(sizeof(struct copy));
}

static void flush(struct copy *copy, uint32_t first, uint32_t count)
{
    for (uint32_t i = first; i < first + count; i++) {
        if (copy->databases[i] != NULL) {
            keyspace_deinit(copy->databases[i]);
            mem_free(copy->databases[i]);
            copy->databases[i] = NULL;
        }
    }
}

void copy_free(struct copy *copy)
{
    if (copy != NULL) {
        flush(copy, 0, LIBRARIES + 1);
        arena_free(&copy->arena);
        buffer_free(&copy->out);
        mem_free(copy);
    }
}

static struct value run(struct copy *copy, uint32_t argc, const struct slice *argv)
{
    struct keyspace **keyspace = &copy->databases[copy->selected];
    if (*keyspace == NULL) {
        *keyspace = mem_zalloc(sizeof(**keyspace));
        keyspace_init(*keyspace, PARTITIONS_MIN, 1);
        (*keyspace)->slot_shift = SLOT_BITS; /* all keys lie in the first partition */
        kv_set_time((*keyspace)->partitions[0], NOW_MS);
        /* By that clock any real sample is from the far future, which this version accepts. */
        (*keyspace)->cluster_version = VERSION_0_8;
    }
    struct value value = { .type = '-', .text = WORD("no such command") };
    struct command_stats_delta stats = { 0 };
    struct reply reply;
    struct command_ctx ctx = { .command = command_resolve(argc, argv),
                               .argv = argv,
                               .argc = argc,
                               .reply = &reply,
                               .keyspace = *keyspace,
                               .now_ms = NOW_MS,
                               .stats = &stats,
                               .arena = &copy->arena };
    if (ctx.command == NULL || command_check(ctx.command, argc, argv) != COMMAND_FITS) {
        return value;
    }
    copy->out.size = 0;
    reply_begin(&reply, PROTOCOL_RESP3, &copy->out, (struct slice){ NULL, 0 });
    if (command_prepare(&ctx) == 0) {
        ctx.version = (ctx.command->flags & COMMAND_WRITE) != 0 ? ++copy->version : 0;
        ctx.command->run(&ctx);
    }
    reply_end(&reply);
    size_t size = value_parse(buffer_slice(&copy->out), &copy->arena, &value);
    ASSERT(size > 0 && size == copy->out.size);
    return value;
}

int64_t copy_number(struct copy *copy, uint32_t database, const char *key)
{
    int64_t number = 0;
    copy->selected = database;
    (void)text_to_i64(RUN(copy, WORD("GET"), WORD(key)).text, &number);
    return number;
}

/* ── changing ────────────────────────────────────────────────────────────────────────────────── */

bool copy_load(struct copy *copy, struct slice pieces)
{
    struct buffer bytes = { 0 };
    struct buffer payload = { 0 };
    buffer_append_text(&bytes, "REDIS0012");
    buffer_append_slice(&bytes, pieces);
    rdb_put_end(&bytes, 0);
    struct rdb_file file;
    struct rdb_record record;
    enum rdb_file_result result = RDB_FILE_DAMAGED;
    bool goes_on = rdb_file_begin(&file, buffer_slice(&bytes));
    while (goes_on && (result = rdb_file_next(&file, &record)) == RDB_FILE_RECORD) {
        char digits[TEXT_I64_BYTES_MAX];
        struct slice expiry = slice_make(digits, text_from_u64(record.expire_ms, digits));
        payload.size = 0;
        buffer_append_byte(&payload, (char)record.form);
        buffer_append_slice(&payload, record.value);
        rdb_payload_end(&payload, 0);
        copy->selected = record.database;
        struct value reply =
            RUN(copy, WORD("RESTORE"), record.key, expiry, buffer_slice(&payload), WORD("ABSTTL"));
        goes_on = reply.type != '-';
    }
    copy->selected = LIBRARIES;
    for (struct slice rest = buffer_slice(&file.libraries), code; rdb_texts_next(&rest, &code);) {
        (void)RUN(copy, WORD("SET"), rdb_library_name(code), code);
    }
    for (struct slice rest = buffer_slice(&file.indexes), packed; rdb_texts_next(&rest, &packed);) {
        struct wire words = wire_of(packed);
        (void)RUN(copy, WORD("SET"), wire_text(&words), packed);
    }
    rdb_file_free(&file);
    buffer_free(&bytes);
    buffer_free(&payload);
    arena_free(&copy->arena);
    return result == RDB_FILE_END;
}

/* FT.CREATE, FT.ALTER or FT.DROPINDEX */
static struct value apply_definition(struct copy *copy, const struct value *command)
{
    struct slice name = command->items[1].text;
    copy->selected = LIBRARIES;
    if (value_is(&command->items[0], "FT.DROPINDEX")) {
        return RUN(copy, WORD("DEL"), name);
    }
    CLEANUP(buffer_free) struct buffer packed = { 0 };
    bool alters = value_is(&command->items[0], "FT.ALTER");
    for (uint32_t i = alters ? 4 : 1; i < command->count; i++) {
        buffer_append_sized(&packed, command->items[i].text);
    }
    return alters ? RUN(copy, WORD("APPEND"), name, buffer_slice(&packed))
                  : RUN(copy, WORD("SET"), name, buffer_slice(&packed), WORD("NX"));
}

static struct value apply(struct copy *copy, const struct value *command, uint64_t *database)
{
    const struct value *words = command->items;
    struct slice last = words[command->count - 1].text;
    bool is_function = value_is(&words[0], "FUNCTION");
    copy->selected = is_function ? LIBRARIES : (uint32_t)*database;
    if (value_is(&words[0], "SELECT")) {
        bool is_valid = text_to_u64(last, database) && *database < DATABASES_MAX;
        return (struct value){ .type = is_valid ? '+' : '-' };
    }
    if (value_is(&words[0], "FLUSHALL")) {
        flush(copy, 0, DATABASES_MAX);
        return (struct value){ .type = '+' };
    }
    if (value_is(&words[0], "FLUSHDB") || (is_function && value_is(&words[1], "FLUSH"))) {
        flush(copy, copy->selected, 1);
        return (struct value){ .type = '+' };
    }
    if (slice_begins(words[0].text, "FT.")) {
        return apply_definition(copy, command);
    }
    if (is_function) {
        return value_is(&words[1], "LOAD") ? RUN(copy, WORD("SET"), rdb_library_name(last), last)
                                           : RUN(copy, WORD("DEL"), last);
    }
    struct slice *argv = arena_alloc(&copy->arena, command->count * sizeof(*argv));
    for (uint32_t i = 0; i < command->count; i++) {
        argv[i] = words[i].text;
    }
    return run(copy, command->count, argv);
}

bool copy_apply(struct copy *copy, struct slice commands, struct buffer *why)
{
    uint64_t database = 0;
    while (commands.size > 0) {
        struct value command;
        size_t size = value_parse(commands, &copy->arena, &command);
        struct value reply = apply(copy, &command, &database);
        if (reply.type == '-') {
            value_print(&command, why);
            buffer_append_text(why, " answers ");
            value_print(&reply, why);
            return false;
        }
        commands = slice_make(commands.data + size, commands.size - size);
    }
    arena_free(&copy->arena);
    return true;
}

/* ── comparing ───────────────────────────────────────────────────────────────────────────────── */

/* Blanks what no command can set in a map of XINFO STREAM FULL, and the times of deliveries, which
 * XCLAIM caps at the copy's clock.  Returns the list of maps in it; NULL: it has none. */
static const struct value *stream_blank(const struct value *map)
{
    static const char *const names[] = { "radix-tree-keys", "radix-tree-nodes", "seen-time",
                                         "active-time" };
    const struct value *inner = NULL;
    for (uint32_t at = 0; at < map->count; at += 2) {
        const struct value *name = &map->items[at];
        struct value *value = &map->items[at + 1];
        for (size_t i = 0; i < ARRAY_COUNT(names); i++) {
            value->text = value_is(name, names[i]) ? WORD("") : value->text;
        }
        for (uint32_t i = 0; value_is(name, "pending") && i < value->count; i++) {
            value->items[i].items[value->items[i].count - 2].text = WORD("");
        }
        inner = value_is(name, "groups") || value_is(name, "consumers") ? value : inner;
    }
    return inner;
}

static struct value stream_read(struct copy *copy, struct slice key)
{
    struct value stream =
        RUN(copy, WORD("XINFO"), WORD("STREAM"), key, WORD("FULL"), WORD("COUNT"), WORD("0"));
    const struct value *groups = stream_blank(&stream);
    for (uint32_t i = 0; groups != NULL && i < groups->count; i++) {
        const struct value *consumers = stream_blank(&groups->items[i]);
        for (uint32_t at = 0; consumers != NULL && at < consumers->count; at++) {
            (void)stream_blank(&consumers->items[at]);
        }
    }
    return stream;
}

/* Each field, its value and its expiry. */
static struct value hash_read(struct copy *copy, struct slice key)
{
    struct value pairs = RUN(copy, WORD("HGETALL"), key);
    struct value hash = { .type = '*' };
    hash.items = arena_alloc(&copy->arena, sizeof(*hash.items) * pairs.count * 2);
    for (uint32_t at = 0; at < pairs.count; at += 2) {
        hash.items[hash.count++] = pairs.items[at];
        hash.items[hash.count++] = pairs.items[at + 1];
        hash.items[hash.count++] =
            RUN(copy, WORD("HPEXPIRETIME"), key, WORD("FIELDS"), WORD("1"), pairs.items[at].text);
    }
    return hash;
}

/* Returns a hash of the key's type, expiry and contents, and prints them unless `out` is NULL. */
static uint64_t key_read(struct copy *copy, struct slice key, struct buffer *out)
{
    struct value type = RUN(copy, WORD("TYPE"), key);
    struct value expiry = RUN(copy, WORD("PEXPIRETIME"), key);
    struct value contents;
    uint32_t unordered = 0;
    if (value_is(&type, "hash")) {
        contents = hash_read(copy, key);
        unordered = 3;
    } else if (value_is(&type, "set")) {
        contents = RUN(copy, WORD("SMEMBERS"), key);
        unordered = 1;
    } else if (value_is(&type, "list")) {
        contents = RUN(copy, WORD("LRANGE"), key, WORD("0"), WORD("-1"));
    } else if (value_is(&type, "zset")) {
        contents = RUN(copy, WORD("ZRANGE"), key, WORD("0"), WORD("-1"), WORD("WITHSCORES"));
    } else if (value_is(&type, "stream")) {
        contents = stream_read(copy, key);
    } else {
        contents = RUN(copy, slice_from(value_is(&type, "string") ? "GET" : "DUMP"), key);
    }
    ASSERT(contents.type != '-');
    if (out != NULL) {
        struct value parts[] = { type, expiry, contents };
        value_print(&(struct value){ .type = '*', .count = 3, .items = parts }, out);
    }
    return value_hash(&type) + 3 * value_hash(&expiry) +
           5 * (unordered > 0 ? value_hash_unordered(&contents, unordered) : value_hash(&contents));
}

bool copy_equals(struct copy *copy, struct copy *base, struct buffer *why)
{
    for (uint32_t database = 0; database <= LIBRARIES; database++) {
        if (copy->databases[database] == NULL && base->databases[database] == NULL) {
            continue;
        }
        copy->selected = base->selected = database;
        struct value ours = RUN(copy, WORD("KEYS"), WORD("*"));
        struct value theirs = RUN(base, WORD("KEYS"), WORD("*"));
        ASSERT(ours.type == '*' && theirs.type == '*');
        /* If the lists differ, the longer one has a key that the other lacks. */
        const struct value *keys = ours.count > theirs.count ? &ours : &theirs;
        for (uint32_t i = 0; i < keys->count; i++) {
            struct slice key = keys->items[i].text;
            if (key_read(copy, key, NULL) != key_read(base, key, NULL)) {
                text_print(key, why);
                buffer_printf(why, " of database %u is\n    ", database);
                (void)key_read(copy, key, why);
                buffer_append_text(why, "\n  and in the cluster\n    ");
                (void)key_read(base, key, why);
                return false;
            }
        }
    }
    arena_free(&copy->arena);
    return true;
}
