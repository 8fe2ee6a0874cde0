/*
 * client_reach.h — decides whether CLIENT LIST, KILL, PAUSE, UNPAUSE or UNBLOCK without an ON
 * clause means the clients of the whole cluster, or only those of this node.
 *
 * An application that believes in one Redis means all clients.  The commands stay at their node
 * where the client takes the node for a server of its own: on the slot port, and on the replica
 * port of a node that says it is a replica.  `client-list node` keeps them there too.
 *
 * Read next: answer/client_replies.h, control/clients/cluster_pause.h.
 */
#pragma once

#include "command/command.h"

struct host_member;

/* Returns true for the five commands. */
bool client_may_reach_cluster(const struct command *command);
/* Returns true if such a command means the whole cluster, even if that is only this node so far. */
bool client_means_cluster(struct command_ctx *ctx);

struct client_reach {
    /* True if other nodes have to run the command too.  It is false if the arguments are wrong, and
     * ctx->reply then has the error. */
    bool needs_others;
    /* The command can act on at most so many clients, or on any number if this is 0. */
    uint32_t clients_max;
};
struct client_reach client_reach_of(struct command_ctx *ctx);

/* Returns true if the member is taken for dead, and is not linked either. */
bool client_reach_is_dead(const struct host_member *member);
/* Returns true if the dead members are a minority of every group's voters.  Otherwise they may only
 * be cut off from this node, and still serve their clients. */
bool client_reach_may_skip_dead(const struct host *host);
