/*
 * defrag.c — see defrag.h.
 */
#include "partition/memory/defrag.h"

#include "base/order.h"
#include "io/io.h"
#include "io/linux/io_usage.h"
#include "partition/locks.h"
#include "partition/memory/relief.h"
#include "partition/shard.h"
#include "search/index/index.h"
#include "search/indexes.h"
#include "storage/kv/kv_defrag.h"

enum {
    HUGE_PAGES_FROM = 64 << 20, /* bytes in use */
    WASTED_MIN = 16 << 20,      /* bytes: less is not worth a look at every key */
    WASTED_SHARE = 8,           /* of what is allocated */
    STEP_BLOCKS = 128,          /* a quarter of a millisecond at most */
    SHARE_OF_TIME = 10,         /* one part in so many */
    MOVED_SHARE_MIN = 50,       /* of all blocks: a pass was worth it */
    REST_MS_MIN = 10 * 1000,
    REST_MS_MAX = 10 * 60 * 1000,
};

static bool is_worth_it(uint64_t allocated, uint64_t wasted)
{
    return wasted >= WASTED_MIN && wasted >= allocated / WASTED_SHARE;
}

void defrag_init(struct defrag *defrag, struct shard *shard, struct relief *relief)
{
    *defrag = (struct defrag){ .shard = shard, .relief = relief, .small_until = HUGE_PAGES_FROM };
}

void defrag_expect(struct defrag *defrag, uint64_t bytes)
{
    if (bytes >= defrag->small_until) {
        defrag->small_until = 0;
        io_huge_pages_allow(true);
    }
}

/* Huge pages make many keys quicker to reach.  But the kernel fills the holes between what is in
 * use to have them: where memory was given back, and where little is in use at all.  Blocks with
 * pages of their own leave such holes without wasting anything, so the peak counts, too. */
static void choose_pages(struct defrag *defrag, uint64_t allocated, uint64_t wasted)
{
    bool is_huge = defrag->small_until == 0;
    defrag->huge_peak = is_huge ? max_u64(defrag->huge_peak, allocated) : allocated;
    bool has_holes = is_worth_it(allocated, wasted) || allocated < defrag->huge_peak / 2;
    if (is_huge && has_holes) {
        defrag->small_until = max_u64(allocated * 2, HUGE_PAGES_FROM);
        io_huge_pages_allow(false);
    } else if (!is_huge && !has_holes && allocated >= defrag->small_until) {
        defrag->small_until = 0;
        io_huge_pages_allow(true);
    }
}

void defrag_look(struct defrag *defrag, uint64_t allocated, uint64_t active)
{
    uint64_t wasted = active > allocated ? active - allocated : 0;
    choose_pages(defrag, allocated, wasted);
    defrag->wasted_least = min_u64(defrag->wasted_least, wasted);
    if (defrag->is_running && !defrag->is_allowed) {
        if (defrag->at < defrag->shard->keyspace.count) {
            kv_defrag_end(defrag->shard->keyspace.partitions[defrag->at]);
        }
        defrag->is_running = false;
    }
    bool is_resting = defrag->shard->timer_ms < defrag->rest_until;
    if (defrag->is_allowed && !defrag->is_running &&
        is_worth_it(allocated, is_resting ? wasted - defrag->wasted_least : wasted)) {
        defrag->is_running = true;
        defrag->at = 0;
        defrag->mover = (struct mover){ 0 };
        defrag->next_ns = 0;
        defrag->wasted_least = wasted;
    }
}

/* The pages go back to the machine at once.  After a pass that moved hardly anything the next one
 * waits, twice as long each time.  But locks and readers soon let go of what they hold. */
static void end_pass(struct defrag *defrag)
{
    const struct mover *mover = &defrag->mover;
    uint64_t few = mover->seen / MOVED_SHARE_MIN;
    defrag->is_running = false;
    if (mover->moved > 0) {
        (void)relief_ask(defrag->relief);
    }
    if (mover->moved > few) {
        defrag->rest_ms = 0;
    } else if (mover->held > few || defrag->rest_ms == 0) {
        defrag->rest_ms = REST_MS_MIN;
    } else {
        defrag->rest_ms = min_u64(defrag->rest_ms * 2, REST_MS_MAX);
    }
    defrag->rest_until = defrag->shard->timer_ms + defrag->rest_ms;
}

/* A pass visits the partitions, and then the search indexes. */
static uint32_t owners_count(const struct keyspace *keyspace)
{
    return keyspace->count + (keyspace->indexes != NULL ? indexes_count(keyspace->indexes) : 0);
}

/* True: this one of them is done. */
static bool visit(struct shard *shard, uint32_t at, struct mover *mover)
{
    const struct keyspace *keyspace = &shard->keyspace;
    if (at >= keyspace->count) {
        return index_defrag(indexes_at(keyspace->indexes, at - keyspace->count)->contents, mover);
    }
    /* An overlay may point at the entries of a partition that has locks. */
    mover->reach = locks_hold_any(shard, at, /* is_write= */ true) ? MOVE_NOTHING : MOVE_ALL;
    return kv_defrag(keyspace->partitions[at], mover);
}

void defrag_step(struct defrag *defrag)
{
    struct shard *shard = defrag->shard;
    if (!defrag->is_running) {
        return;
    }
    uint64_t begun_ns = io_clock_ns(shard->io);
    if (begun_ns < defrag->next_ns) {
        return;
    }
    struct mover *mover = &defrag->mover;
    uint64_t moved = mover->moved;
    mover->seen_max = mover->seen + STEP_BLOCKS;
    while (mover_goes_on(mover) && defrag->at < owners_count(&shard->keyspace)) {
        defrag->at += visit(shard, defrag->at, mover);
        mover->seen_max -= 1; /* an empty partition takes time, too */
    }
    defrag->moved += mover->moved - moved;
    if (defrag->at >= owners_count(&shard->keyspace)) {
        end_pass(defrag);
    }
    uint64_t ended_ns = io_clock_ns(shard->io);
    defrag->next_ns = ended_ns + (ended_ns - begun_ns) * (SHARE_OF_TIME - 1);
}

uint64_t defrag_deadline_ns(const struct defrag *defrag)
{
    return defrag->is_running ? defrag->next_ns : UINT64_MAX;
}
