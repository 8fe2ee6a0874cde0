/*
 * scripted.h — nodes that answer as a test says, in the test's own thread and time.
 *
 * A node greets by itself.  Every other request is kept in `asked`, words separated by spaces, and
 * answered with the next line of `script`; with none left nothing is answered.  "close" instead of
 * a reply ends the connection.
 */
#pragma once

#include "client/client.h"

#include "base/mem.h"

#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

#include "test.h"

enum { SCRIPT_MAX = 256, STEPS_MAX = 2000 };

struct scripted {
    int listener, fd;
    uint16_t port;
    bool is_redis, is_replica, is_slow; /* slow: a byte at a time */
    const char *ping;                   /* instead of PONG */
    const char *info;                   /* instead of what COMMAND INFO ONCE answers, once */
    const char *members;                /* what NODES answers */
    struct cli_parser parser;
    char script[SCRIPT_MAX][128];
    uint32_t lines, said;
    char asked[SCRIPT_MAX][160];
    uint32_t requests, connections;
    char level[16];                                           /* what CONSISTENCY said last */
    void (*answer)(struct scripted *node, const char *asked); /* instead of the script */
    void *world;                                              /* for that */
};

static inline void scripted_listen(struct scripted *node)
{
    *node = (struct scripted){ .fd = -1 };
    node->listener = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    struct sockaddr_in address = { .sin_family = AF_INET,
                                   .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
    socklen_t size = sizeof(address);
    bool is_fine = node->listener >= 0 &&
                   bind(node->listener, (struct sockaddr *)&address, size) == 0 &&
                   listen(node->listener, 8) == 0 &&
                   getsockname(node->listener, (struct sockaddr *)&address, &size) == 0;
    CHECK(is_fine);
    node->port = ntohs(address.sin_port);
}

static inline void scripted_hang_up(struct scripted *node)
{
    if (node->fd >= 0) {
        (void)close(node->fd);
        node->fd = -1;
    }
}

/* As if the process was killed. */
static inline void scripted_end(struct scripted *node)
{
    scripted_hang_up(node);
    if (node->listener >= 0) {
        (void)close(node->listener);
        node->listener = -1;
    }
    cli_parser_deinit(&node->parser);
}

static inline void scripted_will(struct scripted *node, const char *reply)
{
    (void)snprintf(node->script[node->lines++], sizeof(node->script[0]), "%s", reply);
}

static inline void scripted_say(struct scripted *node, const char *text)
{
    size_t size = strlen(text);
    size_t piece = node->is_slow ? 1 : size;
    for (size_t at = 0; at < size; at += piece) {
        CHECK(send(node->fd, text + at, piece, MSG_NOSIGNAL) == (ssize_t)piece);
    }
}

static inline bool scripted_greets(struct scripted *node, struct slice word)
{
    static const char hello[] = "%%2\r\n$4\r\nrole\r\n$%d\r\n%s\r\n$5\r\nproto\r\n:3\r\n";
    if (slice_equal(word, slice_from("HELLO"))) {
        char text[128];
        (void)snprintf(text, sizeof(text), hello, node->is_replica ? 7 : 6,
                       node->is_replica ? "replica" : "master");
        scripted_say(node, text);
    } else if (slice_equal(word, slice_from("PING"))) {
        scripted_say(node, node->ping != NULL ? node->ping : "+PONG\r\n");
    } else if (slice_equal(word, slice_from("COMMAND"))) {
        const char *info = node->is_redis ? "*1\r\n_\r\n" : "*1\r\n*1\r\n$4\r\nonce\r\n";
        scripted_say(node, node->info != NULL ? node->info : info);
        node->info = NULL;
    } else if (slice_equal(word, slice_from("NODES"))) {
        const char *members = node->members != NULL ? node->members : "*0\r\n";
        scripted_say(node, node->is_redis ? "-ERR unknown command\r\n" : members);
    } else if (slice_equal(word, slice_from("CONSISTENCY"))) {
        struct slice level = cli_text(&node->parser.reply, 2);
        (void)snprintf(node->level, sizeof(node->level), "%.*s", (int)level.size, level.data);
        scripted_say(node, "+OK\r\n");
    } else {
        return false;
    }
    return true;
}

static inline void scripted_answer(struct scripted *node)
{
    const struct cli_reply *request = &node->parser.reply;
    if (scripted_greets(node, cli_text(request, 1))) {
        return;
    }
    char *asked = node->asked[node->requests++ % SCRIPT_MAX];
    size_t size = 0;
    for (uint32_t i = 1; i < request->count; i++) {
        struct slice word = cli_text(request, i);
        size += (size_t)snprintf(asked + size, sizeof(node->asked[0]) - size, "%s%.*s",
                                 i > 1 ? " " : "", (int)word.size, word.data);
    }
    if (node->answer != NULL) {
        node->answer(node, asked);
        return;
    }
    if (node->said == node->lines) {
        return;
    }
    const char *reply = node->script[node->said++];
    if (strcmp(reply, "close") == 0) {
        scripted_hang_up(node);
    } else {
        scripted_say(node, reply);
    }
}

/* Takes and answers what has come. */
static inline void scripted_step(struct scripted *node)
{
    if (node->listener >= 0 && node->fd < 0) {
        node->fd = accept4(node->listener, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
        node->connections += node->fd >= 0;
        int one = 1; /* else the kernel keeps small answers back, in its own time */
        (void)setsockopt(node->fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof(one));
        cli_parser_next(&node->parser);
    }
    char bytes[4096];
    ssize_t got = node->fd >= 0 ? recv(node->fd, bytes, sizeof(bytes), 0) : -1;
    if (got == 0) {
        scripted_hang_up(node);
        return;
    }
    struct slice rest = slice_make(bytes, got > 0 ? (size_t)got : 0);
    while (node->fd >= 0 && cli_parse(&node->parser, &rest) == CLI_PARSE_DONE) {
        scripted_answer(node);
        cli_parser_next(&node->parser);
    }
}

/* ── a client and its nodes ──────────────────────────────────────────────────────────────────── */

struct answers {
    uint32_t count;
    enum minidb_outcome outcome[SCRIPT_MAX];
    char text[SCRIPT_MAX][96];
};

static inline void answers_note(void *context, enum minidb_outcome outcome,
                                const struct minidb_reply *reply)
{
    struct answers *answers = context;
    answers->outcome[answers->count] = outcome;
    (void)snprintf(answers->text[answers->count++], sizeof(answers->text[0]), "%s", reply->text);
}

struct world {
    struct scripted nodes[3];
    uint32_t count;
    struct minidb *db;
    struct answers answers;
    uint64_t now_ms;
};

/* The client knows them all, and begins with the first. */
static inline void world_open(struct world *world, uint32_t count)
{
    char nodes[128] = "";
    size_t size = 0;
    *world = (struct world){ .count = count, .now_ms = client_now_ms() };
    for (uint32_t i = 0; i < count; i++) {
        scripted_listen(&world->nodes[i]);
        size += (size_t)snprintf(nodes + size, sizeof(nodes) - size, "127.0.0.1:%u ",
                                 (unsigned)world->nodes[i].port);
    }
    world->db = minidb_open(&(struct minidb_options){ .nodes = nodes });
    world->db->nodes.at = count - 1;
}

static inline void world_close(struct world *world)
{
    minidb_close(world->db);
    for (uint32_t i = 0; i < world->count; i++) {
        scripted_end(&world->nodes[i]);
    }
}

static inline void world_step(struct world *world)
{
    client_step(world->db, world->now_ms);
    for (uint32_t i = 0; i < world->count; i++) {
        scripted_step(&world->nodes[i]);
    }
}

/* Until so many answers have come; the time goes on when nothing else does. */
static inline void world_run(struct world *world, uint32_t answers)
{
    for (uint32_t i = 0; i < STEPS_MAX && world->answers.count < answers; i++) {
        world_step(world);
        world->now_ms += i % 16 == 15 ? 10 : 0;
    }
    CHECK_EQ(world->answers.count, answers);
}
