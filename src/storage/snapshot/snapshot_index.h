/*
 * snapshot_index.h — a sparse index that maps a key's hash to its position in a snapshot file.
 *
 * Entries are stored in hash order, so it is enough to record the first hash of each *page*.  A
 * page has about SNAPSHOT_PAGE_BYTES, and contains all entries of its hashes: a value in several
 * parts, or several keys with one hash, make it longer.  A long value has a page to itself.  The
 * frames (headers) of blocks are interleaved with the entries, so their offsets are recorded too.
 *
 * The index exists only in memory.  It is built whenever a file is verified.
 */
#pragma once

#include "base/slice.h"

#include <stdint.h>

struct snapshot_span {
    /* The range [from, to) of byte offsets in the snapshot file. */
    uint64_t from, to;
};

/* The index of one snapshot file.  To initialise it, zero it and set `hash_seed`. */
struct snapshot_index {
    uint64_t hash_seed;
    struct snapshot_page {
        uint64_t hash, offset;
    } *pages; /* owned array: the first hash and the file offset of each page */
    /* The file offsets of the block headers, in ascending order.  The index owns the array. */
    uint64_t *frames;
    size_t pages_count, pages_capacity, frames_count, frames_capacity;
    /* The highest key hash indexed so far, and the file offset of the first entry with that
     * hash. */
    struct snapshot_page key;
    /* The file offset just past the last entry. */
    uint64_t end;
};

/* Indexes the file's next block, whose entries begin at `offset`.  Returns false if they are
 * malformed or not in hash order. */
[[nodiscard]] bool snapshot_index_add(struct snapshot_index *index, struct slice body,
                                      uint64_t offset);
/* Releases the index's unused capacity, after the last block was added. */
void snapshot_index_trim(struct snapshot_index *index);
void snapshot_index_free(struct snapshot_index *index);

/* Returns the file range of the page that covers this hash.  The range is empty if the hash is
 * below the first page. */
struct snapshot_span snapshot_index_page(const struct snapshot_index *index, uint64_t hash);
/* Returns the file range of as many whole pages as fit into `bytes`, starting with the page at
 * offset `from`.  The range may be empty. */
struct snapshot_span snapshot_index_pages(const struct snapshot_index *index, uint64_t from,
                                          uint64_t bytes);
/* Returns the offset of the first block header at or after `offset`, or UINT64_MAX if there is
 * none. */
uint64_t snapshot_index_frame(const struct snapshot_index *index, uint64_t offset);
