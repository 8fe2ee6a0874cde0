/*
 * items_range.h — the answer that is a run of a collection's items: LRANGE, HGETALL, XRANGE ...
 *
 * A short one is written at once.  A long one leaves a gap (gap.h), which is filled from a
 * frozen copy: so it shows the collection as it was when the command ran, and may be of any size.
 */
#pragma once

#include "base/compiler.h"
#include "command/command.h"

enum range_form {
    RANGE_MEMBERS, /* an array */
    RANGE_SET,     /* a set of the members */
    RANGE_VALUES,  /* an array of a hash's values */
    RANGE_MAP,     /* its fields with them */
    RANGE_SCORED,  /* pairs of member and score */
    RANGE_NESTED,  /* the same, and they are arrays of two in every protocol */
    RANGE_ENTRIES, /* of a stream */
};

/* There are so many items from this rank on. */
struct items_range {
    enum range_form form;
    bool is_reverse; /* the last one first */
    uint64_t rank, count;
    bool has_short_scores; /* scores_are_short */
};

/* Whether it would leave a gap in this reply, so that its size does not matter. */
bool items_range_is_gap(const struct reply *reply, const struct items_large *large, uint64_t count);
/* Answers.  It is a gap, or was measured (items_reply.h). */
void items_range_write(struct reply *reply, const struct items *items, struct items_range range);
/* Measures and answers; false, with the error written, when it is too large. */
bool items_range_reply(struct command_ctx *ctx, const struct items *items,
                       struct items_range range);
