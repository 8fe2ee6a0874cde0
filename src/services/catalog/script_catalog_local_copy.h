/*
 * script_catalog_local_copy.h — one node's cache of the scripts and libraries that it has used
 * recently.
 *
 * It is a bounded cache in front of the catalog (script_catalog.h).  It also holds the scripts that
 * arrived with EVAL and that the catalog does not have yet.  These are called *unsaved*, and are
 * numbered in order of arrival.
 *
 * Returned texts are valid until the next call that adds or removes an entry.
 *
 * Read next: partition/script_catalog_sync.h, which knows when the cache may be used.
 */
#pragma once

#include "services/catalog/script_catalog.h"

struct catalog_copy;

struct catalog_copied {
    struct catalog_function found;
    bool is_unsaved;
    /* For a script, the time until which the cluster's replicated script store (the catalog) is
     * assumed to still have it. */
    uint64_t fresh_until_ms;
};

struct catalog_copy *catalog_copy_new(uint64_t hash_seed);
void catalog_copy_free(struct catalog_copy *copy);
/* Empties this node's cache of scripts and functions, except for the scripts that are not in the
 * cluster's replicated script store yet. */
void catalog_copy_clear(struct catalog_copy *copy);

/* Looks up a function by name or a script by SHA-1, ignoring case.  Returns false if it is not
 * cached. */
[[nodiscard]] bool catalog_copy_find(struct catalog_copy *copy, enum catalog_kind kind,
                                     struct slice name, struct catalog_copied *out);
/* Caches a function with its library's code, or a script.  For a script, `name` is ignored and the
 * SHA-1 is computed from `code`. */
void catalog_copy_put(struct catalog_copy *copy, enum catalog_kind kind, struct slice name,
                      struct slice code, uint64_t fresh_until_ms);
void catalog_copy_put_unsaved(struct catalog_copy *copy, struct slice sha, struct slice body);

/* Returns the sequence number of the last script that was added by catalog_copy_put_unsaved. */
uint64_t catalog_copy_newest(const struct catalog_copy *copy);
/* Returns true if no script with an arrival number up to `number` still waits to be saved in the
 * cluster's replicated script store. */
bool catalog_copy_is_saved(const struct catalog_copy *copy, uint64_t number);
/* Writes the oldest scripts that are not in the cluster's replicated script store yet to `out`,
 * until their size reaches `bytes`.  `out` has SCRIPTS_CACHED_MAX slots.  Returns their count, and
 * sets *out_number to the last one's sequence number. */
uint32_t catalog_copy_unsaved(const struct catalog_copy *copy, size_t bytes, struct slice *out,
                              uint64_t *out_number);
/* Records that the scripts up to sequence number `number` are now in the cluster's replicated
 * script store.  If `fresh_until_ms` is 0, they are dropped from this node's cache. */
void catalog_copy_saved(struct catalog_copy *copy, uint64_t number, uint64_t fresh_until_ms);
