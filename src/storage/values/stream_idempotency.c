/*
 * stream_idempotency.c — see stream_idempotency.h.
 */
#include "storage/values/stream_idempotency.h"

#include "base/endian.h"
#include "storage/values/stream_row_format.h"

enum {
    /* The default retention time and count of idempotent ids are the same as in Redis. */
    DEFAULT_DURATION_S = 100,
    DEFAULT_SIZE = 100,
    SWEPT_AT_ONCE = 8,
};

static const struct slice nothing = { "", 0 };

/* ── rows ────────────────────────────────────────────────────────────────────────────────────── */

static uint64_t order_of(unsigned table)
{
    return stream_order(0, STREAM_INDEXES) + table;
}

static uint64_t rank_of(const struct items_large *stream, unsigned table, struct slice key)
{
    return tree_rank(&stream->members, order_of(table), key);
}

static void put(struct items_large *stream, unsigned table, struct slice key, struct slice value)
{
    struct tree_item row = { .order = order_of(table), .key = key, .value = value };
    (void)tree_put(stream->heap, &stream->members, &row);
}

static void drop(struct items_large *stream, unsigned table, struct slice key)
{
    (void)tree_delete(stream->heap, &stream->members, order_of(table), key);
}

static struct slice id_key(char room[STREAM_KEY_BYTES_MAX], struct stream_id id)
{
    char *end = stream_number_write(stream_number_write(room, id.ms), id.seq);
    return slice_make(room, (size_t)(end - room));
}

/* A buffer for building keys of the stream's metadata tree that begin with the name of one producer
 * (XADD IDMP).  Each key is valid until the next is built. */
struct keys {
    struct buffer text;
    size_t producer_size;
};

static struct keys keys_of(struct slice producer)
{
    char room[STREAM_NUMBER_BYTES_MAX];
    struct keys keys = { .producer_size = 0 };
    buffer_append(&keys.text, room, (size_t)(stream_number_write(room, producer.size) - room));
    buffer_append_slice(&keys.text, producer);
    keys.producer_size = keys.text.size;
    return keys;
}

static struct slice key_with(struct keys *keys, struct slice rest)
{
    keys->text.size = keys->producer_size;
    buffer_append_slice(&keys->text, rest);
    return buffer_slice(&keys->text);
}

/* Parses the entry id that follows the first `skip` bytes of the key at `rank` in the stream's
 * metadata tree.  Returns false if there is none. */
static bool id_at(const struct items_large *stream, uint64_t rank, size_t skip,
                  struct stream_id *out)
{
    struct tree_item row;
    return tree_at(&stream->members, rank, &row) && row.key.size > skip &&
           stream_id_read(row.key.data + skip, row.key.data + row.key.size, out) != NULL;
}

/* ── settings ────────────────────────────────────────────────────────────────────────────────── */

bool stream_idmp_get(const struct items_large *stream, struct stream_idmp *out)
{
    struct tree_item row;
    *out = (struct stream_idmp){ .duration_s = DEFAULT_DURATION_S, .size = DEFAULT_SIZE };
    if (!tree_find(&stream->members, order_of(IDMP_SETTINGS), nothing, &row)) {
        return false;
    }
    const char *at = row.value.data;
    *out = (struct stream_idmp){ load_u64(at), load_u64(at + 8), load_u64(at + 16),
                                 load_u64(at + 24) };
    return true;
}

void stream_idmp_set(struct items_large *stream, const struct stream_idmp *idmp)
{
    const uint64_t words[] = { idmp->duration_s, idmp->size, idmp->added, idmp->duplicates };
    static_assert(sizeof(words) == STREAM_IDMP_BYTES, "as stream_idmp_get reads it");
    put(stream, IDMP_SETTINGS, nothing, slice_make(words, sizeof(words)));
}

/* Returns the lowest entry id whose idempotent id has not expired at now_ms. */
static struct stream_id oldest_kept(const struct stream_idmp *idmp, uint64_t now_ms)
{
    uint64_t duration_ms = idmp->duration_s * 1000;
    return (struct stream_id){ .ms = now_ms >= duration_ms ? now_ms - duration_ms + 1 : 0 };
}

/* ── idempotency ids (iids) ──────────────────────────────────────────────────────────────────── */

/* Removes the idempotent id that was recorded for the entry `id`, if there is one. */
static void forget(struct items_large *stream, struct stream_id id)
{
    char room[STREAM_KEY_BYTES_MAX];
    struct slice key = id_key(room, id);
    struct tree_item row;
    if (!tree_find(&stream->members, order_of(IDMP_BY_TIME), key, &row)) {
        return;
    }
    struct keys keys = { .producer_size = row.value.size };
    buffer_append_slice(&keys.text, row.value);
    if (tree_find(&stream->members, order_of(IDMP_BY_PRODUCER), key_with(&keys, key), &row)) {
        drop(stream, IDMP_BY_NAME, key_with(&keys, row.value));
        drop(stream, IDMP_BY_PRODUCER, key_with(&keys, key));
    }
    drop(stream, IDMP_BY_TIME, key);
    drop(stream, IDMP_NEWEST, key);
    buffer_free(&keys.text);
}

static bool find(const struct items_large *stream, struct keys *keys, struct slice iid,
                 struct stream_id *out)
{
    struct tree_item row;
    bool is_there = tree_find(&stream->members, order_of(IDMP_BY_NAME), key_with(keys, iid), &row);
    if (is_there) {
        *out = (struct stream_id){ load_u64(row.value.data), load_u64(row.value.data + 8) };
    }
    return is_there;
}

bool stream_idmp_repeat(struct items_large *stream, struct slice producer, struct slice iid,
                        uint64_t now_ms, struct stream_id *out)
{
    struct stream_idmp idmp;
    struct keys keys = keys_of(producer);
    bool is_repeated = stream_idmp_get(stream, &idmp) && find(stream, &keys, iid, out) &&
                       stream_id_compare(*out, oldest_kept(&idmp, now_ms)) >= 0;
    if (is_repeated) {
        idmp.duplicates += 1;
        stream_idmp_set(stream, &idmp);
    }
    buffer_free(&keys.text);
    return is_repeated;
}

static void sweep(struct items_large *stream, struct stream_id kept)
{
    struct stream_id id;
    for (uint32_t i = 0; i < SWEPT_AT_ONCE; i++) {
        uint64_t first = rank_of(stream, IDMP_BY_TIME, nothing);
        if (first == rank_of(stream, IDMP_BY_TIME + 1, nothing) || !id_at(stream, first, 0, &id) ||
            stream_id_compare(id, kept) >= 0) {
            return;
        }
        forget(stream, id);
    }
}

/* Prepares for a producer's next idempotent id: unmarks its current newest, and removes its oldest
 * if it already has `size` of them. */
static void make_room(struct items_large *stream, struct keys *keys, uint64_t size)
{
    char room[STREAM_KEY_BYTES_MAX];
    struct stream_id id;
    uint64_t begin = rank_of(stream, IDMP_BY_PRODUCER, key_with(keys, nothing));
    uint64_t end = rank_of(stream, IDMP_BY_PRODUCER, key_with(keys, id_key(room, STREAM_ID_MAX)));
    if (end > begin && id_at(stream, end - 1, keys->producer_size, &id)) {
        drop(stream, IDMP_NEWEST, id_key(room, id));
    }
    if (end - begin >= size && id_at(stream, begin, keys->producer_size, &id)) {
        forget(stream, id);
    }
}

void stream_idmp_add(struct items_large *stream, struct slice producer, struct slice iid,
                     uint64_t now_ms, struct stream_id id)
{
    char room[STREAM_KEY_BYTES_MAX];
    const uint64_t words[] = { id.ms, id.seq };
    struct slice key = id_key(room, id);
    struct keys keys = keys_of(producer);
    struct stream_idmp idmp;
    struct stream_id old;
    (void)stream_idmp_get(stream, &idmp);
    idmp.added += 1;
    stream_idmp_set(stream, &idmp);
    sweep(stream, oldest_kept(&idmp, now_ms));
    if (find(stream, &keys, iid, &old)) {
        /* The idempotent id can still be stored here only if it has expired. */
        forget(stream, old);
    }
    /* XSETID can make an entry id occur again, so any old record for it is removed. */
    forget(stream, id);
    make_room(stream, &keys, idmp.size);
    put(stream, IDMP_BY_NAME, key_with(&keys, iid), slice_make(words, sizeof(words)));
    put(stream, IDMP_BY_PRODUCER, key_with(&keys, key), iid);
    put(stream, IDMP_BY_TIME, key, key_with(&keys, nothing));
    put(stream, IDMP_NEWEST, key, nothing);
    buffer_free(&keys.text);
}

void stream_idmp_clear(struct items_large *stream)
{
    uint64_t begin = rank_of(stream, IDMP_BY_NAME, nothing);
    tree_remove(stream->heap, &stream->members, begin,
                rank_of(stream, IDMP_NEWEST + 1, nothing) - begin);
}

void stream_idmp_count(const struct items_large *stream, uint64_t now_ms, uint64_t *out_producers,
                       uint64_t *out_iids)
{
    char room[STREAM_KEY_BYTES_MAX];
    struct stream_idmp idmp;
    (void)stream_idmp_get(stream, &idmp);
    struct slice kept = id_key(room, oldest_kept(&idmp, now_ms));
    *out_iids = rank_of(stream, IDMP_BY_TIME + 1, nothing) - rank_of(stream, IDMP_BY_TIME, kept);
    *out_producers = rank_of(stream, IDMP_NEWEST + 1, nothing) - rank_of(stream, IDMP_NEWEST, kept);
}
