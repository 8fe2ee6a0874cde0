/*
 * cli_retry_client.h — a retrying client for one cluster.  It sends one request at a time, and each
 * request must be safe to repeat.
 *
 * If a node is lost or silent, or replies with a transient error, the request is sent again to the
 * next node.
 */
#pragma once

#include "cli/cli_node_pool.h"

struct cli_retry_client {
    struct cli_node_pool nodes;
    struct cli_conn conn;
    /* The current request in RESP.  The caller writes it here before calling
     * cli_retry_client_send. */
    struct buffer request;
    /* The caller's buffer, which receives the reason for a failure. */
    struct buffer *error;
};

/* Initialises the client from `first`, an open connection to one of the cluster's nodes, which must
 * outlive `peer`. */
void cli_retry_client_init(struct cli_retry_client *peer, struct cli_conn *first,
                           struct buffer *error);
void cli_retry_client_deinit(struct cli_retry_client *peer);
void cli_retry_client_send(struct cli_retry_client *peer);
/* Waits for the reply to peer->request, retrying on other nodes if necessary.  The reply may be a
 * permanent error.  Returns NULL with the reason in peer->error. */
const struct cli_reply *cli_retry_client_reply(struct cli_retry_client *peer);
/* Sends a command and returns its reply, which may be a permanent error.  Returns NULL with the
 * reason in peer->error. */
const struct cli_reply *cli_retry_client_ask_args(struct cli_retry_client *peer,
                                                  const struct slice *args, uint32_t count);
/* Formats a short command with space-separated arguments, and runs it with
 * cli_retry_client_ask_args. */
const struct cli_reply *cli_retry_client_ask(struct cli_retry_client *peer, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Returns true if `reply` is neither NULL nor an error.  Otherwise peer->error has the reason. */
[[nodiscard]] bool cli_retry_client_check(struct cli_retry_client *peer,
                                          const struct cli_reply *reply);

/* Returns the integer field `name` of a reply that is a map, or 0 if the field is missing. */
uint64_t cli_field_number(const struct cli_reply *reply, const char *name);
