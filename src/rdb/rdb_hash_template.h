/*
 * rdb_hash_template.h — reads the hashes of Redis 8.10 that share their field names through a
 * template.
 *
 *   f2   in a file, a template: its id, a count, and that many names
 *   30   in a file: a listpack with a template's id and the values
 *   32   in a file: a template's id, and the values one by one
 *   29   in a payload: the names, and a listpack as in type 30
 *   31   in a payload: the names, and the values one by one
 *
 * In a payload, the names are either a 0 and a listpack, or a 1, a count and that many strings.
 *
 * Every reader converts such a hash to RDB_FORM_HASH at once, so no other code knows these types,
 * and they are never logged.  The bytes are not trusted.
 */
#pragma once

#include "rdb/rdb_string.h"

/* Returns true if this RDB version has hash templates.  Lower versions and Valkey's use the same
 * type bytes for other things. */
bool rdb_version_has_templates(uint32_t version);
bool rdb_form_has_template(unsigned form);

/* The hash templates of one RDB file.  They point into the file's bytes. */
struct rdb_templates {
    /* The templates (lists of field names that hashes share), sorted by id.  The array is owned by
     * this struct. */
    struct rdb_template {
        uint64_t id;
        /* The template's encoded field names, preceded by their count. */
        struct slice names;
    } *all;
    uint32_t count, capacity;
};

/* Reads the template definition that follows its opcode, and adds it to `templates`.  Returns false
 * if it is malformed or its id is already in use. */
[[nodiscard]] bool rdb_templates_take(struct rdb_templates *templates, struct slice *rest);
void rdb_templates_free(struct rdb_templates *templates);

/* Reads a hash whose field names come from a template (Redis 8.10), and appends it to `out` as a
 * plain hash without the type byte.  `templates` is NULL for a DUMP payload.  Returns false if the
 * value is malformed or reader->is_too_large is set. */
[[nodiscard]] bool rdb_template_expand(const struct rdb_templates *templates, unsigned form,
                                       struct rdb_reader *reader, struct buffer *out);
