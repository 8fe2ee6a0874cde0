/*
 * kv_database_counts.c — counts and flushes a partition's keys per database, and tracks its standby
 * and import records.
 *
 * All databases share one hash table, and differ in the prefix of their keys
 * (base/database_prefix.h).  Keys of databases other than 0 are counted individually, and database
 * 0 is the remainder.  So an application that uses only database 0 pays nothing.
 */
#include "storage/kv/kv_internal.h"

#include "base/assert.h"
#include "base/database_prefix.h"
#include "base/large_value_thresholds.h"
#include "base/mem.h"

enum { CLEAR_STEP = 256 };

static void counts_add(struct kv_database *counts, uint64_t expire_ms, int add)
{
    ASSERT(add > 0 || counts->keys > 0);
    counts->keys += (uint64_t)(int64_t)add;
    if (expire_ms != KV_NO_EXPIRY) {
        counts->volatile_keys += (uint64_t)(int64_t)add;
        counts->expire_ms_sum += add > 0 ? expire_ms : -(unsigned __int128)expire_ms;
    }
}

/* A key with a database prefix may still belong to database 0, and is then not counted. */
void kv_database_count(struct kv *kv, struct slice key, uint64_t expire_ms, int add)
{
    if (kv->databases == NULL) {
        kv->databases = mem_zalloc(sizeof(*kv->databases));
    }
    uint32_t database = database_of(key);
    if (database != 0) {
        counts_add(database == DATABASE_CATALOG
                       ? &kv->databases->catalog
                       : database_counts_at(&kv->databases->each, database),
                   expire_ms, add);
        counts_add(&kv->databases->all, expire_ms, add);
    }
    if (UNLIKELY(database_is_standby(key))) {
        kv->standby_keys = (uint8_t)(kv->standby_keys + add);
        memcpy(kv->standby_key, key.data, STANDBY_KEY_BYTES);
    }
}

static void counts_subtract(struct kv_database *counts, struct kv_database less)
{
    kv_database_add(counts,
                    (struct kv_database){ -less.keys, -less.volatile_keys, -less.expire_ms_sum });
}

void kv_database_uncount(struct kv *kv, uint32_t database)
{
    struct kv_database own = kv_database(kv, database);
    kv->stats.keys -= own.keys;
    kv->stats.volatile_keys -= own.volatile_keys;
    kv->stats.expire_ms_sum -= own.expire_ms_sum;
    if (database != 0) {
        counts_subtract(database_counts_at(&kv->databases->each, database), own);
        counts_subtract(&kv->databases->all, own);
    }
}

void kv_databases_clear(struct kv *kv)
{
    kv->standby_keys = 0;
    kv->import = (struct kv_import_record){ 0 };
    if (kv->databases != NULL) {
        database_counts_free(&kv->databases->each);
        *kv->databases = (struct kv_databases){ 0 };
    }
}

struct kv_database kv_database(const struct kv *kv, uint32_t database)
{
    ASSERT(database <= DATABASE_CATALOG);
    if (database != 0) {
        return kv->databases == NULL          ? (struct kv_database){ 0 }
               : database == DATABASE_CATALOG ? kv->databases->catalog
                                              : database_counts_get(&kv->databases->each, database);
    }
    struct kv_database rest = { kv->stats.keys, kv->stats.volatile_keys, kv->stats.expire_ms_sum };
    if (kv->databases != NULL) {
        rest.keys -= kv->databases->all.keys;
        rest.volatile_keys -= kv->databases->all.volatile_keys;
        rest.expire_ms_sum -= kv->databases->all.expire_ms_sum;
    }
    return rest;
}

void kv_databases_add(const struct kv *kv, struct database_counts *sums)
{
    struct kv_database first = kv_database(kv, 0);
    if (first.keys > 0) {
        kv_database_add(database_counts_at(sums, 0), first);
    }
    if (kv->databases != NULL) {
        database_counts_add_all(sums, &kv->databases->each);
    }
}

uint64_t kv_client_keys(const struct kv *kv)
{
    return kv->stats.keys - kv_database(kv, DATABASE_CATALOG).keys;
}

bool kv_has_keys_in(const struct kv *kv, const struct database_set *databases)
{
    if (database_set_is_full(databases)) {
        return kv_client_keys(kv) > 0;
    }
    for (uint32_t database = 0; database_set_next(databases, &database); database++) {
        if (kv_database(kv, database).keys > 0) {
            return true;
        }
    }
    return false;
}

bool kv_has_high_databases(const struct kv *kv)
{
    for (uint32_t i = kv->databases != NULL ? kv->databases->each.count : 0; i-- > 0;) {
        const struct database_count *item = &kv->databases->each.items[i];
        if (item->sum.keys > 0) {
            return item->database >= DATABASES_MIN;
        }
    }
    return false;
}

bool kv_is_standby(const struct kv *kv)
{
    return kv->standby_keys > 0;
}

const struct kv_entry *kv_standby_record(const struct kv *kv)
{
    struct slice key = slice_make(kv->standby_key, STANDBY_KEY_BYTES);
    return kv->standby_keys > 0 ? kv_peek(kv, key, kv_hash(kv, key)) : NULL;
}

struct kv_import_record kv_import_record(const struct kv *kv)
{
    return kv->import;
}

struct kv_import_record kv_import_read(const struct kv_entry *entry)
{
    if (entry == NULL || kv_entry_type(entry) != KV_STRING ||
        kv_entry_value_size(entry) != KV_IMPORT_BYTES) {
        return (struct kv_import_record){ 0 };
    }
    struct kv_scratch scratch;
    const char *from = kv_entry_value_unchecked(entry, &scratch).data;
    return (struct kv_import_record){ load_u64(from), load_u64(from + 8) };
}

struct slice kv_import_write(struct kv_import_record import, char to[KV_IMPORT_BYTES])
{
    store_u64(to, import.version_offset);
    store_u64(to + 8, import.room_until_ms);
    return slice_make(to, KV_IMPORT_BYTES);
}

void kv_import_count(struct kv *kv, const struct kv_entry *entry, int add)
{
    memcpy(kv->import_key, kv_entry_key_slice(entry).data, STANDBY_KEY_BYTES);
    kv->import = kv_import_read(add > 0 ? entry : NULL);
}

const struct kv_entry *kv_import_entry(const struct kv *kv)
{
    struct slice key = slice_make(kv->import_key, STANDBY_KEY_BYTES);
    return database_is_import(key) ? kv_peek(kv, key, kv_hash(kv, key)) : NULL;
}

void kv_clear_database(struct kv *kv, uint32_t database, uint32_t part, uint32_t bits)
{
    ASSERT(bits < 32 && part >> bits == 0);
    uint64_t keys = kv_database(kv, database).keys;
    if (keys == kv_client_keys(kv)) {
        kv_report_range(kv, CHANGE_FLUSHED, database, 0, UINT64_MAX);
        kv_unsettled_flush(kv, database);
        kv_remove_all(kv);
        return;
    }
    const struct kv_entry *entries[CLEAR_STEP + KV_SCAN_SLACK];
    uint64_t position = bits == 0 ? 0 : (uint64_t)part << (64 - bits);
    kv_report_range(kv, CHANGE_FLUSHED, database, position, position | UINT64_MAX >> bits);
    kv_unsettled_flush(kv, database);
    if (bits == 0 && keys > thresholds.flush_keys) {
        kv_flush_begin(kv, database);
        return;
    }
    bool is_inside = keys > 0;
    while (is_inside) {
        uint32_t count =
            kv_scan_database(kv, database, &position, CLEAR_STEP, entries, ARRAY_COUNT(entries));
        is_inside = position != 0;
        for (uint32_t i = 0; i < count; i++) {
            struct slice key = kv_entry_key(entries[i]);
            uint64_t hash = kv_hash(kv, key);
            if (bits > 0 && hash >> (64 - bits) != part) {
                is_inside = false;
            } else if (database_of(key) == database) {
                kv_remove_place(kv, kv_table_find(&kv->table, key, hash), hash, CHANGE_FLUSHED);
            }
        }
    }
}
