/*
 * items.h — the elements of a collection: a list, a hash, a set, a sorted set.
 * A `struct items` also opens a value of any other type but string, as `text` or `large`.  The
 * rows of such a one (rows.h) can be walked like items, whose scores are no numbers.
 *
 * A small collection is packed text (packed.h) inside its entry; one that has outgrown
 * ITEMS_SMALL_MAX or ITEMS_SMALL_BYTES_MAX is kept in trees (items_large.h), and stays so.  Who
 * reads or changes items need not know.  Every item has a rank, from 0 to items_count - 1:
 *
 *   list          its position
 *   hash, set     small: in the order in which they were added; large: by hash of the member
 *   sorted set    by score, then by the member's bytes
 *
 * The order is the same on every replica: what picks by rank and seed picks the same everywhere.
 *
 * Commands get a `struct items` from db_items or db_items_edit (command.h).
 *
 * Fields of a hash may expire (fields.h); such a hash is a large one.
 *
 * Read next: packed.h, items_large.h, tree.h.
 */
#pragma once

#include "base/compiler.h"
#include "base/slice.h"
#include "storage/btree/tree.h"
#include "storage/kv/kv_store.h"

#include <stdbool.h>
#include <stdint.h>

enum {
    ITEMS_SMALL_MAX = 127,        /* items of a packed collection */
    ITEMS_SMALL_BYTES_MAX = 2048, /* of its text */
};

struct items_large; /* items_large.h */

struct item {
    struct slice member; /* the element of a list or set, the field of a hash */
    struct slice value;  /* of a hash's field */
    union {
        double score;       /* of a sorted set's member; never NaN */
        uint64_t expire_ms; /* of a hash's field; KV_NO_EXPIRY: it never expires */
    };
};

struct items {
    enum kv_type type;
    bool is_changed;
    bool is_new;               /* no entry has it yet, or another value is replaced */
    bool was_there;            /* with value_ops.has_quiet_edits: it is not new, and had ... */
    uint64_t entries_before;   /* ... so many entries */
    struct slice text;         /* small: packed; of an entry, or in `room` */
    struct items_large *large; /* or NULL: it is small */
    struct tree_heap *heap;    /* for changes; NULL: only for reading */
    uint64_t expire_ms;        /* the key's */
    uint64_t now_ms;           /* hashes: fields due by now are not there; 0: all are */
    char room[ITEMS_SMALL_BYTES_MAX];
};

/* ── reading: slices are valid until the next change ─────────────────────────────────────────── */

static inline bool type_is_collection(enum kv_type type)
{
    return type >= KV_LIST && type <= KV_HASH;
}

bool items_is_empty(const struct items *items); /* of any type */
uint64_t items_count(const struct items *items);
/* Hashes: fields that are due and not there any more, but stand among the others until they are
 * removed.  Ranks are those of the fields that are there only while this is 0. */
uint64_t items_due(const struct items *items);
/* Their ranks among all, ascending. */
void items_due_ranks(const struct items *items, uint64_t count, uint64_t *out);
/* Hashes: when the first field expires; KV_NO_EXPIRY: none does. */
uint64_t items_first_expiry(const struct items *items);
/* Of all members and values, about: never less. */
uint64_t items_bytes(const struct items *items);
/* Hashes, sets, sorted sets. */
MUST_USE bool items_find(const struct items *items, struct slice member, struct item *out_item);
/* False: there are not so many. */
MUST_USE bool items_at(const struct items *items, uint64_t rank, struct item *out_item);
/* The same two, with long texts unchecked (storage/btree/tree.h). */
MUST_USE bool items_find_lazily(const struct items *items, struct slice member,
                                struct item *out_item);
MUST_USE bool items_at_lazily(const struct items *items, uint64_t rank, struct item *out_item);
/* Sorted sets: how many stand before this score and member (which may be missing).  With an empty
 * member: how many have a lower score. */
uint64_t items_rank(const struct items *items, double score, struct slice member);

/* Goes from item to item in either direction; the collection must not change meanwhile. */
struct items_walk {
    const struct items *items;
    uint64_t rank;         /* of the item that items_next returns */
    int direction;         /* large: where `tree` goes; small: 1 when `at` is right */
    bool is_lazy;          /* may be set after items_walk_begin */
    const char *at;        /* small: the item of this rank */
    struct tree_walk tree; /* large */
    uint16_t offsets[ITEMS_SMALL_MAX + 1]; /* small: of each item, once it was gone back */
};
/* items_next returns the item of this rank first, items_previous the one before it. */
void items_walk_begin(struct items_walk *walk, const struct items *items, uint64_t rank);
MUST_USE bool items_next(struct items_walk *walk, struct item *out_item);
MUST_USE bool items_previous(struct items_walk *walk, struct item *out_item);
/* Lists, sets: up to `max` elements at once, forward; returns how many: 0 at the end. */
uint32_t items_next_elements(struct items_walk *walk, uint32_t max, struct slice *out);

/* HSCAN, SSCAN, ZSCAN: hands items to `fn` from the cursor on (0: from the beginning), about
 * `count`, a small collection whole; returns the next cursor, 0 at the end.  An item that is there
 * from the first to the last call is returned, whatever changes meanwhile. */
typedef void items_scan_fn(void *context, const struct item *item);
uint64_t items_scan(const struct items *items, uint64_t cursor, uint64_t count, items_scan_fn *fn,
                    void *context);

/* ── changing: arguments must not point into the collection ──────────────────────────────────── */

/* Hashes, sets.  True when the member is new; else its value was replaced.  A field that was going
 * to expire does not any more. */
bool items_set(struct items *items, struct slice member, struct slice value);
/* Hashes: the same, but it still does. */
void items_set_kept(struct items *items, struct slice field, struct slice value);
/* Hashes: the field is there, and expires then. */
void items_set_expiry(struct items *items, struct slice field, uint64_t expire_ms);
/* Sorted sets.  True when the member is new; else it has this score now. */
bool items_set_score(struct items *items, struct slice member, double score);
/* The same after items_find has shown that the member is new, or has another score. */
void items_put_score(struct items *items, struct slice member, double score, bool is_new);
/* Hashes, sets, sorted sets.  False when there was none. */
bool items_remove(struct items *items, struct slice member);
/* Any: removes `count` items from this rank on; there are so many.  Quick, however many. */
void items_remove_range(struct items *items, uint64_t rank, uint64_t count);
/* Lists: the element becomes the one of this rank; rank <= count. */
void items_insert(struct items *items, uint64_t rank, struct slice element);
/* Lists: rank < count. */
void items_replace(struct items *items, uint64_t rank, struct slice element);
/* Any: puts an item that is not there yet, without a search.  In a small sorted set it belongs
 * behind all others. */
void items_append(struct items *items, const struct item *item);
/* It is going to have so many: if that makes it a large one, it is one from now on. */
void items_expect(struct items *items, uint64_t count);
/* Removes everything. */
void items_clear(struct items *items);

/* ── opening ─────────────────────────────────────────────────────────────────────────────────── */

/* `items` without any; `room` stays as it is.  heap NULL: only for reading. */
void items_init(struct items *items, enum kv_type type, struct tree_heap *heap);
/* What an entry holds, to read it; valid as long as the entry.  A type other than KV_STRING. */
void items_of(struct items *items, const struct kv_entry *entry);
/* The same to change it, small ones only: the text is copied. */
void items_take_text(struct items *items, struct slice text);
/* Lets go of a large one that no entry has. */
void items_drop(struct items *items);
