/*
 * type_ops.h — all that generic commands and tools know of a type (storage/types.def).
 *
 * Each folder of types/ defines its own.  Strings have a direct path to and from RDB.
 */
#pragma once

#include "db/emit.h"
#include "rdb/rdb_value.h"
#include "storage/kv/keyspace.h"
#include "storage/values/items_large.h"

struct call;

enum { RDB_UNIT_BYTES_MAX = 40 }; /* beside its text: sizes, and a score */

/* Whether a write may store an argument many times, as at each match of a path. */
enum repetition {
    REPEATS_NOTHING,
    REPEATS_IN_PLACE,
    REPEATS_AND_COMPOUNDS, /* and a later write may find more matches for that */
};

struct type_ops {
    /* For OBJECT ENCODING: what Redis would use with these settings.  NULL: "raw". */
    const char *(*encoding)(const struct kv_entry *entry, const struct keyspace_encodings *limits);

    /* What `minidb-cli --bigkeys` measures it with, and in.  NULL: its memory. */
    const char *length_command, *length_unit;

    /* For the stream of changes, and for values that are too large for RESTORE. */
    emit_fn *emit;
    bool is_emitted_whole; /* a new value that arrives in several effects waits for the last */

    /* Reads untrusted bytes into a blank value, and pays for its memory with rdb_spend.  Of a
     * module's value it takes only the fields.  After false the caller drops what there is. */
    bool (*rdb_read)(struct rdb_reader *reader, struct rdb_form form, struct items *value);
    /* The first byte of the value.  NULL: RDB_FORM_MODULE. */
    unsigned char (*rdb_form)(const struct items *value, const struct rdb_dialect *dialect);
    /* Appends about so many of the other bytes.  `cursor` is 0 at first, and then what the last
     * call has returned; that is 0 at the end.  Of a module's value: the id and the fields. */
    uint64_t (*rdb_write)(struct buffer *out, const struct items *value, uint64_t cursor,
                          size_t bytes, const struct rdb_dialect *dialect);
    /* About how many that makes.  NULL: value_ops.bytes, and RDB_UNIT_BYTES_MAX for each unit. */
    uint64_t (*rdb_bytes)(const struct items *value);

    /* For a type whose values grow by a shape of their own: what each argument of a later write may
     * need in the value that replaces `entry`, or that the call may create.  0: `growth` covers it.
     * Both or none are NULL. */
    uint64_t (*word_growth_of_value)(const struct kv_entry *entry, const struct kv_entry *value);
    uint64_t (*word_growth_of_call)(const struct kv_entry *entry, const struct call *call);

    /* At most how much memory a command with COMMAND_GROWS needs beyond its own size (growth.h).
     * `entry`: of its first key, if that has this type.  Writes that are not applied yet may have
     * added up to fresh_bytes to it. */
    uint64_t (*growth)(const struct kv_entry *entry, const struct call *call, uint64_t fresh_bytes);
    /* NULL: the type's writes grow in another way. */
    enum repetition (*repetition)(const struct call *call);
};

#define TYPE(ID, id, ...) extern const struct type_ops id##_type_ops;
#include "storage/types.def"
#undef TYPE
