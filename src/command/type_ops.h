/*
 * type_ops.h — the interface through which generic commands and tools handle a data type
 * (storage/types.def).
 *
 * Each folder of types/ defines its own table of operations.  Strings have a direct path to and
 * from RDB.
 */
#pragma once

#include "db/redis_command_writer.h"
#include "rdb/rdb_value.h"
#include "storage/kv/keyspace.h"
#include "storage/values/items_large_value.h"

struct call;
struct command_ctx;

/* The most bytes that one element takes in RDB besides its text, for lengths and a score. */
enum { RDB_UNIT_BYTES_MAX = 40 };

/* Says whether a write may store one argument many times, for example at each match of a JSON
 * path. */
enum repetition {
    REPEATS_NOTHING,
    REPEATS_IN_PLACE,
    /* The write stores an argument many times, and may thereby create more matches for a later
     * write. */
    REPEATS_AND_COMPOUNDS,
};

/* How a value is tied to other keys by their names (COMMAND_LINKS). */
enum links {
    LINKS_NONE,
    /* The value names other keys, but its writes do not touch them. */
    LINKS_PASSIVE,
    LINKS_FOLLOWED_BY_WRITES,
};

struct type_ops {
    /* Returns the name for OBJECT ENCODING, which is the encoding that Redis would use with these
     * limits.  If the pointer is NULL, the name is "raw". */
    const char *(*encoding)(const struct kv_entry *entry, const struct keyspace_encodings *limits);

    /* The command with which `minidb-cli --bigkeys` measures a value of this type, and the unit of
     * its result.  If NULL, the value's memory is measured. */
    const char *length_command, *length_unit;

    /* Writes a value as the commands that recreate it.  This is used for the change stream that
     * replicas and backups read, and for values that are too large for RESTORE. */
    emit_fn *emit;
    /* True if a new value that is logged in several parts is turned into commands (`emit`) only
     * once, after its last part. */
    bool is_emitted_whole;

    /* Parses untrusted RDB bytes into an empty value, charging its memory with rdb_spend.  For a
     * module's value it reads only the fields.  If it returns false, the caller frees the partial
     * value. */
    bool (*rdb_read)(struct rdb_reader *reader, struct rdb_form form, struct items *value);
    /* Returns the RDB type byte that begins the value.  If the pointer is NULL, the byte is
     * RDB_FORM_MODULE. */
    unsigned char (*rdb_form)(const struct items *value, const struct rdb_dialect *dialect);
    /* Appends about `bytes` more bytes of the value's RDB encoding, which follows the type byte.
     * `cursor` is 0 at first, and then the previous call's result; a result of 0 means the end.
     * For a module's value it writes the id and the fields.  The key is value->name. */
    uint64_t (*rdb_write)(struct buffer *out, const struct items *value, uint64_t cursor,
                          size_t bytes, const struct rdb_dialect *dialect);
    /* Estimates the size of the value's RDB encoding.  If the pointer is NULL, the estimate is
     * value_ops.bytes plus RDB_UNIT_BYTES_MAX for each element. */
    uint64_t (*rdb_bytes)(const struct items *value);

    /* These two functions serve types whose growth depends on the value's own parameters, such as
     * Bloom filters.  They return the memory that each argument of a later write may need in the
     * value that replaces `entry`, or that the call may create.  They return 0 if `growth` covers
     * it.  Either both are NULL or neither is. */
    uint64_t (*word_growth_of_value)(const struct kv_entry *entry, const struct kv_entry *value);
    uint64_t (*word_growth_of_call)(const struct kv_entry *entry, const struct call *call);

    /* Returns the most memory that a COMMAND_GROWS command needs beyond its own size
     * (write_memory_estimate.h).  `entry` is its first key's entry, if that has this type.  Writes
     * that are not applied yet may add up to `fresh_bytes` to that value. */
    uint64_t (*growth)(const struct kv_entry *entry, const struct call *call, uint64_t fresh_bytes);
    /* Returns whether the call may store an argument many times.  The pointer is NULL for types
     * whose writes never do that. */
    enum repetition (*repetition)(const struct call *call);

    /* Sets `out_name` to one of the other keys, if there is any.  The pointer is NULL for types
     * whose values never name other keys. */
    enum links (*links)(const struct kv_entry *entry, struct slice *out_name);
    /* Gives the other keys the new name of a value with links that was renamed. */
    void (*relink)(struct command_ctx *ctx, struct slice from, struct slice to);
};

#define TYPE(ID, id, ...) extern const struct type_ops id##_type_ops;
#include "storage/types.def"
#undef TYPE
