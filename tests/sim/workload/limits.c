/*
 * limits.c — rounds in which memory and disks fill up and get room again, while replies are lost.
 *
 * A full leader refuses some writes of a pipeline and commits others.  If its replies are lost, the
 * client's node sends all of them again, and by then there may be room.  Nothing here aims at that
 * moment: the limits follow a clock of their own, beside the round's event.
 *
 * A third of the ordinary lives has such rounds, and with SIM_LIMITS=1 all of them do.
 */
#include "workload/workload.h"

#include <stdlib.h>

enum {
    FEW_NAMES = 3,
    MANY_NAMES = 10,
    MANY_LIVES = 20,
};

/* The constant is chosen so that the seeds in killers.txt and runner/plan.py get no limits, except
 * those that are kept for a fault at a limit. */
void limits_draw(struct plan *plan, uint64_t seed)
{
    struct prng prng;
    prng_init(&prng, seed ^ UINT64_C(0x6c696d696aa00000));
    plan->has_limits = prng_chance(&prng, 1, 3) || getenv("SIM_LIMITS") != NULL;
    /* A disk counts as full for two more seconds, which only a patient request outlasts. */
    if (plan->has_limits && prng_chance(&prng, 1, 4)) {
        plan->request_timeout_ms = 5000;
    }
}

/* ── rounds ──────────────────────────────────────────────────────────────────────────────────── */

static enum event event_draw(struct life *life)
{
    static const enum event events[] = { EVENT_NONE,     EVENT_CRASH, EVENT_REGROUP,
                                         EVENT_FAILOVER, EVENT_CUT,   EVENT_RESET };
    /* The other events lose only the replies that are under way at one moment. */
    if (life->plan.nodes > 1 && prng_chance(&life->prng, 2, 3)) {
        return EVENT_DEAF;
    }
    return events[prng_below(&life->prng, life->plan.nodes > 1 ? ARRAY_COUNT(events) : 2)];
}

void limits_run(struct life *life)
{
    static const uint32_t sets[] = { 1u << LIMIT_MEMORY, 1u << LIMIT_MEMORY, 1u << LIMIT_MEMORY,
                                     1u << LIMIT_DISK, 1u << LIMIT_MEMORY | 1u << LIMIT_DISK };
    struct prng *prng = &life->prng;
    enum mix mix = prng_chance(prng, 1, 5) ? MIX_RANDOM : MIX_CHURN;
    if (mix == MIX_CHURN) {
        life->hot_names = 0;
        /* Writes of few keys undo each other.  With many, a reader can tell which have run. */
        for (uint32_t left = prng_chance(prng, 1, 4) ? FEW_NAMES : MANY_NAMES; left > 0; left--) {
            life->hot_names |= 1u << prng_below(prng, life->plan.names_count);
        }
        round_run(life, EVENT_NONE, MIX_STOCK, /* limits= */ 0);
    }
    enum event event = event_draw(life);
    if (!life->has_failed) {
        round_run(life, event, mix, sets[prng_below(prng, ARRAY_COUNT(sets))]);
    }
}

/* ── within a round ──────────────────────────────────────────────────────────────────────────── */

/* Returns a set of nodes: the leader of some key, a majority, or all. */
static uint32_t victims_draw(struct life *life)
{
    uint32_t count = nodes_count(life->nodes);
    uint32_t victims = 0;
    switch (prng_below(&life->prng, 3)) {
    case 0:
        return nodes_leaders(life->nodes, (uint32_t)prng_below(&life->prng, PARTITIONS));
    case 1:
        while ((uint32_t)__builtin_popcount(victims) <= count / 2) {
            victims |= 1u << prng_below(&life->prng, count);
        }
        return victims;
    default:
        return (1u << count) - 1;
    }
}

static void limit_switch(struct round *round, enum limit limit)
{
    struct life *life = round->life;
    round->full[limit] = round->full[limit] != 0 ? 0 : victims_draw(life);
    round->has_lost_reserve |= nodes_limit(life->nodes, limit, round->full[limit]);
    if (life->is_traced) {
        printf("  after %" PRIu64 ", the set of nodes with %s is %x\n", life->clock,
               limit == LIMIT_MEMORY ? "full memory" : "a full disk", round->full[limit]);
    }
}

/* A limit may last for a part of a pipeline or through an election, so all scales are as likely.
 * Room lasts longer, or most repetitions would only be refused again. */
static uint64_t span_draw_ns(const struct round *round)
{
    struct life *life = round->life;
    bool has_room = (round->full[LIMIT_MEMORY] | round->full[LIMIT_DISK]) == 0;
    uint64_t most_ns = life->plan.request_timeout_ms * NS_PER_MILLISECOND;
    uint64_t scale = prng_below(&life->prng, has_room && prng_chance(&life->prng, 2, 3) ? 1 : 9);
    return 1 + prng_below(&life->prng, most_ns >> scale);
}

uint64_t limits_begin(struct round *round)
{
    struct life *life = round->life;
    if (round->limits == 0) {
        return UINT64_MAX;
    }
    for (enum limit limit = 0; limit < LIMITS; limit++) {
        if (round_has_limit(round, limit) && prng_chance(&life->prng, 5, 6)) {
            limit_switch(round, limit);
        }
    }
    /* The nodes may or may not have told each other when the clients begin. */
    nodes_wait(life->nodes, prng_chance(&life->prng, 1, 2) ? 0 : prng_below(&life->prng, 600));
    return nodes_now_ns(life->nodes) + span_draw_ns(round);
}

uint64_t limits_step(struct round *round)
{
    struct life *life = round->life;
    enum limit limit;
    do {
        limit = (enum limit)prng_below(&life->prng, LIMITS);
    } while (!round_has_limit(round, limit));
    limit_switch(round, limit);
    return nodes_now_ns(life->nodes) + span_draw_ns(round);
}

/* ── counts ──────────────────────────────────────────────────────────────────────────────────── */

void limits_count(const struct round *round)
{
    struct limit_counts *counts = &round->life->totals->limits;
    for (uint32_t i = 0; i < round->count; i++) {
        counts->out_of_memory += value_limit(&round->queries[i].error) == LIMIT_MEMORY;
        counts->disk_full += value_limit(&round->queries[i].error) == LIMIT_DISK;
        counts->overtaken += query_is_overtaken(&round->queries[i]);
    }
}

/* The links of these lives are not encrypted, and carry replies as a client gets them. */
void limits_note_loss(void *counts, struct slice bytes)
{
    for (size_t at = 0; at < bytes.size; at++) {
        struct slice rest = slice_make(bytes.data + at, bytes.size - at);
        ((struct limit_counts *)counts)->lost +=
            slice_begins(rest, "-OOM ") || slice_begins(rest, "-MISCONF ");
    }
}

bool limits_report(const struct limit_counts *sum)
{
    printf("%" PRIu64 " lives with limits: %" PRIu64 " OOM, %" PRIu64 " MISCONF, %" PRIu64
           " refusals whose reply was lost, %" PRIu64 " writes overtaken\n",
           sum->lives, sum->out_of_memory, sum->disk_full, sum->lost, sum->overtaken);
    bool is_thin = sum->lives >= MANY_LIVES &&
                   (sum->lost < sum->lives / 2 || sum->out_of_memory == 0 || sum->disk_full == 0);
    if (is_thin) {
        printf("FAIL too few writes were refused, or too few refusals were lost\n");
    }
    return !is_thin;
}
