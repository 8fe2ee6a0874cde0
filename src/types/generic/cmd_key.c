/*
 * cmd_key.c — commands on keys whatever their values are.
 *
 *   DEL UNLINK EXISTS TOUCH TYPE RENAME RENAMENX COPY OBJECT
 *
 * Read next: cmd_expire.c, cmd_keyspace.c.
 */
#include "base/compare.h"
#include "base/mem.h"
#include "command/args.h"
#include "db/notify/notify.h"
#include "db/overlay/remote_key_hooks.h"
#include "storage/kv/kv_entry.h"
#include "types/generic/commands.h"
#include "types/generic/value_dispatch.h"

void del_command(struct command_ctx *ctx)
{
    int64_t deleted = 0;
    for (uint32_t i = 1; i < ctx->argc; i++) {
        deleted += notify_delete(ctx, ctx->argv[i]);
    }
    reply_integer(ctx->reply, deleted);
}

void exists_command(struct command_ctx *ctx)
{
    int64_t found = 0;
    for (uint32_t i = 1; i < ctx->argc; i++) {
        bool is_there = db_ask(ctx, ctx->argv[i]) != NULL;
        if (is_there && ctx->command->opcode == OPCODE_touch) {
            (void)db_peek_head(ctx, ctx->argv[i]);
        }
        found += is_there;
    }
    reply_integer(ctx->reply, found);
}

void type_command(struct command_ctx *ctx)
{
    const struct kv_entry *entry = db_look_head(ctx, ctx->argv[1]);
    if (entry == NULL) {
        notify_miss(ctx, ctx->argv[1]);
    }
    reply_status(ctx->reply, entry == NULL ? "none" : type_rows[kv_entry_type(entry)].name);
}

/* ── moving and copying ──────────────────────────────────────────────────────────────────────── */

/* Returns true if other keys know the source of a RENAME by its old name, and names one of them.
 * They know an unfinished key by the new one. */
static bool is_linked(const struct command_ctx *ctx, const struct kv_entry *entry,
                      struct slice *out_other)
{
    return value_links(entry, out_other) != LINKS_NONE &&
           !slice_equal(ctx->argv[1], ctx->argv[2]) &&
           !slice_begins(database_bare(ctx->argv[1]), UNFINISHED_KEY_PREFIX);
}

/* A logged command must stay in its partition, and an overlay in its group. */
static bool may_relink(const struct command_ctx *ctx)
{
    return command_has(ctx, FEATURE_RENAMED_RULES) && command_sees_all_keys(ctx) &&
           (ctx->effects != NULL || ctx->logged_under == 0);
}

/* The entry to rename; NULL when the error has been written. */
static const struct kv_entry *rename_source(struct command_ctx *ctx)
{
    const struct kv_entry *entry = db_peek(ctx, ctx->argv[1]);
    struct slice other;
    if (entry == NULL) {
        reply_error(ctx->reply, "ERR no such key");
    } else if (is_linked(ctx, entry, &other) && !may_relink(ctx)) {
        reply_errorf(ctx->reply,
                     "ERR a key with a compaction rule cannot be renamed with several groups, or "
                     "before CLUSTER UPGRADE; run TS.DELETERULE for it and '%.*s' first",
                     (int)min_u64(other.size, 128), other.data);
        return NULL;
    }
    return entry;
}

static void rename_to(struct command_ctx *ctx, const struct kv_entry *entry)
{
    struct slice from = ctx->argv[1];
    struct slice to = ctx->argv[2];
    if (!slice_equal(from, to)) {
        int old_type = notify_renewing(ctx, to);
        enum kv_type type = kv_entry_type(entry);
        bool has_links = is_linked(ctx, entry, &(struct slice){ 0 });
        db_move(ctx, from, to, entry);
        if (has_links) {
            type_ops_of(type)->relink(ctx, from, to);
        }
        notify(ctx, NOTIFY_RENAME_FROM, from);
        notify(ctx, NOTIFY_RENAME_TO, to);
        notify_replaced(ctx, to, old_type, type);
    }
}

void rename_command(struct command_ctx *ctx)
{
    const struct kv_entry *entry = rename_source(ctx);
    if (entry != NULL) {
        rename_to(ctx, entry);
        reply_ok(ctx->reply);
    }
}

void renamenx_command(struct command_ctx *ctx)
{
    const struct kv_entry *entry = rename_source(ctx);
    if (entry == NULL) {
        return;
    }
    bool is_free = db_peek(ctx, ctx->argv[2]) == NULL;
    if (is_free) {
        rename_to(ctx, entry);
    }
    reply_integer(ctx->reply, is_free);
}

struct copy {
    bool is_replace;
    uint32_t database; /* of the destination */
};

/* COPY source destination [DB db] [REPLACE]; false when an error has been written. */
static bool copy_parse(struct command_ctx *ctx, struct copy *out)
{
    *out = (struct copy){ .database = database_of(ctx->argv[1]) };
    for (uint32_t i = 3; i < ctx->argc; i++) {
        int64_t db = 0;
        if (args_is(ctx, i, "replace")) {
            out->is_replace = true;
        } else if (args_is(ctx, i, "db") && i + 1 < ctx->argc) {
            i += 1;
            if (!args_i64(ctx, i, &db)) {
                return false;
            }
            if (db < INT32_MIN || db > INT32_MAX) {
                return args_refuse(ctx, "ERR value is out of range, value must between -2147483648 "
                                        "and 2147483647");
            }
            if (!command_has_database(ctx, db)) {
                return args_refuse(ctx, "ERR DB index is out of range");
            }
            out->database = (uint32_t)db;
        } else {
            return args_refuse(ctx, SYNTAX_ERROR);
        }
    }
    if (slice_equal(ctx->argv[1], ctx->argv[2]) && out->database == database_of(ctx->argv[1])) {
        return args_refuse(ctx, "ERR source and destination objects are the same");
    }
    return true;
}

int copy_prepare(struct command_ctx *ctx)
{
    struct copy copy;
    return copy_parse(ctx, &copy) ? 0 : 1;
}

void copy_command(struct command_ctx *ctx)
{
    struct copy copy;
    if (!copy_parse(ctx, &copy)) {
        return;
    }
    struct slice bare = database_bare(ctx->argv[2]);
    char *room = mem_alloc(bare.size + DATABASE_PREFIX_BYTES_MAX);
    struct slice to = database_key(room, copy.database, bare);
    const struct kv_entry *entry = notify_peek(ctx, ctx->argv[1]);
    bool is_copied = entry != NULL && (copy.is_replace || db_peek_head(ctx, to) == NULL);
    if (is_copied) {
        int old_type = notify_renewing(ctx, to);
        enum kv_type type = kv_entry_type(entry);
        db_put_copy(ctx, to, entry, kv_entry_expire_ms(entry));
        notify(ctx, NOTIFY_COPY_TO, to);
        notify_replaced(ctx, to, old_type, type);
    }
    mem_free(room);
    reply_integer(ctx->reply, is_copied);
}

/* ── OBJECT ──────────────────────────────────────────────────────────────────────────────────── */

/* OBJECT looks without counting a hit; NULL when the reply (nil) has been written. */
static const struct kv_entry *object_entry(struct command_ctx *ctx)
{
    const struct kv_entry *entry = db_look(ctx, ctx->argv[2]);
    if (entry == NULL) {
        reply_null(ctx->reply);
    }
    return entry;
}

void object_encoding_command(struct command_ctx *ctx)
{
    const struct kv_entry *entry = object_entry(ctx);
    if (entry == NULL) {
        return;
    }
    reply_text(ctx->reply, encoding_name(ctx->keyspace, entry));
}

#define POLICIES_DIFFER                                                                            \
    "Please note that when switching between policies at runtime LRU and LFU data will take some " \
    "time to adjust."

/* Replicas differ in hints, and have to remember the same answer to a transaction that writes. */
static void reply_hint(struct command_ctx *ctx, uint64_t hint)
{
    reply_integer(ctx->reply, ctx->version != 0 ? 0 : (int64_t)hint);
}

/* How often it was used, up to three, since the cache looked at it. */
void object_freq_command(struct command_ctx *ctx)
{
    const struct kv_entry *entry = object_entry(ctx);
    if (entry == NULL) {
        return;
    }
    if (ctx->keyspace->is_lfu) {
        reply_hint(ctx, kv_entry_uses(entry));
    } else {
        reply_error(ctx->reply, "ERR An LFU maxmemory policy is not selected, access frequency not "
                                "tracked. " POLICIES_DIFFER);
    }
}

void object_idletime_command(struct command_ctx *ctx)
{
    const struct kv_entry *entry = object_entry(ctx);
    if (entry == NULL) {
        return;
    }
    if (ctx->keyspace->is_lfu) {
        reply_error(
            ctx->reply,
            "ERR An LFU maxmemory policy is selected, idle time not tracked. " POLICIES_DIFFER);
    } else {
        reply_hint(ctx, db_idle_s(ctx, ctx->argv[2], entry));
    }
}

/* Values are never shared. */
void object_refcount_command(struct command_ctx *ctx)
{
    if (object_entry(ctx) != NULL) {
        reply_integer(ctx->reply, 1);
    }
}
