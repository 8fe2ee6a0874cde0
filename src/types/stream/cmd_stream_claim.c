/*
 * cmd_stream_claim.c — XCLAIM and XAUTOCLAIM, with which a consumer takes over other consumers'
 * pending entries, and XNACK, with which it releases its own.
 *
 * Read next: stream_command_helpers.h, storage/values/stream.h.
 */
#include <stdckdint.h>

#include "base/limits.h"
#include "base/mem.h"
#include "base/text.h"
#include "command/args.h"
#include "db/notify/notify.h"
#include "types/common/items_reply.h"
#include "types/stream/commands.h"
#include "types/stream/stream_command_helpers.h"

/* The state of one XCLAIM or XAUTOCLAIM: the claiming consumer, the options, and the entries
 * claimed so far. */
struct claim {
    struct command_ctx *ctx;
    struct items items;
    struct stream_group group;
    struct stream_consumer consumer;
    /* The number of the pseudo-consumer that owns the entries released by XNACK (stream_nobody), or
     * 0 if there is none. */
    uint64_t nobody;
    int64_t min_idle_ms;
    int64_t delivered_ms;
    /* The delivery count that RETRYCOUNT sets, or -1 to increment each entry's count. */
    int64_t times;
    bool is_forced, only_ids, is_new_consumer;
    /* The value of LASTID.  The group's last delivered id is raised to at least this id. */
    struct stream_id last;
    /* The id at which XAUTOCLAIM starts.  `limit` is the most entries that it claims. */
    struct stream_id from;
    uint64_t limit;
    /* The ids of the entries claimed so far, in an array owned by this struct. */
    struct stream_id *taken;
    uint32_t count;
};

static bool idle_read(struct command_ctx *ctx, struct claim *claim)
{
    if (!text_to_i64(ctx->argv[4], &claim->min_idle_ms)) {
        reply_errorf(ctx->reply, "ERR Invalid min-idle-time argument for %s",
                     ctx->command->opcode == OPCODE_xclaim ? "XCLAIM" : "XAUTOCLAIM");
        return false;
    }
    claim->min_idle_ms = claim->min_idle_ms < 0 ? 0 : claim->min_idle_ms;
    return true;
}

static void claim_begin(struct claim *claim, uint64_t most)
{
    claim->consumer =
        stream_consumer_open(claim->ctx, claim->items.large, &claim->group, claim->ctx->argv[3]);
    claim->is_new_consumer = claim->consumer.number == 0;
    stream_consumer_put(claim->items.large, &claim->group, claim->ctx->argv[3], &claim->consumer);
    claim->nobody = stream_nobody(claim->ctx, claim->items.large, &claim->group);
    claim->items.is_changed = true;
    claim->taken = mem_alloc((most + 1) * sizeof(claim->taken[0]));
}

enum claimed { CLAIM_NOTHING, CLAIM_TAKEN, CLAIM_GONE };

/* Tries to claim one entry.  Returns CLAIM_GONE if the entry had been deleted from the stream, in
 * which case it is dropped from the pending entries. */
static enum claimed claim_one(struct claim *claim, struct stream_id id)
{
    struct items_large *stream = claim->items.large;
    struct stream_pending pending = { .id = id };
    bool is_pending = stream_pending_find(stream, &claim->group, id, &pending);
    if (!stream_has(stream, id)) {
        return is_pending && stream_pending_delete(stream, &claim->group, id) ? CLAIM_GONE
                                                                              : CLAIM_NOTHING;
    }
    int64_t idle_ms = (int64_t)claim->ctx->now_ms - pending.delivered_ms;
    bool is_idle =
        claim->min_idle_ms == 0 || idle_ms >= claim->min_idle_ms || pending.owner == claim->nobody;
    if (!(is_pending ? is_idle : claim->is_forced)) {
        return CLAIM_NOTHING;
    }
    pending.times = is_pending ? pending.times : 1;
    if (claim->times >= 0) {
        pending.times = (uint64_t)claim->times;
    } else if (!claim->only_ids) {
        pending.times = stream_next_delivery_count(claim->ctx, pending.times);
    }
    pending.owner = claim->consumer.number;
    pending.delivered_ms = claim->delivered_ms;
    stream_pending_put(stream, &claim->group, &pending);
    claim->taken[claim->count++] = id;
    return CLAIM_TAKEN;
}

static void claim_reply(const struct claim *claim)
{
    struct reply *reply = claim->ctx->reply;
    reply_array(reply, claim->count);
    for (uint32_t i = 0; i < claim->count; i++) {
        if (claim->only_ids) {
            reply_stream_id(reply, claim->taken[i]);
        } else {
            (void)reply_stream_entry(reply, claim->items.large, claim->taken[i]);
        }
    }
}

static void claim_end(struct claim *claim)
{
    if (claim->count > 0) {
        claim->consumer.active_ms = claim->consumer.seen_ms;
        stream_consumer_put(claim->items.large, &claim->group, claim->ctx->argv[3],
                            &claim->consumer);
    }
    mem_free(claim->taken);
}

/* Parses the options that follow XCLAIM's ids, from argv[at] on.  Returns false after replying with
 * an error. */
static bool claim_options(struct claim *claim, uint32_t at)
{
    struct command_ctx *ctx = claim->ctx;
    int64_t now_ms = (int64_t)ctx->now_ms;
    const struct {
        const char *word;
        const char *wrong;
        int64_t *out;
    } numbers[] = {
        { "idle", "ERR Invalid IDLE option argument for XCLAIM", &claim->delivered_ms },
        { "time", "ERR Invalid TIME option argument for XCLAIM", &claim->delivered_ms },
        { "retrycount", "ERR Invalid RETRYCOUNT option argument for XCLAIM", &claim->times },
    };
    for (; at < ctx->argc; at++) {
        uint32_t i = 0;
        while (i < ARRAY_COUNT(numbers) &&
               !(at + 1 < ctx->argc && args_is(ctx, at, numbers[i].word))) {
            i++;
        }
        if (i < ARRAY_COUNT(numbers)) {
            if (!text_to_i64(ctx->argv[++at], numbers[i].out)) {
                return args_refuse(ctx, numbers[i].wrong);
            }
            if (i == 0 && ckd_sub(numbers[i].out, now_ms, *numbers[i].out)) {
                *numbers[i].out = now_ms;
            }
        } else if (args_is(ctx, at, "force")) {
            claim->is_forced = true;
        } else if (args_is(ctx, at, "justid")) {
            claim->only_ids = true;
        } else if (at + 1 < ctx->argc && args_is(ctx, at, "lastid")) {
            if (!args_stream_id(ctx, ++at, &claim->last)) {
                return false;
            }
        } else {
            struct slice word = ctx->argv[at];
            reply_errorf(ctx->reply, "ERR Unrecognized XCLAIM option '%.*s'", (int)word.size,
                         word.data);
            return false;
        }
    }
    if (claim->delivered_ms < 0 || claim->delivered_ms > now_ms) {
        /* An implausible time is replaced instead of refused, because the client's clock may differ
         * from ours. */
        claim->delivered_ms = now_ms;
    }
    return true;
}

static bool claim_fits(struct claim *claim, uint32_t end)
{
    uint64_t bytes = 0;
    struct stream_id id;
    for (uint32_t i = 5; !claim->only_ids && i < end; i++) {
        if (stream_id_from_text(claim->ctx->argv[i], 0, &id) &&
            stream_has(claim->items.large, id)) {
            stream_measure(claim->items.large, stream_rank(claim->items.large, id), 1, &bytes);
        }
    }
    return items_reply_fits(claim->ctx, 0, bytes);
}

/* Runs XCLAIM key group consumer min-idle-time id [id ...] [option ...] on the opened consumer
 * group. */
static void claim_ids(struct claim *claim)
{
    const struct command_ctx *ctx = claim->ctx;
    struct stream_id id;
    uint32_t end = 5;
    while (end < ctx->argc && stream_id_from_text(ctx->argv[end], 0, &id)) {
        end++;
    }
    if (!idle_read(claim->ctx, claim) || !claim_options(claim, end) || !claim_fits(claim, end)) {
        return;
    }
    if (stream_id_compare(claim->last, claim->group.last) > 0) {
        claim->group.last = claim->last;
        stream_group_put(claim->items.large, ctx->argv[2], &claim->group);
    }
    claim_begin(claim, end - 5);
    for (uint32_t i = 5; i < end; i++) {
        if (stream_id_from_text(ctx->argv[i], 0, &id)) {
            (void)claim_one(claim, id);
        }
    }
    claim_reply(claim);
    claim_end(claim);
}

/* Opens the stream and its consumer group, calls `fn` to claim entries, and closes the key
 * again. */
static void claim_from(struct command_ctx *ctx, struct claim *claim, void (*fn)(struct claim *))
{
    struct slice key = ctx->argv[1];
    if (!db_stream_edit(ctx, key, &claim->items)) {
        return;
    }
    if (claim->items.large == NULL) {
        notify_miss(ctx, key);
    }
    if (stream_group_open(ctx, claim->items.large, key, ctx->argv[2], &claim->group) &&
        stream_can_add_consumer(ctx, claim->items.large, &claim->group, ctx->argv[3])) {
        fn(claim);
    }
    db_items_end(ctx, key, &claim->items);
    if (claim->is_new_consumer) {
        notify(ctx, NOTIFY_XGROUP_CREATECONSUMER, key);
    }
}

void xclaim_command(struct command_ctx *ctx)
{
    struct claim claim = { .ctx = ctx, .delivered_ms = (int64_t)ctx->now_ms, .times = -1 };
    claim_from(ctx, &claim, claim_ids);
}

/* ── XAUTOCLAIM ──────────────────────────────────────────────────────────────────────────────── */

enum {
    AUTOCLAIM_COUNT = 100,
    /* entries examined for each that may be claimed */
    AUTOCLAIM_LOOKS = 10
};

/* Parses XAUTOCLAIM key group consumer min-idle-time start [COUNT count] [JUSTID].  Returns false
 * after replying with an error. */
static bool autoclaim_read(struct command_ctx *ctx, struct claim *claim)
{
    int64_t limit = AUTOCLAIM_COUNT;
    if (!idle_read(ctx, claim) || !args_stream_first(ctx, 5, &claim->from)) {
        return false;
    }
    for (uint32_t i = 6; i < ctx->argc; i++) {
        if (i + 1 < ctx->argc && args_is(ctx, i, "count")) {
            if (!text_to_i64(ctx->argv[++i], &limit) || limit < 1 ||
                limit > INT64_MAX / (int64_t)sizeof(struct stream_id)) {
                return args_refuse(ctx, "ERR COUNT must be > 0");
            }
        } else if (args_is(ctx, i, "justid")) {
            claim->only_ids = true;
        } else {
            return args_syntax_error(ctx) == 0;
        }
    }
    claim->limit = (uint64_t)limit;
    return true;
}

int xautoclaim_prepare(struct command_ctx *ctx)
{
    struct claim claim = { .ctx = ctx };
    return autoclaim_read(ctx, &claim) ? 0 : 1;
}

/* Runs XAUTOCLAIM on the opened consumer group.  It stops early if the reply becomes large, and the
 * client continues from the returned cursor. */
static void claim_idle(struct claim *claim)
{
    const struct stream_id zero = { 0 };
    struct items_large *stream = claim->items.large;
    struct reply *reply = claim->ctx->reply;
    uint64_t there = stream_pending_count(stream, &claim->group, 0, claim->from);
    uint64_t limit = claim->limit < there ? claim->limit : there;
    uint64_t looks = limit * AUTOCLAIM_LOOKS;
    uint64_t bytes = 0;
    uint32_t gone_count = 0;
    struct stream_pending next = { .id = claim->from };
    bool is_over = false;
    claim_begin(claim, limit);
    struct stream_id *gone = mem_alloc((limit + 1) * sizeof(*gone));
    while (looks-- > 0 && claim->count + gone_count < limit && bytes < REPLY_VALUES_BYTES_MAX / 2 &&
           !is_over && stream_pending_from(stream, &claim->group, 0, next.id, &next)) {
        uint64_t with_next = bytes;
        if (bytes > 0 && UNLIKELY(items_large_bytes(stream) > REPLY_VALUES_BYTES_MAX)) {
            stream_measure(stream, stream_rank(stream, next.id), 1, &with_next);
        }
        if (with_next > REPLY_VALUES_BYTES_MAX) {
            break;
        }
        enum claimed claimed = claim_one(claim, next.id);
        if (claimed == CLAIM_GONE) {
            gone[gone_count++] = next.id;
        } else if (claimed == CLAIM_TAKEN && !claim->only_ids) {
            stream_measure(stream, stream_rank(stream, next.id), 1, &bytes);
        }
        is_over = !stream_id_next(&next.id);
    }
    is_over = is_over || !stream_pending_from(stream, &claim->group, 0, next.id, &next);
    reply_array(reply, 3);
    reply_stream_id(reply, is_over ? zero : next.id);
    claim_reply(claim);
    reply_array(reply, gone_count);
    for (uint32_t i = 0; i < gone_count; i++) {
        reply_stream_id(reply, gone[i]);
    }
    mem_free(gone);
    claim_end(claim);
}

void xautoclaim_command(struct command_ctx *ctx)
{
    struct claim claim = { .ctx = ctx, .delivered_ms = (int64_t)ctx->now_ms, .times = -1 };
    if (autoclaim_read(ctx, &claim)) {
        claim_from(ctx, &claim, claim_idle);
    }
}

/* ── XNACK key group <SILENT | FAIL | FATAL> IDS numids id [id ...] [option ...] ─────────────── */

struct release {
    enum { RELEASE_SILENT, RELEASE_FAIL, RELEASE_FATAL } mode;
    /* The index in argv of the first id, and the number of ids. */
    uint32_t first, count;
    /* The delivery count that RETRYCOUNT sets, or -1 to let XNACK's mode decide. */
    int64_t times;
    bool is_forced;
};

/* Parses the XNACK option at *at, and advances *at to the option's last argument.  Returns false
 * after replying with an error. */
static bool release_option(struct command_ctx *ctx, uint32_t *at, struct release *out)
{
    const char *wrong = NULL;
    int64_t count = 0;
    bool has_more = *at + 1 < ctx->argc;
    if (has_more && args_is(ctx, *at, "ids")) {
        if (!text_to_i64(ctx->argv[*at + 1], &count) || count < 1) {
            wrong = "ERR numids must be a positive integer";
        } else if (count > ctx->argc - *at - 2) {
            wrong = "ERR number of IDs doesn't match numids";
        }
        out->first = *at + 2;
        out->count = (uint32_t)count;
        *at += 1 + out->count;
    } else if (has_more && args_is(ctx, *at, "retrycount")) {
        if (!args_i64(ctx, ++*at, &out->times)) {
            return false;
        }
        wrong = out->times < 0 ? "ERR Invalid RETRYCOUNT value, must be >= 0" : NULL;
    } else if (args_is(ctx, *at, "force")) {
        out->is_forced = true;
    } else {
        struct slice word = ctx->argv[*at];
        reply_errorf(ctx->reply, "ERR Unrecognized XNACK option '%.*s'",
                     (int)(word.size < 128 ? word.size : 128), word.data);
        return false;
    }
    if (wrong != NULL) {
        reply_error(ctx->reply, wrong);
    }
    return wrong == NULL;
}

static bool release_read(struct command_ctx *ctx, struct release *out)
{
    struct stream_id id;
    *out = (struct release){ .mode = RELEASE_FAIL, .times = -1 };
    if (args_is(ctx, 3, "silent") || args_is(ctx, 3, "fatal")) {
        out->mode = args_is(ctx, 3, "silent") ? RELEASE_SILENT : RELEASE_FATAL;
    } else if (!args_is(ctx, 3, "fail")) {
        return args_refuse(ctx, "ERR mode must be SILENT, FAIL, or FATAL");
    }
    for (uint32_t at = 4; at < ctx->argc; at++) {
        if (!release_option(ctx, &at, out)) {
            return false;
        }
    }
    if (out->count == 0) {
        return args_refuse(ctx, "ERR syntax error, expected IDS keyword");
    }
    for (uint32_t i = 0; i < out->count; i++) {
        if (!args_stream_id(ctx, out->first + i, &id)) {
            return false;
        }
    }
    return true;
}

/* Returns a released entry's new delivery count.  Unless RETRYCOUNT sets it, SILENT decrements it,
 * FAIL keeps it, and FATAL sets it to the maximum. */
static uint64_t release_times(const struct release *release, uint64_t times)
{
    if (release->times >= 0) {
        return (uint64_t)release->times;
    }
    return release->mode == RELEASE_FATAL ? INT64_MAX
                                          : times - (release->mode == RELEASE_SILENT && times > 0);
}

/* Releases the entries that XNACK names, so that any consumer can claim them at once.  Returns the
 * number released. */
static int64_t release_all(const struct command_ctx *ctx, struct items_large *stream,
                           const struct stream_group *group, const struct release *release)
{
    int64_t count = 0;
    struct stream_consumer nobody = { stream_nobody(ctx, stream, group), 0, STREAM_NEVER };
    for (uint32_t i = 0; i < release->count; i++) {
        struct stream_pending pending = { 0 };
        if (!stream_id_from_text(ctx->argv[release->first + i], 0, &pending.id) ||
            !(stream_pending_find(stream, group, pending.id, &pending) ||
              (release->is_forced && stream_has(stream, pending.id)))) {
            continue;
        }
        if (nobody.number == 0) {
            stream_consumer_put(stream, group, STREAM_NOBODY, &nobody);
        }
        pending.owner = nobody.number;
        pending.delivered_ms = 0;
        pending.times = release_times(release, pending.times);
        stream_pending_put(stream, group, &pending);
        count++;
    }
    return count;
}

void xnack_command(struct command_ctx *ctx)
{
    struct items items;
    struct stream_group group;
    struct release release;
    struct slice key = ctx->argv[1];
    if (!db_stream_edit(ctx, key, &items)) {
        return;
    }
    if (stream_group_open(ctx, items.large, key, ctx->argv[2], &group) &&
        release_read(ctx, &release) &&
        stream_can_add_consumer(ctx, items.large, &group, STREAM_NOBODY)) {
        int64_t count = release_all(ctx, items.large, &group, &release);
        items.is_changed = count > 0;
        reply_integer(ctx->reply, count);
    }
    db_items_end(ctx, key, &items);
}
