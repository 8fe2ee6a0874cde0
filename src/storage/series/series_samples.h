/*
 * series_samples.h — reads and changes the samples of a time series.
 *
 * They are the rows of the tree `ranked`, whose order is the time of their last sample:
 *
 *   a chunk          key: u8 number of samples minus one; value: see series_chunk.h
 *   a loose sample   no key; value: f64
 *
 * Up to 32 of the newest samples are loose, so that an append adds one short row, and its effects
 * carry no more.  They are then compressed, into the last chunk if that has room.
 *
 * Rows that retention has made obsolete are dropped at once.  Only the first chunk may still hold
 * samples before the horizon.  Nothing here shows them, and they are deleted before the horizon
 * moves back.  So no reply depends on where the chunks were cut.
 */
#pragma once

#include "storage/series/series.h"

/* ── reading ─────────────────────────────────────────────────────────────────────────────────── */

/* A walk over the samples between two times.  The series must not change while it is in use. */
struct series_cursor {
    struct tree_walk rows;
    uint64_t from, to;
    bool is_reverse;
    /* The samples of one row, in the cursor's direction.  Those before `at` have been taken. */
    struct series_batch batch;
    uint32_t at;
};

/* Both `from` and `to` are included. */
void series_cursor_begin(struct series_cursor *cursor, const struct series *series, uint64_t from,
                         uint64_t to, bool is_reverse);
/* Replaces the batch by the next, which has at least one sample.  Returns false at the end. */
[[nodiscard]] bool series_cursor_fill(struct series_cursor *cursor);

[[nodiscard]] static inline bool series_cursor_next(struct series_cursor *cursor,
                                                    struct series_sample *out)
{
    if (cursor->at == cursor->batch.count && !series_cursor_fill(cursor)) {
        return false;
    }
    out->time = cursor->batch.times[cursor->at];
    out->value = cursor->batch.values[cursor->at++];
    return true;
}

/* Finds the newest sample.  Returns false if there is none. */
[[nodiscard]] bool series_last(const struct series *series, struct series_sample *out);
uint64_t series_count(const struct series *series);
/* Returns the number of chunks, which are the first rows of `ranked`. */
uint64_t series_chunks_count(const struct series *series);
/* Decodes all samples of a row, also those before the horizon.  A malformed row has none. */
void series_row_read(const struct tree_item *row, struct series_batch *out);

/* ── changing: times are at most SERIES_TIME_MAX ─────────────────────────────────────────────── */

enum series_outcome {
    /* The sample is the newest now, and no sample had its time. */
    SERIES_APPENDED,
    /* The sample was added before the newest, or has changed the value at its time. */
    SERIES_UPSERTED,
    /* The duplicate policy has kept the value at the sample's time. */
    SERIES_UNCHANGED,
    /* The sample was too close to the newest (settings.ignored_ms). */
    SERIES_IGNORED,
    SERIES_TOO_OLD,
    /* The duplicate policy has refused the sample. */
    SERIES_BLOCKED,
};

/* Returns true if a sample at `time` would expire all others, and is so far beyond both them and
 * `now_ms` that its time must be in another unit. */
bool series_is_far_ahead(const struct series *series, uint64_t time, uint64_t now_ms);
/* Adds a sample as TS.ADD does.  Only the first two outcomes change the series. */
enum series_outcome series_add(struct series *series, struct series_sample sample,
                               enum series_policy policy);
/* Deletes the samples from `from` to `to`, and returns how many.  With 0 nothing has changed. */
uint64_t series_delete(struct series *series, uint64_t from, uint64_t to);
/* Deletes the samples before the horizon that are still stored. */
void series_drop_expired(struct series *series);
/* Appends a batch as one chunk, for loading.  Its times must ascend, and follow the newest sample.
 * The caller then calls series_drop_expired and series_store_head. */
void series_append_chunk(struct series *series, const struct series_batch *batch);

/* ── for series.c ────────────────────────────────────────────────────────────────────────────── */

uint64_t series_newest_time(const struct items_large *large);
bool series_row_is_valid(const struct tree_item *row);
