/*
 * host_cluster.c — the cluster as admin commands see it: members and partitions.
 *
 * Of groups it leads this node knows everything; of the others what their leaders tell it: who
 * leads, and up to where they are committed.
 *
 * Read next: host.c, liveness.h.
 */
#include "base/assert.h"
#include "base/list.h"
#include "base/text.h"
#include "base/version.h"
#include "control/clients/cluster_key_count.h"
#include "control/health/gossip.h"
#include "control/health/leaderless_groups.h"
#include "control/health/liveness.h"
#include "control/health/replica_alerts.h"
#include "control/leaders/leadership.h"
#include "control/membership/identity.h"
#include "control/recovery/power_loss.h"
#include "control/status/self_report.h"
#include "io/io.h"
#include "io/io_chaos.h"
#include "io/log.h"
#include "network/peer/peers.h"
#include "node/node.h"
#include "partition/snapshot/snapshot_transfer.h"
#include "replication/consensus.h"
#include "replication/leader_hints.h"
#include "request/exec/forward/forward.h"
#include "request/exec/read/quorum.h"
#include "request/exec/txn/txn.h"

#include <stdio.h>

/* ── members ─────────────────────────────────────────────────────────────────────────────────── */

static uint32_t view_member_count(struct cluster *cluster)
{
    return cluster->members.count;
}

static int32_t position_of(const struct cluster *cluster, uint64_t number)
{
    for (uint32_t i = 0; i < cluster->members.count; i++) {
        if (cluster->members.items[i].number == number) {
            return (int32_t)i;
        }
    }
    return -1;
}

static uint32_t partitions_led_by(const struct cluster *cluster, uint64_t number)
{
    const struct consensus *consensus = cluster->consensus;
    uint32_t led = 0;
    for (uint32_t slot = 0; slot + 1 < consensus->count; slot++) { /* not the meta group */
        led += consensus->replicas[slot]->leader == number;
    }
    return led << consensus->shift;
}

/* [fd00::1]:7001, 10.0.0.1:7001. */
static void address_write(const char *host, uint16_t port, char *out, size_t size)
{
    bool is_v6 = strchr(host, ':') != NULL;
    (void)snprintf(out, size, is_v6 ? "[%.63s]:%u" : "%.63s:%u", host, port);
}

/* This node, which needs no list to know itself. */
static void member_self(const struct node *node, struct host_member *out)
{
    struct member self;
    cluster_self(&node->cluster, &self);
    const char *told = node->config->announce_client_host; /* at any version of the cluster */
    told = told[0] != '\0' ? told : self.host;
    const char *host = told[0] != '\0' ? told : node->config->host.items[0];
    out->is_self = out->is_linked = true;
    out->is_cut_off = readiness_is_cut_off(&node->cluster);
    out->is_starting = !node->cluster.readiness.is_established;
    out->memory_percent = node->memory_percent;
    out->version = MINIDB_VERSION;
    out->uptime_s = (node->shard.timer_ms - node->started_ms) / 1000;
    out->cluster_port = self.cluster_port;
    memcpy(out->zone, self.zone, sizeof(out->zone));
    address_write(host, self.port, out->address, sizeof(out->address));
    text_copy(out->host, sizeof(out->host), told);
    out->port = self.port;
    out->slot_port = self.slot_port;
}

static uint32_t partitions_held_by(const struct cluster *cluster, uint64_t number)
{
    const struct consensus *consensus = cluster->consensus;
    uint32_t held = 0;
    if (number != consensus->options.node) {
        return leader_hints_held(cluster->hints, number).partitions;
    }
    for (uint32_t slot = 0; slot + 1 < consensus->count; slot++) {
        held += !replica_is_empty(consensus->replicas[slot]);
    }
    return held << consensus->shift;
}

/* The time since when a group has had no majority; "": all have one. */
static void since_write(const struct cluster *cluster, const struct leaderless_sum *quorum,
                        char out[LOG_TIME_BYTES])
{
    out[0] = '\0';
    if (quorum->since_ms != 0) {
        uint64_t passed_ms = cluster->consensus->now_ms - quorum->since_ms;
        log_time_write(io_wall_ms(cluster->io) - passed_ms, out);
    }
}

static void member_trouble(const struct cluster *cluster, uint64_t number, struct host_member *out)
{
    struct leaderless_sum quorum = leaderless_sum(cluster, number);
    struct trouble_item item = trouble_of(cluster->trouble, number);
    out->replicas_stuck = item.replicas;
    out->behind_bytes = item.behind_bytes;
    out->is_not_gaining = item.is_not_gaining;
    const struct trouble_word *report = trouble_report(cluster->trouble, number);
    bool is_self = cluster->trouble == NULL || number == cluster->consensus->options.node;
    out->has_faults = is_self ? io_has_faults(cluster->io) : report != NULL && report->has_faults;
    out->disk = disk_state_name(disk_state_of(cluster, number));
    since_write(cluster, &quorum, out->no_majority_since);
    uint64_t relay = cluster->peers != NULL ? peers_relay(cluster->peers, number) : 0;
    if (relay != 0) {
        text_copy(out->relayed_by, sizeof(out->relayed_by), members_id(&cluster->members, relay));
    }
}

static void view_member(struct cluster *cluster, uint32_t at, struct host_member *out)
{
    struct node *node = OWNER_OF(cluster, struct node, cluster);
    ASSERT(at < cluster->members.count);
    const struct member *member = &cluster->members.items[at];
    bool has_left = member->state == MEMBER_LEFT;
    uint64_t leader = consensus_replica(cluster->consensus, GROUP_META)->leader;
    struct peer_ports ports = cluster_ports(cluster, member->number);
    enum node_state state = liveness_of(cluster, member->number);
    /* A group without a majority has no later leader to take the place of a dead one. */
    uint32_t led =
        state == NODE_DEAD || state == NODE_LEFT ? 0 : partitions_led_by(cluster, member->number);
    *out = (struct host_member){
        .role = led > 0 ? "leader" : "follower",
        .will_lead = led == 0 && leadership_will_lead(cluster, member->number),
        .leads_cluster = member->number == leader,
        .state = has_left ? "LEFT" : node_state_name(state),
        .membership = member_state_name(member->state),
        .is_linked = cluster->peers != NULL && peers_is_there(cluster->peers, member->number),
        .weight = member->weight,
        .version = liveness_version(cluster, member->number),
        .number = member->number,
        .port = member->port,
        .slot_port = member->slot_port,
        .tls_port = ports.tls,
        .sentinel_port = ports.sentinel,
        .replica_port = ports.replica,
        .cluster_port = member->cluster_port,
        .partitions_led = led,
        .partitions_held = partitions_held_by(cluster, member->number),
        .memory_percent = leader_hints_held(cluster->hints, member->number).memory_percent,
        .virtual_nodes = cluster_targets(cluster)->virtual_nodes[at],
        .uptime_s = liveness_uptime_ms(cluster, member->number) / 1000,
    };
    memcpy(out->id, member->id, sizeof(out->id));
    memcpy(out->zone, member->zone, sizeof(out->zone));
    memcpy(out->host, member_client_host(member), sizeof(out->host));
    address_write(out->host, member->port, out->address, sizeof(out->address));
    member_trouble(cluster, member->number, out);
    if (strcmp(member->id, cluster->meta.node_id) == 0) {
        member_self(node, out);
    }
}

static uint32_t view_ring_count(struct cluster *cluster)
{
    return cluster_targets(cluster)->points_count;
}

static void view_ring_point(struct cluster *cluster, uint32_t at, struct host_ring_point *out)
{
    const struct targets *targets = cluster_targets(cluster);
    ASSERT(at < targets->points_count);
    *out = (struct host_ring_point){
        .position = targets->points[at].position,
        .member = targets->points[at].member,
    };
}

/* ── partitions ──────────────────────────────────────────────────────────────────────────────── */

static void lone_partition(const struct cluster *cluster, uint32_t partition,
                           struct host_partition *out)
{
    const struct group *group = &cluster->shard->groups[partition == HOST_META ? 0 : partition];
    *out = (struct host_partition){
        .state = group->is_damaged ? "DAMAGED" : "OK",
        .leader = 0,
        .term = group->term,
        .first_index = group->snapshot_index_before + 1,
        .last_index = group->last_index,
        .is_held = true,
        .replica_count = 1,
        .replicas = { { .member = 0, .applied_index = group->applied } },
    };
}

/* It holds something that does not count.  (Who was vacated holds nothing.) */
static bool is_doubtful(const struct replica *replica)
{
    return raft_is_suspect(replica->raft) && !replica->is_vacated && !replica_is_bystander(replica);
}

static const char *state_of(const struct cluster *cluster, const struct replica *replica)
{
    if (!group_has_leader(cluster, replica)) {
        return "NOQUORUM";
    }
    return replica->is_fetching ? "LOADING" : is_doubtful(replica) ? "SUSPECT" : "OK";
}

/* Adds a member of the group; what is known of it. */
static void replica_add(const struct cluster *cluster, const struct replica *replica,
                        const struct raft_member *member, struct host_partition *out)
{
    int32_t at = position_of(cluster, member->node);
    struct raft_peer_view view = { .match = 0 };
    if (at < 0 || out->replica_count == HOST_REPLICAS_MAX) {
        return; /* it is leaving */
    }
    bool is_self = member->node == cluster->consensus->options.node;
    bool is_leader = member->node == replica->leader;
    bool is_known = is_self || raft_peer(replica->raft, member->node, &view);
    uint64_t matched = view.match < replica->commit_index ? view.match : replica->commit_index;
    uint32_t place = out->replica_count++;
    out->replicas[place].member = (uint32_t)at;
    out->replicas[place].is_learner = (member->roles & RAFT_LEARNER) != 0;
    out->replicas[place].is_unknown = !is_known && !is_leader;
    out->replicas[place].applied_index = is_self    ? replica->applied
                                         : is_known ? matched
                                                    : replica->commit_index;
}

static void view_partition(struct cluster *cluster, uint32_t partition, struct host_partition *out)
{
    if (cluster->consensus->is_lone) {
        lone_partition(cluster, partition, out);
        return;
    }
    const struct replica *replica =
        consensus_replica(cluster->consensus, partition == HOST_META ? GROUP_META : partition);
    uint64_t at = 0;
    const struct raft_config *config = raft_config(replica->raft, &at);
    const struct leader_hint *hint = leader_hints_of(cluster->hints, replica->group);
    if (replica->is_vacant) { /* what its leader says, if it has said anything */
        static const struct raft_config unknown;
        config = hint != NULL ? &hint->members : &unknown;
    }
    bool is_damaged = partition != HOST_META && cluster->shard->groups[partition].is_damaged;
    *out = (struct host_partition){
        .group = replica->slot,
        .state = is_damaged ? "DAMAGED" : state_of(cluster, replica),
        .leader = position_of(cluster, replica->leader),
        .term = replica->term,
        .first_index = raft_first_index(replica->raft),
        .last_index = raft_last_index(replica->raft),
        .is_held = !replica->is_vacant && !replica->is_vacated && replica_is_whole(replica) &&
                   (!replica->is_fetching || replica->is_repairing),
    };
    for (uint32_t i = 0; i < config->members_count; i++) {
        replica_add(cluster, replica, &config->members[i], out);
    }
}

/* ── facts ───────────────────────────────────────────────────────────────────────────────────── */

static uint64_t follower_lag(const struct replica *replica, uint64_t self)
{
    uint64_t at = 0;
    uint64_t most = 0;
    const struct raft_config *config = raft_config(replica->raft, &at);
    uint64_t last = raft_last_index(replica->raft);
    for (uint32_t i = 0; replica_is_leader(replica) && i < config->members_count; i++) {
        struct raft_peer_view view;
        bool is_peer = config->members[i].node != self &&
                       raft_peer(replica->raft, config->members[i].node, &view);
        uint64_t lag = is_peer && last > view.match ? last - view.match : 0;
        most = lag > most ? lag : most;
    }
    return most;
}

static void facts_of_groups(const struct cluster *cluster, struct host_facts *out)
{
    const struct consensus *consensus = cluster->consensus;
    struct leaderless_sum quorum = leaderless_sum(cluster, /* node= */ 0);
    out->raft_no_majority = quorum.groups;
    struct demand_figures demand = demand_figures(&cluster->demand);
    out->split_data_percent = demand.data_percent;
    out->split_spanning_percent = demand.spanning_percent;
    demand_explain(&cluster->demand, out->split, sizeof(out->split));
    since_write(cluster, &quorum, out->raft_no_majority_since);
    out->forks_aside = cluster->forks.aside;
    out->power_loss_recovered_s = power_loss_recovered_ms(cluster->power) / 1000;
    out->raft_groups = consensus->count;
    out->raft_elections = consensus->elections;
    out->raft_leader_changes = consensus->leader_changes;
    for (uint32_t i = 0; i < consensus->count; i++) {
        const struct replica *replica = consensus->replicas[i];
        uint64_t lag = follower_lag(replica, consensus->options.node);
        out->term = replica->term > out->term ? replica->term : out->term;
        out->raft_groups_led += replica_is_leader(replica);
        out->raft_suspects += is_doubtful(replica);
        out->raft_contradicted += replica->is_contradicted;
        /* What raft knows: a hint may name a leader that is gone with the majority. */
        out->raft_leaderless += raft_leader(replica->raft) == 0 && !replica->is_vacant &&
                                !replica_is_bystander(replica);
        out->raft_apply_lag += replica->commit_index - replica->applied;
        out->raft_commit_lag += raft_last_index(replica->raft) - replica->commit_index;
        out->raft_follower_lag = lag > out->raft_follower_lag ? lag : out->raft_follower_lag;
    }
}

static void facts_of_gossip(const struct cluster *cluster, struct host_facts *out)
{
    struct gossip_stats all = gossip_stats(cluster->gossip);
    const struct membership_stats *stats = &all.membership;
    out->gossip_incarnation = stats->incarnation;
    out->gossip_health = stats->health;
    out->gossip_probes = stats->probes;
    out->gossip_probes_indirect = stats->probes_indirect;
    out->gossip_probes_failed = stats->probes_failed;
    out->gossip_refutations = stats->refutations;
    out->gossip_late_steps = stats->late_steps;
    out->gossip_packets_in = stats->packets_in;
    out->gossip_packets_out = stats->packets_out;
    out->gossip_dropped[HOST_GOSSIP_KEY] = all.dropped_key;
    out->gossip_dropped[HOST_GOSSIP_MALFORMED] = stats->drops[MEMBERSHIP_DROP_MALFORMED];
    out->gossip_dropped[HOST_GOSSIP_CLUSTER] = stats->drops[MEMBERSHIP_DROP_CLUSTER];
    out->gossip_dropped[HOST_GOSSIP_TARGET] = stats->drops[MEMBERSHIP_DROP_TARGET];
    out->gossip_dropped[HOST_GOSSIP_STRANGER] = stats->drops[MEMBERSHIP_DROP_STRANGER];
    out->gossip_dropped[HOST_GOSSIP_IDENTITY] = stats->drops[MEMBERSHIP_DROP_IDENTITY];
    out->gossip_dropped[HOST_GOSSIP_STALE] = stats->drops[MEMBERSHIP_DROP_STALE];
    out->gossip_dropped[HOST_GOSSIP_REPLAYED] = stats->drops[MEMBERSHIP_DROP_REPLAYED];
}

void host_cluster_facts(const struct node *node, enum facts_wanted wanted, struct host_facts *out)
{
    static_assert(sizeof(out->not_ready_reason) == READINESS_REASON_BYTES, "a reason fits");
    bool wants_groups = (wanted & FACTS_GROUPS) != 0;
    out->is_ready = wants_groups && readiness_check(&node->cluster, out->not_ready_reason);
    out->groups = node->cluster.consensus->count - 1;
    if (node->cluster.peers != NULL) {
        const struct peers_stats *stats = peers_stats(node->cluster.peers);
        out->is_second_cluster = cluster_is_second(&node->cluster);
        out->cluster_links = stats->links_up;
        out->cluster_bytes_in = stats->bytes_in;
        out->cluster_bytes_out = stats->bytes_out;
        for (uint32_t i = 0; i < node->cluster.members.count; i++) {
            uint64_t number = node->cluster.members.items[i].number;
            out->nodes_relayed += peers_relay(node->cluster.peers, number) != 0;
        }
    }
    if (node->cluster.consensus->is_lone) {
        out->raft_groups = out->raft_groups_led = 1;
        out->term = 1;
        return;
    }
    if (wants_groups) {
        facts_of_groups(&node->cluster, out);
    }
    facts_of_gossip(&node->cluster, out);
    out->txn = *txns_stats(node->cluster.txns);
    out->metrics_name_keys = node->config->metrics_name_keys;
    struct forward_stats forward = forward_stats(node->cluster.forward);
    out->forward_sent = forward.sent;
    out->forward_answered = forward.answered;
    out->forward_repeated = forward.repeated;
    out->forward_expired = forward.expired;
    out->forward_waiting = forward.waiting + forward.under_way;
    out->local_reads = node->dispatch.local_reads.answered;
    out->local_reads_to_leader = node->dispatch.local_reads.to_leader;
    out->leased_reads = node->dispatch.local_reads.leased;
    struct quorum_stats quorum = quorum_stats(node->cluster.quorum);
    out->quorum_reads = quorum.reads;
    out->quorum_to_leader = quorum.to_leader;
    out->uses_reported = node->cluster.use_reports.sent;
    out->uses_dropped = node->cluster.use_reports.dropped;
    out->quorum_failed = quorum.failed;
    out->quorum_contradictions = quorum.contradictions;
    struct transfer_stats transfers = snapshot_transfers_stats(node->cluster.transfers);
    out->snapshot_transfers_fetched = transfers.fetched;
    out->snapshot_transfers_sent = transfers.sent;
    out->snapshot_transfers_failed = transfers.failed;
    out->snapshot_transfers_running = transfers.fetching + transfers.sending;
    out->log_fetched_bytes = transfers.log_bytes_in;
    out->deltas_fetched = transfers.deltas.fetched;
    out->deltas_sent = transfers.deltas.sent;
    out->deltas_rejected = transfers.deltas.rejected;
    out->delta_bytes = transfers.deltas.bytes;
    out->delta_whole_bytes = transfers.deltas.whole_bytes;
}

const struct host_view host_view = {
    .member_count = view_member_count,
    .member = view_member,
    .partition = view_partition,
    .census_awaits = census_awaits,
    .census_add = census_add,
    .report = self_report_write,
    .ring_count = view_ring_count,
    .ring_point = view_ring_point,
};
