/*
 * series_steps.c — see series_steps.h.  Order: taking steps, links, samples, serving steps.
 */
#include "types/timeseries/series_steps.h"

#include "base/compare.h"
#include "base/mem.h"
#include "command/args.h"
#include "db/notify/notify.h"
#include "network/protocol/reply_check.h"
#include "types/timeseries/commands.h"
#include "types/timeseries/series_command_helpers.h"
#include "types/timeseries/series_compaction.h"

#include <stdlib.h>

/* ── taking steps ────────────────────────────────────────────────────────────────────────────── */

/* Runs a step, whose name it puts into argv[0], and appends its reply to `said`.  Returns false if
 * the reply is pending. */
static bool step(struct command_ctx *ctx, uint32_t opcode, uint32_t argc, struct slice *argv,
                 struct buffer *said, bool is_awaited)
{
    struct command_ctx call = *ctx;
    struct reply reply;
    struct remote *remote = remote_of(ctx);
    bool is_answered = true;
    call.command = ctx->command->table->by_opcode(opcode);
    argv[0] = slice_from(call.command->name);
    call.argc = argc;
    call.argv = argv;
    call.reply = &reply;
    call.has_first_key_hash = false;
    reply_begin_kept(&reply, said);
    if (remote != NULL) {
        is_answered = remote->call(remote, &call, is_awaited);
    } else {
        call.command->run(&call);
    }
    reply_end(&reply);
    return is_answered;
}

/* Runs a step that ends with the command of `ctx`. */
static bool step_around(struct command_ctx *ctx, uint32_t opcode, struct slice word,
                        struct buffer *said, bool is_awaited)
{
    struct slice *argv = mem_alloc((3 + ctx->argc) * sizeof(*argv));
    argv[1] = ctx->argv[1];
    argv[2] = word;
    memcpy(&argv[3], ctx->argv, ctx->argc * sizeof(*argv));
    argv[3] = slice_from(ctx->command->name);
    bool is_answered = step(ctx, opcode, 3 + ctx->argc, argv, said, is_awaited);
    mem_free(argv);
    return is_answered;
}

/* Returns the bytes of a reply that is a bulk string, or none if it is cut short. */
static struct slice bulk_of(struct slice resp)
{
    const char *newline = resp.size > 0 ? memchr(resp.data, '\n', resp.size) : NULL;
    size_t head = newline != NULL ? (size_t)(newline - resp.data) + 1 : resp.size;
    size_t framing = head + strlen("\r\n");
    return resp.size >= framing ? slice_make(resp.data + head, resp.size - framing)
                                : slice_from("");
}

/* Returns the key that `name` stands for in the links of `key`.  It may lie in `room`. */
static struct slice key_beside(struct slice key, struct slice name, struct buffer *room)
{
    return database_key(buffer_reserve(room, name.size + DATABASE_PREFIX_BYTES_MAX),
                        database_of(key), name);
}

/* ── links ───────────────────────────────────────────────────────────────────────────────────── */

enum series_peek series_peek_links(struct command_ctx *ctx, struct slice key, struct buffer *out)
{
    CLEANUP(buffer_free) struct buffer said = { 0 };
    struct slice argv[] = { { 0 }, key };
    if (!step(ctx, OPCODE_ts__peek, ARRAY_COUNT(argv), argv, &said, /* is_awaited= */ true)) {
        return SERIES_PEEK_PENDING;
    }
    if (said.data[0] != '$') {
        return slice_begins(buffer_slice(&said), "-ERR WRONGTYPE") ? SERIES_PEEK_WRONG_TYPE
                                                                   : SERIES_PEEK_NOTHING;
    }
    buffer_append_slice(out, bulk_of(buffer_slice(&said)));
    return SERIES_PEEK_FOUND;
}

/* Replaces `out` by the links of the series that `name` stands for in those of `key`. */
static enum series_peek peek_beside(struct command_ctx *ctx, struct slice key, struct slice name,
                                    struct buffer *out)
{
    CLEANUP(buffer_free) struct buffer room = { 0 };
    out->size = 0;
    return series_peek_links(ctx, key_beside(key, name, &room), out);
}

static bool has_source(struct series_links links, struct slice name)
{
    return links.has_source && slice_equal(links.source, name);
}

enum series_peek series_live_links(struct command_ctx *ctx, struct slice key, struct buffer *out)
{
    CLEANUP(buffer_free) struct buffer own = { 0 };
    CLEANUP(buffer_free) struct buffer other = { 0 };
    enum series_peek peek = series_peek_links(ctx, key, &own);
    if (peek != SERIES_PEEK_FOUND) {
        return peek;
    }
    struct series_links links = series_links_of(buffer_slice(&own));
    struct series_rule rule;
    bool is_pending =
        links.has_source && peek_beside(ctx, key, links.source, &other) == SERIES_PEEK_PENDING;
    bool is_live =
        series_links_find(series_links_of(buffer_slice(&other)), database_bare(key), &rule);
    series_links_begin(out, is_live ? &links.source : NULL);
    while (series_links_next(&links, &rule)) {
        is_pending |= peek_beside(ctx, key, rule.destination, &other) == SERIES_PEEK_PENDING;
        if (has_source(series_links_of(buffer_slice(&other)), database_bare(key))) {
            series_links_add(out, &rule);
        }
    }
    return is_pending ? SERIES_PEEK_PENDING : SERIES_PEEK_FOUND;
}

enum series_peek series_latest(struct command_ctx *ctx, struct slice key, struct series_sample *out)
{
    CLEANUP(buffer_free) struct buffer own = { 0 };
    CLEANUP(buffer_free) struct buffer other = { 0 };
    enum series_peek peek = series_peek_links(ctx, key, &own);
    struct series_links links = series_links_of(buffer_slice(&own));
    struct series_rule rule;
    if (links.has_source) {
        peek = peek_beside(ctx, key, links.source, &other);
    }
    if (!series_links_find(series_links_of(buffer_slice(&other)), database_bare(key), &rule) ||
        !series_rule_open_bucket(&rule, out)) {
        return peek == SERIES_PEEK_PENDING ? peek : SERIES_PEEK_NOTHING;
    }
    return SERIES_PEEK_FOUND;
}

static void note_linking(const struct command_ctx *ctx)
{
    if (ctx->effects != NULL) {
        ctx->effects->makes_links = true;
    }
}

void series_store_links(struct command_ctx *ctx, struct slice key, struct slice links)
{
    note_linking(ctx);
    CLEANUP(buffer_free) struct buffer said = { 0 };
    struct slice argv[] = { { 0 }, key, slice_from("links"), links };
    (void)step(ctx, OPCODE_ts__step, ARRAY_COUNT(argv), argv, &said, /* is_awaited= */ false);
}

/* Replaces the name `old` in the links of the series that `name` stands for in those of `key`.  A
 * rule for the key that was overwritten gives way. */
static void relink_end(struct command_ctx *ctx, struct slice key, struct slice name,
                       struct slice old)
{
    CLEANUP(buffer_free) struct buffer before = { 0 };
    CLEANUP(buffer_free) struct buffer after = { 0 };
    CLEANUP(buffer_free) struct buffer room = { 0 };
    (void)peek_beside(ctx, key, name, &before);
    struct series_links links = series_links_of(buffer_slice(&before));
    struct slice own = database_bare(key);
    struct series_rule rule;
    bool is_source = series_links_find(links, old, &rule);
    if (!is_source && !has_source(links, old)) {
        return;
    }
    struct slice source = has_source(links, old) ? own : links.source;
    series_links_begin(&after, links.has_source ? &source : NULL);
    while (series_links_next(&links, &rule)) {
        if (!is_source || !slice_equal(rule.destination, own)) {
            rule.destination = slice_equal(rule.destination, old) ? own : rule.destination;
            series_links_add(&after, &rule);
        }
    }
    series_store_links(ctx, key_beside(key, name, &room), buffer_slice(&after));
}

void series_relink(struct command_ctx *ctx, struct slice from, struct slice to)
{
    CLEANUP(buffer_free) struct buffer own = { 0 };
    (void)series_peek_links(ctx, to, &own);
    struct series_links links = series_links_of(buffer_slice(&own));
    note_linking(ctx);
    if (links.has_source) {
        relink_end(ctx, to, links.source, database_bare(from));
    }
    for (struct series_rule rule; series_links_next(&links, &rule);) {
        relink_end(ctx, to, rule.destination, database_bare(from));
    }
}

/* ── samples ─────────────────────────────────────────────────────────────────────────────────── */

struct addressed {
    struct slice destination, change;
};

/* Orders changes by their destination, and keeps the order of each destination's. */
static int compare_addressed(const void *one, const void *other)
{
    const struct addressed *a = one, *b = other;
    int order = slice_compare(a->destination, b->destination);
    return order != 0 ? order
                      : (a->change.data > b->change.data) - (a->change.data < b->change.data);
}

static void deliver_to(struct command_ctx *ctx, struct slice key, struct slice name,
                       struct slice changes)
{
    CLEANUP(buffer_free) struct buffer room = { 0 };
    CLEANUP(buffer_free) struct buffer said = { 0 };
    struct slice argv[] = {
        { 0 }, key_beside(key, name, &room), slice_from("buckets"), database_bare(key), changes
    };
    (void)step(ctx, OPCODE_ts__step, ARRAY_COUNT(argv), argv, &said, /* is_awaited= */ false);
}

void series_deliver(struct command_ctx *ctx, struct slice key, struct slice changes)
{
    /* A step is kept short enough to be sent instead of fetching its key. */
    enum { STEP_BYTES_MAX = 256 << 10 };
    if (ctx->effects == NULL && ctx->logged_under != 0) {
        /* A leader logs no command that meets a rule (request/exec/leader/leader.c).  If one did,
         * it still must not touch another partition. */
        return;
    }
    CLEANUP(buffer_free) struct buffer list = { 0 };
    CLEANUP(buffer_free) struct buffer joined = { 0 };
    for (struct wire in = wire_of(changes); in.left.size > 0 && !in.has_failed;) {
        struct addressed one = { .destination = wire_text(&in) };
        one.change = wire_bytes(&in, sizeof(struct series_change));
        buffer_append(&list, &one, in.has_failed ? 0 : sizeof(one));
    }
    struct addressed *all = (struct addressed *)(void *)list.data;
    size_t count = list.size / sizeof(*all);
    if (count > 1) {
        qsort(all, count, sizeof(*all), compare_addressed);
    }
    for (size_t i = 0; i < count; i++) {
        buffer_append_slice(&joined, all[i].change);
        if (i + 1 == count || joined.size >= STEP_BYTES_MAX ||
            !slice_equal(all[i].destination, all[i + 1].destination)) {
            deliver_to(ctx, key, all[i].destination, buffer_slice(&joined));
            joined.size = 0;
        }
    }
}

static bool names_only(const struct command_ctx *ctx, struct slice key)
{
    for (struct key_walk walk = { 0 };
         command_key_next(ctx->command, ctx->argc, ctx->argv, &walk);) {
        if (!slice_equal(ctx->argv[walk.at], key)) {
            return false;
        }
    }
    return true;
}

void series_write_in_steps(struct command_ctx *ctx)
{
    if (!names_only(ctx, ctx->argv[1])) {
        /* The coordinator has fetched the keys of this TS.MADD, or else it would have split it. */
        series_write_samples(ctx, /* outbox= */ NULL);
        return;
    }
    CLEANUP(buffer_free) struct buffer said = { 0 };
    if (!step_around(ctx, OPCODE_ts__step, slice_from("run"), &said, /* is_awaited= */ true) ||
        !slice_begins(buffer_slice(&said), "*2\r\n")) {
        reply_replay(ctx->reply, buffer_slice(&said));
        return;
    }
    struct wire in = wire_of(buffer_slice(&said));
    (void)wire_bytes(&in, strlen("*2\r\n"));
    reply_replay(ctx->reply, wire_bytes(&in, reply_value_size(in.left)));
    series_deliver(ctx, ctx->argv[1], bulk_of(in.left));
}

void series_read_in_step(struct command_ctx *ctx, struct slice found)
{
    CLEANUP(buffer_free) struct buffer said = { 0 };
    (void)step_around(ctx, OPCODE_ts__peek, found, &said, /* is_awaited= */ false);
    reply_replay(ctx->reply, buffer_slice(&said));
}

/* ── serving steps ───────────────────────────────────────────────────────────────────────────── */

static const char bad_step[] = "ERR TSDB: malformed step";

/* Makes `out` the context of the command that a step carries from argv[3] on.  Returns false after
 * replying with an error, unless `run` is that command's function and the step's key its only
 * key. */
static bool carried_read(struct command_ctx *ctx, command_fn *run, struct command_ctx *out)
{
    *out = *ctx;
    out->argc = ctx->argc > 3 ? ctx->argc - 3 : 0;
    out->argv = &ctx->argv[3];
    out->command = out->argc > 0 ? ctx->command->table->resolve(out->argc, out->argv) : NULL;
    bool fits = out->command != NULL && out->command->run == run &&
                command_check(out->command, out->argc, out->argv) == COMMAND_FITS &&
                names_only(out, ctx->argv[1]);
    return !series_refuses(ctx, fits ? NULL : bad_step);
}

void ts_peek_command(struct command_ctx *ctx)
{
    if (ctx->argc > 2) {
        struct command_ctx carried;
        if (carried_read(ctx, ts_read_command, &carried)) {
            series_read(&carried, ctx->argv[2]);
        }
        return;
    }
    const struct kv_entry *entry = db_look(ctx, ctx->argv[1]);
    if (!series_refuses(ctx, series_entry_error(entry))) {
        CLEANUP(buffer_free) struct buffer links = { 0 };
        struct series series = series_of(kv_entry_large(entry));
        series_links_get(&series, &links);
        reply_bulk(ctx->reply, buffer_slice(&links));
    }
}

static void serve_run(struct command_ctx *ctx)
{
    CLEANUP(buffer_free) struct buffer changes = { 0 };
    struct command_ctx carried;
    if (carried_read(ctx, ts_samples_command, &carried)) {
        reply_array(ctx->reply, 2);
        series_write_samples(&carried, &changes);
        reply_bulk(ctx->reply, buffer_slice(&changes));
    }
}

/* Returns the number of closed buckets that have changed the series.  A bucket that would erase it
 * is dropped, like one that is older than its retention. */
static uint32_t changes_apply(const struct command_ctx *ctx, struct series *series,
                              struct slice changes, bool *is_changed)
{
    uint32_t closed = 0;
    struct series_change change;
    for (size_t at = 0; at + sizeof(change) <= changes.size; at += sizeof(change)) {
        memcpy(&change, changes.data + at, sizeof(change));
        bool is_admitted =
            change.kind == SERIES_BUCKETS_DELETED || series_admits(ctx, series, change.start);
        bool has_effect = is_admitted && series_change_apply(series, change);
        closed += has_effect && change.kind == SERIES_BUCKET_CLOSED;
        *is_changed |= has_effect;
    }
    return closed;
}

/* Only a client's request is prepared.  RUN would let it run a command that its user is denied, and
 * lose the buckets. */
int ts_step_prepare(struct command_ctx *ctx)
{
    return series_refuses(ctx, args_is(ctx, 2, "links") ? NULL : bad_step);
}

void ts_step_command(struct command_ctx *ctx)
{
    if (args_is(ctx, 2, "run")) {
        serve_run(ctx);
        return;
    }
    struct slice key = ctx->argv[1], source;
    bool is_links =
        args_is(ctx, 2, "links") && ctx->argc <= 5 && series_links_are_valid(ctx->argv[3]);
    bool is_buckets = args_is(ctx, 2, "buckets") && ctx->argc == 5;
    struct items items;
    if (series_refuses(ctx, is_links || is_buckets ? NULL : bad_step) ||
        series_refuses(ctx, series_entry_error(db_look(ctx, key))) ||
        !db_items_edit(ctx, key, KV_TIMESERIES, &items) ||
        series_refuses(ctx, items.large == NULL ? series_entry_error(NULL) : NULL)) {
        return;
    }
    struct series series = series_of(items.large);
    uint32_t closed = 0;
    if (is_links) {
        series_links_set(&series, ctx->argv[3]);
        items.is_changed = true;
    } else if (series_source(&series, &source) && slice_equal(source, ctx->argv[3])) {
        closed = changes_apply(ctx, &series, ctx->argv[4], &items.is_changed);
    }
    db_items_end(ctx, key, &items);
    for (; closed > 0; closed--) {
        notify(ctx, NOTIFY_TS_ADD_DEST, key);
    }
    reply_ok(ctx->reply);
}
