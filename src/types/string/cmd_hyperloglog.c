/*
 * cmd_hyperloglog.c — the HyperLogLog commands, which estimate the number of distinct elements.
 *
 *   PFADD PFCOUNT PFMERGE
 *
 * Unlike in Redis, PFCOUNT does not cache the count in the value, so it is a pure read.
 *
 * Read next: hll.h.
 */
#include "base/hash.h"
#include "base/mem.h"
#include "command/args.h"
#include "db/notify/notify.h"
#include "types/common/slice_set.h"
#include "types/string/commands.h"
#include "types/string/hll.h"

/* Merges the HyperLogLog in `entry`, which may be NULL, into `hll`.  Returns false after replying
 * with an error. */
static bool merge_entry(struct command_ctx *ctx, const struct kv_entry *entry, struct hll *hll)
{
    struct kv_scratch scratch;
    struct slice value;
    if (!db_text(ctx, entry, &scratch, &value)) {
        return false;
    }
    enum hll_result result = entry == NULL ? HLL_OK : hll_merge(hll, value);
    switch (result) {
    case HLL_OK:
        return true;
    case HLL_WRONG_FORMAT:
        return args_refuse(ctx, "WRONGTYPE Key is not a valid HyperLogLog string value.");
    case HLL_CORRUPT:
        return args_refuse(ctx, "INVALIDOBJ Corrupted HLL object detected");
    }
    return false;
}

/* Merges the HyperLogLogs of all distinct keys from argv[1] on into `hll`.  Returns false after
 * replying with an error. */
static bool merge_keys(struct command_ctx *ctx, struct hll *hll)
{
    struct slices keys = { mem_alloc(ctx->argc * sizeof(keys.at[0])), ctx->argc - 1 };
    memcpy(keys.at, ctx->argv + 1, keys.count * sizeof(keys.at[0]));
    slices_deduplicate(&keys, ctx->seed);
    bool is_ok = true;
    for (uint64_t i = 0; is_ok && i < keys.count; i++) {
        is_ok = merge_entry(ctx, db_read(ctx, keys.at[i]), hll);
    }
    mem_free(keys.at);
    return is_ok;
}

static void put_bytes(struct command_ctx *ctx, const struct kv_entry *before, struct slice value)
{
    uint64_t expire_ms = before == NULL ? KV_NO_EXPIRY : kv_entry_expire_ms(before);
    db_put_raw(ctx, ctx->argv[1], value, expire_ms);
    notify(ctx, NOTIFY_PFADD, ctx->argv[1]);
}

static void put(struct command_ctx *ctx, const struct kv_entry *before, const struct hll *hll)
{
    char bytes[HLL_BYTES_MAX];
    put_bytes(ctx, before, slice_make(bytes, hll_write(hll, bytes)));
}

/* Adds the elements to a dense HyperLogLog, and returns true if a register changed, which is rare.
 * The whole value is then rewritten, because a Redis replica may have cached its count in the
 * header. */
static bool add_to_dense(struct command_ctx *ctx, const struct kv_entry *entry, struct slice value)
{
    uint32_t at = 2;
    for (; at < ctx->argc; at++) {
        struct hll_update update = hll_update_of(ctx->argv[at]);
        kv_entry_check_part(entry, update.place, 2);
        if (hll_update_changes(update, value.data)) {
            break;
        }
    }
    if (at == ctx->argc) {
        return false;
    }
    char bytes[HLL_BYTES_MAX];
    kv_entry_check_part(entry, 0, value.size);
    memcpy(bytes, value.data, sizeof(bytes));
    for (; at < ctx->argc; at++) {
        hll_update_apply(hll_update_of(ctx->argv[at]), bytes);
    }
    put_bytes(ctx, entry, slice_make(bytes, sizeof(bytes)));
    return true;
}

/* Adds PFADD's single element to a sparse HyperLogLog without unpacking it, and replies.  Returns
 * false, having done nothing, if the value has to be unpacked. */
static bool add_to_sparse(struct command_ctx *ctx, const struct kv_entry *entry, struct slice value)
{
    char bytes[HLL_BYTES_MAX];
    size_t size = 0;
    kv_entry_check_part(entry, 0, HLL_SPARSE_BYTES_MAX);
    if (!hll_sparse_add(value, ctx->argv[2], bytes, &size)) {
        return false;
    }
    if (size > 0) {
        put_bytes(ctx, entry, slice_make(bytes, size));
    }
    reply_integer(ctx->reply, size > 0);
    return true;
}

static void add_to_registers(struct command_ctx *ctx, const struct kv_entry *entry)
{
    struct hll hll = { 0 };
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

void pfadd_command(struct command_ctx *ctx)
{
    struct kv_scratch scratch;
    struct slice value;
    const struct kv_entry *entry = db_peek(ctx, ctx->argv[1]);
    if (!db_text_unchecked(ctx, entry, &scratch, &value)) {
        return;
    }
    kv_entry_check_part(entry, 0, HLL_HEAD_BYTES);
    if (hll_is_dense(value)) {
        reply_integer(ctx->reply, add_to_dense(ctx, entry, value));
    } else if (ctx->argc != 3 || !add_to_sparse(ctx, entry, value)) {
        add_to_registers(ctx, entry);
    }
}

/* A cache of recent PFCOUNT results, indexed by the hash of the key.  A hit requires identical
 * bytes, so writes need not invalidate it.  Logged commands must not use it, because several
 * threads replay the log. */
static struct counted {
    uint64_t count;
    size_t size;
    char bytes[HLL_BYTES_MAX];
} counted[64];

static void count_one(struct command_ctx *ctx)
{
    struct kv_scratch scratch;
    struct slice value;
    const struct kv_entry *entry = db_read(ctx, ctx->argv[1]);
    struct counted *last = &counted[hash_key(ctx->argv[1], /* seed= */ 0) % ARRAY_COUNT(counted)];
    if (!db_text(ctx, entry, &scratch, &value)) {
        return;
    }
    if (value.size > 0 && slice_equal(value, slice_make(last->bytes, last->size))) {
        reply_integer(ctx->reply, (int64_t)last->count);
        return;
    }
    struct hll hll = { 0 };
    if (!merge_entry(ctx, entry, &hll)) {
        return;
    }
    uint64_t count = hll_count(&hll);
    if (value.size <= sizeof(last->bytes)) {
        last->count = count;
        last->size = value.size;
        slice_copy(last->bytes, value);
    }
    reply_integer(ctx->reply, (int64_t)count);
}

void pfcount_command(struct command_ctx *ctx)
{
    if (ctx->argc == 2 && ctx->version == 0) {
        count_one(ctx);
        return;
    }
    struct hll hll = { 0 };
    if (merge_keys(ctx, &hll)) {
        reply_integer(ctx->reply, (int64_t)hll_count(&hll));
    }
}

/* Implements PFMERGE.  The destination key is merged as one of the sources. */
void pfmerge_command(struct command_ctx *ctx)
{
    struct hll hll = { 0 };
    if (merge_keys(ctx, &hll)) {
        put(ctx, db_peek(ctx, ctx->argv[1]), &hll);
        reply_ok(ctx->reply);
    }
}
