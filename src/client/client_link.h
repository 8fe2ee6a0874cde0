/*
 * client_link.h — a socket that never waits, and the replies that come through it.
 */
#pragma once

#include "base/compiler.h"
#include "client/cli_resp.h"

struct addrinfo;
struct client_tls;
struct client_tls_stream;

struct client_link {
    int fd;                         /* -1: closed */
    struct addrinfo *found, *tried; /* the addresses of a name, while it is being connected */
    struct cli_parser parser;
    bool has_reply;      /* the parser holds one that was handed out */
    bool takes_pushes;   /* else they are dropped: they belong to no request */
    struct buffer input; /* received; parsed up to input_at */
    size_t input_at;
    const struct client_tls *tls;     /* borrowed; NULL: none.  Set while the link is closed */
    struct client_tls_stream *stream; /* from the beginning of the handshake */
    char host[256];                   /* that was dialed */
    char error[400];                  /* why the last call failed, for people */
};

void client_link_init(struct client_link *link);
void client_link_free(struct client_link *link);
/* Begins to connect.  Looking up a name may take a while. */
MUST_USE bool client_link_open(struct client_link *link, const char *host, uint16_t port);
enum client_link_state { CLIENT_LINK_UP, CLIENT_LINK_NOT_YET, CLIENT_LINK_FAILED };
enum client_link_state client_link_connected(struct client_link *link);
/* What to poll for until it is connected, which includes the handshake of TLS. */
short client_link_awaits(const struct client_link *link);
/* The address that is being tried has failed with this errno; false: it was the last. */
MUST_USE bool client_link_try_next(struct client_link *link, int error);
/* Closed, by us or by the other side while nobody looked. */
bool client_link_is_gone(struct client_link *link);
void client_link_close(struct client_link *link);
/* Bytes that the socket took; < 0: it is broken. */
int64_t client_link_send(struct client_link *link, struct slice bytes);
/* Bytes that had come; < 0: it has ended. */
int64_t client_link_receive(struct client_link *link);
/* The next reply is link->parser.reply until the next call.  MORE: receive first. */
enum cli_parse client_link_next(struct client_link *link);
