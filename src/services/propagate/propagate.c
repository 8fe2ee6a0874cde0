/*
 * propagate.c — observes the mutations of a partition, and has each written by its type.
 *
 * The copy follows the partition mutation by mutation, with two exceptions.  A new stream may
 * arrive in several effects, and is written when it is whole.  The libraries are compared once, at
 * the end of the entry.
 */
#include "services/propagate/propagate.h"

#include "base/assert.h"
#include "base/list.h"
#include "base/mem.h"
#include "db/effect.h"
#include "services/catalog/catalog_tables.h"
#include "services/propagate/types.h"
#include "storage/kv/kv_block.h"
#include "storage/kv/kv_observer.h"
#include "storage/kv/kv_seal.h"
#include "storage/values/hunks.h"

enum {
    COMPARED_ITEMS_MAX = 1024, /* in the place of a small collection; more are written whole */
    RECLAIMED_NODES = 64,      /* after an edit: more than a usual one has copied */
    SCAN_STEP = 256,
};

struct propagator {
    struct kv_observer observer;
    struct keyspace *keyspace;
    const struct entry *entry;
    struct kv *kv;
    struct emitter emitter;
    uint64_t flushed;
    uint64_t seals_broken; /* when the entry began */
    bool is_plain;         /* the entry has only taken the fast path, and nothing below is in use */

    uint32_t marked; /* a bit for each database that has got emit_flush_mark */

    bool is_editing;
    struct items_large before; /* the edited collection as it was: shares of its trees */
    struct hunks hunks;        /* of an edited list */

    bool has_new_stream; /* that is yet to be written */
    struct buffer stream_key;

    bool are_libraries_changed;
    struct kv_entry *libraries; /* owned: as they were; NULL: there were none */
};

static struct propagator *propagator_of(struct kv_observer *observer)
{
    return OWNER_OF(observer, struct propagator, observer);
}

static const struct kv_entry *stored(const struct propagator *propagator, struct slice key)
{
    return kv_peek(propagator->kv, key, kv_hash(propagator->kv, key));
}

static void write_new_stream(struct propagator *propagator)
{
    struct emitter *emitter = &propagator->emitter;
    if (propagator->has_new_stream && !emitter->is_lost) {
        const struct kv_entry *entry = stored(propagator, buffer_slice(&propagator->stream_key));
        emit_about(emitter, kv_entry_key(entry), KV_NO_EXPIRY);
        propagate_stream_new(emitter, kv_entry_large(entry));
        emit_expiry(emitter, kv_entry_expiry(entry));
    }
    propagator->has_new_stream = false;
}

/* A key is about to change; `old` is its entry, or NULL.  False: no commands are to be written. */
static bool turn_to(struct propagator *propagator, struct slice key, const struct kv_entry *old)
{
    struct emitter *emitter = &propagator->emitter;
    char room[CATALOG_KEY_BYTES];
    bool is_hidden = database_is_catalog(key);
    if (is_hidden && (propagator->are_libraries_changed ||
                      !slice_equal(key, database_catalog_key(room, CATALOG_LIBRARIES)))) {
        return false;
    }
    propagator->is_plain = false;
    write_new_stream(propagator);
    if (emitter->is_lost || (old != NULL && kv_entry_flaw(old) != 0)) {
        emitter->is_lost = true;
        return false;
    }
    if (is_hidden) {
        propagator->are_libraries_changed = true;
        propagator->libraries = old != NULL ? kv_entry_share(old) : NULL;
        return false;
    }
    emit_about(emitter, key, old != NULL ? kv_entry_expiry(old) : KV_NO_EXPIRY);
    return true;
}

/* Uses up propagator->hunks. */
static void write_list(struct propagator *propagator, const struct items *before,
                       const struct items *after)
{
    const uint64_t unique[] = { propagator->entry->stamp, propagator->entry->index };
    uint64_t nonce = kv_hash(propagator->kv, slice_make(unique, sizeof(unique)));
    hunks_finish(&propagator->hunks, before, after);
    propagate_list_changed(&propagator->emitter, before, after, &propagator->hunks, nonce);
    hunks_deinit(&propagator->hunks);
}

/* ── values that are put ─────────────────────────────────────────────────────────────────────── */

/* A small collection is put anew with each change.  False: the two are not worth comparing. */
static bool write_difference(struct propagator *propagator, const struct kv_entry *old,
                             const struct items *after)
{
    if (kv_entry_type(old) != after->type || after->type == KV_STREAM) {
        return false;
    }
    struct items before;
    items_of(&before, old);
    if (items_count(&before) > ITEMS_SMALL_MAX || items_count(after) > COMPARED_ITEMS_MAX) {
        return false;
    }
    if (after->type == KV_LIST) {
        hunks_init(&propagator->hunks, /* is_observed= */ false);
        write_list(propagator, &before, after);
    } else {
        propagate_members_replaced(&propagator->emitter, &before, after,
                                   propagator->entry->time_ms);
    }
    return true;
}

static void put_collection(struct propagator *propagator, const struct kv_entry *old,
                           const struct kv_entry_plan *plan, enum kv_type type)
{
    struct emitter *emitter = &propagator->emitter;
    struct items after;
    items_init(&after, type, /* heap= */ NULL);
    after.text = plan->text;
    after.large = plan->shared != NULL ? OWNER_OF(plan->shared, struct items_large, shared) : NULL;
    if (old != NULL && write_difference(propagator, old, &after)) {
        return;
    }
    if (old != NULL) {
        emit_delete(emitter);
    }
    switch (type) {
    case KV_STREAM:
        propagator->has_new_stream = true;
        propagator->stream_key.size = 0;
        buffer_append_slice(&propagator->stream_key, plan->key);
        break;
    case KV_LIST:
        (void)emit_has_room(emitter, items_bytes(&after));
        propagate_list_new(emitter, &after);
        break;
    case KV_SET:
    case KV_ZSET:
    case KV_HASH:
        (void)emit_has_room(emitter, items_bytes(&after));
        propagate_members_new(emitter, &after);
        break;
    case KV_STRING:
        UNREACHABLE();
    }
}

static __attribute__((noinline)) void
put_any(struct propagator *propagator, const struct kv_entry *old, const struct kv_entry_plan *plan)
{
    struct emitter *emitter = &propagator->emitter;
    enum kv_type type = (enum kv_type)((plan->flags & KV_ENTRY_TYPE) >> KV_ENTRY_TYPE_SHIFT);
    if (!turn_to(propagator, plan->key, old)) {
        return;
    }
    if (old != NULL && kv_entry_is_gone(old, propagator->entry->time_ms)) {
        emit_delete(emitter);
        old = NULL;
    }
    if (type == KV_STRING) {
        struct slice value = plan->shared == NULL
                                 ? plan->text
                                 : kv_block_text(OWNER_OF(plan->shared, struct kv_block, shared));
        propagate_string(emitter, old != NULL && kv_entry_type(old) == KV_STRING ? old : NULL,
                         value, plan->expire_ms);
    } else {
        put_collection(propagator, old, plan, type);
    }
    if (!propagator->has_new_stream) {
        emit_expiry(emitter, plan->expire_ms);
    }
}

static void on_put(struct kv_observer *observer, const struct kv_entry *old,
                   const struct kv_entry_plan *plan)
{
    struct propagator *propagator = propagator_of(observer);
    unsigned flags = plan->flags | (old != NULL ? kv_entry_flags(old) : 0);
    if (LIKELY((flags & (KV_ENTRY_TYPE | KV_ENTRY_EXPIRES | KV_ENTRY_SHARED)) == 0 &&
               propagator->is_plain && !database_is_marked(plan->key))) {
        emit_plain_set(&propagator->emitter, plan->key, plan->text);
    } else {
        put_any(propagator, old, plan);
    }
}

/* ── values that change in place ─────────────────────────────────────────────────────────────── */

static void on_write(struct kv_observer *observer, struct slice key, const struct kv_entry *from,
                     size_t offset, struct slice part)
{
    struct propagator *propagator = propagator_of(observer);
    const struct kv_entry *old = from != NULL ? from : stored(propagator, key);
    if (!turn_to(propagator, key, old)) {
        return;
    }
    if (old != from) { /* it has expired */
        emit_delete(&propagator->emitter);
    }
    propagate_string_part(&propagator->emitter, from, offset, part);
}

static void on_expiry(struct kv_observer *observer, const struct kv_entry *entry,
                      uint64_t expire_ms)
{
    struct propagator *propagator = propagator_of(observer);
    if (turn_to(propagator, kv_entry_key(entry), entry)) {
        emit_expiry(&propagator->emitter, expire_ms);
    }
}

static void on_edit(struct kv_observer *observer, const struct kv_entry *entry)
{
    struct propagator *propagator = propagator_of(observer);
    struct slice key = kv_entry_key(entry);
    if ((propagator->has_new_stream && slice_equal(key, buffer_slice(&propagator->stream_key))) ||
        !turn_to(propagator, key, entry)) {
        return;
    }
    const struct items_large *large = kv_entry_large(entry);
    propagator->is_editing = true;
    propagator->before = (struct items_large){
        .type = large->type,
        .heap = kv_heap(propagator->kv),
        .ranked = tree_share(&large->ranked),
    };
    if (large->type == KV_LIST) {
        hunks_init(&propagator->hunks, /* is_observed= */ true);
        propagator->before.heap->observer = &propagator->hunks.observer;
    } else if (large->type != KV_ZSET) {
        propagator->before.members = tree_share(&large->members);
    }
}

static void write_edit(struct propagator *propagator, const struct kv_entry *entry)
{
    struct emitter *emitter = &propagator->emitter;
    struct items before;
    struct items after;
    items_of(&after, entry);
    items_init(&before, after.type, /* heap= */ NULL);
    before.large = &propagator->before;
    emit_about(emitter, kv_entry_key(entry), after.expire_ms);
    if (after.type == KV_LIST) {
        write_list(propagator, &before, &after);
    } else if (after.type == KV_STREAM) {
        propagate_stream_edited(
            emitter, before.large, after.large,
            feature_is_on(propagator->entry->cluster_version, FEATURE_XNACK_CHANGES));
    } else {
        propagate_members_edited(emitter, before.large, after.large, propagator->entry->time_ms);
    }
    emit_expiry(emitter, after.expire_ms);
}

static void on_edited(struct kv_observer *observer, const struct kv_entry *entry)
{
    struct propagator *propagator = propagator_of(observer);
    struct items_large *before = &propagator->before;
    if (!propagator->is_editing) {
        return;
    }
    propagator->is_editing = false;
    before->heap->observer = NULL;
    /* The key of an empty collection is removed next. */
    if (items_large_count(kv_entry_large(entry)) > 0 && seals_broken == propagator->seals_broken) {
        write_edit(propagator, entry);
    }
    hunks_deinit(&propagator->hunks);
    tree_free(before->heap, &before->ranked);
    tree_free(before->heap, &before->members);
    (void)tree_reclaim(before->heap, RECLAIMED_NODES);
}

static void on_spoil(struct kv_observer *observer)
{
    propagator_of(observer)->emitter.is_lost = true;
}

/* ── keys that go ────────────────────────────────────────────────────────────────────────────── */

static void on_remove(struct kv_observer *observer, const struct kv_entry *entry,
                      enum change_kind why)
{
    struct propagator *propagator = propagator_of(observer);
    if ((why != CHANGE_FLUSHED || propagator->flushed == 0) &&
        turn_to(propagator, kv_entry_key(entry), entry)) {
        uint32_t bit = 1u << propagator->emitter.database;
        if (why == CHANGE_FLUSHED && (propagator->marked & bit) == 0 &&
            feature_is_on(propagator->entry->cluster_version, FEATURE_MARKED_FLUSHES)) {
            propagator->marked |= bit;
            emit_flush_mark(&propagator->emitter);
        }
        emit_delete(&propagator->emitter);
    }
}

static void on_flush(struct kv_observer *observer, uint32_t database)
{
    struct propagator *propagator = propagator_of(observer);
    const struct entry *entry = propagator->entry;
    write_new_stream(propagator);
    if (entry->kind == ENTRY_EFFECT && !effects_are_partial(entry->body)) {
        /* An overlay logs its clears first.  Other commands could not be moved after the flush. */
        propagator->emitter.is_lost |= propagator->emitter.count > 0;
        propagator->flushed |=
            database == CHANGE_ALL_DATABASES ? PROPAGATE_ALL_DATABASES : UINT64_C(1) << database;
    }
}

static void on_empty(struct kv_observer *observer)
{
    struct propagator *propagator = propagator_of(observer);
    const struct kv_entry *entries[SCAN_STEP + KV_SCAN_SLACK];
    uint64_t position = 0;
    bool has_more = propagator->flushed == 0;
    while (has_more && !propagator->emitter.is_lost) {
        uint32_t count =
            kv_scan(propagator->kv, &position, SCAN_STEP, entries, ARRAY_COUNT(entries));
        for (uint32_t i = 0; i < count; i++) {
            if (!database_is_catalog(kv_entry_key(entries[i]))) {
                on_remove(observer, entries[i], CHANGE_FLUSHED);
            }
        }
        has_more = position != 0;
    }
}

/* ── an entry ────────────────────────────────────────────────────────────────────────────────── */

struct propagator *propagator_new(struct keyspace *keyspace)
{
    struct propagator *propagator = mem_zalloc(sizeof(*propagator));
    propagator->observer = (struct kv_observer){
        .on_put = on_put,
        .on_write = on_write,
        .on_expiry = on_expiry,
        .on_edit = on_edit,
        .on_edited = on_edited,
        .on_remove = on_remove,
        .on_flush = on_flush,
        .on_empty = on_empty,
        .on_spoil = on_spoil,
    };
    propagator->keyspace = keyspace;
    propagator->is_plain = true;
    (void)buffer_reserve(&propagator->stream_key, 1); /* the empty key has an address, too */
    return propagator;
}

void propagator_free(struct propagator *propagator)
{
    if (propagator != NULL) {
        buffer_free(&propagator->stream_key);
        mem_free(propagator);
    }
}

void propagate_begin(struct propagator *propagator, const struct entry *entry, struct buffer *out,
                     size_t bytes_max)
{
    propagator->entry = entry;
    propagator->kv = propagator->keyspace->partitions[entry->group];
    propagator->flushed = 0;
    propagator->seals_broken = seals_broken;
    propagator->emitter.out = out;
    propagator->emitter.size_max = out->size + bytes_max;
    propagator->emitter.count = 0;
    propagator->emitter.is_lost = false;
    kv_observe(propagator->kv, &propagator->observer);
}

static __attribute__((noinline)) void write_rest(struct propagator *propagator)
{
    struct emitter *emitter = &propagator->emitter;
    write_new_stream(propagator);
    if (propagator->are_libraries_changed && !emitter->is_lost) {
        char room[CATALOG_KEY_BYTES];
        propagate_libraries(emitter, propagator->libraries,
                            stored(propagator, database_catalog_key(room, CATALOG_LIBRARIES)));
    }
    if (propagator->libraries != NULL) {
        kv_entry_free(propagator->libraries);
    }
    propagator->libraries = NULL;
    propagator->are_libraries_changed = false;
    propagator->marked = 0;
    emit_select(emitter, 0);
    emit_close(emitter);
    propagator->is_plain = true;
}

struct propagated propagate_end(struct propagator *propagator)
{
    kv_observe(propagator->kv, NULL);
    if (!propagator->is_plain) {
        write_rest(propagator);
    }
    return (struct propagated){
        .count = propagator->emitter.count,
        .flushed = propagator->flushed,
        .is_lost = propagator->emitter.is_lost || seals_broken != propagator->seals_broken,
    };
}
