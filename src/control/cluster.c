/*
 * cluster.c — see cluster.h.  Order: this node's identity, durability, the list of members.
 */
#include "control/cluster.h"

#include "base/assert.h"
#include "base/features.h"
#include "base/text.h"
#include "base/version.h"
#include "config/config_tls.h"
#include "io/io.h"
#include "io/log.h"
#include "network/peer/peers.h"
#include "network/server/server.h"
#include "partition/shard.h"
#include "replication/consensus.h"
#include "replication/leader_hints.h"

#include <stdio.h>

enum { NS_PER_MS = 1000000 };

/* ── this node's identity ────────────────────────────────────────────────────────────────────── */

void cluster_client_host_set(const struct cluster *cluster, struct member *member, const char *host)
{
    text_copy(member->client_host, sizeof(member->client_host),
              cluster->meta.is_outside ? "" : host);
}

void cluster_self(const struct cluster *cluster, struct member *out)
{
    const struct config *config = cluster->config;
    const struct server *server = cluster->server;
    const char *host = config_announce_host(config);
    uint16_t port = server != NULL ? server_port(server) : config_client_port(config);
    uint16_t slot_port = server != NULL ? server_slot_port(server) : config->slot_port;
    *out = (struct member){
        .number = members_number(cluster->meta.node_id),
        .incarnation = cluster->meta.incarnation,
        .cluster_port = cluster->peers != NULL ? peers_port(cluster->peers) : 0,
        .port = config_announce_port(config, port),
        .slot_port = config_announce_port(config, slot_port),
        .weight = (uint8_t)config->weight,
        .state = MEMBER_ACTIVE,
    };
    text_copy(out->id, sizeof(out->id), cluster->meta.node_id);
    text_copy(out->host, sizeof(out->host), host != NULL ? host : "");
    text_copy(out->zone, sizeof(out->zone), config->zone);
    cluster_client_host_set(cluster, out, config->announce_client_host);
}

struct peer_ports cluster_ports(const struct cluster *cluster, uint64_t number)
{
    const struct config *config = cluster->config;
    if (number == members_number(cluster->meta.node_id)) {
        return (struct peer_ports){ config_announce_port(config, config->tls_port),
                                    config_announce_port(config, config->sentinel_port),
                                    config_announce_port(config, config->replica_port) };
    }
    const struct last_hello *last = hellos_of(cluster, number);
    return last != NULL ? last->hello.ports : (struct peer_ports){ 0 };
}

bool cluster_heard_at(const struct cluster *cluster, const struct member *listed,
                      struct member *out)
{
    if (listed->number == cluster->consensus->options.node) {
        cluster_self(cluster, out);
        return out->incarnation == listed->incarnation;
    }
    const struct last_hello *last = hellos_of(cluster, listed->number);
    if (last == NULL || last->hello.node[0] == '\0' || last->hello.host[0] == '\0' ||
        last->hello.incarnation != listed->incarnation) {
        return false;
    }
    *out = *listed;
    memcpy(out->host, last->hello.host, sizeof(out->host));
    memcpy(out->zone, last->hello.zone, sizeof(out->zone));
    cluster_client_host_set(cluster, out, last->hello.client_host);
    out->port = last->hello.port;
    out->cluster_port = last->hello.cluster_port;
    out->slot_port = last->hello.slot_port;
    out->weight = last->hello.weight >= 1 && last->hello.weight <= RING_WEIGHT_MAX
                      ? (uint8_t)last->hello.weight
                      : listed->weight;
    return true;
}

bool cluster_has_id(const struct cluster *cluster)
{
    static const uint8_t none[sizeof(cluster->meta.cluster_id)];
    return memcmp(cluster->meta.cluster_id, none, sizeof(none)) != 0;
}

void cluster_hello(const struct cluster *cluster, struct peer_hello *out)
{
    struct member self;
    cluster_self(cluster, &self);
    *out = (struct peer_hello){
        .number = self.number,
        .incarnation = self.incarnation,
        .boot = cluster->meta.boots,
        .start = cluster->start,
        .log = cluster->log_began,
        .epoch = cluster->members.epoch,
        .cluster_port = self.cluster_port,
        .port = self.port,
        .slot_port = self.slot_port,
        .ports = cluster_ports(cluster, self.number),
        .weight = self.weight,
        .heartbeat_ms = (uint16_t)cluster->config->heartbeat_ms,
        .election_timeout_ms = (uint16_t)cluster->config->election_timeout_ms,
        .cluster_version = cluster_has_id(cluster) ? cluster->meta.cluster_version : 0,
        .version_min = VERSION_OLDEST,
        .version_max = VERSION_NEWEST,
        .is_machine_full = cluster->upgrade.is_machine_full,
        .evicts = cluster->evicts,
        .is_standalone = !cluster->meta.is_clustered,
        .tls = cluster->tls.state,
    };
    memcpy(out->tls_trouble, cluster->tls.trouble, sizeof(out->tls_trouble));
    memcpy(out->node, self.id, sizeof(out->node));
    memcpy(out->host, self.host, sizeof(out->host));
    memcpy(out->zone, self.zone, sizeof(out->zone));
    text_copy(out->client_host, sizeof(out->client_host), cluster->config->announce_client_host);
    text_copy(out->version, sizeof(out->version), MINIDB_VERSION);
    for (size_t i = 0; cluster_has_id(cluster) && i < sizeof(cluster->meta.cluster_id); i++) {
        (void)snprintf(out->cluster + 2 * i, 3, "%02x", cluster->meta.cluster_id[i]);
    }
}

void cluster_say_hello(struct cluster *cluster)
{
    struct peer_hello hello;
    if (cluster->peers != NULL) {
        cluster_hello(cluster, &hello);
        peers_set_self(cluster->peers, &hello);
    }
}

/* ── durability ──────────────────────────────────────────────────────────────────────────────── */

void cluster_warn_of_sync(const struct cluster *cluster)
{
    const struct config *config = cluster->config;
    if (!config->appendonly || config->appendfsync == AOF_SYNC_ALWAYS) {
        return;
    }
    log_event(cluster->log, LOG_WARN, "appendfsync_relaxed",
              LOG_STR("appendfsync", config_word(config, CONFIG_ID_appendfsync)),
              LOG_STR("meaning", cluster->meta.is_clustered
                                     ? "a power loss of several nodes at once may take "
                                       "acknowledged writes"
                                     : "a power loss may take acknowledged writes"));
}

/* ── the list of members ─────────────────────────────────────────────────────────────────────── */

/* A shorter election timeout replaces the stored one only after the old promise not to vote has
 * expired.  A process that exits sooner leaves the longer value in place. */
void cluster_keep_promises(struct cluster *cluster)
{
    uint32_t now_ms = cluster->config->election_timeout_ms;
    uint64_t clock_ns = io_clock_ns(cluster->io);
    if (cluster->promised_until_ns == 0) {
        cluster->promised_until_ns = clock_ns + (uint64_t)cluster->meta.promised_ms * NS_PER_MS;
    }
    if (now_ms > cluster->meta.promised_ms || clock_ns >= cluster->promised_until_ns) {
        cluster->meta.promised_ms = now_ms;
    }
}

bool cluster_decides_here(const struct cluster *cluster)
{
    const struct replica *meta = consensus_replica(cluster->consensus, GROUP_META);
    return replica_is_leader(meta) && !meta->has_transfer && meta->applied == meta->window_last;
}

const struct targets *cluster_targets(struct cluster *cluster)
{
    uint64_t fixed = cluster->members.settings.values[SETTING_REPLICATION_FACTOR];
    uint32_t factor = fixed != 0 ? (uint32_t)fixed : cluster->config->replication_factor;
    targets_follow(&cluster->targets, &cluster->members, cluster->meta.partitions, factor);
    return &cluster->targets;
}

const struct raft_config *cluster_group_config(const struct cluster *cluster,
                                               const struct replica *replica)
{
    uint64_t at = 0;
    if (!replica->is_vacant || replica->group == GROUP_META) {
        return raft_config(replica->raft, &at);
    }
    const struct leader_hint *hint = leader_hints_of(cluster->hints, replica->group);
    return hint != NULL ? &hint->members : NULL;
}

void cluster_hurry(struct cluster *cluster)
{
    cluster->tick_ms = 0;
}

/* Returns true if the local list of members shows that this incarnation of the node was removed or
 * replaced. */
static bool is_off_the_list(const struct cluster *cluster, const struct member *self)
{
    uint64_t incarnation = cluster->meta.incarnation;
    if (cluster->meta.is_outside) {
        /* This node is still waiting to be admitted, so its absence from the older list does not
         * mean that it was removed. */
        return members_is_gone(&cluster->members, members_number(cluster->meta.node_id),
                               incarnation);
    }
    return self == NULL || self->incarnation != incarnation;
}

const char *cluster_leave_reason(const struct cluster *cluster)
{
    const struct member *self =
        members_find(&cluster->members, members_number(cluster->meta.node_id));
    bool is_told =
        cluster->peers != NULL && peers_verdict(cluster->peers, NULL) == PEER_VERDICT_REMOVED;
    if (is_told || is_off_the_list(cluster, self)) {
        return "this node was removed from its cluster (CLUSTER FORGET), or another copy of its "
               "log "
               "has taken its place";
    }
    return self != NULL && self->state == MEMBER_LEFT && !cluster->meta.is_outside
               ? "this node has left its cluster (CLUSTER DRAIN)"
               : NULL;
}

void cluster_leave_check(struct cluster *cluster)
{
    const char *reason =
        cluster->is_stopping || cluster->has_left ? NULL : cluster_leave_reason(cluster);
    if (UNLIKELY(reason != NULL)) {
        log_event(cluster->log, LOG_WARN, "left", LOG_STR("meaning", reason));
        cluster->has_left = true;
    }
}
