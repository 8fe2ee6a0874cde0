/*
 * set_command_helpers.h — helpers that the set commands share, mainly for returning small sets of
 * integers in order.
 *
 * Redis keeps a small set of integers as a sorted array, and programs have come to rely on that
 * order.  Here such a set is stored like any other, and is sorted when it is returned whole.
 */
#pragma once

#include "command/command.h"
#include "types/common/slice_set.h"

/* The largest set of integers that is returned in order.  This is Redis's default, and is not
 * configurable because all replicas must reply alike. */
enum { INTEGER_SET_MAX = 512 };

/* Appends all members of the set to `members`, which must have room for them. */
void members_add_all(struct slices *members, const struct items *set);

/* Sorts the members in ascending order if they are all integers and there are at most
 * INTEGER_SET_MAX. */
void members_order(const struct command_ctx *ctx, struct slices *members);
/* Returns true if the set is a small set of integers.  `out` then holds its members in ascending
 * order, and the caller frees out->at. */
[[nodiscard]] bool members_in_order(const struct command_ctx *ctx, const struct items *set,
                                    struct slices *out);
/* Replies with all members of a small set of integers in ascending order, as a RESP set or array.
 * Returns false, and writes nothing, for any other collection. */
[[nodiscard]] bool members_reply_in_order(struct command_ctx *ctx, const struct items *set,
                                          bool as_set);

/* Adds the set's members to `index` if the set is much smaller than the `count` members from which
 * it is subtracted.  One lookup then serves all such sets.  Returns false if the set is not that
 * small. */
[[nodiscard]] bool members_index_small(struct slices_index *index, const struct items *set,
                                       uint64_t count);
