/*
 * cli_retry_client.c — see cli_retry_client.h.
 */
#include "cli/standby/cli_retry_client.h"

#include "cli/bulk_load/cli_load.h"

#include <errno.h>
#include <poll.h>
#include <stdarg.h>

enum {
    PAUSE_MS = 200,
    /* A node that stays silent for this long counts as lost. */
    SILENCE_MS = 15000,
    /* The timeout grows by one millisecond for each this many bytes of the request. */
    SILENCE_BYTES_PER_MS = 1000,
    WORDS_MAX = 8,
};

void cli_retry_client_init(struct cli_retry_client *peer, struct cli_conn *first,
                           struct buffer *error)
{
    *peer = (struct cli_retry_client){ .error = error };
    cli_node_pool_init(&peer->nodes, first);
    cli_conn_init_like(&peer->conn, first);
    peer->conn.connect_ms = peer->conn.greeting_ms = CLI_CONNECT_MS;
}

void cli_retry_client_deinit(struct cli_retry_client *peer)
{
    cli_conn_deinit(&peer->conn);
    cli_node_pool_deinit(&peer->nodes);
    buffer_free(&peer->request);
}

static bool socket_await(const struct cli_retry_client *peer, short events)
{
    struct pollfd fd = { .fd = peer->conn.link.fd, .events = events };
    int ready = poll(&fd, 1, SILENCE_MS + (int)(peer->request.size / SILENCE_BYTES_PER_MS));
    return ready > 0 || (ready < 0 && errno == EINTR);
}

/* If sending fails, the connection is closed, and cli_retry_client_reply sends the request
 * again. */
void cli_retry_client_send(struct cli_retry_client *peer)
{
    struct cli_conn *conn = &peer->conn;
    if (conn->link.fd < 0 && cli_node_pool_open(&peer->nodes, conn) < 0) {
        cli_conn_close(conn);
        return;
    }
    char name[CLIENT_HOST_BYTES_MAX + 16];
    cli_conn_name(conn, name, sizeof(name));
    (void)snprintf(conn->error, sizeof(conn->error), "%s does not answer", name);
    for (struct slice left = buffer_slice(&peer->request); left.size > 0;) {
        int64_t sent = socket_await(peer, POLLOUT) ? client_link_send(&conn->link, left) : -1;
        if (sent < 0) {
            cli_conn_close(conn);
            return;
        }
        left = slice_make(left.data + sent, left.size - (size_t)sent);
    }
}

static bool reply_await(struct cli_retry_client *peer)
{
    struct cli_conn *conn = &peer->conn;
    while (conn->link.fd >= 0) {
        int64_t size = cli_conn_receive(conn);
        if (size > 0 && cli_conn_next(conn) == CLI_PARSE_DONE) {
            return true;
        }
        if (size == 0 && !socket_await(peer, POLLIN)) {
            break;
        }
    }
    return false;
}

static bool is_final(const struct cli_reply *reply)
{
    return reply->nodes[0].kind != CLI_ERROR || !cli_error_is_transient(cli_text(reply, 0)) ||
           slice_begins(cli_text(reply, 0), "NOREADOUT ");
}

const struct cli_reply *cli_retry_client_reply(struct cli_retry_client *peer)
{
    const struct cli_reply *reply = &peer->conn.link.parser.reply;
    for (uint64_t end_ms = 0;;) {
        bool is_answered = reply_await(peer);
        if (is_answered && is_final(reply)) {
            return reply;
        }
        end_ms = end_ms != 0 ? end_ms : client_now_ms() + CLI_RETRY_TIMEOUT_MS;
        if (client_now_ms() > end_ms) {
            (void)cli_fail_text(peer->error,
                                is_answered ? cli_text(reply, 0) : slice_from(peer->conn.error));
            return NULL;
        }
        cli_conn_close(&peer->conn);
        cli_node_pool_pass(&peer->nodes);
        cli_sleep_ms(PAUSE_MS);
        cli_retry_client_send(peer);
    }
}

const struct cli_reply *cli_retry_client_ask(struct cli_retry_client *peer, const char *format, ...)
{
    char text[128];
    struct slice words[WORDS_MAX];
    uint32_t count = 0;
    va_list args;
    va_start(args, format);
    (void)vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    for (struct slice rest = slice_from(text); rest.size > 0 && count < WORDS_MAX;) {
        words[count++] = cli_word_next(&rest);
    }
    return cli_retry_client_ask_args(peer, words, count);
}

const struct cli_reply *cli_retry_client_ask_args(struct cli_retry_client *peer,
                                                  const struct slice *args, uint32_t count)
{
    peer->request.size = 0;
    cli_request(&peer->request, args, count);
    cli_retry_client_send(peer);
    return cli_retry_client_reply(peer);
}

bool cli_retry_client_check(struct cli_retry_client *peer, const struct cli_reply *reply)
{
    if (reply != NULL && reply->nodes[0].kind == CLI_ERROR) {
        (void)cli_fail_text(peer->error, cli_text(reply, 0));
        return false;
    }
    return reply != NULL;
}

uint64_t cli_field_number(const struct cli_reply *reply, const char *name)
{
    return (uint64_t)cli_field_or(reply, 0, name, 0);
}
