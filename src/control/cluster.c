/*
 * cluster.c — from a lone node to a member: the cluster port, the first member, and what is kept of
 * the list of members.
 *
 *   cluster_listen          opens the cluster port; a lone node may do without
 *   cluster_start           a member: Raft over what recovery found, links, forwarding, transfers
 *   cluster_begin           a lone node becomes the first member of a cluster
 *   cluster_members_changed links and meta file follow the list
 *   cluster_targets         what the list asks for
 *
 * The meta file is the meta group's snapshot: it is written before anything else relies on it.
 *
 * Read next: join.h, consensus.h, coordinator.h.
 */
#include "control/cluster.h"

#include "answer/ask.h"
#include "base/assert.h"
#include "base/endian.h"
#include "base/features.h"
#include "base/mem.h"
#include "base/version.h"
#include "cluster/raft/confchange.h"
#include "config/config_tls.h"
#include "control/clients/census.h"
#include "control/health/gossip.h"
#include "control/health/reports.h"
#include "control/health/trouble.h"
#include "control/loop/coordinator.h"
#include "control/membership/join.h"
#include "control/moves/index_wait.h"
#include "control/moves/rebalance.h"
#include "control/moves/removal.h"
#include "control/recovery/power_loss.h"
#include "control/recovery/quorum_loss.h"
#include "io/io.h"
#include "io/log.h"
#include "network/peer/peers.h"
#include "network/server/server.h"
#include "partition/recovery/recovery.h"
#include "partition/shard.h"
#include "partition/snapshot/snapshot_transfer.h"
#include "partition/snapshot/snapshots.h"
#include "pubsub/relay.h"
#include "repair/anti_entropy/verify.h"
#include "replication/consensus.h"
#include "replication/leader_hints.h"
#include "replication/wait_replicas.h"
#include "request/common/dispatch.h"
#include "request/exec/forward/forward.h"
#include "request/exec/read/quorum.h"
#include "request/exec/txn/txn.h"

#include <stdio.h>

enum {
    DISK_STALL_MS = 2000,
    CLOCK_DRIFT_PERCENT = 10, /* chrony slews by up to 8.3 % */
    NS_PER_MS = 1000000,
};

_Static_assert((int)MEMBERS_GONE_MAX <= (int)PEER_REMOVED_MAX, "all are told");
_Static_assert((int)MEMBERS_BYTES_MAX <= (int)DATA_DIR_MEMBERS_BYTES_MAX,
               "the meta file takes a full list");

/* ── who we are ──────────────────────────────────────────────────────────────────────────────── */

void cluster_client_host_set(const struct cluster *cluster, struct member *member, const char *host)
{
    bool is_listed = !cluster->meta.is_outside &&
                     feature_is_on(cluster->meta.cluster_version, FEATURE_CLIENT_HOSTS);
    (void)snprintf(member->client_host, sizeof(member->client_host), "%s", is_listed ? host : "");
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
    (void)snprintf(out->id, sizeof(out->id), "%s", cluster->meta.node_id);
    (void)snprintf(out->host, sizeof(out->host), "%s", host != NULL ? host : "");
    (void)snprintf(out->zone, sizeof(out->zone), "%s", config->zone);
    cluster_client_host_set(cluster, out, config->announce_client_host);
}

static bool has_cluster_id(const struct data_dir_meta *meta)
{
    static const uint8_t none[sizeof(meta->cluster_id)];
    return memcmp(meta->cluster_id, none, sizeof(none)) != 0;
}

static void hello_make(const struct cluster *cluster, struct peer_hello *out)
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
        .ports = coordinator_ports(cluster, self.number),
        .weight = self.weight,
        .heartbeat_ms = (uint16_t)cluster->config->heartbeat_ms,
        .election_timeout_ms = (uint16_t)cluster->config->election_timeout_ms,
        .cluster_version = has_cluster_id(&cluster->meta) ? cluster->meta.cluster_version : 0,
        .version_min = VERSION_OLDEST,
        .version_max = VERSION_NEWEST,
    };
    memcpy(out->node, self.id, sizeof(out->node));
    memcpy(out->host, self.host, sizeof(out->host));
    memcpy(out->zone, self.zone, sizeof(out->zone));
    (void)snprintf(out->client_host, sizeof(out->client_host), "%s",
                   cluster->config->announce_client_host);
    (void)snprintf(out->version, sizeof(out->version), "%s", MINIDB_VERSION);
    for (size_t i = 0; has_cluster_id(&cluster->meta) && i < sizeof(cluster->meta.cluster_id);
         i++) {
        (void)snprintf(out->cluster + 2 * i, 3, "%02x", cluster->meta.cluster_id[i]);
    }
}

void cluster_say_hello(struct cluster *cluster)
{
    struct peer_hello hello;
    if (cluster->peers != NULL) {
        hello_make(cluster, &hello);
        peers_set_self(cluster->peers, &hello);
    }
}

void cluster_change_secret(struct cluster *cluster)
{
    const struct config *config = cluster->config;
    if (cluster->peers != NULL && config->cluster_secret[0] != '\0') {
        peers_set_secret(cluster->peers, config->cluster_secret, config->cluster_secret_also);
    }
    if (cluster->gossip != NULL) {
        gossip_change_secret(cluster);
    }
}

/* ── the cluster port ────────────────────────────────────────────────────────────────────────── */

/* Why a node whose operator said nothing of a cluster does without the port; NULL: it does not. */
static const char *closed_reason(const struct config *config)
{
    if (!config->appendonly) {
        return "nothing is kept on disk (appendonly no)";
    }
    if (config_announce_host(config) == NULL) {
        return "host is a wildcard: set cluster-port and announce-host to let nodes join";
    }
    for (uint32_t i = 0; i < config->host.count; i++) {
        if (!config->insecure && !config_is_loopback(config->host.items[i])) {
            return "other machines could join: set cluster-port to let them";
        }
    }
    bool has_port = config_client_port(config) == 0 || config_cluster_port(config) != 0;
    return has_port ? NULL : "port + 1000 exceeds 65535: set cluster-port to let nodes join";
}

static int listen_on_all(struct cluster *cluster, uint16_t port, char *error, size_t error_size)
{
    const struct config *config = cluster->config;
    for (uint32_t i = 0; i < config->host.count; i++) {
        int status = peers_listen(cluster->peers, config->host.items[i], port);
        if (status < 0) {
            (void)snprintf(error, error_size, "cannot listen on %s cluster port %u: %s",
                           config->host.items[i], port, strerror(-status));
            return status;
        }
        port = peers_port(cluster->peers); /* what the kernel chose is the port everywhere */
        log_event(cluster->log, LOG_INFO, "cluster_listening",
                  LOG_STR("host", config->host.items[i]), LOG_U64("port", port));
    }
    return 0;
}

int cluster_listen(struct cluster *cluster, char *error, size_t error_size)
{
    bool is_needed = config_wants_cluster(cluster->config) || cluster->meta.is_clustered;
    const char *closed = is_needed ? NULL : closed_reason(cluster->config);
    if (closed != NULL) {
        log_event(cluster->log, LOG_INFO, "cluster_port_closed", LOG_STR("reason", closed));
        return 0;
    }
    struct peers_options options = {
        .seed = io_random(cluster->io),
        .started_ns = cluster->started_ns,
        .clock = &cluster->shard->clock,
        .secret = cluster->config->cluster_secret,
        .secret_also = cluster->config->cluster_secret_also,
    };
    hello_make(cluster, &options.self);
    cluster->peers = peers_new(cluster->io, &options);
    cluster->join = join_new();
    int status = listen_on_all(cluster, config_cluster_port(cluster->config), error, error_size);
    if (status < 0 && !is_needed) {
        log_event(cluster->log, LOG_WARN, "cluster_port_closed", LOG_STR("reason", error));
        peers_free(cluster->peers);
        join_free(cluster->join);
        cluster->peers = NULL;
        cluster->join = NULL;
        error[0] = '\0';
        return 0;
    }
    cluster_say_hello(cluster); /* with the port that it became */
    return status;
}

/* ── a member's machinery ────────────────────────────────────────────────────────────────────── */

/* Acknowledging what a power loss takes would break what a majority promised; who wants that has
 * to say so. */
void cluster_choose_sync(struct cluster *cluster)
{
    struct config *config = cluster->config;
    if (config->source[CONFIG_ID_appendfsync] == SOURCE_DEFAULT) {
        config->appendfsync = AOF_SYNC_ALWAYS;
    }
    cluster_warn_of_sync(cluster);
}

void cluster_warn_of_sync(const struct cluster *cluster)
{
    if (cluster->meta.is_clustered && cluster->config->appendfsync != AOF_SYNC_ALWAYS) {
        log_event(cluster->log, LOG_WARN, "appendfsync_relaxed",
                  LOG_STR("meaning", "a power loss of several nodes at once may take "
                                     "acknowledged writes"));
    }
}

/* A machine that is paused or moved by its host comes back with its clocks, and so with leases that
 * the others have seen end. */
static void choose_reads(const struct cluster *cluster)
{
    struct config *config = cluster->config;
    bool is_default = config->source[CONFIG_ID_strong_reads] == SOURCE_DEFAULT;
    bool is_virtual = io_is_virtual(cluster->io);
    if (is_default && is_virtual) {
        config->strong_reads = STRONG_READS_READINDEX;
    }
    log_event(cluster->log, LOG_INFO, "strong_reads",
              LOG_STR("how", config->strong_reads == STRONG_READS_LEASE ? "lease" : "readindex"),
              LOG_STR("reason", !is_default  ? "an option says so"
                                : is_virtual ? "this may be a virtual machine, which can be "
                                               "paused, and its clocks with it"
                                             : "this is no virtual machine"));
}

void cluster_dial(struct cluster *cluster)
{
    struct peer_member list[MEMBERS_MAX];
    if (cluster->meta.is_outside) {
        peers_set_members(cluster->peers, NULL, 0); /* nobody would let it in: it asks (join.h) */
        return;
    }
    for (uint32_t i = 0; i < cluster->members.count; i++) {
        struct member now;
        gossip_address(cluster, &cluster->members.items[i], &now);
        list[i] = (struct peer_member){
            .number = now.number,
            .incarnation = now.incarnation,
            .port = now.cluster_port,
        };
        memcpy(list[i].host, now.host, sizeof(list[i].host));
    }
    peers_set_members(cluster->peers, list, cluster->members.count);
    struct peer_removed gone[MEMBERS_GONE_MAX];
    for (uint32_t i = 0; i < cluster->members.gone_count; i++) {
        gone[i].number = cluster->members.gone[i].number;
        gone[i].incarnation = cluster->members.gone[i].incarnation;
    }
    peers_set_removed(cluster->peers, gone, cluster->members.gone_count);
}

static void stand_by(struct cluster *cluster)
{
    if (io_processors(cluster->io) > 0) {
        io_standby_begin(&cluster->shard->standby, timing_busy_period_ms(cluster->consensus),
                         member_stand_in, cluster);
    }
}

static void lend_to_pipeline(const struct cluster *cluster)
{
    cluster->dispatch->quorum = cluster->quorum;
    cluster->dispatch->forward = cluster->forward;
    cluster->dispatch->txns = cluster->txns;
    cluster->dispatch->txn_stats = txns_stats(cluster->txns);
    cluster->dispatch->acks = cluster->acks;
    cluster->dispatch->asks = cluster->asks;
    cluster->dispatch->relay = cluster->relay;
    cluster->dispatch->hints = cluster->hints;
}

static struct consensus_options options_of(const struct cluster *cluster)
{
    const struct config *config = cluster->config;
    return (struct consensus_options){
        .cluster = load_u64(cluster->meta.cluster_id),
        .node = members_number(cluster->meta.node_id),
        .incarnation = cluster->meta.incarnation,
        .boot = cluster->meta.boots,
        .start = cluster->start,
        .seed = io_random(cluster->io),
        .heartbeat_ms = config->heartbeat_ms,
        .election_timeout_ms = config->election_timeout_ms,
        .disk_stall_ms = DISK_STALL_MS,
        .clock_drift_percent = CLOCK_DRIFT_PERCENT,
        .promised_ms = cluster->meta.promised_ms,
        .lease_reads = config->strong_reads == STRONG_READS_LEASE,
        .request_timeout_ms = config->request_timeout,
    };
}

void cluster_start(struct cluster *cluster, const struct layout *layout,
                   const struct replica_log *logs, uint32_t count)
{
    const struct config *config = cluster->config;
    choose_reads(cluster);
    struct consensus_options options = options_of(cluster);
    struct consensus_ground ground = {
        .io = cluster->io,
        .aof = cluster->shard->aof,
        .groups = cluster->shard->groups,
        .layout = *layout,
        .partitions = cluster->shard->keyspace.count,
        .answers = &cluster->shard->answers,
        .peers = cluster->peers,
        .members = &cluster->members,
        .users = &cluster->users,
        .log = cluster->log,
    };
    struct consensus *consensus = consensus_new(&ground, &options, logs, count);
    cluster->consensus = consensus;
    cluster->role = &member_role;
    cluster->forward =
        forward_new(cluster->peers, consensus, &cluster->shard->answers, cluster->log, options.node,
                    options.boot, config->request_timeout);
    forward_set_dispatch(cluster->forward, cluster->dispatch);
    cluster->txns = txns_new(cluster->dispatch, cluster->shard);
    cluster->asks = asks_new(cluster->peers, &cluster->shard->answers, cluster->log);
    cluster->relay = relay_new(cluster->shard, cluster->peers, &cluster->members, cluster->log);
    forward_set_relay(cluster->forward, cluster->relay, relay_on_numbered);
    cluster->transfers = snapshot_transfers_new(
        cluster->shard, cluster->peers, consensus, &cluster->members, cluster->log,
        cluster->data_dir != NULL ? config->data_dir : NULL, cluster->meta.identity);
    snapshot_transfers_set_schedule(cluster->transfers, &cluster->snapshots->schedule);
    snapshot_transfers_set_rate(cluster->transfers, (uint64_t)config->migrate_rate << 20);
    cluster->moves = rebalance_new(ground.partitions + 1);
    cluster->index_waits = index_waits_new(ground.partitions + 1);
    cluster->hints = leader_hints_new(consensus, cluster->peers, &cluster->members);
    cluster->acks = wait_replicas_new(consensus, cluster->peers, &cluster->members, cluster->hints);
    struct quorum_ground quorum = {
        .consensus = consensus,
        .shard = cluster->shard,
        .peers = cluster->peers,
        .forward = cluster->forward,
        .members = &cluster->members,
        .hints = cluster->hints,
        .log = cluster->log,
    };
    cluster->quorum = quorum_new(&quorum);
    lend_to_pipeline(cluster);
    cluster->removal =
        removal_new(cluster->data_dir != NULL ? config->data_dir : NULL, ground.partitions + 1);
    forks_start(cluster);
    cluster->coordinator = coordinator_new(cluster->members.index, recovery_is_settled(consensus));
    cluster->trouble = trouble_new(ground.partitions + 1);
    cluster->loss = quorum_loss_new();
    cluster->power = power_loss_new(cluster);
    cluster->reports = reports_new(cluster);
    cluster->gossip = gossip_new(cluster);
    cluster->shard->consensus = consensus;
    verify_join(cluster->verify, cluster->peers);
    stand_by(cluster);
    cluster_begin_asking(cluster);
    consensus->is_held = !cluster->has_asked_around;
    regrouping_follow(cluster);
    cluster_say_hello(cluster);
    cluster_dial(cluster);
    reports_start(cluster);
}

/* ── the list of members ─────────────────────────────────────────────────────────────────────── */

/* A process that ends too soon leaves the longer promise standing. */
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

int cluster_meta_write(struct cluster *cluster)
{
    cluster_keep_promises(cluster);
    struct buffer bytes = { 0 };
    members_encode(&cluster->members, &bytes);
    ASSERT(bytes.size <= sizeof(cluster->meta.members));
    if (cluster->meta.is_clustered) {
        memcpy(cluster->meta.members, bytes.data, bytes.size);
        cluster->meta.members_size = (uint32_t)bytes.size;
    }
    buffer_free(&bytes);
    data_dir_set_users(cluster->data_dir, buffer_slice(&cluster->users));
    bool is_newcomer = cluster->role == NULL;
    recovery_stamp(cluster->io, is_newcomer || recovery_is_settled(cluster->consensus),
                   cluster->config->appendfsync, &cluster->meta);
    log_event(cluster->log, LOG_DEBUG, "meta_writing", LOG_U64("epoch", cluster->members.epoch));
    int written = data_dir_write(cluster->data_dir, &cluster->meta);
    log_event(cluster->log, LOG_DEBUG, "meta_written", LOG_U64("epoch", cluster->members.epoch));
    if (written < 0) {
        log_event(cluster->log, LOG_ERROR, "meta_write_failed", LOG_SELDOM,
                  LOG_ERRNO("error", written));
    } else if (cluster->snapshots != NULL) {
        snapshots_members_written(cluster->snapshots, cluster->members.index);
    }
    return written;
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

/* Whether the list, as it stands here, has no place for this node's log. */
static bool is_off_the_list(const struct cluster *cluster, const struct member *self)
{
    uint64_t incarnation = cluster->meta.incarnation;
    if (cluster->meta.is_outside) { /* it has none yet: the list is older than that */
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

void cluster_members_changed(struct cluster *cluster)
{
    cluster->members_seen = cluster->members.epoch;
    cluster_say_hello(cluster);
    cluster_leave_check(cluster);
    cluster_dial(cluster);
    coordinator_hurry(cluster->coordinator);
    log_event(cluster->log, LOG_INFO, "members_changed", LOG_U64("epoch", cluster->members.epoch),
              LOG_U64("members", cluster->members.count));
}

/* ── the first member ────────────────────────────────────────────────────────────────────────── */

static void config_alone(const struct cluster *cluster, struct raft_config *out)
{
    *out = (struct raft_config){ .members_count = 0 };
    bool added = raft_config_add(out, members_number(cluster->meta.node_id),
                                 cluster->meta.incarnation, RAFT_VOTER);
    ASSERT(added);
}

/* Where a lone node's groups stand is where Raft takes over: all of it is committed. */
static struct replica_log *logs_of_lone(const struct cluster *cluster)
{
    const struct shard *shard = cluster->shard;
    uint32_t count = shard->keyspace.count + 1;
    struct replica_log *logs = mem_zalloc(count * sizeof(*logs));
    for (uint32_t i = 0; i < count; i++) {
        struct replica_boot *boot = &logs[i].boot;
        boot->term = 1;
        boot->voted_for = members_number(cluster->meta.node_id);
        config_alone(cluster, &boot->base.config);
        if (i < shard->keyspace.count) {
            const struct group *group = &shard->groups[i];
            ASSERT(group->applied == group->last_index);
            boot->term = group->term > 0 ? group->term : 1;
            boot->base.index = group->applied;
            boot->base.term = group->applied > 0 ? boot->term : 0;
            boot->commit_index = group->applied;
        }
    }
    return logs;
}

int cluster_begin(struct cluster *cluster)
{
    ASSERT(cluster->peers != NULL);
    ASSERT(cluster->data_dir != NULL);
    ASSERT(!dispatch_is_busy(cluster->dispatch));
    struct member self;
    cluster_self(cluster, &self);
    members_found(&cluster->members, &self);
    cluster->members.settings.values[SETTING_REPLICATION_FACTOR] =
        cluster->config->replication_factor;
    regrouping_found(cluster);
    cluster->targets.epoch = 0; /* they were those of the same epoch without a layout */
    cluster_choose_sync(cluster);
    aof_set_sync(cluster->shard->aof,
                 cluster->config->appendfsync); /* the next sync covers all there is */
    cluster->meta.is_clustered = true;
    cluster->meta.clustered_sequence = aof_stats(cluster->shard->aof).next_sequence;
    int status = cluster_meta_write(cluster);
    if (status < 0) {
        cluster->meta.is_clustered = false; /* the file may say so all the same: that is as good */
        return status;
    }
    struct replica_log *logs = logs_of_lone(cluster);
    cluster_start(cluster, &(struct layout){ 0 }, logs, cluster->shard->keyspace.count + 1);
    mem_free(logs);
    log_event(cluster->log, LOG_INFO, "cluster_begun",
              LOG_U64("partitions", cluster->shard->keyspace.count));
    return 0;
}

void cluster_end(struct cluster *cluster)
{
    io_standby_end(&cluster->shard->standby);
    quorum_loss_free(cluster->loss);
    power_loss_free(cluster->power);
    trouble_free(cluster->trouble);
    readiness_deinit(&cluster->readiness);
    gossip_free(cluster->gossip);
    reports_free(cluster->reports);
    coordinator_free(cluster->coordinator);
    wait_replicas_free(cluster->acks);
    census_free(cluster->census);
    rebalance_free(cluster->moves);
    quorum_free(cluster->quorum);
    leader_hints_free(cluster->hints);
    forward_free(cluster->forward);
    txns_free(cluster->txns);
    asks_free(cluster->asks);
    index_waits_free(cluster->index_waits);
    relay_free(cluster->relay);
    consensus_free(cluster->consensus);
}
