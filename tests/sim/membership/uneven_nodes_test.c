/*
 * uneven_nodes_test.c — data goes only where it fits: after a death, at a drain, a merge, a join, a
 * split and a replacement.  uneven_nodes_sim.c mixes all of these at random.
 */
#include "support/uneven_cluster.h"

#include "control/status/self_report.h"
#include "services/admin/safe_to_stop.h"

enum { LIMIT = 400 * KIB, TINY = LIMIT / 20, LARGE = 4 * LIMIT };

static const char *const split[] = { "partitions", "32", "groups", "32", NULL };
static const char *const on_demand[] = { "partitions", "32", "groups", "on-demand", NULL };
static const char *const one_group[] = { "partitions", "32", "groups", "1", NULL };
static const char *const cache[] = { "partitions",       "32",          "groups", "on-demand",
                                     "maxmemory-policy", "allkeys-lru", NULL };

static struct sized filled(uint32_t count, uint64_t percent, const char *const *options)
{
    struct sized sized = sized_new(/* seed= */ count + percent, count, LIMIT, options);
    fill_to(&sized, percent);
    write_for(&sized, 1000);
    many_settle(sized.many, count);
    fill_to(&sized, percent);
    write_for(&sized, 1000);
    return sized;
}

static void ends_well(struct sized *sized)
{
    CHECK_EQ(sized->refused, 0);
    items_check(sized);
    many_free(sized->many);
}

static void limits_set(const struct sized *sized, uint64_t bytes)
{
    for (uint32_t i = 0; i < sized->many->count; i++) {
        limit_set(sized->many->machines[i], bytes);
    }
}

static bool says(const char *text, const char *part)
{
    if (strstr(text, part) == NULL) {
        printf("it says: %s\n", text);
    }
    return strstr(text, part) != NULL;
}

static void lose(struct sized *sized, uint32_t at)
{
    CHECK(begins(sized_ask(sized, "CONFIG SET CLUSTER down-replace-after 2"), "+OK"));
    many_crash(sized->many, at, /* power_loss= */ true);
    write_for(sized, 15000);
}

/* Returns what safe-to-stop says against a stop of the first node. */
static const char *stop_objection(const struct sized *sized, struct buffer *why)
{
    struct stop_facts *facts = stop_facts_new();
    for (uint32_t i = 0; i < sized->many->count; i++) {
        struct buffer report = { 0 };
        if (!sized->many->is_down[i]) {
            self_report_write(cluster_on(sized->many->machines[i]), &report);
        }
        stop_facts_add(facts, slice_from(sized->many->machines[i]->config.node_id),
                       buffer_slice(&report));
        buffer_free(&report);
    }
    CHECK(!stop_is_safe(facts, slice_from("node1"), why));
    stop_facts_free(facts);
    buffer_append_byte(why, '\0');
    return why->data;
}

/* ── a death ─────────────────────────────────────────────────────────────────────────────────── */

TEST(after_a_death_the_groups_that_fit_are_restored_and_the_rest_is_named)
{
    struct sized sized = filled(4, 80, split);
    struct buffer why = { 0 };
    uint32_t at_first = 32 * 3 / 4;
    lose(&sized, 3);
    uint32_t left = groups_short_of(&sized, 3);
    CHECK(left > 0 && left < at_first);
    CHECK(fullest_percent(&sized) <= 90);
    struct host_moves moves = moves_on(sized.many->machines[1]);
    CHECK_EQ(moves.replicas_without_room, left);
    CHECK_EQ(moves.running, 0);
    CHECK(says(moves.waiting_for, "of max-data (it has 400.0 KiB)"));
    CHECK(says(stop_objection(&sized, &why), "has no room for the missing replicas of"));
    /* The figure is what it takes: a little less is not enough. */
    limits_set(&sized, LIMIT + moves.memory_lacking / 3 - LIMIT / 20);
    write_for(&sized, 5000);
    CHECK(groups_short_of(&sized, 3) > 0);
    limits_set(&sized, LIMIT + moves.memory_lacking / 3 + LIMIT / 100);
    write_for(&sized, 5000);
    CHECK_EQ(groups_short_of(&sized, 3), 0);
    CHECK_EQ(moves_on(sized.many->machines[1]).memory_lacking, 0);
    buffer_free(&why);
    ends_well(&sized);
}

/* All nodes but the fifth are too full to take another group. */
static struct sized tight_but_one(uint32_t count)
{
    struct sized sized = filled(count, 80, split);
    for (uint32_t i = 0; i < count; i++) {
        struct machine *machine = sized.many->machines[i];
        limit_set(machine, i == 4 ? 4 * LARGE : data_on(machine) * 100 / 89 + 1);
    }
    write_for(&sized, 3000);
    return sized;
}

static void check_repaired_by(const struct sized *sized, const struct machine *roomy)
{
    const struct consensus *consensus = cluster_on(roomy)->consensus;
    for (uint32_t slot = 0; slot + 1 < consensus->count; slot++) {
        CHECK(running_voters(sized, slot) == 3 || !consensus->replicas[slot]->is_vacant);
    }
    CHECK(fullest_percent(sized) <= 90);
    CHECK_EQ(moves_on(roomy).replicas_without_room, groups_short_of(sized, 3));
    CHECK_EQ(moves_on(roomy).running, 0);
}

TEST(a_repair_uses_the_node_that_has_room)
{
    static const struct {
        uint32_t nodes;
        bool forgets;
    } cases[] = { { 5, false }, { 5, true }, { 18, false } };
    for (uint32_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct sized sized = tight_but_one(cases[i].nodes);
        struct machine *roomy = sized.many->machines[4];
        if (cases[i].forgets) {
            many_crash(sized.many, 3, /* power_loss= */ true);
            write_for(&sized, 5000);
            CHECK(begins(sized_ask(&sized, "CLUSTER FORGET node4"), "+OK"));
            write_for(&sized, 8000);
        } else {
            lose(&sized, 3);
        }
        check_repaired_by(&sized, roomy);
        /* The substitute gives its replicas back when their own nodes have room. */
        uint64_t most = data_on(roomy);
        limits_set(&sized, 4 * LARGE);
        write_for(&sized, 8000);
        CHECK(data_on(roomy) < most);
        CHECK_EQ(groups_short_of(&sized, 3) + moves_on(roomy).waiting, 0);
        ends_well(&sized);
    }
}

TEST(forget_is_never_refused_and_a_new_node_takes_what_is_missing)
{
    struct sized sized = filled(4, 85, split);
    many_crash(sized.many, 3, /* power_loss= */ true);
    write_for(&sized, 5000);
    CHECK(begins(sized_ask(&sized, "CLUSTER FORGET node4"), "+OK"));
    write_for(&sized, 5000);
    CHECK(groups_short_of(&sized, 3) > 0);
    (void)sized_add(&sized, LIMIT);
    write_for(&sized, 20000);
    CHECK_EQ(groups_short_of(&sized, 3), 0);
    ends_well(&sized);
}

/* Three voters outlast a death.  Four do not, if one of them is forgotten. */
TEST(a_forgotten_node_loses_its_votes_although_nobody_has_room_for_its_groups)
{
    static const char *const four_copies[] = { "partitions",         "32", "groups", "32",
                                               "replication-factor", "4",  NULL };
    struct sized sized = filled(5, 85, four_copies);
    many_crash(sized.many, 4, /* power_loss= */ true);
    write_for(&sized, 5000);
    CHECK(begins(sized_ask(&sized, "CLUSTER FORGET node5"), "+OK"));
    write_for(&sized, 5000);
    CHECK(groups_short_of(&sized, 4) > 0);
    CHECK_EQ(moves_on(sized.many->machines[1]).replicas_without_room, groups_short_of(&sized, 4));
    many_crash(sized.many, 3, /* power_loss= */ true);
    many_wait(sized.many, 5000);
    ends_well(&sized);
}

TEST(a_large_cluster_waits_for_room_too)
{
    struct sized sized = sized_new(5, 18, LIMIT / 4, split);
    fill_to(&sized, 88);
    write_for(&sized, 3000);
    for (uint32_t i = 0; i < 18; i++) {
        limit_set(sized.many->machines[i], data_on(sized.many->machines[i]) * 100 / 88);
    }
    write_for(&sized, 3000);
    CHECK(begins(sized_ask(&sized, "CLUSTER DRAIN node18"), "-ERR not enough room"));
    lose(&sized, 17);
    CHECK(groups_short_of(&sized, 3) > 0);
    CHECK_EQ(moves_on(sized.many->machines[9]).replicas_without_room, groups_short_of(&sized, 3));
    limits_set(&sized, LIMIT);
    write_for(&sized, 10000);
    CHECK_EQ(groups_short_of(&sized, 3), 0);
    ends_well(&sized);
}

/* ── commands ────────────────────────────────────────────────────────────────────────────────── */

TEST(what_cannot_fit_is_refused_with_the_figures)
{
    static const char *const commands[] = { "CLUSTER DRAIN node4", "CONFIG SET CLUSTER groups 1",
                                            "CONFIG SET CLUSTER replication-factor 4" };
    for (uint32_t i = 0; i < ARRAY_COUNT(commands); i++) {
        struct sized sized = filled(4, 80, split);
        uint64_t epoch = cluster_on(sized.many->machines[0])->members.epoch;
        const char *answer = sized_ask(&sized, "%s", commands[i]);
        CHECK(begins(answer, "-ERR not enough room"));
        CHECK(says(answer, "of max-data (it has 400.0 KiB)"));
        CHECK_EQ(cluster_on(sized.many->machines[0])->members.epoch, epoch);
        limits_set(&sized, LIMIT * 5 / 4);
        write_for(&sized, 1000);
        CHECK(begins(sized_ask(&sized, "%s", commands[i]), "+OK"));
        write_for(&sized, 10000);
        many_settle(sized.many, 4);
        ends_well(&sized);
    }
}

TEST(force_overrides_a_refusal_and_ends_with_its_moves)
{
    static const char *const commands[] = { "CLUSTER DRAIN node4 FORCE",
                                            "CONFIG SET CLUSTER groups 1 FORCE" };
    for (uint32_t i = 0; i < ARRAY_COUNT(commands); i++) {
        struct sized sized = filled(4, 75, split);
        CHECK(begins(sized_ask(&sized, "%s", commands[i]), "+OK"));
        many_wait(sized.many, 20); /* the answer may come before this node has applied the change */
        CHECK(cluster_on(sized.many->machines[0])->members.is_forced);
        many_wait(sized.many, 10000);
        many_settle(sized.many, 4);
        CHECK(fullest_percent(&sized) > 90);
        CHECK(!cluster_on(sized.many->machines[0])->members.is_forced);
        ends_well(&sized);
    }
}

static void moves_hold(const struct sized *sized, bool are_held)
{
    for (uint32_t i = 0; i < sized->many->count; i++) {
        cluster_on(sized->many->machines[i])->are_moves_held = are_held;
    }
}

TEST(a_drain_that_stops_fitting_waits_until_it_is_forced)
{
    struct sized sized = filled(4, 50, split);
    moves_hold(&sized, true);
    CHECK(begins(sized_ask(&sized, "CLUSTER DRAIN node4"), "+OK"));
    fill_to(&sized, 85);
    write_for(&sized, 1000);
    moves_hold(&sized, false);
    write_for(&sized, 15000);
    CHECK_EQ(state_of(&sized, 3), MEMBER_DRAINING);
    CHECK_EQ(groups_short_of(&sized, 3), 0);
    CHECK_EQ(moves_on(sized.many->machines[0]).replicas_without_room, 0);
    CHECK(says(sized_ask(&sized, "MIGRATE STATUS"), "no_room"));
    CHECK(says(moves_on(sized.many->machines[3]).waiting_for, "needs room"));
    CHECK_EQ(sized.refused, 0);
    CHECK(begins(sized_ask(&sized, "CLUSTER FORCE"), "+OK"));
    many_wait(sized.many, 15000);
    CHECK(sized.many->is_down[3]);
    ends_well(&sized);
}

TEST(a_copy_that_stops_fitting_is_given_up)
{
    struct sized sized = filled(3, 60, on_demand);
    CHECK(begins(sized_ask(&sized, "CONFIG SET CLUSTER groups 1"), "+OK"));
    struct machine *spare = sized_add(&sized, LIMIT * 3 / 4);
    (void)sized_add(&sized, LIMIT);
    write_for(&sized, 3000);
    many_crash(sized.many, 4, /* power_loss= */ true);
    CHECK(begins(sized_ask(&sized, "CONFIG SET CLUSTER replication-factor 5"), "+OK"));
    write_for(&sized, 3000);
    CHECK(data_on(spare) > LIMIT / 2);
    for (uint32_t i = 0; i < 100; i++) {
        CHECK(begins(item_write(&sized, sized.items++), "+OK"));
        write_for(&sized, STEP_MS);
    }
    CHECK(data_on(sized.many->machines[0]) > limit_on(spare));
    CHECK_EQ(data_on(spare), 0);
    ends_well(&sized);
}

/* ── new nodes ───────────────────────────────────────────────────────────────────────────────── */

TEST(a_replacement_as_large_as_the_others_fits_a_full_cluster)
{
    for (uint32_t count = 3; count <= 5; count += 2) {
        struct sized sized = filled(count, 99, count == 3 ? on_demand : split);
        sized_replace(&sized, 2, LIMIT);
        write_for(&sized, 15000);
        CHECK_EQ(groups_short_of(&sized, 3), 0);
        many_settle(sized.many, count);
        ends_well(&sized);
    }
}

TEST(a_new_node_that_restarts_while_it_is_filled_is_still_new)
{
    struct sized sized = filled(4, 96, split);
    many_crash(sized.many, 3, /* power_loss= */ true);
    write_for(&sized, 5000);
    CHECK(begins(sized_ask(&sized, "CLUSTER FORGET node4"), "+OK"));
    cluster_on(sized.many->machines[0])->are_moves_held = true;
    struct machine *newcomer = sized_add(&sized, LIMIT);
    write_for(&sized, 10000);
    CHECK(data_on(newcomer) > 0 && groups_short_of(&sized, 3) > 0);
    many_crash(sized.many, 4, /* power_loss= */ true);
    many_boot(sized.many, 4);
    write_for(&sized, 3000);
    moves_hold(&sized, false);
    write_for(&sized, 15000);
    /* Only a new node may become so full. */
    CHECK(data_on(newcomer) > LIMIT * 91 / 100);
    CHECK(strstr(moves_on(newcomer).waiting_for, "node5 lacks") == NULL);
    ends_well(&sized);
}

TEST(a_full_node_that_restarts_is_no_replacement)
{
    struct sized sized = filled(4, 80, split);
    sized_replace(&sized, 3, TINY);
    write_for(&sized, 15000);
    CHECK_EQ(state_of(&sized, 3), MEMBER_UNDERSIZED);
    many_crash(sized.many, 1, /* power_loss= */ false);
    many_boot(sized.many, 1);
    write_for(&sized, 15000);
    CHECK(groups_short_of(&sized, 3) > 0 && fullest_percent(&sized) <= 90);
    lose(&sized, 3);
    CHECK_EQ(state_of(&sized, 3), MEMBER_DOWN);
    ends_well(&sized);
}

TEST(small_nodes_come_in_when_they_fit_together)
{
    struct sized sized = filled(3, 95, on_demand);
    for (uint32_t i = 0; i < 5; i++) {
        (void)sized_add(&sized, LIMIT * 6 / 10);
        write_for(&sized, 3000);
        CHECK(i > 0 || state_of(&sized, 3) == MEMBER_UNDERSIZED);
    }
    write_for(&sized, 20000);
    many_settle(sized.many, 8);
    CHECK_EQ(members_active(&cluster_on(sized.many->machines[0])->members), 8);
    CHECK(fullest_percent(&sized) <= 90);
    ends_well(&sized);
}

TEST(a_copy_to_a_smaller_node_outlasts_a_little_growth)
{
    struct sized sized = filled(3, 66, on_demand);
    struct machine *smaller = sized.many->machines[2];
    moves_hold(&sized, true);
    sized_replace(&sized, 2, LIMIT * 3 / 4);
    write_for(&sized, 8000);
    fill_to(&sized, 70);
    write_for(&sized, 1000);
    moves_hold(&sized, false);
    write_for(&sized, 5000);
    CHECK(data_on(smaller) > limit_on(smaller) * 9 / 10);
    CHECK_EQ(groups_short_of(&sized, 3), 0);
    ends_well(&sized);
}

TEST(an_equal_spare_node_and_a_node_without_a_limit_fit_a_full_cluster)
{
    for (uint64_t limit = 0; limit <= LIMIT; limit += LIMIT) {
        struct sized sized = filled(3, 99, one_group);
        (void)sized_add(&sized, limit);
        write_for(&sized, 3000);
        CHECK(begins(sized_ask(&sized, "CLUSTER DRAIN node3"), "+OK"));
        write_for(&sized, 10000);
        CHECK(sized.many->is_down[2]);
        CHECK_EQ(groups_short_of(&sized, 3), 0);
        ends_well(&sized);
    }
}

TEST(a_small_replacement_gets_nothing_and_says_so)
{
    for (uint32_t is_cache = 0; is_cache < 2; is_cache++) {
        struct sized sized = filled(3, 40, is_cache ? cache : on_demand);
        struct machine *small = sized.many->machines[2];
        struct buffer why = { 0 };
        char reason[READINESS_REASON_BYTES];
        /* Until the leader moves, the group names the node's former disk. */
        moves_hold(&sized, true);
        sized_replace(&sized, 2, TINY);
        write_for(&sized, 8000);
        moves_hold(&sized, false);
        write_for(&sized, 8000);
        CHECK_EQ(data_on(small), 0);
        CHECK(!readiness_check(cluster_on(small), reason));
        CHECK(says(reason, "no room for its share: node3 lacks"));
        CHECK_EQ(moves_on(small).replicas_without_room, 32);
        CHECK(
            says(stop_objection(&sized, &why), "node3 has no room for the missing replicas of 32"));
        limit_set(small, LIMIT);
        write_for(&sized, 5000);
        CHECK_EQ(groups_short_of(&sized, 3), 0);
        CHECK(readiness_check(cluster_on(small), reason));
        buffer_free(&why);
        ends_well(&sized);
    }
}

TEST(a_small_node_gets_no_share_at_a_join_or_a_split)
{
    struct sized sized = filled(3, 70, on_demand);
    struct machine *small = sized_add(&sized, LIMIT / 3);
    write_for(&sized, 10000);
    CHECK_EQ(state_of(&sized, 3), MEMBER_UNDERSIZED);
    CHECK_EQ(cluster_on(small)->members.attempt.number, LAYOUT_FOUNDED);
    (void)sized_add(&sized, LIMIT);
    write_for(&sized, 10000);
    many_settle(sized.many, 5);
    CHECK_EQ(cluster_on(small)->members.layout.groups, 8);
    CHECK_EQ(data_on(small), 0);
    CHECK_EQ(moves_on(small).nodes_too_small, 1);
    uint64_t epoch = cluster_on(small)->members.epoch;
    many_crash(sized.many, 3, /* power_loss= */ true);
    many_boot(sized.many, 3);
    write_for(&sized, 20000);
    CHECK_EQ(cluster_on(small)->members.epoch, epoch);
    CHECK(begins(ASK(connected(small), "SET", "item:0", "0"), "+OK"));
    limit_set(small, LIMIT);
    write_for(&sized, 10000);
    many_settle(sized.many, 5);
    CHECK(data_on(small) > 0);
    ends_well(&sized);
}

TEST(a_second_node_that_is_too_small_votes_in_no_group)
{
    struct sized sized = filled(1, 60, split);
    (void)sized_add(&sized, LIMIT / 2);
    write_for(&sized, 8000);
    CHECK_EQ(groups_short_of(&sized, 2), 32);
    many_crash(sized.many, 1, /* power_loss= */ true);
    write_for(&sized, 3000);
    ends_well(&sized);
}

TEST(a_second_voter_does_not_wait_for_a_third_that_lacks_room)
{
    struct sized sized = filled(2, 60, on_demand);
    (void)sized_add(&sized, TINY);
    write_for(&sized, 8000);
    CHECK_EQ(groups_short_of(&sized, 2), 0);
    CHECK_EQ(groups_short_of(&sized, 3), 1);
    CHECK_EQ(data_on(sized.many->machines[1]), data_on(sized.many->machines[0]));
    ends_well(&sized);
}

TEST(a_disk_without_room_refuses_a_drain)
{
    struct sized sized = filled(4, 40, split);
    struct machine *machine = sized.many->machines[0];
    int64_t free_bytes = free_space_bytes(&machine->minidb->free_space);
    CHECK(free_bytes > LARGE);
    machine->minidb->free_space.due_ns = UINT64_MAX;
    machine->minidb->free_space.result = 20 * KIB;
    write_for(&sized, 1000);
    CHECK(says(sized_ask(&sized, "CLUSTER DRAIN node4"), "of disk space for snapshots"));
    ends_well(&sized);
}

/* ── caches, and voters ──────────────────────────────────────────────────────────────────────── */

TEST(a_cache_shrinks_for_a_drain_and_a_death_but_not_for_a_merge)
{
    struct sized sized = filled(5, 98, cache);
    CHECK(begins(sized_ask(&sized, "CONFIG SET CLUSTER groups 1"), "-ERR not enough room"));
    CHECK(begins(sized_ask(&sized, "CLUSTER DRAIN node5"), "+OK"));
    many_wait(sized.many, 15000);
    CHECK(sized.many->is_down[4]);
    lose(&sized, 3);
    CHECK_EQ(groups_short_of(&sized, 3), 0);
    CHECK(number_of(sized_ask(&sized, "DBSIZE")) < sized.items);
    many_free(sized.many);
}

TEST(a_full_cache_keeps_its_keys_when_it_gains_a_node)
{
    for (uint32_t count = 3; count <= 5; count++) {
        struct sized sized = filled(count, 99, cache);
        (void)sized_add(&sized, LIMIT);
        many_wait(sized.many, 15000);
        many_settle(sized.many, count + 1);
        ends_well(&sized);
    }
}

TEST(a_lowered_limit_evicts_and_removes_no_voter)
{
    struct sized sized = filled(4, 80, cache);
    limit_set(sized.many->machines[1], TINY);
    many_wait(sized.many, 15000);
    CHECK(data_on(sized.many->machines[1]) <= TINY);
    CHECK_EQ(state_of(&sized, 1), MEMBER_ACTIVE);
    CHECK_EQ(groups_short_of(&sized, 3), 0);
    many_settle(sized.many, 4);
    many_free(sized.many);
}

TEST_MAIN
