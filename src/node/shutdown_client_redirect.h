/*
 * shutdown_client_redirect.h — redirects clients during a clean stop.  Clients that asked for
 * maintenance notifications get the push message MOVING, and the node serves them until they have
 * left.
 *
 * Libraries open the new connection without the state of the old one, and do not tell the
 * application.  So a connection with such state gets no push, and one that has got the push cannot
 * acquire such state (request/front/hold_during_client_redirect.c).  These connections are closed
 * with all others, which libraries do notice.
 */
#pragma once

#include <stdint.h>

struct node;

/* Returns true if a stopping node should send MOVING, because a client has asked for maintenance
 * notifications. */
bool client_redirect_is_wanted(const struct node *node);
/* Returns true if MOVING sends clients directly to other nodes, and not to an address that the
 * operator has configured. */
bool client_redirect_names_peers(const struct node *node);
/* Sends MOVING to the clients that are ready for it.  Call it in each turn of the loop, before
 * output is sent.  Returns false when no client is left to wait for. */
bool client_redirect_step(struct node *node, uint64_t waited_ms);
