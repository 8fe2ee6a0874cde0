/*
 * catalog_copy.h — the scripts and libraries that one node has used lately.
 *
 * A bounded cache in front of the catalog (catalog.h).  It also holds the bodies that EVAL has
 * brought and that the catalog does not have yet.  Those are unsaved, and numbered as they came.
 *
 * Texts that are handed out are valid until the next call that adds or removes something.
 *
 * Read next: partition/catalog_peers.h, which knows when the copy may be used.
 */
#pragma once

#include "services/catalog/catalog.h"

struct catalog_copy;

struct catalog_copied {
    struct catalog_function found;
    bool is_unsaved;
    uint64_t fresh_until_ms; /* of a script: so long the catalog is taken to have it */
};

struct catalog_copy *catalog_copy_new(uint64_t hash_seed);
void catalog_copy_free(struct catalog_copy *copy);
/* Drops everything but the unsaved scripts. */
void catalog_copy_clear(struct catalog_copy *copy);

/* `name` is a function's, or the SHA-1 of a script, in any case. */
MUST_USE bool catalog_copy_find(struct catalog_copy *copy, enum catalog_kind kind,
                                struct slice name, struct catalog_copied *out);
/* A function with its library; or a script, whose name follows from its code. */
void catalog_copy_put(struct catalog_copy *copy, enum catalog_kind kind, struct slice name,
                      struct slice code, uint64_t fresh_until_ms);
void catalog_copy_put_unsaved(struct catalog_copy *copy, struct slice sha, struct slice body);

/* The number of the newest script that was put unsaved. */
uint64_t catalog_copy_newest(const struct catalog_copy *copy);
/* No script up to this number is unsaved any more. */
bool catalog_copy_is_saved(const struct catalog_copy *copy, uint64_t number);
/* The oldest unsaved bodies, until they reach `bytes`.  `out` has SCRIPTS_CACHED_MAX places.
 * Returns how many; *out_number is that of the last. */
uint32_t catalog_copy_unsaved(const struct catalog_copy *copy, size_t bytes, struct slice *out,
                              uint64_t *out_number);
/* The catalog has taken the scripts up to this number.  With fresh_until_ms 0 they are dropped. */
void catalog_copy_saved(struct catalog_copy *copy, uint64_t number, uint64_t fresh_until_ms);
