/*
 * cmd_debug.c — DEBUG: for tests and for looking closely; guarded by enable-debug-command.
 */
#include "base/arena.h"
#include "base/endian.h"
#include "base/hash.h"
#include "base/text.h"
#include "services/admin/admin.h"
#include "storage/kv/kv_digest.h"
#include "storage/kv/kv_disk_tier.h"
#include "storage/kv/kv_entry.h"
#include "storage/values/items.h"
#include "types/generic/value_dispatch.h"

#include <inttypes.h>
#include <stdio.h>

enum {
    DEBUG_SLEEP_MS_MAX = 60 * 1000, /* it stops the whole node */
    DIGEST_TEXT_MAX = 41,           /* 40 digits, as Redis's SHA-1 */
    DIGEST_SCAN_COUNT = 512,
};

struct digest {
    uint64_t low, high;
};

static struct digest entry_digest(const struct kv_entry *entry, struct slice key, uint64_t now_ms);
static void digest_add_partition(struct digest *sum, const struct kv *kv, uint64_t now_ms);
static void digest_reply(struct reply *reply, struct digest digest);

/* The row of DEBUG names no keys, so those of its subcommands get their database here. */
static void run_in_database(struct command_ctx *ctx, uint32_t database)
{
    const struct command *row = command_subcommand_lookup(ctx->command, ctx->argv[1]);
    const struct slice *given = ctx->argv;
    struct arena arena = { 0 };
    struct slice *argv = arena_alloc(&arena, ctx->argc * sizeof(*argv));
    memcpy(argv, given, ctx->argc * sizeof(*argv));
    for (struct key_walk walk = { 0 };
         row != NULL && command_key_next(row, ctx->argc, given, &walk);) {
        char *room = arena_alloc(&arena, given[walk.at].size + DATABASE_PREFIX_BYTES_MAX);
        argv[walk.at] = database_key(room, database, given[walk.at]);
    }
    ctx->argv = argv;
    subcommand_command(ctx);
    ctx->argv = given;
    arena_free(&arena);
}

void debug_command(struct command_ctx *ctx)
{
    const struct conn_info *info = conn_info(ctx->conn);
    bool is_local = info->port_kind == PORT_UNIX || strncmp(info->address, "127.", 4) == 0 ||
                    strncmp(info->address, "[::1]", 5) == 0 ||
                    strncmp(info->address, "::1", 3) == 0;
    enum host_debug allowed = ctx->host->options.debug;
    if (allowed == HOST_DEBUG_NO || (allowed == HOST_DEBUG_LOCAL && !is_local)) {
        reply_error(ctx->reply,
                    "ERR DEBUG command not allowed. If the enable-debug-command option is set to "
                    "\"local\", you can run it from a local connection, otherwise you need to set "
                    "this option in the configuration file, and then restart the server.");
        return;
    }
    run_in_database(ctx, info->settings.database);
}

/* DEBUG SLEEP seconds */
void debug_sleep_command(struct command_ctx *ctx)
{
    double seconds = 0;
    if (!text_to_double(ctx->argv[2], &seconds) || seconds < 0) {
        reply_error(ctx->reply, "ERR value is not a valid float");
        return;
    }
    double ms = seconds * 1000;
    ctx->host->sleep(ctx->host,
                     ms > (double)DEBUG_SLEEP_MS_MAX ? DEBUG_SLEEP_MS_MAX : (uint64_t)ms);
    reply_ok(ctx->reply);
}

void debug_unload_command(struct command_ctx *ctx)
{
    reply_integer(ctx->reply, (int64_t)ctx->host->unload(ctx->host));
}

/* The second half of a string is cut off, or the key is gone.  As with bad memory, neither its
 * version, its seal nor the partition's sums know of it. */
static void corrupt_much(struct command_ctx *ctx, struct kv *kv, struct slice key)
{
    bool drops = args_is(ctx, 3, "drop");
    uint64_t hash = kv_hash(kv, key);
    const struct kv_entry *entry = kv_find(kv, key, hash, ctx->now_ms);
    if (ctx->argc > 4 || !(drops || args_is(ctx, 3, "cut"))) {
        (void)args_syntax_error(ctx);
        return;
    }
    if (entry == NULL || (!drops && kv_entry_type(entry) != KV_STRING)) {
        reply_error(ctx->reply, entry == NULL ? "ERR no such key" : "ERR the key holds no string");
        return;
    }
    uint32_t range = (uint32_t)(hash >> (64 - KV_DIGEST_BITS));
    uint64_t sum = kv_digests(kv)[range];
    if (drops) {
        (void)kv_delete(kv, key, hash);
    } else {
        struct kv_scratch scratch;
        struct slice value = kv_entry_value(entry, &scratch);
        uint16_t seal = entry->seal;
        kv_put(kv, key, hash, slice_make(value.data, value.size / 2), kv_entry_expire_ms(entry),
               kv_entry_version(entry));
        ((struct kv_entry *)(uintptr_t)kv_peek(kv, key, hash))->seal = seal;
    }
    kv_digest_settle(kv, range, sum);
    reply_ok(ctx->reply);
}

/* DEBUG CORRUPT key [ZERO | LOSE | CUT | DROP]; without one of these a bit flips. */
void debug_corrupt_command(struct command_ctx *ctx)
{
    struct slice key = ctx->argv[2];
    struct kv *kv = ctx->keyspace->partitions[keyspace_partition(ctx->keyspace, key)];
    enum kv_harm harm = KV_HARM_FLIP;
    if (ctx->argc == 4 && args_is(ctx, 3, "zero")) {
        harm = KV_HARM_ZERO;
    } else if (ctx->argc == 4 && args_is(ctx, 3, "lose")) {
        harm = KV_HARM_LOSE;
    }
    if (ctx->argc > 3 && harm == KV_HARM_FLIP) {
        corrupt_much(ctx, kv, key);
    } else if (kv_corrupt(kv, key, kv_hash(kv, key), harm)) {
        reply_ok(ctx->reply);
    } else {
        reply_error(ctx->reply, "ERR no such key");
    }
}

/* Redis's line; where it shows an address we show the version, which says more. */
void debug_object_command(struct command_ctx *ctx)
{
    const struct kv_entry *entry = db_look(ctx, ctx->argv[2]);
    if (entry == NULL) {
        reply_error(ctx->reply, "ERR no such key");
        return;
    }
    char line[256];
    (void)snprintf(line, sizeof(line),
                   "Value at:0x0 refcount:1 encoding:%s serializedlength:%zu lru:0 "
                   "lru_seconds_idle:0 version:%" PRIu64 " expires:%" PRIu64 " memory:%zu",
                   encoding_name(ctx->keyspace, entry), kv_entry_value_size(entry) + 1,
                   db_version(ctx, ctx->argv[2], entry), kv_entry_expire_ms(entry),
                   kv_entry_memory(entry));
    reply_status(ctx->reply, line);
}

/* The same for equal contents, whatever the order or the replica; zeros when there are no keys. */
void debug_digest_command(struct command_ctx *ctx)
{
    struct digest sum = { 0, 0 };
    const struct keyspace *keyspace = ctx->keyspace;
    for (uint32_t i = 0; i < keyspace->count; i++) {
        digest_add_partition(&sum, keyspace->partitions[i], ctx->now_ms);
    }
    digest_reply(ctx->reply, sum);
}

/* DEBUG DIGEST-VALUE key [key ...]: a copy under another name has the same. */
void debug_digest_value_command(struct command_ctx *ctx)
{
    reply_array(ctx->reply, ctx->argc - 2);
    for (uint32_t i = 2; i < ctx->argc; i++) {
        const struct kv_entry *entry = db_look(ctx, ctx->argv[i]);
        digest_reply(ctx->reply, entry == NULL ? (struct digest){ 0, 0 }
                                               : entry_digest(entry, slice_from(""), ctx->now_ms));
    }
}

void debug_jmap_command(struct command_ctx *ctx)
{
    reply_error(ctx->reply, "ERR DEBUG JMAP is not supported by this server");
}

/* DEBUG SET-ACTIVE-EXPIRE <0 | 1> */
void debug_set_active_expire_command(struct command_ctx *ctx)
{
    int64_t active = 0;
    if (args_i64(ctx, 2, &active)) {
        *ctx->host->is_expiry_active = active != 0;
        reply_ok(ctx->reply);
    }
}

static void digest_add_partition(struct digest *sum, const struct kv *kv, uint64_t now_ms)
{
    const struct kv_entry *entries[DIGEST_SCAN_COUNT + KV_SCAN_SLACK];
    uint64_t position = 0;
    do {
        uint32_t count =
            kv_scan(kv, &position, DIGEST_SCAN_COUNT, entries, (uint32_t)ARRAY_COUNT(entries));
        for (uint32_t i = 0; i < count; i++) {
            struct kv_entry *copy =
                kv_entry_is_gone(entries[i], now_ms) ? NULL : kv_read_copy(kv, entries[i]);
            if (copy != NULL) {
                struct digest digest = entry_digest(copy, kv_entry_key(copy), now_ms);
                sum->low ^= digest.low;
                sum->high ^= digest.high;
                kv_entry_free(copy);
            }
        }
    } while (position != 0);
}

static struct digest digest_of(struct slice bytes, uint64_t seed)
{
    struct hash_128 hash = hash_128(bytes, seed);
    return (struct digest){ hash.low, hash.high ^ seed };
}

/* Lists: in their order.  Others: in any. */
static struct digest items_digest(const struct kv_entry *entry, uint64_t seed, uint64_t now_ms)
{
    struct digest sum = { seed, 0 };
    struct items items;
    struct items_walk walk;
    struct item item;
    items_of(&items, entry);
    items.now_ms = now_ms;
    if (!type_is_collection(items.type)) { /* its layout depends on how it came to be */
        struct buffer dumped = { 0 };
        rdb_put_items(&dumped, &items);
        sum = digest_of(buffer_slice(&dumped), seed);
        buffer_free(&dumped);
        return sum;
    }
    items_walk_begin(&walk, &items, 0);
    while (items_next(&walk, &item)) {
        uint64_t score = load_u64(&item.score);
        struct digest member = digest_of(item.member, seed ^ score);
        struct digest value = digest_of(item.value, member.low);
        sum.low = (items.type == KV_LIST ? sum.low * 31 : sum.low) + value.low;
        sum.high = (items.type == KV_LIST ? sum.high * 31 : sum.high) + value.high;
    }
    return sum;
}

/* Key, value and expiry, each hashed with a seed that depends on the ones before. */
static struct digest entry_digest(const struct kv_entry *entry, struct slice key, uint64_t now_ms)
{
    struct kv_scratch scratch;
    uint64_t seed = hash_bytes(key.data, key.size, kv_entry_expire_ms(entry));
    return kv_entry_type(entry) == KV_STRING ? digest_of(kv_entry_value(entry, &scratch), seed)
                                             : items_digest(entry, seed, now_ms);
}

static void digest_reply(struct reply *reply, struct digest digest)
{
    char text[DIGEST_TEXT_MAX];
    (void)snprintf(text, sizeof(text), "00000000%016" PRIx64 "%016" PRIx64, digest.high,
                   digest.low);
    reply_status(reply, text);
}
