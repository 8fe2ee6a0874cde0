/*
 * kv_view.c — views: the contents as of one moment, walked in hash order while writes go on.
 *
 * A view reads its base table (the live one, or the detached one after kv_clear) and beside it a
 * table of its own with what has changed since: for each key changed before the view came by, the
 * entry as it was, or a tombstone when there was none.  kv_view_next merges the two walks in
 * (hash, key) order; where both have the key, the kept one counts.
 *
 * A key needs keeping when the view reads the live table, has not passed the key's hash, and has
 * not kept that key already.  The old entry itself moves into the first view that needs it; other
 * views get copies (which share big values).  What the view has passed is given back.
 *
 * With a tier (kv_disk_tier.h) a view holds the file that the kv had when it began, and reads its
 * stubs from there in sequence.  Of a value that this file has it keeps only a stub.  The values
 * that were unsaved then are in the first file that is begun later, unless they have changed
 * before.  A view may hold that file too, so that they can leave memory.  A stub's version tells
 * its file.
 *
 * Entries that were flushed before the view began (kv_flush.h) are swept before it shows any.
 * Those that are flushed later stay visible to it, and are kept when they are swept.
 *
 * At its end a view must have shown what the sums of digests (kv_digest.h) say was written.  If
 * not, that counts as a broken seal: so a snapshot fails rather than lack a key.
 */
#include "base/assert.h"
#include "base/compare.h"
#include "base/limits.h"
#include "base/mem.h"
#include "storage/kv/kv_cold_value_stub.h"
#include "storage/kv/kv_internal.h"

enum { TRIM_INTERVAL = 64 };                        /* entries between two rounds of giving back */
enum { READ_NODES_MAX = 4 * COLD_VALUE_ITEMS_MAX }; /* of a value that was read for a view */
enum { SWEEP_BATCH = 2048 };                        /* entries that kv_view_sweep looks at */

struct view_file {
    /* The view has a reference to it; NULL: there is none. */
    struct kv_file *file;
    /* This was the tier's saved_below when the view took the file. */
    uint64_t saved_below;
    /* The view owns it; it is NULL until a stub of this file comes. */
    struct kv_cursor *cursor;
};

struct kv_view {
    struct kv *kv;
    struct kv_view *next;  /* of the same kv */
    struct kv_table *base; /* the kv's live table, or a detached one that counts us */
    struct kv_table kept;  /* entries as they were; owned */
    uint64_t kept_bytes;   /* of the entries in `kept` */
    uint64_t hash;         /* entries below it have been passed ... */
    uint64_t at;           /* ... and so many of those with this hash */
    uint64_t trimmed;      /* kept entries with a lower hash have been given back */
    uint32_t steps;        /* since the last trimming */
    bool is_done;          /* passed everything */
    bool is_seated;        /* the walks below stand right behind (hash, at) ... */
    uint64_t changes;      /* ... as long as kv->changes is still this */
    uint64_t begun;        /* kv->changes at the beginning */
    struct kv_walk base_walk;
    struct kv_walk kept_walk;
    struct kv_entry *part; /* owned: a copy of the collection that is read in parts, or NULL */
    uint64_t part_rank;    /* of the item that comes next */
    uint64_t unseen[KV_DIGESTS]; /* the sums at the beginning, less what was shown */
    uint64_t *held; /* owned: the sums at the beginning; NULL: it is not to be rewound */

    struct view_file first, later;
    /* These are as the tier had them at the beginning. */
    uint64_t unsaved_bytes, newest;
    struct kv_entry *read; /* owned: the value of the last stub; or NULL */
};

static bool view_needs(const struct kv_view *view, struct slice key, uint64_t hash);
static void view_keep(struct kv_view *view, uint64_t hash, struct kv_entry *entry);
static struct kv_entry *tombstone_new(struct slice key);

static void view_seat(struct kv_view *view);
static int view_compare(const struct kv_walk_item *base, const struct kv_walk_item *kept);
static bool view_merge(struct kv_view *view, struct kv_walk_item *out_item);
static void view_trim(struct kv_view *view);

static struct view_file file_take(const struct kv_tier *tier)
{
    if (tier->file != NULL) {
        tier->file->refs += 1;
    }
    return (struct view_file){ .file = tier->file, .saved_below = tier->saved_below };
}

static void file_release(const struct view_file *held)
{
    if (held->cursor != NULL) {
        held->file->ops->cursor_free(held->cursor);
    }
    kv_file_unref(held->file);
}

static struct view_file *file_of(struct kv_view *view, const struct kv_entry *stub)
{
    return view->later.file != NULL && kv_entry_version(stub) >= view->first.saved_below
               ? &view->later
               : &view->first;
}

/* The entry has not changed since the view began. */
static bool files_have(const struct kv_view *view, const struct kv_entry *entry)
{
    return kv_entry_version(entry) < max_u64(view->first.saved_below, view->later.saved_below);
}

struct kv_view *kv_view_begin(struct kv *kv)
{
    ASSERT(kv->views_count < KV_VIEWS_MAX);
    struct kv_view *view = mem_zalloc(sizeof(*view));
    view->kv = kv;
    view->base = &kv->table;
    view->begun = kv->changes;
    memcpy(view->unseen, kv->digests, sizeof(view->unseen));
    kv_table_init(&view->kept, kv->table.seed, &kv->stats.memory_bytes);
    kv_walk_begin(&view->base_walk, view->base, 0);
    kv_walk_begin(&view->kept_walk, &view->kept, 0);
    view->next = kv->views;
    kv->views = view;
    kv->views_count++;
    kv->stats.memory_bytes += sizeof(*view);
    if (kv->tier != NULL) {
        view->first = file_take(kv->tier);
        view->newest = kv->tier->newest;
        view->unsaved_bytes = kv->tier->stats.unsaved_bytes;
    }
    return view;
}

static void view_forget_read(struct kv_view *view)
{
    if (UNLIKELY(view->read != NULL)) {
        kv_entry_free(view->read);
        view->read = NULL;
        (void)tree_reclaim(&view->kv->heap, READ_NODES_MAX);
    }
}

bool kv_view_sweep(struct kv_view *view)
{
    return kv_sweep_until(view->kv, view->begun, &(uint32_t){ SWEEP_BATCH });
}

static void view_sweep_all(struct kv_view *view)
{
    while (UNLIKELY(view->kv->table.has_flushed) && !kv_view_sweep(view)) {
    }
}

void kv_views_sweep(struct kv *kv)
{
    for (struct kv_view *view = kv->views; view != NULL; view = view->next) {
        view_sweep_all(view);
    }
}

bool kv_view_is_ready(struct kv_view *view)
{
    if (LIKELY(view->first.file == NULL && view->later.file == NULL) || view->is_done ||
        view->part != NULL || kv_is_sweeping(view->kv, view->begun)) {
        return true;
    }
    if (!view->is_seated || view->changes != view->kv->changes) {
        view_seat(view);
    }
    for (struct kv_walk_item passed;; (void)view_merge(view, &passed)) {
        const struct kv_walk_item *base = kv_walk_peek(&view->base_walk);
        const struct kv_walk_item *kept = kv_walk_peek(&view->kept_walk);
        const struct kv_walk_item *next = view_compare(base, kept) < 0 ? base : kept;
        if (next == NULL || !kv_entry_is_tombstone(next->entry)) {
            struct view_file *from =
                next != NULL && kv_entry_is_stub(next->entry) ? file_of(view, next->entry) : NULL;
            return from == NULL ||
                   from->file->ops->read_ahead(from->file, &from->cursor, next->hash);
        }
    }
}

static void view_check_sums(const struct kv_view *view)
{
    for (uint32_t range = 0; range < KV_DIGESTS; range++) {
        if (UNLIKELY(view->unseen[range] != 0)) {
            view->kv->spoiled |= UINT64_C(1) << range;
            seals_broken += 1;
        }
    }
}

const struct kv_entry *kv_view_next(struct kv_view *view)
{
    if (view->is_done) {
        return NULL;
    }
    view_sweep_all(view);
    if (!view->is_seated || view->changes != view->kv->changes) {
        view_seat(view);
    }
    view_forget_read(view);
    struct kv_walk_item item;
    bool is_hit;
    do {
        is_hit = view_merge(view, &item);
    } while (is_hit && kv_entry_is_tombstone(item.entry));
    if (is_hit && kv_entry_is_stub(item.entry)) {
        const struct view_file *from = file_of(view, item.entry);
        item.entry = view->read =
            kv_tier_read(view->kv, from->file, from->cursor, item.entry, item.hash);
        view->is_done = view->read == NULL;
        if (view->is_done) {
            return NULL;
        }
    }
    if (is_hit) {
        view->unseen[item.hash >> (64 - KV_DIGEST_BITS)] -= kv_entry_digest(item.entry, item.hash);
    } else {
        view_check_sums(view);
    }
    view->is_done = !is_hit;
    view->steps += 1;
    if (view->is_done || view->steps >= TRIM_INTERVAL) {
        view_trim(view);
    }
    return is_hit ? item.entry : NULL;
}

void kv_view_hold(struct kv_view *view)
{
    ASSERT(view->held == NULL && !view->is_seated);
    view->held = memcpy(mem_alloc(sizeof(view->unseen)), view->unseen, sizeof(view->unseen));
}

bool kv_view_rewind(struct kv_view *view)
{
    if (view->held == NULL) {
        return false;
    }
    memcpy(view->unseen, view->held, sizeof(view->unseen));
    mem_free(view->held);
    view->held = NULL;
    view->hash = view->at = 0;
    view->is_done = view->is_seated = false;
    return true;
}

void kv_view_part_begin(struct kv_view *view, const struct kv_entry *entry)
{
    ASSERT(view->part == NULL);
    view->part = kv_entry_share(entry);
    view->part_rank = 0;
}

const struct kv_entry *kv_view_part(struct kv_view *view, uint64_t **out_rank)
{
    *out_rank = &view->part_rank;
    return view->part;
}

void kv_view_part_end(struct kv_view *view)
{
    if (view->part != NULL) {
        kv_entry_free(view->part);
        view->part = NULL;
    }
}

uint64_t kv_view_kept_bytes(const struct kv_view *view)
{
    return view->kept_bytes;
}

void kv_view_end(struct kv_view *view)
{
    struct kv *kv = view->kv;
    struct kv_view **link = &kv->views;
    kv_view_part_end(view);
    view_forget_read(view);
    file_release(&view->first);
    file_release(&view->later);
    while (*link != view) {
        ASSERT(*link != NULL);
        link = &(*link)->next;
    }
    *link = view->next;
    kv->views_count--;
    if (view->base != &kv->table) {
        view->base->refs--;
        if (view->base->refs == 0) {
            kv_table_detach(kv, view->base);
        }
    }
    if (view->kept.count > 0) {
        struct kv_table *table = mem_alloc(sizeof(*table));
        *table = view->kept;
        kv->stats.memory_bytes += sizeof(*table);
        kv_table_detach(kv, table);
    } else {
        kv_table_deinit(&view->kept);
    }
    mem_free(view->held);
    kv_walk_end(&view->base_walk);
    kv_walk_end(&view->kept_walk);
    kv->stats.memory_bytes -= sizeof(*view);
    mem_free_sized(view, sizeof(*view));
}

uint32_t kv_views_count(const struct kv *kv)
{
    return kv->views_count;
}

void kv_view_spoil(struct kv_view *view, struct slice key)
{
    kv_spoil(view->kv, kv_hash(view->kv, key));
}

/* ── keeping ─────────────────────────────────────────────────────────────────────────────────── */

/* NULL: the view needs the entry itself. */
static struct kv_entry *stub_for(const struct kv_view *view, const struct kv_entry *entry)
{
    bool is_in_file = UNLIKELY(files_have(view, entry)) && kv_entry_flaw(entry) == 0 &&
                      kv_entry_is_movable(entry);
    return is_in_file ? kv_stub_new(entry) : NULL;
}

/* Lets the view keep the key as it is.  Returns true if some view has now taken `old` itself. */
static bool view_keep_old(struct kv_view *view, struct slice key, uint64_t hash,
                          struct kv_entry *old, bool is_taken)
{
    if (!view_needs(view, key, hash)) {
        return is_taken;
    }
    struct kv_entry *entry = old == NULL ? tombstone_new(key) : stub_for(view, old);
    if (entry == NULL) {
        entry = is_taken ? kv_entry_share(old) : old;
        is_taken = true;
    }
    view_keep(view, hash, entry);
    return is_taken;
}

bool kv_views_keep(struct kv *kv, struct slice key, uint64_t hash, struct kv_entry *old)
{
    bool is_taken = false;
    for (struct kv_view *view = kv->views; view != NULL; view = view->next) {
        is_taken = view_keep_old(view, key, hash, old, is_taken);
    }
    return is_taken;
}

/* A stub may stand for a flushed value, since a file that lacks it is written after the sweep. */
bool kv_views_keep_flushed(struct kv *kv, uint64_t hash, struct kv_entry *entry,
                           uint64_t flushed_at)
{
    bool is_taken = false;
    for (struct kv_view *view = kv->views; view != NULL; view = view->next) {
        if (view->begun >= flushed_at) {
            uint64_t digest = kv_entry_digest(entry, hash), range = hash >> (64 - KV_DIGEST_BITS);
            view->unseen[range] -= digest;
            if (view->held != NULL) {
                view->held[range] -= digest;
            }
        } else {
            is_taken = view_keep_old(view, kv_entry_key_slice(entry), hash, entry, is_taken);
        }
    }
    return is_taken;
}

bool kv_views_can_read(const struct kv *kv, const struct kv_entry *entry, uint64_t hash)
{
    for (const struct kv_view *view = kv->views; view != NULL; view = view->next) {
        if (!files_have(view, entry) && view_needs(view, kv_entry_key_slice(entry), hash)) {
            return false;
        }
    }
    return true;
}

static bool view_wants_file(const struct kv_view *view)
{
    /* After a repair the first file has stubs of any version, so file_of could not tell. */
    bool is_mended = view->first.file != NULL && view->first.saved_below == 0;
    bool lacks_values = view->first.file == NULL || view->unsaved_bytes > 0;
    return lacks_values && view->later.file == NULL && view->base == &view->kv->table &&
           view->kv->tier->saved_below > view->newest && !is_mended;
}

void kv_views_take_file(struct kv *kv)
{
    for (struct kv_view *view = kv->views; view != NULL; view = view->next) {
        if (view_wants_file(view)) {
            view->later = file_take(kv->tier);
        }
    }
}

/* Keys are spread evenly over the hashes.  What a view keeps is counted by itself. */
uint64_t kv_tier_held_bytes(const struct kv *kv)
{
    uint64_t most = 0;
    for (const struct kv_view *view = kv->views; view != NULL; view = view->next) {
        uint64_t ahead = view->held != NULL ? UINT64_MAX : view->is_done ? 0 : ~view->hash;
        uint64_t bytes = (uint64_t)((unsigned __int128)view->unsaved_bytes * ahead >> 64);
        if (view->first.file != kv->tier->file && view->later.file == NULL &&
            view->base == &kv->table && bytes > most + view->kept_bytes) {
            most = bytes - view->kept_bytes;
        }
    }
    return most;
}

static bool view_needs(const struct kv_view *view, struct slice key, uint64_t hash)
{
    return view->base == &view->kv->table &&
           (view->held != NULL || (!view->is_done && hash >= view->hash)) &&
           kv_table_find(&view->kept, key, hash).bucket == NULL;
}

/* One long string that is written all the time must not end every view. */
static uint64_t kept_size(const struct kv_entry *entry)
{
    size_t size = kv_entry_memory(entry);
    return size < 2 * VALUE_BYTES_MAX ? size : 2 * VALUE_BYTES_MAX;
}

static void view_keep(struct kv_view *view, uint64_t hash, struct kv_entry *entry)
{
    kv_table_insert(&view->kept, hash, entry);
    view->kept_bytes += kept_size(entry);
    kv_count_entry(view->kv, kv_entry_memory(entry));
}

static struct kv_entry *tombstone_new(struct slice key)
{
    struct kv_entry_plan plan;
    struct slice nothing = { NULL, 0 };
    kv_entry_plan(&plan, key, nothing, KV_NO_EXPIRY, /* version= */ 0, KV_ENTRY_TOMBSTONE);
    return kv_entry_new(&plan);
}

uint32_t kv_views_move(struct kv *kv, struct kv_table *table)
{
    uint32_t moved = 0;
    for (struct kv_view *view = kv->views; view != NULL; view = view->next) {
        if (view->base == &kv->table) {
            view->base = table;
            moved += 1;
        }
    }
    return moved;
}

/* ── walking ─────────────────────────────────────────────────────────────────────────────────── */

/* Puts both walks where the view stands.  Among entries of one hash the view counts: what it shows
 * of that hash is fixed, so the n-th of them stays the n-th. */
static void view_seat(struct kv_view *view)
{
    kv_walk_seek(&view->base_walk, view->base, view->hash);
    kv_walk_seek(&view->kept_walk, &view->kept, view->hash);
    view->is_seated = true;
    view->changes = view->kv->changes;
    uint64_t passed = view->at;
    view->at = 0;
    while (view->at < passed) {
        struct kv_walk_item item;
        bool is_hit = view_merge(view, &item);
        ASSERT(is_hit);
        ASSERT(item.hash == view->hash);
    }
}

/* < 0: the base comes first.  Either may be NULL, and is last then. */
static int view_compare(const struct kv_walk_item *base, const struct kv_walk_item *kept)
{
    if (base == NULL || kept == NULL) {
        return base == NULL ? 1 : -1;
    }
    int order = (base->hash > kept->hash) - (base->hash < kept->hash);
    return order != 0 ? order : kv_entry_key_compare(base->entry, kept->entry);
}

/* The next entry of the two walks, tombstones included; moves the view behind it. */
static bool view_merge(struct kv_view *view, struct kv_walk_item *out_item)
{
    const struct kv_walk_item *base = kv_walk_peek(&view->base_walk);
    const struct kv_walk_item *kept = kv_walk_peek(&view->kept_walk);
    if (base == NULL && kept == NULL) {
        return false;
    }
    int order = view_compare(base, kept);
    *out_item = order < 0 ? *base : *kept;
    if (order <= 0) {
        kv_walk_advance(&view->base_walk);
    }
    if (order >= 0) {
        kv_walk_advance(&view->kept_walk);
    }
    if (out_item->hash != view->hash) {
        view->hash = out_item->hash;
        view->at = 0;
    }
    view->at += !kv_entry_is_tombstone(out_item->entry);
    return true;
}

/* Gives back what was kept below the hash where the view stands.  The walks in hand do not mind:
 * they are past it, and where they go on does not depend on the table's shape. */
static void view_trim(struct kv_view *view)
{
    view->steps = 0;
    if (view->kept.count == 0 || view->held != NULL) {
        return;
    }
    struct kv_walk walk;
    kv_walk_begin(&walk, &view->kept, view->trimmed);
    const struct kv_walk_item *item = kv_walk_peek(&walk);
    while (item != NULL && item->hash < view->hash) {
        struct kv_entry *entry = item->entry;
        struct kv_place place = kv_table_find(&view->kept, kv_entry_key_slice(entry), item->hash);
        kv_table_remove(&view->kept, place, item->hash);
        view->kept_bytes -= kept_size(entry);
        kv_count_entry(view->kv, -kv_entry_memory(entry));
        kv_entry_free(entry);
        kv_walk_advance(&walk);
        item = kv_walk_peek(&walk);
    }
    view->trimmed = view->hash;
    kv_walk_end(&walk);
}
