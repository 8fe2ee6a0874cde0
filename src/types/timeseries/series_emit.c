/*
 * series_emit.c — see series_emit.h.
 *
 * A change is written in three steps: deletions, settings, and new samples in order of time.  In
 * that order the receiver's horizon never passes the final one, so its retention neither refuses
 * nor drops a sample that is to stay.  Samples that fall to retention need no command.
 *
 * A destination's buckets are written as changes of its own.  So a receiver that is minidb loses
 * the source's rules before those steps, and gets them back with their open buckets afterwards.
 * Redis cannot be told an open bucket.  Its rules stay, and compute the same buckets.
 */
#include "types/timeseries/series_emit.h"

#include "base/compare.h"
#include "base/text.h"
#include "storage/btree/tree_diff.h"
#include "storage/series/series_rules.h"
#include "storage/series/series_samples.h"
#include "types/timeseries/series_arguments.h"

#include <float.h>

/* ── commands ────────────────────────────────────────────────────────────────────────────────── */

static void emit_double(struct emitter *out, double value)
{
    char text[TEXT_DOUBLE_BYTES_MAX];
    emit_word(out, slice_make(text, text_from_double(value, text)));
}

/* Every option is given, so that no label is taken for one, and the receiver's defaults do not
 * matter. */
static void emit_settings(struct emitter *out, const char *command,
                          const struct series_settings *settings)
{
    emit_command(out, command);
    emit_text(out, "RETENTION");
    emit_number(out, (int64_t)settings->retention_ms);
    emit_text(out, "ENCODING");
    emit_text(out, settings->is_uncompressed ? "UNCOMPRESSED" : "COMPRESSED");
    emit_text(out, "CHUNK_SIZE");
    emit_number(out, (int64_t)settings->chunk_size);
    emit_text(out, "DUPLICATE_POLICY");
    emit_text(out, series_policy_name(settings->policy));
    emit_text(out, "IGNORE");
    emit_number(out, (int64_t)settings->ignored_ms);
    emit_double(out, settings->ignored_difference);
}

static void emit_labels(struct emitter *out, const struct series *series)
{
    struct wire labels = wire_of(series_labels(series));
    emit_text(out, "LABELS");
    for (struct series_label label; series_label_next(&labels, &label);) {
        emit_word(out, label.name);
        emit_word(out, label.value);
    }
}

static void emit_add(struct emitter *out, struct series_sample sample, const char *policy)
{
    /* TS.ADD takes no infinite value, but a sum can overflow to one. */
    bool is_infinite = isinf(sample.value);
    for (int part = 0; part <= is_infinite; part++) {
        emit_command(out, "TS.ADD");
        emit_number(out, (int64_t)sample.time);
        emit_double(out, is_infinite ? copysign(DBL_MAX, sample.value) : sample.value);
        emit_text(out, "ON_DUPLICATE");
        emit_text(out, part == 0 ? policy : "SUM");
    }
}

static bool has_filter(const struct series *series)
{
    return series->settings.ignored_ms > 0 || series->settings.ignored_difference > 0;
}

/* ── a whole series ──────────────────────────────────────────────────────────────────────────── */

/* IGNORE is set last, because it would apply to the samples of TS.MADD. */
static void emit_whole(struct emitter *out, const struct series *series)
{
    enum { SAMPLE_BYTES_MIN = 20 };
    struct series_settings unfiltered = series->settings;
    struct series_cursor cursor;
    if (!emit_has_room(out, series_count(series) * (SAMPLE_BYTES_MIN + out->key.size))) {
        return;
    }
    if (has_filter(series)) {
        unfiltered.ignored_ms = 0;
        unfiltered.ignored_difference = 0;
    }
    emit_settings(out, "TS.CREATE", &unfiltered);
    emit_labels(out, series);
    series_cursor_begin(&cursor, series, 0, SERIES_TIME_MAX, /* is_reverse= */ false);
    for (struct series_sample sample; !out->is_lost && series_cursor_next(&cursor, &sample);) {
        if (isinf(sample.value)) {
            emit_add(out, sample, "LAST");
            continue;
        }
        if (!emit_batch(out, "TS.MADD")) {
            emit_word(out, out->key);
        }
        emit_number(out, (int64_t)sample.time);
        emit_double(out, sample.value);
    }
    if (has_filter(series)) {
        emit_settings(out, "TS.ALTER", &series->settings);
    }
}

/* ── a change ────────────────────────────────────────────────────────────────────────────────── */

/* The times from `from` to `to`, between which two versions of a series may differ. */
struct span {
    uint64_t from, to;
};

/* Appends a span that ends no earlier than the others, and joins it with those that it touches. */
static void span_add(struct buffer *spans, struct span span)
{
    for (struct span last; spans->size > 0; spans->size -= sizeof(last)) {
        memcpy(&last, spans->data + spans->size - sizeof(last), sizeof(last));
        if (last.to + 1 < span.from) {
            break;
        }
        span = (struct span){ min_u64(last.from, span.from), max_u64(last.to, span.to) };
    }
    buffer_append(spans, &span, sizeof(span));
}

/* Returns the time after the last row that ends before `time`. */
static uint64_t row_begin(const struct series *series, uint64_t time)
{
    const struct tree *rows = &series->large->ranked;
    struct tree_item row;
    return tree_at(rows, tree_rank(rows, time, slice_from("")) - 1, &row) ? row.order + 1 : 0;
}

static void spans_find(const struct series *old, const struct series *new, struct buffer *spans)
{
    uint64_t horizon = series_horizon(new);
    struct tree_diff diff;
    if (horizon < series_horizon(old)) {
        span_add(spans, (struct span){ horizon, series_horizon(old) - 1 });
    }
    tree_diff_begin(&diff, &old->large->ranked, &new->large->ranked);
    for (struct tree_difference row; tree_diff_next(&diff, &row);) {
        uint64_t last = row.has_new ? row.new.order : row.old.order;
        if (last >= horizon) {
            uint64_t first = min_u64(row_begin(old, last), row_begin(new, last));
            span_add(spans, (struct span){ max_u64(first, horizon), last });
        }
    }
}

/* A walk over one version of a series that follows a walk over the other. */
struct follower {
    struct series_cursor cursor;
    bool has_sample;
    struct series_sample sample;
};

static void follower_begin(struct follower *follower, const struct series *series, struct span span)
{
    series_cursor_begin(&follower->cursor, series, span.from, span.to, /* is_reverse= */ false);
    follower->has_sample = series_cursor_next(&follower->cursor, &follower->sample);
}

/* Moves to the first sample from `time` on, and returns true if it has exactly that time. */
static bool follower_reaches(struct follower *follower, uint64_t time)
{
    while (follower->has_sample && follower->sample.time < time) {
        follower->has_sample = series_cursor_next(&follower->cursor, &follower->sample);
    }
    return follower->has_sample && follower->sample.time == time;
}

static bool is_same(double one, double other)
{
    return series_bits_of(one) == series_bits_of(other);
}

/* Returns true if ON_DUPLICATE LAST replaces the value `old` by `new`.  It keeps a number rather
 * than NaN, and it is subject to IGNORE, for which 0 and -0 are always equal. */
static bool can_replace(const struct series *series, double old, double new)
{
    return !has_filter(series) && !isnan(new) && old != new;
}

static void emit_deletions(struct emitter *out, const struct series *old, const struct series *new,
                           struct span span)
{
    struct series_cursor cursor;
    struct follower now;
    follower_begin(&now, new, span);
    series_cursor_begin(&cursor, old, span.from, span.to, /* is_reverse= */ false);
    for (struct series_sample was; !out->is_lost && series_cursor_next(&cursor, &was);) {
        bool is_there = follower_reaches(&now, was.time);
        if (is_there && (is_same(was.value, now.sample.value) ||
                         can_replace(new, was.value, now.sample.value))) {
            continue;
        }
        uint64_t end = is_there ? was.time : now.has_sample ? now.sample.time - 1 : span.to;
        emit_command(out, "TS.DEL");
        emit_number(out, (int64_t)was.time);
        emit_number(out, (int64_t)end);
        series_cursor_begin(&cursor, old, end + 1, span.to, /* is_reverse= */ false);
    }
}

static void emit_additions(struct emitter *out, const struct series *old, const struct series *new,
                           struct span span)
{
    struct series_cursor cursor;
    struct follower was;
    struct slice source;
    bool is_destination = series_source(new, &source);
    follower_begin(&was, old, span);
    series_cursor_begin(&cursor, new, span.from, span.to, /* is_reverse= */ false);
    for (struct series_sample now; !out->is_lost && series_cursor_next(&cursor, &now);) {
        if (!follower_reaches(&was, now.time) || !is_same(was.sample.value, now.value)) {
            if (is_destination && now.time > old->newest) {
                /* If Redis's own rule has written this bucket for a late sample, TS.ADD would store
                 * it a second time. */
                emit_command(out, "TS.DEL");
                emit_number(out, (int64_t)now.time);
                emit_number(out, (int64_t)now.time);
            }
            emit_add(out, now, has_filter(new) ? "FIRST" : "LAST");
        }
    }
}

static void emit_alteration(struct emitter *out, const struct series *old, const struct series *new)
{
    const struct series_settings *was = &old->settings, *now = &new->settings;
    bool has_other_labels = old->large->members.root != new->large->members.root &&
                            !slice_equal(series_labels(old), series_labels(new));
    if (has_other_labels || was->retention_ms != now->retention_ms ||
        was->chunk_size != now->chunk_size || was->policy != now->policy ||
        was->ignored_ms != now->ignored_ms ||
        !is_same(was->ignored_difference, now->ignored_difference)) {
        emit_settings(out, "TS.ALTER", now);
    }
    if (has_other_labels) {
        emit_labels(out, new);
    }
}

static void emit_change(struct emitter *out, const struct series *old, const struct series *new)
{
    CLEANUP(buffer_free) struct buffer found = { 0 };
    spans_find(old, new, &found);
    const struct span *spans = (const struct span *)(void *)found.data;
    size_t count = found.size / sizeof(*spans);
    for (size_t i = 0; i < count && spans[i].from <= old->newest; i++) {
        emit_deletions(out, old, new, spans[i]);
    }
    emit_alteration(out, old, new);
    for (size_t i = 0; i < count; i++) {
        emit_additions(out, old, new, spans[i]);
    }
}

/* ── links ───────────────────────────────────────────────────────────────────────────────────── */

/* Finds a rule with the same definition.  Rules are mostly asked for in their order, so a match at
 * the front of `links` is taken from it. */
static bool same_rule_find(struct series_links *links, const struct series_rule *rule,
                           struct series_rule *out)
{
    struct series_links rest = *links;
    if (series_links_next(&rest, out) && slice_equal(out->destination, rule->destination)) {
        *links = rest;
    } else if (!series_links_find(rest, rule->destination, out)) {
        return false;
    }
    return out->duration == rule->duration && out->alignment == rule->alignment &&
           out->fold.aggregator == rule->fold.aggregator;
}

/* Writes the commands that turn Redis's rules from `old` into `new`.  A rule is created with its
 * first sample, because its destination may come later in the commit that creates both. */
static void emit_rules(struct emitter *out, struct series_links old, struct series_links new)
{
    struct series_rule rule, other;
    for (struct series_links each = old, others = new; series_links_next(&each, &rule);) {
        if (!same_rule_find(&others, &rule, &other)) {
            emit_command(out, "TS.DELETERULE");
            emit_word(out, rule.destination);
        }
    }
    while (series_links_next(&new, &rule)) {
        bool was_used = same_rule_find(&old, &rule, &other) && other.open != SERIES_NO_BUCKET;
        if (!was_used && rule.open != SERIES_NO_BUCKET) {
            emit_command(out, "TS.CREATERULE");
            emit_word(out, rule.destination);
            emit_text(out, "AGGREGATION");
            emit_text(out, series_aggregator_name(rule.fold.aggregator));
            emit_number(out, (int64_t)rule.duration);
            emit_number(out, (int64_t)rule.alignment);
        }
    }
    emit_close(out);
}

static void emit_links(struct emitter *out, struct slice links)
{
    emit_command(out, "TS._STEP");
    emit_text(out, "LINKS");
    emit_word(out, links);
}

static void emit_linked_change(struct emitter *out, const struct series *old,
                               const struct series *new, struct slice links)
{
    CLEANUP(buffer_free) struct buffer old_links = { 0 };
    CLEANUP(buffer_free) struct buffer for_redis = { 0 };
    series_links_get(old, &old_links);
    struct series_links was = series_links_of(buffer_slice(&old_links));
    struct series_links now = series_links_of(links);
    bool has_rules = was.rules.size > 0 || now.rules.size > 0;
    if (has_rules) {
        emit_rules(&(struct emitter){ &for_redis, .size_max = SIZE_MAX, .key = out->key }, was,
                   now);
        emit_links(out, SERIES_NO_LINKS);
    }
    if (for_redis.size > 0) {
        emit_word(out, buffer_slice(&for_redis));
    }
    emit_change(out, old, new);
    if (has_rules || !slice_equal(buffer_slice(&old_links), links)) {
        emit_links(out, links);
    }
}

bool series_emit(const struct items *before, const struct items *after, struct emitter *out)
{
    struct series new = series_of(after->large);
    CLEANUP(buffer_free) struct buffer links = { 0 };
    series_links_get(&new, &links);
    bool has_links = !slice_equal(buffer_slice(&links), SERIES_NO_LINKS);
    if (before == NULL) {
        emit_whole(out, &new);
        if (has_links) {
            emit_links(out, buffer_slice(&links));
        }
        return true;
    }
    /* An end of a rule is changed even if it was logged whole, since DEL would end Redis's rule. */
    struct series old = series_of(before->large);
    bool is_change =
        out->is_edit || (has_links && old.settings.is_uncompressed == new.settings.is_uncompressed);
    if (is_change) {
        emit_linked_change(out, &old, &new, buffer_slice(&links));
    }
    return is_change;
}
