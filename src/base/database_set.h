/*
 * database_set.h — a set of database numbers, as a bitmap.  It is empty when zeroed.
 */
#pragma once

#include "base/limits.h"

#include <stdint.h>
#include <string.h>

enum { DATABASE_SET_WORDS = DATABASES_MAX / 64 };

struct database_set {
    uint64_t words[DATABASE_SET_WORDS];
};

/* Returns whether the number is in the set.  A number from DATABASES_MAX on is in no set. */
static inline bool database_set_has(const struct database_set *set, uint64_t database)
{
    return database < DATABASES_MAX && (set->words[database / 64] >> database % 64 & 1) != 0;
}

/* Adds the number to the set.  A number from DATABASES_MAX on is ignored. */
static inline void database_set_add(struct database_set *set, uint64_t database)
{
    if (database < DATABASES_MAX) {
        set->words[database / 64] |= UINT64_C(1) << database % 64;
    }
}

static inline void database_set_clear(struct database_set *set)
{
    memset(set, 0, sizeof(*set));
}

static inline void database_set_fill(struct database_set *set)
{
    memset(set, 0xff, sizeof(*set));
}

static inline void database_set_add_all(struct database_set *set, const struct database_set *other)
{
    for (uint32_t i = 0; i < DATABASE_SET_WORDS; i++) {
        set->words[i] |= other->words[i];
    }
}

static inline void database_set_remove_all(struct database_set *set,
                                           const struct database_set *other)
{
    for (uint32_t i = 0; i < DATABASE_SET_WORDS; i++) {
        set->words[i] &= ~other->words[i];
    }
}

static inline struct database_set database_set_common(const struct database_set *one,
                                                      const struct database_set *other)
{
    struct database_set common;
    for (uint32_t i = 0; i < DATABASE_SET_WORDS; i++) {
        common.words[i] = one->words[i] & other->words[i];
    }
    return common;
}

/* Advances *database to the first member at or after it.  Returns false if there is none. */
static inline bool database_set_next(const struct database_set *set, uint32_t *database)
{
    for (uint32_t at = *database; at < DATABASES_MAX; at = (at / 64 + 1) * 64) {
        uint64_t rest = set->words[at / 64] >> at % 64;
        if (rest != 0) {
            *database = at + (uint32_t)__builtin_ctzll(rest);
            return true;
        }
    }
    return false;
}

static inline bool database_set_is_empty(const struct database_set *set)
{
    uint32_t first = 0;
    return !database_set_next(set, &first);
}

/* Returns whether the set has every number below `count`. */
static inline bool database_set_covers(const struct database_set *set, uint32_t count)
{
    for (uint32_t i = 0; i < DATABASE_SET_WORDS; i++) {
        if (set->words[i] != UINT64_MAX) {
            return i * 64 + (uint32_t)__builtin_ctzll(~set->words[i]) >= count;
        }
    }
    return true;
}

static inline bool database_set_is_full(const struct database_set *set)
{
    return database_set_covers(set, DATABASES_MAX);
}
