/*
 * rdb_module.h — values as the modules of Redis and Valkey write them.
 *
 *   an id, as a length: nine letters of six bits, and ten bits of version
 *   fields, each behind its tag; then the tag RDB_TAG_END
 *
 * The bytes are not trusted.
 */
#pragma once

#include "rdb/rdb_dialect.h"
#include "rdb/rdb_string.h"
#include "storage/kv/kv_store.h"

enum rdb_tag {
    RDB_TAG_END,
    RDB_TAG_SIGNED,
    RDB_TAG_UNSIGNED,
    RDB_TAG_FLOAT,
    RDB_TAG_DOUBLE,
    RDB_TAG_STRING
};

enum rdb_module {
    RDB_MODULE_UNKNOWN,
#define MODULE(ID, ...) RDB_MODULE_##ID,
#include "rdb/modules.def"
#undef MODULE
};

/* By the id with which the value begins. */
enum rdb_module rdb_module_of(struct slice value);
enum kv_type rdb_module_type(enum rdb_module module);
bool rdb_dialect_loads(const struct rdb_dialect *dialect, enum rdb_module module);
/* Whether those modules (RDB_REDIS ...) load what the commands of this type make here. */
bool rdb_modules_follow(unsigned readers, enum kv_type type);

/* False: the field is malformed, or has another tag, and then nothing was taken. */
MUST_USE bool rdb_take_tag(struct rdb_reader *reader, enum rdb_tag tag);
MUST_USE bool rdb_take_unsigned(struct rdb_reader *reader, uint64_t *out);
MUST_USE bool rdb_take_double(struct rdb_reader *reader, double *out);
MUST_USE bool rdb_take_bytes(struct rdb_reader *reader, struct buffer *room, struct slice *out);

void rdb_put_module(struct buffer *out, enum rdb_module module);
void rdb_put_unsigned(struct buffer *out, uint64_t number);
void rdb_put_double(struct buffer *out, double number);
/* The caller appends so many bytes, in one step or several. */
void rdb_put_bytes_head(struct buffer *out, uint64_t size);
