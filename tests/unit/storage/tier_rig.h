/*
 * tier_rig.h — for tests: a partition with a tier on the fake disk, and a twin that has none.
 *
 * Both get the same changes, so the twin is the model.
 */
#pragma once

#include "base/assert.h"
#include "base/compare.h"
#include "base/hash.h"
#include "base/large_value_thresholds.h"
#include "base/memory_checksum.h"
#include "base/prng.h"
#include "fake_disk.h"
#include "storage/kv/kv_cold_value_stub.h"
#include "storage/kv/kv_digest.h"
#include "storage/series/series_samples.h"
#include "storage/snapshot/cold_value_file.h"
#include "storage/snapshot/snapshot_format.h"
#include "storage/values/bloom_encoding.h"
#include "storage/values/cms.h"
#include "storage/values/cuckoo.h"
#include "storage/values/stream.h"
#include "storage/values/tdigest.h"
#include "storage/values/topk.h"
#include "test.h"

#define XXH_INLINE_ALL /* for its secret */
#include <xxhash.h>

enum { HASH_SEED = 99, IDENTITY = 4711, KEY_BYTES = 320 };

struct rig {
    struct disk *disk;
    struct cold_files files;
    struct kv *kv, *twin;
    struct snapshot_writer *writer;
    struct kv_view *saving; /* of the file that is being written; or NULL */
    uint64_t version, index;
};

/* A value: so many items of so many bytes. */
struct form {
    enum kv_type type;
    uint32_t items, item_bytes;
};

/* ── keys and values ─────────────────────────────────────────────────────────────────────────── */

/* Every fourth has the same hash (see kv_store_test.c), and some are long. */
static inline struct slice key_of(uint32_t number, char room[KEY_BYTES])
{
    memset(room, 'k', KEY_BYTES);
    if (number % 4 == 3) {
        store_u64(room, load_u64((const char *)XXH3_kSecret) + HASH_SEED);
        store_u64(room + 8, number);
        return slice_make(room, 32);
    }
    size_t size = (size_t)snprintf(room, KEY_BYTES, "key:%u", number);
    return slice_make(room, number % 16 == 5 ? KEY_BYTES : size);
}

#define KEY(number) key_of(number, (char[KEY_BYTES]){ 0 })

static inline uint64_t hash_of(uint32_t number)
{
    return hash_key(KEY(number), HASH_SEED);
}

/* Digits, so that short ones are integers. */
static inline struct slice text_draw(struct prng *prng, size_t size, struct buffer *room)
{
    room->size = 0;
    char *bytes = buffer_reserve(room, size);
    uint64_t bits = 0;
    for (size_t i = 0; i < size; i++) {
        bits = i % 16 == 0 ? prng_next(prng) : bits >> 4;
        bytes[i] = (char)('1' + bits % 8);
    }
    return slice_make(bytes, size);
}

static inline struct item item_of(enum kv_type type, struct slice text, uint64_t number)
{
    return (struct item){
        .member = type == KV_HASH ? slice_make(text.data, 12) : text,
        .value = type == KV_HASH ? text : slice_from(""),
        .score = type == KV_ZSET ? (double)number : 0,
    };
}

static inline void row_add(struct items_large *large, struct slice text)
{
    struct buffer piece = { 0 };
    buffer_append(&piece, "\1\0", 2);
    buffer_append_varint(&piece, items_large_count(large));
    buffer_append_varint(&piece, 0);
    buffer_append_varint(&piece, text.size);
    buffer_append_slice(&piece, text);
    CHECK(value_is_good(large->type, /* is_piece= */ true, buffer_slice(&piece)));
    value_ops_of(large->type)->read_piece(large, buffer_slice(&piece));
    buffer_free(&piece);
}

/* The first change of each kind of sketch adds to it.  Eight digits are a double for a t-digest. */
static inline void sketch_add(struct sketch *sketch, struct slice text)
{
    enum kv_type type = sketch->large.type;
    text.size = type == KV_TOPK ? min_u64(text.size, SKETCH_TEXT_BYTES_MAX) : text.size;
    text.size = type == KV_TDIGEST ? sizeof(double) : text.size;
    struct sketch_record record = { SKETCH_FIRST_CHANGE, type == KV_CMS || type == KV_TOPK, text };
    CHECK(sketch_kind_of(type)->apply(sketch, &record));
    sketch_seal(sketch);
}

static inline void samples_add(struct series series, struct slice text)
{
    for (size_t at = 0; at + sizeof(double) <= min_u64(text.size, 2000); at += sizeof(double)) {
        struct series_sample sample = { series.newest + 1, 0 };
        memcpy(&sample.value, text.data + at, sizeof(double));
        (void)series_add(&series, sample, SERIES_BLOCK);
    }
}

static inline void large_add(struct items_large *large, struct slice text)
{
    if (large->type == KV_STREAM) {
        struct stream_id id = { stream_head(large).last.ms + 1, 0 };
        stream_append(large, id, (struct slice[]){ slice_from("field"), text }, 1);
    } else if (large->type == KV_BLOOM) {
        (void)bloom_add(bloom_of(large), text, &(uint64_t){ 0 });
    } else if (large->type == KV_JSON) {
        row_add(large, text);
    } else if (large->type == KV_TIMESERIES) {
        samples_add(series_of(large), text);
    } else if (sketch_kind_of(large->type) != NULL) {
        sketch_add(sketch_of(large), text);
    } else {
        struct item item = item_of(large->type, text, items_large_count(large));
        (void)items_large_put(large, &item);
    }
}

static inline void sketch_begin(struct sketch *sketch, struct form form)
{
    uint64_t width = (uint64_t)form.items * form.item_bytes / 8 + 1;
    const void *const headers[KV_TYPES] = {
        [KV_CUCKOO] = &(struct cuckoo){ 4096, 8, 20, 1, .layers = 1 },
        [KV_CMS] = &(struct cms){ .width = width, .depth = 2 },
        [KV_TOPK] = &(struct topk){ .k = 5, .width = width, .depth = 2, .decay = 0.9 },
    };
    struct tdigest digest = tdigest_empty(form.items);
    CHECK_EQ(sketch_shape(sketch, form.type == KV_TDIGEST ? &digest : headers[form.type]),
             SKETCH_FITS);
}

static inline struct items_large *large_new(struct kv *kv, struct form form)
{
    if (form.type == KV_STREAM) {
        return stream_new(kv_heap(kv));
    }
    struct items_large *large = items_large_new(form.type, kv_heap(kv));
    if (form.type == KV_TIMESERIES) {
        series_store_head(&(struct series){
            .large = large, .settings = { .chunk_size = 4096, .policy = SERIES_BLOCK } });
    } else if (sketch_kind_of(form.type) != NULL) {
        sketch_begin(sketch_of(large), form);
    }
    struct bloom_rules rules = { BLOOM_WIDE | BLOOM_UNROUNDED, 2, .tightening = BLOOM_TIGHTENING };
    struct bloom_shape shape;
    CHECK(form.type != KV_BLOOM ||
          (bloom_set_rules(bloom_of(large), &rules) &&
           bloom_shape_first(&rules, (uint64_t)form.items * form.item_bytes, 0.01, &shape) &&
           bloom_add_layer(bloom_of(large), &shape, 0)));
    return large;
}

/* The seed decides its contents, whether it expires, and whether a string is raw. */
static inline void value_put(struct kv *kv, uint32_t number, struct form form, uint64_t seed,
                             uint64_t version)
{
    struct prng prng;
    prng_init(&prng, seed);
    struct buffer room = { 0 };
    struct items items;
    uint64_t expire_ms = seed % 3 == 0 ? 1000 + seed % 1000 : KV_NO_EXPIRY;
    bool is_text = form.type == KV_STRING || (form.type == KV_JSON && form.items == 1);
    items_init(&items, form.type, kv_heap(kv));
    items.large = is_text || type_is_collection(form.type) ? NULL : large_new(kv, form);
    for (uint32_t i = 0; i < form.items; i++) {
        struct slice text = text_draw(&prng, form.item_bytes, &room);
        if (is_text) {
            items.text = text;
        } else if (items.large != NULL) {
            large_add(items.large, text);
        } else {
            struct item item = item_of(form.type, text, i);
            items_append(&items, &item);
        }
    }
    if (form.type == KV_STRING) {
        (seed % 4 == 1 ? kv_put_raw : kv_put)(kv, KEY(number), hash_of(number), items.text,
                                              expire_ms, version);
    } else if (items.large != NULL) {
        kv_put_large(kv, KEY(number), hash_of(number), items.large, expire_ms, version);
    } else {
        kv_put_packed(kv, KEY(number), hash_of(number), form.type, items.text, expire_ms, version);
    }
    buffer_free(&room);
}

static inline void put(struct rig *rig, uint32_t number, struct form form)
{
    rig->version++;
    value_put(rig->kv, number, form, rig->version, rig->version);
    value_put(rig->twin, number, form, rig->version, rig->version);
}

/* ── comparing ───────────────────────────────────────────────────────────────────────────────── */

static inline const struct kv_entry *head_of(const struct kv *kv, uint32_t number)
{
    return kv_peek_head(kv, KEY(number), hash_of(number));
}

static inline bool is_cold(const struct rig *rig, uint32_t number)
{
    return kv_is_cold(rig->kv, KEY(number), hash_of(number));
}

static inline void value_write(const struct kv_entry *entry, struct buffer *out)
{
    const struct items_large *large = kv_entry_large(entry);
    struct kv_scratch scratch;
    if (large == NULL) {
        buffer_append_slice(out, kv_entry_value(entry, &scratch));
        buffer_append_byte(out, (char)kv_entry_encoding(entry));
    }
    for (uint64_t rank = 0, count = large != NULL; count > 0; rank += count) {
        count = value_ops_of(large->type)->write_piece(large, rank, 1 << 16, out);
    }
}

/* All that a stub tells, too. */
static inline void check_heads(const struct kv_entry *entry, const struct kv_entry *model)
{
    uint32_t cost = 0;
    CHECK(kv_entry_has_key(entry, kv_entry_key(model)));
    CHECK_EQ(kv_entry_type(entry), kv_entry_type(model));
    CHECK_EQ(kv_entry_version(entry), kv_entry_version(model));
    CHECK_EQ(kv_entry_expire_ms(entry), kv_entry_expire_ms(model));
    CHECK_EQ(kv_entry_value_size(entry), kv_entry_value_size(model));
    CHECK_EQ(kv_entry_digest(entry, 1), kv_entry_digest(model, 1));
    CHECK_EQ(kv_entry_contents(entry, 77, true, &cost), kv_entry_contents(model, 77, true, &cost));
}

/* Either may be NULL. */
static inline void check_same(const struct kv_entry *entry, const struct kv_entry *model)
{
    CHECK_EQ(entry != NULL, model != NULL);
    if (entry == NULL || model == NULL) {
        return;
    }
    struct buffer bytes = { 0 }, wanted = { 0 };
    check_heads(entry, model);
    value_write(entry, &bytes);
    value_write(model, &wanted);
    CHECK(slice_equal(buffer_slice(&bytes), buffer_slice(&wanted)));
    buffer_free(&bytes);
    buffer_free(&wanted);
}

/* Loads it. */
static inline void check_key(const struct rig *rig, uint32_t number)
{
    check_same(kv_peek(rig->kv, KEY(number), hash_of(number)), head_of(rig->twin, number));
}

static inline void check_sums(const struct rig *rig)
{
    const struct kv_stats *stats = kv_stats(rig->kv), *wanted = kv_stats(rig->twin);
    kv_tier_verify(rig->kv);
    CHECK_EQ(stats->keys, wanted->keys);
    CHECK_EQ(stats->volatile_keys, wanted->volatile_keys);
    CHECK_EQ(stats->key_bytes, wanted->key_bytes);
    CHECK_EQ(stats->value_bytes, wanted->value_bytes);
    CHECK_EQ(stats->long_strings, wanted->long_strings);
    CHECK_EQ(stats->large_collections, wanted->large_collections);
    CHECK(memcmp(kv_digests(rig->kv), kv_digests(rig->twin), KV_DIGESTS * sizeof(uint64_t)) == 0);
}

/* ── files ───────────────────────────────────────────────────────────────────────────────────── */

static inline void take_events(struct rig *rig)
{
    struct io_event event;
    while (io_next(&rig->disk->io, &event)) {
        if (event.owner == rig->writer) {
            snapshot_writer_on_event(rig->writer, &event);
        } else {
            cold_files_on_event(&rig->files, &event);
        }
    }
}

static inline void run_disk(struct rig *rig)
{
    disk_run_all(rig->disk);
    take_events(rig);
}

static inline void save_begin(struct rig *rig)
{
    struct snapshot_meta meta = { .identity = IDENTITY, .index = ++rig->index };
    rig->saving = kv_view_begin(rig->kv);
    kv_save_begin(rig->kv);
    snapshot_writer_keep_open(rig->writer, &rig->files);
    snapshot_writer_begin(rig->writer, &meta, rig->saving);
}

/* `saving` is NULL after the last one. */
static inline enum snapshot_state save_step(struct rig *rig)
{
    enum snapshot_state state = snapshot_writer_state(rig->writer);
    if (state == SNAPSHOT_READY) {
        snapshot_writer_step(rig->writer, 16);
    } else if (state == SNAPSHOT_WAITING) {
        ASSERT(rig->disk->queued > 0);
        run_disk(rig);
    } else {
        if (state == SNAPSHOT_DONE) {
            kv_save_end(rig->kv, snapshot_writer_take_file(rig->writer));
        }
        (void)snapshot_writer_take(rig->writer);
        kv_view_end(rig->saving);
        rig->saving = NULL;
    }
    return state;
}

/* Or ends the one that is under way.  False: it has failed. */
static inline bool save(struct rig *rig)
{
    enum snapshot_state state = SNAPSHOT_IDLE;
    if (rig->saving == NULL) {
        save_begin(rig);
    }
    while (rig->saving != NULL) {
        state = save_step(rig);
    }
    run_disk(rig);
    return state == SNAPSHOT_DONE;
}

static inline void unload_all(struct rig *rig)
{
    uint64_t position = 0;
    do {
        (void)kv_unload_idle(rig->kv, &position, /* spares_used= */ false, NULL, &(uint32_t){ 0 });
    } while (position != 0);
}

static inline void cool(struct rig *rig)
{
    CHECK(save(rig));
    unload_all(rig);
}

static inline struct buffer *newest_file(const struct rig *rig)
{
    char name[SNAPSHOT_NAME_BYTES_MAX], path[DISK_NAME_MAX];
    snapshot_name(/* group= */ 0, rig->index, /* temporary= */ false, name);
    (void)snprintf(path, sizeof(path), "d/%s", name);
    return &disk_need(rig->disk, path)->bytes;
}

/* The partition is loaded from its newest file, as at a start; so many bytes may stay. */
static inline void restart(struct rig *rig, int64_t bytes)
{
    _Atomic(int64_t) allowance = bytes;
    struct snapshot_meta meta;
    struct snapshot_report report;
    kv_free(rig->kv);
    rig->kv = kv_new(HASH_SEED);
    CHECK_EQ(snapshot_load_tiered(
                 &rig->disk->io, "d", &(struct snapshot_file){ 0, rig->index }, IDENTITY, rig->kv,
                 (struct snapshot_tier){ &rig->files, &allowance }, NULL, &meta, &report),
             SNAPSHOT_GOOD);
}

/* ── life ────────────────────────────────────────────────────────────────────────────────────── */

static inline struct rig *rig_new(void)
{
    struct rig *rig = mem_zalloc(sizeof(*rig));
    rig->disk = disk_new();
    rig->files.io = &rig->disk->io;
    rig->files.hash_seed = HASH_SEED;
    rig->kv = kv_new(HASH_SEED);
    rig->twin = kv_new(HASH_SEED);
    rig->writer = snapshot_writer_new(&rig->disk->io, "d");
    kv_tier_begin(rig->kv);
    thresholds.cold_bytes = 1;
    seals_broken = 0;
    return rig;
}

static inline void rig_free(struct rig *rig)
{
    kv_free(rig->kv);
    kv_free(rig->twin);
    snapshot_writer_free(rig->writer);
    while (rig->files.busy > 0) {
        run_disk(rig);
    }
    CHECK_EQ(rig->files.count, 0);
    CHECK_EQ(disk_open_handles(rig->disk), 0);
    disk_free(rig->disk);
    mem_free(rig);
}
