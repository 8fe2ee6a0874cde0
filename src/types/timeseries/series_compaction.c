/*
 * series_compaction.c — see series_compaction.h.
 *
 * An appended sample is folded into the rule's open bucket.  After any other change the buckets
 * that it touches are folded anew from the source's samples.  TS.MADD puts that off for as long as
 * nothing depends on it, so that many late samples share one fold.
 */
#include "types/timeseries/series_compaction.h"

#include "base/compare.h"

static struct series_bucket bucket_of(const struct series_rule *rule, uint64_t time)
{
    return series_bucket_of(time, rule->duration, rule->alignment);
}

static void change_add(struct buffer *changes, const struct series_rule *rule,
                       struct series_change change)
{
    buffer_append_sized(changes, rule->destination);
    buffer_append(changes, &change, sizeof(change));
}

static void bucket_store(struct buffer *changes, const struct series_rule *rule, uint64_t kind,
                         uint64_t start, const struct series_fold *fold)
{
    double value = series_fold_result(fold);
    change_add(changes, rule,
               (struct series_change){ kind, start, series_bits_of(isnan(value) ? NAN : value) });
}

static void buckets_delete(struct buffer *changes, const struct series_rule *rule, uint64_t from,
                           uint64_t to)
{
    change_add(changes, rule, (struct series_change){ SERIES_BUCKETS_DELETED, from, to });
}

/* Stores a rule that was read from the source, whose name therefore has to be copied. */
static void rule_store(const struct series *source, struct series_rule *rule, struct buffer *name)
{
    name->size = 0;
    buffer_append_slice(name, rule->destination);
    rule->destination = buffer_slice(name);
    rule->fold.value = isnan(rule->fold.value) ? NAN : rule->fold.value;
    rule->fold.other = isnan(rule->fold.other) ? NAN : rule->fold.other;
    series_rule_put(source, rule);
}

/* ── folding a bucket anew ───────────────────────────────────────────────────────────────────── */

/* Finds the number that is nearest to one end of a range, among at most a chunk of samples. */
static bool neighbour_find(const struct series *source, uint64_t from, uint64_t to, bool is_reverse,
                           struct series_sample *out)
{
    struct series_cursor cursor;
    series_cursor_begin(&cursor, source, from, to, is_reverse);
    for (uint32_t i = 0; i < SERIES_CHUNK_SAMPLES && series_cursor_next(&cursor, out); i++) {
        if (!isnan(out->value)) {
            return true;
        }
    }
    return false;
}

static struct series_fold fold_of(const struct series *source, const struct series_rule *rule,
                                  struct series_bucket bucket)
{
    struct series_fold fold = series_fold_begin(rule->fold.aggregator);
    bool is_twa = fold.aggregator == SERIES_TWA;
    struct series_sample neighbour;
    struct series_cursor cursor;
    if (is_twa && bucket.start > 0 &&
        neighbour_find(source, 0, bucket.start - 1, /* is_reverse= */ true, &neighbour)) {
        series_fold_enter(&fold, neighbour, bucket.start);
    }
    series_cursor_begin(&cursor, source, bucket.start, min_u64(bucket.end - 1, SERIES_TIME_MAX),
                        /* is_reverse= */ false);
    while (series_cursor_fill(&cursor)) {
        series_fold_add(&fold, cursor.batch.times, cursor.batch.values, cursor.batch.count);
    }
    if (is_twa && bucket.end <= source->newest &&
        neighbour_find(source, bucket.end, SERIES_TIME_MAX, /* is_reverse= */ false, &neighbour)) {
        series_fold_leave(&fold, neighbour, bucket.end);
    }
    return fold;
}

/* Makes the bucket of the newest sample the open one. */
static void reopen(const struct series *source, struct series_rule *rule)
{
    struct series_bucket bucket = bucket_of(rule, source->newest);
    rule->open = series_is_empty(source) ? SERIES_NO_BUCKET : bucket.start;
    rule->fold = fold_of(source, rule, bucket);
}

static void correct(const struct series *source, const struct series_rule *rule,
                    struct series_bucket bucket, struct buffer *changes)
{
    struct series_fold fold = fold_of(source, rule, bucket);
    if (fold.count > 0) {
        bucket_store(changes, rule, SERIES_BUCKET_CORRECTED, bucket.start, &fold);
    } else {
        buckets_delete(changes, rule, bucket.start, bucket.start);
    }
}

/* ── the source ──────────────────────────────────────────────────────────────────────────────── */

static void append(struct series_rule *rule, struct series_sample sample, struct buffer *changes)
{
    struct series_fold *fold = &rule->fold;
    uint64_t start = bucket_of(rule, sample.time).start;
    if (rule->open != SERIES_NO_BUCKET && start > rule->open) {
        struct series_sample last = { fold->previous, fold->other };
        bool has_samples = fold->count > 0;
        if (!isnan(sample.value)) {
            series_fold_leave(fold, sample, bucket_of(rule, rule->open).end);
        }
        if (has_samples) {
            bucket_store(changes, rule, SERIES_BUCKET_CLOSED, rule->open, fold);
        }
        series_fold_reset(fold);
        if (has_samples) {
            series_fold_enter(fold, last, start);
        }
    }
    rule->open = start;
    series_fold_add(fold, &sample.time, &sample.value, 1);
}

/* Folds the bucket of a late sample anew.  Returns true if the rule has changed. */
static bool refold(const struct series *source, struct series_rule *rule, uint64_t time,
                   struct buffer *changes)
{
    if (time >= bucket_of(rule, source->newest).start) {
        reopen(source, rule);
        return true;
    }
    correct(source, rule, bucket_of(rule, time), changes);
    return false;
}

static bool is_late(enum series_outcome outcome)
{
    return outcome == SERIES_UPSERTED || outcome == SERIES_UNCHANGED;
}

bool series_compact_sample(const struct series *source, struct series_sample sample,
                           enum series_outcome outcome, struct buffer *changes)
{
    if ((outcome != SERIES_APPENDED && !is_late(outcome)) ||
        LIKELY(tree_count(&source->large->members) == 1)) {
        return false;
    }
    CLEANUP(buffer_free) struct buffer name = { 0 };
    struct series_rule rule;
    bool is_stored = false;
    for (uint32_t i = 0; series_rule_at(source, i, &rule); i++) {
        if (outcome == SERIES_APPENDED) {
            append(&rule, sample, changes);
        } else if (!refold(source, &rule, sample.time, changes)) {
            continue;
        }
        rule_store(source, &rule, &name);
        is_stored = true;
    }
    return is_stored;
}

bool series_compact_lazily(const struct series *source, struct slice key,
                           struct series_sample sample, enum series_outcome outcome,
                           struct series_stale *stale, struct buffer *changes)
{
    if (!is_late(outcome) || series_rules_count(source) == 0) {
        return series_compact_sample(source, sample, outcome, changes);
    }
    struct series_stale_source own = series_stale_enter(stale, key);
    struct series_rule rule;
    for (uint32_t i = 0; series_rule_at(source, i, &rule); i++) {
        series_stale_add(own, i, bucket_of(&rule, sample.time).start,
                         rule.destination.size + sizeof(struct series_change));
    }
    return false;
}

/* Folds the stale buckets of the rule at `position`.  Returns true if it has stored the rule. */
static bool refold_stale(const struct series *source, struct series_stale_source own,
                         uint32_t position, struct series_rule *rule, struct buffer *changes)
{
    bool is_changed = false;
    for (uint64_t start = 0; series_stale_first(own, position, &start);) {
        is_changed |= refold(source, rule, start, changes);
        series_stale_remove(own, position, start);
    }
    if (is_changed) {
        CLEANUP(buffer_free) struct buffer name = { 0 };
        rule_store(source, rule, &name);
    }
    return is_changed;
}

bool series_compact_before(const struct series *source, struct slice key, uint64_t time,
                           struct series_stale *stale, struct buffer *changes)
{
    struct series_stale_source own;
    if (time <= source->newest || !series_stale_find(stale, key, &own)) {
        return false;
    }
    uint64_t retention_ms = source->settings.retention_ms, first = 0;
    struct series_rule rule;
    bool is_stored = false;
    for (uint32_t i = 0; series_rule_at(source, i, &rule); i++) {
        if (series_stale_first(own, i, &first) &&
            (time >= bucket_of(&rule, source->newest).end ||
             (retention_ms > 0 && time - first > retention_ms))) {
            is_stored |= refold_stale(source, own, i, &rule, changes);
        }
    }
    return is_stored;
}

bool series_compact_stale(const struct series *source, struct slice key, struct series_stale *stale,
                          struct buffer *changes)
{
    struct series_stale_source own = series_stale_enter(stale, key);
    struct series_rule rule;
    bool is_stored = false;
    for (uint32_t i = 0; series_rule_at(source, i, &rule); i++) {
        is_stored |= refold_stale(source, own, i, &rule, changes);
    }
    return is_stored;
}

void series_compaction_reopen(const struct series *source)
{
    CLEANUP(buffer_free) struct buffer name = { 0 };
    struct series_rule rule;
    for (uint32_t i = 0; series_rule_at(source, i, &rule); i++) {
        reopen(source, &rule);
        rule_store(source, &rule, &name);
    }
}

bool series_compaction_allows_deletion(const struct series *source, uint64_t from)
{
    struct series_rule rule;
    bool allows = true;
    for (uint32_t i = 0; allows && series_rule_at(source, i, &rule); i++) {
        allows = bucket_of(&rule, from).start >= series_horizon(source);
    }
    return allows;
}

/* Corrects the buckets at the two ends of a deleted range, and deletes those between them.  Buckets
 * from `open` on do not belong in the destination. */
static void delete_closed(const struct series *source, const struct series_rule *rule,
                          struct series_bucket first, struct series_bucket last, uint64_t open,
                          struct buffer *changes)
{
    if (first.start >= open) {
        buckets_delete(changes, rule, first.start, last.start);
        return;
    }
    correct(source, rule, first, changes);
    if (last.start < open && last.start > first.start) {
        correct(source, rule, last, changes);
    }
    if (last.start > first.start) {
        buckets_delete(changes, rule, first.end, last.start - (last.start < open));
    }
}

bool series_compact_deletion(const struct series *source, uint64_t from, uint64_t to,
                             uint64_t newest, struct buffer *changes)
{
    CLEANUP(buffer_free) struct buffer name = { 0 };
    struct series_rule rule;
    bool is_stored = false;
    for (uint32_t i = 0; from <= to && series_rule_at(source, i, &rule); i++) {
        uint64_t was_open = bucket_of(&rule, newest).start;
        uint64_t open = bucket_of(&rule, source->newest).start;
        if (from < was_open) {
            delete_closed(source, &rule, bucket_of(&rule, from), bucket_of(&rule, to), open,
                          changes);
        }
        if (open < was_open && !series_is_empty(source)) {
            buckets_delete(changes, &rule, open, open);
        }
        if (to >= was_open) {
            reopen(source, &rule);
            rule_store(source, &rule, &name);
            is_stored = true;
        }
    }
    return is_stored;
}

/* ── a destination ───────────────────────────────────────────────────────────────────────────── */

bool series_change_apply(struct series *destination, struct series_change change)
{
    if (change.start > SERIES_TIME_MAX) {
        return false;
    }
    if (change.kind == SERIES_BUCKETS_DELETED) {
        uint64_t end = min_u64(change.argument, SERIES_TIME_MAX);
        return change.start <= end && series_delete(destination, change.start, end) > 0;
    }
    double value = series_value_of(change.argument);
    struct series_sample sample = { change.start, isnan(value) ? NAN : value };
    enum series_outcome outcome = series_add(destination, sample, SERIES_KEEP_LAST);
    if (outcome == SERIES_IGNORED && change.kind == SERIES_BUCKET_CORRECTED) {
        /* The destination's IGNORE does not apply to corrections. */
        (void)series_delete(destination, sample.time, sample.time);
        (void)series_add(destination, sample, SERIES_KEEP_FIRST);
        return true;
    }
    return outcome == SERIES_APPENDED || outcome == SERIES_UPSERTED;
}
