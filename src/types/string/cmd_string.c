/*
 * cmd_string.c — several keys at once, and parts of values.
 *
 *   MGET MSET MSETNX STRLEN APPEND GETRANGE SUBSTR SETRANGE
 *
 * A value never grows past text_bytes_max.
 *
 * Read next: cmd_counter.c.
 */
#include <stdckdint.h>

#include "command/args.h"
#include "db/notify/notify.h"
#include "types/common/items_reply.h"
#include "types/common/string_reply.h"
#include "types/string/commands.h"

/* ── several keys ────────────────────────────────────────────────────────────────────────────── */

static bool is_string(const struct kv_entry *entry)
{
    return entry != NULL && kv_entry_type(entry) == KV_STRING;
}

/* A short request may name a long value many times.  Few keys are not looked up twice:
 * text_reply sees to those that are longer than an argument.  False: the error was answered. */
static bool mget_is_bounded(struct command_ctx *ctx)
{
    if (LIKELY(ctx->argc - 1 <= REPLY_VALUES_BYTES_MAX / VALUE_BYTES_MAX)) {
        return true;
    }
    uint64_t bytes = 0;
    for (uint32_t i = 1; i < ctx->argc && bytes <= REPLY_VALUES_BYTES_MAX; i++) {
        const struct kv_entry *entry = db_peek_head(ctx, ctx->argv[i]);
        bytes += is_string(entry) ? kv_entry_value_size(entry) : 0;
    }
    return items_reply_fits(ctx, /* count= */ 0, bytes);
}

void mget_command(struct command_ctx *ctx)
{
    if (!mget_is_bounded(ctx)) {
        return;
    }
    reply_array(ctx->reply, ctx->argc - 1);
    for (uint32_t i = 1; i < ctx->argc; i++) {
        const struct kv_entry *entry = db_read(ctx, ctx->argv[i]);
        if (!is_string(entry)) {
            reply_null(ctx->reply);
        } else {
            text_reply(ctx, entry);
        }
    }
}

void mset_command(struct command_ctx *ctx)
{
    for (uint32_t i = 1; i + 1 < ctx->argc; i += 2) {
        notify_setting(ctx, ctx->argv[i]);
        db_replace(ctx, ctx->argv[i], ctx->argv[i + 1]);
        notify(ctx, NOTIFY_SET, ctx->argv[i]);
    }
    reply_ok(ctx->reply);
    reply_version(ctx->reply, db_logged_version(ctx));
}

void msetnx_command(struct command_ctx *ctx)
{
    for (uint32_t i = 1; i < ctx->argc; i += 2) {
        if (db_peek_head(ctx, ctx->argv[i]) != NULL) {
            reply_integer(ctx->reply, 0);
            return;
        }
    }
    for (uint32_t i = 1; i + 1 < ctx->argc; i += 2) {
        notify_setting(ctx, ctx->argv[i]);
        db_put(ctx, ctx->argv[i], ctx->argv[i + 1], KV_NO_EXPIRY);
        notify(ctx, NOTIFY_SET, ctx->argv[i]);
    }
    reply_integer(ctx->reply, 1);
}

/* ── reading parts ───────────────────────────────────────────────────────────────────────────── */

void strlen_command(struct command_ctx *ctx)
{
    struct kv_scratch scratch;
    struct slice value;
    if (db_text_unchecked(ctx, db_read(ctx, ctx->argv[1]), &scratch, &value)) {
        reply_integer(ctx->reply, (int64_t)value.size);
    }
}

/* Bytes `start` to `end`, both included, negative ones counted from the end. */
static struct slice slice_range(struct slice value, int64_t start, int64_t end)
{
    const struct slice nothing = { value.data, 0 };
    int64_t size = (int64_t)value.size;
    if (start < 0 && end < 0 && start > end) {
        return nothing;
    }
    start = start < 0 ? start + size : start;
    end = end < 0 ? end + size : end;
    start = start < 0 ? 0 : start;
    end = end < 0 ? 0 : end;
    end = end >= size ? size - 1 : end;
    if (start > end || size == 0) {
        return nothing;
    }
    return (struct slice){ value.data + start, (size_t)(end - start + 1) };
}

void getrange_command(struct command_ctx *ctx)
{
    int64_t start = 0;
    int64_t end = 0;
    if (!args_i64(ctx, 2, &start) || !args_i64(ctx, 3, &end)) {
        return;
    }
    struct kv_scratch scratch;
    struct slice value;
    const struct kv_entry *entry = db_read(ctx, ctx->argv[1]);
    if (db_text_unchecked(ctx, entry, &scratch, &value)) {
        struct slice part = slice_range(value, start, end);
        if (UNLIKELY(part.size > VALUE_BYTES_MAX)) {
            text_reply_long(ctx, entry, part);
            return;
        }
        kv_entry_check_part(entry, (size_t)(part.data - value.data), part.size);
        reply_bulk(ctx->reply, part);
    }
}

/* ── changing parts ──────────────────────────────────────────────────────────────────────────── */

/* False, with the error written, when offset + size is no size a value may have. */
static bool check_size(struct command_ctx *ctx, uint64_t offset, uint64_t size)
{
    uint64_t sum = 0;
    if (ckd_add(&sum, offset, size) || sum > text_bytes_max(ctx)) {
        return args_refuse(ctx, "ERR string exceeds maximum allowed size (proto-max-bulk-len)");
    }
    return true;
}

void append_command(struct command_ctx *ctx)
{
    struct slice more = ctx->argv[2];
    const struct kv_entry *entry = db_peek(ctx, ctx->argv[1]);
    struct kv_scratch scratch;
    struct slice value;
    if (!db_text_unchecked(ctx, entry, &scratch, &value) ||
        !check_size(ctx, value.size, more.size)) {
        return;
    }
    int64_t size = (int64_t)(value.size + more.size);
    if (entry == NULL) {
        db_put(ctx, ctx->argv[1], more, KV_NO_EXPIRY);
    } else {
        db_overwrite(ctx, ctx->argv[1], value.size, more);
    }
    notify(ctx, NOTIFY_APPEND, ctx->argv[1]);
    reply_integer(ctx->reply, size);
}

int setrange_prepare(struct command_ctx *ctx)
{
    int64_t offset = 0;
    if (!args_i64(ctx, 2, &offset)) {
        return 1;
    }
    if (offset < 0) {
        reply_error(ctx->reply, "ERR offset is out of range");
        return 1;
    }
    /* Writing nothing anywhere is allowed and changes nothing. */
    bool is_ok = ctx->argv[3].size == 0 || check_size(ctx, (uint64_t)offset, ctx->argv[3].size);
    return is_ok ? 0 : 1;
}

void setrange_command(struct command_ctx *ctx)
{
    int64_t offset = 0;
    if (!args_i64(ctx, 2, &offset)) {
        return;
    }
    struct slice part = ctx->argv[3];
    const struct kv_entry *entry = db_peek(ctx, ctx->argv[1]);
    struct kv_scratch scratch;
    struct slice value;
    if (!db_text_unchecked(ctx, entry, &scratch, &value)) {
        return;
    }
    if (part.size == 0) {
        reply_integer(ctx->reply, (int64_t)value.size);
        return;
    }
    if (!check_size(ctx, (uint64_t)offset, part.size)) {
        return;
    }
    size_t end = (size_t)offset + part.size;
    int64_t size = (int64_t)(end > value.size ? end : value.size);
    db_overwrite(ctx, ctx->argv[1], (size_t)offset, part);
    notify(ctx, NOTIFY_SETRANGE, ctx->argv[1]);
    reply_integer(ctx->reply, size);
}
