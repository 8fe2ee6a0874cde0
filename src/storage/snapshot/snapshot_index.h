/*
 * snapshot_index.h — where in a snapshot file the key with a given hash lies.
 *
 * Entries stand in the order of their hashes, so the first hash of each *page* is enough.  A page
 * has about SNAPSHOT_PAGE_BYTES, and all entries of its hashes: a value in parts, or several keys
 * with one hash, make it longer.  A long value has a page to itself.  The frames of blocks lie
 * among the entries, so their places are kept as well.
 *
 * The index is in memory only.  It is made whenever a file is verified.
 */
#pragma once

#include "base/compiler.h"
#include "base/slice.h"

#include <stdbool.h>
#include <stdint.h>

struct snapshot_span {
    uint64_t from, to; /* offsets in the file */
};

/* Begins with `hash_seed` alone. */
struct snapshot_index {
    uint64_t hash_seed;
    struct snapshot_page {
        uint64_t hash, offset;
    } * pages;        /* owned */
    uint64_t *frames; /* owned: offsets, ascending */
    size_t pages_count, pages_capacity, frames_count, frames_capacity;
    struct snapshot_page key; /* the first entry with the last hash */
    uint64_t end;             /* of the last entry */
};

/* The next block, whose entries begin at `offset`.  False: they are malformed, or out of order. */
MUST_USE bool snapshot_index_add(struct snapshot_index *index, struct slice body, uint64_t offset);
/* Behind the last block: gives back the room that it has not used. */
void snapshot_index_trim(struct snapshot_index *index);
void snapshot_index_free(struct snapshot_index *index);

/* The page with this hash; empty if it lies before the first. */
struct snapshot_span snapshot_index_page(const struct snapshot_index *index, uint64_t hash);
/* Whole pages from the one that begins at `from`, of at most `bytes` together; perhaps none. */
struct snapshot_span snapshot_index_pages(const struct snapshot_index *index, uint64_t from,
                                          uint64_t bytes);
/* The first frame at or behind the offset; UINT64_MAX: there is none. */
uint64_t snapshot_index_frame(const struct snapshot_index *index, uint64_t offset);
