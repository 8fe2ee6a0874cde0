/*
 * redis_role_reporting.h — the role (master, replica or Sentinel) that a node reports to Redis
 * clients.
 *
 * Every node takes writes, so the role depends on the port that the client has connected to.
 * Clients of a single address refuse to write to a server that INFO or HELLO calls a replica, so on
 * the plain port these two always say master.  The replica port agrees with SENTINEL, and the slot
 * port with CLUSTER NODES.
 *
 * Read next: cmd_sentinel.c, cmd_slots.c.
 */
#pragma once

#include "services/admin/admin.h"

struct master_address {
    char host[64];
    uint32_t port;
    bool is_up;
};

/* Returns the server mode that the connection is shown: "standalone", "cluster" or "sentinel".
 * `conn` may be NULL. */
const char *roles_mode(const struct conn *conn);
/* Returns true if this node reports itself as a replica on the client's port.  *out is then the
 * address of its master. */
bool roles_is_replica(struct command_ctx *ctx, struct master_address *out);
/* Returns the lowest number of live followers that any Raft group has, which is the number that
 * WAIT can reach. */
uint32_t roles_replica_count(struct host *host, uint32_t groups);

/* The following functions are defined in cmd_sentinel.c. */
/* Returns true if the Sentinel port accepts the command.  `command` may be NULL. */
bool sentinel_knows(const struct command *command);
/* Returns true if the Sentinel port answers the request even while a script keeps this node
 * busy. */
bool sentinel_runs_aside(const struct command *command, uint32_t argc, const struct slice *argv);
/* Returns true if the client is told the nodes' TLS ports instead of their plain ports. */
bool sentinel_names_tls(const struct conn *conn);
/* Returns true if the client's question for the master should wait, because an election is under
 * way.  Otherwise each node would name itself, and the client would change its master twice. */
bool sentinel_awaits_election(struct host *host, const struct conn *conn, uint64_t waited_ms);
/* Returns true if the client's handshake has to fail, because this node knows no master and the
 * client's library would ask no other Sentinel. */
bool sentinel_turns_away(struct command_ctx *ctx);
/* Writes the master that SENTINEL names to *out.  Returns true if SENTINEL lists the port that the
 * client has connected to as a replica. */
bool sentinel_master(const struct command_ctx *ctx, struct master_address *out);
/* Appends the lines slave0, slave1 and so on of INFO replication for at most `most` other nodes,
 * each with the kind of port that the client uses. */
void sentinel_info_replicas(const struct command_ctx *ctx, uint32_t most, uint64_t offset,
                            struct buffer *out);
/* Appends the line of INFO sentinel that describes the master. */
void sentinel_info(const struct command_ctx *ctx, struct buffer *out);

/* The following function is defined in cmd_slots.c. */
/* Returns true if CLUSTER NODES shows this node as a replica.  *out is then the address of its
 * master. */
bool slots_master(struct command_ctx *ctx, struct master_address *out);
