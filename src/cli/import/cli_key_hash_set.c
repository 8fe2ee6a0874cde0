/*
 * cli_key_hash_set.c — see cli_key_hash_set.h.  The hash table uses open addressing, and is at most
 * three quarters full.
 */
#include "cli/import/cli_key_hash_set.h"

#include "base/hash.h"
#include "base/mem.h"
#include "rdb/rdb_string.h"

enum { CAPACITY_FIRST = 64 };

/* The database is not used as the hash's seed, because short keys that differ in the same bits as
 * their seeds would collide. */
uint64_t key_set_hash(uint32_t database, struct slice key)
{
    uint64_t hash = hash_key(key, /* seed= */ 0) + database * UINT64_C(0x9e3779b97f4a7c15);
    return hash != 0 ? hash : 1;
}

/* Returns the slot that holds `hash`, or the free slot where it would be inserted. */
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

/* The entries that follow the removed one are reinserted, because the empty slot would hide them
 * from linear probing. */
void key_set_remove(struct key_set *set, uint32_t database, struct slice key)
{
    uint64_t *slot = set->count > 0 ? slot_of(set, key_set_hash(database, key)) : NULL;
    if (slot == NULL || *slot == 0) {
        return;
    }
    size_t mask = set->capacity - 1;
    *slot = 0;
    set->count -= 1;
    for (size_t at = (size_t)(slot - set->slots + 1) & mask; set->slots[at] != 0;
         at = (at + 1) & mask) {
        uint64_t hash = set->slots[at];
        set->slots[at] = 0;
        *slot_of(set, hash) = hash;
    }
}

void key_set_free(struct key_set *set)
{
    mem_free(set->slots);
    *set = (struct key_set){ 0 };
}

/* ── with their names ────────────────────────────────────────────────────────────────────────── */

void key_list_add(struct key_list *list, struct slice key)
{
    if (key_set_add(&list->set, 0, key)) {
        rdb_texts_add(&list->keys, key);
    }
}

void key_list_remove(struct key_list *list, struct slice key)
{
    size_t before = list->set.count;
    key_set_remove(&list->set, 0, key);
    list->removed += before - list->set.count;
    if (list->removed > list->set.count) {
        struct key_list old = *list;
        *list = (struct key_list){ 0 };
        key_list_move(list, &old);
    }
}

void key_list_move(struct key_list *to, struct key_list *from)
{
    struct slice key;
    for (struct slice rest = buffer_slice(&from->keys); key_list_next(from, &rest, &key);) {
        key_list_add(to, key);
    }
    key_list_free(from);
}

bool key_list_next(const struct key_list *list, struct slice *rest, struct slice *out)
{
    while (rdb_texts_next(rest, out)) {
        if (list->removed == 0 || key_set_has(&list->set, 0, *out)) {
            return true;
        }
    }
    return false;
}

void key_list_free(struct key_list *list)
{
    buffer_free(&list->keys);
    key_set_free(&list->set);
    list->removed = 0;
}

void key_lists_add(struct key_lists *lists, uint32_t database, struct slice key)
{
    if (database >= lists->count) {
        lists->at = mem_realloc(lists->at, (database + 1) * sizeof(*lists->at));
        memset(lists->at + lists->count, 0, (database + 1 - lists->count) * sizeof(*lists->at));
        lists->count = database + 1;
    }
    key_list_add(&lists->at[database], key);
}

void key_lists_free(struct key_lists *lists)
{
    for (uint32_t i = 0; i < lists->count; i++) {
        key_list_free(&lists->at[i]);
    }
    mem_free(lists->at);
    *lists = (struct key_lists){ 0 };
}
