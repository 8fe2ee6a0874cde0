/*
 * io_threads_test.c — connections that other threads serve, on the real machine: bytes arrive whole
 * and in order, with and without TLS, whatever the loop pauses, polls or closes.
 *
 * One thread drives both ends.  The server sends back what it hears; the judge is the stream that
 * the client has sent.  Loops end by a count of turns.
 */
#include "io/threads/io_threads.h"

#include "base/buffer.h"
#include "base/limits.h"
#include "base/prng.h"
#include "certificate.h"
#include "io/tls/io_tls.h"
#include "test.h"
#include "tls/tls_context.h"

#include <unistd.h>

enum { ENDS_MAX = 40, TURNS_MAX = 60000, HELPERS = 3 };

struct end {
    struct io_socket *socket; /* NULL: closed */
    struct buffer owed;
    size_t heard, heard_turn;
    int64_t send_error;
    bool is_up, is_blocked, is_paused, has_ended;
};

struct side {
    struct io *io;
    struct end ends[ENDS_MAX];
    uint32_t count, ended;
    size_t turn;
};

struct scene {
    struct side server, clients;
    uint16_t port;
    size_t bytes; /* that each client sends; behind as many the server closes */
    struct prng prng;
    bool is_moody; /* the server pauses and polls by lot */
};

static char byte_at(size_t at)
{
    return (char)(at * 2654435761u >> 13);
}

static struct io *machine_new(const char *certificate, bool is_server)
{
    if (certificate == NULL) {
        return io_epoll_new();
    }
    struct buffer error = { 0 };
    struct tls_settings settings = { .is_server = is_server,
                                     .cert_file = certificate,
                                     .key_file = certificate };
    struct tls_context *context = tls_context_new(&settings, &error);
    struct io_tls_policy policy = { 0 };
    struct io_tls_rule *rule = &policy.rules[IO_ROLE_CLIENT];
    CHECK(context != NULL);
    *rule = (struct io_tls_rule){ .mode = IO_TLS_YES, .refusal = "no" };
    *(is_server ? &rule->accepting : &rule->dialing) = context;
    struct io_tls *tls = io_tls_new(io_epoll_new(), NULL);
    io_tls_set_policy(tls, &policy);
    return io_tls_io(tls);
}

static void scene_begin(struct scene *scene, const char *certificate, bool is_eager, size_t bytes)
{
    struct io_socket *listener = NULL;
    *scene = (struct scene){ .bytes = bytes };
    prng_init(&scene->prng, bytes);
    scene->server.io = io_threads_new(machine_new(certificate, true), HELPERS, is_eager, NULL);
    scene->clients.io = machine_new(certificate, false);
    CHECK_EQ(io_listen(scene->server.io, "127.0.0.1", 0, scene, &listener), 0);
    io_socket_role(scene->server.io, listener, IO_ROLE_CLIENT);
    scene->port = io_socket_port(scene->server.io, listener);
}

static void scene_end(struct scene *scene)
{
    for (uint32_t i = 0; i < ENDS_MAX; i++) {
        buffer_free(&scene->server.ends[i].owed);
        buffer_free(&scene->clients.ends[i].owed);
    }
    io_free(scene->server.io);
    io_free(scene->clients.io);
}

static void owe(struct end *end, size_t from, size_t to)
{
    char *bytes = buffer_reserve(&end->owed, to - from);
    for (size_t at = from; at < to; at++) {
        bytes[at - from] = byte_at(at);
    }
    end->owed.size += to - from;
}

static struct end *dial(struct scene *scene, size_t bytes)
{
    struct end *end = &scene->clients.ends[scene->clients.count++];
    CHECK_EQ(io_connect(scene->clients.io, "127.0.0.1", scene->port, end, &end->socket), 0);
    io_socket_role(scene->clients.io, end->socket, IO_ROLE_CLIENT);
    owe(end, 0, bytes);
    return end;
}

static void hear(struct side *side, struct end *end, const struct io_event *event, bool echoes)
{
    CHECK(event->socket == end->socket && !end->has_ended && !end->is_paused);
    end->has_ended = event->result <= 0;
    side->ended += end->has_ended;
    bool is_right = true;
    for (int64_t i = 0; i < event->result; i++) {
        is_right &= event->data[i] == byte_at(end->heard++);
    }
    CHECK(is_right);
    if (echoes && !end->has_ended) {
        buffer_append(&end->owed, event->data, (size_t)event->result);
    }
}

/* As from within a long command: what the event has lent must stay. */
static void poll_another(struct scene *scene, const struct end *busy)
{
    struct side *side = &scene->server;
    struct end *end = &side->ends[prng_below(&scene->prng, side->count)];
    struct buffer room = { 0 };
    struct io_event event;
    if (end != busy && end->socket != NULL && io_poll(side->io, end->socket, &room, &event)) {
        hear(side, end, &event, /* echoes= */ true);
    }
    buffer_free(&room);
}

static void take_events(struct scene *scene, struct side *side)
{
    struct io_event event;
    side->turn++;
    while (io_next(side->io, &event)) {
        struct end *end = event.owner;
        if (event.kind == IO_EVENT_ACCEPT) {
            end = &side->ends[side->count++];
            *end = (struct end){ .socket = event.socket, .is_up = true };
            io_socket_own(side->io, event.socket, end);
        } else if (event.kind == IO_EVENT_RECV) {
            CHECK(end->heard_turn < side->turn);
            end->heard_turn = side->turn;
            if (side == &scene->server && scene->is_moody && prng_chance(&scene->prng, 1, 8)) {
                poll_another(scene, end);
            }
            hear(side, end, &event, /* echoes= */ side == &scene->server);
        } else if (event.kind != IO_EVENT_WAKE) {
            CHECK_EQ(event.result, 0);
            end->is_up = true;
            end->is_blocked = false;
        }
    }
}

static void send_owed(struct side *side, struct end *end)
{
    if (end->socket != NULL && end->is_up && !end->is_blocked && end->owed.size > 0) {
        int64_t sent = io_send(side->io, end->socket, buffer_slice(&end->owed));
        end->is_blocked = sent < (int64_t)end->owed.size;
        end->send_error = sent < 0 ? sent : 0;
        buffer_consume(&end->owed, sent > 0 ? (size_t)sent : 0);
    }
}

static void set_paused(const struct side *side, struct end *end, bool is_paused)
{
    end->is_paused = is_paused;
    (is_paused ? io_recv_pause : io_recv_resume)(side->io, end->socket);
}

static void turn(struct scene *scene)
{
    struct side *server = &scene->server;
    take_events(scene, &scene->clients);
    for (uint32_t i = 0; i < scene->clients.count; i++) {
        send_owed(&scene->clients, &scene->clients.ends[i]);
    }
    take_events(scene, server);
    for (uint32_t i = 0; i < server->count; i++) {
        struct end *end = &server->ends[i];
        send_owed(server, end);
        if (end->socket == NULL || end->is_blocked) {
            continue;
        }
        if (end->heard == scene->bytes && end->owed.size == 0) {
            end->is_blocked = !io_socket_is_drained(server->io, end->socket);
            if (!end->is_blocked) {
                io_close(server->io, end->socket);
                end->socket = NULL;
            }
        } else if (scene->is_moody && prng_chance(&scene->prng, 1, 3)) {
            set_paused(server, end, !end->is_paused);
        }
    }
    io_wait(server->io, io_clock_ns(server->io) + 500000);
    io_wait(scene->clients.io, 0);
}

#define TURN_UNTIL(scene, condition)                                                               \
    for (uint32_t turns = 0; !(condition) && turns < TURNS_MAX; turns++) {                         \
        turn(scene);                                                                               \
    }                                                                                              \
    CHECK(condition)

static void echo(const char *certificate, uint32_t count, size_t bytes)
{
    static struct scene scene;
    scene_begin(&scene, certificate, /* is_eager= */ true, bytes);
    scene.is_moody = true;
    for (uint32_t i = 0; i < count; i++) {
        (void)dial(&scene, bytes);
    }
    TURN_UNTIL(&scene, scene.clients.ended == count);
    for (uint32_t i = 0; i < count; i++) {
        CHECK_EQ(scene.clients.ends[i].heard, bytes);
    }
    CHECK_EQ(io_threads_stats(scene.server.io).threads, HELPERS);
    CHECK_EQ(io_threads_stats(scene.server.io).connections, 0);
    scene_end(&scene);
}

TEST(streams_arrive_whole)
{
    echo(NULL, ENDS_MAX, 500000);
}

TEST(so_they_do_with_tls)
{
    char file[] = "/tmp/minidb-threads-XXXXXX";
    certificate_write(file);
    echo(file, 12, 1000001);
    CHECK_EQ(unlink(file), 0);
}

/* One connection, which has moved; the client has sent and heard a byte. */
static void scene_begin_moved(struct scene *scene, size_t bytes)
{
    scene_begin(scene, NULL, /* is_eager= */ true, bytes);
    struct end *client = dial(scene, 1);
    TURN_UNTIL(scene, client->heard == 1);
    CHECK_EQ(io_threads_stats(scene->server.io).connections, 1);
}

/* Returns how much io_send has taken when the kernel has no room any more. */
static size_t fill_the_kernel(struct scene *scene)
{
    struct end *served = &scene->server.ends[0];
    size_t owed = 1;
    set_paused(&scene->clients, &scene->clients.ends[0], true);
    for (uint32_t idle = 0; idle < 100 && owed < 1u << 27; idle++) {
        if (served->owed.size == 0) {
            owe(served, owed, owed + 50000);
            owed += 50000;
            idle = 0;
        }
        turn(scene);
    }
    CHECK(served->is_blocked);
    return owed - served->owed.size;
}

TEST(a_client_that_reads_late_gets_all_that_was_taken_before_the_end)
{
    static struct scene scene;
    scene_begin_moved(&scene, SIZE_MAX);
    size_t taken = fill_the_kernel(&scene);
    scene.server.ends[0].owed.size = 0;
    scene.server.ends[0].is_blocked = false;
    scene.bytes = 1; /* so it closes as soon as it may */
    for (uint32_t i = 0; i < 20; i++) {
        turn(&scene);
    }
    set_paused(&scene.clients, &scene.clients.ends[0], false);
    TURN_UNTIL(&scene, scene.clients.ended == 1);
    CHECK_EQ(scene.clients.ends[0].heard, taken);
    scene_end(&scene);
}

TEST(a_client_that_has_gone_is_an_error_to_who_waits_for_room)
{
    static struct scene scene;
    scene_begin_moved(&scene, SIZE_MAX);
    (void)fill_the_kernel(&scene);
    io_close(scene.clients.io, scene.clients.ends[0].socket);
    scene.clients.ends[0].socket = NULL;
    TURN_UNTIL(&scene, scene.server.ends[0].send_error < 0 && scene.server.ended == 1);
    scene_end(&scene);
}

TEST(a_paused_connection_holds_one_receive)
{
    static struct scene scene;
    scene_begin_moved(&scene, SIZE_MAX);
    struct end *served = &scene.server.ends[0];
    set_paused(&scene.server, served, true);
    owe(&scene.clients.ends[0], 1, 1 << 20);
    for (uint32_t i = 0; i < 50; i++) {
        turn(&scene);
    }
    set_paused(&scene.server, served, false);
    TURN_UNTIL(&scene, served->heard > 1);
    CHECK(served->heard <= 1 + CONN_RECV_BYTES);
    scene_end(&scene);
}

TEST(threads_begin_when_many_speak_at_once)
{
    static struct scene scene;
    scene_begin(&scene, NULL, /* is_eager= */ false, SIZE_MAX);
    for (uint32_t i = 0; i < 12; i++) {
        struct end *client = dial(&scene, 1);
        TURN_UNTIL(&scene, client->heard == 1);
    }
    CHECK_EQ(io_threads_stats(scene.server.io).threads, 0);
    for (uint32_t i = 0; i < 12; i++) {
        owe(&scene.clients.ends[i], 1, 1 << 20);
    }
    TURN_UNTIL(&scene, io_threads_stats(scene.server.io).connections == 12);
    scene_end(&scene);
}

TEST_MAIN
