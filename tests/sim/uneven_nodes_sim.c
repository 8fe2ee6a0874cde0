/*
 * uneven_nodes_sim.c — clusters of unequal and tight nodes, which change while a client writes.
 *
 *   uneven_nodes_sim [first seed] [count] [--trace] [--first]
 *
 * A life fills two to six nodes, evenly or with one large tag.  Then nodes join, restart, die,
 * return, are replaced, drained and forgotten, and the operator changes the groups and the
 * replication factor.  A change often begins before the last one has ended.  The client only
 * overwrites, so the data keeps its size, and nobody says FORCE.
 *
 * Invariants (uneven_cluster.h reads the nodes' keyspaces, not what they report)
 *   I59  the cluster's own moves stop no write, and take no node beyond its limit
 *   I60  at rest, a move waits for room only if its group does not fit, and the cluster says so;
 *        a group lacks a replica only if no node has room for it
 *   I61  when all nodes have room again, every move ends and no item is lost
 */
#include "support/uneven_cluster.h"

#include "base/prng.h"
#include "control/status/capacity_check.h"
#include "support/two_node_seeds.h"

enum { LIMIT = 160 * KIB, NODES_MAX = 9, CHANGES = 6, REST_MS = 12000 };

struct life {
    struct prng prng;
    struct sized sized;
    bool is_traced, began_with_two;
    /* This node is dead, and still a member.  NODES_MAX: none is. */
    uint32_t dead;
};

struct totals {
    uint32_t refusals, waits, small_nodes;
};

static uint64_t below(struct life *life, uint64_t bound)
{
    return prng_below(&life->prng, bound);
}

static uint64_t limit_draw(struct life *life)
{
    static const uint32_t percents[] = { 100, 100, 100, 80, 125, 200, 50, 5 };
    return (uint64_t)LIMIT * percents[below(life, ARRAY_COUNT(percents))] / 100;
}

static void trace(const struct life *life, const char *what, uint32_t node, uint64_t number)
{
    if (life->is_traced) {
        printf("%8" PRIu64 " ms  %s node%u %" PRIu64 "\n",
               sim_world_now_ns(life->sized.many->world) / MS, what, node + 1, number);
    }
}

static void command(struct life *life, struct totals *totals, const char *words, uint64_t number)
{
    const char *answer = sized_ask(&life->sized, "%s%" PRIu64, words, number);
    totals->refusals += strncmp(answer, "-ERR not enough room", 20) == 0;
    if (life->is_traced) {
        printf("%s%" PRIu64 ": %s", words, number, answer);
    }
}

/* ── changes ─────────────────────────────────────────────────────────────────────────────────── */

/* No group may lose its majority, so a node fails only while all are whole. */
static bool may_fail(const struct life *life, uint32_t at)
{
    const struct many *many = life->sized.many;
    return life->dead == NODES_MAX && !many->is_down[at] && at > 0 &&
           state_of(&life->sized, at) != MEMBER_LEFT && groups_short_of(&life->sized, 3) == 0 &&
           moves_on(many->machines[0]).running == 0;
}

static void fail_or_mend(struct life *life, struct totals *totals, uint32_t at)
{
    struct sized *sized = &life->sized;
    uint64_t how = below(life, 4);
    if (life->dead != NODES_MAX && state_of(sized, life->dead) != 0 && how > 0) {
        trace(life, "back:", life->dead, 0);
        many_boot(sized->many, life->dead);
        life->dead = NODES_MAX;
    } else if (life->dead != NODES_MAX) {
        command(life, totals, "CLUSTER FORGET node", life->dead + 1);
        write_for(sized, 500);
        life->dead = state_of(sized, life->dead) == 0 ? NODES_MAX : life->dead;
    } else if (may_fail(life, at) && how == 0 && state_of(sized, at) == MEMBER_ACTIVE) {
        uint64_t limit = below(life, 2) == 0 ? limit_on(sized->many->machines[at]) : LIMIT / 20;
        trace(life, "replaced:", at, limit);
        sized_replace(sized, at, limit);
        write_for(sized, 6000);
    } else if (may_fail(life, at)) {
        trace(life, "dies:", at, 0);
        many_crash(sized->many, at, /* power_loss= */ true);
        life->dead = at;
    }
}

static void change(struct life *life, struct totals *totals)
{
    struct sized *sized = &life->sized;
    uint32_t at = 1 + (uint32_t)below(life, sized->many->count - 1);
    uint64_t kind = below(life, 11);
    if (kind < 2 && sized->many->count < NODES_MAX) {
        uint64_t limit = limit_draw(life);
        trace(life, "joins:", sized->many->count, limit);
        (void)sized_add(sized, limit);
    } else if (kind < 4 && at != life->dead) {
        command(life, totals, "CLUSTER DRAIN node", at + 1);
    } else if (kind == 4) {
        command(life, totals, "CONFIG SET CLUSTER replication-factor ", 3 + below(life, 3));
    } else if (kind == 5) {
        command(life, totals, "CONFIG SET CLUSTER groups ", UINT64_C(1) << below(life, 5));
    } else if (kind == 6 && !sized->many->is_down[at] && state_of(sized, at) == MEMBER_ACTIVE) {
        trace(life, "restarts:", at, 0);
        many_crash(sized->many, at, /* power_loss= */ false);
        many_boot(sized->many, at);
    } else {
        fail_or_mend(life, totals, at);
    }
}

/* ── invariants ──────────────────────────────────────────────────────────────────────────────── */

static void serve_for(struct life *life, uint64_t ms)
{
    for (uint64_t passed = 0; passed < ms && test_failures == 0; passed += STEP_MS) {
        write_for(&life->sized, STEP_MS);
        CHECK(life->sized.refused == 0 && fullest_percent(&life->sized) < 100); /* I59 */
    }
}

static uint64_t group_bytes(const struct sized *sized, uint32_t group)
{
    uint64_t most = 0;
    for (uint32_t i = 0; i < sized->many->count; i++) {
        const struct keyspace *keyspace = &sized->many->machines[i]->minidb->shard.keyspace;
        uint64_t bytes = 0;
        for (uint32_t p = 0; !sized->many->is_down[i] && p < group_width(group); p++) {
            bytes += kv_stats(keyspace->partitions[group_first(group) + p])->data_bytes;
        }
        most = bytes > most ? bytes : most;
    }
    return most;
}

/* I60.  A node without data may refuse a single group because its whole share is too large. */
static void waits_check(const struct life *life, struct totals *totals)
{
    const struct many *many = life->sized.many;
    struct cluster *cluster = cluster_on(many->machines[0]);
    uint64_t all_bytes = 0;
    for (uint32_t slot = 0; slot + 1 < cluster->consensus->count; slot++) {
        all_bytes += group_bytes(&life->sized, cluster->consensus->replicas[slot]->group);
    }
    bool waits = false;
    struct move move;
    for (uint32_t at = 0; rebalance_next(cluster, &at, &move);) {
        for (uint32_t i = 0; i < many->count; i++) {
            const struct machine *machine = many->machines[i];
            if (many->is_down[i] ||
                intake_verdict_of(cluster, number_on(machine), move.group) != INTAKE_REFUSED) {
                continue;
            }
            uint64_t after = data_on(machine) == 0
                                 ? all_bytes
                                 : data_on(machine) + group_bytes(&life->sized, move.group);
            /* It may also keep room for groups that wait for a dead node. */
            CHECK(after * 100 > limit_on(machine) * 87 || life->dead != NODES_MAX);
            waits = true;
        }
    }
    CHECK_EQ(waits, moves_on(many->machines[0]).memory_lacking > 0);
    totals->waits += waits;
    totals->small_nodes += moves_on(many->machines[0]).nodes_too_small > 0;
}

/* I60.  A dead node keeps its replicas until it is marked as down. */
static void repairs_check(const struct life *life)
{
    const struct sized *sized = &life->sized;
    struct cluster *cluster = cluster_on(sized->many->machines[0]);
    enum member_state dead = life->dead != NODES_MAX ? state_of(sized, life->dead) : 0;
    for (uint32_t slot = 0; slot + 1 < cluster->consensus->count; slot++) {
        if ((dead != 0 && dead != MEMBER_DOWN) ||
            running_voters(sized, slot) >= cluster_targets(cluster)->placement.replicas_count) {
            continue;
        }
        uint64_t bytes = group_bytes(sized, cluster->consensus->replicas[slot]->group);
        for (uint32_t i = 0; i < sized->many->count; i++) {
            const struct machine *machine = sized->many->machines[i];
            CHECK(sized->many->is_down[i] || votes_on(sized, i, slot) ||
                  state_of(sized, i) != MEMBER_ACTIVE ||
                  intake_is_too_small(cluster, number_on(machine)) ||
                  (data_on(machine) + bytes) * 100 > limit_on(machine) * 87);
        }
    }
}

/* I61 */
static void ending_check(struct life *life)
{
    struct many *many = life->sized.many;
    if (life->dead != NODES_MAX && state_of(&life->sized, life->dead) != 0) {
        many_boot(many, life->dead);
    }
    for (uint32_t i = 0; i < many->count; i++) {
        limit_set(many->machines[i], 100 * (uint64_t)LIMIT);
    }
    /* A life that began with two nodes may have drained one. */
    for (uint32_t i = 0; life->began_with_two && i < 2; i++) {
        (void)sized_add(&life->sized, 100 * (uint64_t)LIMIT);
    }
    serve_for(life, REST_MS);
    struct host_moves moves = moves_on(many->machines[0]);
    for (uint32_t i = 0; i < 60 && moves.running + moves.waiting > 0; i++) {
        serve_for(life, 1000);
        moves = moves_on(many->machines[0]);
    }
    if (life->is_traced) {
        printf("%s", sized_ask(&life->sized, "MIGRATE STATUS"));
    }
    CHECK_EQ(moves.running + moves.waiting + moves.nodes_too_small, 0);
    CHECK_EQ(groups_short_of(&life->sized, 3), 0);
    items_check(&life->sized);
}

/* ── lives ───────────────────────────────────────────────────────────────────────────────────── */

static bool live(uint64_t seed, bool is_traced, struct totals *totals)
{
    static const char *const layouts[] = { "on-demand", "on-demand", "auto", "8", "1" };
    struct life life = { .is_traced = is_traced,
                         .began_with_two = life_has_two_nodes(seed),
                         .dead = NODES_MAX };
    prng_init(&life.prng, seed);
    const char *const options[] = { "partitions", "16", "groups",
                                    layouts[below(&life, ARRAY_COUNT(layouts))], NULL };
    test_failures = 0;
    uint32_t nodes = 3 + (uint32_t)below(&life, 4);
    life.sized = sized_new(seed, life.began_with_two ? 2 : nodes, LIMIT, options);
    struct sized *sized = &life.sized;
    for (uint32_t i = 0; i < sized->many->count; i++) {
        limit_set(sized->many->machines[i], LIMIT + below(&life, 2) * below(&life, LIMIT / 2));
    }
    CHECK(begins(sized_ask(sized, "CONFIG SET CLUSTER down-replace-after 2"), "+OK"));
    fill_to(sized, 55);
    serve_for(&life, 3000);
    sized->tagged_from = below(&life, 3) == 0 ? sized->items : UINT32_MAX;
    fill_to(sized, 60 + below(&life, 35));
    serve_for(&life, 300); /* That took less than a tick, at which leaders tell their sizes. */
    for (uint32_t i = 0; i < CHANGES && test_failures == 0; i++) {
        change(&life, totals);
        bool rests = below(&life, 2) == 0;
        serve_for(&life, rests ? REST_MS : below(&life, 2000));
        if (rests && test_failures == 0 && moves_on(sized->many->machines[0]).running == 0) {
            waits_check(&life, totals);
            repairs_check(&life);
        }
    }
    if (test_failures == 0) {
        ending_check(&life);
    }
    many_free(sized->many);
    if (test_failures > 0) {
        printf("FAIL seed %" PRIu64 " (uneven_nodes_sim %" PRIu64 " 1 --trace)\n", seed, seed);
    }
    return test_failures == 0;
}

int main(int argc, char **argv)
{
    enum { LONG_RUN = 50 };
    uint64_t numbers[2] = { 1, LONG_RUN };
    bool is_traced = false, ends_with_first = false;
    for (int i = 1, count = 0; i < argc; i++) {
        is_traced |= strcmp(argv[i], "--trace") == 0;
        ends_with_first |= strcmp(argv[i], "--first") == 0;
        if (argv[i][0] != '-' && count < 2) {
            numbers[count++] = strtoull(argv[i], NULL, 10);
        }
    }
    (void)setvbuf(stdout, NULL, _IOLBF, 0);
    test_name = "uneven_nodes_sim";
    struct totals totals = { 0 };
    uint32_t passed = 0, failed = 0;
    for (uint64_t i = 0; i < numbers[1] && !(ends_with_first && failed > 0); i++) {
        *(live(numbers[0] + i, is_traced, &totals) ? &passed : &failed) += 1;
    }
    printf("%u commands were refused; at rest moves waited %u times, and nodes were too small %u "
           "times\n",
           totals.refusals, totals.waits, totals.small_nodes);
    if (passed >= LONG_RUN &&
        (totals.refusals == 0 || totals.waits == 0 || totals.small_nodes == 0)) {
        printf("FAIL the nodes are not tight enough\n");
        failed++;
    }
    printf("uneven_nodes_sim: %u passed, %u failed\n", passed, failed);
    return failed > 0;
}
