/*
 * redis_role_reporting.c — see redis_role_reporting.h.  This file also implements the command ROLE.
 */
#include "services/admin/redis_role_reporting.h"

const char *roles_mode(const struct conn *conn)
{
    enum port_kind kind = conn_port_kind(conn);
    return kind == PORT_SLOTS ? "cluster" : kind == PORT_SENTINEL ? "sentinel" : "standalone";
}

bool roles_is_replica(struct command_ctx *ctx, struct master_address *out)
{
    enum port_kind kind = conn_port_kind(ctx->conn);
    return kind == PORT_SLOTS ? slots_master(ctx, out)
                              : kind == PORT_REPLICA && sentinel_master(ctx, out);
}

uint32_t roles_replica_count(struct host *host, uint32_t groups)
{
    struct node_set alive = { 0 };
    for (uint32_t i = 0; i < host_member_count(host); i++) {
        struct host_member member = host_member(host, i);
        if (member.is_self || (member.is_linked && strcmp(member.state, "ALIVE") == 0)) {
            node_set_add(&alive, i);
        }
    }
    uint32_t fewest = groups > 0 ? HOST_REPLICAS_MAX : 0;
    for (uint32_t group = 0; group < groups; group++) {
        struct host_partition first =
            host_partition(host, group * (host->keyspace->count / groups));
        uint32_t copies = 0;
        for (uint32_t i = 0; i < first.replica_count; i++) {
            /* A learner does not count, because it is still copying the data, unless it is the
             * second of two nodes, which with replication-factor 1 never votes. */
            copies += node_set_has(&alive, first.replicas[i].member) &&
                      (!first.replicas[i].is_learner || first.replica_count == 2);
        }
        fewest = copies < fewest ? copies : fewest;
    }
    return fewest > 0 ? fewest - 1 : 0;
}

/* Runs ROLE.  Sentinel clients verify an address with ROLE, so its reply agrees with SENTINEL even
 * on the plain port. */
void role_command(struct command_ctx *ctx)
{
    struct reply *reply = ctx->reply;
    enum port_kind kind = conn_port_kind(ctx->conn);
    struct master_address master;
    struct host_facts facts = host_facts(ctx->host, FACTS_AT_HAND);
    if (kind == PORT_SENTINEL) {
        reply_array(reply, 2);
        reply_text(reply, "sentinel");
        reply_array(reply, 1);
        reply_text(reply, ctx->host->options.sentinel_master_name);
    } else if (kind == PORT_SLOTS ? slots_master(ctx, &master) : sentinel_master(ctx, &master)) {
        reply_array(reply, 5);
        reply_text(reply, "slave");
        reply_text(reply, master.host);
        reply_integer(reply, master.port);
        reply_text(reply, master.is_up ? "connected" : "connect");
        reply_integer(reply, (int64_t)facts.aof_sequence);
    } else {
        reply_array(reply, 3);
        reply_text(reply, "master");
        reply_integer(reply, (int64_t)facts.aof_sequence);
        reply_array(reply, 0);
    }
}
