/*
 * script_catalog_tables.h — the keys ("tables") in which the script catalog is stored, and the
 * functions that read and change them.
 *
 * Each table is a hash, except CATALOG_CACHE_ORDER.  Their numbers and contents are part of the
 * format of logs and snapshots (docs/internals/FORMAT-DISK.md).
 */
#pragma once

#include "services/catalog/script_catalog.h"

enum catalog_table {
    /* Maps a SHA-1 to the body of a script from SCRIPT LOAD, which stays until SCRIPT FLUSH. */
    CATALOG_LOADED,
    /* Maps a SHA-1 to the body of a script from EVAL, which stays while there is room. */
    CATALOG_CACHED,
    /* Lists the SHA-1s of the scripts that EVAL has cached, with the next to be evicted first. */
    CATALOG_CACHE_ORDER,
    /* Maps a library's name to its code. */
    CATALOG_LIBRARIES,
    /* Maps a library's name to the descriptions of its functions (cmd_function.c). */
    CATALOG_CONTENTS,
    /* Maps a function's lower-case name to the SHA-1 of its library's code, followed by the
     * library's name. */
    CATALOG_FUNCTIONS,
    /* Holds the SHA-1s of recently used scripts, the script cache's counters, and the revision
     * number of the stored scripts and functions. */
    CATALOG_CACHE_USE,

    /* Holds the definitions of the search indexes (search/index_definitions.h). */
    CATALOG_INDEXES = CATALOG_INDEXES_KEY,
};

/* Opens one of the hidden keys that store scripts, functions and search indexes for reading.  A
 * missing key reads as empty. */
void catalog_read(const struct command_ctx *ctx, enum catalog_table table, struct items *out);
[[nodiscard]] bool catalog_find(const struct command_ctx *ctx, enum catalog_table table,
                                struct slice field, struct slice *out_value);
uint64_t catalog_bytes(const struct command_ctx *ctx, enum catalog_table table);
/* Sets a field of one of the hidden hashes that store scripts, functions and search indexes.
 * `field` and `value` must not point into that hash. */
void catalog_set(struct command_ctx *ctx, enum catalog_table table, struct slice field,
                 struct slice value);
void catalog_remove(struct command_ctx *ctx, enum catalog_table table, struct slice field);
void catalog_clear(struct command_ctx *ctx, enum catalog_table table);

/* Finds a script from SCRIPT LOAD or EVAL.  `sha` is a plain SHA-1 in upper or lower case, with no
 * source code attached.  Returns false if the script is unknown. */
[[nodiscard]] bool catalog_find_script(const struct command_ctx *ctx, struct slice sha,
                                       struct slice *out_body);
/* Finds a function by its name, in any case, and sets *out_library to its library's name.  Returns
 * false if there is no such function. */
[[nodiscard]] bool catalog_find_function(const struct command_ctx *ctx, struct slice name,
                                         struct catalog_function *out, struct slice *out_library);
/* Stores a script until SCRIPT FLUSH, as SCRIPT LOAD does.  The script leaves the evictable cache
 * if it was there. */
void catalog_load_script(struct command_ctx *ctx, struct slice sha, struct slice body);

/* Raises the revision number that tells nodes whether their cached scripts and functions are still
 * valid.  Call it after code was replaced or removed, or a function was added. */
void catalog_revise(struct command_ctx *ctx);
/* Begins or ends the suspension by `node` of all nodes' caches of scripts and functions, which
 * precedes a change of a library.  Also drops expired suspensions.  Returns false if there are too
 * many suspensions. */
bool catalog_suspend(struct command_ctx *ctx, uint64_t node, bool begins);

/* Appends `name` in lower case to `to`, and returns the whole buffer. */
struct slice catalog_lower(struct buffer *to, struct slice name);
/* Replies with an error text from the script engine, and frees the buffer. */
void catalog_reply_error(struct command_ctx *ctx, struct buffer *error);
/* Checks the optional SYNC or ASYNC of SCRIPT FLUSH and FUNCTION FLUSH.  Returns false after
 * replying with `error`. */
[[nodiscard]] bool catalog_flush_is_good(struct command_ctx *ctx, const char *error);
