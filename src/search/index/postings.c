/*
 * postings.c — see postings.h.
 */
#include "search/index/postings.h"

#include "base/assert.h"
#include "base/limits.h"
#include "search/memory_helpers.h"

static_assert((int)SEARCH_DOCUMENTS_MAX < (int)POSTING_END, "an id fits into a posting");

enum { BLOCK_POSTINGS_MAX = 256, NEAR_POSTINGS = 16 };

struct postings_block {
    uint32_t *items;
    /* The number of postings in the block, which is never 0. */
    uint32_t count;
    /* A copy of the block's last posting, so that a binary search reads the items of only one
     * block. */
    uint32_t last;
};

static uint32_t id_of(uint32_t posting)
{
    return posting >> POSTING_ID_SHIFT;
}

/* Asserts the invariants of one block.  It does not read the items of other blocks. */
static void check_block(const struct postings *postings, uint32_t at)
{
    const struct postings_block *block = &postings->blocks[at];
    ASSERT(block->count > 0 && block->count <= BLOCK_POSTINGS_MAX);
    ASSERT(block->count <= postings->count && block->last == block->items[block->count - 1]);
    ASSERT(at == 0 || id_of(block[-1].last) < id_of(block->items[0]));
    ASSERT(at + 1 == postings->block_count || id_of(block->last) < id_of(block[1].last));
}

/* Returns the number of sorted items below `least`, using a branchless binary search. */
static uint32_t rank_in(const uint32_t *items, uint32_t count, uint32_t least)
{
    uint32_t low = 0;
    for (; count > 1; count -= count / 2) {
        low += items[low + count / 2 - 1] < least ? count / 2 : 0;
    }
    return low + (count == 1 && items[low] < least);
}

/* Returns the first block from `low` on whose last posting is at least `least`, or else the last
 * block. */
static uint32_t find_block(const struct postings *postings, uint32_t low, uint32_t least)
{
    for (uint32_t count = postings->block_count - low; count > 1; count -= count / 2) {
        low += postings->blocks[low + count / 2 - 1].last < least ? count / 2 : 0;
    }
    return low;
}

static void insert_item(uint32_t *items, uint32_t count, uint32_t posting)
{
    bool is_last = count == 0 || items[count - 1] < posting;
    uint32_t at = is_last ? count : rank_in(items, count, posting);
    ASSERT(at == 0 || id_of(items[at - 1]) < id_of(posting));
    ASSERT(at == count || id_of(posting) < id_of(items[at]));
    memmove(items + at + 1, items + at, (count - at) * sizeof(*items));
    items[at] = posting;
}

static bool remove_item(uint32_t *items, uint32_t count, uint32_t id)
{
    uint32_t at = rank_in(items, count, id << POSTING_ID_SHIFT);
    if (at == count || id_of(items[at]) != id) {
        return false;
    }
    memmove(items + at, items + at + 1, (count - at - 1) * sizeof(*items));
    return true;
}

static void resize_block(uint64_t *bytes, struct postings_block *block, uint32_t count)
{
    block->items = tracked_resize(bytes, block->items, block->count * sizeof(uint32_t),
                                  count * sizeof(uint32_t));
    block->count = count;
}

static void shorten_block(uint64_t *bytes, struct postings_block *block, uint32_t count)
{
    block->last = block->items[count - 1];
    resize_block(bytes, block, count);
}

static void extend_block(uint64_t *bytes, struct postings_block *block, const uint32_t *items,
                         uint32_t count)
{
    resize_block(bytes, block, block->count + count);
    memcpy(block->items + block->count - count, items, count * sizeof(*items));
    block->last = items[count - 1];
}

static void insert_block(uint64_t *bytes, struct postings *postings, uint32_t at,
                         const uint32_t *items, uint32_t count)
{
    struct postings_block block = { 0 };
    extend_block(bytes, &block, items, count);
    size_t before = postings->block_count++;
    postings->blocks = tracked_resize(bytes, before > 0 ? postings->blocks : NULL,
                                      before * sizeof(block), (before + 1) * sizeof(block));
    memmove(postings->blocks + at + 1, postings->blocks + at, (before - at) * sizeof(block));
    postings->blocks[at] = block;
}

static void remove_block(uint64_t *bytes, struct postings *postings, uint32_t at)
{
    struct postings_block *block = &postings->blocks[at];
    size_t left = --postings->block_count;
    resize_block(bytes, block, 0);
    memmove(block, block + 1, (left - at) * sizeof(*block));
    postings->blocks =
        tracked_resize(bytes, postings->blocks, (left + 1) * sizeof(*block), left * sizeof(*block));
}

bool postings_defrag(struct postings *postings, struct mover *mover, uint32_t *at)
{
    if (*at == 0 && postings->block_count > 0) {
        postings->blocks = tracked_offer(mover, postings->blocks,
                                         postings->block_count * sizeof(*postings->blocks));
    }
    while (*at < postings->block_count) {
        struct postings_block *block = &postings->blocks[(*at)++];
        block->items = tracked_offer(mover, block->items, block->count * sizeof(*block->items));
        if (!mover_has_budget(mover)) {
            break;
        }
    }
    return *at >= postings->block_count;
}

void postings_add(uint64_t *bytes, struct postings *postings, uint32_t id, uint32_t frequency)
{
    ASSERT(id < POSTING_END && frequency > 0);
    uint32_t posting =
        id << POSTING_ID_SHIFT | (frequency < POSTING_FREQUENT ? frequency : POSTING_FREQUENT);
    uint32_t count = postings->count++;
    if (postings->block_count == 0) {
        if (count < ARRAY_COUNT(postings->few)) {
            insert_item(postings->few, count, posting);
            return;
        }
        insert_block(bytes, postings, 0, postings->few, count);
    }
    uint32_t at = postings->block_count - 1;
    bool is_last = postings->blocks[at].last < posting;
    at = is_last ? at : find_block(postings, 0, posting);
    if (postings->blocks[at].count == BLOCK_POSTINGS_MAX) {
        if (is_last) {
            /* Appending starts a new block instead of splitting the full one, so that building an
             * index leaves full blocks. */
            insert_block(bytes, postings, at + 1, &posting, 1);
            check_block(postings, at + 1);
            return;
        }
        uint32_t half = BLOCK_POSTINGS_MAX / 2;
        insert_block(bytes, postings, at + 1, postings->blocks[at].items + half, half);
        shorten_block(bytes, &postings->blocks[at], half);
        at += postings->blocks[at].last < posting;
    }
    struct postings_block *block = &postings->blocks[at];
    resize_block(bytes, block, block->count + 1);
    insert_item(block->items, block->count - 1, posting);
    block->last = block->items[block->count - 1];
    check_block(postings, at);
}

static void merge_with_previous(uint64_t *bytes, struct postings *postings, uint32_t at)
{
    if (at == 0 || at >= postings->block_count) {
        return;
    }
    struct postings_block *block = &postings->blocks[at];
    if (block[-1].count + block->count <= BLOCK_POSTINGS_MAX / 2) {
        extend_block(bytes, block - 1, block->items, block->count);
        remove_block(bytes, postings, at);
        check_block(postings, at - 1);
    }
}

bool postings_remove(uint64_t *bytes, struct postings *postings, uint32_t id)
{
    if (postings->block_count == 0) {
        bool was_there = remove_item(postings->few, postings->count, id);
        postings->count -= was_there;
        return was_there;
    }
    uint32_t at = find_block(postings, 0, id << POSTING_ID_SHIFT);
    struct postings_block *block = &postings->blocks[at];
    check_block(postings, at);
    if (!remove_item(block->items, block->count, id)) {
        return false;
    }
    postings->count -= 1;
    if (block->count == 1) {
        remove_block(bytes, postings, at);
    } else {
        shorten_block(bytes, block, block->count - 1);
        merge_with_previous(bytes, postings, at + 1);
    }
    merge_with_previous(bytes, postings, at);
    ASSERT(postings->block_count <= postings->count);
    ASSERT(postings->block_count > 0 || postings->count == 0);
    return true;
}

bool postings_free_step(uint64_t *bytes, struct postings *postings)
{
    if (postings->block_count == 0) {
        return false;
    }
    postings->count -= postings->blocks[postings->block_count - 1].count;
    remove_block(bytes, postings, postings->block_count - 1);
    return true;
}

uint32_t postings_seek(const struct postings *postings, struct postings_cursor *cursor, uint32_t id)
{
    uint32_t least = id << POSTING_ID_SHIFT;
    if (postings->block_count == 0) {
        uint32_t at = rank_in(postings->few, postings->count, least);
        return at < postings->count ? postings->few[at] : UINT32_MAX;
    }
    if (cursor->at == NULL || postings->blocks[cursor->block].last < least) {
        cursor->block = find_block(postings, cursor->block, least);
        cursor->at = postings->blocks[cursor->block].items;
        cursor->end = cursor->at + postings->blocks[cursor->block].count;
    }
    uint32_t left = (uint32_t)(cursor->end - cursor->at);
    if (left > NEAR_POSTINGS && cursor->at[NEAR_POSTINGS] >= least) {
        uint32_t below = 0;
        for (uint32_t i = 0; i < NEAR_POSTINGS; i++) {
            /* The compiler vectorises this loop. */
            below += cursor->at[i] < least;
        }
        cursor->at += below;
    } else {
        cursor->at += rank_in(cursor->at, left, least);
    }
    return cursor->at < cursor->end ? *cursor->at++ : UINT32_MAX;
}
