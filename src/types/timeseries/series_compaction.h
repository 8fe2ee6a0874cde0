/*
 * series_compaction.h — what the samples of a source do to its rules and their destinations.
 *
 * The code is pure, and works on one series at a time.  The source's side appends *changes* to a
 * buffer, and the destination's side applies them.  A change is the destination's sized name, and
 * then a struct series_change.
 */
#pragma once

#include "storage/series/series_rules.h"
#include "storage/series/series_samples.h"
#include "types/timeseries/series_stale_buckets.h"

enum { SERIES_BUCKET_CLOSED, SERIES_BUCKET_CORRECTED, SERIES_BUCKETS_DELETED };

struct series_change {
    uint64_t kind;
    uint64_t start;
    /* The bits of the bucket's value, or the last time that is deleted. */
    uint64_t argument;
};

/* Updates the rules after series_add has had this outcome.  As in Redis, a duplicate has its bucket
 * folded anew even if it changes nothing.  Returns true if a rule was stored. */
bool series_compact_sample(const struct series *source, struct series_sample sample,
                           enum series_outcome outcome, struct buffer *changes);
/* Does the same for a command of many samples, but only adds the buckets of a late one to `stale`.
 * The command then has to call the next two functions. */
bool series_compact_lazily(const struct series *source, struct slice key,
                           struct series_sample sample, enum series_outcome outcome,
                           struct series_stale *stale, struct buffer *changes);
/* Precedes series_add.  It folds the stale buckets of each rule for which a sample at `time` would
 * close a bucket, or would expire a part of a stale one.  Returns true if a rule was stored. */
bool series_compact_before(const struct series *source, struct slice key, uint64_t time,
                           struct series_stale *stale, struct buffer *changes);
/* Folds all stale buckets of a source.  Returns true if a rule was stored. */
bool series_compact_stale(const struct series *source, struct slice key, struct series_stale *stale,
                          struct buffer *changes);

/* Returns false if a deletion that begins at `from` touches a bucket that retention has cut. */
bool series_compaction_allows_deletion(const struct series *source, uint64_t from);
/* Updates the rules after series_delete, before which the newest sample had the time `newest`.
 * Returns true if it has stored a rule. */
bool series_compact_deletion(const struct series *source, uint64_t from, uint64_t to,
                             uint64_t newest, struct buffer *changes);
/* Folds the open bucket of each rule anew from the samples. */
void series_compaction_reopen(const struct series *source);
/* Returns true if the change, which may be malformed, has changed the destination. */
bool series_change_apply(struct series *destination, struct series_change change);
