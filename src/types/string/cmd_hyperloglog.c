/*
 * cmd_hyperloglog.c — counting different elements without keeping them.
 *
 *   PFADD PFCOUNT PFMERGE
 *
 * PFCOUNT does not write the count into the value as Redis does: it is a read.
 *
 * Read next: hll.h.
 */
#include "base/mem.h"
#include "command/args.h"
#include "db/notify/notify.h"
#include "types/common/slices.h"
#include "types/string/commands.h"
#include "types/string/hll.h"

/* Merges what an entry holds, if there is one; false when an error has been written. */
static bool merge_entry(struct command_ctx *ctx, const struct kv_entry *entry, struct hll *hll)
{
    struct kv_scratch scratch;
    struct slice value;
    if (!db_text(ctx, entry, &scratch, &value)) {
        return false;
    }
    switch (entry == NULL ? HLL_OK : hll_merge(hll, value)) {
    case HLL_OK:
        return true;
    case HLL_NOT_ONE:
        return args_refuse(ctx, "WRONGTYPE Key is not a valid HyperLogLog string value.");
    case HLL_CORRUPT:
        return args_refuse(ctx, "INVALIDOBJ Corrupted HLL object detected");
    }
    return false;
}

/* Of all keys from argv[1] on, each once. */
static bool merge_keys(struct command_ctx *ctx, struct hll *hll)
{
    struct slices keys = { mem_alloc(ctx->argc * sizeof(keys.at[0])), ctx->argc - 1 };
    memcpy(keys.at, ctx->argv + 1, keys.count * sizeof(keys.at[0]));
    slices_once_each(&keys, ctx->seed);
    bool is_ok = true;
    for (uint64_t i = 0; is_ok && i < keys.count; i++) {
        is_ok = merge_entry(ctx, db_read(ctx, keys.at[i]), hll);
    }
    mem_free(keys.at);
    return is_ok;
}

static void put(struct command_ctx *ctx, const struct kv_entry *before, const struct hll *hll)
{
    char bytes[HLL_BYTES_MAX];
    uint64_t expire_ms = before == NULL ? KV_NO_EXPIRY : kv_entry_expire_ms(before);
    db_put_raw(ctx, ctx->argv[1], slice_make(bytes, hll_write(hll, bytes)), expire_ms);
    notify(ctx, NOTIFY_PFADD, ctx->argv[1]);
}

void pfadd_command(struct command_ctx *ctx)
{
    struct hll hll = { 0 };
    const struct kv_entry *entry = db_peek(ctx, ctx->argv[1]);
    if (!merge_entry(ctx, entry, &hll)) {
        return;
    }
    bool is_changed = entry == NULL;
    for (uint32_t i = 2; i < ctx->argc; i++) {
        is_changed |= hll_add(&hll, ctx->argv[i]);
    }
    if (is_changed) {
        put(ctx, entry, &hll);
    }
    reply_integer(ctx->reply, is_changed);
}

void pfcount_command(struct command_ctx *ctx)
{
    struct hll hll = { 0 };
    if (merge_keys(ctx, &hll)) {
        reply_integer(ctx->reply, (int64_t)hll_count(&hll));
    }
}

/* The destination is a source, too. */
void pfmerge_command(struct command_ctx *ctx)
{
    struct hll hll = { 0 };
    if (merge_keys(ctx, &hll)) {
        put(ctx, db_peek(ctx, ctx->argv[1]), &hll);
        reply_ok(ctx->reply);
    }
}
