/*
 * catalog_tables.h — the keys of the catalog, for the files that read and change them.
 *
 * Each is a hash, but for CATALOG_CACHE_ORDER.  Their numbers and contents stand in logs and
 * snapshots (docs/internals/FORMAT-DISK.md).
 */
#pragma once

#include "services/catalog/catalog.h"

enum catalog_table {
    CATALOG_LOADED,      /* SHA-1 -> body: by SCRIPT LOAD, until SCRIPT FLUSH */
    CATALOG_CACHED,      /* SHA-1 -> body: by EVAL, while there is room */
    CATALOG_CACHE_ORDER, /* a list of those, the next to be evicted first */
    CATALOG_LIBRARIES,   /* name -> code */
    CATALOG_CONTENTS,    /* a library's name -> its functions (cmd_function.c) */
    CATALOG_FUNCTIONS,   /* name in lower case -> the SHA-1 of its library's code, and its name */
    CATALOG_CACHE_USE,   /* the SHA-1s that are fresh, the cache's counters, and the revision */

    CATALOG_INDEXES = CATALOG_INDEXES_KEY, /* search/definitions.h */
};

/* Opens one for reading; an empty one when it is missing. */
void catalog_read(const struct command_ctx *ctx, enum catalog_table table, struct items *out);
MUST_USE bool catalog_find(const struct command_ctx *ctx, enum catalog_table table,
                           struct slice field, struct slice *out_value);
uint64_t catalog_bytes(const struct command_ctx *ctx, enum catalog_table table);
/* The arguments must not point into that table. */
void catalog_set(struct command_ctx *ctx, enum catalog_table table, struct slice field,
                 struct slice value);
void catalog_remove(struct command_ctx *ctx, enum catalog_table table, struct slice field);
void catalog_clear(struct command_ctx *ctx, enum catalog_table table);

/* As catalog_script, of a SHA-1 as a client wrote it. */
MUST_USE bool catalog_find_script(const struct command_ctx *ctx, struct slice sha,
                                  struct slice *out_body);
/* As catalog_function, likewise.  *out_library: its name. */
MUST_USE bool catalog_find_function(const struct command_ctx *ctx, struct slice name,
                                    struct catalog_function *out, struct slice *out_library);
/* Makes a cached script, or a new one, stay. */
void catalog_load_script(struct command_ctx *ctx, struct slice sha, struct slice body);

/* Code has been replaced or removed, or a function added. */
void catalog_revise(struct command_ctx *ctx);
/* Begins or ends the node's suspension, and ends those whose time is over.  False: too many. */
bool catalog_suspend(struct command_ctx *ctx, uint64_t node, bool begins);

/* Appends it in lower case; returns all of `to`. */
struct slice catalog_lower(struct buffer *to, struct slice name);
/* Answers a text of the engine, and frees it. */
void catalog_reply_error(struct command_ctx *ctx, struct buffer *error);
/* SCRIPT FLUSH and FUNCTION FLUSH take the same option.  False: `error` was answered. */
MUST_USE bool catalog_flush_is_good(struct command_ctx *ctx, const char *error);
