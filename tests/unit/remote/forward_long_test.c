/*
 * forward_long_test.c — requests that are too large for a frame, and more than ids have room for.
 *
 * Read next: forward_world.h.
 */
#include "forward_world.h"

static unsigned ask_long(struct world *world)
{
    char *value = mem_zalloc(PEER_FRAME_BYTES_MAX);
    world->has_long_call = true;
    unsigned op = ask_with(world, 0, 0, true, slice_make(value, PEER_FRAME_BYTES_MAX));
    mem_free(value);
    return op;
}

/* A frame each way takes a tenth of the timeout. */
static void creep(struct world *world)
{
    world->now_ms += TIMEOUT_MS / 10;
    flush(world, 0);
    flush(world, 1);
    for (unsigned i = 0; i < world->links_count; i++) {
        (void)frame_deliver(world, i, 0);
        (void)frame_deliver(world, i, 1);
    }
}

TEST(a_long_call_may_take_longer_than_the_timeout_to_arrive)
{
    struct world *world = world_led();
    uint64_t began_ms = world->now_ms;
    unsigned op = ask_long(world);
    for (unsigned i = 0; i < 1000 && world->executed == 0; i++) {
        creep(world);
    }
    CHECK(world->now_ms > began_ms + 2 * TIMEOUT_MS);
    leader_apply(world, 1, 0, 1, true);
    settle(world);
    CHECK_EQ(world->ops[op].fate, OP_DONE);
    world_free(world);
}

TEST(a_long_call_that_is_refused_each_time_ends)
{
    for (unsigned is_leader = 0; is_leader < 2; is_leader++) {
        struct world *world = world_led();
        world->overload =
            1000; /* a leader refuses it when it has all of it; another node at once */
        believe(world, 1, 0, 5, is_leader ? 1 : 2);
        unsigned op = ask_long(world);
        for (unsigned i = 0; i < (is_leader ? 400 : 20); i++) {
            creep(world);
        }
        CHECK(world->ops[op].fate != OP_OPEN);
        world_free(world);
    }
}

TEST(more_requests_than_ids_have_slots_wait_for_one)
{
    enum { SLOTS = 1 << 20, MORE = 10 };
    struct world *world = world_led();
    struct forward *forward = world->nodes[0].forward;
    world->is_quiet = true;
    world->ops_count = 1; /* all requests stand for this one */
    believe(world, 0, 0, 6, 0);
    struct slice argv[2] = { slice_from("get"), slice_from("k") };
    struct request request = {
        .command = command_lookup(argv[0]),
        .argc = 2,
        .argv = argv,
        .asker = asker_client((struct conn *)(void *)world, 0),
    };
    for (unsigned i = 0; i < SLOTS + MORE; i++) {
        forward_send(forward, &request, world->now_ms);
    }
    flush(world, 0);
    CHECK_EQ(world->executed, SLOTS);
    CHECK_EQ(forward_stats(forward).waiting, MORE);
    forward_answer(forward, 0, world->last.asker.remote.request, slice_from(":1\r\n"), 0, 0);
    flush(world, 0);
    CHECK_EQ(world->ops[0].fate, OP_DONE);
    CHECK_EQ(forward_deadline_ms(forward), 0);
    flush(world, 0);
    CHECK_EQ(world->executed, SLOTS + 1);
    world_free(world);
}

/* ── long answers ────────────────────────────────────────────────────────────────────────────── */

TEST(a_release_frees_what_is_below_the_oldest_write_of_its_own_group)
{
    struct world *world = world_led();
    (void)ask(world, 0, 1, true); /* its group has no leader */
    world->ops[ask(world, 0, 0, true)].is_large = true;
    unsigned slow = ask(world, 0, 0, true);
    world->ops[slow].is_large = false;
    settle(world);
    leader_apply(world, 1, 0, 1, true);
    settle(world);
    world->now_ms += 200;
    settle(world);
    CHECK_EQ(world->releases, 1);
    uint64_t floor = world->groups[0].floors[0];
    CHECK(floor > 2 * SESSION_SEQ_STRIDE && floor < 3 * SESSION_SEQ_STRIDE); /* between the two */
    leader_apply(world, 1, 0, 1, true);
    settle(world);
    CHECK_EQ(world->ops[slow].fate, OP_DONE);
    world->now_ms += 200;
    settle(world);
    CHECK_EQ(world->releases, 1);
    world_free(world);
}

TEST(credit_comes_back_with_an_answer_or_a_refusal_and_lapses)
{
    struct world *world = world_led();
    struct forward *leader = world->nodes[1].forward;
    settle(world);
    CHECK(forward_credit_take(leader, 1, 7, 6000, 10000));
    CHECK(forward_credit_take(leader, 1, 8, 6000, 10000));
    CHECK(!forward_credit_take(leader, 1, 9, 6000, 10000));
    forward_answer(leader, 1, 9, slice_from(":1\r\n"), 0, 0); /* it had none */
    CHECK(!forward_credit_take(leader, 1, 10, 6000, 10000));
    forward_answer(leader, 1, 7, slice_from(":1\r\n"), 0, 0);
    CHECK(forward_credit_take(leader, 1, 11, 6000, 10000));
    forward_refuse(leader, 1, 8);
    CHECK(forward_credit_take(leader, 1, 12, 6000, 10000));
    CHECK(!forward_credit_take(leader, 1, 13, 6000, 10000));
    world->now_ms += 500;
    settle(world);
    CHECK(forward_credit_take(leader, 1, 14, 6000, 10000));
    world_free(world);
}

TEST_MAIN
