/*
 * postings.h — the documents that have a term, by ascending id.
 *
 * A posting takes four bytes: 28 bits of id, and how often the term occurs.  Postings stand in
 * blocks of up to a kilobyte.  Their fixed size lets a query skip by bisection, and a write insert
 * or remove in the middle, so that ids can be used again and no compaction is needed.
 */
#pragma once

#include "base/mover.h"

#include <stdbool.h>
#include <stdint.h>

enum {
    POSTING_ID_SHIFT = 4,
    POSTING_FREQUENT = 15,       /* stands for any higher frequency, too */
    POSTING_END = (1 << 28) - 1, /* above every id */
};

/* Zeroed: empty. */
struct postings {
    uint32_t count;
    uint32_t block_count;
    union {
        uint32_t few[2]; /* without blocks: most terms are rare */
        struct postings_block *blocks;
    };
};

/* The id is not there yet. */
void postings_add(uint64_t *bytes, struct postings *postings, uint32_t id, uint32_t frequency);
/* False: it was not there. */
bool postings_remove(uint64_t *bytes, struct postings *postings, uint32_t id);
/* Frees the last block.  False: there was none. */
bool postings_free_step(uint64_t *bytes, struct postings *postings);

/* Offers the blocks from *at on, and advances that.  True: all are done. */
bool postings_defrag(struct postings *postings, struct mover *mover, uint32_t *at);

/* What is left of a block.  Valid until the postings change.  Zeroed: before the first. */
struct postings_cursor {
    const uint32_t *at, *end;
    uint32_t block;
};

/* Returns the first posting from this id on, and passes it; its id is POSTING_END at the end.  The
 * id is above those that the cursor has passed. */
uint32_t postings_seek(const struct postings *postings, struct postings_cursor *cursor,
                       uint32_t id);
