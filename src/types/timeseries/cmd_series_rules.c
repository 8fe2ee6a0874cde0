/*
 * cmd_series_rules.c — TS.CREATERULE and TS.DELETERULE.
 *
 * Both read and replace the links of their keys only through steps (series_steps.h).
 */
#include "base/text.h"
#include "db/notify/notify.h"
#include "types/timeseries/commands.h"
#include "types/timeseries/series_command_helpers.h"
#include "types/timeseries/series_query.h"
#include "types/timeseries/series_steps.h"

/* One of the command's two keys. */
struct end {
    enum series_peek peek;
    struct buffer encoded;
    struct series_links links;
};

static void end_free(struct end *end)
{
    buffer_free(&end->encoded);
}

/* Reads the links of both keys.  Returns false after replying if they are pending. */
static bool ends_read(struct command_ctx *ctx, bool wants_live, struct end *source,
                      struct end *destination)
{
    for (uint32_t at = 1; at <= 2; at++) {
        struct end *end = at == 1 ? source : destination;
        end->peek =
            (wants_live ? series_live_links : series_peek_links)(ctx, ctx->argv[at], &end->encoded);
        end->links = series_links_of(buffer_slice(&end->encoded));
        if (end->peek == SERIES_PEEK_PENDING) {
            reply_null(ctx->reply);
            return false;
        }
    }
    return true;
}

static const char *end_error(const struct end *end)
{
    return end->peek == SERIES_PEEK_FOUND     ? NULL
           : end->peek == SERIES_PEEK_NOTHING ? series_entry_error(NULL)
                                              : series_wrong_type;
}

/* ── TS.CREATERULE ───────────────────────────────────────────────────────────────────────────── */

static const char *rule_read(const struct command_ctx *ctx, struct series_rule *out)
{
    struct series_words words;
    struct series_query query;
    int64_t alignment = 0;
    if (ctx->argc < 6 || ctx->argc > 7 ||
        !series_option(series_words_at(ctx, 3), "aggregation", &words)) {
        return series_bad_arity;
    }
    const char *error = series_aggregation_read(words, &query);
    if (error != NULL) {
        return error;
    }
    if (ctx->argc == 7 && (words.count < 3 || !text_to_i64(words.argv[2], &alignment))) {
        return "ERR TSDB: Couldn't parse alignTimestamp";
    }
    *out = (struct series_rule){ .destination = database_bare(ctx->argv[2]),
                                 .duration = query.duration,
                                 .alignment = (uint64_t)alignment,
                                 .open = SERIES_NO_BUCKET,
                                 .fold = series_fold_begin(query.aggregators[0]) };
    return alignment < 0 ? "ERR TSDB: Couldn't parse alignTimestamp"
           : query.aggregators_count != 1
               ? "ERR TSDB: CREATERULE requires exactly one aggregation type"
           : slice_equal(ctx->argv[1], ctx->argv[2])
               ? "ERR TSDB: the source key and destination key should be different"
               : NULL;
}

int ts_createrule_prepare(struct command_ctx *ctx)
{
    struct series_rule rule;
    return series_refuses(ctx, rule_read(ctx, &rule));
}

static const char *conflict_of(const struct end *source, const struct end *destination)
{
    if (end_error(source) != NULL) {
        return end_error(source);
    }
    if (source->links.has_source) {
        return "ERR TSDB: the source key already has a source rule";
    }
    if (end_error(destination) != NULL) {
        return end_error(destination);
    }
    if (destination->links.rules.size > 0) {
        return "ERR TSDB: the destination key already has a dst rule";
    }
    return destination->links.has_source ? "ERR TSDB: the destination key already has a src rule"
                                         : NULL;
}

/* Links that are not live are dropped from both keys. */
void ts_createrule_command(struct command_ctx *ctx)
{
    CLEANUP(end_free) struct end source = { 0 };
    CLEANUP(end_free) struct end destination = { 0 };
    struct slice source_name = database_bare(ctx->argv[1]);
    struct series_rule rule = { 0 };
    if (series_refuses(ctx, rule_read(ctx, &rule)) ||
        !ends_read(ctx, /* wants_live= */ true, &source, &destination) ||
        series_refuses(ctx, conflict_of(&source, &destination))) {
        return;
    }
    series_links_add(&source.encoded, &rule);
    if (!series_links_are_valid(buffer_slice(&source.encoded))) {
        reply_errorf(ctx->reply, "ERR TSDB: a series can have at most %d rules", SERIES_RULES_MAX);
        return;
    }
    destination.encoded.size = 0;
    series_links_begin(&destination.encoded, &source_name);
    series_store_links(ctx, ctx->argv[1], buffer_slice(&source.encoded));
    series_store_links(ctx, ctx->argv[2], buffer_slice(&destination.encoded));
    notify(ctx, NOTIFY_TS_CREATERULE_SRC, ctx->argv[1]);
    notify(ctx, NOTIFY_TS_CREATERULE_DEST, ctx->argv[2]);
    reply_ok(ctx->reply);
}

/* ── TS.DELETERULE ───────────────────────────────────────────────────────────────────────────── */

/* Stores the links of a key without its rule for `destination`, or without its source if that is
 * NULL. */
static void unlink_end(struct command_ctx *ctx, struct slice key, struct series_links links,
                       const struct slice *destination)
{
    CLEANUP(buffer_free) struct buffer kept = { 0 };
    series_links_begin(&kept, links.has_source && destination != NULL ? &links.source : NULL);
    for (struct series_rule rule; series_links_next(&links, &rule);) {
        if (destination == NULL || !slice_equal(rule.destination, *destination)) {
            series_links_add(&kept, &rule);
        }
    }
    series_store_links(ctx, key, buffer_slice(&kept));
    notify(ctx, destination != NULL ? NOTIFY_TS_DELETERULE_SRC : NOTIFY_TS_DELETERULE_DEST, key);
}

/* It also removes the half of a rule that is left when the other end is gone. */
void ts_deleterule_command(struct command_ctx *ctx)
{
    CLEANUP(end_free) struct end source = { 0 };
    CLEANUP(end_free) struct end destination = { 0 };
    struct slice name = database_bare(ctx->argv[2]);
    struct series_rule rule;
    if (!ends_read(ctx, /* wants_live= */ false, &source, &destination)) {
        return;
    }
    bool has_rule = series_links_find(source.links, name, &rule);
    bool has_source = destination.links.has_source &&
                      slice_equal(destination.links.source, database_bare(ctx->argv[1]));
    if (has_rule) {
        unlink_end(ctx, ctx->argv[1], source.links, &name);
    }
    if (has_source) {
        unlink_end(ctx, ctx->argv[2], destination.links, /* destination= */ NULL);
    }
    if (has_rule || has_source) {
        reply_ok(ctx->reply);
    } else if (!series_refuses(ctx, end_error(&source))) {
        reply_error(ctx->reply, "ERR TSDB: compaction rule does not exist");
    }
}
