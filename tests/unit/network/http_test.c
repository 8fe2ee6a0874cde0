/*
 * http_test.c — HTTP connections on a simulated machine, whose network cuts everything into pieces
 * and takes only so much at a time.
 *
 * The server answers each request with its path, and "/N" with N bytes.
 */
#include "network/http/http.h"

#include "base/limits.h"
#include "base/text.h"
#include "machine/io_sim.h"
#include "test.h"

static const uint64_t NS_PER_MS = 1000000;
enum { PORT = 80, TICK_MS = 100 };

struct world {
    struct sim_world *sim;
    struct sim_node *node;
    struct io *io;
    struct http *http;
    unsigned requests;
};

static void begin(struct world *world, uint64_t seed)
{
    struct sim_options options = sim_options_calm();
    options.segment_bytes_max = 700;
    options.window_bytes = 3000;
    options.short_send_ppm = 100000;
    options.short_recv_ppm = 100000;
    world->sim = sim_world_new(seed, &options);
    world->node = sim_node_new(world->sim, "n1");
    world->io = sim_node_boot(world->node);
    world->http = http_new(world->io);
    world->requests = 0;
    CHECK_EQ(http_listen(world->http, "127.0.0.1", PORT), 0);
    io_wait(world->io, 0);
}

static void end(struct world *world)
{
    http_free(world->http);
    io_free(world->io);
    sim_world_free(world->sim);
}

static void answer(struct world *world, struct slice path)
{
    struct buffer body = { 0 };
    uint64_t size = 0;
    world->requests++;
    buffer_append_slice(&body, path);
    if (text_to_u64(slice_make(path.data + 1, path.size - 1), &size)) {
        body.size = 0;
        memset(buffer_reserve(&body, size), 'x', size);
        body.size = size;
    }
    struct http_answer answer = { .status = 200,
                                  .type = "text/plain",
                                  .body = buffer_slice(&body) };
    http_answer(world->http, &answer);
    buffer_free(&body);
}

static void turn(struct world *world)
{
    struct io_event event;
    struct http_request request;
    while (io_next(world->io, &event)) {
        CHECK(http_owns(world->http, &event));
        if (http_on_event(world->http, &event, &request)) {
            answer(world, request.path);
        }
    }
    http_tick(world->http, io_clock_ns(world->io));
    io_wait(world->io, io_clock_ns(world->io) + TICK_MS * NS_PER_MS);
}

/* Time goes on.  One client reads. */
static void run(struct world *world, uint64_t ms, struct sim_client *reader, struct buffer *out)
{
    struct sim_turn next;
    uint64_t until_ns = sim_world_now_ns(world->sim) + ms * NS_PER_MS;
    if (reader != NULL) {
        (void)sim_client_recv(reader, out); /* what came while nobody read */
    }
    while (sim_world_step(world->sim, until_ns, &next)) {
        if (next.node != NULL) {
            turn(world);
        } else if (next.client == reader) {
            (void)sim_client_recv(reader, out);
        }
    }
}

/* The network may take less than it is given. */
static void say(struct world *world, struct sim_client *client, const char *text)
{
    for (size_t sent = 0; sent < strlen(text); run(world, 1, NULL, NULL)) {
        sent += sim_client_send(client, slice_from(text + sent));
    }
}

static struct sim_client *ask(struct world *world, const char *text)
{
    struct sim_client *client = sim_client_connect(world->sim, world->node, PORT, NULL);
    run(world, 100, NULL, NULL);
    say(world, client, text);
    return client;
}

static bool has(const struct buffer *seen, const char *text)
{
    return seen->size > 0 && memmem(seen->data, seen->size, text, strlen(text)) != NULL;
}

#define GET(path) "GET " path " HTTP/1.1\r\nHost: a\r\n\r\n"

TEST(answers_arrive_whole_one_after_the_other)
{
    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct world world;
        struct buffer seen = { 0 };
        begin(&world, seed);
        struct sim_client *client = ask(&world, GET("/100000"));
        run(&world, 20000, client, &seen);
        CHECK(has(&seen, "HTTP/1.1 200 OK\r\n") && has(&seen, "Content-Length: 100000\r\n"));
        CHECK(seen.size > 100000 && memcmp(seen.data + seen.size - 100001, "\nx", 2) == 0);
        seen.size = 0;
        say(&world, client, "HEAD /100000 HTTP/1.1\r\nHost: a\r\n\r\n");
        run(&world, 5000, client, &seen);
        CHECK(has(&seen, "Content-Length: 100000\r\n") && seen.size < 1000);
        CHECK_EQ(sim_client_state(client), SIM_CLIENT_OPEN);
        seen.size = 0;
        say(&world, client, "GET /bye HTTP/1.0\r\n\r\n");
        run(&world, 5000, client, &seen);
        CHECK(has(&seen, "Connection: close\r\n\r\n/bye"));
        CHECK_EQ(sim_client_state(client), SIM_CLIENT_ENDED);
        CHECK_EQ(world.requests, 3);
        sim_client_close(client);
        buffer_free(&seen);
        end(&world);
    }
}

/* What is refused, or follows too early: an answer arrives all the same, and nothing after it. */
TEST(who_does_not_keep_to_the_rules_gets_one_answer)
{
    static const struct {
        const char *input, *answer;
        unsigned requests;
    } cases[] = {
        { GET("/a") GET("/b"), "Connection: close\r\n\r\n/a", 1 },
        { "GET /c HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\nGET /d H", "\r\n\r\n/c", 1 },
        { "PUT / HTTP/1.1\r\nHost: a\r\n\r\n", "HTTP/1.1 405 Method Not Allowed\r\n", 0 },
        { "PING\r\n\r\n", "HTTP/1.1 400 Bad Request\r\n", 0 },
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct world world;
        struct buffer seen = { 0 };
        begin(&world, 100 + i);
        struct sim_client *client = sim_client_connect(world.sim, world.node, PORT, NULL);
        sim_world_options(world.sim)->segment_bytes_max = 4096; /* what follows is there at once */
        sim_world_options(world.sim)->short_recv_ppm = 0;
        sim_world_options(world.sim)->short_send_ppm = 0;
        run(&world, 100, NULL, NULL);
        say(&world, client, cases[i].input);
        run(&world, 5000, client, &seen);
        CHECK(has(&seen, cases[i].answer));
        CHECK_EQ(world.requests, cases[i].requests);
        CHECK(i == 2 || sim_client_state(client) == SIM_CLIENT_ENDED);
        sim_client_close(client);
        buffer_free(&seen);
        end(&world);
    }
}

TEST(a_huge_request_is_refused_and_the_rest_not_kept)
{
    struct world world;
    struct buffer seen = { 0 };
    char block[1000];
    memset(block, 'x', sizeof(block));
    begin(&world, 7);
    struct sim_client *client = ask(&world, "GET /");
    for (unsigned i = 0; i < 200 && sim_client_state(client) == SIM_CLIENT_OPEN; i++) {
        (void)sim_client_send(client, slice_make(block, sizeof(block)));
        run(&world, 20, client, &seen);
    }
    CHECK(has(&seen, "HTTP/1.1 431 Request Header Fields Too Large\r\n"));
    CHECK(sim_client_state(client) != SIM_CLIENT_OPEN);
    CHECK_EQ(world.requests, 0);
    sim_client_close(client);
    buffer_free(&seen);
    end(&world);
}

/* Somebody who sends a byte a second, somebody who says no more, somebody who does not read. */
TEST(nobody_takes_for_ever)
{
    struct world world;
    struct buffer seen = { 0 };
    begin(&world, 8);
    struct sim_client *slow = ask(&world, "GET /");
    struct sim_client *idle = ask(&world, GET("/x"));
    struct sim_client *deaf = ask(&world, GET("/1000000"));
    run(&world, HTTP_REQUEST_MS / 2, idle, &seen);
    CHECK_EQ(sim_client_state(slow), SIM_CLIENT_OPEN);
    for (unsigned i = 0; i < HTTP_REQUEST_MS / 2000 + 1; i++) {
        say(&world, slow, "x");
        run(&world, 1000, idle, &seen);
    }
    CHECK(sim_client_state(slow) != SIM_CLIENT_OPEN);
    CHECK_EQ(sim_client_state(deaf), SIM_CLIENT_OPEN);
    run(&world, HTTP_SEND_MS, idle, &seen);
    (void)sim_client_recv(deaf, &seen); /* what has arrived is still to be had */
    run(&world, 1000, deaf, &seen);
    CHECK(sim_client_state(deaf) != SIM_CLIENT_OPEN);
    CHECK_EQ(sim_client_state(idle), SIM_CLIENT_OPEN);
    run(&world, HTTP_IDLE_MS, idle, &seen);
    CHECK(sim_client_state(idle) != SIM_CLIENT_OPEN);
    sim_client_close(slow);
    sim_client_close(idle);
    sim_client_close(deaf);
    buffer_free(&seen);
    end(&world);
}

TEST(the_most_silent_makes_way)
{
    struct world world;
    struct buffer seen = { 0 };
    struct sim_client *clients[HTTP_CONNS_MAX + 1];
    begin(&world, 9);
    for (unsigned i = 0; i < HTTP_CONNS_MAX; i++) {
        clients[i] = ask(&world, GET("/x"));
        run(&world, 100, clients[i], &seen);
    }
    (void)sim_client_send(clients[0], slice_from(GET("/again")));
    run(&world, 100, clients[0], &seen);
    clients[HTTP_CONNS_MAX] = ask(&world, GET("/new"));
    run(&world, 1000, clients[HTTP_CONNS_MAX], &seen);
    CHECK(has(&seen, "/again") && has(&seen, "/new"));
    for (unsigned i = 0; i <= HTTP_CONNS_MAX; i++) {
        CHECK_EQ(sim_client_state(clients[i]) == SIM_CLIENT_OPEN, i != 1);
        sim_client_close(clients[i]);
    }
    buffer_free(&seen);
    end(&world);
}

TEST_MAIN
