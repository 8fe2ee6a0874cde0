/*
 * value_dispatch.h — reads, writes and describes values of any type, by dispatching to their
 * type_ops.
 */
#pragma once

#include "types/common/items_type_ops.h"

struct command_ctx;

const struct type_ops *type_ops_of(enum kv_type type);

/* Returns the links of an entry, which may be NULL, but not a stub. */
static inline enum links value_links(const struct kv_entry *entry, struct slice *out_name)
{
    const struct type_ops *ops = entry != NULL ? type_ops_of(kv_entry_type(entry)) : NULL;
    return ops != NULL && ops->links != NULL ? ops->links(entry, out_name) : LINKS_NONE;
}

static inline bool value_writes_follow_links(const struct kv_entry *entry)
{
    struct slice name;
    return value_links(entry, &name) == LINKS_FOLLOWED_BY_WRITES;
}

const char *encoding_name(const struct keyspace *keyspace, const struct kv_entry *entry);

/* Reads a non-string RDB value into `items`, an empty value of the form's type.  If `items` is
 * NULL, the value is only validated. */
[[nodiscard]] enum rdb_result rdb_take_items(struct rdb_reader *reader, struct rdb_form form,
                                             struct items *items);
/* A non-string value that rdb_load has read from RDB into a private heap.  Call rdb_unload
 * afterwards, whatever rdb_load returned. */
struct rdb_loaded {
    uint64_t memory_bytes;
    struct tree_heap heap;
    struct items items;
};
[[nodiscard]] enum rdb_result rdb_load(struct rdb_loaded *loaded, struct rdb_reader *reader,
                                       struct rdb_form form);
void rdb_unload(struct rdb_loaded *loaded);
/* Validates an RDB value of any type, beginning at its type byte.  Sets *out_text_bytes to its
 * length if it is a string, and otherwise to 0. */
[[nodiscard]] enum rdb_result rdb_check(struct rdb_reader *reader, uint64_t *out_text_bytes);
/* Reads an RDB value of any type and stores it at `key`.  After an error the key is unchanged. */
[[nodiscard]] enum rdb_result rdb_restore(struct command_ctx *ctx, struct slice key,
                                          uint64_t expire_ms, struct rdb_reader *reader,
                                          struct rdb_form form);

/* Writes the entry's value in RDB format with its type byte, leaving out hash fields that have
 * expired by `now_ms`. */
void rdb_put_entry(struct buffer *out, const struct kv_entry *entry, uint64_t now_ms);
void rdb_put_items(struct buffer *out, const struct items *items);
/* Writes a value in the given RDB dialect, which must support its type.  Hash fields lose their
 * expiry times in a dialect that has none. */
void rdb_put_items_for(struct buffer *out, const struct items *items,
                       const struct rdb_dialect *dialect);
/* Writes only a value's RDB type byte.  In a file the key comes next, and then rdb_put_part writes
 * the value in steps, like type_ops.rdb_write. */
void rdb_put_form(struct buffer *out, const struct items *items, const struct rdb_dialect *dialect);
uint64_t rdb_put_part(struct buffer *out, const struct items *items, uint64_t cursor, size_t bytes,
                      const struct rdb_dialect *dialect);
