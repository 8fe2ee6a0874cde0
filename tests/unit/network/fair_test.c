/*
 * fair_test.c — deep pipelines share a turn of the loop, and a queue.
 *
 * Read next: server_world.h.
 */
#include "server_world.h"

enum { DEPTH = 4000, PIPELINES = 8, REPLY_BYTES = sizeof("$1\r\na\r\n") - 1 };

static struct io_socket *send_pipeline(struct world *world, struct io_socket *socket,
                                       const char *request, unsigned depth)
{
    struct buffer all = { 0 };
    for (unsigned i = 0; i < depth; i++) {
        buffer_append_text(&all, request);
    }
    deliver(world, socket, all.data, all.size);
    buffer_free(&all);
    return socket;
}

/* Ends a turn, and returns how many requests it has run. */
static uint64_t turn_end(struct world *world)
{
    resume(world);
    server_flush(world->server);
    uint64_t requests = world->requests;
    world->requests = 0;
    return requests;
}

static struct world *world_after_a_busy_turn(unsigned pipelines)
{
    struct world *world = world_new(2 * PIPELINES * PIPELINES);
    for (unsigned i = 0; i < pipelines; i++) {
        (void)send_pipeline(world, dial(world), "NOW a\n", DEPTH);
    }
    CHECK_EQ(turn_end(world), pipelines * DEPTH);
    return world;
}

TEST(deep_pipelines_share_a_turn_and_all_are_answered)
{
    struct world *world = world_after_a_busy_turn(PIPELINES);
    for (unsigned i = 0; i < PIPELINES; i++) {
        (void)send_pipeline(world, world->sockets[i], "NOW a\n", DEPTH);
    }
    deliver_end(world, world->sockets[0], 0); /* What it has sent still runs. */
    unsigned turns = 0;
    do {
        CHECK(turn_end(world) <= TURN_REQUESTS);
        CHECK(++turns <= PIPELINES * DEPTH / TURN_REQUESTS + 1);
    } while (server_has_work(world->server));
    for (unsigned i = 0; i < PIPELINES; i++) {
        CHECK_EQ(world->sockets[i]->sent.size, 2 * DEPTH * REPLY_BYTES);
    }
    world_free(world);
}

TEST(one_pipeline_has_the_whole_turn)
{
    struct world *world = world_after_a_busy_turn(1);
    (void)send_pipeline(world, world->sockets[0], "NOW a\n", 2 * TURN_REQUESTS);
    CHECK_EQ(turn_end(world), 2 * TURN_REQUESTS);
    world_free(world);
}

TEST(pipelines_share_after_a_quiet_turn_but_not_when_they_have_ended)
{
    struct world *world = world_after_a_busy_turn(PIPELINES);
    CHECK_EQ(turn_end(world), 0);
    (void)send_pipeline(world, world->sockets[0], "NOW a\n", DEPTH);
    CHECK_EQ(turn_end(world), TURN_REQUESTS / PIPELINES);
    server_tick(world->server, world->server->now_ms + 1000);
    CHECK_EQ(turn_end(world), TURN_REQUESTS / PIPELINES);
    CHECK_EQ(turn_end(world), DEPTH - 2 * TURN_REQUESTS / PIPELINES);
    world_free(world);
}

TEST(a_short_pipeline_is_never_cut)
{
    struct world *world = world_after_a_busy_turn(PIPELINES * PIPELINES);
    (void)send_pipeline(world, dial(world), "NOW a\n", PASS_LONG);
    CHECK_EQ(turn_end(world), PASS_LONG);
    world_free(world);
}

TEST(a_connection_may_be_closed_while_it_awaits_its_turn)
{
    struct world *world = world_after_a_busy_turn(PIPELINES);
    conn_kill(conn_of(send_pipeline(world, world->sockets[0], "NOW a\n", DEPTH)));
    CHECK(turn_end(world) < DEPTH);
    CHECK(!server_has_work(world->server));
    world_free(world);
}

TEST_MAIN
