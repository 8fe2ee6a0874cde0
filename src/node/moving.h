/*
 * moving.h — a part of a clean stop: clients that asked for maintenance notifications get
 * the push MOVING, and the node serves on until they have left.
 *
 * Libraries open the new connection without the state of the old one, and do not tell the
 * application.  So a connection with such state gets no push, and one that has got it can gain none
 * (request/front/moved.c).  Those are closed with all others, which libraries do notice.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct node;

/* Whether any client has asked. */
bool moving_is_wanted(const struct node *node);
/* Whether clients are sent to other nodes, and not to an address that the operator has named. */
bool moving_names_peers(const struct node *node);
/* Once a turn, before output is sent.  False: there is nobody left to wait for. */
bool moving_step(struct node *node, uint64_t waited_ms);
