/*
 * rdb_template.h — hashes of Redis 8.10 that share the names of their fields.
 *
 *   f2   in a file, a template: its id, a count, and as many names
 *   30   in a file: a listpack with a template's id, and the values
 *   32   in a file: a template's id, and the values one by one
 *   29   in a payload: names, and a listpack as of 30
 *   31   in a payload: names, and the values one by one
 *
 * Those names are a 0 and a listpack, or a 1, a count and as many strings.
 *
 * Whoever meets such a hash rewrites it as RDB_FORM_HASH, so nothing else knows these forms, and no
 * log has them.  Nobody has to vouch for the bytes.
 */
#pragma once

#include "rdb/rdb_string.h"

/* Other servers use these numbers for other things, in lower versions and in Valkey's. */
bool rdb_version_has_templates(uint32_t version);
bool rdb_form_has_template(unsigned form);

/* Of one file.  They borrow its bytes. */
struct rdb_templates {
    struct rdb_template {
        uint64_t id;
        struct slice names; /* with their count */
    } * all;                /* owned, by id */
    uint32_t count, capacity;
};

/* What follows the opcode.  False: it is malformed, or its id is taken. */
MUST_USE bool rdb_templates_take(struct rdb_templates *templates, struct slice *rest);
void rdb_templates_free(struct rdb_templates *templates);

/* Takes a value of such a form, and appends what follows the first byte of a plain hash.
 * `templates`: NULL for a payload.  False: it is malformed, or reader->is_too_large. */
MUST_USE bool rdb_template_expand(const struct rdb_templates *templates, unsigned form,
                                  struct rdb_reader *reader, struct buffer *out);
