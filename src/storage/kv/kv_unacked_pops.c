/*
 * kv_unacked_pops.c — see kv_unacked_pops.h.
 *
 * The index is a small kv of its own.  It maps a record's key, without its database prefix, to the
 * tick at which the record was written, and has the version that the record had then.
 */
#include "storage/kv/kv_unacked_pops.h"

#include "storage/kv/kv_internal.h"

enum { SCAN_STEP = 256 };

static void index_put(struct kv *kv, struct slice key, uint64_t version)
{
    struct slice name = database_bare(key);
    char tick[sizeof(uint32_t)];
    store_u32(tick, kv->unsettled_ticks);
    kv_put_raw(kv->unsettled, name, kv_hash(kv->unsettled, name), slice_make(tick, sizeof(tick)),
               KV_NO_EXPIRY, version);
}

static void index_remove(struct kv *kv, struct slice key)
{
    struct slice name = database_bare(key);
    (void)kv_remove(kv->unsettled, name, kv_hash(kv->unsettled, name), CHANGE_DELETED);
}

void kv_unsettled_note(struct kv *kv, const struct kv_entry *entry, int add)
{
    if (kv->unsettled == NULL) {
        kv->unsettled = kv_new(kv->table.seed);
    }
    if (add > 0) {
        index_put(kv, kv_entry_key_slice(entry), kv_entry_version(entry));
    } else {
        index_remove(kv, kv_entry_key_slice(entry));
    }
}

uint64_t kv_unsettled_count(const struct kv *kv)
{
    return kv->unsettled != NULL ? kv->unsettled->stats.keys : 0;
}

static uint64_t age_noted(const struct kv *kv, const struct kv_entry *noted)
{
    struct kv_scratch scratch;
    return kv->unsettled_ticks - load_u32(kv_entry_value_unchecked(noted, &scratch).data);
}

static void list_from_age(const struct kv *kv, uint64_t age, struct buffer *out)
{
    const struct kv_entry *entries[SCAN_STEP + KV_SCAN_SLACK];
    uint64_t position = 0;
    for (bool has_more = kv_unsettled_count(kv) > 0; has_more; has_more = position != 0) {
        uint32_t count =
            kv_scan(kv->unsettled, &position, SCAN_STEP, entries, ARRAY_COUNT(entries));
        for (uint32_t i = 0; i < count; i++) {
            if (age_noted(kv, entries[i]) < age) {
                continue;
            }
            (void)database_mark(buffer_reserve(out, DATABASE_PREFIX_BYTES_MIN), 0);
            out->size += DATABASE_PREFIX_BYTES_MIN;
            buffer_append(out, kv_entry_key_slice(entries[i]).data,
                          UNSETTLED_KEY_BYTES - DATABASE_PREFIX_BYTES_MIN);
        }
    }
}

void kv_unsettled_list(const struct kv *kv, struct buffer *out)
{
    list_from_age(kv, /* age= */ 0, out);
}

void kv_unsettled_flush(struct kv *kv, uint32_t database)
{
    struct buffer keys = { 0 };
    kv_unsettled_list(kv, &keys);
    for (size_t at = 0; at < keys.size; at += UNSETTLED_KEY_BYTES) {
        struct slice key = slice_make(keys.data + at, UNSETTLED_KEY_BYTES);
        uint64_t hash = kv_hash(kv, key);
        struct kv_place place = kv_table_find(&kv->table, key, hash);
        bool is_meant =
            database == CHANGE_ALL_DATABASES || database == database_unsettled_read(key.data);
        if (is_meant && place.bucket != NULL) {
            kv_remove_place(kv, place, hash, CHANGE_FLUSHED);
        }
    }
    buffer_free(&keys);
}

/* Returns the age in ticks of an existing record of an unacknowledged pop.  Overwriting a record in
 * place changes only its version, so a version other than the one noted in kv->unsettled resets the
 * age to 0. */
static uint64_t age_of(struct kv *kv, struct slice key, const struct kv_entry *record)
{
    struct slice name = database_bare(key);
    const struct kv_entry *noted = kv_peek(kv->unsettled, name, kv_hash(kv->unsettled, name));
    if (noted == NULL || kv_entry_version(noted) != kv_entry_version(record)) {
        index_put(kv, key, kv_entry_version(record));
        return 0;
    }
    return age_noted(kv, noted);
}

void kv_unsettled_tick(struct kv *kv, uint64_t age, size_t most, struct buffer *out)
{
    struct buffer keys = { 0 };
    kv->unsettled_ticks++;
    /* Records of unacknowledged pops are examined only from a quarter of the age limit on, because
     * nearly all are deleted before then. */
    list_from_age(kv, age / 4, &keys);
    for (size_t at = 0; at < keys.size; at += UNSETTLED_KEY_BYTES) {
        struct slice key = slice_make(keys.data + at, UNSETTLED_KEY_BYTES);
        const struct kv_entry *record = kv_peek(kv, key, kv_hash(kv, key));
        if (record == NULL) {
            /* A pop's record that is listed in kv->unsettled can be missing only if its key was
             * corrupted in memory. */
            index_remove(kv, key);
        } else if (age_of(kv, key, record) >= age && out->size / UNSETTLED_KEY_BYTES < most) {
            buffer_append_slice(out, key);
            index_put(kv, key, kv_entry_version(record));
        }
    }
    buffer_free(&keys);
}
