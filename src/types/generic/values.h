/*
 * values.h — values of any type, through the table of type_ops.
 */
#pragma once

#include "types/common/items_type.h"

struct command_ctx;

const struct type_ops *type_ops_of(enum kv_type type);
const char *encoding_name(const struct keyspace *keyspace, const struct kv_entry *entry);

/* Reads what is no string into a blank value of the form's type; NULL: it is only checked. */
MUST_USE enum rdb_result rdb_take_items(struct rdb_reader *reader, struct rdb_form form,
                                        struct items *items);
/* The same into a heap of its own.  rdb_unload follows, whatever the result. */
struct rdb_loaded {
    uint64_t memory_bytes;
    struct tree_heap heap;
    struct items items;
};
MUST_USE enum rdb_result rdb_load(struct rdb_loaded *loaded, struct rdb_reader *reader,
                                  struct rdb_form form);
void rdb_unload(struct rdb_loaded *loaded);
/* Checks any value with its first byte.  *out_text_bytes: the size of a string; else 0. */
MUST_USE enum rdb_result rdb_check(struct rdb_reader *reader, uint64_t *out_text_bytes);
/* Puts any value under a key.  After an error the key is as it was. */
MUST_USE enum rdb_result rdb_restore(struct command_ctx *ctx, struct slice key, uint64_t expire_ms,
                                     struct rdb_reader *reader, struct rdb_form form);

/* Any value with its first byte, without the fields that are due by now_ms. */
void rdb_put_entry(struct buffer *out, const struct kv_entry *entry, uint64_t now_ms);
void rdb_put_items(struct buffer *out, const struct items *items);
/* The dialect holds such values.  Fields lose their expiries in one that has none. */
void rdb_put_items_for(struct buffer *out, const struct items *items,
                       const struct rdb_dialect *dialect);
/* In steps, as a file has them: the first byte, and behind the key as type_ops.rdb_write. */
void rdb_put_form(struct buffer *out, const struct items *items, const struct rdb_dialect *dialect);
uint64_t rdb_put_part(struct buffer *out, const struct items *items, uint64_t cursor, size_t bytes,
                      const struct rdb_dialect *dialect);
