/*
 * defrag.c — see defrag.h.
 */
#include "partition/memory/defrag.h"

#include "io/io.h"
#include "io/linux/io_usage.h"
#include "partition/locks.h"
#include "partition/memory/relief.h"
#include "partition/shard.h"

enum {
    HUGE_PAGES_FROM = 64 << 20, /* bytes in use */
    WASTED_MIN = 16 << 20,      /* bytes: less is not worth a look at every key */
    WASTED_SHARE = 8,           /* of what is allocated */
    STEP_ENTRIES = 128,         /* a quarter of a millisecond at most */
    SHARE_OF_TIME = 10,         /* one part in so many */
    MOVED_SHARE_MIN = 50,       /* of all keys: a pass was worth it */
    REST_MS_MIN = 10 * 1000,
    REST_MS_MAX = 10 * 60 * 1000,
};

static bool is_worth_it(uint64_t allocated, uint64_t active)
{
    uint64_t wasted = active > allocated ? active - allocated : 0;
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
 * use to have them: where memory was given back, and where little is in use at all. */
static void choose_pages(struct defrag *defrag, uint64_t allocated, uint64_t active)
{
    if (defrag->small_until == 0 && is_worth_it(allocated, active)) {
        defrag->small_until = allocated * 2 > HUGE_PAGES_FROM ? allocated * 2 : HUGE_PAGES_FROM;
        io_huge_pages_allow(false);
    } else if (defrag->small_until != 0 && allocated >= defrag->small_until &&
               !is_worth_it(allocated, active)) {
        defrag->small_until = 0;
        io_huge_pages_allow(true);
    }
}

void defrag_look(struct defrag *defrag, uint64_t allocated, uint64_t active)
{
    choose_pages(defrag, allocated, active);
    if (defrag->is_running || !defrag->is_allowed) {
        defrag->is_running = defrag->is_allowed;
        return;
    }
    if (defrag->shard->timer_ms >= defrag->rest_until && is_worth_it(allocated, active)) {
        defrag->is_running = true;
        defrag->partition = 0;
        defrag->position = 0;
        defrag->next_ns = 0;
        defrag->moved_before = defrag->moved;
    }
}

/* The pages go back to the machine at once.  After a pass that moved hardly anything the next one
 * waits, twice as long each time. */
static void end_pass(struct defrag *defrag)
{
    uint64_t moved = defrag->moved - defrag->moved_before;
    defrag->is_running = false;
    if (moved > 0) {
        (void)relief_ask(defrag->relief);
    }
    if (moved > keyspace_stats(&defrag->shard->keyspace).keys / MOVED_SHARE_MIN) {
        defrag->rest_ms = 0;
        return;
    }
    uint64_t rest_ms = defrag->rest_ms == 0 ? REST_MS_MIN : defrag->rest_ms * 2;
    defrag->rest_ms = rest_ms < REST_MS_MAX ? rest_ms : REST_MS_MAX;
    defrag->rest_until = defrag->shard->timer_ms + defrag->rest_ms;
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
    uint32_t left = STEP_ENTRIES;
    while (left > 0 && defrag->partition < shard->keyspace.count) {
        struct kv *kv = shard->keyspace.partitions[defrag->partition];
        uint64_t keys = kv_stats(kv)->keys;
        if (locks_hold_any(shard, defrag->partition, /* is_write= */ true)) {
            defrag->position = 0; /* an overlay may point at its entries */
        } else {
            defrag->moved += kv_defrag(kv, &defrag->position, left);
        }
        defrag->partition += defrag->position == 0;
        left -= keys < left && defrag->position == 0 ? (uint32_t)keys / 2 + 1 : left;
    }
    if (defrag->partition == shard->keyspace.count) {
        end_pass(defrag);
    }
    uint64_t ended_ns = io_clock_ns(shard->io);
    defrag->next_ns = ended_ns + (ended_ns - begun_ns) * (SHARE_OF_TIME - 1);
}

uint64_t defrag_deadline_ns(const struct defrag *defrag)
{
    return defrag->is_running ? defrag->next_ns : UINT64_MAX;
}
