/*
 * value_ops.h — all that storage, snapshots, repair and effects know of a type (types.def).
 *
 * A value other than a string is *packed* into its entry, or is a struct items_large.  That keeps
 * the items of a collection (items.h), rows (rows.h), or a structure of the type's own.
 *
 * Operations are deterministic, and take a time that does not grow with the value.  They count a
 * wrong checksum in seals_broken (base/seal.h).
 */
#pragma once

#include "base/buffer.h"
#include "base/features.h"
#include "storage/btree/tree.h"
#include "storage/kv/kv_store.h"

struct items_lent; /* items_change.h */
struct mover;      /* base/mover.h */

struct value_ops {
    /* Of 1 to ITEMS_SMALL_BYTES_MAX untrusted bytes.  NULL: the type is never packed. */
    bool (*check_packed)(enum kv_type type, struct slice text);

    /* A large value consists of units (items, rows, pages), ranked from 0; without any its key is
     * deleted.  Both numbers are equal on all replicas, and 0 after items_large_new. */
    uint64_t (*count)(const struct items_large *large);
    uint64_t (*bytes)(const struct items_large *large);

    /* Appends about bytes_target of the units from this rank on, and returns their number: 0 at
     * the end.  A piece never begins with a zero byte (items_long.h). */
    uint32_t (*write_piece)(const struct items_large *large, uint64_t rank, size_t bytes_target,
                            struct buffer *out);
    bool (*check_piece)(enum kv_type type, struct slice piece);
    /* Adds a checked piece.  It need not fit those before it: then any value may result. */
    void (*read_piece)(struct items_large *large, struct slice piece);

    /* Appends what turns `from` into `to`, which began as its copy.  False: `out` has outgrown
     * size_max, or the value has to be logged whole for another reason.  `lent` may be ignored. */
    bool (*diff)(const struct items_large *from, const struct items_large *to, size_t size_max,
                 struct items_lent *lent, struct buffer *out);
    bool (*apply_diff)(struct items_large *large, struct slice untrusted);
    /* An observed edit tells what it does in heap->journal, and its value before is blank. */
    bool has_journal;

    /* Only for rows: whether an untrusted one may stand in `ranked`, or else in `members`. */
    bool (*check_row)(bool is_ranked, const struct tree_item *row);
    bool has_quiet_edits; /* WATCH sees only that rows of `ranked` come or go */

    /* Only for a structure of its own.  So many bytes follow the items_large, zeroed at first.
     * What they point to is counted in the heap of the value that allocates or frees it. */
    size_t own_bytes;
    void (*share)(struct items_large *blank, const struct items_large *from); /* copy on write */
    void (*release)(struct items_large *large); /* it may leave tree_litter */
    uint64_t (*memory)(const struct items_large *large);
    /* Offers its blocks from *rank on, which is 0 at first, and advances that.  True: all are done.
     * The value may change between two calls. */
    bool (*defrag)(struct items_large *large, struct mover *mover, uint64_t *rank);
    /* Of at most about 1 MiB, which `salt` picks.  Adds the KiB that it has read to *cost. */
    uint64_t (*digest)(const struct items_large *large, uint64_t salt, uint32_t *cost);
    uint32_t digest_units; /* up to so many it reads all, whatever the salt */
};

#define TYPE(ID, id, ...) extern const struct value_ops id##_value_ops;
#include "storage/types.def"
#undef TYPE

struct type_row {
    const struct value_ops *ops;
    const char *id, *name, *module;
    uint32_t module_version;
    enum feature feature;
};
extern const struct type_row type_rows[KV_TYPES];

enum { KV_FIRST_MODULE = KV_STREAM + 1 }; /* the types from here on have one */

static inline const struct value_ops *value_ops_of(enum kv_type type)
{
    return type_rows[type].ops;
}

/* Whether untrusted bytes are a piece of a large value, or else a packed one. */
MUST_USE bool value_is_good(enum kv_type type, bool is_piece, struct slice text);
/* The first type whose feature has this opcode; KV_STRING if none has. */
enum kv_type type_of_opcode(uint32_t opcode);
