/*
 * items_large.h — what the entry of a large value points to, and collections in its trees.
 *
 *                  ranked (the order of items.h)        members
 *   list           the elements                         -
 *   hash, set      order: hash of the member            which fields expire (fields.h)
 *                  value: of the field
 *   sorted set     order: the score                     order: hash of the member
 *                                                       value: the score
 *   other types    rows (rows.h), or nothing            likewise
 *
 * Entries may share one, as they share long texts: a view that keeps an entry, COPY.  It is changed
 * only while one entry has it; its copy costs nothing, since trees share their nodes.
 *
 * Read next: tree.h, kv_items.c.
 */
#pragma once

#include "base/buffer.h"
#include "storage/kv/kv_entry.h"
#include "storage/values/items.h"
#include "storage/values/value_ops.h"

struct items_large {
    struct kv_shared shared;
    enum kv_type type;
    struct tree_heap *heap; /* of the keyspace that it belongs to */
    uint64_t key_hash;      /* of its key there */
    struct tree ranked, members;
    struct stale *stale;  /* sorted sets: owned; NULL when `members` has only members (stale.h) */
    uint64_t trees_bytes; /* as items_large_measure found them last */
    uint64_t touched;     /* kv_entry_touched, if that is not the entry's version; else 0 */
};

static inline size_t items_large_size(enum kv_type type)
{
    return sizeof(struct items_large) + value_ops_of(type)->own_bytes;
}

/* The rank of the first item of `ranked`: rows of `members` come before it. */
static inline uint64_t items_large_first_ranked(const struct items_large *large)
{
    return type_is_collection(large->type) ? 0 : tree_count(&large->members);
}

/* With one reference, the caller's. */
struct items_large *items_large_new(enum kv_type type, struct tree_heap *heap);
struct items_large *items_large_copy(const struct items_large *large, struct tree_heap *heap);
/* A copy that is good only for pieces, and as the `from` of a difference. */
struct items_large *items_large_share(const struct items_large *large, struct tree_heap *heap);
void items_large_unref(struct items_large *large);
/* A copy that has only `count` items from this rank on, and is good for nothing but walking over
 * them.  In logarithmic time.  items_large_thaw lets go of it. */
struct items_large *items_large_freeze(const struct items_large *large, uint64_t rank,
                                       uint64_t count);
void items_large_thaw(struct items_large *frozen);

uint64_t items_large_count(const struct items_large *large);
uint64_t items_large_bytes(const struct items_large *large);  /* of members and values */
uint64_t items_large_memory(const struct items_large *large); /* with its trees */
/* Sets trees_bytes.  Names that are yet to be swept are left out. */
void items_large_measure(struct items_large *large);

bool items_large_find(const struct items_large *large, struct slice member, struct item *out_item);
/* Long texts are not checked (tree.h). */
bool items_large_find_lazily(const struct items_large *large, struct slice member,
                             struct item *out_item);
/* What items_large_find looks for, to fetch it ahead (tree_prefetch). */
struct tree_wanted items_large_wanted(const struct items_large *large, struct slice member);
struct item items_large_item(const struct items_large *large, const struct tree_item *from);
/* Of a score in `ranked`. */
uint64_t items_large_order(double score);
uint64_t items_large_rank(const struct items_large *large, double score, struct slice member);

/* As items_set, items_set_score and items_insert at the end: true when there is one more. */
bool items_large_put(struct items_large *large, const struct item *item);
bool items_large_remove(struct items_large *large, struct slice member);
void items_large_remove_range(struct items_large *large, uint64_t rank, uint64_t count);
