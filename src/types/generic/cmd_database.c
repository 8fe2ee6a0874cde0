/*
 * cmd_database.c — commands that move keys from one database to another.
 *
 *   MOVE SWAPDB    (COPY ... DB: cmd_key.c; SELECT: cmd_connection.c; FLUSHDB: cmd_keyspace.c)
 *
 * A key has the same slot in every database, so MOVE stays within one partition.  SWAPDB rewrites
 * all keys of both databases, as one batch of effects.
 *
 * Read next: base/database_prefix.h.
 */
#include "base/assert.h"
#include "base/mem.h"
#include "base/text.h"
#include "command/args.h"
#include "db/effect.h"
#include "db/notify/notify.h"
#include "types/generic/commands.h"

static const char out_of_range[] = "ERR DB index is out of range";

/* ── MOVE key db ─────────────────────────────────────────────────────────────────────────────── */

int move_prepare(struct command_ctx *ctx)
{
    int64_t database = 0;
    if (!args_i64(ctx, 2, &database)) {
        return 1;
    }
    if (!command_has_database(ctx, database)) {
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
    char *room = mem_alloc(from.size + DATABASE_PREFIX_BYTES_MAX);
    struct slice to = database_key(room, (uint32_t)database, database_bare(from));
    const struct kv_entry *entry = db_peek(ctx, from);
    bool is_moved = entry != NULL && db_peek_head(ctx, to) == NULL;
    if (is_moved) {
        db_move(ctx, from, to, entry);
        notify(ctx, NOTIFY_MOVE_FROM, from);
        notify(ctx, NOTIFY_MOVE_TO, to);
    }
    mem_free(room);
    reply_integer(ctx->reply, is_moved);
}

/* ── SWAPDB db db ────────────────────────────────────────────────────────────────────────────── */

static bool swap_read(struct command_ctx *ctx, uint32_t *out)
{
    int64_t numbers[2] = { 0 };
    const char *wrong =
        !text_to_i64(ctx->argv[1], &numbers[0])   ? "ERR invalid first DB index"
        : !text_to_i64(ctx->argv[2], &numbers[1]) ? "ERR invalid second DB index"
        : !command_has_database(ctx, numbers[0]) || !command_has_database(ctx, numbers[1])
            ? out_of_range
            : NULL;
    if (wrong != NULL) {
        return args_refuse(ctx, wrong);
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

void swapdb_command(struct command_ctx *ctx)
{
    uint32_t databases[2];
    if (!swap_read(ctx, databases)) {
        return;
    }
    ASSERT(ctx->effects != NULL);
    effects_swap_databases(ctx->effects, databases[0], databases[1], db_expired_ms(ctx));
    reply_ok(ctx->reply);
}
