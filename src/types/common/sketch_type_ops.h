/*
 * sketch_type_ops.h — the parts from which each kind of sketch makes its type_ops: RDB, commands
 * for the stream of changes, and estimates of memory.
 *
 * Read next: types/cms/cms_type.c.
 */
#pragma once

#include "command/multi_exec_encoding.h"
#include "command/type_ops.h"
#include "storage/values/sketch_encoding.h"

/* Says how a kind of sketch is written for Redis.  Its RDB value is the module's id, `put_fields`,
 * its first arrays as one string each, and `put_rest`. */
struct sketch_writer {
    enum rdb_module module;
    void (*put_fields)(struct buffer *out, const struct sketch *sketch);
    /* The most arrays that are written as they are. */
    uint32_t plain_arrays;
    /* Writes the fields before one of those arrays.  The pointer may be NULL. */
    void (*put_array_fields)(struct buffer *out, const struct sketch *sketch, uint32_t array);
    /* Writes about `bytes` more of what follows those arrays, with a cursor like that of
     * type_ops.rdb_write.  The pointer may be NULL. */
    uint64_t (*put_rest)(struct buffer *out, const struct sketch *sketch, uint64_t cursor,
                         size_t bytes);

    /* Writes commands that create the sketch, such as the one that has made an empty one.  If it
     * writes nothing and returns false, the sketch is written as a RESTORE. */
    bool (*emit_new)(const struct sketch *sketch, struct emitter *out);
    /* Writes one of the type's own records as a command, or as further arguments (emit_batch). */
    void (*emit_record)(const struct sketch_record *record, struct emitter *out);
};

/* ── RDB ─────────────────────────────────────────────────────────────────────────────────────── */

/* Makes the empty `value` a sketch with an untrusted header.  Returns NULL if that does not fit. */
struct sketch *sketch_rdb_begin(struct rdb_reader *reader, struct items *value, const void *header);
/* Reads a string field that has the size of the array into it, and charges its memory. */
[[nodiscard]] bool sketch_rdb_take_array(struct rdb_reader *reader, struct sketch *sketch,
                                         uint32_t array);

uint64_t sketch_rdb_write(const struct sketch_writer *writer, struct buffer *out,
                          const struct items *value, uint64_t cursor, size_t bytes);
uint64_t sketch_rdb_bytes(const struct items *value);

/* Implements type_ops.emit, for a type with is_emitted_whole. */
bool sketch_emit(const struct sketch_writer *writer, const struct items *before,
                 const struct items *after, struct emitter *out);

/* ── growth (command/type_ops.h) ─────────────────────────────────────────────────────────────── */

/* Returns the entry's sketch, or NULL if `entry` is NULL or the sketch is damaged. */
const struct sketch *sketch_of_entry(const struct kv_entry *entry);
/* Returns the most memory that `items` items can allocate in the arrays that the sketch has now.
 * `sketch` may be NULL. */
uint64_t sketch_growth_by_items(const struct sketch *sketch, uint64_t items);
/* These return the memory of a full sketch with an untrusted header, and that of one item in it.
 * They return 0 if the header does not fit. */
uint64_t sketch_growth_of_new(enum kv_type type, const void *header);
uint64_t sketch_word_growth_of_new(enum kv_type type, const void *header);
uint64_t sketch_word_growth_of_value(const struct kv_entry *entry, const struct kv_entry *value);
