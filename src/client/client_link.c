/*
 * client_link.c — see client_link.h.
 */
#include "client/client_link.h"

#include "base/text.h"
#include "client/client_tls.h"

#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

enum { RECEIVE_BYTES = 64 << 10 };

void client_link_init(struct client_link *link)
{
    *link = (struct client_link){ .fd = -1 };
}

void client_link_free(struct client_link *link)
{
    client_link_close(link);
    cli_parser_deinit(&link->parser);
    buffer_free(&link->input);
}

static void addresses_free(struct client_link *link)
{
    if (link->found != NULL) {
        freeaddrinfo(link->found);
    }
    link->found = link->tried = NULL;
}

static void socket_close(struct client_link *link)
{
    if (link->stream != NULL) {
        link->tls->close(link);
    }
    if (link->fd >= 0) {
        (void)close(link->fd);
        link->fd = -1;
    }
}

void client_link_close(struct client_link *link)
{
    socket_close(link);
    addresses_free(link);
    link->input.size = 0;
    link->input_at = 0;
    link->has_reply = false;
    cli_parser_next(&link->parser);
}

static void failed(struct client_link *link, const char *why)
{
    (void)snprintf(link->error, sizeof(link->error), "%s", why);
}

/* ── connecting ──────────────────────────────────────────────────────────────────────────────── */

/* Starts connecting to link->tried, and moves on to later addresses while they fail at once.
 * Returns false if all have failed. */
static bool address_try(struct client_link *link)
{
    for (; link->tried != NULL; link->tried = link->tried->ai_next) {
        const struct addrinfo *address = link->tried;
        link->fd = socket(address->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
        if (link->fd >= 0) {
            int one = 1;
            (void)setsockopt(link->fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof(one));
            (void)setsockopt(link->fd, SOL_SOCKET, SO_KEEPALIVE, &one, sizeof(one));
            if (connect(link->fd, address->ai_addr, address->ai_addrlen) == 0 ||
                errno == EINPROGRESS) {
                return true;
            }
        }
        failed(link, strerror(errno));
        socket_close(link);
    }
    return false;
}

/* Connects to a Unix socket, which succeeds or fails at once. */
static bool path_try(struct client_link *link, const char *path)
{
    struct sockaddr_un address = { .sun_family = AF_UNIX };
    size_t size = strlen(path);
    if (size >= sizeof(address.sun_path)) {
        failed(link, strerror(ENAMETOOLONG));
        return false;
    }
    memcpy(address.sun_path, path, size);
    link->fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (link->fd >= 0 &&
        connect(link->fd, (const struct sockaddr *)&address, sizeof(address)) == 0) {
        return true;
    }
    failed(link, errno == EAGAIN ? "too many connections wait for the server" : strerror(errno));
    socket_close(link);
    return false;
}

bool client_link_open(struct client_link *link, const char *host, uint16_t port)
{
    client_link_close(link);
    (void)snprintf(link->host, sizeof(link->host), "%s", host);
    link->is_unix = port == 0;
    if (link->is_unix) {
        return path_try(link, host);
    }
    char service[TEXT_I64_BYTES_MAX];
    service[text_from_u64(port, service)] = '\0';
    struct addrinfo hints = { .ai_socktype = SOCK_STREAM, .ai_family = AF_UNSPEC };
    int error = getaddrinfo(host, service, &hints, &link->found);
    if (error != 0) {
        link->found = NULL;
        failed(link, gai_strerror(error));
        return false;
    }
    link->tried = link->found;
    return address_try(link);
}

static enum client_link_state socket_connected(struct client_link *link)
{
    struct pollfd ready = { .fd = link->fd, .events = POLLOUT };
    if (poll(&ready, 1, 0) <= 0) {
        return CLIENT_LINK_NOT_YET;
    }
    int error = 0;
    socklen_t size = sizeof(error);
    (void)getsockopt(link->fd, SOL_SOCKET, SO_ERROR, &error, &size);
    if (error == 0) {
        return CLIENT_LINK_UP;
    }
    return client_link_try_next(link, error) ? CLIENT_LINK_NOT_YET : CLIENT_LINK_FAILED;
}

enum client_link_state client_link_connected(struct client_link *link)
{
    enum client_link_state state = link->stream == NULL ? socket_connected(link) : CLIENT_LINK_UP;
    if (state == CLIENT_LINK_UP && link->tls != NULL && !link->is_unix) {
        state = link->tls->connected(link);
    }
    if (state == CLIENT_LINK_UP) {
        addresses_free(link);
    }
    return state;
}

short client_link_awaits(const struct client_link *link)
{
    return link->stream == NULL || link->tls->has_output(link) ? POLLOUT : POLLIN;
}

bool client_link_try_next(struct client_link *link, int error)
{
    failed(link, link->stream != NULL && error == ETIMEDOUT
                     ? "the TLS handshake timed out; check that the port speaks TLS"
                     : strerror(error));
    socket_close(link);
    link->tried = link->is_unix ? NULL : link->tried->ai_next;
    return address_try(link);
}

bool client_link_is_gone(struct client_link *link)
{
    if (link->stream != NULL) {
        /* With TLS a close arrives as a close_notify record, so the socket has to be read to detect
         * it. */
        return link->tls->receive(link) < 0;
    }
    char byte = 0;
    ssize_t size = link->fd < 0 ? 0 : recv(link->fd, &byte, 1, MSG_PEEK | MSG_DONTWAIT);
    return size == 0 || (size < 0 && errno != EAGAIN && errno != EINTR);
}

/* ── bytes ───────────────────────────────────────────────────────────────────────────────────── */

int64_t client_link_send(struct client_link *link, struct slice bytes)
{
    if (link->stream != NULL) {
        return link->tls->send(link, bytes);
    }
    ssize_t sent = send(link->fd, bytes.data, bytes.size, MSG_NOSIGNAL);
    if (sent < 0 && (errno == EAGAIN || errno == EINTR)) {
        return 0;
    }
    if (sent < 0) {
        failed(link, strerror(errno));
    }
    return sent;
}

int64_t client_link_receive(struct client_link *link)
{
    buffer_consume(&link->input, link->input_at);
    link->input_at = 0;
    if (link->stream != NULL) {
        return link->tls->receive(link);
    }
    char *to = buffer_reserve(&link->input, RECEIVE_BYTES);
    ssize_t size = recv(link->fd, to, RECEIVE_BYTES, 0);
    if (size < 0 && (errno == EAGAIN || errno == EINTR)) {
        return 0;
    }
    if (size <= 0) {
        failed(link, size == 0 ? "the server closed the connection" : strerror(errno));
        return -1;
    }
    link->input.size += (size_t)size;
    return size;
}

enum cli_parse client_link_next(struct client_link *link)
{
    enum cli_parse result = CLI_PARSE_MORE;
    struct slice rest =
        slice_make(link->input.data + link->input_at, link->input.size - link->input_at);
    do {
        if (link->has_reply) {
            cli_parser_next(&link->parser);
        }
        result = cli_parse(&link->parser, &rest);
        link->has_reply = result == CLI_PARSE_DONE;
    } while (link->has_reply && !link->takes_pushes &&
             link->parser.reply.nodes[0].kind == CLI_PUSH);
    link->input_at = link->input.size - rest.size;
    if (result == CLI_PARSE_BAD) {
        failed(link, link->parser.error);
    }
    return result;
}
