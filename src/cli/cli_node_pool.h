/*
 * cli_node_pool.h — failover for long-running tools: when the connection to a node is lost, another
 * node of the cluster is tried.
 *
 * The first node is the one that the user named.  Its reply to NODES supplies the other addresses.
 */
#pragma once

#include "cli/cli_conn.h"
#include "client/client_change_feed.h"

enum { CLI_RETRY_TIMEOUT_MS = 60000 };

struct cli_node_pool {
    /* The template connection, whose password, user and protocol are used for every node.  It
     * belongs to the caller. */
    const struct cli_conn *like;
    struct client_nodes known;
    /* The time at which cli_node_pool_renew next refreshes the list of nodes. */
    uint64_t renew_ms;
};

/* Learns the cluster's nodes through `first`, an open connection that the caller continues to
 * own. */
void cli_node_pool_init(struct cli_node_pool *nodes, struct cli_conn *first);
void cli_node_pool_deinit(struct cli_node_pool *nodes);
/* Refreshes the list of nodes from host:port, a node that has just answered, unless that was done
 * recently.  A tool may run for so long that all nodes are replaced.  Returns true if the list was
 * refreshed. */
bool cli_node_pool_renew(struct cli_node_pool *nodes, const char *host, uint16_t port);
/* Calls cli_node_pool_renew with the node that the change feed is connected to, and passes the
 * refreshed list on to the feed. */
void cli_node_pool_renew_with(struct cli_node_pool *nodes, struct minidb_feed *feed);
/* Makes the next cli_node_pool_open start with a different node. */
void cli_node_pool_pass(struct cli_node_pool *nodes);
/* Connects to any node that answers, trying all of them for up to CLI_RETRY_TIMEOUT_MS.  Returns a
 * negative value on failure, with the reason in conn->error. */
[[nodiscard]] int cli_node_pool_open(struct cli_node_pool *nodes, struct cli_conn *conn);
/* Connects to any node that answers, trying for up to `timeout_ms` but at least once.  On failure
 * it returns the error of the last cli_conn_open. */
[[nodiscard]] int cli_node_pool_open_within(struct cli_node_pool *nodes, struct cli_conn *conn,
                                            uint32_t timeout_ms);
/* Returns true if an error reply is transient, so that a retry may succeed: for example, a leader
 * has failed or a node is starting. */
bool cli_error_is_transient(struct slice error);
/* Returns the smallest number whose decimal text, used as a key, hashes to one of the `count` slots
 * starting at `first`. */
uint64_t cli_key_in_slots(uint32_t first, uint32_t count);

void cli_sleep_ms(uint32_t ms);
