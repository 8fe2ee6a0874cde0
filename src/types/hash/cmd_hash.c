/*
 * cmd_hash.c — the basic hash commands.
 *
 *   HSET HMSET HSETNX HGET HMGET HGETALL HKEYS HVALS HLEN HSTRLEN HEXISTS HDEL HINCRBY HINCRBYFLOAT
 *
 * Read next: storage/values/items.h, cmd_random_and_scan.c (HSCAN, HRANDFIELD), cmd_hash_expire.c.
 */
#include <stdckdint.h>

#include "base/text.h"
#include "command/args.h"
#include "types/common/decimal.h"
#include "types/common/items_commands.h"
#include "types/common/items_range_reply.h"
#include "types/common/items_reply.h"
#include "types/common/noop_write_predicates.h"
#include "types/hash/commands.h"

/* ── writing ─────────────────────────────────────────────────────────────────────────────────── */

/* Checks that HSET or HMSET has a value for each field, and replies with an arity error if not. */
int hset_prepare(struct command_ctx *ctx)
{
    if (ctx->argc % 2 == 0) {
        return 0;
    }
    command_reply_arity(ctx->reply, ctx->command);
    return 1;
}

/* Sets the command's fields, and counts the new ones in *out_added.  Returns false after replying
 * with WRONGTYPE. */
static bool set_fields(struct command_ctx *ctx, int64_t *out_added)
{
    struct items hash;
    if (!db_items_edit(ctx, ctx->argv[1], KV_HASH, &hash)) {
        return false;
    }
    *out_added = 0;
    for (uint32_t i = 2; i + 1 < ctx->argc; i += 2) {
        *out_added += items_set(&hash, ctx->argv[i], ctx->argv[i + 1]);
    }
    db_items_end(ctx, ctx->argv[1], &hash);
    notify(ctx, NOTIFY_HSET, ctx->argv[1]);
    return true;
}

void hset_command(struct command_ctx *ctx)
{
    int64_t added = 0;
    if (set_fields(ctx, &added)) {
        reply_integer(ctx->reply, added);
    }
}

void hmset_command(struct command_ctx *ctx)
{
    int64_t added = 0;
    if (set_fields(ctx, &added)) {
        reply_ok(ctx->reply);
    }
}

void hsetnx_command(struct command_ctx *ctx)
{
    struct items hash;
    if (!db_items_edit(ctx, ctx->argv[1], KV_HASH, &hash)) {
        return;
    }
    struct item there;
    bool is_new = !items_find(&hash, ctx->argv[2], &there);
    if (is_new) {
        (void)items_set(&hash, ctx->argv[2], ctx->argv[3]);
    }
    items_end_write(ctx, ctx->argv[1], &hash, NOTIFY_HSET);
    reply_integer(ctx->reply, is_new);
}

bool hsetnx_is_noop(struct command_ctx *ctx)
{
    struct items hash;
    struct item there;
    return db_items(ctx, ctx->argv[1], KV_HASH, &hash) && items_find(&hash, ctx->argv[2], &there);
}

void hdel_command(struct command_ctx *ctx)
{
    items_remove_run(ctx, KV_HASH, NOTIFY_HDEL);
}

/* ── numbers ─────────────────────────────────────────────────────────────────────────────────── */

int hincrby_prepare(struct command_ctx *ctx)
{
    int64_t increment = 0;
    return args_i64(ctx, 3, &increment) ? 0 : 1;
}

/* Adds `increment` to the integer in a hash field.  Returns NULL, or an error message if the value
 * is not an integer or would overflow. */
static const char *add_integer(struct items *hash, struct slice field, int64_t increment,
                               int64_t *out_sum)
{
    struct item item;
    int64_t value = 0;
    if (items_find(hash, field, &item) && !text_to_i64(item.value, &value)) {
        return "ERR hash value is not an integer";
    }
    if (ckd_add(out_sum, value, increment)) {
        return "ERR increment or decrement would overflow";
    }
    char text[TEXT_I64_BYTES_MAX];
    items_set_keep_ttl(hash, field, slice_make(text, text_from_i64(*out_sum, text)));
    return NULL;
}

void hincrby_command(struct command_ctx *ctx)
{
    int64_t increment = 0;
    struct items hash;
    if (!args_i64(ctx, 3, &increment) || !db_items_edit(ctx, ctx->argv[1], KV_HASH, &hash)) {
        return;
    }
    int64_t sum = 0;
    const char *wrong = add_integer(&hash, ctx->argv[2], increment, &sum);
    db_items_end(ctx, ctx->argv[1], &hash);
    if (wrong != NULL) {
        reply_error(ctx->reply, wrong);
    } else {
        notify(ctx, NOTIFY_HINCRBY, ctx->argv[1]);
        reply_integer(ctx->reply, sum);
    }
}

int hincrbyfloat_prepare(struct command_ctx *ctx)
{
    char sum[DECIMAL_BYTES_MAX];
    size_t size = 0;
    enum decimal_result result = decimal_add(slice_from("0"), ctx->argv[3], sum, &size);
    if (result == DECIMAL_OK) {
        return 0;
    }
    reply_error(ctx->reply, result == DECIMAL_NOT_A_NUMBER ? "ERR value is not a valid float"
                                                           : "ERR value is NaN or Infinity");
    return 1;
}

void hincrbyfloat_command(struct command_ctx *ctx)
{
    struct items hash;
    if (!db_items_edit(ctx, ctx->argv[1], KV_HASH, &hash)) {
        return;
    }
    struct item item;
    struct slice value = items_find(&hash, ctx->argv[2], &item) ? item.value : slice_from("0");
    char text[DECIMAL_BYTES_MAX];
    struct slice sum = { text, 0 };
    enum decimal_result result = decimal_add(value, ctx->argv[3], text, &sum.size);
    if (result == DECIMAL_OK) {
        items_set_keep_ttl(&hash, ctx->argv[2], sum);
    }
    db_items_end(ctx, ctx->argv[1], &hash);
    if (result == DECIMAL_OK) {
        notify(ctx, NOTIFY_HINCRBYFLOAT, ctx->argv[1]);
        reply_bulk(ctx->reply, sum);
    } else {
        reply_error(ctx->reply, result == DECIMAL_NOT_A_NUMBER
                                    ? "ERR hash value is not a float"
                                    : "ERR increment would produce NaN or Infinity");
    }
}

/* ── reading fields ──────────────────────────────────────────────────────────────────────────── */

void hget_command(struct command_ctx *ctx)
{
    struct items hash;
    struct item item;
    if (!db_items(ctx, ctx->argv[1], KV_HASH, &hash)) {
        return;
    }
    if (items_find_lazily(&hash, ctx->argv[2], &item)) {
        items_reply_read(ctx, &hash, item.value);
    } else {
        reply_null(ctx->reply);
    }
}

void hmget_command(struct command_ctx *ctx)
{
    struct items hash;
    struct item item;
    if (!db_items(ctx, ctx->argv[1], KV_HASH, &hash) ||
        !items_reply_fits_members(ctx, &hash, ctx->argv + 2, ctx->argc - 2)) {
        return;
    }
    reply_array(ctx->reply, ctx->argc - 2);
    for (uint32_t i = 2; i < ctx->argc; i++) {
        if (items_find_lazily(&hash, ctx->argv[i], &item)) {
            items_reply_read(ctx, &hash, item.value);
        } else {
            reply_null(ctx->reply);
        }
    }
}

void hstrlen_command(struct command_ctx *ctx)
{
    struct items hash;
    struct item item;
    if (db_items(ctx, ctx->argv[1], KV_HASH, &hash)) {
        bool is_there = items_find_lazily(&hash, ctx->argv[2], &item);
        reply_integer(ctx->reply, is_there ? (int64_t)item.value.size : 0);
    }
}

void hexists_command(struct command_ctx *ctx)
{
    struct items hash;
    struct item item;
    if (db_items(ctx, ctx->argv[1], KV_HASH, &hash)) {
        reply_integer(ctx->reply, items_find_lazily(&hash, ctx->argv[2], &item));
    }
}

void hlen_command(struct command_ctx *ctx)
{
    items_count_run(ctx, KV_HASH);
}

/* ── reading all ─────────────────────────────────────────────────────────────────────────────── */

/* Replies with a whole hash that has few live fields among many expired ones.  The reply equals
 * that of items_range_reply, but the expired fields are not visited. */
static void reply_few(struct command_ctx *ctx, struct items *hash, enum range_form form)
{
    struct ranks live = { 0 };
    for (uint64_t i = items_count(hash); i > 0; i--) {
        ranks_add(&live, i - 1);
    }
    ranks_include_expired(&live, hash, /* may_search= */ true);
    ranks_sort(&live);
    if (items_reply_fits_ranks(ctx, hash, &live)) {
        (form == RANGE_MAP ? reply_map : reply_array)(ctx->reply, (uint32_t)live.count);
        for (uint64_t i = 0; i < live.count; i++) {
            struct item item = items_get(hash, live.at[i]);
            reply_bulk(ctx->reply, form == RANGE_VALUES ? item.value : item.member);
            if (form == RANGE_MAP) {
                reply_bulk(ctx->reply, item.value);
            }
        }
    }
    ranks_free(&live);
}

static void reply_all(struct command_ctx *ctx, enum range_form form)
{
    struct items hash;
    if (!db_items(ctx, ctx->argv[1], KV_HASH, &hash)) {
        return;
    }
    uint64_t count = items_count(&hash);
    if (UNLIKELY(count > 0 && ranks_are_few(count, &hash)) &&
        !items_range_is_streamed(ctx->reply, hash.large, count)) {
        reply_few(ctx, &hash, form);
    } else {
        (void)items_range_reply(ctx, &hash, (struct items_range){ .form = form, .count = count });
    }
}

void hgetall_command(struct command_ctx *ctx)
{
    reply_all(ctx, RANGE_MAP);
}

void hkeys_command(struct command_ctx *ctx)
{
    reply_all(ctx, RANGE_MEMBERS);
}

void hvals_command(struct command_ctx *ctx)
{
    reply_all(ctx, RANGE_VALUES);
}
