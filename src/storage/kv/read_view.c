/*
 * read_view.c — see read_view.h.
 *
 * The before-images lie in an arena, and a tree finds them by key.  So closing a view visits only
 * those that share something with their partition.
 */
#include "storage/kv/read_view.h"

#include "base/arena.h"
#include "base/compare.h"
#include "base/mem.h"
#include "storage/kv/kv_disk_tier.h"
#include "storage/kv/kv_internal.h"
#include "storage/values/items_large_value.h"

/* All views of one owner together may hold as much as this many full ones. */
enum { VIEWS_AT_THEIR_MOST = 4 };

struct before_image {
    /* The key's old entry, or NULL if it had none of the view's type. */
    struct kv_entry *entry;
    /* The partition of a large value or a stub, which is not freed while the image exists. */
    struct kv *kv;
    /* A reference to the file that has a stub's value, or NULL. */
    struct kv_file *file;
    /* The memory of a large value that is not charged yet, because the key still shares it. */
    uint64_t shared_bytes;
    struct before_image *next_sharing;
};

struct read_view {
    struct change_listener listener;
    struct keyspace *keyspace;
    struct read_view_scope scope;
    struct read_view_budget budget;
    bool has_overflowed;
    /* A bit for each partition that has been flushed or replaced. */
    uint64_t lost[PARTITIONS_MAX / 64];

    /* The address of each before-image, by the hash and the name of its key. */
    struct tree images;
    struct tree_heap heap;
    struct arena arena;
    /* The list of the before-images that have a `kv`. */
    struct before_image *sharing;
    /* The memory that the view holds, and how much of it is added to budget.held_bytes. */
    uint64_t bytes, reported_bytes;
    /* The value of memory_beside when the current edit began. */
    uint64_t beside_edit_bytes;
    /* The owned entry that the last lookup has read from disk, or NULL. */
    struct kv_entry *loaded;
};

static struct before_image *image_of(const struct read_view *view, struct slice key, uint64_t hash)
{
    struct tree_item item;
    struct before_image *image = NULL;
    if (UNLIKELY(view->images.root != NULL) && tree_find(&view->images, hash, key, &item) &&
        item.value.size == sizeof(uintptr_t)) {
        slice_copy((void *)&image, item.value);
    }
    return image;
}

static void report_bytes(struct read_view *view)
{
    *view->budget.held_bytes += view->bytes - view->reported_bytes;
    view->reported_bytes = view->bytes;
}

static void forget_loaded(struct read_view *view)
{
    if (UNLIKELY(view->loaded != NULL)) {
        kv_entry_free(view->loaded);
        view->loaded = NULL;
    }
}

static void free_images(struct read_view *view)
{
    forget_loaded(view);
    for (; view->sharing != NULL; view->sharing = view->sharing->next_sharing) {
        kv_entry_free(view->sharing->entry);
        kv_file_unref(view->sharing->file);
        kv_heap(view->sharing->kv)->frozen -= 1;
    }
    tree_free(&view->heap, &view->images);
    (void)tree_reclaim(&view->heap, UINT32_MAX);
    arena_free(&view->arena);
    view->bytes = 0;
    report_bytes(view);
}

/* ── changes ─────────────────────────────────────────────────────────────────────────────────── */

static void keep_entry(struct read_view *view, struct before_image *image,
                       const struct key_change *change)
{
    const struct kv_entry *entry = change->entry;
    bool is_stub = kv_entry_is_stub(entry);
    view->bytes += kv_entry_memory(entry);
    if (!is_stub && (kv_entry_flags(entry) & KV_ENTRY_SHARED) == 0) {
        size_t size = kv_entry_own_bytes(entry);
        image->entry = memcpy(arena_alloc(&view->arena, size), entry, size);
        return;
    }
    image->entry = kv_entry_share(entry);
    image->kv = view->keyspace->partitions[change->partition];
    kv_heap(image->kv)->frozen += 1;
    image->file = is_stub ? kv_tier_file(image->kv) : NULL;
    if (image->file != NULL) {
        image->file->refs += 1;
    }
    image->shared_bytes = kv_entry_memory_with_trees(entry) - kv_entry_memory(entry);
    image->next_sharing = view->sharing;
    view->sharing = image;
}

static bool has_type(const struct read_view *view, const struct kv_entry *entry)
{
    return entry != NULL && kv_entry_type(entry) == view->scope.type;
}

static struct before_image *keep(struct read_view *view, const struct key_change *change)
{
    struct before_image *image = arena_alloc(&view->arena, sizeof(*image));
    *image = (struct before_image){ 0 };
    view->bytes += sizeof(*image);
    if (has_type(view, change->entry)) {
        keep_entry(view, image, change);
    }
    struct slice address = slice_make((void *)&image, sizeof(uintptr_t));
    (void)tree_put(&view->heap, &view->images,
                   &(struct tree_item){ change->hash, change->key, address });
    return image;
}

/* Returns the memory of the partition without that of the large value.  An edit makes it grow by
 * the nodes that the value has copied or dropped, which are those that a before-image keeps. */
static uint64_t memory_beside(const struct items_large *large)
{
    return *large->heap->memory_bytes - items_large_memory(large);
}

/* Charges the part of a large value that the change leaves to its before-image alone. */
static void charge_unshared(struct read_view *view, struct before_image *image,
                            const struct key_change *change)
{
    uint64_t bytes = image->shared_bytes;
    if (change->kind == CHANGE_WRITTEN && change->way == CHANGE_BY_EXPIRY) {
        return;
    }
    if (change->kind == CHANGE_WRITTEN && change->way == CHANGE_BY_EDIT) {
        uint64_t beside = memory_beside(kv_entry_large(change->entry));
        bool has_grown = change->edit != NULL && (int64_t)(beside - view->beside_edit_bytes) > 0;
        bytes = has_grown ? min_u64(bytes, beside - view->beside_edit_bytes) : 0;
        view->beside_edit_bytes = beside;
    }
    image->shared_bytes -= bytes;
    view->bytes += bytes;
}

static bool concerns(const struct read_view *view, const struct key_change *change)
{
    return has_type(view, change->entry) ||
           (!view->scope.ignores_new_keys && change->kind == CHANGE_WRITTEN &&
            change->way == CHANGE_BY_PUT && kv_flags_type(change->plan->flags) == view->scope.type);
}

static void on_change(void *context, const struct key_change *change)
{
    struct read_view *view = context;
    if (change->database != view->scope.database && change->database != CHANGE_ALL_DATABASES) {
        return;
    }
    if (UNLIKELY(change->kind == CHANGE_FLUSHED || change->kind == CHANGE_REPLACED)) {
        view->lost[change->partition / 64] |= UINT64_C(1) << change->partition % 64;
        return;
    }
    if (view->has_overflowed || !concerns(view, change)) {
        return;
    }
    struct before_image *image = image_of(view, change->key, change->hash);
    bool is_after_edit =
        change->kind == CHANGE_WRITTEN && change->way == CHANGE_BY_EDIT && change->edit != NULL;
    if (image == NULL && !is_after_edit &&
        view->scope.covers(view->scope.context, change->key, change->entry)) {
        image = keep(view, change);
    }
    if (image != NULL && image->shared_bytes > 0) {
        charge_unshared(view, image, change);
    }
    report_bytes(view);
    if (view->bytes > view->budget.bytes_max ||
        (image != NULL &&
         *view->budget.held_bytes / VIEWS_AT_THEIR_MOST > view->budget.bytes_max)) {
        view->has_overflowed = true;
        free_images(view);
    }
}

/* ── the view ────────────────────────────────────────────────────────────────────────────────── */

struct read_view *read_view_open(struct keyspace *keyspace, struct read_view_scope scope,
                                 struct read_view_budget budget)
{
    struct read_view *view = mem_alloc(sizeof(*view));
    *view = (struct read_view){
        .listener = { .on_change = on_change, .context = view, .precedes_edits = true },
        .keyspace = keyspace,
        .scope = scope,
        .budget = budget,
        .images.kind = TREE_SORTED,
        .heap.memory_bytes = &view->bytes,
    };
    changes_listen(&keyspace->changes, &view->listener);
    return view;
}

void read_view_close(struct read_view *view)
{
    if (view != NULL) {
        changes_unlisten(&view->keyspace->changes, &view->listener);
        free_images(view);
        mem_free(view);
    }
}

void read_view_ignore_new_keys(struct read_view *view)
{
    view->scope.ignores_new_keys = true;
}

enum read_view_state read_view_state(const struct read_view *view, uint32_t partition)
{
    bool is_lost = (view->lost[partition / 64] >> partition % 64 & 1) != 0;
    return is_lost                ? READ_VIEW_LOST
           : view->has_overflowed ? READ_VIEW_OVERFLOWED
                                  : READ_VIEW_INTACT;
}

bool read_view_has_overflowed(const struct read_view *view)
{
    return view->has_overflowed;
}

bool read_view_has_changed(const struct read_view *view, struct slice key, uint64_t hash)
{
    return image_of(view, key, hash) != NULL;
}

static const struct kv_entry *unless_gone(const struct kv_entry *entry, uint64_t now_ms)
{
    return entry != NULL && kv_entry_check(entry) && !kv_entry_is_gone(entry, now_ms) ? entry
                                                                                      : NULL;
}

const struct kv_entry *read_view_find_head(const struct read_view *view, uint32_t partition,
                                           struct slice key, uint64_t hash, uint64_t now_ms)
{
    const struct before_image *image = image_of(view, key, hash);
    return image != NULL ? unless_gone(image->entry, now_ms)
                         : kv_find_head(view->keyspace->partitions[partition], key, hash, now_ms);
}

const struct kv_entry *read_view_find(struct read_view *view, uint32_t partition, struct slice key,
                                      uint64_t hash, uint64_t now_ms)
{
    const struct before_image *image = image_of(view, key, hash);
    if (image == NULL) {
        return kv_find(view->keyspace->partitions[partition], key, hash, now_ms);
    }
    const struct kv_entry *entry = unless_gone(image->entry, now_ms);
    if (entry == NULL || !kv_entry_is_stub(entry)) {
        return entry;
    }
    forget_loaded(view);
    view->loaded = kv_tier_read(image->kv, image->file, /* cursor= */ NULL, entry, hash);
    return view->loaded;
}
