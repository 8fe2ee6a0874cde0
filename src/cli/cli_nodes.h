/*
 * cli_nodes.h — connections for work that outlives a node: when one is lost, another is asked.
 *
 * The first node is the one that the user named; it says who else there is.
 */
#pragma once

#include "cli/cli_conn.h"
#include "client/client_feed.h"

enum { CLI_PATIENCE_MS = 60000 };

struct cli_nodes {
    const struct cli_conn *like; /* borrowed: its password, user and protocol are everybody's */
    struct client_nodes known;
    uint64_t renew_ms; /* when cli_nodes_renew asks next */
};

/* `first` is open, and stays the caller's. */
void cli_nodes_init(struct cli_nodes *nodes, struct cli_conn *first);
void cli_nodes_deinit(struct cli_nodes *nodes);
/* For work that outlives all nodes.  Now and then it asks this one, which has just served, who else
 * there is.  True: it has told. */
bool cli_nodes_renew(struct cli_nodes *nodes, const char *host, uint16_t port);
/* The same with the node of a feed, which learns them too. */
void cli_nodes_renew_with(struct cli_nodes *nodes, struct minidb_feed *feed);
/* The next cli_nodes_open begins with another node. */
void cli_nodes_pass(struct cli_nodes *nodes);
/* Connects to a node that answers; tries all of them for CLI_PATIENCE_MS.  < 0: conn->error. */
MUST_USE int cli_nodes_open(struct cli_nodes *nodes, struct cli_conn *conn);
/* The same for so long, and at least one node.  The error is that of the last cli_conn_open. */
MUST_USE int cli_nodes_open_within(struct cli_nodes *nodes, struct cli_conn *conn,
                                   uint32_t patience_ms);
/* Whether an error says that the same request may do better in a moment: a leader has gone, a node
 * starts. */
bool cli_error_passes(struct slice error);
/* The least number that, as a key, lies in one of `count` slots from `first` on. */
uint64_t cli_key_in_slots(uint32_t first, uint32_t count);

void cli_sleep_ms(uint32_t ms);
