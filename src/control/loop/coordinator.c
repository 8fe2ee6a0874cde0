/*
 * coordinator.c — see coordinator.h.  Order: life and what is known of nodes, the step, leadership,
 * what others say of themselves, moving leadership by hand.
 *
 * Times are raft's (consensus->now_ms).
 */
#include "control/loop/coordinator.h"

#include "base/endian.h"
#include "base/grid.h"
#include "base/mem.h"
#include "config/config.h"
#include "control/cluster.h"
#include "control/health/gossip.h"
#include "control/health/reports.h"
#include "control/health/trouble.h"
#include "control/leaders/distance.h"
#include "control/moves/rebalance.h"
#include "control/moves/removal.h"
#include "control/status/vitals.h"
#include "io/io.h"
#include "io/log.h"
#include "meta/roster.h"
#include "network/peer/peers.h"
#include "partition/memory/evict.h"
#include "partition/recovery/recovery.h"
#include "repair/anti_entropy/verify.h"
#include "replication/consensus.h"
#include "replication/leader_hints.h"
#include "replication/replica.h"
#include "replication/wait_replicas.h"
#include "request/common/dispatch.h"

enum {
    STEP_MS = 250,
    GONE_AFTER_MS = 5000,    /* who stops is seen to be gone by then */
    SETTLED_MS = 3000,       /* a node that has just come back leads nothing yet */
    META_RETRY_MS = 1000,    /* the meta file could not be written */
    HANDOVERS_PER_STEP = 16, /* each stops a group's writes for a round trip */
    HANDOVER_AGAIN_MS = 5000,
    CLOSE_ENTRIES = 100, /* who takes over should lack less than that */
    STAY_MS = 60000,     /* after FAILOVER leadership stays where it was put */
    STAY_MS_MAX = 600000,
    LAST_MS = 1000,      /* the last partition that a node leads goes so much later (is_last) */
    STOP_WAIT_MS = 1500, /* a clean stop waits so long for others to take over */
    FORMING_MS = 5000,   /* members that have stayed the same so long are all that come */
    FORMING_SAFE_MS = 600000, /* the same where the third one is missing */
};

/* What another node has told us itself. */
struct node_watch {
    uint64_t number;
    bool is_stopping;        /* and said so */
    struct peer_hello hello; /* its last one; node "": none yet */
    uint64_t heard_ms;       /* when it said so */
};

struct coordinator {
    struct node_watch watches[MEMBERS_MAX];
    uint32_t watches_count;
    uint64_t watches_epoch;
    bool has_moved; /* a member has named another address */
    uint64_t next_ms;
    uint64_t stay_until_ms;
    uint64_t written_index; /* of the list of members in the meta file */
    uint64_t write_again_ms;
    bool is_settled;       /* no replica is suspect, and the meta file knows */
    uint32_t leading;      /* partitions led, as last logged */
    uint32_t leading_seen; /* and as they have been since ... */
    uint64_t leading_since_ms;
    uint64_t stop_began_ms;
    uint64_t handed_ms;   /* when a leadership was last handed over */
    uint64_t last_ms;     /* when what FAILOVER has kept back goes; 0: nothing */
    uint64_t last_target; /* to this node; 0: to any */
    uint32_t at;          /* the replica whose leadership is looked at next */

    struct {
        uint32_t factor, members;
        uint64_t since_ms; /* of that many members */
        bool is_told;
    } shortage;

    struct distances *distances;                   /* owned */
    struct distance_watch far[PARTITIONS_MAX + 1]; /* by slot */
};

static void watches_follow(struct cluster *cluster);
static void note_leading(struct cluster *cluster);
static void note_shortage(struct cluster *cluster);
static void leadership_step(struct cluster *cluster);
static void last_step(struct cluster *cluster);
static uint64_t successor_of(const struct cluster *cluster, const struct replica *replica,
                             uint64_t wanted, bool needs_disk);

/* ── life, and other nodes ───────────────────────────────────────────────────────────────────── */

struct coordinator *coordinator_new(uint64_t written_index, bool is_settled)
{
    struct coordinator *coordinator = mem_zalloc(sizeof(*coordinator));
    coordinator->written_index = written_index;
    coordinator->is_settled = is_settled;
    coordinator->distances = distances_new();
    return coordinator;
}

void coordinator_free(struct coordinator *coordinator)
{
    if (coordinator != NULL) {
        distances_free(coordinator->distances);
        mem_free(coordinator);
    }
}

void coordinator_hurry(struct coordinator *coordinator)
{
    coordinator->next_ms = 0;
}

void coordinator_end_stay(struct coordinator *coordinator)
{
    coordinator->stay_until_ms = 0;
}

/* NULL: the cluster is small, or that is no other member. */
static const struct reported *reported_of(const struct cluster *cluster, uint64_t number)
{
    return cluster->reports != NULL && members_are_many(&cluster->members)
               ? reports_of(cluster->reports, number)
               : NULL;
}

static struct node_watch *watch_of(const struct cluster *cluster, uint64_t number)
{
    struct coordinator *coordinator = cluster->coordinator;
    for (uint32_t i = 0; coordinator != NULL && i < coordinator->watches_count; i++) {
        if (coordinator->watches[i].number == number) {
            return &coordinator->watches[i];
        }
    }
    return NULL;
}

enum node_state coordinator_state(const struct cluster *cluster, uint64_t number)
{
    bool is_self = number == members_number(cluster->meta.node_id);
    const struct reported *reported = reported_of(cluster, number);
    return is_self || cluster->gossip == NULL ? NODE_ALIVE
           : reported != NULL                 ? reported->state
                                              : gossip_state(cluster->gossip, number);
}

const char *coordinator_state_name(enum node_state state)
{
    static const char *const names[] = { "ALIVE", "SUSPECT", "DEAD", "LEFT" };
    return names[state];
}

uint64_t coordinator_alive_ms(const struct cluster *cluster, uint64_t number)
{
    const struct reported *reported = reported_of(cluster, number);
    if (reported != NULL) {
        return reported->state == NODE_ALIVE ? cluster->consensus->now_ms - reported->since_ms : 0;
    }
    return cluster->gossip != NULL
               ? gossip_alive_ms(cluster->gossip, number, cluster->consensus->now_ms)
               : 0;
}

uint64_t coordinator_uptime_ms(const struct cluster *cluster, uint64_t number)
{
    const struct node_watch *watch = watch_of(cluster, number);
    uint64_t alive_ms = coordinator_alive_ms(cluster, number);
    const struct reported *reported = reported_of(cluster, number);
    uint64_t wall_ms = io_wall_ms(cluster->io);
    if (alive_ms != 0 && reported != NULL && reported->started_ms < wall_ms) {
        return wall_ms - reported->started_ms;
    }
    if (alive_ms == 0 || watch == NULL || watch->hello.uptime_ms == 0) {
        return alive_ms;
    }
    return watch->hello.uptime_ms + (cluster->consensus->now_ms - watch->heard_ms);
}

struct peer_ports coordinator_ports(const struct cluster *cluster, uint64_t number)
{
    const struct config *config = cluster->config;
    if (number == members_number(cluster->meta.node_id)) {
        return (struct peer_ports){ config_announce_port(config, config->tls_port),
                                    config_announce_port(config, config->sentinel_port),
                                    config_announce_port(config, config->replica_port) };
    }
    const struct node_watch *watch = watch_of(cluster, number);
    return watch != NULL ? watch->hello.ports : (struct peer_ports){ 0 };
}

const char *coordinator_version(const struct cluster *cluster, uint64_t number)
{
    const struct node_watch *watch = watch_of(cluster, number);
    const struct reported *reported = reported_of(cluster, number);
    return reported != NULL ? reported->version : watch != NULL ? watch->hello.version : "";
}

/* One watch for each other member. */
static void watches_follow(struct cluster *cluster)
{
    struct coordinator *coordinator = cluster->coordinator;
    if (coordinator->watches_epoch == cluster->members.epoch) {
        return;
    }
    coordinator->watches_epoch = cluster->members.epoch;
    coordinator->has_moved = true;
    for (uint32_t i = coordinator->watches_count; i-- > 0;) {
        if (members_find(&cluster->members, coordinator->watches[i].number) == NULL) {
            coordinator->watches[i] = coordinator->watches[--coordinator->watches_count];
        }
    }
    for (uint32_t i = 0; i < cluster->members.count; i++) {
        uint64_t number = cluster->members.items[i].number;
        bool is_other = number != cluster->consensus->options.node;
        if (is_other && watch_of(cluster, number) == NULL &&
            coordinator->watches_count < MEMBERS_MAX) {
            struct node_watch *watch = &coordinator->watches[coordinator->watches_count++];
            const struct peer_hello *hello =
                peers_hello(cluster->peers, peers_linked(cluster->peers, number, PEER_RAFT));
            *watch = (struct node_watch){ .number = number };
            if (hello != NULL) { /* it came before we knew who that is */
                watch->hello = *hello;
                watch->heard_ms = cluster->consensus->now_ms;
            }
        }
    }
}

void coordinator_on_hello(struct cluster *cluster, const struct peer_event *event)
{
    struct node_watch *watch = watch_of(cluster, event->number);
    if (watch != NULL) {
        /* A new or restored data directory counts its boots again. */
        watch->is_stopping &=
            watch->hello.boot == event->hello->boot && watch->hello.start == event->hello->start;
        struct peer_member dialed;
        cluster->coordinator->has_moved |= !peers_address(cluster->peers, event->number, &dialed) ||
                                           dialed.port != event->hello->cluster_port ||
                                           strcmp(dialed.host, event->hello->host) != 0;
        watch->hello = *event->hello;
        watch->heard_ms = cluster->consensus->now_ms;
    }
}

bool coordinator_on_peer_event(struct cluster *cluster, const struct peer_event *event)
{
    struct node_watch *watch = watch_of(cluster, event->number);
    if (event->kind != PEER_EVENT_FRAME || event->frame_kind != PEER_FRAME_STAY) {
        return leader_hints_on_peer_event(cluster->hints, event) ||
               (event->kind == PEER_EVENT_FRAME &&
                (wait_replicas_on_frame(cluster->acks, event) || removal_on_frame(cluster, event) ||
                 trouble_on_frame(cluster, event) || vitals_on_frame(cluster, event) ||
                 demand_on_frame(cluster, event) || switchover_on_frame(cluster, event) ||
                 distances_on_frame(cluster->coordinator->distances, cluster, event) ||
                 budget_on_frame(&cluster->dispatch->evict->budget, event) ||
                 verify_on_frame(cluster->verify, event)));
    }
    if (event->body.size == STAY_BYTES && watch != NULL) {
        uint32_t ms = load_u32(event->body.data);
        ms = ms < STAY_MS_MAX ? ms : STAY_MS_MAX;
        cluster->coordinator->stay_until_ms = cluster->consensus->now_ms + ms;
        watch->is_stopping = event->body.data[4] != 0;
    }
    return true;
}

/* ── the step ────────────────────────────────────────────────────────────────────────────────── */

/* The meta file is the meta group's snapshot: it holds what has been applied before the log that
 * led there may go. */
static void meta_follow(struct cluster *cluster)
{
    struct coordinator *coordinator = cluster->coordinator;
    uint64_t now_ms = cluster->consensus->now_ms;
    bool is_old = cluster->members.index != coordinator->written_index;
    if (LIKELY(!is_old) || now_ms < coordinator->write_again_ms) {
        return;
    }
    if (cluster_meta_write(cluster) == 0) {
        coordinator->written_index = cluster->members.index;
    } else {
        coordinator->write_again_ms = now_ms + META_RETRY_MS;
    }
}

/* The epoch of the list of members, once the disk has just this list; else 0. */
static uint64_t coordinator_written_epoch(const struct cluster *cluster)
{
    const struct coordinator *coordinator = cluster->coordinator;
    bool is_written = coordinator != NULL && coordinator->written_index == cluster->members.index;
    return is_written ? cluster->members.epoch : 0;
}

/* A node whose suspect replicas have become whole says so to its next start. */
static void settle(struct cluster *cluster)
{
    struct coordinator *coordinator = cluster->coordinator;
    if (!coordinator->is_settled && recovery_is_settled(cluster->consensus)) {
        coordinator->is_settled = cluster_meta_write(cluster) == 0;
        log_event(cluster->log, LOG_INFO, "replicas_whole");
    }
}

void coordinator_step(struct cluster *cluster)
{
    struct coordinator *coordinator = cluster->coordinator;
    const struct consensus *consensus = cluster->consensus;
    meta_follow(cluster);
    wait_replicas_step(cluster->acks);
    uint64_t epoch = coordinator_written_epoch(cluster);
    bool are_many = members_are_many(&cluster->members);
    leader_hints_step(cluster->hints, are_many ? reports_epoch(cluster, epoch) : epoch,
                      cluster->shard->keyspace.cluster_version);
    removal_step(cluster);
    forks_step(cluster);
    if (LIKELY(consensus->now_ms < coordinator->next_ms)) {
        return;
    }
    uint64_t late_ms = coordinator->next_ms != 0 ? consensus->now_ms - coordinator->next_ms : 0;
    coordinator->next_ms = grid_next(consensus->now_ms, STEP_MS);
    watches_follow(cluster);
    note_leading(cluster);
    settle(cluster);
    if (cluster->is_stopping) {
        return;
    }
    note_shortage(cluster);
    timing_measure(cluster->consensus);
    distances_step(coordinator->distances, cluster, late_ms);
    disk_watch_step(cluster);
    trouble_step(cluster);
    seek_step(cluster);
    rebalance_step(cluster);
    leadership_step(cluster);
    last_step(cluster);
    if (!are_many || coordinator->has_moved) {
        coordinator->has_moved = false;
        cluster_dial(cluster); /* where they are: it may take their votes to change the list */
    }
    roster_step(cluster);
    forks_look(cluster);
    removal_ask(cluster);
}

/* A step can wait for the next wake-up, unless its delay would be taken for that of a busy loop. */
uint64_t coordinator_deadline_ms(const struct coordinator *coordinator)
{
    return distances_matter(coordinator->distances) ? coordinator->next_ms : UINT64_MAX;
}

/* Hundreds of partitions change their leader at once: one line says what has become of it. */
static void note_leading(struct cluster *cluster)
{
    struct coordinator *coordinator = cluster->coordinator;
    const struct consensus *consensus = cluster->consensus;
    uint32_t leading = consensus->leaders_count;
    leading -= replica_is_leader(consensus_replica(consensus, GROUP_META)) ? 1 : 0;
    if (leading != coordinator->leading_seen) {
        coordinator->leading_seen = leading;
        coordinator->leading_since_ms = consensus->now_ms;
    }
    bool rests = consensus->now_ms >= coordinator->leading_since_ms + 2 * (uint64_t)STEP_MS;
    if (rests && leading != coordinator->leading) {
        coordinator->leading = leading;
        log_event(cluster->log, LOG_INFO, "leading", LOG_U64("partitions", leading),
                  LOG_U64("of", consensus->partitions));
    }
}

/* Once for each factor and number of members.  A node that is alone is no cluster yet. */
static void note_shortage(struct cluster *cluster)
{
    struct coordinator *coordinator = cluster->coordinator;
    uint64_t now_ms = cluster->consensus->now_ms;
    uint32_t factor = (uint32_t)cluster->members.settings.values[SETTING_REPLICATION_FACTOR];
    uint32_t members = cluster->members.count;
    if (members != coordinator->shortage.members) {
        coordinator->shortage.since_ms = now_ms;
    }
    coordinator->shortage.is_told &=
        members == coordinator->shortage.members && factor == coordinator->shortage.factor;
    coordinator->shortage.members = members;
    coordinator->shortage.factor = factor;
    uint64_t forming_ms = factor > MEMBERS_SAFE ? FORMING_MS : FORMING_SAFE_MS;
    if (members > 1 && members < factor && !coordinator->shortage.is_told &&
        now_ms >= coordinator->shortage.since_ms + forming_ms) {
        coordinator->shortage.is_told = true;
        log_event(cluster->log, LOG_WARN, "members_too_few", LOG_U64("replication_factor", factor),
                  LOG_U64("members", members),
                  LOG_STR("advice", "partitions have fewer replicas than replication-factor asks "
                                    "for; add nodes, or lower it with CONFIG SET CLUSTER"));
    }
}

/* ── leadership ──────────────────────────────────────────────────────────────────────────────── */

bool coordinator_peer_is_close(const struct cluster *cluster, const struct replica *replica,
                               uint64_t number, uint64_t entries)
{
    const struct consensus_options *options = &cluster->consensus->options;
    uint64_t recent_ms = options->election_timeout_ms + 2 * (uint64_t)options->heartbeat_ms +
                         cluster->consensus->timing.slack_ms;
    struct raft_peer_view view;
    return raft_peer(replica->raft, number, &view) && view.answered_ms != 0 && !view.is_suspect &&
           view.answered_ms + recent_ms >= cluster->consensus->now_ms &&
           !replica_log_exceeds(replica, view.match, entries * replica_scale(replica));
}

static bool hand_over(struct cluster *cluster, struct replica *replica, uint64_t target)
{
    bool has_begun = switchover_transfer(cluster, replica, target);
    if (has_begun) {
        replica->transfer_until_ms = cluster->consensus->now_ms + HANDOVER_AGAIN_MS;
        cluster->coordinator->handed_ms = cluster->consensus->now_ms;
    }
    return has_begun;
}

/* A cluster-aware client looks for the new leaders when its first request is sent elsewhere, and
 * some (node-redis) then close the connection to a node that leads nothing, with the requests on
 * it.  So a node that gives up all it leads keeps one partition until clients have looked: then
 * hardly any request comes to it.  True for this one, right now. */
static bool is_last(const struct cluster *cluster, const struct replica *replica)
{
    const struct consensus *consensus = cluster->consensus;
    bool is_alone = replica->group != GROUP_META && consensus->count > 2 &&
                    consensus->now_ms < cluster->coordinator->handed_ms + LAST_MS;
    for (uint32_t i = 0; is_alone && i + 1 < consensus->count; i++) {
        const struct replica *other = consensus->replicas[i];
        is_alone = other == replica || !replica_is_leader(other) || other->has_transfer ||
                   switchover_is_pending(cluster, other);
    }
    return is_alone;
}

void coordinator_hand_over(struct cluster *cluster, struct replica *replica, uint64_t target)
{
    if (cluster->consensus->now_ms >= replica->transfer_until_ms && !is_last(cluster, replica)) {
        (void)hand_over(cluster, replica, target);
    }
}

/* 0: anybody.  One group has no load to be shared out, and is not worth a pause of its clients. */
static uint64_t leader_wanted(struct cluster *cluster, const struct replica *replica,
                              const struct raft_config *config)
{
    if (replica->width == cluster->consensus->partitions) {
        return 0;
    }
    const struct distances *distances = cluster->coordinator->distances;
    uint64_t home = members_home(&cluster_targets(cluster)->placement, config, replica->group);
    bool is_far = distance_bars_home(distance_of(distances, config, replica->leader),
                                     distance_of(distances, config, home));
    return is_far ? 0 : home;
}

/* Who should lead the group and could do so right now; 0: this node, or nobody better. */
static uint64_t home_of(struct cluster *cluster, const struct replica *replica)
{
    uint64_t at = 0;
    uint64_t now_ms = cluster->consensus->now_ms;
    const struct raft_config *config = raft_config(replica->raft, &at);
    bool may_move = replica_is_leader(replica) && now_ms >= replica->transfer_until_ms &&
                    !raft_config_is_joint(config);
    uint64_t home = may_move ? leader_wanted(cluster, replica, config) : 0;
    bool is_settled = home != 0 && !coordinator_is_stopping(cluster, home) &&
                      coordinator_alive_ms(cluster, home) >= SETTLED_MS &&
                      trouble_disk(cluster, home) == DISK_OK;
    return is_settled && coordinator_peer_is_close(cluster, replica, home, CLOSE_ENTRIES) ? home
                                                                                          : 0;
}

/* The disk does not let this node lead, or has lost a partition: whoever has a better one takes
 * over. */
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

/* A voter that could take over, and is much nearer to a majority than this node. */
struct nearer {
    uint64_t node; /* 0: there is none */
    uint32_t its_ms, own_ms;
};

static struct nearer nearer_find(const struct cluster *cluster, const struct replica *replica)
{
    const struct distances *distances = cluster->coordinator->distances;
    uint64_t at = 0;
    const struct raft_config *config = raft_config(replica->raft, &at);
    struct nearer best = {
        .its_ms = DISTANCE_UNKNOWN,
        .own_ms = distance_of(distances, config, cluster->consensus->options.node),
    };
    for (uint32_t i = 0; i < config->members_count; i++) {
        /* Groups begin at different voters, so that equals share them. */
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

/* Watches all groups, and hands over at most `budget`.  Returns how many. */
static uint32_t leave_far_groups(struct cluster *cluster, uint32_t budget)
{
    const struct consensus *consensus = cluster->consensus;
    uint32_t begun = 0;
    for (uint32_t i = 0; i < consensus->count; i++) {
        struct replica *replica = consensus->replicas[i];
        struct distance_watch *watch = &cluster->coordinator->far[i];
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
    return begun;
}

static void leadership_step(struct cluster *cluster)
{
    struct coordinator *coordinator = cluster->coordinator;
    const struct consensus *consensus = cluster->consensus;
    if (cluster->disk.state != DISK_OK || cluster->shard->damaged_count > 0) {
        give_up(cluster);
        return;
    }
    uint32_t budget = consensus->now_ms < coordinator->stay_until_ms ? 0 : HANDOVERS_PER_STEP;
    budget -= leave_far_groups(cluster, budget);
    for (uint32_t i = 0; i < consensus->count && budget > 0; i++) {
        coordinator->at = (coordinator->at + 1) % consensus->count;
        struct replica *replica = consensus->replicas[coordinator->at];
        uint64_t home = home_of(cluster, replica);
        if (home != 0 && !is_last(cluster, replica) && hand_over(cluster, replica, home)) {
            budget--;
        }
    }
}

/* ── the list of members ─────────────────────────────────────────────────────────────────────── */

/* What the node says of itself now; false when it has said nothing. */
bool coordinator_heard_at(const struct cluster *cluster, const struct member *listed,
                          struct member *out)
{
    if (listed->number == cluster->consensus->options.node) {
        cluster_self(cluster, out);
        return out->incarnation == listed->incarnation;
    }
    const struct node_watch *watch = watch_of(cluster, listed->number);
    if (watch == NULL || watch->hello.node[0] == '\0' || watch->hello.host[0] == '\0' ||
        watch->hello.incarnation != listed->incarnation) {
        return false;
    }
    *out = *listed;
    memcpy(out->host, watch->hello.host, sizeof(out->host));
    memcpy(out->zone, watch->hello.zone, sizeof(out->zone));
    cluster_client_host_set(cluster, out, watch->hello.client_host);
    out->port = watch->hello.port;
    out->cluster_port = watch->hello.cluster_port;
    out->slot_port = watch->hello.slot_port;
    out->weight = watch->hello.weight >= 1 && watch->hello.weight <= RING_WEIGHT_MAX
                      ? (uint8_t)watch->hello.weight
                      : listed->weight;
    return true;
}

/* ── by hand ─────────────────────────────────────────────────────────────────────────────────── */

/* Asks the others to leave leadership where it is for a while, and does so itself. */
static void stay(struct cluster *cluster, uint32_t ms)
{
    cluster->coordinator->stay_until_ms = cluster->consensus->now_ms + ms;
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

static bool may_succeed(const struct cluster *cluster, const struct replica *replica,
                        const struct raft_member *member, bool needs_disk)
{
    const struct node_watch *watch = watch_of(cluster, member->node);
    const struct member *listed = members_find(&cluster->members, member->node);
    bool is_placed = listed != NULL && listed->state == MEMBER_ACTIVE;
    return (member->roles & RAFT_VOTER) != 0 && is_placed && watch != NULL &&
           (!needs_disk || trouble_disk(cluster, member->node) == DISK_OK) &&
           coordinator_state(cluster, member->node) == NODE_ALIVE && !watch->is_stopping &&
           coordinator_peer_is_close(cluster, replica, member->node, COORDINATOR_READY_ENTRIES);
}

/* The voter that lacks least of the log, unless it is known to be much further from a majority than
 * another; 0: nobody who answers.  wanted 0: anybody.  needs_disk: nobody whose own disk is full or
 * stands still. */
static uint64_t successor_of(const struct cluster *cluster, const struct replica *replica,
                             uint64_t wanted, bool needs_disk)
{
    const struct distances *distances = cluster->coordinator->distances;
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

enum host_failover coordinator_failover(struct cluster *cluster, uint32_t group, uint64_t target)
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
        bool is_meant = group == UINT32_MAX || replica == consensus_replica(consensus, group);
        if (!is_meant || !replica_is_leader(replica)) {
            continue;
        }
        uint64_t successor = successor_of(cluster, replica, target, /* needs_disk= */ false);
        led++;
        if (group == UINT32_MAX && successor != 0 && is_last(cluster, replica)) {
            cluster->coordinator->last_ms = consensus->now_ms + LAST_MS;
            cluster->coordinator->last_target = target;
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

/* What FAILOVER has kept back. */
static void last_step(struct cluster *cluster)
{
    struct coordinator *coordinator = cluster->coordinator;
    const struct consensus *consensus = cluster->consensus;
    if (coordinator->last_ms == 0 || consensus->now_ms < coordinator->last_ms) {
        return;
    }
    coordinator->last_ms = 0;
    for (uint32_t i = 0; i + 1 < consensus->count; i++) {
        struct replica *replica = consensus->replicas[i];
        uint64_t successor =
            replica_is_leader(replica)
                ? successor_of(cluster, replica, coordinator->last_target, /* needs_disk= */ false)
                : 0;
        if (successor != 0) {
            (void)hand_over(cluster, replica, successor);
        }
    }
}

uint32_t coordinator_rebalance(struct cluster *cluster)
{
    uint32_t away = 0;
    if (cluster->members.count < 2) {
        return 0;
    }
    cluster->coordinator->last_ms = 0;
    stay(cluster, 0);
    reports_rebalance(cluster->reports);
    coordinator_hurry(cluster->coordinator);
    for (uint32_t i = 0; i < cluster->consensus->count; i++) {
        const struct replica *replica = cluster->consensus->replicas[i];
        const struct raft_config *config = rebalance_config(cluster, replica);
        uint64_t home = config != NULL ? leader_wanted(cluster, replica, config) : 0;
        away += home != 0 && replica->leader != home ? replica->width + (replica->width == 0) : 0;
    }
    log_event(cluster->log, LOG_INFO, "rebalance", LOG_U64("leaders", away));
    return away;
}

bool coordinator_will_lead(struct cluster *cluster, uint64_t number)
{
    const struct consensus *consensus = cluster->consensus;
    if (cluster->members.count < 2 || trouble_disk(cluster, number) != DISK_OK ||
        cluster->coordinator->stay_until_ms > consensus->now_ms + GONE_AFTER_MS) { /* FAILOVER */
        return false;
    }
    const struct placement *placement = &cluster_targets(cluster)->placement;
    for (uint32_t i = 0; i < consensus->count; i++) {
        const struct replica *replica = consensus->replicas[i];
        const struct raft_config *config = rebalance_config(cluster, replica);
        if (replica->group != GROUP_META && config != NULL &&
            members_home(placement, config, replica->group) == number &&
            leader_wanted(cluster, replica, config) == number) {
            return true;
        }
    }
    return false;
}

void coordinator_announce_stop(struct cluster *cluster)
{
    uint64_t now_ms = cluster->consensus->now_ms;
    uint64_t until_ms = cluster->coordinator->stay_until_ms;
    stay(cluster, until_ms > now_ms ? (uint32_t)(until_ms - now_ms) : 0);
}

bool coordinator_is_stopping(const struct cluster *cluster, uint64_t number)
{
    const struct node_watch *watch = watch_of(cluster, number);
    return watch != NULL && watch->is_stopping &&
           peers_linked(cluster->peers, number, PEER_RAFT) != 0;
}

/* True when the group needs us no more, or cannot be helped.  Each is handed over once: what comes
 * back comes from somebody who stops as well. */
static bool handed_over(struct cluster *cluster, struct replica *replica)
{
    if (!replica_is_leader(replica)) {
        return true;
    }
    if (replica->transfer_until_ms == UINT64_MAX) {
        return !raft_has_transfer(replica->raft) && !switchover_is_pending(cluster, replica);
    }
    uint64_t successor = successor_of(cluster, replica, /* wanted= */ 0, /* needs_disk= */ false);
    if (successor != 0 && !raft_has_transfer(replica->raft) &&
        hand_over(cluster, replica, successor)) {
        replica->transfer_until_ms = UINT64_MAX;
    }
    return successor == 0;
}

bool coordinator_may_stop(struct cluster *cluster)
{
    struct coordinator *coordinator = cluster->coordinator;
    if (cluster->consensus->leaders_count == 0) {
        return true;
    }
    uint64_t now_ms = cluster->consensus->now_ms;
    if (coordinator->stop_began_ms == 0) {
        coordinator->stop_began_ms = now_ms;
        stay(cluster, GONE_AFTER_MS); /* until we are seen to be gone */
    }
    uint32_t left = 0;
    for (uint32_t i = 0; i < cluster->consensus->count; i++) {
        left += handed_over(cluster, cluster->consensus->replicas[i]) ? 0 : 1;
    }
    return left == 0 || now_ms >= coordinator->stop_began_ms + STOP_WAIT_MS;
}
