/*
 * cli_key_set.c — see cli_key_set.h: open addressing, at most three quarters full.
 */
#include "cli/migrate/cli_key_set.h"

#include "base/hash.h"
#include "base/mem.h"

enum { CAPACITY_FIRST = 64 };

/* The database is no seed: short keys that differ as their seeds do have the same hash. */
uint64_t key_set_hash(uint32_t database, struct slice key)
{
    uint64_t hash = hash_key(key, /* seed= */ 0) + database * UINT64_C(0x9e3779b97f4a7c15);
    return hash != 0 ? hash : 1;
}

/* Where it is, or belongs. */
static uint64_t *slot_of(const struct key_set *set, uint64_t hash)
{
    size_t at = hash & (set->capacity - 1);
    while (set->slots[at] != 0 && set->slots[at] != hash) {
        at = (at + 1) & (set->capacity - 1);
    }
    return &set->slots[at];
}

static void grow(struct key_set *set)
{
    struct key_set old = *set;
    set->capacity = old.capacity == 0 ? CAPACITY_FIRST : 2 * old.capacity;
    set->slots = mem_zalloc(set->capacity * sizeof(*set->slots));
    for (size_t i = 0; i < old.capacity; i++) {
        if (old.slots[i] != 0) {
            *slot_of(set, old.slots[i]) = old.slots[i];
        }
    }
    mem_free(old.slots);
}

bool key_set_add(struct key_set *set, uint32_t database, struct slice key)
{
    if (set->count >= set->capacity / 4 * 3) {
        grow(set);
    }
    uint64_t hash = key_set_hash(database, key);
    uint64_t *slot = slot_of(set, hash);
    bool is_new = *slot == 0;
    *slot = hash;
    set->count += is_new;
    return is_new;
}

bool key_set_has(const struct key_set *set, uint32_t database, struct slice key)
{
    return set->count > 0 && *slot_of(set, key_set_hash(database, key)) != 0;
}

void key_set_free(struct key_set *set)
{
    mem_free(set->slots);
    *set = (struct key_set){ 0 };
}
