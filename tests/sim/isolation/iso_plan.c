/*
 * iso_plan.c — the troubles, and what a seed draws: the cluster, its limits, and who is where.
 *
 * Seeds take the rows of the table in turn, so that a short run meets every trouble.  A new row
 * changes the trouble of most seeds: choose kept_seeds (isolation_sim.c) anew then.
 */
#include "base/compiler.h"
#include "isolation/iso.h"
#include "support/local_read_seeds.h"
#include "support/two_node_seeds.h"

#define READS_LARGE "EVAL return(redis.call('GET',KEYS[1])) 1 @1large"
#define COUNTS "EVAL return(redis.call('INCR',KEYS[1])) 1 @1count"

/* In `repeated`, a '?' stands for a letter that differs from connection to connection. */
static const struct iso_trouble troubles[] = {
    { "GETs", ISO_LARGE_READS, .repeated = "GET @1large", .mebibytes = 48, .connections = 1 },
    { "GETs on many connections", ISO_LARGE_READS, .repeated = "GET @1large", .mebibytes = 36,
      .connections = 12 },
    { "LRANGEs", ISO_LARGE_READS, .repeated = "LRANGE @1list 0 -1", .mebibytes = 36,
      .connections = 2 },
    { "MGETs", ISO_LARGE_READS, .repeated = "MGET @1large @2none", .spans_groups = true,
      .mebibytes = 36, .connections = 2 },
    { "scripts that read", ISO_LARGE_ANSWERS, .repeated = READS_LARGE, .mebibytes = 24,
      .connections = 2 },
    { "GETEXs", ISO_LARGE_ANSWERS, .repeated = "GETEX @1large PERSIST", .mebibytes = 24,
      .connections = 2 },
    { "transactions that read and write", ISO_LARGE_ANSWERS,
      .repeated = "MULTI ; INCR @1count ; GET @1large ; EXEC", .mebibytes = 24, .connections = 2 },
    { "a subscriber", ISO_SUBSCRIBER, .opening = "SUBSCRIBE news",
      .repeated = "PUBLISH news #10000", .mebibytes = 24, .connections = 2 },
    { "a flood of large writes", ISO_FLOOD, .repeated = "SET @1flood? #12000", .mebibytes = 8,
      .connections = 6 },
    { "a flood of small requests", ISO_FLOOD, .repeated = "INCR @1count ; GET @2none",
      .times = 5000, .connections = 3 },
    { "a flood of scripts and reads", ISO_FLOOD, .repeated = COUNTS " ; GET @1count", .times = 300,
      .connections = 3 },
    { "a flood of writes of two keys", ISO_FLOOD, .repeated = "MSET @1flood? #2000 @2flood? #2000",
      .mebibytes = 3, .connections = 4 },
    { "half a request", ISO_STALL, .repeated = "SET @1flood? #4000000", .times = 1,
      .connections = 12, .is_cut_short = true },
    { "an open transaction", ISO_STALL, .opening = "WATCH @1shared ; MULTI",
      .repeated = "SET @1flood? #12000", .mebibytes = 36, .connections = 4, .is_cut_short = true },
    { "a pipeline behind a pop", ISO_STALL, .opening = "BLPOP @1jobs @2jobs 0",
      .repeated = "SET @1flood? #12000 ; TIME", .mebibytes = 36, .connections = 4 },
    { "a pipeline behind a long reply", ISO_STALL, .opening = "LRANGE @1long 0 -1",
      .repeated = "INCR @1count ; TIME ; " COUNTS, .times = 50, .connections = 3 },
    { "a cut link", ISO_FAULT_ALONE, .fault = ISO_LINK_CUT },
    { "transactions across a cut link", ISO_TRANSACTION, ISO_LINK_CUT,
      .repeated = "MULTI ; INCR @2count ; INCRBY @1shared 0 ; EXEC", .spans_groups = true,
      .times = 3, .connections = 3, .needs_groups = true },
    { "a group without majority", ISO_FAULT_ALONE, ISO_NO_MAJORITY, .needs_groups = true },
    { "a pipeline for a group without majority", ISO_HELD, ISO_NO_MAJORITY,
      .repeated = "GET @2none ; TIME", .times = 2, .connections = 2, .needs_groups = true },
    { "a flood for a group without majority", ISO_HELD, ISO_NO_MAJORITY,
      .repeated = "SET @2flood? #12000", .mebibytes = 36, .connections = 6, .needs_groups = true },
    { "a flood of transactions for a group without majority", ISO_HELD, ISO_NO_MAJORITY,
      .repeated = "MSET @1flood? #6000 @2flood? #6000", .spans_groups = true, .mebibytes = 36,
      .connections = 6, .needs_groups = true },
    { "transactions that lose a group", ISO_TRANSACTION, ISO_NO_MAJORITY,
      .repeated = "MSET @2stuck? 1 @1stuck? 1 ; TIME", .spans_groups = true, .times = 100,
      .connections = 12, .needs_groups = true },
    { "writes behind locked keys", ISO_TRANSACTION, ISO_NO_MAJORITY,
      .repeated = "MSET @2stuck? 1 @1stuck? 1 ; TIME", .rival = "SET @1stuck? 2 ; TIME",
      .times = 100, .connections = 12, .needs_groups = true, .spans_groups = true },
    { "a slow disk", ISO_FAULT_ALONE, .fault = ISO_SLOW_DISK },
    { "a flood for a slow disk", ISO_FLOOD, ISO_SLOW_DISK, .repeated = "SET @2flood? #12000",
      .mebibytes = 8, .connections = 4 },
};

static void cluster_draw(struct iso *iso)
{
    static const struct {
        uint32_t nodes, groups;
    } shapes[] = { { 1, 1 }, { 3, 1 }, { 3, 1 }, { 3, 4 }, { 5, 8 }, { 5, 16 } };
    const struct iso_trouble *trouble = iso->plan.trouble;
    uint32_t first = trouble->fault == ISO_NO_MAJORITY ? 4
                     : trouble->needs_groups           ? 3
                     : trouble->fault != ISO_NO_FAULT  ? 1
                                                       : 0;
    uint32_t shape = first + iso_draw(iso, (uint32_t)ARRAY_COUNT(shapes) - first);
    iso->plan.nodes = shapes[shape].nodes;
    iso->plan.groups = shapes[shape].groups;
    /* A fault of either of two nodes spares no group. */
    if (iso->plan.nodes > 1 && trouble->fault == ISO_NO_FAULT && life_has_two_nodes(iso->seed)) {
        iso->plan.nodes = 2;
    }
}

void iso_plan_draw(struct iso *iso)
{
    static const char *const policies[] = { "noeviction", "noeviction", "allkeys-lru",
                                            "allkeys-random", "volatile-lfu" };
    static const enum iso_limits limits[] = { ISO_ALL_LIMITS, ISO_ALL_LIMITS, ISO_CLIENT_LIMITS,
                                              ISO_MAXMEMORY_ALONE, ISO_CONTAINER };
    struct iso_plan *plan = &iso->plan;
    const struct iso_trouble *trouble = &troubles[iso->seed % ARRAY_COUNT(troubles)];
    plan->trouble = trouble;
    cluster_draw(iso);
    plan->limits = limits[iso_draw(iso, ARRAY_COUNT(limits))];
    plan->policy = policies[iso_draw(iso, ARRAY_COUNT(policies))];
    plan->is_ordered = iso_draw(iso, 3) == 0;
    plan->has_leases = iso_draw(iso, 2) == 0;
    plan->reads_locally = life_reads_locally(iso->seed);
    plan->is_at_leader = iso_draw(iso, 2) == 0 || plan->nodes == 1;
    /* Scripts and a common key can spread a delay, so lives without them are judged too. */
    plan->steps = (1u << ISO_STEPS) - 1;
    plan->steps &= iso_draw(iso, 2) == 0 ? ~(uint32_t)ISO_SCRIPTS : UINT32_MAX;
    plan->steps &= iso_draw(iso, 2) == 0 ? ~(1u << ISO_SHARED_KEY) : UINT32_MAX;
    plan->volume_bytes = trouble->mebibytes * ISO_MIB / (iso_draw(iso, 3) == 0 ? 4 : 1);
    plan->large_bytes = 30000u << iso_draw(iso, 5);
    plan->trouble_ms = iso_draw(iso, 8) == 0 ? 12000 : 4000; /* some limits apply after 10 s */
    plan->disk_delay_ms = 200u << iso_draw(iso, 5);
    plan->kills = iso_draw(iso, 2) == 0;
    plan->connections = trouble->connections - iso_draw(iso, trouble->connections / 2 + 1);
    plan->reading = (enum iso_reading)iso_draw(iso, ISO_READS_SLOWLY + 1);
    if (trouble->kind == ISO_SUBSCRIBER || trouble->kind == ISO_STALL) {
        plan->reading = ISO_NEVER_READS;
    }
    /* Not drawn, so that a short run checks the bounds that subscribers come closest to. */
    uint64_t turn = iso->seed / ARRAY_COUNT(troubles) % 3;
    if (trouble->kind == ISO_SUBSCRIBER && turn > 0) {
        plan->limits = turn == 1 ? ISO_PUBSUB_LIMIT : ISO_MAXMEMORY_ALONE;
        plan->is_paced = turn == 2;
    }
}

/* A node whose disk cannot keep up with a flood has to stop taking requests. */
static bool overloads_disk(const struct iso *iso)
{
    return iso->plan.trouble->fault == ISO_SLOW_DISK && iso->plan.trouble->kind == ISO_FLOOD;
}

bool iso_spares_tag(const struct iso *iso, uint32_t tag)
{
    if (iso->plan.trouble->fault == ISO_NO_MAJORITY) {
        return __builtin_popcount(iso->tags[tag].replicas & iso->faulty) < 2;
    }
    return !overloads_disk(iso) || !iso_has(iso->faulty, iso->tags[tag].leader);
}

bool iso_spares_node(const struct iso *iso, uint32_t node)
{
    return !iso_has(iso->faulty, node) ||
           (iso->plan.trouble->fault != ISO_NO_MAJORITY && !overloads_disk(iso));
}

uint32_t iso_draw_among(struct iso *iso, uint32_t set)
{
    for (uint32_t skipped = iso_draw(iso, (uint32_t)__builtin_popcount(set)); skipped > 0;) {
        set &= set - 1;
        skipped -= 1;
    }
    return (uint32_t)__builtin_ctz(set);
}

/* The near tag suits if the fault spares its leader, and the far one is in another group. */
static bool near_tag_suits(const struct iso *iso)
{
    const struct iso_tag *near = &iso->tags[iso->near_tag];
    return iso_spares_tag(iso, iso->near_tag) && !iso_has(iso->faulty, near->leader) &&
           near->group != iso->tags[iso->far_tag].group;
}

void iso_plan_place(struct iso *iso)
{
    uint32_t all = (1u << iso->plan.nodes) - 1;
    iso->far_tag = iso_draw(iso, ISO_TAGS);
    const struct iso_tag *far = &iso->tags[iso->far_tag];
    switch (iso->plan.trouble->fault) {
    case ISO_NO_FAULT:
        break;
    case ISO_LINK_CUT:
        iso->culprit_node = iso_draw_among(iso, all & ~(1u << far->leader));
        iso->faulty = 1u << iso->culprit_node | 1u << far->leader;
        break;
    case ISO_NO_MAJORITY:
        iso->faulty = far->replicas & ~(1u << iso_draw_among(iso, far->replicas));
        iso->culprit_node = iso_draw_among(iso, all & ~iso->faulty);
        break;
    case ISO_SLOW_DISK:
        iso->faulty = 1u << iso_draw_among(iso, far->replicas);
        iso->culprit_node = iso_draw_among(iso, all);
        break;
    }
    iso->near_tag = iso_draw(iso, ISO_TAGS);
    for (uint32_t i = 0; i < ISO_TAGS && !near_tag_suits(iso); i++) {
        iso->near_tag = (iso->near_tag + 1) % ISO_TAGS;
    }
    if (iso->plan.trouble->fault == ISO_NO_FAULT) {
        uint32_t leader = 1u << iso->tags[iso->near_tag].leader;
        iso->culprit_node = iso_draw_among(iso, iso->plan.is_at_leader ? leader : all & ~leader);
    }
}

void iso_plan_print(const struct iso *iso)
{
    static const char *const limits[] = { "all limits", "client limits", "maxmemory alone",
                                          "a container", "the pubsub limit" };
    static const char *const readings[] = { "reads", "never reads", "reads after sending",
                                            "reads slowly" };
    const struct iso_plan *plan = &iso->plan;
    const struct iso_tag *near = &iso->tags[iso->near_tag];
    const char *role = near->leader == iso->culprit_node            ? "leader"
                       : iso_has(near->replicas, iso->culprit_node) ? "follower"
                                                                    : "no replica";
    printf("seed %" PRIu64 " (%s); %u nodes, %u groups%s; %s, %s", iso->seed, plan->trouble->name,
           plan->nodes, plan->groups, plan->is_ordered ? ", ordered" : "", limits[plan->limits],
           plan->policy);
    printf("%s%s%s%s", iso->tiering.is_on ? ", values on disk" : "",
           plan->reads_locally ? ", local reads"
           : plan->has_leases  ? ", leases"
                               : "",
           (plan->steps & ISO_SCRIPTS) != 0 ? ", scripts" : "",
           iso_has(plan->steps, ISO_SHARED_KEY) ? ", a shared key" : "");
    if (plan->connections > 0) {
        printf("; %u at node%u (%s), %s", plan->connections, iso->culprit_node + 1, role,
               readings[plan->reading]);
    }
    for (uint32_t i = 0; i < plan->nodes; i++) {
        if (iso_has(iso->faulty, i)) {
            printf("; fault at node%u", i + 1);
        }
    }
    printf("; near partition %u led by node%u, far %u by node%u\n", iso->near_tag, near->leader + 1,
           iso->far_tag, iso->tags[iso->far_tag].leader + 1);
}
