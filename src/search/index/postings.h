/*
 * postings.h — a posting list: the ids of the documents that contain a term, in ascending order.
 *
 * A posting takes four bytes: 28 bits for the id, and 4 for how often the term occurs.  Postings
 * are stored in blocks of up to a kilobyte.  Their fixed size lets a query skip by binary search,
 * and lets a write insert or remove in the middle.  So ids can be reused, and no compaction is
 * needed.
 */
#pragma once

#include "base/defrag_step_interface.h"

#include <stdint.h>

enum {
    POSTING_ID_SHIFT = 4,
    /* The highest term frequency that a posting can store.  It also stands for any higher
     * frequency. */
    POSTING_FREQUENT = 15,
    /* An id above all document ids, which marks the end of a posting list. */
    POSTING_END = (1 << 28) - 1,
};

/* The posting list of one term.  A zeroed struct is an empty list. */
struct postings {
    uint32_t count;
    uint32_t block_count;
    union {
        /* Up to two postings are stored inline while block_count is 0, since most terms are
         * rare. */
        uint32_t few[2];
        struct postings_block *blocks;
    };
};

/* Adds a posting for a document id that is not in the list yet. */
void postings_add(uint64_t *bytes, struct postings *postings, uint32_t id, uint32_t frequency);
/* Removes the posting for a document id.  Returns false if the list did not contain it. */
bool postings_remove(uint64_t *bytes, struct postings *postings, uint32_t id);
/* Frees the last block of the posting list.  Returns false if there was no block. */
bool postings_free_step(uint64_t *bytes, struct postings *postings);

/* Defragments the list's blocks from number *at on, and advances *at.  Returns true when all blocks
 * are done. */
bool postings_defrag(struct postings *postings, struct mover *mover, uint32_t *at);

/* A position in a posting list: the unread part of one block.  It is valid until the list changes.
 * A zeroed cursor is before the first posting. */
struct postings_cursor {
    const uint32_t *at, *end;
    uint32_t block;
};

/* Returns the first posting with an id of at least `id`, and moves the cursor past it.  At the end,
 * the posting's id is POSTING_END.  `id` must be above the ids that the cursor has passed. */
uint32_t postings_seek(const struct postings *postings, struct postings_cursor *cursor,
                       uint32_t id);
