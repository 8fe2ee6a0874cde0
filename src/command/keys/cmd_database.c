/*
 * cmd_database.c — commands that take keys from one database to another.
 *
 *   MOVE SWAPDB    (COPY ... DB: cmd_key.c; SELECT: cmd_connection.c; FLUSHDB: cmd_keyspace.c)
 *
 * A key has the same slot in every database, so MOVE stays in its partition.  SWAPDB rewrites all
 * keys of both databases, as one batch of effects: a lone node can, a cluster has no such batch.
 *
 * Read next: base/database.h.
 */
#include "base/assert.h"
#include "base/mem.h"
#include "base/text.h"
#include "command/args.h"
#include "command/command_table.h"
#include "command/effect.h"
#include "storage/kv/kv_entry.h"

static const char out_of_range[] = "ERR DB index is out of range";

static bool is_database(int64_t number)
{
    return number >= 0 && number < DATABASES;
}

/* ── MOVE key db ─────────────────────────────────────────────────────────────────────────────── */

int move_prepare(struct command_ctx *ctx)
{
    int64_t database = 0;
    if (!args_i64(ctx, 2, &database)) {
        return 1;
    }
    if (!is_database(database)) {
        reply_error(ctx->reply, out_of_range);
        return 1;
    }
    if ((uint32_t)database == database_of(ctx->argv[1])) {
        reply_error(ctx->reply, "ERR source and destination objects are the same");
        return 1;
    }
    return 0;
}

void move_command(struct command_ctx *ctx)
{
    if (move_prepare(ctx) != 0) {
        return;
    }
    int64_t database = 0;
    (void)text_to_i64(ctx->argv[2], &database);
    struct slice from = ctx->argv[1];
    char *room = mem_alloc(from.size + DATABASE_MARK_BYTES);
    struct slice to = database_key(room, (uint32_t)database, database_bare(from));
    const struct kv_entry *entry = db_peek(ctx, from);
    bool is_moved = entry != NULL && db_peek(ctx, to) == NULL;
    if (is_moved) {
        db_put_copy(ctx, to, entry, kv_entry_expire_ms(entry));
        (void)db_delete(ctx, from);
    }
    mem_free(room);
    reply_integer(ctx->reply, is_moved);
}

/* ── SWAPDB db db ────────────────────────────────────────────────────────────────────────────── */

static bool swap_read(struct command_ctx *ctx, uint32_t *out)
{
    int64_t numbers[2] = { 0 };
    const char *wrong = !text_to_i64(ctx->argv[1], &numbers[0])   ? "ERR invalid first DB index"
                        : !text_to_i64(ctx->argv[2], &numbers[1]) ? "ERR invalid second DB index"
                        : !is_database(numbers[0]) || !is_database(numbers[1]) ? out_of_range
                                                                               : NULL;
    if (wrong != NULL) {
        reply_error(ctx->reply, wrong);
        return false;
    }
    out[0] = (uint32_t)numbers[0];
    out[1] = (uint32_t)numbers[1];
    return true;
}

int swapdb_prepare(struct command_ctx *ctx)
{
    uint32_t databases[2];
    if (!swap_read(ctx, databases)) {
        return 1;
    }
    if (databases[0] == databases[1]) {
        reply_ok(ctx->reply);
        return 1;
    }
    return 0;
}

/* What is there stays as it is while effects are collected, so it can be walked. */
static void put_into(struct command_ctx *ctx, const struct kv_entry *entry, uint32_t to)
{
    struct slice bare = database_bare(kv_entry_key(entry));
    char *room = mem_alloc(bare.size + DATABASE_MARK_BYTES);
    db_put_copy(ctx, database_key(room, to, bare), entry, kv_entry_expire_ms(entry));
    mem_free(room);
}

/* How many bytes both databases have, up to about EFFECTS_BYTES_MAX; `puts`: each entry is put
 * where it goes, too. */
static size_t swap_each(struct command_ctx *ctx, const uint32_t *databases, bool puts)
{
    enum { STEP = 256 };
    const struct kv_entry *entries[STEP + KV_SCAN_SLACK];
    size_t bytes = 0;
    for (uint32_t p = 0; p < ctx->keyspace->count && bytes <= EFFECTS_BYTES_MAX; p++) {
        uint64_t position = 0;
        do {
            uint32_t count = kv_scan(ctx->keyspace->partitions[p], &position, STEP, entries,
                                     ARRAY_COUNT(entries));
            for (uint32_t i = 0; i < count; i++) {
                uint32_t database = database_of(kv_entry_key(entries[i]));
                bool is_first = database == databases[0];
                if (!is_first && database != databases[1]) {
                    continue;
                }
                bytes += kv_entry_memory(entries[i]) + kv_entry_value_size(entries[i]);
                if (puts) {
                    put_into(ctx, entries[i], databases[is_first]);
                }
            }
        } while (position != 0 && bytes <= EFFECTS_BYTES_MAX);
    }
    return bytes;
}

void swapdb_command(struct command_ctx *ctx)
{
    uint32_t databases[2];
    if (!swap_read(ctx, databases)) {
        return;
    }
    ASSERT(ctx->effects != NULL);
    if (!effects_are_none(ctx->effects)) {
        reply_error(ctx->reply, "ERR SWAPDB has to stand before all writes of a transaction");
        return;
    }
    if (swap_each(ctx, databases, /* puts= */ false) > EFFECTS_BYTES_MAX) {
        reply_errorf(ctx->reply,
                     "ERR databases of more than %d MiB together cannot be swapped; nothing was "
                     "changed",
                     EFFECTS_BYTES_MAX >> 20);
        return;
    }
    db_clear_database(ctx, databases[0]);
    db_clear_database(ctx, databases[1]);
    (void)swap_each(ctx, databases, /* puts= */ true);
    reply_ok(ctx->reply);
}
