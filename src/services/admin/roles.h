/*
 * roles.h — the part that a node plays for clients that know masters, replicas and Sentinels.
 *
 * Every node takes writes, so the role depends on the port that a client came by.  Clients of one
 * address refuse to write to what INFO or HELLO calls a replica: on the plain port these two always
 * say master.  The replica port says what SENTINEL says, and the slot port what CLUSTER NODES does.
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

/* "standalone", "cluster" or "sentinel".  NULL is allowed. */
const char *roles_mode(const struct conn *conn);
/* Whether the port that the client came by is a replica's; then `out` is its master. */
bool roles_is_replica(struct command_ctx *ctx, struct master_address *out);
/* The living followers of the group that has fewest: WAIT reaches so many. */
uint32_t roles_replica_count(struct host *host, uint32_t groups);

/* cmd_sentinel.c: */
/* Whether the Sentinel port knows the command.  NULL is allowed. */
bool sentinel_knows(const struct command *command);
/* Whether the Sentinel port answers the request while a script keeps this node busy. */
bool sentinel_runs_aside(const struct command *command, uint32_t argc, const struct slice *argv);
/* Whether the client is told of tls-port in the place of port. */
bool sentinel_names_tls(const struct conn *conn);
/* The master that SENTINEL names.  True: it names the client's own port as a replica. */
bool sentinel_master(const struct command_ctx *ctx, struct master_address *out);
/* The lines slave0 ... of INFO replication: at most `most` other nodes, at the client's kind of
 * port. */
void sentinel_info_replicas(const struct command_ctx *ctx, uint32_t most, uint64_t offset,
                            struct buffer *out);
/* The line of INFO sentinel that describes the master. */
void sentinel_info(const struct command_ctx *ctx, struct buffer *out);

/* cmd_slots.c: */
/* Whether CLUSTER NODES shows this node as a replica; then `out` is its master. */
bool slots_master(struct command_ctx *ctx, struct master_address *out);
