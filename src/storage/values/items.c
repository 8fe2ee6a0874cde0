/*
 * items.c — see items.h.
 *
 * A small collection is edited as packed text in `room`, which is stored in the entry at the end.
 * An item that no longer fits converts the collection to trees.
 */
#include "storage/values/items.h"

#include "base/assert.h"
#include "base/large_value_thresholds.h"
#include "storage/values/hash_field_expiry.h"
#include "storage/values/items_large_value.h"
#include "storage/values/packed_encoding.h"
#include "storage/values/zset_lazy_range_delete.h"

#include <stddef.h>

void items_init(struct items *items, enum kv_type type, struct tree_heap *heap)
{
    memset(items, 0, offsetof(struct items, room));
    items->type = type;
    items->heap = heap;
}

void items_of(struct items *items, const struct kv_entry *entry)
{
    ASSERT(kv_entry_type(entry) != KV_STRING);
    items_init(items, kv_entry_type(entry), NULL);
    items->large = kv_entry_large(entry);
    items->expire_ms = kv_entry_expire_ms(entry);
    if (items->large == NULL) {
        struct kv_scratch scratch;
        items->text = kv_entry_value(entry, &scratch);
    }
}

void items_take_text(struct items *items, struct slice text)
{
    ASSERT(text.size > 0 && text.size <= ITEMS_SMALL_BYTES_MAX);
    memcpy(items->room, text.data, text.size);
    items->text = slice_make(items->room, text.size);
}

void items_drop(struct items *items)
{
    if (items->large != NULL) {
        items_large_unref(items->large);
        items->large = NULL;
    }
}

/* ── small collections ───────────────────────────────────────────────────────────────────────── */

/* The position of an item within a small collection's packed text. */
struct spot {
    /* The item's bytes are [at, end).  If the two are equal, this is an insertion point or the end
     * of the text. */
    const char *at, *end;
    uint32_t rank;
    struct item item;
};

static struct spot small_begin(const struct items *items)
{
    const char *first = items->text.size == 0 ? items->text.data : items->text.data + 1;
    return (struct spot){ .at = first, .end = first };
}

/* Advances `spot` to the next item of a small collection.  Returns false if there is none. */
static bool small_next(const struct items *items, struct spot *spot)
{
    spot->rank += spot->end != spot->at;
    spot->at = spot->end;
    if (spot->rank == packed_count(items->text)) {
        return false;
    }
    spot->end = packed_read(items->type, spot->at, &spot->item);
    return true;
}

/* Returns the position after the last item of a small collection. */
static struct spot small_end(const struct items *items)
{
    const char *end = items->text.size == 0 ? NULL : items->text.data + items->text.size;
    return (struct spot){ .at = end, .end = end, .rank = packed_count(items->text) };
}

static bool small_find(const struct items *items, struct slice member, struct spot *out_spot)
{
    *out_spot = small_end(items);
    const char *at = packed_find(items->type, items->text, member, &out_spot->rank);
    if (at != NULL) {
        out_spot->at = at;
        out_spot->end = packed_read(items->type, at, &out_spot->item);
    }
    return at != NULL;
}

/* Returns the position of the item at `rank` in a small collection, or the end if `rank` equals the
 * number of items. */
static struct spot small_at(const struct items *items, uint64_t rank)
{
    if (rank == packed_count(items->text)) {
        return small_end(items);
    }
    ASSERT(rank < packed_count(items->text));
    struct spot spot = { .rank = (uint32_t)rank };
    spot.at = packed_skip(items->type, items->text.data + 1, spot.rank);
    spot.end = packed_read(items->type, spot.at, &spot.item);
    return spot;
}

/* Returns the position at which an item is, or belongs, in a small sorted set. */
static struct spot small_lower_bound(const struct items *items, const struct item *item)
{
    struct spot spot = small_begin(items);
    while (small_next(items, &spot) && item_compare_scored(&spot.item, item) < 0) {
    }
    spot.end = spot.at;
    return spot;
}

/* Replaces the `count` items from spot->at to spot->end with `item` (or nothing, if NULL).  Returns
 * false if the result would be too large for the packed form. */
static bool small_splice(struct items *items, const struct spot *spot, uint32_t count,
                         const struct item *item)
{
    size_t old_size = (size_t)(spot->end - spot->at);
    size_t new_size = item == NULL ? 0 : packed_size(items->type, item);
    uint32_t left = packed_count(items->text) - count + (item != NULL);
    size_t at = items->text.size == 0 ? 1 : (size_t)(spot->at - items->room);
    size_t size = (items->text.size == 0 ? 1 : items->text.size) - old_size + new_size;
    if (left > ITEMS_SMALL_MAX || left > thresholds.packed_items || size > ITEMS_SMALL_BYTES_MAX) {
        return false;
    }
    ASSERT(items->text.size == 0 || items->text.data == items->room);
    char *to = items->room + at;
    memmove(to + new_size, to + old_size, size - new_size - at);
    if (item != NULL) {
        (void)packed_write(items->type, item, to);
    }
    items->room[0] = (char)left;
    items->text = left == 0 ? (struct slice){ NULL, 0 } : slice_make(items->room, size);
    return true;
}

/* Converts a small (packed) collection to the tree representation. */
static void grow(struct items *items)
{
    items->large = items_large_new(items->type, items->heap);
    items->is_new = true;
    if (items->text.size > 0) {
        value_ops_of(items->type)->read_piece(items->large, items->text);
        items->text = (struct slice){ NULL, 0 };
    }
}

/* ── reading ─────────────────────────────────────────────────────────────────────────────────── */

uint64_t items_due(const struct items *items)
{
    bool may_be = items->large != NULL && fields_expire(items->large);
    return may_be ? fields_due(items->large, items->now_ms) : 0;
}

void items_due_ranks(const struct items *items, uint64_t count, uint64_t *out)
{
    ASSERT(count <= items_due(items));
    if (count > 0) {
        fields_due_ranks(items->large, count, out);
    }
}

uint64_t items_first_expiry(const struct items *items)
{
    bool has_any = items->large != NULL && fields_expire(items->large);
    return has_any ? fields_first_ms(items->large) : KV_NO_EXPIRY;
}

uint64_t items_count(const struct items *items)
{
    return items->large != NULL ? items_large_count(items->large) - items_due(items)
                                : packed_count(items->text);
}

bool items_is_empty(const struct items *items)
{
    return items->large != NULL ? items_count(items) == 0 : items->text.size == 0;
}

/* Returns whether the item is a hash field that has expired. */
static bool is_due(const struct items *items, const struct item *item)
{
    return items->type == KV_HASH && item->expire_ms != KV_NO_EXPIRY &&
           item->expire_ms <= items->now_ms;
}

uint64_t items_bytes(const struct items *items)
{
    return items->large != NULL ? items_large_bytes(items->large) : items->text.size;
}

bool items_find_lazily(const struct items *items, struct slice member, struct item *out_item)
{
    ASSERT(items->type != KV_LIST);
    if (items->large != NULL) {
        return items_large_find_lazily(items->large, member, out_item) && !is_due(items, out_item);
    }
    struct spot spot;
    bool is_found = small_find(items, member, &spot);
    *out_item = is_found ? spot.item : *out_item;
    return is_found;
}

bool items_find(const struct items *items, struct slice member, struct item *out_item)
{
    bool is_there = items_find_lazily(items, member, out_item);
    if (is_there) {
        tree_text_check(out_item->value, out_item->value.size);
    }
    return is_there;
}

bool items_at_lazily(const struct items *items, uint64_t rank, struct item *out_item)
{
    if (rank >= items_count(items)) {
        return false;
    }
    if (items->large != NULL) {
        struct tree_item found;
        bool is_found = tree_at_lazily(&items->large->ranked, rank, &found);
        ASSERT(is_found);
        *out_item = items_large_item(items->large, &found);
    } else {
        *out_item = small_at(items, rank).item;
    }
    return true;
}

bool items_at(const struct items *items, uint64_t rank, struct item *out_item)
{
    bool is_there = items_at_lazily(items, rank, out_item);
    if (is_there) {
        tree_item_check(&(struct tree_item){ .key = out_item->member, .value = out_item->value });
    }
    return is_there;
}

uint64_t items_rank(const struct items *items, double score, struct slice member)
{
    ASSERT(items->type == KV_ZSET);
    if (items->large != NULL) {
        return items_large_rank(items->large, score, member);
    }
    struct item item = { .member = member, .score = score };
    return small_lower_bound(items, &item).rank;
}

/* ── walking ─────────────────────────────────────────────────────────────────────────────────── */

void items_walk_begin(struct items_walk *walk, const struct items *items, uint64_t rank)
{
    ASSERT(rank <= items_count(items));
    walk->items = items;
    walk->rank = rank;
    walk->direction = 0;
    walk->is_lazy = false;
}

/* Reads the item at `rank` of a small collection.  The first call records the offsets of all
 * items. */
static void small_read_at(struct items_walk *walk, uint64_t rank, struct item *out_item)
{
    const struct slice text = walk->items->text;
    if (walk->direction == 0) {
        const char *at = text.data + 1;
        for (uint32_t i = 0; i < packed_count(text); i++) {
            walk->offsets[i] = (uint16_t)(at - text.data);
            at = packed_read(walk->items->type, at, out_item);
        }
        walk->direction = 1;
    }
    (void)packed_read(walk->items->type, text.data + walk->offsets[rank], out_item);
}

static void large_turn(struct items_walk *walk, int direction, uint64_t rank)
{
    const struct items_large *large = walk->items->large;
    uint64_t others = items_large_first_ranked(large);
    bool is_edge = others != 0 && rank == others - (direction < 0);
    if (walk->direction != direction || is_edge) {
        walk->direction = direction;
        tree_walk_begin(&walk->tree, rank < others ? &large->members : &large->ranked,
                        rank < others ? rank : rank - others);
        walk->tree.is_lazy = walk->is_lazy;
    }
}

bool items_next(struct items_walk *walk, struct item *out_item)
{
    if (walk->items->large == NULL) {
        if (walk->rank == packed_count(walk->items->text)) {
            return false;
        }
        small_read_at(walk, walk->rank, out_item);
    } else {
        struct tree_item found;
        large_turn(walk, 1, walk->rank);
        do {
            if (!tree_next(&walk->tree, &found)) {
                return false;
            }
            *out_item = items_large_item(walk->items->large, &found);
        } while (UNLIKELY(is_due(walk->items, out_item)));
    }
    walk->rank += 1;
    return true;
}

uint32_t items_next_elements(struct items_walk *walk, uint32_t max, struct slice *out)
{
    ASSERT(walk->items->type == KV_LIST || walk->items->type == KV_SET);
    uint32_t count = 0;
    if (walk->items->large != NULL) {
        large_turn(walk, 1, walk->rank);
        count = tree_next_keys(&walk->tree, max, out);
        walk->rank += count;
        return count;
    }
    struct item item;
    while (count < max && items_next(walk, &item)) {
        out[count++] = item.member;
    }
    return count;
}

bool items_previous(struct items_walk *walk, struct item *out_item)
{
    if (walk->rank == 0) {
        return false;
    }
    if (walk->items->large == NULL) {
        small_read_at(walk, walk->rank - 1, out_item);
    } else {
        struct tree_item found;
        large_turn(walk, -1, walk->rank - 1);
        bool is_found = tree_previous(&walk->tree, &found);
        ASSERT(is_found);
        *out_item = items_large_item(walk->items->large, &found);
    }
    walk->rank -= 1;
    return true;
}

/* An item's place in a scan (base/scan_cursor.h) is the upper 48 bits of its hash. */
enum { PLACE_BITS = 48, PLACE_SHIFT = 64 - PLACE_BITS };

uint64_t items_scan(const struct items *items, enum cursor_form form, uint64_t cursor,
                    uint64_t count, items_scan_fn *fn, void *context)
{
    ASSERT(items->type != KV_LIST);
    if (items->large == NULL) {
        struct spot spot = small_begin(items);
        while (small_next(items, &spot)) {
            fn(context, &spot.item);
        }
        return 0;
    }
    bool is_scored = items->type == KV_ZSET;
    const struct tree *tree = is_scored ? &items->large->members : &items->large->ranked;
    struct tree_walk walk;
    struct tree_item found;
    struct cursor_format format = { form, PLACE_BITS };
    uint64_t stop = 0;
    uint64_t from = cursor_to_place(format, cursor) << PLACE_SHIFT;
    tree_walk_begin(&walk, tree, tree_rank(tree, from, (struct slice){ "", 0 }));
    for (uint64_t i = 0; tree_next(&walk, &found);) {
        if (stale_is(items->large, &found)) {
            /* Removed sorted set members that still await lazy cleanup do not count towards
             * `count`, so that scan cursors are the same on every replica. */
            continue;
        }
        uint64_t at = found.order >> PLACE_SHIFT;
        if (i++ >= count && at >= stop) {
            return cursor_of_place(format, stop);
        }
        stop = cursor_next_stop(format, at + 1);
        struct item item = { .member = found.key, .value = found.value };
        if (is_scored) {
            memcpy(&item.score, found.value.data, sizeof(item.score));
            item.value = (struct slice){ "", 0 };
        } else if (fields_expire(items->large)) {
            item.expire_ms = fields_deadline(items->large, item.member);
        }
        if (!is_due(items, &item)) {
            fn(context, &item);
        }
    }
    return 0;
}

/* ── changing ────────────────────────────────────────────────────────────────────────────────── */

static void begin_change(struct items *items)
{
    ASSERT(items->heap != NULL);
    items->is_changed = true;
}

/* Writes an item at `spot` of a small collection.  If it does not fit, the collection is converted
 * to trees first. */
static void put_at(struct items *items, const struct spot *spot, const struct item *item)
{
    if (!small_splice(items, spot, spot->end != spot->at, item)) {
        grow(items);
        (void)items_large_put(items->large, item);
    }
}

bool items_set(struct items *items, struct slice member, struct slice value)
{
    ASSERT(items->type == KV_HASH || (items->type == KV_SET && value.size == 0));
    struct item item = { .member = member, .value = value };
    if (items->large != NULL) {
        struct item old;
        bool was_due = fields_expire(items->large) &&
                       items_large_find(items->large, member, &old) && is_due(items, &old);
        bool is_new = items_large_put(items->large, &item);
        items->is_changed |= is_new || items->type == KV_HASH;
        return is_new || was_due;
    }
    struct spot spot;
    bool is_new = !small_find(items, member, &spot);
    if (is_new || items->type == KV_HASH) {
        begin_change(items);
        put_at(items, &spot, &item);
    }
    return is_new;
}

void items_append(struct items *items, const struct item *item)
{
    begin_change(items);
    if (items->large != NULL) {
        (void)items_large_put(items->large, item);
    } else {
        struct spot spot = small_end(items);
        put_at(items, &spot, item);
    }
}

void items_expect(struct items *items, uint64_t count)
{
    if (items->large == NULL && count > ITEMS_SMALL_MAX) {
        begin_change(items);
        grow(items);
    }
}

void items_set_keep_ttl(struct items *items, struct slice field, struct slice value)
{
    struct item old;
    bool expires = items_find(items, field, &old) && old.expire_ms != KV_NO_EXPIRY;
    (void)items_set(items, field, value);
    if (UNLIKELY(expires)) {
        items_set_expiry(items, field, old.expire_ms);
    }
}

void items_set_expiry(struct items *items, struct slice field, uint64_t expire_ms)
{
    ASSERT(items->type == KV_HASH);
    if (items->large == NULL && expire_ms == KV_NO_EXPIRY) {
        return;
    }
    begin_change(items);
    if (items->large == NULL) {
        grow(items);
    }
    fields_set_deadline(items->large, field, expire_ms);
}

bool items_set_score(struct items *items, struct slice member, double score)
{
    struct item old;
    bool is_new = !items_find(items, member, &old);
    if (is_new || old.score != score) {
        items_put_score(items, member, score, is_new);
    }
    return is_new;
}

void items_put_score(struct items *items, struct slice member, double score, bool is_new)
{
    ASSERT(items->type == KV_ZSET);
    begin_change(items);
    /* A score of -0 is normalised to +0. */
    struct item item = { .member = member, .score = score == 0 ? 0 : score };
    if (items->large != NULL) {
        (void)items_large_put(items->large, &item);
        return;
    }
    struct spot spot;
    if (!is_new && small_find(items, member, &spot)) {
        (void)small_splice(items, &spot, 1, NULL);
    }
    spot = small_lower_bound(items, &item);
    put_at(items, &spot, &item);
}

bool items_remove(struct items *items, struct slice member)
{
    struct spot spot;
    struct item old;
    bool was_due = items->large != NULL && fields_expire(items->large) &&
                   items_large_find(items->large, member, &old) && is_due(items, &old);
    bool is_removed = items->large != NULL ? items_large_remove(items->large, member)
                                           : small_find(items, member, &spot);
    if (is_removed) {
        begin_change(items);
    }
    if (is_removed && items->large == NULL) {
        (void)small_splice(items, &spot, 1, NULL);
    }
    return is_removed && !was_due;
}

void items_remove_range(struct items *items, uint64_t rank, uint64_t count)
{
    ASSERT(rank <= items_count(items) && count <= items_count(items) - rank);
    if (count == 0) {
        return;
    }
    begin_change(items);
    if (items->large != NULL) {
        items_large_remove_range(items->large, rank, count);
        return;
    }
    struct spot spot = small_at(items, rank);
    spot.end = packed_skip(items->type, spot.at, (uint32_t)count);
    (void)small_splice(items, &spot, (uint32_t)count, NULL);
}

void items_insert(struct items *items, uint64_t rank, struct slice element)
{
    ASSERT(items->type == KV_LIST && rank <= items_count(items));
    begin_change(items);
    if (items->large == NULL) {
        struct item item = { .member = element };
        struct spot spot = small_at(items, rank);
        spot.end = spot.at;
        if (small_splice(items, &spot, 0, &item)) {
            return;
        }
        grow(items);
    }
    tree_insert(items->heap, &items->large->ranked, rank, element);
}

void items_replace(struct items *items, uint64_t rank, struct slice element)
{
    ASSERT(items->type == KV_LIST && rank < items_count(items));
    begin_change(items);
    if (items->large == NULL) {
        struct item item = { .member = element };
        struct spot spot = small_at(items, rank);
        if (small_splice(items, &spot, 1, &item)) {
            return;
        }
        grow(items);
    }
    tree_replace(items->heap, &items->large->ranked, rank, element);
}

void items_clear(struct items *items)
{
    items_remove_range(items, 0, items_count(items));
}
