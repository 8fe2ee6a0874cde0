/*
 * leadership.c — see leadership.h.  Order: successors, balancing, manual failover, stopping, the
 * event loop.
 *
 * Times are on Raft's clock (consensus->now_ms).
 */
#include "control/leaders/leadership.h"

#include "base/assert.h"
#include "base/endian.h"
#include "base/mem.h"
#include "control/cluster.h"
#include "control/health/liveness.h"
#include "control/health/member_reports.h"
#include "control/leaders/quorum_latency.h"
#include "io/log.h"
#include "network/peer/peers.h"
#include "partition/shard.h"
#include "replication/consensus.h"

enum {
    /* Within this time the other nodes notice that a stopping node is gone. */
    GONE_AFTER_MS = 5000,
    /* A node that has come back gets no leadership until it has been alive for this long. */
    SETTLED_MS = 3000,
    /* The most leadership transfers that one step begins.  Each stops a group's writes for a round
     * trip. */
    HANDOVERS_PER_STEP = 16,
    HANDOVER_AGAIN_MS = 5000,
    /* Balancing hands a group only to a node that lacks at most this many log entries. */
    CLOSE_ENTRIES = 100,
    /* Leader balancing pauses for this long after FAILOVER. */
    STAY_MS = 60000,
    STAY_MS_MAX = 600000,
    /* A node that gives up all its groups hands over the last one this much later (see is_last). */
    LAST_MS = 1000,
    /* A clean shutdown waits this long for other nodes to take over leadership. */
    STOP_WAIT_MS = 1500,
};

struct leadership {
    uint64_t stop_began_ms;
    /* True if a split or merge has deferred the handover at shutdown, which therefore gets more
     * time. */
    bool has_stop_met_split;
    /* The time at which the latest leadership transfer began. */
    uint64_t handed_ms;
    /* The time at which to hand over the last group, which FAILOVER has held back (see is_last), or
     * 0 if there is none. */
    uint64_t last_ms;
    /* The new leader for the last group of a FAILOVER, whose handover is delayed (see is_last), or
     * 0 for any node. */
    uint64_t last_target;
    /* The index of the replica after which the next round of leader balancing continues. */
    uint32_t at;
    /* For each group, indexed by its replica's slot, the record of leading from too far away from
     * the majority. */
    struct distance_watch far[PARTITIONS_MAX + 1];
};

struct leadership *leadership_new(void)
{
    return mem_zalloc(sizeof(struct leadership));
}

void leadership_free(struct leadership *leadership)
{
    mem_free(leadership);
}

/* ── successors ──────────────────────────────────────────────────────────────────────────────── */

static bool may_succeed(const struct cluster *cluster, const struct replica *replica,
                        const struct raft_member *member, bool needs_disk)
{
    const struct last_hello *last = hellos_of(cluster, member->node);
    const struct member *listed = members_find(&cluster->members, member->node);
    bool is_placed = listed != NULL && listed->state == MEMBER_ACTIVE;
    return (member->roles & RAFT_VOTER) != 0 && is_placed && last != NULL &&
           (!needs_disk || disk_state_of(cluster, member->node) == DISK_OK) &&
           liveness_of(cluster, member->node) == NODE_ALIVE && !last->is_stopping &&
           liveness_keeps_up(cluster, replica, member->node, CAUGHT_UP_ENTRIES);
}

/* Returns the voter best suited to take over, or 0: the most up-to-date one, unless its latency to
 * a majority is much higher than another's.  A non-zero `wanted` allows only that node, and
 * `needs_disk` excludes voters with a full or stalled disk. */
static uint64_t successor_of(const struct cluster *cluster, const struct replica *replica,
                             uint64_t wanted, bool needs_disk)
{
    const struct distances *distances = cluster->distances;
    uint64_t at = 0;
    const struct raft_config *config = raft_config(replica->raft, &at);
    uint64_t able[RAFT_PEERS_MAX];
    uint32_t count = 0;
    uint32_t nearest_ms = DISTANCE_UNKNOWN;
    for (uint32_t i = 0; i < config->members_count; i++) {
        const struct raft_member *member = &config->members[i];
        if ((wanted == 0 || member->node == wanted) &&
            may_succeed(cluster, replica, member, needs_disk)) {
            uint32_t ms = distance_of(distances, config, member->node);
            nearest_ms = ms < nearest_ms ? ms : nearest_ms;
            able[count++] = member->node;
        }
    }
    uint64_t best = 0;
    uint64_t best_match = 0;
    for (uint32_t i = 0; i < count; i++) {
        struct raft_peer_view view;
        if (!distance_bars_home(nearest_ms, distance_of(distances, config, able[i])) &&
            raft_peer(replica->raft, able[i], &view) && view.match >= best_match) {
            best = able[i];
            best_match = view.match;
        }
    }
    return best;
}

/* ── balancing ───────────────────────────────────────────────────────────────────────────────── */

static bool hand_over(struct cluster *cluster, struct replica *replica, uint64_t target)
{
    bool has_begun = switchover_transfer(&cluster->switchover, replica, target);
    if (has_begun) {
        replica->transfer_until_ms = cluster->consensus->now_ms + HANDOVER_AGAIN_MS;
        cluster->leadership->handed_ms = cluster->consensus->now_ms;
    }
    return has_begun;
}

/* Returns true if this is the last group that the node leads, and its handover should wait.  A
 * cluster-aware client looks up the new leaders at its first redirect, and some (node-redis) then
 * close the connection to a node that leads nothing, losing its requests.  So the node keeps one
 * group until clients have looked, when hardly any request still reaches it. */
static bool is_last(const struct cluster *cluster, const struct replica *replica)
{
    const struct consensus *consensus = cluster->consensus;
    bool is_alone = replica->group != GROUP_META && consensus->count > 2 &&
                    consensus->now_ms < cluster->leadership->handed_ms + LAST_MS;
    for (uint32_t i = 0; is_alone && i + 1 < consensus->count; i++) {
        const struct replica *other = consensus->replicas[i];
        is_alone = other == replica || !replica_is_leader(other) || other->has_transfer ||
                   switchover_is_pending(&cluster->switchover, other);
    }
    return is_alone;
}

void leadership_hand_over(struct cluster *cluster, struct replica *replica, uint64_t target)
{
    if (cluster->consensus->now_ms >= replica->transfer_until_ms && !is_last(cluster, replica)) {
        (void)hand_over(cluster, replica, target);
    }
}

/* Returns the group's preferred leader, or 0 if any node will do.  A cluster's only group has none,
 * since there is no load to spread and a handover pauses clients. */
static uint64_t leader_wanted(struct cluster *cluster, const struct replica *replica,
                              const struct raft_config *config)
{
    if (replica->width == cluster->consensus->partitions) {
        return 0;
    }
    const struct distances *distances = cluster->distances;
    uint64_t home = members_home(&cluster_targets(cluster)->placement, config, replica->group);
    bool is_far = distance_bars_home(distance_of(distances, config, replica->leader),
                                     distance_of(distances, config, home));
    return is_far ? 0 : home;
}

/* Returns the group's preferred leader if it could take over right now, or 0 if leadership should
 * stay here. */
static uint64_t home_of(struct cluster *cluster, const struct replica *replica)
{
    uint64_t at = 0;
    uint64_t now_ms = cluster->consensus->now_ms;
    const struct raft_config *config = raft_config(replica->raft, &at);
    bool may_move = replica_is_leader(replica) && now_ms >= replica->transfer_until_ms &&
                    !raft_config_is_joint(config);
    uint64_t home = may_move ? leader_wanted(cluster, replica, config) : 0;
    bool is_settled = home != 0 && !hellos_is_stopping(cluster, home) &&
                      liveness_alive_ms(cluster, home) >= SETTLED_MS &&
                      disk_state_of(cluster, home) == DISK_OK;
    return is_settled && liveness_keeps_up(cluster, replica, home, CLOSE_ENTRIES) ? home : 0;
}

/* Hands groups to voters with a healthy disk, because this node's disk is full or stalled, or has
 * lost a partition. */
static void give_up(struct cluster *cluster)
{
    const struct consensus *consensus = cluster->consensus;
    for (uint32_t i = 0; i < consensus->count; i++) {
        struct replica *replica = consensus->replicas[i];
        if (replica_is_leader(replica) && consensus->now_ms >= replica->transfer_until_ms &&
            (cluster->disk.state != DISK_OK || shard_lacks_partition(cluster->shard, replica))) {
            uint64_t successor = successor_of(cluster, replica, 0, /* needs_disk= */ true);
            (void)(successor != 0 && hand_over(cluster, replica, successor));
        }
    }
}

/* A voter that could take over leadership, and has much lower latency to a majority than this
 * node. */
struct nearer {
    /* The voter's node number, or 0 if no voter is much closer to a majority. */
    uint64_t node;
    uint32_t its_ms, own_ms;
};

static struct nearer nearer_find(const struct cluster *cluster, const struct replica *replica)
{
    const struct distances *distances = cluster->distances;
    uint64_t at = 0;
    const struct raft_config *config = raft_config(replica->raft, &at);
    struct nearer best = {
        .its_ms = DISTANCE_UNKNOWN,
        .own_ms = distance_of(distances, config, cluster->consensus->options.node),
    };
    for (uint32_t i = 0; i < config->members_count; i++) {
        /* Each group starts its search at a different voter, so that voters with equal latency
         * share the groups. */
        uint64_t node = config->members[(replica->slot + i) % config->members_count].node;
        uint32_t ms = distance_of(distances, config, node);
        if (ms < best.its_ms && distance_is_far(best.own_ms, distances_late_ms(distances), ms) &&
            successor_of(cluster, replica, node, /* needs_disk= */ true) != 0) {
            best.node = node;
            best.its_ms = ms;
        }
    }
    return best;
}

/* Hands over at most `budget` groups whose majority another voter reaches much faster than this
 * node.  Returns how many transfers it began. */
static uint32_t leave_far_groups(struct cluster *cluster, uint32_t budget)
{
    const struct consensus *consensus = cluster->consensus;
    uint32_t begun = 0;
    for (uint32_t i = 0; i < consensus->count; i++) {
        struct replica *replica = consensus->replicas[i];
        struct distance_watch *watch = &cluster->leadership->far[i];
        struct nearer nearer =
            replica_is_leader(replica) ? nearer_find(cluster, replica) : (struct nearer){ 0 };
        if (distance_watch_step(watch, nearer.node != 0, consensus->now_ms) && begun < budget &&
            consensus->now_ms >= replica->transfer_until_ms && !is_last(cluster, replica) &&
            hand_over(cluster, replica, nearer.node)) {
            distance_watch_leave(watch, consensus->now_ms);
            begun++;
            log_event(cluster->log, LOG_WARN, "leader_far", LOG_SELDOM,
                      LOG_U64("majority_ms", nearer.own_ms),
                      LOG_STR("successor", members_id(&cluster->members, nearer.node)),
                      LOG_U64("successor_ms", nearer.its_ms));
        }
    }
    ASSERT(begun <= budget);
    return begun;
}

static void balance(struct cluster *cluster)
{
    struct leadership *leadership = cluster->leadership;
    const struct consensus *consensus = cluster->consensus;
    if (cluster->disk.state != DISK_OK || cluster->shard->damaged_count > 0) {
        give_up(cluster);
        return;
    }
    uint32_t budget = consensus->now_ms < cluster->stay_until_ms ? 0 : HANDOVERS_PER_STEP;
    budget -= leave_far_groups(cluster, budget);
    for (uint32_t i = 0; i < consensus->count && budget > 0; i++) {
        leadership->at = (leadership->at + 1) % consensus->count;
        struct replica *replica = consensus->replicas[leadership->at];
        uint64_t home = home_of(cluster, replica);
        if (home != 0 && !is_last(cluster, replica) && hand_over(cluster, replica, home)) {
            budget--;
        }
    }
}

/* ── manual failover ─────────────────────────────────────────────────────────────────────────── */

/* Pauses leader balancing for `ms` on this node and on all connected members. */
static void stay(struct cluster *cluster, uint32_t ms)
{
    cluster->stay_until_ms = cluster->consensus->now_ms + ms;
    for (uint32_t i = 0; i < cluster->members.count; i++) {
        uint64_t link = peers_linked(cluster->peers, cluster->members.items[i].number, PEER_RAFT);
        char *to =
            link != 0 ? peers_frame_begin(cluster->peers, link, PEER_FRAME_STAY, STAY_BYTES) : NULL;
        if (to != NULL) {
            store_u32(to, ms);
            to[4] = cluster->is_stopping;
            peers_frame_end(cluster->peers, link, STAY_BYTES);
        }
    }
}

enum host_failover leadership_failover(struct cluster *cluster, uint32_t group, uint64_t target)
{
    if (cluster->members.count < 2) {
        return HOST_FAILOVER_LONE;
    }
    const struct consensus *consensus = cluster->consensus;
    uint32_t led = 0;
    uint32_t begun = 0;
    stay(cluster, STAY_MS);
    for (uint32_t i = 0; i < consensus->count; i++) {
        struct replica *replica = consensus->replicas[i];
        if (!replica_is_leader(replica) ||
            (group != UINT32_MAX && replica != consensus_replica(consensus, group))) {
            continue;
        }
        uint64_t successor = successor_of(cluster, replica, target, /* needs_disk= */ false);
        led++;
        if (group == UINT32_MAX && successor != 0 && is_last(cluster, replica)) {
            cluster->leadership->last_ms = consensus->now_ms + LAST_MS;
            cluster->leadership->last_target = target;
            begun++;
            continue;
        }
        begun += successor != 0 && hand_over(cluster, replica, successor);
    }
    log_event(cluster->log, LOG_INFO, "failover", LOG_U64("groups", begun), LOG_U64("of", led));
    return led == 0     ? HOST_FAILOVER_NOT_LEADER
           : begun == 0 ? HOST_FAILOVER_NO_TARGET
                        : HOST_FAILOVER_OK;
}

/* Hands over the last group, which FAILOVER has held back, once its delay has passed. */
static void last_step(struct cluster *cluster)
{
    struct leadership *leadership = cluster->leadership;
    const struct consensus *consensus = cluster->consensus;
    if (leadership->last_ms == 0 || consensus->now_ms < leadership->last_ms) {
        return;
    }
    leadership->last_ms = 0;
    for (uint32_t i = 0; i + 1 < consensus->count; i++) {
        struct replica *replica = consensus->replicas[i];
        uint64_t successor =
            replica_is_leader(replica)
                ? successor_of(cluster, replica, leadership->last_target, /* needs_disk= */ false)
                : 0;
        if (successor != 0) {
            (void)hand_over(cluster, replica, successor);
        }
    }
}

uint32_t leadership_rebalance(struct cluster *cluster)
{
    uint32_t away = 0;
    if (cluster->members.count < 2) {
        return 0;
    }
    cluster->leadership->last_ms = 0;
    stay(cluster, 0);
    reports_rebalance(cluster->reports);
    cluster_hurry(cluster);
    for (uint32_t i = 0; i < cluster->consensus->count; i++) {
        const struct replica *replica = cluster->consensus->replicas[i];
        const struct raft_config *config = cluster_group_config(cluster, replica);
        uint64_t home = config != NULL ? leader_wanted(cluster, replica, config) : 0;
        away += home != 0 && replica->leader != home ? replica->width + (replica->width == 0) : 0;
    }
    log_event(cluster->log, LOG_INFO, "rebalance", LOG_U64("leaders", away));
    return away;
}

bool leadership_will_lead(struct cluster *cluster, uint64_t number)
{
    const struct consensus *consensus = cluster->consensus;
    if (cluster->members.count < 2 || disk_state_of(cluster, number) != DISK_OK ||
        cluster->stay_until_ms > consensus->now_ms + GONE_AFTER_MS) {
        /* If leader balancing is paused for longer than a shutdown pauses it, the pause comes from
         * FAILOVER. */
        return false;
    }
    const struct placement *placement = &cluster_targets(cluster)->placement;
    for (uint32_t i = 0; i < consensus->count; i++) {
        const struct replica *replica = consensus->replicas[i];
        const struct raft_config *config = cluster_group_config(cluster, replica);
        if (replica->group != GROUP_META && config != NULL &&
            members_home(placement, config, replica->group) == number &&
            leader_wanted(cluster, replica, config) == number) {
            return true;
        }
    }
    return false;
}

/* ── stopping ────────────────────────────────────────────────────────────────────────────────── */

void leadership_announce_stop(struct cluster *cluster)
{
    uint64_t now_ms = cluster->consensus->now_ms;
    uint64_t until_ms = cluster->stay_until_ms;
    stay(cluster, until_ms > now_ms ? (uint32_t)(until_ms - now_ms) : 0);
}

/* Hands over one group at shutdown.  Returns true when that is done or no successor exists.  Each
 * group is handed over only once, since a group that comes back comes from a node that is stopping
 * too. */
static bool handed_over(struct cluster *cluster, struct replica *replica)
{
    if (!replica_is_leader(replica)) {
        return true;
    }
    if (replica->transfer_until_ms == UINT64_MAX) {
        return !raft_has_transfer(replica->raft) &&
               !switchover_is_pending(&cluster->switchover, replica);
    }
    uint64_t successor = successor_of(cluster, replica, /* wanted= */ 0, /* needs_disk= */ false);
    if (successor != 0 && !raft_has_transfer(replica->raft) &&
        hand_over(cluster, replica, successor)) {
        replica->transfer_until_ms = UINT64_MAX;
    }
    return successor == 0;
}

bool leadership_may_stop(struct cluster *cluster)
{
    struct leadership *leadership = cluster->leadership;
    enum switchover_state state = cluster->switchover.state;
    bool is_deferred = state == SWITCHOVER_DEFERRED;
    /* This node's subscribers of +switch-master have yet to hear which node is the new master. */
    bool awaits_master = is_deferred || state == SWITCHOVER_TRANSFERRING;
    if (cluster->consensus->leaders_count == 0 && !awaits_master) {
        return true;
    }
    uint64_t now_ms = cluster->consensus->now_ms;
    if (leadership->stop_began_ms == 0) {
        leadership->stop_began_ms = now_ms;
        /* Pause leader balancing until the other nodes have noticed that this node is gone. */
        stay(cluster, GONE_AFTER_MS);
    }
    uint32_t left = 0;
    for (uint32_t i = 0; i < cluster->consensus->count; i++) {
        left += handed_over(cluster, cluster->consensus->replicas[i]) ? 0 : 1;
    }
    leadership->has_stop_met_split |= is_deferred;
    uint64_t most_ms = leadership->has_stop_met_split ? 2 * STOP_WAIT_MS : STOP_WAIT_MS;
    most_ms += cluster->switchover.prolonged_ms;
    return (left == 0 && !awaits_master) || now_ms >= leadership->stop_began_ms + most_ms;
}

/* ── the event loop ──────────────────────────────────────────────────────────────────────────── */

void leadership_step(struct cluster *cluster)
{
    balance(cluster);
    last_step(cluster);
}

bool leadership_on_frame(struct cluster *cluster, const struct peer_event *event)
{
    if (event->body.size != STAY_BYTES) {
        return false;
    }
    struct last_hello *last = hellos_of(cluster, event->number);
    if (last != NULL) {
        uint32_t ms = load_u32(event->body.data);
        ms = ms < STAY_MS_MAX ? ms : STAY_MS_MAX;
        cluster->stay_until_ms = cluster->consensus->now_ms + ms;
        last->is_stopping = event->body.data[4] != 0;
    }
    return true;
}
