/*
 * cmd_series_write.c — the commands that change a time series: TS.CREATE, TS.ALTER, TS.ADD,
 * TS.MADD, TS.INCRBY, TS.DECRBY and TS.DEL.
 *
 * TS.ADD and TS.INCRBY read the options of TS.CREATE only if their key is missing, as in Redis, so
 * they have nothing to prepare.  The time * is that of the log entry.
 *
 * Read next: series_steps.h.
 */
#include "base/text.h"
#include "db/notify/notify.h"
#include "storage/series/series_samples.h"
#include "types/timeseries/commands.h"
#include "types/timeseries/series_command_helpers.h"
#include "types/timeseries/series_compaction.h"
#include "types/timeseries/series_steps.h"

static const char not_a_series[] = "ERR TSDB: the key is not a TSDB key";

/* A series that is open for changes.  Whoever changes it sets items.is_changed. */
struct edit {
    struct slice key;
    struct items items;
    struct series series;
    /* Where the changes of destinations are collected, or NULL if they are to be made at once. */
    struct buffer *outbox;
    /* Where the buckets of late samples are noted, or NULL if they are to be folded at once. */
    struct series_stale *stale;
};

/* Opens a key that is known to hold a series.  Returns false after replying with an error, which
 * happens only if the value cannot be read. */
static bool edit_begin(struct command_ctx *ctx, struct slice key, struct edit *edit)
{
    edit->key = key;
    if (!db_items_edit(ctx, key, KV_TIMESERIES, &edit->items)) {
        return false;
    }
    if (edit->items.large == NULL) {
        return !series_refuses(ctx, series_entry_error(NULL));
    }
    edit->series = series_of(edit->items.large);
    return true;
}

static bool edit_existing(struct command_ctx *ctx, struct edit *edit)
{
    return !series_refuses(ctx, series_entry_error(db_look(ctx, ctx->argv[1]))) &&
           edit_begin(ctx, ctx->argv[1], edit);
}

/* Creates a series under the command's key, which is missing, with the options in `words`. */
static bool edit_new(struct command_ctx *ctx, struct series_words words, struct edit *edit)
{
    CLEANUP(series_options_free) struct series_options options = { .settings = SERIES_DEFAULTS };
    if (series_refuses(ctx, series_options_read(words, &options))) {
        return false;
    }
    edit->key = ctx->argv[1];
    db_items_new(ctx, edit->key, KV_TIMESERIES, &edit->items);
    edit->series = series_create(&edit->items, &options.settings);
    series_set_labels(&edit->series, buffer_slice(&options.labels));
    return true;
}

static void edit_end(struct command_ctx *ctx, struct edit *edit, enum key_event event)
{
    bool is_changed = edit->items.is_changed;
    db_items_end(ctx, edit->key, &edit->items);
    if (is_changed) {
        notify(ctx, event, edit->key);
    }
}

/* ── settings ────────────────────────────────────────────────────────────────────────────────── */

int ts_options_prepare(struct command_ctx *ctx)
{
    CLEANUP(series_options_free) struct series_options options = { .settings = SERIES_DEFAULTS };
    return series_refuses(ctx, series_options_read(series_words_at(ctx, 2), &options));
}

void ts_create_command(struct command_ctx *ctx)
{
    struct edit edit;
    if (db_peek(ctx, ctx->argv[1]) != NULL) {
        reply_error(ctx->reply, "ERR TSDB: key already exists");
    } else if (edit_new(ctx, series_words_at(ctx, 2), &edit)) {
        edit_end(ctx, &edit, NOTIFY_TS_CREATE);
        reply_ok(ctx->reply);
    }
}

void ts_alter_command(struct command_ctx *ctx)
{
    struct edit edit;
    if (!edit_existing(ctx, &edit)) {
        return;
    }
    CLEANUP(series_options_free)
    struct series_options options = { .settings = edit.series.settings };
    if (!series_refuses(ctx, series_options_read(series_words_at(ctx, 2), &options))) {
        options.settings.is_uncompressed = edit.series.settings.is_uncompressed;
        series_configure(&edit.series, &options.settings);
        if (options.has_labels) {
            series_set_labels(&edit.series, buffer_slice(&options.labels));
        }
        edit.items.is_changed = true;
        reply_ok(ctx->reply);
    }
    edit_end(ctx, &edit, NOTIFY_TS_ALTER);
}

/* ── samples ─────────────────────────────────────────────────────────────────────────────────── */

static const char *time_read(const struct command_ctx *ctx, struct slice word, uint64_t *out)
{
    int64_t time = (int64_t)ctx->now_ms;
    if (!slice_equal(word, slice_from("*")) && !text_to_i64(word, &time)) {
        return "ERR TSDB: invalid timestamp";
    }
    *out = (uint64_t)time;
    return time < 0 ? "ERR TSDB: invalid timestamp, must be a nonnegative integer" : NULL;
}

/* Reads the time and the value that follow the key argv[at]. */
static const char *sample_read(const struct command_ctx *ctx, uint32_t at,
                               struct series_sample *out)
{
    return series_value_read(ctx->argv[at + 2], &out->value)
               ? time_read(ctx, ctx->argv[at + 1], &out->time)
               : "ERR TSDB: invalid value";
}

/* Passes on the changes of the destinations of an edit that has ended, and frees them. */
static void pass_on(struct command_ctx *ctx, const struct edit *edit, struct buffer *changes)
{
    if (LIKELY(changes->size == 0)) {
        return;
    }
    if (edit->outbox != NULL) {
        buffer_append_slice(edit->outbox, buffer_slice(changes));
    } else {
        series_deliver(ctx, edit->key, buffer_slice(changes));
    }
    buffer_free(changes);
}

/* Adds a sample to the series and its rules. */
static enum series_outcome edit_add(struct edit *edit, struct series_sample sample,
                                    enum series_policy policy, struct buffer *changes)
{
    struct series *series = &edit->series;
    bool is_stored = edit->stale != NULL &&
                     series_compact_before(series, edit->key, sample.time, edit->stale, changes);
    enum series_outcome outcome = series_add(series, sample, policy);
    is_stored |= edit->stale != NULL ? series_compact_lazily(series, edit->key, sample, outcome,
                                                             edit->stale, changes)
                                     : series_compact_sample(series, sample, outcome, changes);
    edit->items.is_changed |= is_stored || outcome == SERIES_APPENDED || outcome == SERIES_UPSERTED;
    return outcome;
}

/* Adds a sample, replies, and ends the edit.  Every sample of every command comes through here. */
static void add_and_end(struct command_ctx *ctx, struct edit *edit, struct series_sample sample,
                        enum series_policy policy, enum key_event event)
{
    if (!series_admits(ctx, &edit->series, sample.time)) {
        edit_end(ctx, edit, event);
        reply_error(ctx->reply,
                    "ERR TSDB: Timestamp is so far in the future that all other samples "
                    "would expire; it must be in milliseconds");
        return;
    }
    struct buffer changes = { 0 };
    enum series_outcome outcome = edit_add(edit, sample, policy, &changes);
    edit_end(ctx, edit, event);
    pass_on(ctx, edit, &changes);
    if (outcome == SERIES_TOO_OLD) {
        reply_error(ctx->reply, "ERR TSDB: Timestamp is older than retention");
    } else if (outcome == SERIES_BLOCKED) {
        reply_error(ctx->reply, "ERR TSDB: Error at upsert, update is not supported when "
                                "DUPLICATE_POLICY is set to BLOCK mode, or either current or new "
                                "value is NaN and DUPLICATE_POLICY is MAX/MIN/SUM");
    } else {
        reply_integer(ctx->reply,
                      (int64_t)(outcome == SERIES_IGNORED ? edit->series.newest : sample.time));
    }
}

/* Adds the sample that follows the key argv[at], as TS.ADD does.  The options are NULL for TS.MADD,
 * which creates no series. */
static void add(struct command_ctx *ctx, uint32_t at, const struct series_words *options,
                struct buffer *outbox, struct series_stale *stale)
{
    struct series_sample sample;
    struct edit edit;
    enum series_policy policy = 0;
    if (series_refuses(ctx, sample_read(ctx, at, &sample))) {
        return;
    }
    const struct kv_entry *entry = db_look(ctx, ctx->argv[at]);
    bool is_open = false;
    if (entry == NULL && options != NULL) {
        is_open = edit_new(ctx, *options, &edit);
    } else if (series_entry_error(entry) != NULL) {
        reply_error(ctx->reply, not_a_series);
    } else if (options == NULL ||
               !series_refuses(ctx, series_policy_read(*options, "on_duplicate", &policy))) {
        is_open = edit_begin(ctx, ctx->argv[at], &edit);
    }
    if (is_open) {
        edit.outbox = outbox;
        edit.stale = stale;
        policy = policy != 0 ? policy : edit.series.settings.policy;
        add_and_end(ctx, &edit, sample, policy, NOTIFY_TS_ADD);
    }
}

int ts_madd_prepare(struct command_ctx *ctx)
{
    return series_refuses(ctx, ctx->argc % 3 != 1 ? series_bad_arity : NULL);
}

/* Folds all stale buckets, and empties `stale`.  Their samples have had their replies and their
 * keyspace events. */
static void fold_stale(const struct command_ctx *ctx, struct series_stale *stale,
                       struct buffer *outbox)
{
    struct slice key;
    for (uint64_t rank = 0; series_stale_key_at(stale, rank, &key); rank++) {
        struct command_ctx quiet = *ctx;
        struct reply sink;
        struct edit edit = { .outbox = outbox };
        reply_begin_sink(&sink);
        quiet.reply = &sink;
        if (edit_begin(&quiet, key, &edit)) {
            struct buffer changes = { 0 };
            edit.items.is_changed = series_compact_stale(&edit.series, key, stale, &changes);
            db_items_end(&quiet, key, &edit.items);
            pass_on(&quiet, &edit, &changes);
        }
    }
    series_stale_free(stale);
}

/* Returns true if stale buckets cannot wait beyond a sample for `key`: they take too much memory,
 * or that key may be their destination, whose duplicate policy has to see them. */
static bool must_fold_before(const struct command_ctx *ctx, struct series_stale *stale,
                             struct slice key)
{
    enum { COST_MAX = 1 << 20 };
    const struct kv_entry *entry = db_look(ctx, key);
    struct slice name;
    return stale->cost > COST_MAX ||
           (series_entry_error(entry) == NULL &&
            series_source(&(struct series){ .large = kv_entry_large(entry) }, &name));
}

static void add_many(struct command_ctx *ctx, struct buffer *outbox)
{
    struct series_stale stale = { 0 };
    bool is_lazy = command_has(ctx, FEATURE_LATE_BUCKETS);
    reply_array(ctx->reply, (ctx->argc - 1) / 3);
    for (uint32_t at = 1; at + 2 < ctx->argc; at += 3) {
        if (!series_stale_is_unused(&stale) && must_fold_before(ctx, &stale, ctx->argv[at])) {
            fold_stale(ctx, &stale, outbox);
        }
        if (outbox != NULL && outbox->size > SERIES_CHANGES_BYTES_MAX) {
            reply_error(ctx->reply, "ERR TSDB: too many buckets for one command across groups");
        } else {
            add(ctx, at, /* options= */ NULL, outbox, is_lazy ? &stale : NULL);
        }
    }
    fold_stale(ctx, &stale, outbox);
}

static const char *increment_read(const struct command_ctx *ctx, struct series_sample *out)
{
    struct series_words rest;
    out->time = ctx->now_ms;
    if (!text_to_double(ctx->argv[2], &out->value)) {
        return "ERR TSDB: invalid increase/decrease value";
    }
    bool is_bad = series_option(series_words_at(ctx, 3), "timestamp", &rest) &&
                  (rest.count == 0 || time_read(ctx, rest.argv[0], &out->time) != NULL);
    return is_bad ? "ERR TSDB: invalid timestamp" : NULL;
}

static void increment(struct command_ctx *ctx, struct buffer *outbox)
{
    bool is_increment = ctx->command->opcode == OPCODE_ts_incrby;
    enum key_event event = is_increment ? NOTIFY_TS_INCRBY : NOTIFY_TS_DECRBY;
    const struct kv_entry *entry = db_look(ctx, ctx->argv[1]);
    struct series_sample sample, last = { 0 };
    struct edit edit;
    if (series_refuses(ctx, entry != NULL ? series_entry_error(entry) : NULL) ||
        series_refuses(ctx, increment_read(ctx, &sample)) ||
        !(entry != NULL ? edit_begin(ctx, ctx->argv[1], &edit)
                        : edit_new(ctx, series_words_at(ctx, 3), &edit))) {
        return;
    }
    if (series_last(&edit.series, &last) && (sample.time < last.time || isnan(last.value))) {
        edit_end(ctx, &edit, event);
        reply_error(ctx->reply, sample.time < last.time
                                    ? "TSDB: timestamp must be equal to or higher than the maximum "
                                      "existing timestamp"
                                    : "ERR TSDB: cannot increment/decrement NaN value");
        return;
    }
    sample.value = is_increment ? last.value + sample.value : last.value - sample.value;
    edit.outbox = outbox;
    edit.stale = NULL;
    add_and_end(ctx, &edit, sample, SERIES_KEEP_LAST, event);
}

int ts_del_prepare(struct command_ctx *ctx)
{
    uint64_t from = 0, to = 0;
    return series_refuses(ctx, series_bounds_read(&ctx->argv[2], &from, &to));
}

static void delete_range(struct command_ctx *ctx, struct buffer *outbox)
{
    uint64_t from = 0, to = 0;
    struct edit edit;
    if (series_refuses(ctx, series_bounds_read(&ctx->argv[2], &from, &to)) ||
        !edit_existing(ctx, &edit)) {
        return;
    }
    if (!series_compaction_allows_deletion(&edit.series, from)) {
        edit_end(ctx, &edit, NOTIFY_TS_DEL);
        reply_error(ctx->reply, "ERR TSDB: When a series has compactions, deleting samples or "
                                "compaction buckets beyond the series retention period is not "
                                "possible");
        return;
    }
    struct buffer changes = { 0 };
    uint64_t newest = edit.series.newest, count = series_delete(&edit.series, from, to);
    edit.items.is_changed = series_compact_deletion(&edit.series, from, to, newest, &changes);
    edit.items.is_changed |= count > 0;
    edit.outbox = outbox;
    edit_end(ctx, &edit, NOTIFY_TS_DEL);
    pass_on(ctx, &edit, &changes);
    reply_integer(ctx->reply, (int64_t)count);
}

void series_write_samples(struct command_ctx *ctx, struct buffer *outbox)
{
    uint32_t opcode = ctx->command->opcode;
    if (opcode == OPCODE_ts_add) {
        struct series_words options = series_words_at(ctx, 4);
        add(ctx, 1, &options, outbox, /* stale= */ NULL);
    } else if (opcode == OPCODE_ts_madd) {
        add_many(ctx, outbox);
    } else if (opcode == OPCODE_ts_del) {
        delete_range(ctx, outbox);
    } else {
        increment(ctx, outbox);
    }
}

void ts_samples_command(struct command_ctx *ctx)
{
    if (LIKELY(!series_is_remote(ctx))) {
        series_write_samples(ctx, /* outbox= */ NULL);
    } else {
        series_write_in_steps(ctx);
    }
}
