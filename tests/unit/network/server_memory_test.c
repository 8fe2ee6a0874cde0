/*
 * server_memory_test.c — what connections hold together: shares, turns, who is closed, and the
 * limits of subscribers.
 *
 * Read next: server_world.h.
 */
#include "server_world.h"

enum { MIB = 1 << 20, TARGET = 4 * MIB, TICK_MS = 100 };

static struct world *world_with_limit(uint64_t limit_bytes)
{
    struct world *world = world_new(200);
    server_options(world->server)->memory_target_bytes = TARGET;
    server_options(world->server)->buffers_limit_bytes = limit_bytes;
    server_tick(world->server, world->server->now_ms);
    return world;
}

static void iterate(struct world *world)
{
    resume(world);
    server_flush(world->server);
}

static void wait_ms(struct world *world, uint64_t ms)
{
    for (; ms > 0; ms -= TICK_MS) {
        server_tick(world->server, world->server->now_ms + TICK_MS);
        iterate(world);
    }
}

static uint64_t charged(const struct world *world)
{
    return server_charged_bytes(server_stats(world->server));
}

/* Sends a piece of `rest` if the server reads it; false: it does not. */
static bool send_piece(struct world *world, struct io_socket *socket, struct slice *rest)
{
    size_t size = rest->size < CONN_RECV_BYTES ? rest->size : CONN_RECV_BYTES;
    if (socket->is_paused || socket->is_closed || size == 0) {
        return false;
    }
    deliver(world, socket, rest->data, size);
    *rest = slice_make(rest->data + size, rest->size - size);
    return true;
}

static void send_while_read(struct world *world, struct io_socket *socket, struct slice *rest)
{
    while (send_piece(world, socket, rest)) {
        iterate(world);
    }
}

static struct buffer repeated(const char *text, unsigned times)
{
    struct buffer all = { 0 };
    for (unsigned i = 0; i < times; i++) {
        buffer_append_text(&all, text);
    }
    return all;
}

/* It is answered "-ERR unknown 2". */
static struct buffer long_request(size_t size)
{
    struct buffer request = { 0 };
    buffer_printf(&request, "*2\r\n$3\r\nXXX\r\n$%zu\r\n", size);
    memset(buffer_reserve(&request, size), 'x', size);
    request.size += size;
    buffer_append_text(&request, "\r\n");
    return request;
}

static void check_is_served(struct world *world)
{
    struct io_socket *socket = dial(world);
    unsigned before = world->laters_count;
    deliver_text(world, socket, "NOW a\nLATER b\nLATER c\n");
    CHECK_EQ(world->laters_count, before + 2);
    answer_later(world, before);
    answer_later(world, before);
    iterate(world);
    CHECK(sent_is(socket, "$1\r\na\r\n$1\r\nb\r\n$1\r\nc\r\n"));
}

/* ── shares ──────────────────────────────────────────────────────────────────────────────────── */

TEST(a_deferred_request_is_charged_with_its_copies_until_it_is_answered)
{
    struct world *world = world_with_limit(TARGET);
    server_options(world->server)->extra_copies = 3;
    struct io_socket *socket = dial(world);
    deliver_text(world, socket, "LATER a\n");
    struct conn *conn = conn_of(socket);
    conn_weigh(conn, world->laters[0].ticket, 1000);
    deliver_text(world, socket, "LATER b\n");
    uint64_t waiting = server_stats(world->server)->waiting_bytes;
    CHECK(waiting > 4000 && waiting < 5000);
    CHECK_EQ(conn_bytes(conn).waiting, waiting);
    CHECK_EQ(server_memory(world->server).request_bytes, waiting - 3000);
    conn_kill(conn);
    CHECK_EQ(server_stats(world->server)->waiting_bytes, waiting);
    answer_later(world, 0);
    CHECK(server_stats(world->server)->waiting_bytes < 500);
    answer_all(world);
    CHECK_EQ(charged(world), 0);
    world_free(world);
}

/* What they had received when they were stopped is more than the limit by itself. */
TEST(loaders_are_slowed_and_not_closed)
{
    enum { LOADERS = 100, REQUESTS = 600 };
    struct world *world = world_with_limit(TARGET);
    char line[256];
    (void)snprintf(line, sizeof(line), "LATER a %0200d\n", 0);
    struct buffer input = repeated(line, REQUESTS);
    struct slice rest[LOADERS];
    for (unsigned i = 0; i < LOADERS; i++) {
        rest[i] = buffer_slice(&input);
        send_while_read(world, dial(world), &rest[i]);
    }
    CHECK(server_stats(world->server)->waiting_bytes < TARGET);
    CHECK(server_stats(world->server)->input_buffer_bytes > TARGET);
    wait_ms(world, 20000);
    check_is_served(world);
    while (world->laters_count > 0) {
        while (world->laters_count > 0) {
            answer_later(world, world->laters_count - 1);
        }
        iterate(world);
        for (unsigned i = 0; i < LOADERS; i++) {
            send_while_read(world, world->sockets[i], &rest[i]);
        }
    }
    for (unsigned i = 0; i < LOADERS; i++) {
        CHECK_EQ(world->sockets[i]->sent.size, REQUESTS * strlen("$1\r\na\r\n"));
    }
    CHECK_EQ(server_stats(world->server)->evicted, 0);
    CHECK_EQ(charged(world), 0);
    buffer_free(&input);
    world_free(world);
}

TEST(a_throttled_server_stops_only_deep_pipelines)
{
    struct world *world = world_new(10);
    struct buffer input = repeated("LATER a\n", 1000);
    server_throttle(world->server, true);
    deliver(world, dial(world), input.data, input.size);
    CHECK(world->laters_count < 100);
    check_is_served(world);
    server_throttle(world->server, false);
    answer_all(world);
    iterate(world);
    CHECK(world->laters_count > 900);
    answer_all(world);
    buffer_free(&input);
    world_free(world);
}

TEST(one_large_reply_does_not_shorten_the_pipelines_of_others)
{
    struct world *world = world_with_limit(64 * MIB);
    struct io_socket *slow = dial(world);
    slow->window = 0;
    deliver_text(world, slow, "BIG 10000000\n");
    iterate(world);
    struct buffer input = repeated("LATER a\n", 1000);
    deliver(world, dial(world), input.data, input.size);
    CHECK(world->laters_count > 500);
    answer_all(world);
    iterate(world);
    answer_all(world);
    buffer_free(&input);
    world_free(world);
}

TEST(clients_that_do_not_read_are_slowed)
{
    struct world *world = world_with_limit(64 * MIB);
    struct buffer input = repeated("BIG 10000\n", 500);
    for (unsigned i = 0; i < 20; i++) {
        struct io_socket *socket = dial(world);
        socket->window = 0;
        deliver(world, socket, input.data, input.size);
    }
    iterate(world);
    CHECK(charged(world) < TARGET);
    wait_ms(world, 20000);
    CHECK_EQ(server_stats(world->server)->evicted, 0);
    check_is_served(world);
    buffer_free(&input);
    world_free(world);
}

/* ── clients that send everything before they read ───────────────────────────────────────────── */

/* Sends all of it; gives up when the server has not read on for many housekeepings. */
static bool send_first(struct world *world, struct io_socket *socket, struct slice *rest)
{
    for (unsigned ticks = 0; rest->size > 0 && !socket->is_closed && ticks < 10;) {
        if (send_piece(world, socket, rest)) {
            ticks = 0;
        } else {
            server_tick(world->server, ++world->server->now_ms);
            ticks++;
        }
        iterate(world);
    }
    return rest->size == 0;
}

/* `gulp`: what the kernel still takes when the server first waits. */
static void send_everything_first(size_t gulp)
{
    enum { REQUESTS = 20000 };
    struct world *world = world_new(10);
    struct io_socket *socket = dial(world);
    struct buffer input = { 0 };
    struct buffer expected = { 0 };
    char text[500];
    memset(text, 'x', sizeof(text));
    for (unsigned i = 0; i < REQUESTS; i++) {
        buffer_printf(&input, "NOW %05u%.*s\n", i, (int)sizeof(text), text);
        buffer_printf(&expected, "$505\r\n%05u%.*s\r\n", i, (int)sizeof(text), text);
    }
    socket->window = 1000;
    struct slice rest = buffer_slice(&input);
    while (send_piece(world, socket, &rest)) {
        iterate(world);
    }
    open_window(world, socket, gulp);
    server_flush(world->server);
    CHECK(send_first(world, socket, &rest));
    CHECK(world->requests < REQUESTS); /* the rest waits where it takes no more room */
    CHECK(conn_queued_bytes(conn_of(socket)) < expected.size / 2);
    for (unsigned i = 0; i < 1000 && socket->sent.size < expected.size; i++) {
        open_window(world, socket, 100000);
        server_flush(world->server);
        iterate(world);
    }
    CHECK(slice_equal(buffer_slice(&socket->sent), buffer_slice(&expected)));
    CHECK(!socket->is_paused);
    CHECK_EQ(server_stats(world->server)->paused, 0);
    CHECK_EQ(server_stats(world->server)->input_buffer_bytes, 0);
    CHECK_EQ(server_stats(world->server)->output_buffer_bytes, 0);
    buffer_free(&input);
    buffer_free(&expected);
    world_free(world);
}

TEST(client_that_sends_everything_before_it_reads)
{
    send_everything_first(/* gulp= */ 0);
    send_everything_first(/* gulp= */ 300000);
    send_everything_first(/* gulp= */ 600000);
}

/* Whoever takes answers, be it slowly, is not read beyond what it takes. */
TEST(slow_reader_does_not_send_first)
{
    struct world *world = world_new(10);
    struct io_socket *socket = dial(world);
    struct buffer input = { 0 };
    for (unsigned i = 0; i < 100000; i++) {
        buffer_append_text(&input, "BIG 1000\n");
    }
    socket->window = 10;
    struct slice rest = buffer_slice(&input);
    for (unsigned i = 0; i < 1000; i++) {
        (void)send_piece(world, socket, &rest);
        iterate(world);
        server_tick(world->server, ++world->server->now_ms);
        open_window(world, socket, 10);
        server_flush(world->server);
        CHECK(conn_queued_bytes(conn_of(socket)) < CONN_OUTPUT_PAUSE_BYTES + 2000);
    }
    CHECK(rest.size > input.size / 2);
    buffer_free(&input);
    world_free(world);
}

TEST(client_that_never_reads_is_closed_at_the_limit)
{
    struct world *world = world_new(10);
    server_options(world->server)->output_limit_bytes = 8 << 20;
    struct io_socket *socket = dial(world);
    struct io_socket *other = dial(world);
    struct buffer input = { 0 };
    for (unsigned i = 0; i < 100000; i++) {
        buffer_append_text(&input,
                           "NOW aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
                           "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa\n");
    }
    socket->window = 0;
    struct slice rest = buffer_slice(&input);
    uint64_t most = 0;
    while (send_piece(world, socket, &rest) || !socket->is_closed) {
        iterate(world);
        server_tick(world->server, ++world->server->now_ms);
        const struct server_stats *stats = server_stats(world->server);
        uint64_t held = stats->input_buffer_bytes + stats->output_buffer_bytes;
        most = most > held ? most : held;
        CHECK(rest.size > 0);
    }
    CHECK_EQ(server_stats(world->server)->output_closed, 1);
    CHECK(most > 7 << 20 && most < 17 << 20);
    CHECK_EQ(server_stats(world->server)->input_buffer_bytes, 0);
    CHECK_EQ(server_stats(world->server)->output_buffer_bytes, 0);
    deliver_text(world, other, "NOW b\n");
    server_flush(world->server);
    CHECK(sent_is(other, "$1\r\nb\r\n"));
    buffer_free(&input);
    world_free(world);
}

/* ── turns ───────────────────────────────────────────────────────────────────────────────────── */

TEST(long_requests_arrive_one_after_another)
{
    enum { SENDERS = 10 };
    struct world *world = world_with_limit(16 * MIB);
    struct buffer request = long_request(6 * MIB);
    struct slice rest[SENDERS];
    for (unsigned i = 0; i < SENDERS; i++) {
        (void)dial(world);
        rest[i] = buffer_slice(&request);
    }
    for (bool has_sent = true; has_sent;) {
        has_sent = false;
        for (unsigned i = 0; i < SENDERS; i++) {
            has_sent |= send_piece(world, world->sockets[i], &rest[i]);
        }
        iterate(world);
        CHECK(charged(world) < 12 * MIB);
    }
    for (unsigned i = 0; i < SENDERS; i++) {
        CHECK(sent_is(world->sockets[i], "-ERR unknown 2\r\n"));
    }
    buffer_free(&request);
    world_free(world);
}

TEST(the_turn_passes_on_when_its_connection_breaks)
{
    struct world *world = world_with_limit(64 * MIB);
    struct buffer request = long_request(6 * MIB);
    struct slice rest[3];
    for (unsigned i = 0; i < 3; i++) {
        rest[i] = slice_make(request.data, i == 0 ? MIB : request.size);
        send_while_read(world, dial(world), &rest[i]);
        CHECK_EQ(world->sockets[i]->is_paused, i > 0);
    }
    conn_kill(conn_of(world->sockets[1]));
    deliver_end(world, world->sockets[0], -ECONNRESET);
    iterate(world);
    send_while_read(world, world->sockets[2], &rest[2]);
    CHECK(sent_is(world->sockets[2], "-ERR unknown 2\r\n"));
    buffer_free(&request);
    world_free(world);
}

TEST(a_short_request_does_not_wait_for_every_slow_upload)
{
    enum { SENDERS = 12 };
    struct world *world = world_with_limit(256 * MIB);
    struct buffer upload = long_request(7 * MIB), request = long_request(400000);
    struct slice rest[SENDERS];
    for (unsigned i = 0; i < SENDERS; i++) {
        rest[i] = slice_make(upload.data, i == 0 ? 5 * MIB : MIB);
        send_while_read(world, dial(world), &rest[i]);
    }
    struct io_socket *socket = dial(world);
    struct slice unsent = buffer_slice(&request);
    send_while_read(world, socket, &unsent);
    CHECK(socket->is_paused);
    wait_ms(world, TICK_MS);
    send_while_read(world, socket, &unsent);
    CHECK(sent_is(socket, "-ERR unknown 2\r\n"));
    iterate(world);
    CHECK(!world->sockets[0]->is_paused && world->sockets[1]->is_paused); /* as they were */
    buffer_free(&upload);
    buffer_free(&request);
    world_free(world);
}

TEST(a_silent_client_that_is_too_small_to_be_closed_loses_its_turn)
{
    enum { SENDERS = 60 };
    struct world *world = world_with_limit(64 * MIB);
    struct buffer request = long_request(6 * MIB);
    struct slice rest[SENDERS];
    for (unsigned i = 0; i < SENDERS; i++) {
        rest[i] = slice_make(request.data, i == 0 ? 100000 : request.size);
        send_while_read(world, dial(world), &rest[i]);
    }
    CHECK(charged(world) > TARGET && world->sockets[1]->is_paused);
    for (unsigned tick = 0; tick < 5; tick++) {
        wait_ms(world, TICK_MS);
        send_while_read(world, world->sockets[1], &rest[1]);
    }
    CHECK(sent_is(world->sockets[1], "-ERR unknown 2\r\n"));
    buffer_free(&request);
    world_free(world);
}

static bool never_interrupted(struct conn_waiter *waiter, enum conn_interruption why)
{
    (void)waiter, (void)why;
    return false;
}

TEST(blocked_clients_keep_nobody_from_a_turn)
{
    enum { BLOCKED = 100 };
    struct world *world = world_with_limit(64 * MIB);
    struct conn_waiter waiter = { .interrupt = never_interrupted };
    for (unsigned i = 0; i < BLOCKED; i++) {
        deliver_text(world, dial(world), "LATER a\n");
        conn_weigh(conn_of(world->sockets[i]), world->laters[i].ticket, TARGET / BLOCKED);
        conn_set_waiter(conn_of(world->sockets[i]), &waiter);
    }
    struct buffer request = long_request(6 * MIB);
    struct slice rest = buffer_slice(&request);
    struct io_socket *socket = dial(world);
    send_while_read(world, socket, &rest);
    CHECK(sent_is(socket, "-ERR unknown 2\r\n"));
    for (unsigned i = 0; i < BLOCKED; i++) {
        conn_set_waiter(conn_of(world->sockets[i]), NULL);
    }
    answer_all(world);
    iterate(world);
    CHECK_EQ(world->server->counted_blocked + world->server->counted_shares, 0);
    buffer_free(&request);
    world_free(world);
}

TEST(a_client_that_waits_for_its_turn_is_not_idle)
{
    struct world *world = world_with_limit(64 * MIB);
    server_options(world->server)->idle_timeout_s = 1;
    struct buffer request = long_request(6 * MIB);
    struct slice rest[4];
    for (unsigned i = 0; i < ARRAY_COUNT(rest); i++) {
        (void)dial(world);
        rest[i] = buffer_slice(&request);
    }
    for (unsigned tick = 0; tick < 500; tick++) {
        for (unsigned i = 0; i < ARRAY_COUNT(rest); i++) {
            (void)send_piece(world, world->sockets[i], &rest[i]);
        }
        wait_ms(world, TICK_MS);
    }
    for (unsigned i = 0; i < ARRAY_COUNT(rest); i++) {
        CHECK(sent_is(world->sockets[i], "-ERR unknown 2\r\n"));
    }
    buffer_free(&request);
    world_free(world);
}

TEST(pipelines_that_are_sent_before_anything_is_read_are_answered)
{
    enum { SENDERS = 3, REQUESTS = 12000 };
    struct world *world = world_with_limit(64 * MIB);
    char line[512];
    (void)snprintf(line, sizeof(line), "NOW %0500d\n", 0);
    struct buffer input = repeated(line, REQUESTS);
    struct slice rest[SENDERS];
    for (unsigned i = 0; i < SENDERS; i++) {
        dial(world)->window = 0;
        rest[i] = buffer_slice(&input);
    }
    for (unsigned turn = 0; turn < 2000; turn++) {
        for (unsigned i = 0; i < SENDERS; i++) {
            if (!send_piece(world, world->sockets[i], &rest[i]) && rest[i].size == 0) {
                open_window(world, world->sockets[i], 100000);
            }
        }
        iterate(world);
        wait_ms(world, turn % 20 == 0 ? TICK_MS : 0);
    }
    for (unsigned i = 0; i < SENDERS; i++) {
        CHECK_EQ(world->sockets[i]->sent.size, REQUESTS * (500 + strlen("$500\r\n\r\n")));
    }
    buffer_free(&input);
    world_free(world);
}

/* ── closing ─────────────────────────────────────────────────────────────────────────────────── */

TEST(a_stalled_client_is_closed_sooner_when_another_waits)
{
    struct world *world = world_with_limit(64 * MIB);
    struct buffer request = long_request(6 * MIB);
    for (unsigned has_rival = 0; has_rival < 2; has_rival++) {
        struct io_socket *stalled = dial(world);
        struct slice rest = slice_make(request.data, request.size - 1);
        send_while_read(world, stalled, &rest);
        CHECK_EQ(rest.size, 0);
        struct io_socket *rival = dial(world);
        rest = slice_make(request.data, has_rival ? request.size : 0);
        send_while_read(world, rival, &rest);
        check_is_served(world);
        wait_ms(world, has_rival ? 500 : 9000);
        CHECK(!stalled->is_closed);
        CHECK_EQ(rival->is_paused, has_rival);
        wait_ms(world, has_rival ? 700 : 1200);
        CHECK(stalled->is_closed);
        send_while_read(world, rival, &rest);
        CHECK(sent_is(rival, has_rival ? "-ERR unknown 2\r\n" : ""));
    }
    CHECK_EQ(server_stats(world->server)->evicted, 2);
    buffer_free(&request);
    world_free(world);
}

TEST(a_reply_over_the_target_is_sent_to_a_slow_reader)
{
    struct world *world = world_with_limit(64 * MIB);
    struct io_socket *socket = dial(world);
    socket->window = 0;
    deliver_text(world, socket, "BIG 10000000\n");
    for (unsigned i = 0; i < 101; i++) {
        open_window(world, socket, 100000);
        wait_ms(world, 500);
    }
    CHECK(!socket->is_closed && socket->sent.size > 10000000);
    world_free(world);
}

/* ── subscribers ─────────────────────────────────────────────────────────────────────────────── */

static struct io_socket *deaf_client(struct world *world, bool has_channels)
{
    struct io_socket *socket = dial(world);
    socket->window = 0;
    conn_info(conn_of(socket))->has_channels = has_channels;
    return socket;
}

static void push(struct world *world, struct io_socket *socket, size_t size)
{
    char *bytes = calloc(1, size);
    conn_push(conn_of(socket), slice_make(bytes, size));
    free(bytes);
    iterate(world);
}

TEST(a_subscriber_that_reads_nothing_is_closed_at_the_target)
{
    struct world *world = world_with_limit(64 * MIB);
    struct io_socket *large = deaf_client(world, true);
    struct io_socket *behind = deaf_client(world, true);
    push(world, large, 10 * MIB);
    push(world, large, 100);
    for (unsigned i = 0; i < 30 && !behind->is_closed; i++) {
        push(world, behind, 100000);
    }
    wait_ms(world, 900);
    CHECK(!behind->is_closed);
    wait_ms(world, 300);
    CHECK(behind->is_closed && !large->is_closed);
    world_free(world);
}

TEST(a_subscriber_that_is_far_behind_gets_less_patience)
{
    struct world *world = world_with_limit(64 * MIB);
    struct io_socket *socket = deaf_client(world, true);
    for (unsigned i = 0; i < 60; i++) {
        push(world, socket, 100000);
    }
    wait_ms(world, TICK_MS);
    CHECK(!socket->is_closed);
    wait_ms(world, 3 * TICK_MS);
    CHECK(socket->is_closed);
    world_free(world);
}

TEST(a_subscriber_that_reads_may_fall_behind_to_half_the_limit)
{
    struct world *world = world_with_limit(16 * MIB);
    struct io_socket *socket = deaf_client(world, true);
    for (unsigned pushed = 0; pushed < 12; pushed++) {
        CHECK(!socket->is_closed || pushed > 8);
        for (unsigned i = 0; i < 16 && !socket->is_closed; i++) {
            push(world, socket, MIB / 16);
        }
        if (!socket->is_closed) {
            open_window(world, socket, 1000);
        }
        wait_ms(world, TICK_MS);
    }
    CHECK(socket->is_closed);
    world_free(world);
}

TEST(the_hard_limit_of_subscribers_replaces_the_normal_one)
{
    struct world *world = world_new(10);
    struct server_options *options = server_options(world->server);
    options->output_limit_bytes = 200000;
    const struct {
        uint64_t pubsub_bytes;
        bool has_channels;
        unsigned pushes;
    } cases[] = { { 0, true, 2 }, { 100000, true, 1 }, { 100000, false, 2 }, { 400000, true, 4 } };
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        options->pubsub_limit_bytes = cases[i].pubsub_bytes;
        struct io_socket *socket = deaf_client(world, cases[i].has_channels);
        for (unsigned count = 0; count <= cases[i].pushes; count++) {
            CHECK(!socket->is_closed);
            push(world, socket, 99000);
        }
        CHECK(socket->is_closed);
    }
    CHECK_EQ(server_stats(world->server)->output_closed, ARRAY_COUNT(cases));
    world_free(world);
}

TEST(the_soft_limit_counts_the_time_without_a_break)
{
    struct world *world = world_new(10);
    server_options(world->server)->pubsub_soft_bytes = 100000;
    server_options(world->server)->pubsub_soft_s = 5;
    struct io_socket *subscriber = deaf_client(world, true);
    struct io_socket *other = deaf_client(world, false);
    push(world, subscriber, 150000);
    push(world, other, 150000);
    wait_ms(world, 4000);
    open_window(world, subscriber, 60000);
    iterate(world);
    push(world, subscriber, 60000);
    wait_ms(world, 5000);
    CHECK(!subscriber->is_closed);
    wait_ms(world, 2000);
    CHECK(subscriber->is_closed && !other->is_closed);
    CHECK_EQ(server_stats(world->server)->output_closed, 1);
    world_free(world);
}

TEST_MAIN
