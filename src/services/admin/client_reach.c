/*
 * client_reach.c — see client_reach.h.
 */
#include "services/admin/client_reach.h"

#include "services/admin/client_arguments.h"
#include "services/admin/redis_role_reporting.h"

bool client_may_reach_cluster(const struct command *command)
{
    command_fn *run = command->run;
    return run == client_list_command || run == client_kill_command ||
           run == client_pause_command || run == client_unpause_command ||
           run == client_unblock_command;
}

bool client_means_cluster(struct command_ctx *ctx)
{
    const struct host_options *options = &ctx->host->options;
    /* Before cluster version 0.9 only the list did so, and only if the option was written out. */
    bool is_in_force = command_has(ctx, FEATURE_CLUSTER_CLIENTS) ||
                       (options->is_reach_written && ctx->command->run == client_list_command);
    struct master_address master;
    return options->reaches_all_clients && is_in_force && conn_port_kind(ctx->conn) != PORT_SLOTS &&
           !roles_is_replica(ctx, &master);
}

/* ── commands that name a client of this node ────────────────────────────────────────────────── */

/* Returns true for a loopback address or that of a Unix socket, with or without a port.  On another
 * machine the same text would name another client. */
static bool is_machine_address(struct slice address)
{
    size_t skipped = slice_begins(address, "[") ? 1 : 0;
    struct slice text = slice_make(address.data + skipped, address.size - skipped);
    bool has_separator = false;
    for (size_t i = 0; i < text.size; i++) {
        if (strchr("0123456789abcdef.:]", text.data[i]) == NULL) {
            return true;
        }
        has_separator |= text.data[i] == '.' || text.data[i] == ':';
    }
    bool has_port_0 = text.size >= 2 && memcmp(text.data + text.size - 2, ":0", 2) == 0;
    return !has_separator || has_port_0 || slice_begins(text, "127.") ||
           slice_begins(text, "::ffff:127.") || slice_begins(text, "::1]") ||
           slice_equal(text, slice_from("::1"));
}

static bool is_client_here(const struct command_ctx *ctx, int64_t id)
{
    return server_find_conn(ctx->host->server, (uint64_t)id) != NULL;
}

static struct client_reach reach_of_kill(struct command_ctx *ctx)
{
    static const enum client_field addresses[] = { CLIENT_BY_ADDR, CLIENT_BY_LADDR, CLIENT_BY_IP };
    struct client_filter filter;
    if (!client_kill_parse(ctx, &filter)) {
        return (struct client_reach){ .needs_others = false };
    }
    const struct client_condition *by_id = &filter.wanted[CLIENT_BY_ID];
    struct client_reach reach = {
        .needs_others = !by_id->is_given,
        .clients_max = filter.wanted[CLIENT_BY_ADDR].is_given ? 1 : by_id->ids_count,
    };
    for (uint32_t i = 0; !reach.needs_others && i < by_id->ids_count; i++) {
        reach.needs_others = !is_client_here(ctx, by_id->ids[i]);
    }
    for (size_t i = 0; i < ARRAY_COUNT(addresses); i++) {
        const struct client_condition *address = &filter.wanted[addresses[i]];
        reach.needs_others &= !address->is_given || !is_machine_address(address->text);
    }
    return reach;
}

struct client_reach client_reach_of(struct command_ctx *ctx)
{
    struct host *host = ctx->host;
    command_fn *run = ctx->command->run;
    struct host_facts facts = host_facts(host, FACTS_AT_HAND);
    /* A member that loads does not know the others yet.  It lists its own clients, but must not
     * pretend to have acted on all. */
    bool has_others = facts.loading ? facts.is_clustered && run != client_list_command
                                    : host_member_count(host) > 1;
    if (!has_others || !client_means_cluster(ctx)) {
        return (struct client_reach){ .needs_others = false };
    }
    if (run == client_kill_command) {
        return reach_of_kill(ctx);
    }
    if (run == client_unblock_command) {
        struct client_unblock unblock;
        return (struct client_reach){
            .needs_others = client_unblock_parse(ctx, &unblock) && !is_client_here(ctx, unblock.id),
            .clients_max = 1,
        };
    }
    struct client_filter filter = { .skips_caller = false };
    struct client_pause pause;
    return (struct client_reach){
        .needs_others = run == client_list_command    ? client_filter_parse(ctx, &filter)
                        : run == client_pause_command ? client_pause_parse(ctx, &pause)
                                                      : true,
    };
}

/* ── dead members ────────────────────────────────────────────────────────────────────────────── */

bool client_reach_is_dead(const struct host_member *member)
{
    return !member->is_self && !member->is_linked &&
           (strcmp(member->state, "DEAD") == 0 || strcmp(member->state, "LEFT") == 0);
}

bool client_reach_may_skip_dead(const struct host *host)
{
    struct node_set dead = { 0 };
    bool has_dead = false;
    for (uint32_t i = 0; i < host_member_count(host); i++) {
        struct host_member member = host_member(host, i);
        if (client_reach_is_dead(&member) && strcmp(member.membership, "LEFT") != 0) {
            node_set_add(&dead, i);
            has_dead = true;
        }
    }
    for (uint32_t p = 0; has_dead && p < host->keyspace->count; p++) {
        struct host_partition partition = host_partition(host, p);
        uint32_t voters = 0, dead_voters = 0;
        for (uint32_t i = 0; i < partition.replica_count; i++) {
            bool votes = !partition.replicas[i].is_learner;
            voters += votes;
            dead_voters += votes && node_set_has(&dead, partition.replicas[i].member);
        }
        if (voters == 0 || dead_voters > voters / 2) {
            return false;
        }
    }
    return true;
}
