/*
 * series_rules.h — the stored form of a time series' compaction rules.
 *
 * A rule is a row of the source's tree `members`, in the order of creation.  Its key is the name of
 * the destination, and its value nine u64: duration, alignment, the open bucket, and of the fold
 * its flags (1: is_mean, 2: has_neighbour, + 4 * the aggregator), count, value, other, begun and
 * previous.
 *
 * The fold of the open bucket is stored, because the source's samples do not determine it:
 * retention may be shorter than a bucket, and samples from before the rule do not count.
 */
#pragma once

#include "storage/series/series.h"
#include "storage/series/series_fold.h"

#define SERIES_NO_BUCKET UINT64_MAX

struct series_rule {
    /* The order of the rule's row, or 0 for a rule that is not stored yet. */
    uint64_t place;
    /* The destination's name.  In a rule that was read it is valid until the series changes. */
    struct slice destination;
    uint64_t duration, alignment;
    /* The start of the bucket that `fold` is about, or SERIES_NO_BUCKET before the first sample. */
    uint64_t open;
    struct series_fold fold;
};

uint32_t series_rules_count(const struct series *series);
/* Reads the rule at a position that counts from 0.  Returns false if there is none. */
[[nodiscard]] bool series_rule_at(const struct series *series, uint32_t position,
                                  struct series_rule *out);
bool series_rule_is_valid(const struct series_rule *rule);
/* Gives the sample that the open bucket has so far.  Returns false if it has none. */
[[nodiscard]] bool series_rule_open_bucket(const struct series_rule *rule,
                                           struct series_sample *out);
/* Stores a valid rule at its place, or else after all others.  Its destination must not point into
 * the series. */
void series_rule_put(const struct series *series, const struct series_rule *rule);

bool series_rule_row_is_valid(const struct tree_item *row);

/* ── links: the source and the rules of a series, apart from its samples ─────────────────────── */

/* Encoded links are a varint that is 1 if the source's sized name follows, and then for each rule
 * the sized key and the sized value of its row.  A rule that is read from them has no place. */
struct series_links {
    bool has_source;
    struct slice source;
    struct slice rules;
};

#define SERIES_NO_LINKS slice_make("\0", 1)

/* Opens encoded links.  Malformed ones have neither a source nor rules. */
struct series_links series_links_of(struct slice encoded);
bool series_links_are_valid(struct slice encoded);
/* Takes the next rule from `links`.  Returns false at the end. */
[[nodiscard]] bool series_links_next(struct series_links *links, struct series_rule *out);
[[nodiscard]] bool series_links_find(struct series_links links, struct slice destination,
                                     struct series_rule *out);
/* Begins encoded links, to which rules can be added.  `source` may be NULL. */
void series_links_begin(struct buffer *out, const struct slice *source);
void series_links_add(struct buffer *out, const struct series_rule *rule);
void series_links_get(const struct series *series, struct buffer *out);
/* Replaces the source and all rules by valid links, which must not point into the series. */
void series_links_set(const struct series *series, struct slice encoded);
