/*
 * fields.h — when the fields of a hash expire.
 *
 * Most fields never do, and their hashes know nothing of this.  One whose field gets a deadline
 * becomes a large one (items_large.h), and its second tree, which hashes else have no use for,
 * holds each such field twice:
 *
 *   order: the deadline                    which fields are due, and how many
 *   order: a hash of the field, top bit    when this field is due (value: u64)
 *
 * So what is due is found without looking at the others, however many there are.  A field whose
 * deadline has passed does not exist for whoever says what time it is (items->now_ms), whether or
 * not it has been removed yet.
 *
 * Read next: items.c, kv_items.c (kv_expire_fields).
 */
#pragma once

#include "base/compiler.h"
#include "storage/values/items_large.h"

/* Orders of the second kind are above every deadline. */
static const uint64_t FIELDS_BY_NAME = UINT64_C(1) << 63;

/* Whether any field has a deadline. */
static inline bool fields_expire(const struct items_large *large)
{
    return UNLIKELY(large->members.root != NULL) && large->type == KV_HASH;
}

/* The earliest deadline; of a hash that has any. */
uint64_t fields_first_ms(const struct items_large *large);
/* How many fields are due at this time. */
uint64_t fields_due(const struct items_large *large, uint64_t now_ms);
/* The ranks of the first `count` of them, ascending. */
void fields_due_ranks(const struct items_large *large, uint64_t count, uint64_t *out);
/* The rank of the n-th field that is not due, in an order of their own; there are so many.  It
 * does not look at those that are. */
uint64_t fields_live_rank(const struct items_large *large, uint64_t now_ms, uint64_t nth);

/* KV_NO_EXPIRY: the field never expires, or is none. */
uint64_t fields_deadline(const struct items_large *large, struct slice field);
/* The field is there.  `field` may point into the tree of the fields, but not into this one. */
void fields_set_deadline(struct items_large *large, struct slice field, uint64_t expire_ms);
/* Removes up to `max` fields that are due; returns how many. */
uint32_t fields_remove_due(struct items_large *large, uint64_t now_ms, uint32_t max);
