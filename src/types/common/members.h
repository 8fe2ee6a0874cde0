/*
 * members.h — what commands about sets share.
 *
 * Redis keeps a small set of integers as a sorted array, and programs have come to count on the
 * order.  Here such a set is stored like any other, and sorted when it is answered whole.
 */
#pragma once

#include "base/compiler.h"
#include "command/command.h"
#include "types/common/slices.h"

enum { INTEGER_SET_MAX = 512 }; /* Redis's default; no option, since all replicas answer alike */

/* Appends the members of a set; there is room for them. */
void members_add_all(struct slices *members, const struct items *set);

/* Puts them in ascending order, if they are such a set. */
void members_order(const struct command_ctx *ctx, struct slices *members);
/* True when it is such a set; then out->at is the caller's to free. */
MUST_USE bool members_in_order(const struct command_ctx *ctx, const struct items *set,
                               struct slices *out);
/* Answers such a set whole, as a set or an array.  False: it is none, and nothing was written. */
MUST_USE bool members_reply_in_order(struct command_ctx *ctx, const struct items *set, bool as_set);

/* For a difference from `count` members: a set that is much smaller is put into the index, so that
 * not each of them is looked up in each such set.  False: it is not so small. */
MUST_USE bool members_index_small(struct slices_index *index, const struct items *set,
                                  uint64_t count);
