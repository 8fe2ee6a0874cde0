/*
 * gap_test.c — answers with gaps, over the machine of server_world.h.
 */
#include "server_world.h"

static void gaps_plan(struct prng *prng, struct buffer *requests, struct buffer *wanted)
{
    for (unsigned i = 0; i < 40; i++) {
        unsigned size = 100 + (unsigned)(prng_next(prng) % 900);
        const char *when = prng_chance(prng, 2, 3) ? "LATER" : "NOW";
        if (prng_chance(prng, 1, 20)) {
            buffer_append_text(requests, "BIG 70000\n");
            buffer_append_text(wanted, "$70000\r\n");
            memset(buffer_reserve(wanted, 70000), 0, 70000);
            wanted->size += 70000;
            buffer_append_text(wanted, "\r\n");
        } else if (prng_chance(prng, 1, 2)) {
            buffer_printf(requests, "%s %u\n", when, size);
            buffer_printf(wanted, "$3\r\n%u\r\n", size);
        } else {
            buffer_printf(requests, "%s g%u\n", when, size);
            buffer_append_text(wanted, "*3\r\n");
            counting_text(wanted, size, 0, size);
            buffer_printf(wanted, "$4\r\ng%u\r\n", size);
            counting_text(wanted, size, 0, size);
        }
    }
}

/* Every fourth client goes away in the middle. */
TEST(gaps_keep_their_places_whatever_is_answered_first)
{
    for (uint64_t seed = 0; seed < 200; seed++) {
        struct prng prng;
        struct buffer requests = { 0 };
        struct buffer wanted = { 0 };
        struct world *world = world_new(10);
        struct io_socket *socket = dial(world);
        prng_init(&prng, seed);
        gaps_plan(&prng, &requests, &wanted);
        buffer_append_text(&requests, "QUIT\n");
        buffer_append_text(&wanted, "+OK\r\n");
        deliver(world, socket, requests.data, requests.size);
        for (unsigned turn = 0; turn < 10000 && !socket->is_closed; turn++) {
            if (world->laters_count > 0 && prng_chance(&prng, 1, 3)) {
                answer_later(world, (unsigned)(prng_next(&prng) % world->laters_count));
            }
            socket->is_broken = seed % 4 == 0 && turn > seed;
            open_window(world, socket, prng_next(&prng) % (turn % 2 == 0 ? 90 : 30000));
            resume(world);
            server_flush(world->server);
        }
        answer_all(world);
        CHECK(socket->is_closed && !server_has_gaps(world->server));
        wanted.size = socket->is_broken ? socket->sent.size : wanted.size;
        CHECK(slice_equal(buffer_slice(&socket->sent), buffer_slice(&wanted)));
        buffer_free(&requests);
        buffer_free(&wanted);
        world_free(world);
    }
}

TEST(gaps_of_many_take_turns)
{
    struct world *world = world_new(100);
    for (unsigned i = 0; i < 10 * GAP_SLICES_PER_TURN; i++) {
        deliver_text(world, dial(world), "NOW g5000\n");
    }
    for (unsigned turn = 0; turn <= 30; turn++) {
        CHECK(server_has_work(world->server));
        server_flush(world->server);
    }
    for (unsigned i = 0; i < world->sockets_count; i++) {
        CHECK_EQ(world->sockets[i]->sent.size, 4 + 3 * 100);
    }
    world_free(world);
}

TEST(gaps_count_as_output_only_when_nobody_reads)
{
    struct world *world = world_new(10);
    struct io_socket *socket = dial(world);
    server_options(world->server)->output_limit_bytes = 10000;
    deliver_text(world, socket, "NOW g900000\n");
    for (uint64_t second = 1; second < 100; second++) {
        open_window(world, socket, second < 50 ? 60 : 0);
        server_tick(world->server, second * 1000);
        server_flush(world->server);
        CHECK(second > 55 || !socket->is_closed);
    }
    CHECK(socket->is_closed);
    world_free(world);
}

TEST(who_sends_nothing_more_still_gets_all)
{
    struct world *world = world_new(10);
    struct io_socket *socket = dial(world);
    deliver_text(world, socket, "LATER g2\n");
    deliver_end(world, socket, 0);
    answer_all(world);
    for (unsigned turn = 0; turn < 10; turn++) {
        resume(world);
        server_flush(world->server);
    }
    CHECK(socket->is_closed && sent_is(socket, "*3\r\ncd$2\r\ng2\r\ncd"));
    world_free(world);
}

TEST_MAIN
