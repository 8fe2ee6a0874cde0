/*
 * client_link.h — the client's non-blocking socket, and the parsing of the replies that arrive on
 * it.
 */
#pragma once

#include "client/cli_resp.h"

struct addrinfo;
struct client_tls;
struct client_tls_stream;

struct client_link {
    /* The socket's descriptor, or -1 while the link is closed. */
    int fd;
    /* The host's resolved addresses and the one being tried.  Both are set only while
     * connecting. */
    struct addrinfo *found, *tried;
    /* True if the link goes to a Unix socket, where it never speaks TLS. */
    bool is_unix;
    struct cli_parser parser;
    /* True if the parser still holds the reply that client_link_next returned last. */
    bool has_reply;
    /* True if RESP3 push messages are returned to the caller.  Otherwise they are dropped, since
     * they answer no request. */
    bool takes_pushes;
    /* The received bytes, which are parsed up to `input_at`. */
    struct buffer input;
    size_t input_at;
    /* The TLS settings, which the link does not own, or NULL for plaintext.  Set this only while
     * the link is closed. */
    const struct client_tls *tls;
    /* The connection's TLS state, which exists from the start of the handshake. */
    struct client_tls_stream *stream;
    /* The host name that was dialled. */
    char host[256];
    /* A readable message that says why the last call has failed. */
    char error[400];
};

void client_link_init(struct client_link *link);
void client_link_free(struct client_link *link);
/* Starts connecting to the host, and returns false if that fails at once.  The DNS lookup may
 * block.  With port 0, `host` is the path of a Unix socket. */
[[nodiscard]] bool client_link_open(struct client_link *link, const char *host, uint16_t port);
enum client_link_state { CLIENT_LINK_UP, CLIENT_LINK_NOT_YET, CLIENT_LINK_FAILED };
enum client_link_state client_link_connected(struct client_link *link);
/* Returns the poll events to wait for while the link is connecting, which includes the TLS
 * handshake. */
short client_link_awaits(const struct client_link *link);
/* Gives up the current address because of the errno `error`, and tries the host's next one.
 * Returns false if none is left. */
[[nodiscard]] bool client_link_try_next(struct client_link *link, int error);
/* Returns true if the link is closed, or if the server has closed it while it was idle. */
bool client_link_is_gone(struct client_link *link);
void client_link_close(struct client_link *link);
/* Sends without blocking.  Returns the number of bytes that the socket accepted, or a negative
 * value if it is broken. */
int64_t client_link_send(struct client_link *link, struct slice bytes);
/* Receives without blocking.  Returns the number of bytes read, or a negative value if the
 * connection has ended. */
int64_t client_link_receive(struct client_link *link);
/* Parses the next reply into link->parser.reply, which is valid until the next call.  Returns
 * CLI_PARSE_MORE if more input has to be received first. */
enum cli_parse client_link_next(struct client_link *link);
