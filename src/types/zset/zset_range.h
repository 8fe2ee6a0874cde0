/*
 * zset_range.h — which part of a sorted set a command means: by rank, score or member.
 *
 * Whatever the bounds are, they become ranks first.  So counting and removing never walk, and
 * reading walks over what it answers alone.
 *
 * A range by member (BYLEX) is about sets whose members stand in the order of their names: with one
 * score, or with scores that ascend with the names.  What it finds in others is some run of members
 * that begins and ends within the bounds.
 */
#pragma once

#include "command/command.h"

enum zset_by { ZSET_BY_RANK, ZSET_BY_SCORE, ZSET_BY_LEX };

struct zset_bound {
    bool is_exclusive;
    enum { ZSET_INSIDE, ZSET_BEFORE_ALL, ZSET_BEHIND_ALL } place; /* by member: - and + */
    int64_t rank;        /* negative ones count from the end */
    double score;        /* may be infinite */
    struct slice member; /* borrowed */
};

struct zset_range {
    enum zset_by by;
    struct zset_bound low, high;
    bool sees_one_score; /* by member, before FEATURE_LEX_ANY_SCORES: the lowest */
};

/* Reads the bounds at argv[low] and argv[high]; false when the error has been written. */
MUST_USE bool zset_range_read(struct command_ctx *ctx, enum zset_by by, uint32_t low, uint32_t high,
                              struct zset_range *out);

/* Ranks from `begin` to before `end`; empty ones have begin == end. */
struct zset_span {
    uint64_t begin, end;
};

struct zset_span zset_range_find(const struct zset_range *range, const struct items *items);
/* Ends a span before the first member that is out of the bounds, whatever their order. */
struct zset_span zset_span_within(struct zset_span span, const struct zset_range *range,
                                  const struct items *items);
/* LIMIT: leaves out `offset` members and takes up to `count` (negative: all), from the end on when
 * reversed. */
struct zset_span zset_span_limit(struct zset_span span, bool is_reverse, int64_t offset,
                                 int64_t count);
/* Answers the members, and their scores.  False: they are too many, and the answer says so. */
bool zset_span_reply(struct command_ctx *ctx, const struct items *items, struct zset_span span,
                     bool is_reverse, bool with_scores);

static inline uint64_t zset_span_count(struct zset_span span)
{
    return span.end - span.begin;
}
