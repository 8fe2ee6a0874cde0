/*
 * effect.c — see effect.h.
 *
 * Within a partition the order is: emptied, deleted, written.  Between partitions there is none:
 * all parts enter the log as one atomic batch.
 *
 * Read next: effect.h (the layout), db.c (who collects).
 */
#include "command/effect.h"

#include "base/assert.h"
#include "base/database.h"
#include "base/mem.h"
#include "base/varint.h"
#include "command/command.h"
#include "network/protocol/reply_check.h"
#include "storage/collections/items_change.h"
#include "storage/collections/items_large.h"
#include "storage/collections/packed.h"

/* Stand in the log: never renumber. */
enum effect_kind {
    EFFECT_PUT = 1,
    EFFECT_PUT_RAW = 2,
    EFFECT_DELETE = 3,
    EFFECT_EXPIRY = 4, /* nobody writes it any more */
    EFFECT_CLEAR = 5,  /* with an empty key */
    EFFECT_ANSWER = 6, /* likewise */
    EFFECT_ITEMS = 7,
    EFFECT_MORE_ITEMS = 8, /* of the one before */
    EFFECT_CLEAR_DATABASE = 9,
    EFFECT_CHANGE_ITEMS = 10,
    EFFECT_DELETE_VOLATILE = 11,
    EFFECT_EVICT = 12,
    EFFECT_EVICT_VOLATILE = 13,
    EFFECT_MESSAGES = 20,
};

struct effect {
    enum effect_kind kind;
    struct slice key;
    struct slice value;
    uint64_t expire_ms;
    enum kv_type type;
    bool is_large;
    uint32_t part, bits; /* CLEAR_DATABASE */
};

enum { TYPE_IS_LARGE = 128, PART_BYTES = 64 << 10, PART_BITS_MAX = 16 };

/* ── collecting ──────────────────────────────────────────────────────────────────────────────── */

/* What is shared with the keyspace must be gone before that changes. */
static void forget_keys(struct effects *effects)
{
    kv_free(effects->changed);
    kv_free(effects->gone);
    effects->changed = NULL;
    effects->gone = NULL;
}

void effects_deinit(struct effects *effects)
{
    for (uint32_t i = 0; i < effects->count; i++) {
        buffer_free(&effects->parts[i].body);
    }
    mem_free(effects->parts);
    mem_free(effects->part_of);
    mem_free(effects->cleared);
    buffer_free(&effects->messages);
    forget_keys(effects);
    *effects = (struct effects){ 0 };
}

void effects_reset(struct effects *effects, const struct keyspace *keyspace)
{
    effects_deinit(effects);
    effects->keyspace = keyspace;
}

bool effects_reach(struct effects *effects, uint32_t partition)
{
    bool is_inside =
        effects->range.count == 0 || partition - effects->range.first < effects->range.count;
    effects->is_outside |= !is_inside;
    return is_inside;
}

/* An entry of `changed` or `gone` still counts when its partition was not cleared since. */
static bool still_counts(const struct effects *effects, uint32_t partition,
                         const struct kv_entry *entry)
{
    return effects->cleared == NULL || kv_entry_version(entry) > effects->cleared[partition] ||
           database_is_catalog(kv_entry_key(entry));
}

static bool is_cleared(const struct effects *effects, uint32_t partition, struct slice key)
{
    return effects->cleared != NULL && effects->cleared[partition] > 0 && !database_is_catalog(key);
}

/* Whatever its expiry. */
static const struct kv_entry *find_in(const struct effects *effects, const struct kv *kv,
                                      uint32_t partition, struct slice key, uint64_t hash)
{
    const struct kv_entry *entry = kv == NULL ? NULL : kv_find(kv, key, hash, /* now_ms= */ 0);
    return entry != NULL && still_counts(effects, partition, entry) ? entry : NULL;
}

const struct kv_entry *effects_find(struct effects *effects, uint32_t partition, struct slice key,
                                    uint64_t hash, uint64_t now_ms)
{
    if (!effects_reach(effects, partition)) {
        return NULL;
    }
    const struct kv_entry *entry = find_in(effects, effects->changed, partition, key, hash);
    if (entry != NULL) {
        return kv_entry_is_gone(entry, now_ms) ? NULL : entry;
    }
    bool is_gone = find_in(effects, effects->gone, partition, key, hash) != NULL ||
                   is_cleared(effects, partition, key);
    return is_gone ? NULL : kv_find(effects->keyspace->partitions[partition], key, hash, now_ms);
}

/* Above every index of a log: to who compares versions (IFVERSION) the key is another one now. */
static uint64_t next_step(struct effects *effects)
{
    return UINT64_C(1) << 47 | ++effects->steps;
}

static struct kv *changed_of(struct effects *effects)
{
    if (effects->changed == NULL) {
        effects->changed = kv_new(effects->keyspace->hash_seed);
    }
    return effects->changed;
}

/* effects_finish says so. */
static bool is_too_much(const struct effects *effects)
{
    return effects->changed != NULL && kv_stats(effects->changed)->memory_bytes > EFFECTS_BYTES_MAX;
}

struct tree_heap *effects_heap(struct effects *effects)
{
    return kv_heap(changed_of(effects));
}

void effects_put_items(struct effects *effects, struct slice key, uint64_t hash,
                       struct items *items)
{
    struct kv *kv = changed_of(effects);
    uint64_t step = next_step(effects);
    if (items->large != NULL) {
        kv_put_large(kv, key, hash, items->large, items->expire_ms, step);
        items->large = NULL;
    } else {
        kv_put_packed(kv, key, hash, items->type, items->text, items->expire_ms, step);
    }
}

void effects_put(struct effects *effects, struct slice key, uint64_t hash, struct slice value,
                 uint64_t expire_ms, bool raw)
{
    if (is_too_much(effects)) {
        effects->is_too_large = true; /* also when what follows deletes enough */
        return;
    }
    (void)changed_of(effects);
    uint64_t step = next_step(effects);
    if (raw) {
        kv_put_raw(effects->changed, key, hash, value, expire_ms, step);
    } else {
        kv_put(effects->changed, key, hash, value, expire_ms, step);
    }
}

void effects_delete(struct effects *effects, struct slice key, uint64_t hash)
{
    if (effects->changed != NULL) {
        (void)kv_delete(effects->changed, key, hash);
    }
    if (effects->gone == NULL) {
        effects->gone = kv_new(effects->keyspace->hash_seed);
    }
    kv_put(effects->gone, key, hash, (struct slice){ "", 0 }, KV_NO_EXPIRY, next_step(effects));
}

void effects_clear(struct effects *effects, uint32_t partition)
{
    if (!effects_reach(effects, partition)) {
        return;
    }
    if (effects->cleared == NULL) {
        effects->cleared = mem_zalloc(PARTITIONS_MAX * sizeof(effects->cleared[0]));
    }
    effects->cleared[partition] = next_step(effects);
}

/* The keys of a database in a kv that is not looked at any more while they are deleted. */
static void delete_all(struct effects *effects, const struct kv *kv, uint32_t database)
{
    enum { STEP = 256 };
    const struct kv_entry *entries[STEP + KV_SCAN_SLACK];
    struct buffer key = { 0 };
    uint64_t position = 0;
    do {
        uint32_t count = kv_scan(kv, &position, STEP, entries, ARRAY_COUNT(entries));
        for (uint32_t i = 0; i < count; i++) {
            if (database_of(kv_entry_key(entries[i])) == database) {
                key.size = 0; /* the entry may go */
                buffer_append_slice(&key, kv_entry_key(entries[i]));
                effects_delete(effects, buffer_slice(&key), kv_hash(kv, buffer_slice(&key)));
            }
        }
    } while (position != 0);
    buffer_free(&key);
}

void effects_clear_database(struct effects *effects, uint32_t database)
{
    const struct keyspace *keyspace = effects->keyspace;
    bool is_alone = effects->changed == NULL &&
                    keyspace_database(keyspace, database).keys == keyspace_stats(keyspace).keys;
    if (effects->changed != NULL) {
        delete_all(effects, effects->changed, database);
    }
    for (uint32_t p = 0; p < keyspace->count; p++) {
        const struct kv *kv = keyspace->partitions[p];
        if (!effects_reach(effects, p)) {
            continue;
        }
        if (is_alone) {
            effects_clear(effects, p);
        } else if (kv_database(kv, database).keys > 0) {
            delete_all(effects, kv, database);
        }
    }
}

/* ── what the log is told ────────────────────────────────────────────────────────────────────── */

static struct buffer *body_of(struct effects *effects, uint32_t partition)
{
    if (effects->part_of == NULL) {
        effects->part_of = mem_zalloc(PARTITIONS_MAX * sizeof(effects->part_of[0]));
    }
    if (effects->part_of[partition] > 0) {
        return &effects->parts[effects->part_of[partition] - 1u].body;
    }
    if (effects->count == effects->capacity) {
        effects->capacity = effects->capacity == 0 ? 4 : effects->capacity * 2;
        effects->parts = mem_realloc(effects->parts, effects->capacity * sizeof(effects->parts[0]));
    }
    struct effects_part *part = &effects->parts[effects->count++];
    effects->part_of[partition] = (uint16_t)effects->count;
    *part = (struct effects_part){ .partition = partition };
    return &part->body;
}

static void append_varint(struct buffer *body, uint64_t value)
{
    char *from = buffer_reserve(body, VARINT_BYTES_MAX);
    body->size += (size_t)(varint_write(from, value) - from);
}

static void append_head(struct buffer *body, enum effect_kind kind, struct slice key)
{
    ASSERT(key.size <= KEY_FORM_BYTES_MAX);
    buffer_append_byte(body, (char)kind);
    append_varint(body, key.size);
    buffer_append_slice(body, key);
}

void effect_append_clear(struct buffer *body)
{
    append_head(body, EFFECT_CLEAR, (struct slice){ NULL, 0 });
}

void effect_append_delete(struct buffer *body, struct slice key)
{
    append_head(body, EFFECT_DELETE, key);
}

void effect_append_evict(struct buffer *body, struct slice key, bool only_volatile,
                         uint8_t cluster_version)
{
    if (feature_is_on(cluster_version, FEATURE_EVICT_EFFECTS)) {
        append_head(body, only_volatile ? EFFECT_EVICT_VOLATILE : EFFECT_EVICT, key);
    } else {
        append_head(body, only_volatile ? EFFECT_DELETE_VOLATILE : EFFECT_DELETE, key);
    }
}

void effect_append_clear_database(struct buffer *body, const struct kv *kv, uint32_t database,
                                  uint32_t part, uint32_t bits)
{
    char mark[DATABASE_MARK_BYTES];
    (void)database_mark(mark, database);
    if (database == 0 && kv_database(kv, 0).keys == kv_stats(kv)->keys) {
        effect_append_delete(body, slice_make(mark, sizeof(mark)));
        effect_append_clear(body);
        return;
    }
    append_head(body, EFFECT_CLEAR_DATABASE, slice_make(mark, sizeof(mark)));
    buffer_append_byte(body, (char)bits);
    append_varint(body, part);
}

void effect_append_put(struct buffer *body, struct slice key, struct slice value,
                       uint64_t expire_ms, bool raw)
{
    append_head(body, raw ? EFFECT_PUT_RAW : EFFECT_PUT, key);
    append_varint(body, expire_ms);
    append_varint(body, value.size);
    buffer_append_slice(body, value);
}

static void append_items(struct buffer *body, enum effect_kind kind, const struct kv_entry *entry,
                         struct slice text)
{
    bool is_large = kv_entry_large(entry) != NULL;
    append_head(body, kind, kv_entry_key(entry));
    append_varint(body, kv_entry_expire_ms(entry));
    buffer_append_byte(body, (char)(kv_entry_type(entry) | (is_large ? TYPE_IS_LARGE : 0)));
    append_varint(body, text.size);
    buffer_append_slice(body, text);
}

/* The large collection that this one was made of, if all that is to be written is what differs. */
static const struct items_large *origin_of(const struct effects *effects, uint32_t partition,
                                           const struct kv_entry *entry)
{
    const struct kv *kv = effects->keyspace->partitions[partition];
    struct slice key = kv_entry_key(entry);
    uint64_t hash = kv_hash(kv, key);
    const struct kv_entry *old = kv_find(kv, key, hash, /* now_ms= */ 0);
    bool is_gone = find_in(effects, effects->gone, partition, key, hash) != NULL ||
                   is_cleared(effects, partition, key);
    bool is_same_type = old != NULL && kv_entry_type(old) == kv_entry_type(entry);
    return is_same_type && !is_gone && kv_entry_large(entry) != NULL ? kv_entry_large(old) : NULL;
}

/* False, at once: it is too large for the log. */
static bool write_items(struct buffer *body, const struct kv_entry *entry,
                        const struct items_large *origin)
{
    const struct items_large *large = kv_entry_large(entry);
    if (large == NULL) {
        struct kv_scratch scratch;
        append_items(body, EFFECT_ITEMS, entry, kv_entry_value(entry, &scratch));
        return true;
    }
    struct buffer text = { 0 };
    uint64_t rank = 0;
    uint64_t bytes = items_large_bytes(large);
    if (origin != NULL) {
        size_t size_max = bytes < ENTRY_BYTES_MAX ? bytes : ENTRY_BYTES_MAX;
        if (items_change_write(origin, large, size_max, &text)) {
            append_items(body, EFFECT_CHANGE_ITEMS, entry, buffer_slice(&text));
            buffer_free(&text);
            return true;
        }
    }
    bool is_small = bytes <= ENTRY_BYTES_MAX;
    for (uint32_t count = is_small; count > 0 && body->size <= ENTRY_BYTES_MAX; rank += count) {
        text.size = 0;
        count = items_large_write(large, rank, PART_BYTES, &text);
        if (count > 0) {
            append_items(body, rank == 0 ? EFFECT_ITEMS : EFFECT_MORE_ITEMS, entry,
                         buffer_slice(&text));
        }
    }
    buffer_free(&text);
    return is_small;
}

static void write_put(struct effects *effects, uint32_t partition, const struct kv_entry *entry)
{
    if (kv_entry_type(entry) != KV_STRING) {
        bool is_written =
            write_items(body_of(effects, partition), entry, origin_of(effects, partition, entry));
        effects->is_too_large = effects->is_too_large || !is_written;
        return;
    }
    struct kv_scratch scratch;
    bool is_raw = kv_entry_encoding(entry) == KV_ENCODING_RAW;
    effect_append_put(body_of(effects, partition), kv_entry_key(entry),
                      kv_entry_value(entry, &scratch), kv_entry_expire_ms(entry), is_raw);
}

static void write_delete(struct effects *effects, uint32_t partition, const struct kv_entry *entry)
{
    effect_append_delete(body_of(effects, partition), kv_entry_key(entry));
}

typedef void write_fn(struct effects *effects, uint32_t partition, const struct kv_entry *entry);

static void write_all(struct effects *effects, const struct kv *kv, write_fn *write)
{
    enum { STEP = 256 };
    const struct kv_entry *entries[STEP + KV_SCAN_SLACK];
    uint64_t position = 0;
    do {
        uint32_t count = kv_scan(kv, &position, STEP, entries, ARRAY_COUNT(entries));
        for (uint32_t i = 0; i < count; i++) {
            uint32_t partition = keyspace_partition(effects->keyspace, kv_entry_key(entries[i]));
            if (still_counts(effects, partition, entries[i])) {
                write(effects, partition, entries[i]);
            }
        }
    } while (position != 0);
}

void effects_answer(struct effects *effects, uint32_t partition, struct slice resp)
{
    ASSERT(effects->count == 0);
    struct buffer *body = body_of(effects, partition);
    append_head(body, EFFECT_ANSWER, (struct slice){ NULL, 0 });
    append_varint(body, resp.size);
    buffer_append_slice(body, resp);
}

/* With the last part: who gets one finds all that was written. */
static void write_messages(struct effects *effects)
{
    struct buffer *body = effects->count > 0 ? &effects->parts[effects->count - 1].body
                                             : body_of(effects, effects->range.first);
    append_head(body, EFFECT_MESSAGES, (struct slice){ NULL, 0 });
    append_varint(body, effects->messages.size);
    buffer_append_slice(body, buffer_slice(&effects->messages));
}

static bool write_parts(struct effects *effects)
{
    for (uint32_t p = 0; effects->cleared != NULL && p < effects->keyspace->count; p++) {
        if (effects->cleared[p] > 0 && kv_stats(effects->keyspace->partitions[p])->keys > 0) {
            effect_append_clear(body_of(effects, p)); /* before all else */
        }
    }
    if (effects->gone != NULL) {
        write_all(effects, effects->gone, write_delete); /* some come back: puts are behind */
    }
    if (effects->changed != NULL) {
        if (is_too_much(effects)) {
            return false;
        }
        write_all(effects, effects->changed, write_put);
    }
    if (effects->messages.size > 0) {
        write_messages(effects);
    }
    for (uint32_t i = 0; i < effects->count; i++) {
        if (effects->parts[i].body.size > ENTRY_BYTES_MAX) {
            return false;
        }
    }
    return !effects->is_too_large;
}

bool effects_finish(struct effects *effects)
{
    bool is_whole = write_parts(effects);
    forget_keys(effects);
    return is_whole;
}

/* ── applying ────────────────────────────────────────────────────────────────────────────────── */

/* varint size, then that many bytes; the byte after them, or NULL. */
static const char *read_slice(const char *at, const char *end, struct slice *out)
{
    uint64_t size = 0;
    at = varint_read(at, end, &size);
    if (at == NULL || size > (size_t)(end - at)) {
        return NULL;
    }
    *out = (struct slice){ at, size };
    return at + size;
}

static const char *read_expiry(const char *at, const char *end, uint64_t *out)
{
    at = varint_read(at, end, out);
    return at == NULL || *out > EXPIRE_MS_MAX ? NULL : at;
}

static const char *read_items(const char *at, const char *end, struct effect *out)
{
    at = read_expiry(at, end, &out->expire_ms);
    if (at == NULL || at == end) {
        return NULL;
    }
    unsigned type = (unsigned char)*at++;
    out->is_large = (type & TYPE_IS_LARGE) != 0;
    type &= ~(unsigned)TYPE_IS_LARGE;
    at = read_slice(at, end, &out->value);
    out->type = (enum kv_type)type;
    if (out->kind == EFFECT_CHANGE_ITEMS) {
        return type > KV_STRING && type <= KV_TYPE_LAST && out->is_large ? at : NULL;
    }
    bool is_good =
        at != NULL && type > KV_STRING && type <= KV_TYPE_LAST &&
        packed_is_good(out->type, out->value) &&
        (out->is_large || (out->type != KV_STREAM && out->value.size <= ITEMS_SMALL_BYTES_MAX &&
                           out->kind == EFFECT_ITEMS && !packed_has_expiries(out->value)));
    return is_good ? at : NULL;
}

static const char *read_part(const char *at, const char *end, struct effect *out)
{
    uint64_t part = 0;
    if (at == end || !database_is_marked(out->key) || out->key.size != DATABASE_MARK_BYTES) {
        return NULL;
    }
    out->bits = (unsigned char)*at++;
    at = varint_read(at, end, &part);
    out->part = (uint32_t)part;
    return at != NULL && out->bits <= PART_BITS_MAX && part >> out->bits == 0 ? at : NULL;
}

/* One effect of untrusted bytes (at < end); the byte after it, or NULL when malformed. */
static const char *effect_read(const char *at, const char *end, struct effect *out)
{
    *out = (struct effect){ .kind = (enum effect_kind)(unsigned char)*at++ };
    at = read_slice(at, end, &out->key);
    if (at == NULL || out->key.size > KEY_FORM_BYTES_MAX) {
        return NULL;
    }
    switch (out->kind) {
    case EFFECT_PUT:
    case EFFECT_PUT_RAW:
        at = read_expiry(at, end, &out->expire_ms);
        return at == NULL ? NULL : read_slice(at, end, &out->value);
    case EFFECT_EXPIRY:
        return read_expiry(at, end, &out->expire_ms);
    case EFFECT_DELETE:
    case EFFECT_DELETE_VOLATILE:
    case EFFECT_EVICT:
    case EFFECT_EVICT_VOLATILE:
        return at;
    case EFFECT_ITEMS:
    case EFFECT_MORE_ITEMS:
    case EFFECT_CHANGE_ITEMS:
        return read_items(at, end, out);
    case EFFECT_CLEAR:
        return out->key.size == 0 ? at : NULL;
    case EFFECT_CLEAR_DATABASE:
        return read_part(at, end, out);
    case EFFECT_MESSAGES:
        return out->key.size == 0 ? read_slice(at, end, &out->value) : NULL;
    case EFFECT_ANSWER:
        at = read_slice(at, end, &out->value);
        return at != NULL && out->key.size == 0 && out->value.size > 0 &&
                       reply_value_size(out->value) == out->value.size
                   ? at
                   : NULL;
    }
    return NULL; /* an unknown kind is never skipped */
}

static void run_items(struct kv *kv, const struct effect *effect, uint64_t hash, uint64_t version)
{
    if (!effect->is_large) {
        kv_put_packed(kv, effect->key, hash, effect->type, effect->value, effect->expire_ms,
                      version);
        return;
    }
    struct items_large *large = items_large_new(effect->type, kv_heap(kv));
    items_large_read(large, effect->value);
    kv_put_large(kv, effect->key, hash, large, effect->expire_ms, version);
}

/* False: there is no such collection. */
static bool run_more_items(struct kv *kv, const struct effect *effect, uint64_t hash,
                           uint64_t version)
{
    const struct kv_entry *entry = kv_peek(kv, effect->key, hash);
    if (entry == NULL || kv_entry_large(entry) == NULL || kv_entry_type(entry) != effect->type) {
        return false;
    }
    items_large_read(kv_edit_begin(kv, effect->key, hash), effect->value);
    kv_edit_end(kv, effect->key, hash, version);
    return true;
}

static bool run_change(struct kv *kv, const struct effect *effect, uint64_t hash, uint64_t version)
{
    const struct kv_entry *entry = kv_peek(kv, effect->key, hash);
    if (entry == NULL || kv_entry_large(entry) == NULL || kv_entry_type(entry) != effect->type) {
        return false;
    }
    bool has_expiry = kv_entry_expire_ms(entry) == effect->expire_ms;
    bool is_good = items_change_apply(kv_edit_begin(kv, effect->key, hash), effect->value);
    kv_edit_end(kv, effect->key, hash, version);
    return is_good &&
           (has_expiry || kv_set_expiry(kv, effect->key, hash, effect->expire_ms, version));
}

static void run_evict_volatile(struct kv *kv, const struct effect *effect, uint64_t hash)
{
    const struct kv_entry *entry = kv_peek(kv, effect->key, hash);
    if (entry != NULL && kv_entry_expire_ms(entry) != KV_NO_EXPIRY) {
        (void)kv_evict_key(kv, effect->key, hash);
    }
}

static bool effect_run(struct kv *kv, const struct effect *effect, uint64_t version)
{
    uint64_t hash = kv_hash(kv, effect->key);
    switch (effect->kind) {
    case EFFECT_PUT:
        kv_put(kv, effect->key, hash, effect->value, effect->expire_ms, version);
        break;
    case EFFECT_PUT_RAW:
        kv_put_raw(kv, effect->key, hash, effect->value, effect->expire_ms, version);
        break;
    case EFFECT_DELETE:
        (void)kv_delete(kv, effect->key, hash);
        break;
    case EFFECT_EVICT:
        (void)kv_evict_key(kv, effect->key, hash);
        break;
    case EFFECT_DELETE_VOLATILE:
    case EFFECT_EVICT_VOLATILE:
        run_evict_volatile(kv, effect, hash);
        break;
    case EFFECT_EXPIRY:
        (void)kv_set_expiry(kv, effect->key, hash, effect->expire_ms, version);
        break;
    case EFFECT_CLEAR:
        kv_clear(kv);
        break;
    case EFFECT_CLEAR_DATABASE:
        kv_clear_database(kv, database_of(effect->key), effect->part, effect->bits);
        break;
    case EFFECT_ITEMS:
        run_items(kv, effect, hash, version);
        break;
    case EFFECT_MORE_ITEMS:
        return run_more_items(kv, effect, hash, version);
    case EFFECT_CHANGE_ITEMS:
        return run_change(kv, effect, hash, version);
    case EFFECT_MESSAGES:
        kv_report_messages(kv, effect->value);
        break;
    case EFFECT_ANSWER:
        break; /* the session's */
    }
    return true;
}

struct slice effects_read_answer(struct slice body)
{
    struct effect first = { .kind = EFFECT_CLEAR };
    bool is_answer = body.size > 0 && body.data[0] == EFFECT_ANSWER &&
                     effect_read(body.data, body.data + body.size, &first) != NULL;
    return is_answer ? first.value : (struct slice){ 0 };
}

/* No key: that of database 0 which is empty has no mark. */
static bool is_mark_of_0(const struct effect *effect)
{
    return effect->kind == EFFECT_DELETE && effect->key.size == DATABASE_MARK_BYTES &&
           database_is_marked(effect->key) && database_of(effect->key) == 0;
}

bool effects_apply(struct kv *kv, struct slice body, uint64_t version)
{
    const char *at = body.data;
    const char *end = body.data + body.size;
    bool spares_others = false;
    while (at < end) {
        struct effect effect;
        at = effect_read(at, end, &effect);
        if (at != NULL && effect.kind == EFFECT_CLEAR && spares_others) {
            kv_clear_database(kv, 0, 0, 0);
        } else if (at == NULL || !effect_run(kv, &effect, version)) {
            return false;
        }
        spares_others = is_mark_of_0(&effect);
    }
    return true;
}
