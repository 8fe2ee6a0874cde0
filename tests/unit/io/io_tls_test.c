/*
 * io_tls_test.c — TLS between simulated machines, whose network cuts bytes into any pieces: all
 * arrives whole and in order, also below io_chaos, and handshakes are bounded in time and work.
 */
#include "io/tls/io_tls.h"

#include "base/buffer.h"
#include "base/limits.h"
#include "certificate.h"
#include "io/io_chaos.h"
#include "machine/io_sim.h"
#include "test.h"
#include "tls/tls_context.h"

#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

enum { PORT = 7, ENDS_MAX = TLS_HANDSHAKES_MANY + 20, DIALER = 0, LISTENER = 1 };

static const uint64_t MS = 1000000;
static const uint64_t SECOND = 1000000000;

/* One end of a connection: it sends what it owes, and may close behind that. */
struct end {
    struct io_socket *socket;
    struct buffer heard, owed;
    bool is_up, is_blocked, closes, has_ended;
    int64_t result;
    uint64_t heard_turn;
};

struct program {
    struct io *io;
    struct io_tls *tls;
    struct end ends[ENDS_MAX];
    unsigned count, ended;
    uint64_t turn, handshakes_a_turn_max;
    uint64_t turn_ns; /* Each of its turns takes this long. */
};

struct world {
    struct sim_world *sim;
    struct program programs[2];
    unsigned ports; /* The listener has so many, and they are dialed in turn. */
    char file[32];  /* certificate.h */
};

static void end_send(struct program *program, struct end *end)
{
    if (end->is_up && !end->is_blocked && end->owed.size > 0) {
        int64_t sent = io_send(program->io, end->socket, buffer_slice(&end->owed));
        end->is_blocked = sent < (int64_t)end->owed.size;
        buffer_consume(&end->owed, sent > 0 ? (size_t)sent : 0);
    }
    if (end->is_up && end->closes && end->owed.size == 0) {
        io_close(program->io, end->socket);
        end->is_up = false;
    }
}

static void end_take(struct program *program, struct end *end, const struct io_event *event)
{
    CHECK(event->socket == end->socket);
    if (event->kind == IO_EVENT_SEND_READY) {
        end->is_blocked = false;
        return;
    }
    CHECK(!end->has_ended);
    if (event->kind == IO_EVENT_RECV) {
        CHECK(end->is_up && end->heard_turn < program->turn);
        end->heard_turn = program->turn;
    }
    if (event->kind == IO_EVENT_CONNECT && event->result == 0) {
        end->is_up = true;
    } else if (event->result > 0) {
        buffer_append(&end->heard, event->data, (size_t)event->result);
    } else {
        end->has_ended = true;
        end->result = event->result;
        program->ended++;
    }
}

static void turn(struct program *program)
{
    struct io_event event;
    uint64_t before = io_tls_stats(program->tls)->handshakes;
    program->turn++;
    while (io_next(program->io, &event)) {
        if (event.kind == IO_EVENT_ACCEPT) {
            struct end *end = &program->ends[program->count++];
            end->socket = event.socket;
            end->is_up = true;
            io_socket_own(program->io, event.socket, end);
        } else if (event.kind != IO_EVENT_WAKE) {
            end_take(program, event.owner, &event);
        }
    }
    uint64_t made = io_tls_stats(program->tls)->handshakes - before;
    program->handshakes_a_turn_max =
        made > program->handshakes_a_turn_max ? made : program->handshakes_a_turn_max;
    for (unsigned i = 0; i < program->count; i++) {
        end_send(program, &program->ends[i]);
    }
    io_wait(program->io, UINT64_MAX);
}

static void run(struct world *world, uint64_t duration_ns)
{
    struct sim_turn whose;
    uint64_t until_ns = sim_world_now_ns(world->sim) + duration_ns;
    io_wake(world->programs[DIALER].io);
    io_wake(world->programs[LISTENER].io);
    while (sim_world_step(world->sim, until_ns, &whose)) {
        struct program *program = sim_node_owner(whose.node);
        turn(program);
        if (program->turn_ns > 0) {
            sim_node_pause(whose.node, program->turn_ns);
        }
    }
}

static struct tls_context *context_new(const struct world *world, bool is_server)
{
    struct buffer error = { 0 };
    struct tls_context *context =
        tls_context_new(&(struct tls_settings){ .is_server = is_server,
                                                .cert_file = world->file,
                                                .ca_file = world->file,
                                                .verify = TLS_VERIFY_YES },
                        &error);
    CHECK_EQ(error.size, 0);
    return context;
}

static struct world *world_new(uint64_t seed, const struct sim_options *options,
                               enum io_tls_mode dialer, enum io_tls_mode listener)
{
    struct world *world = calloc(1, sizeof(*world));
    CHECK(world != NULL);
    world->sim = sim_world_new(seed, options);
    world->ports = 1;
    (void)snprintf(world->file, sizeof(world->file), "/tmp/minidb-tls-XXXXXX");
    certificate_write(world->file);
    for (unsigned i = 0; i < 2; i++) {
        struct program *program = &world->programs[i];
        struct sim_node *node = sim_node_new(world->sim, i == DIALER ? "a" : "b");
        struct io_tls_policy policy = { .rules[IO_ROLE_CLIENT] = {
                                            .mode = i == DIALER ? dialer : listener,
                                            .accepting = context_new(world, true),
                                            .dialing = context_new(world, false),
                                            .refusal = "no",
                                        } };
        struct io_socket *socket = NULL;
        program->tls = io_tls_new(sim_node_boot(node), NULL);
        io_tls_set_policy(program->tls, &policy);
        program->io = io_chaos_new(io_tls_io(program->tls));
        CHECK(io_tls_find(program->io) == program->tls);
        sim_node_owner_set(node, program);
        CHECK_EQ(io_listen(program->io, "0.0.0.0", PORT, program, &socket), 0);
        io_socket_role(program->io, socket, IO_ROLE_CLIENT);
        io_wait(program->io, UINT64_MAX);
    }
    CHECK_EQ(unlink(world->file), 0);
    return world;
}

static void world_free(struct world *world)
{
    for (unsigned i = 0; i < 2; i++) {
        struct program *program = &world->programs[i];
        io_free(program->io);
        for (unsigned at = 0; at < program->count; at++) {
            buffer_free(&program->ends[at].heard);
            buffer_free(&program->ends[at].owed);
        }
    }
    sim_world_free(world->sim);
    free(world);
}

static struct end *dial(struct world *world, const char *text)
{
    struct program *program = &world->programs[DIALER];
    struct end *end = &program->ends[program->count++];
    uint16_t port = (uint16_t)(PORT + program->count % world->ports);
    CHECK_EQ(io_connect(program->io, "b", port, end, &end->socket), 0);
    io_socket_role(program->io, end->socket, IO_ROLE_CLIENT);
    buffer_append_text(&end->owed, text);
    return end;
}

static void owe_random(struct prng *prng, struct end *end, struct buffer *all)
{
    for (uint64_t left = prng_below(prng, 90000); left > 0; left--) {
        char byte = (char)prng_below(prng, 256);
        buffer_append_byte(&end->owed, byte);
        buffer_append_byte(all, byte);
    }
}

TEST(all_arrives_in_order_through_small_windows_and_pauses_and_then_the_end)
{
    for (uint64_t seed = 1; seed <= 12; seed++) {
        struct prng prng;
        prng_init(&prng, seed);
        struct sim_options options = sim_options_calm();
        options.window_bytes = 300 + (uint32_t)prng_below(&prng, seed % 2 ? 2000 : 200000);
        options.short_send_ppm = options.short_recv_ppm = 200000;
        struct world *world = world_new(seed, &options, IO_TLS_YES, IO_TLS_YES);
        struct end *ends[2] = { dial(world, ""), &world->programs[LISTENER].ends[0] };
        struct buffer said[2] = { { 0 }, { 0 } };
        run(world, SECOND);
        for (unsigned round = 0; round < 8; round++) {
            unsigned paused = (unsigned)prng_below(&prng, 2);
            size_t heard = ends[paused]->heard.size;
            owe_random(&prng, ends[round % 2], &said[round % 2]);
            io_recv_pause(world->programs[paused].io, ends[paused]->socket);
            run(world, prng_below(&prng, 20 * MS));
            CHECK_EQ(ends[paused]->heard.size, heard);
            io_recv_resume(world->programs[paused].io, ends[paused]->socket);
        }
        run(world, 60 * SECOND);
        owe_random(&prng, ends[0], &said[0]);
        ends[0]->closes = true;
        run(world, 60 * SECOND);
        for (unsigned i = 0; i < 2; i++) {
            CHECK(slice_equal(buffer_slice(&ends[1 - i]->heard), buffer_slice(&said[i])));
            buffer_free(&said[i]);
        }
        CHECK(ends[1]->has_ended && ends[1]->result == 0);
        world_free(world);
    }
}

TEST(each_mode_meets_each)
{
    struct sim_options options = sim_options_calm();
    for (unsigned both = 0; both < 9; both++) {
        enum io_tls_mode dialer = both / 3;
        enum io_tls_mode listener = both % 3;
        struct world *world = world_new(both, &options, dialer, listener);
        struct program *there = &world->programs[LISTENER];
        struct end *end = dial(world, "hello");
        run(world, SECOND);
        if (dialer != IO_TLS_NO && listener == IO_TLS_NO) { /* it says that it understood nothing */
            buffer_append_text(&there->ends[0].owed, "what?");
            run(world, SECOND);
        }
        bool is_refused = (dialer == IO_TLS_YES && listener == IO_TLS_NO) ||
                          (dialer == IO_TLS_NO && listener == IO_TLS_YES);
        CHECK_EQ(
            slice_equal(buffer_slice(&there->ends[there->count - 1].heard), slice_from("hello")),
            !is_refused);
        CHECK_EQ(io_socket_security(world->programs[DIALER].io, end->socket, NULL).is_encrypted,
                 dialer != IO_TLS_NO && listener != IO_TLS_NO);
        CHECK_EQ(end->has_ended, dialer == IO_TLS_YES && listener == IO_TLS_NO);
        world_free(world);
    }
}

TEST(a_changed_bit_is_never_handed_out)
{
    struct sim_options options = sim_options_calm();
    struct world *world = world_new(3, &options, IO_TLS_YES, IO_TLS_YES);
    struct end *end = dial(world, "first");
    struct end *there = &world->programs[LISTENER].ends[0];
    run(world, SECOND);
    sim_world_options(world->sim)->corrupt_ppm = 1000000;
    memset(buffer_reserve(&end->owed, 100000), 'x', 100000);
    end->owed.size = 100000;
    run(world, SECOND);
    CHECK(slice_equal(buffer_slice(&there->heard), slice_from("first")));
    CHECK_EQ(there->result, -EPROTO);
    world_free(world);
}

TEST(stalled_handshakes_end_in_time_and_sooner_in_a_crowd)
{
    struct sim_options options = sim_options_calm();
    struct world *world = world_new(4, &options, IO_TLS_NO, IO_TLS_YES);
    struct program *there = &world->programs[LISTENER];
    for (unsigned i = 0; i < ENDS_MAX; i++) {
        (void)dial(world, i % 2 == 0 ? "" : "\x16\x03");
        run(world, i % 32 == 0 ? MS : 0);
    }
    run(world, TLS_HANDSHAKE_CROWDED_MS * MS / 2);
    CHECK_EQ(there->count, ENDS_MAX);
    CHECK_EQ(there->ended, 0);
    run(world, TLS_HANDSHAKE_CROWDED_MS * MS);
    CHECK_EQ(there->ended, ENDS_MAX - TLS_HANDSHAKES_MANY);
    CHECK_EQ(there->ends[0].result, -EPROTO);
    run(world, TLS_HANDSHAKE_MS * MS);
    CHECK_EQ(there->ended, ENDS_MAX);
    world_free(world);
}

TEST(who_may_speak_plain_may_be_silent)
{
    struct sim_options options = sim_options_calm();
    struct world *world = world_new(5, &options, IO_TLS_NO, IO_TLS_OPTIONAL);
    (void)dial(world, "");
    run(world, 2 * TLS_HANDSHAKE_MS * MS);
    CHECK_EQ(world->programs[LISTENER].count, 1);
    CHECK_EQ(world->programs[LISTENER].ended, 0);
    world_free(world);
}

TEST(a_turn_makes_few_handshakes_and_all_get_theirs)
{
    enum { COUNT = 40 };
    struct sim_options options = sim_options_calm();
    options.turn_min_ns = 5 * MS; /* so that many arrive in one */
    struct world *world = world_new(6, &options, IO_TLS_YES, IO_TLS_YES);
    struct program *there = &world->programs[LISTENER];
    for (unsigned i = 0; i < COUNT; i++) {
        (void)dial(world, "hello");
    }
    run(world, 5 * SECOND);
    for (unsigned i = 0; i < COUNT; i++) {
        CHECK(slice_equal(buffer_slice(&there->ends[i].heard), slice_from("hello")));
    }
    CHECK(there->handshakes_a_turn_max <= TLS_HANDSHAKE_STEPS_PER_TURN);
    world_free(world);
}

/* ── storms ──────────────────────────────────────────────────────────────────────────────────── */

enum { SLOW_TURN_MS = 20 }; /* So the listener completes about 100 handshakes a second. */

static struct world *slow_world_new(uint64_t seed)
{
    struct sim_options options = sim_options_calm();
    struct world *world = world_new(seed, &options, IO_TLS_YES, IO_TLS_YES);
    struct program *there = &world->programs[LISTENER];
    there->turn_ns = SLOW_TURN_MS * MS;
    /* A simulated port accepts only one connection a turn. */
    for (struct io_socket *socket = NULL; world->ports < ENDS_MAX; world->ports++) {
        CHECK_EQ(io_listen(there->io, "0.0.0.0", (uint16_t)(PORT + world->ports), there, &socket),
                 0);
        io_socket_role(there->io, socket, IO_ROLE_CLIENT);
    }
    return world;
}

/* The listener answers whatever it has heard, and a turn passes. */
static void echo(struct world *world)
{
    struct program *there = &world->programs[LISTENER];
    for (unsigned i = 0; i < there->count; i++) {
        buffer_append_slice(&there->ends[i].owed, buffer_slice(&there->ends[i].heard));
        there->ends[i].heard.size = 0;
    }
    run(world, SLOW_TURN_MS * MS);
}

static void give_up(struct world *world, struct end *end)
{
    io_close(world->programs[DIALER].io, end->socket);
    end->is_up = false;
}

/* Five times as many arrive as can be served within their patience. */
TEST(a_storm_of_clients_that_give_up_and_dial_again_ends)
{
    enum { CLIENTS = 150, PATIENCE_TURNS = 15, TURNS = 110 };
    struct world *world = slow_world_new(7);
    struct end *clients[CLIENTS] = { NULL };
    for (unsigned turn = 0; turn < TURNS; turn++) {
        for (unsigned i = turn % PATIENCE_TURNS; i < CLIENTS; i += PATIENCE_TURNS) {
            if (clients[i] != NULL && clients[i]->heard.size == 0) {
                give_up(world, clients[i]);
                clients[i] = NULL;
            }
            CHECK(world->programs[DIALER].count < ENDS_MAX);
            clients[i] = clients[i] != NULL ? clients[i] : dial(world, "hello");
        }
        echo(world);
    }
    for (unsigned i = 0; i < CLIENTS; i++) {
        CHECK(slice_equal(buffer_slice(&clients[i]->heard), slice_from("hello")));
    }
    world_free(world);
}

TEST(clients_that_have_left_cost_no_turns)
{
    enum { COUNT = 60 };
    struct world *world = slow_world_new(8);
    struct program *there = &world->programs[LISTENER];
    for (unsigned i = 0; i < COUNT; i++) {
        (void)dial(world, "hello");
    }
    run(world, 3 * SLOW_TURN_MS * MS);
    for (unsigned i = 0; i < COUNT; i++) {
        give_up(world, &world->programs[DIALER].ends[i]);
    }
    run(world, 6 * SLOW_TURN_MS * MS);
    CHECK_EQ(there->ended, COUNT);
    world_free(world);
}

TEST(a_patient_client_gets_in_while_newer_ones_keep_coming)
{
    enum { BEFORE = 30, EACH_TURN = 6, TURNS = 60 };
    struct world *world = slow_world_new(9);
    for (unsigned i = 0; i < BEFORE; i++) {
        (void)dial(world, "hello");
    }
    run(world, SLOW_TURN_MS * MS);
    struct end *patient = dial(world, "hello");
    for (unsigned turn = 0; turn < TURNS; turn++) {
        for (unsigned i = 0; i < EACH_TURN; i++) {
            (void)dial(world, "hello");
        }
        echo(world);
    }
    CHECK(slice_equal(buffer_slice(&patient->heard), slice_from("hello")));
    world_free(world);
}

TEST(time_in_the_queue_does_not_count_against_a_client_in_a_crowd)
{
    struct world *world = slow_world_new(10);
    struct program *there = &world->programs[LISTENER];
    there->turn_ns = TLS_HANDSHAKE_CROWDED_MS * MS * 2 / 3;
    for (unsigned i = 0; i < ENDS_MAX; i++) {
        (void)dial(world, "hello");
    }
    run(world, 4 * TLS_HANDSHAKE_CROWDED_MS * MS);
    CHECK_EQ(there->count, ENDS_MAX);
    CHECK(io_tls_stats(there->tls)->handshakes > 0);
    CHECK_EQ(io_tls_stats(there->tls)->handshakes_failed, 0);
    world_free(world);
}

TEST_MAIN
