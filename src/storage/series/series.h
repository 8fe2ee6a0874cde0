/*
 * series.h — a time series as rows of a large value: its settings, its labels and its source.
 *
 * The tree `ranked` holds the samples (series_samples.h), and the tree `members` these rows:
 *
 *   order   key   value
 *   0       -     the head, seven u64: retention, chunk size, flags (1: uncompressed, + 2 * the
 *                 duplicate policy), the time and the value of IGNORE, `surplus`, `labels_hash`
 *   1       -     the labels, if there are any: for each its name and its value, both sized
 *   2       -     the name of the series that is compacted into this one, if there is one
 *   3 ...   name  a compaction rule (series_rules.h)
 *
 * Names of keys are stored without their database.  Rows from outside are checked one by one, so
 * the code here must stay safe when they contradict each other.
 *
 * Read next: series_samples.h, series_rules.h.
 */
#pragma once

#include "base/wire_reader.h"
#include "storage/series/series_chunk.h"
#include "storage/values/items_large_value.h"

enum { SERIES_ROW_HEAD, SERIES_ROW_LABELS, SERIES_ROW_SOURCE, SERIES_ROW_RULES };

/* What becomes of a second sample with the same time.  The numbers are those of RDB. */
enum series_policy {
    SERIES_BLOCK = 1,
    SERIES_KEEP_LAST,
    SERIES_KEEP_FIRST,
    SERIES_KEEP_MIN,
    SERIES_KEEP_MAX,
    SERIES_KEEP_SUM,
};

enum { SERIES_CHUNK_SIZE_MIN = 48, SERIES_CHUNK_SIZE_MAX = 1 << 20 };

struct series_settings {
    /* How much older than the newest sample a sample may be, or 0 for no limit. */
    uint64_t retention_ms;
    /* These two settings are only kept for Redis, and do not affect how samples are stored. */
    uint64_t chunk_size;
    bool is_uncompressed;
    enum series_policy policy;
    /* With SERIES_KEEP_LAST, a sample this close to the newest in time and value is ignored. */
    uint64_t ignored_ms;
    double ignored_difference;
};

#define SERIES_DEFAULTS ((struct series_settings){ .chunk_size = 4096, .policy = SERIES_BLOCK })

/* An open series.  It stays valid while the value is changed only through this struct. */
struct series {
    struct items_large *large;
    struct series_settings settings;
    /* The number of stored samples minus the number of their rows. */
    uint64_t surplus;
    /* A hash of series_labels, or 0 if there are none. */
    uint64_t labels_hash;
    /* The time of the newest sample, or 0 if there is none. */
    uint64_t newest;
};

struct series series_of(struct items_large *large);
/* Makes an empty value a series without samples or labels. */
struct series series_create(struct items *value, const struct series_settings *settings);
bool series_settings_are_valid(const struct series_settings *settings);
/* Changes the settings.  A longer retention brings no sample back. */
void series_configure(struct series *series, const struct series_settings *settings);
/* Stores the head after a change of one of its fields. */
void series_store_head(const struct series *series);

static inline bool series_is_empty(const struct series *series)
{
    return series->large->ranked.root == NULL;
}

/* Returns the earliest time that the retention allows.  Older samples count as deleted. */
static inline uint64_t series_horizon(const struct series *series)
{
    uint64_t retention_ms = series->settings.retention_ms;
    return retention_ms > 0 && series->newest > retention_ms ? series->newest - retention_ms : 0;
}

/* ── labels and the source: slices are valid until the series changes ────────────────────────── */

struct series_label {
    struct slice name, value;
};

/* Returns the encoded labels, in the order in which they were given.  Names may repeat. */
struct slice series_labels(const struct series *series);
/* Takes the next label from wire_of(series_labels()).  Returns false at the end. */
[[nodiscard]] bool series_label_next(struct wire *labels, struct series_label *out);
uint32_t series_labels_count(struct slice labels);
/* Appends a label to encoded labels.  Returns false if a filter could not name it. */
[[nodiscard]] bool series_label_append(struct buffer *labels, struct series_label label);
/* Replaces all labels.  They may take up to SERIES_LABELS_BYTES_MAX. */
void series_set_labels(struct series *series, struct slice labels);

/* Finds the name of the series that is compacted into this one.  Returns false if there is none. */
[[nodiscard]] bool series_source(const struct series *series, struct slice *out_name);
/* Sets that name, or removes it if `name` is NULL. */
void series_set_source(const struct series *series, const struct slice *name);
