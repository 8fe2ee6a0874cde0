/*
 * client_nodes.h — the nodes a client knows, and which one it tries next.
 *
 * Those that its user gave stay for ever; those that the cluster named are replaced by its next
 * list.  A node that failed is left alone for a while, twice as long each time.  Pure: time is a
 * parameter.
 */
#pragma once

#include "base/compiler.h"
#include "client/cli_resp.h"

#include <stdint.h>

enum {
    CLIENT_NODES_MAX = 256,
    CLIENT_HOST_BYTES_MAX = 256,
    CLIENT_PORT_DEFAULT = 7001,
    CLIENT_REST_MS = 50, /* after the first failure */
    CLIENT_REST_MS_MAX = 1600,
};

struct client_node {
    char host[CLIENT_HOST_BYTES_MAX];
    uint16_t port;
    bool is_given;
    uint32_t rest_ms;  /* after its last failure; 0: it did not fail since it served */
    uint64_t ready_ms; /* not to be tried before */
};

struct client_nodes {
    struct client_node *list; /* owned */
    uint32_t count;
    uint32_t at; /* the one in use, or tried last */
};

/* One address.  `port` is that of one without; 0: it has to have one. */
MUST_USE bool client_node_parse(struct slice text, uint16_t port, struct client_node *out);
/* "127.0.0.1:7001" or "[::1]:7001". */
void client_node_name(const char *host, uint16_t port, char *out, size_t size);

/* "::1" for "[::1]"; any other host as it is.  Inline, because the TLS part of libminidb.a is
 * linked apart from the rest. */
static inline struct slice client_host_bare(struct slice host)
{
    bool has_brackets = host.size > 2 && host.data[0] == '[' && host.data[host.size - 1] == ']';
    return has_brackets ? slice_make(host.data + 1, host.size - 2) : host;
}

/* "host:port", "host", "[::1]:7001"; several with spaces or commas.  False: it is none. */
MUST_USE bool client_nodes_give(struct client_nodes *nodes, struct slice text);
void client_nodes_copy(struct client_nodes *to, const struct client_nodes *from);
void client_nodes_free(struct client_nodes *nodes);

/* Whether an address that the node in use has named may be believed.  One that means "this machine"
 * may only if that node was reached here: elsewhere it would lead to another database. */
bool client_nodes_believes(const struct client_nodes *nodes, struct slice address);
void client_nodes_learn(struct client_nodes *nodes, struct slice address);
/* The cluster's own list: the reply to NODES. */
void client_nodes_learn_all(struct client_nodes *nodes, const struct cli_reply *reply);
/* The same from a newer list.  Those that stay keep their order. */
void client_nodes_learn_from(struct client_nodes *nodes, const struct client_nodes *newer);

/* Goes to the next node that may be tried; NULL: none before *out_ready_ms. */
struct client_node *client_nodes_next(struct client_nodes *nodes, uint64_t now_ms,
                                      uint64_t *out_ready_ms);
/* The node in use failed, or serves. */
void client_nodes_failed(struct client_nodes *nodes, uint64_t now_ms);
void client_nodes_served(struct client_nodes *nodes);
