/*
 * client_replies.h — joins the nodes' replies to CLIENT LIST, KILL, PAUSE, UNPAUSE or UNBLOCK into
 * the reply that one Redis would give.
 *
 * A list has the lines of all nodes that answer.  The other commands act, so they answer UNKNOWN if
 * a node has not confirmed them, unless all the clients that they name were found elsewhere.
 *
 * Read next: services/admin/client_reach.h, gather.h.
 */
#pragma once

#include "base/slice.h"

#include <stdint.h>

struct command;
struct reply;

struct client_reply {
    const char *node;
    /* This is one whole value in RESP3. */
    struct slice resp;
};

/* Writes the joined reply.  `clients_max` is that of struct client_reach. */
void client_replies_join(struct reply *reply, const struct command *command, uint32_t clients_max,
                         const struct client_reply *replies, uint32_t count);
