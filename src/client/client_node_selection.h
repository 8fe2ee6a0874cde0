/*
 * client_node_selection.h — the list of nodes that a client knows, and the choice of the one to try
 * next.
 *
 * Nodes that the user gave stay for ever, and nodes that the cluster reported are replaced by its
 * next list.  After a failure the client backs off from that node, twice as long each time.  This
 * module does no I/O, and the time is passed in.
 */
#pragma once

#include "client/cli_resp.h"

#include <stdint.h>

enum {
    CLIENT_NODES_MAX = 256,
    CLIENT_HOST_BYTES_MAX = 256,
    CLIENT_PORT_DEFAULT = 7001,
    /* The back-off after a node's first failure.  It doubles with each further failure. */
    CLIENT_BACKOFF_MS = 50,
    CLIENT_BACKOFF_MS_MAX = 1600,
};

struct client_node {
    /* With port 0, this is the path of a Unix socket. */
    char host[CLIENT_HOST_BYTES_MAX];
    uint16_t port;
    bool is_given;
    /* The back-off after the node's last failure, or 0 if it has not failed since it last served
     * the client. */
    uint32_t backoff_ms;
    /* The earliest time at which the node may be tried again. */
    uint64_t ready_ms;
};

struct client_nodes {
    /* The array of known nodes, owned by this struct. */
    struct client_node *list;
    uint32_t count;
    /* The index of the node that is in use, or was tried last. */
    uint32_t at;
};

/* Returns true if an address is the path of a Unix socket, which begins with "/" or "./". */
bool client_address_is_path(struct slice text);
/* Parses one address, which is "host:port" or a path with %XX escapes, and returns false if it is
 * invalid.  `port` is a host's default port; 0 makes the port mandatory. */
[[nodiscard]] bool client_node_parse(struct slice text, uint16_t port, struct client_node *out);
/* Makes a node of the socket at a file name, which may be relative and has no escapes.  Returns
 * false if the name is empty or too long. */
[[nodiscard]] bool client_node_of_socket(struct slice file, struct client_node *out);
/* Formats a node's address as client_node_parse reads it: "127.0.0.1:7001", "[::1]:7001" or
 * "/run/my%20db.sock". */
void client_node_name(const char *host, uint16_t port, char *out, size_t size);

/* Returns the host without its brackets, so "[::1]" becomes "::1".  It is inline because the TLS
 * part of libminidb.a is linked separately. */
static inline struct slice client_host_bare(struct slice host)
{
    bool has_brackets = host.size > 2 && host.data[0] == '[' && host.data[host.size - 1] == ']';
    return has_brackets ? slice_make(host.data + 1, host.size - 2) : host;
}

/* Adds the user's addresses ("host:port", "host", "[::1]:7001" or a path), separated by spaces or
 * commas.  Returns false if one is invalid or there are none. */
[[nodiscard]] bool client_nodes_give(struct client_nodes *nodes, struct slice text);
void client_nodes_copy(struct client_nodes *to, const struct client_nodes *from);
void client_nodes_free(struct client_nodes *nodes);

/* Returns true if an address that the current node reports is usable.  A local address counts only
 * if that node was itself reached locally, since it would otherwise lead to another database.  A
 * path never counts. */
bool client_nodes_believes(const struct client_nodes *nodes, struct slice address);
void client_nodes_learn(struct client_nodes *nodes, struct slice address);
/* Replaces the learned nodes with those in a reply to NODES. */
void client_nodes_learn_all(struct client_nodes *nodes, const struct cli_reply *reply);
/* Replaces the learned nodes with those in `newer`.  Nodes that stay keep their order. */
void client_nodes_learn_from(struct client_nodes *nodes, const struct client_nodes *newer);

/* Selects and returns the next node that is not backing off.  Returns NULL if none may be tried
 * before `*out_ready_ms`. */
struct client_node *client_nodes_next(struct client_nodes *nodes, uint64_t now_ms,
                                      uint64_t *out_ready_ms);
/* client_nodes_failed starts or doubles the current node's back-off, and client_nodes_served resets
 * it. */
void client_nodes_failed(struct client_nodes *nodes, uint64_t now_ms);
void client_nodes_served(struct client_nodes *nodes);
