/*
 * items.h — one interface for reading and changing the items of a collection: a list, a hash, a set
 * or a sorted set.
 *
 * A `struct items` can also open a value of any other type except string, as `text` or `large`.
 * The rows of such a value (btree_backed_type_helpers.h) can be iterated like items, but their
 * scores are not numbers.
 *
 * A small collection is packed text (packed_encoding.h) inside its entry.  One that has outgrown
 * ITEMS_SMALL_MAX or ITEMS_SMALL_BYTES_MAX is stored in trees (items_large_value.h), and stays so.
 * Code that reads or changes items need not know which.  Every item has a rank, from 0 to
 * items_count - 1:
 *
 *   list          its position
 *   hash, set     small: in the order in which they were added; large: by hash of the member
 *   sorted set    by score, then by the member's bytes
 *
 * The order is the same on every replica, so a command that picks items by rank and seed picks the
 * same ones everywhere.
 *
 * Commands get a `struct items` from db_items or db_items_edit (command.h).
 *
 * Fields of a hash may expire (hash_field_expiry.h); such a hash is always large.
 *
 * Read next: packed_encoding.h, items_large_value.h, tree.h.
 */
#pragma once

#include "base/scan_cursor.h"
#include "base/slice.h"
#include "storage/btree/tree.h"
#include "storage/kv/kv_store.h"

#include <stdint.h>

enum {
    /* The maximum number of items in a small (packed) collection. */
    ITEMS_SMALL_MAX = 127,
    /* The maximum encoded size of a small (packed) collection. */
    ITEMS_SMALL_BYTES_MAX = 2048,
};

struct items_large; /* defined in items_large_value.h */

struct item {
    /* The element of a list, the member of a set or sorted set, or the field name in a hash. */
    struct slice member;
    /* In a hash, the field's value. */
    struct slice value;
    union {
        /* In a sorted set, the member's score, which is never NaN. */
        double score;
        /* In a hash, the field's expiry time, or KV_NO_EXPIRY. */
        uint64_t expire_ms;
    };
};

struct items {
    enum kv_type type;
    bool is_changed;
    /* True if the value is not stored under its key yet, because the key is new or its old value is
     * being replaced. */
    bool is_new;
    /* True if the value existed before this edit.  It is used only for types with
     * value_ops.has_quiet_edits (streams). */
    bool was_there;
    /* If `was_there`, the number of entries that the stream had before this edit. */
    uint64_t entries_before;
    /* The packed encoding of a small collection.  It points into the key's entry, or into
     * `room`. */
    struct slice text;
    /* The tree representation of a large collection, or NULL if the collection is small. */
    struct items_large *large;
    /* The heap from which changes allocate tree nodes, or NULL if the collection is read-only. */
    struct tree_heap *heap;
    /* The expiry time of the key as a whole. */
    uint64_t expire_ms;
    /* Hash fields that have expired by this time are treated as missing.  With 0, all fields are
     * visible. */
    uint64_t now_ms;
    /* The key without its database, for types whose RDB encoding repeats it.  Only code that writes
     * RDB for others to load sets it, so that digests depend on the value alone. */
    struct slice name;
    char room[ITEMS_SMALL_BYTES_MAX];
};

/* ── reading: slices are valid until the next change ─────────────────────────────────────────── */

static inline bool type_is_collection(enum kv_type type)
{
    return type >= KV_LIST && type <= KV_HASH;
}

/* Returns whether the value is empty.  It works for every type, not only collections. */
bool items_is_empty(const struct items *items);
uint64_t items_count(const struct items *items);
/* Returns the number of hash fields that have expired but are still stored.  They keep their ranks
 * until removed, so the ranks of the live fields are contiguous only while this is 0. */
uint64_t items_due(const struct items *items);
/* Stores the ranks of `count` expired hash fields in `out`, in ascending order.  The ranks count
 * all stored fields. */
void items_due_ranks(const struct items *items, uint64_t count, uint64_t *out);
/* Returns the earliest expiry time of a hash's fields, or KV_NO_EXPIRY if no field expires. */
uint64_t items_first_expiry(const struct items *items);
/* Returns an upper bound for the total size of all members and values. */
uint64_t items_bytes(const struct items *items);
/* Looks up a member of a hash, set or sorted set.  Returns false if it does not exist. */
[[nodiscard]] bool items_find(const struct items *items, struct slice member,
                              struct item *out_item);
/* Finds the item at a 0-based rank.  Returns false if the rank is past the end. */
[[nodiscard]] bool items_at(const struct items *items, uint64_t rank, struct item *out_item);
/* These work like items_find and items_at, but leave the checksums of long strings for the caller
 * to verify (storage/btree/tree.h). */
[[nodiscard]] bool items_find_lazily(const struct items *items, struct slice member,
                                     struct item *out_item);
[[nodiscard]] bool items_at_lazily(const struct items *items, uint64_t rank, struct item *out_item);
/* Returns how many members of a sorted set sort before (score, member), which need not exist.  With
 * an empty member, that is the number of lower scores. */
uint64_t items_rank(const struct items *items, double score, struct slice member);

/* An iterator that moves over a collection in either direction.  The collection must not change
 * while it is in use. */
struct items_walk {
    const struct items *items;
    /* The rank of the item that items_next will return. */
    uint64_t rank;
    /* For a large collection, the direction (1 or -1) for which `tree` is positioned.  For a small
     * one, 1 once `offsets` is filled in.  It is 0 initially. */
    int direction;
    /* If true, the checksums of long strings are left for the caller to verify.  It may be set
     * after items_walk_begin. */
    bool is_lazy;
    /* This field is unused: small collections are read through `offsets`. */
    const char *at;
    /* The underlying tree iterator, for a large collection. */
    struct tree_walk tree;
    /* For a small collection, the offset of each item in the packed text.  The first read fills it
     * in. */
    uint16_t offsets[ITEMS_SMALL_MAX + 1];
};
/* Positions the iterator so that items_next returns the item at `rank`, and items_previous the item
 * before it. */
void items_walk_begin(struct items_walk *walk, const struct items *items, uint64_t rank);
[[nodiscard]] bool items_next(struct items_walk *walk, struct item *out_item);
[[nodiscard]] bool items_previous(struct items_walk *walk, struct item *out_item);
/* Reads up to `max` elements of a list or set, moving forward.  Returns how many it read, which is
 * 0 at the end. */
uint32_t items_next_elements(struct items_walk *walk, uint32_t max, struct slice *out);

/* The callback of items_scan, which implements HSCAN, SSCAN and ZSCAN.  That passes about `count`
 * items from the cursor on (0 to start), or all of a small collection, and returns the next cursor
 * (0 at the end).  An item that exists during the whole scan is always returned. */
typedef void items_scan_fn(void *context, const struct item *item);
uint64_t items_scan(const struct items *items, enum cursor_form form, uint64_t cursor,
                    uint64_t count, items_scan_fn *fn, void *context);

/* ── changing: arguments must not point into the collection ──────────────────────────────────── */

/* Adds a member to a hash or set, or replaces its value and clears its expiry time.  Returns true
 * if the member is new. */
bool items_set(struct items *items, struct slice member, struct slice value);
/* Sets the value of a hash field, and keeps the field's expiry time. */
void items_set_keep_ttl(struct items *items, struct slice field, struct slice value);
/* Sets the expiry time of an existing hash field. */
void items_set_expiry(struct items *items, struct slice field, uint64_t expire_ms);
/* Adds a member to a sorted set, or updates its score.  Returns true if the member is new. */
bool items_set_score(struct items *items, struct slice member, double score);
/* Sets the score of a sorted set's member, for a caller that already knows from items_find that the
 * member is new or has a different score. */
void items_put_score(struct items *items, struct slice member, double score, bool is_new);
/* Removes a member from a hash, set or sorted set.  Returns false if it did not exist. */
bool items_remove(struct items *items, struct slice member);
/* Removes `count` items starting at `rank`, all of which must exist.  It is fast however many they
 * are, and works for every collection. */
void items_remove_range(struct items *items, uint64_t rank, uint64_t count);
/* Inserts an element into a list at position `rank`, which must be at most the list's length. */
void items_insert(struct items *items, uint64_t rank, struct slice element);
/* Replaces the list element at position `rank`, which must exist. */
void items_replace(struct items *items, uint64_t rank, struct slice element);
/* Adds an item that is known not to exist yet, without searching.  In a small sorted set it must
 * sort after all other items. */
void items_append(struct items *items, const struct item *item);
/* Announces that the collection will have `count` items.  If that is too many for the packed form,
 * it is converted to trees immediately. */
void items_expect(struct items *items, uint64_t count);
void items_clear(struct items *items);

/* ── opening ─────────────────────────────────────────────────────────────────────────────────── */

/* Initialises an empty collection, without clearing `room`.  With a NULL `heap` it is read-only. */
void items_init(struct items *items, enum kv_type type, struct tree_heap *heap);
/* Opens an entry's value for reading; it stays valid as long as the entry.  The value must not be a
 * string. */
void items_of(struct items *items, const struct kv_entry *entry);
/* Opens a small collection for writing, by copying its packed text into items->room. */
void items_take_text(struct items *items, struct slice text);
/* Releases the reference to a large value that was not stored in any entry. */
void items_drop(struct items *items);
