/*
 * items_type.h — what the type_ops of lists, sets, sorted sets and hashes share.
 */
#pragma once

#include "command/type_ops.h"

#define ITEMS_TYPE_OPS                                                                             \
    .rdb_read = items_rdb_read, .rdb_form = items_rdb_form, .rdb_write = items_rdb_write

bool items_rdb_read(struct rdb_reader *reader, struct rdb_form form, struct items *items);
unsigned char items_rdb_form(const struct items *items, const struct rdb_dialect *dialect);
uint64_t items_rdb_write(struct buffer *out, const struct items *items, uint64_t rank, size_t bytes,
                         const struct rdb_dialect *dialect);

struct rdb_digest {
    uint64_t after_ms; /* given: fields that expire by then are left out */
    uint64_t sum;      /* equal values have the same, in whatever order they tell their items */
    uint64_t bytes;    /* of a DUMP, about */
    uint64_t until_ms; /* the first field in the sum expires; 1: none is in it; 0: never */
};
/* Adds the items to the digest, and keeps none. */
bool items_rdb_digest(struct rdb_reader *reader, struct rdb_form form, struct rdb_digest *digest);

/* What Redis chooses an encoding by.  With more than count_max items it is as large as can be. */
struct items_shape {
    uint64_t bytes, longest;
    bool is_all_integers;
};
struct items_shape items_shape(const struct kv_entry *entry, uint64_t count_max);
