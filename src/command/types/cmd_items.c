/*
 * cmd_items.c — what hashes, sets and sorted sets have in common.
 *
 *   HRANDFIELD SRANDMEMBER ZRANDMEMBER   items at random
 *   HSCAN SSCAN ZSCAN                    all items, some at a time
 *
 * Read next: ranks.h, scan_request.h.
 */
#include "base/mem.h"
#include "base/text.h"
#include "command/args.h"
#include "command/command_table.h"
#include "command/keys/scan_request.h"
#include "command/types/items_reply.h"

/* ── at random ───────────────────────────────────────────────────────────────────────────────── */

/* key [count [WITHVALUES]]: below 0 an item may come several times. */
struct sample {
    int64_t count;
    bool is_one; /* no count was given */
    bool has_values;
};

/* `with`: the word that asks for values, too; NULL: there are none. */
static bool sample_read(struct command_ctx *ctx, const char *with, struct sample *out)
{
    *out = (struct sample){ .count = 1, .is_one = ctx->argc == 2 };
    if (out->is_one) {
        return true;
    }
    if (with == NULL && ctx->argc > 3) {
        return args_syntax_error(ctx) == 0;
    }
    if (!args_signed(ctx, 2, &out->count)) {
        return false;
    }
    out->has_values = ctx->argc == 4 && args_is(ctx, 3, with);
    if (ctx->argc > 3 && !out->has_values) {
        return args_syntax_error(ctx) == 0;
    }
    if (out->has_values && (out->count < -INT64_MAX / 2 || out->count > INT64_MAX / 2)) {
        reply_error(ctx->reply, "ERR value is out of range");
        return false;
    }
    return true;
}

/* False, with the error written, when more are asked for than can be chosen in a moment. */
static bool sample_choose(struct command_ctx *ctx, const struct sample *sample, uint64_t total,
                          struct ranks *out)
{
    struct prng prng;
    prng_init(&prng, ctx->seed);
    if (sample->count >= 0) {
        uint64_t count = (uint64_t)sample->count;
        ranks_choose(out, &prng, total, count < total ? count : total);
        return true;
    }
    if (sample->count < -RANDOM_ITEMS_MAX) {
        reply_errorf(ctx->reply, "ERR no more than %d random items are returned at once",
                     RANDOM_ITEMS_MAX);
        return false;
    }
    for (int64_t i = 0; total > 0 && i > sample->count; i--) {
        ranks_add(out, prng_below(&prng, total));
    }
    return true;
}

static void reply_value(struct command_ctx *ctx, const struct items *items, const struct item *item)
{
    if (items->type == KV_ZSET) {
        reply_double(ctx->reply, item->score);
    } else {
        reply_bulk(ctx->reply, item->value);
    }
}

static void reply_sample(struct command_ctx *ctx, const struct items *items,
                         const struct ranks *chosen, const struct sample *sample)
{
    uint32_t count = (uint32_t)chosen->count;
    if (sample->has_values) {
        reply_pairs(ctx->reply, count);
    } else if (!sample->is_one) {
        reply_array(ctx->reply, count);
    } else if (count == 0) {
        reply_null(ctx->reply);
    }
    for (uint32_t i = 0; i < count; i++) {
        struct item item = items_get(items, chosen->at[i]);
        if (sample->has_values) {
            reply_pair(ctx->reply);
        }
        reply_bulk(ctx->reply, item.member);
        if (sample->has_values) {
            reply_value(ctx, items, &item);
        }
    }
}

/* Ranks among the fields that are there become those among all. */
static void step_over_due(struct items *items, struct ranks *chosen)
{
    uint64_t count = items_due(items);
    uint64_t *due = mem_alloc((count + 1) * sizeof(*due));
    items_due_ranks(items, count, due);
    for (uint64_t i = 0; i < chosen->count; i++) {
        uint64_t low = 0;
        uint64_t high = count;
        while (low < high) { /* how many stand before it */
            uint64_t middle = (low + high) / 2;
            bool is_before = due[middle] - middle <= chosen->at[i];
            low = is_before ? middle + 1 : low;
            high = is_before ? high : middle;
        }
        chosen->at[i] += low;
    }
    mem_free(due);
    items->now_ms = 0;
}

static void random_items(struct command_ctx *ctx, enum kv_type type, const char *with)
{
    struct sample sample;
    struct items items;
    if (!sample_read(ctx, with, &sample) || !db_items(ctx, ctx->argv[1], type, &items)) {
        return;
    }
    struct ranks chosen = { 0 };
    bool is_chosen = sample_choose(ctx, &sample, items_count(&items), &chosen);
    if (UNLIKELY(items_due(&items) > 0)) {
        step_over_due(&items, &chosen);
    }
    if (is_chosen && items_reply_fits_ranks(ctx, &items, &chosen)) {
        reply_sample(ctx, &items, &chosen, &sample);
    }
    ranks_free(&chosen);
}

void hrandfield_command(struct command_ctx *ctx)
{
    random_items(ctx, KV_HASH, "withvalues");
}

void srandmember_command(struct command_ctx *ctx)
{
    random_items(ctx, KV_SET, NULL);
}

void zrandmember_command(struct command_ctx *ctx)
{
    random_items(ctx, KV_ZSET, "withscores");
}

/* ── some at a time ──────────────────────────────────────────────────────────────────────────── */

/* The items that a scan has come to and that match. */
struct found {
    const struct scan_request *request;
    struct item *items; /* owned */
    uint32_t count, capacity;
    uint64_t bytes;
    bool is_undecided; /* an item would have cost too much to compare */
};

static void found_take(void *context, const struct item *item)
{
    struct found *found = context;
    if (found->request->has_pattern && !found->is_undecided) {
        enum text_match match = text_glob_match(found->request->pattern, item->member, false);
        found->is_undecided = match == TEXT_UNDECIDED;
        if (match != TEXT_MATCHES) {
            return;
        }
    }
    if (found->count == found->capacity) {
        found->capacity = found->capacity == 0 ? 64 : found->capacity * 2;
        found->items = mem_realloc(found->items, found->capacity * sizeof(found->items[0]));
    }
    found->items[found->count++] = *item;
    found->bytes += item->member.size + item->value.size;
}

/* Member by member, with its value, both as text. */
static void reply_found(struct command_ctx *ctx, enum kv_type type, const struct found *found,
                        uint64_t cursor)
{
    char text[TEXT_DOUBLE_BYTES_MAX];
    reply_array(ctx->reply, 2);
    reply_bulk(ctx->reply, slice_make(text, text_from_u64(cursor, text)));
    reply_array(ctx->reply, type == KV_SET ? found->count : 2 * found->count);
    for (uint32_t i = 0; i < found->count; i++) {
        const struct item *item = &found->items[i];
        reply_bulk(ctx->reply, item->member);
        if (type == KV_HASH) {
            reply_bulk(ctx->reply, item->value);
        } else if (type == KV_ZSET) {
            reply_bulk(ctx->reply, slice_make(text, text_from_double(item->score, text)));
        }
    }
}

/* key cursor [MATCH pattern] [COUNT count].  Redis looks at the cursor, then at the key, and then
 * at the rest. */
static void scan_items(struct command_ctx *ctx, enum kv_type type)
{
    struct scan_request request;
    struct items items;
    const char *wrong = scan_items_request_read(ctx->argc, ctx->argv, &request);
    if (wrong == scan_bad_cursor) {
        reply_error(ctx->reply, wrong);
        return;
    }
    if (!db_items(ctx, ctx->argv[1], type, &items)) {
        return;
    }
    struct found found = { .request = &request };
    if (items_count(&items) == 0) {
        reply_found(ctx, type, &found, 0);
        return;
    }
    if (wrong != NULL) {
        reply_error(ctx->reply, wrong);
        return;
    }
    uint64_t cursor = items_scan(&items, request.cursor, request.count, found_take, &found);
    if (found.is_undecided) {
        reply_error(ctx->reply, scan_pattern_too_costly);
    } else if (items_reply_fits(ctx, 2 * (uint64_t)found.count, found.bytes)) {
        reply_found(ctx, type, &found, cursor);
    }
    mem_free(found.items);
}

void hscan_command(struct command_ctx *ctx)
{
    scan_items(ctx, KV_HASH);
}

void sscan_command(struct command_ctx *ctx)
{
    scan_items(ctx, KV_SET);
}

void zscan_command(struct command_ctx *ctx)
{
    scan_items(ctx, KV_ZSET);
}
