/*
 * cli_peer.h — a cluster that is asked one request at a time, each of which may be repeated.
 *
 * A request that meets a lost or silent node, or an error that passes, is sent again to the next
 * node.
 */
#pragma once

#include "cli/cli_nodes.h"

struct cli_peer {
    struct cli_nodes nodes;
    struct cli_conn conn;
    struct buffer request; /* in RESP; the caller writes it before cli_peer_send */
    struct buffer *error;  /* borrowed */
};

/* `first` is open, and must outlive the peer. */
void cli_peer_init(struct cli_peer *peer, struct cli_conn *first, struct buffer *error);
void cli_peer_deinit(struct cli_peer *peer);
void cli_peer_send(struct cli_peer *peer);
/* The reply to that request, which may be a final error.  NULL: peer->error. */
const struct cli_reply *cli_peer_reply(struct cli_peer *peer);
/* Sends a command, and returns its reply likewise. */
const struct cli_reply *cli_peer_ask_args(struct cli_peer *peer, const struct slice *args,
                                          uint32_t count);
/* The same for a short command whose words have spaces between them. */
const struct cli_reply *cli_peer_ask(struct cli_peer *peer, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* False: the reply is NULL or an error, and peer->error says so. */
MUST_USE bool cli_peer_check(struct cli_peer *peer, const struct cli_reply *reply);

/* A field of a reply that is a map; 0 if it is missing. */
uint64_t cli_field_number(const struct cli_reply *reply, const char *name);
