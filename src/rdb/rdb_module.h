/*
 * rdb_module.h — reads and writes values in the RDB format of Redis and Valkey modules.
 *
 *   a module id, encoded as a length: nine letters of six bits each, and ten bits of version
 *   the fields, each preceded by its tag; then the tag RDB_TAG_END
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

/* Returns the module whose id begins the value, or RDB_MODULE_UNKNOWN. */
enum rdb_module rdb_module_of(struct slice value);
enum kv_type rdb_module_type(enum rdb_module module);
unsigned rdb_module_version(enum rdb_module module);
bool rdb_dialect_loads(const struct rdb_dialect *dialect, enum rdb_module module);
/* Returns true if the modules in the mask `readers` (RDB_REDIS, RDB_VALKEY) can load the values
 * that our commands of this type create. */
bool rdb_modules_can_load(unsigned readers, enum kv_type type);

/* Each of these functions reads one tagged field of a module's value.  It returns false if the
 * field is malformed, or if it has another tag, in which case nothing is consumed. */
[[nodiscard]] bool rdb_take_tag(struct rdb_reader *reader, enum rdb_tag tag);
[[nodiscard]] bool rdb_take_unsigned(struct rdb_reader *reader, uint64_t *out);
[[nodiscard]] bool rdb_take_double(struct rdb_reader *reader, double *out);
[[nodiscard]] bool rdb_take_bytes(struct rdb_reader *reader, struct buffer *room,
                                  struct slice *out);

void rdb_put_module(struct buffer *out, enum rdb_module module);
void rdb_put_unsigned(struct buffer *out, uint64_t number);
void rdb_put_double(struct buffer *out, double number);
/* Writes the tag and length of a string field.  The caller then appends `size` bytes, in one step
 * or several. */
void rdb_put_bytes_head(struct buffer *out, uint64_t size);
