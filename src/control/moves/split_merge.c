/*
 * split_merge.c — see split_merge.h.  Order: following the outcome, ending the old groups, voting
 * READY, deciding, the periodic step.
 *
 * Times are on Raft's clock (consensus->now_ms).
 */
#include "control/moves/split_merge.h"

#include "base/assert.h"
#include "base/endian.h"
#include "config/config.h"
#include "control/cluster.h"
#include "control/health/capacity_reports.h"
#include "control/health/leaderless_groups.h"
#include "control/health/liveness.h"
#include "control/health/replica_alerts.h"
#include "control/moves/rebalance.h"
#include "control/moves/removal.h"
#include "io/log.h"
#include "partition/snapshot/snapshot_transfer.h"
#include "partition/snapshot/snapshots.h"
#include "repair/anti_entropy/verify.h"
#include "replication/leader_hints.h"
#include "replication/split_merge_replicas.h"
#include "replication/wait_replicas.h"
#include "request/exec/leader/leader.h"
#include "request/exec/read/local_reads.h"
#include "request/exec/read/quorum.h"
#include "request/exec/txn/txn.h"
#include "request/remote/remote.h"

enum {
    READY_BYTES = 16,
    TELL_MS = 50,
    /* The interval at which the meta group's leader checks whether a split or merge can begin. */
    LOOK_MS = 100,
    /* An attempt to split or merge is aborted after this time, plus an allowance for slow links. */
    ATTEMPT_MS = 1000,
    /* The number of round trips that a split or merge takes. */
    ROUND_TRIPS = 6,
    PAUSE_FIRST_MS = 1000,
    PAUSE_MAX_MS = 30000,
    /* The delay before the first warning about a node that blocks a split or merge. */
    COMPLAIN_FIRST_MS = 5000,
    COMPLAIN_MS = 60000,
    /* The head start that Sentinel's master gets to be elected again after a split or merge.  Its
     * own vote has to wait for the meta file and the log. */
    HEAD_START_MS = 2000,
};

static void regrouping_move(struct regrouping *regrouping, enum regrouping_state state)
{
    static const uint32_t successors[] = {
        [REGROUPING_WATCHING] = 1 << REGROUPING_ENDING,
        [REGROUPING_ENDING] = 1 << REGROUPING_SYNCING,
        [REGROUPING_SYNCING] = 1 << REGROUPING_READY,
        [REGROUPING_READY] = 1 << REGROUPING_READY,
    };
    ASSERT((successors[regrouping->state] >> state & 1) != 0);
    regrouping->state = state;
}

static uint32_t groups_now(const struct cluster *cluster)
{
    return layout_groups(&cluster->members.layout, cluster->meta.partitions);
}

void regrouping_found(struct cluster *cluster)
{
    const struct shard *shard = cluster->shard;
    struct members *members = &cluster->members;
    members->settings.values[SETTING_GROUPS] = setting_groups_to_store(cluster->config->groups);
    uint32_t groups =
        members_groups_wanted(members, shard->keyspace.count, cluster->config->replication_factor);
    if (groups == shard->keyspace.count) {
        return;
    }
    struct layout layout = { .generation = LAYOUT_FOUNDED, .groups = groups };
    for (uint32_t i = 0; i < shard->keyspace.count; i++) {
        const struct group *group = &shard->groups[i];
        layout.index = group->applied > layout.index ? group->applied : layout.index;
        layout.term = group->term > layout.term ? group->term : layout.term;
    }
    layout.term += layout.index > 0;
    layout.index += layout.index > 0;
    members->layout = layout;
    members->attempt.number = LAYOUT_FOUNDED;
}

/* ── following the outcome ───────────────────────────────────────────────────────────────────── */

/* Returns the node that should keep leading the first partition after a split or merge, or 0.
 * Sentinel clients know it as the master, and only a planned handover moves them safely
 * (sentinel_switchover.h). */
static uint64_t master_to_keep(const struct cluster *cluster)
{
    return cluster->consensus->replicas[0]->leader;
}

/* Starts a new group's first election at once on one voter: `preferred`, or else the node that is
 * assigned to lead the group, or else the first voter. */
static void campaign(struct cluster *cluster, struct replica *replica, uint64_t preferred)
{
    const struct raft_config *config = &replica->applied_config;
    uint64_t first = members_home(&cluster_targets(cluster)->placement, config, replica->group);
    for (uint32_t i = 0; i < config->members_count; i++) {
        uint64_t node = config->members[i].node;
        if (raft_member_votes(&config->members[i]) && (first == 0 || node == preferred)) {
            first = node;
        }
    }
    if (first == cluster->consensus->options.node && !replica->is_vacant) {
        consensus_step(cluster->consensus, replica,
                       (struct raft_input){ .kind = RAFT_INPUT_CAMPAIGN });
    } else if (preferred != 0 && first == preferred) {
        raft_defer_campaign(replica->raft, HEAD_START_MS + cluster->consensus->timing.slack_ms);
    }
}

/* Stops snapshot transfers, and returns true if the switch to the new groups must still wait for
 * file operations.  A snapshot being written of a partition that is about to be emptied would
 * outlive it. */
static bool waits_for_files(struct cluster *cluster)
{
    const struct snapshots *snapshots = cluster->snapshots;
    bool is_writing =
        snapshots != NULL && snapshots->view != NULL &&
        !regroup_carries(cluster->consensus, &cluster->members.layout, snapshots->group);
    return !snapshot_transfers_stop(cluster->transfers) || is_writing;
}

static void note_regrouped(const struct cluster *cluster, uint32_t before)
{
    uint32_t groups = cluster->consensus->count - 1;
    if (cluster->members.layout.generation == LAYOUT_FOUNDED) {
        return;
    }
    log_event(
        cluster->log, LOG_INFO, "groups_changed", LOG_U64("groups", groups),
        LOG_U64("before", before),
        before == 1
            ? LOG_STR(
                  "meaning",
                  "commands, transactions and scripts over keys of several groups take longer now; "
                  "keys with one {tag} stay in one, and CONFIG SET CLUSTER groups 1 undoes the "
                  "split")
            : LOG_SKIP);
}

static void take_layout(struct cluster *cluster)
{
    struct consensus *consensus = cluster->consensus;
    uint32_t before = consensus->count - 1;
    uint64_t master = master_to_keep(cluster);
    remote_orphans_step(cluster->forward);
    remote_own_answers_take(cluster->forward);
    local_reads_leave_groups(cluster->dispatch);
    txns_leave_groups(cluster->txns);
    queues_leave_groups(cluster->dispatch);
    /* Requests that were queued for the old groups have just been refused.  Process those refusals
     * now, so that the requests are known not to have run. */
    remote_own_answers_take(cluster->forward);
    quorum_leave_groups(cluster->quorum);
    verify_leave_groups(cluster->verify);
    regroup_replicas(consensus, &cluster->members.layout);
    meta_file_precede_log(cluster);
    removal_regroup(cluster);
    snapshot_transfers_go_on(cluster->transfers);
    rebalance_regroup(cluster);
    trouble_regroup(cluster->trouble);
    leaderless_regroup(cluster);
    wait_replicas_regroup(cluster->acks);
    leader_hints_regroup(cluster->hints);
    remote_regroup(cluster->forward);
    quorum_enter_groups(cluster->quorum);
    for (uint32_t i = 0; i + 1 < consensus->count && !consensus->is_held; i++) {
        campaign(cluster, consensus->replicas[i], i == 0 ? master : 0);
    }
    cluster_hurry(cluster);
    note_regrouped(cluster, before);
}

void regrouping_follow(struct cluster *cluster)
{
    struct consensus *consensus = cluster->consensus;
    uint64_t over = layout_attempts_over(&cluster->members.attempt);
    if (LIKELY(over <= consensus->attempts_over)) {
        return;
    }
    if (cluster->members.layout.generation > consensus->layout.generation) {
        if (forks_hold_data(cluster) || waits_for_files(cluster)) {
            return;
        }
        take_layout(cluster);
    }
    regroup_thaw(consensus, over);
}

/* ── ending the old groups ───────────────────────────────────────────────────────────────────── */

static bool is_as_placed(struct cluster *cluster, uint32_t group, const struct raft_config *config)
{
    struct raft_config target;
    members_target(&cluster->members, &cluster_targets(cluster)->placement,
                   cluster->meta.cluster_version, group, config, &target);
    return raft_config_equal(config, &target);
}

static bool is_close(struct cluster *cluster, const struct replica *replica, uint64_t node,
                     uint64_t entries)
{
    return node == cluster->consensus->options.node ||
           liveness_keeps_up(cluster, replica, node, entries);
}

/* Returns true if this node may log the entry (END) that freezes the group for a split or merge: it
 * leads, and the group's members are those that must vote on the change, and have caught up. */
static bool may_end(struct cluster *cluster, const struct replica *replica)
{
    const struct layout_attempt *attempt = &cluster->members.attempt;
    uint64_t at = 0;
    const struct raft_config *config = raft_config(replica->raft, &at);
    if (!replica_is_leader(replica) || replica->has_transfer ||
        replica->end.attempt >= attempt->number || at > replica->applied ||
        replica->term + LAYOUT_GAP / 2 > attempt->term ||
        !is_as_placed(cluster, replica->group, config)) {
        return false;
    }
    for (uint32_t i = 0; i < config->members_count; i++) {
        if (!is_close(cluster, replica, config->members[i].node, CAUGHT_UP_ENTRIES)) {
            return false;
        }
    }
    return true;
}

static void end_groups(struct cluster *cluster)
{
    /* Groups may be frozen only while a split or merge is being attempted, because only its outcome
     * unfreezes them. */
    ASSERT(cluster->members.attempt.groups != 0);
    const struct consensus *consensus = cluster->consensus;
    struct log_end end = { cluster->members.attempt.number, cluster->members.attempt.term };
    char body[LOG_END_BYTES];
    log_end_write(&end, body);
    for (uint32_t i = 0; i + 1 < consensus->count; i++) {
        const struct replica *replica = consensus->replicas[i];
        if (may_end(cluster, replica) &&
            shard_propose_entry(cluster->shard, replica->group, ENTRY_END,
                                slice_make(body, sizeof(body)))) {
            log_event(cluster->log, LOG_DEBUG, "group_ended", LOG_GROUP(replica->group));
        }
    }
}

/* ── voting READY ────────────────────────────────────────────────────────────────────────────── */

static bool should_hold(struct cluster *cluster, const struct replica *replica)
{
    struct raft_config target;
    members_target(&cluster->members, &cluster_targets(cluster)->placement,
                   cluster->meta.cluster_version, replica->group, &replica->applied_config,
                   &target);
    return raft_config_find(&target, cluster->consensus->options.node) >= 0;
}

static bool has_ended(const struct cluster *cluster, const struct replica *replica)
{
    const struct consensus *consensus = cluster->consensus;
    const struct layout_attempt *attempt = &cluster->members.attempt;
    uint32_t width = consensus->partitions / attempt->groups;
    const struct replica *first = consensus_replica(consensus, replica->first / width * width);
    return replica->applied_end.attempt == attempt->number && replica_is_whole(replica) &&
           raft_durable_index(replica->raft) >= replica->applied &&
           !raft_is_suspect(replica->raft) && !replica->is_fetching &&
           raft_config_equal(&replica->applied_config, &first->applied_config);
}

/* Returns the highest index in this node's logs if it can vote that it is ready for the split or
 * merge, and otherwise 0. */
static uint64_t index_if_ready(struct cluster *cluster)
{
    const struct consensus *consensus = cluster->consensus;
    uint64_t index = 1;
    for (uint32_t i = 0; i + 1 < consensus->count; i++) {
        const struct replica *replica = consensus->replicas[i];
        if (!has_ended(cluster, replica) && should_hold(cluster, replica)) {
            return 0;
        }
        index = replica->window_last > index ? replica->window_last : index;
    }
    return cluster->shard->damaged_count == 0 ? index : 0;
}

static void ready_note(struct cluster *cluster, uint64_t node, uint64_t attempt, uint64_t index)
{
    struct regrouping *regrouping = &cluster->regrouping;
    const struct member *member = members_find(&cluster->members, node);
    if (member != NULL && attempt == regrouping->attempt) {
        node_set_add(&regrouping->ready, (uint32_t)(member - cluster->members.items));
        regrouping->index = index > regrouping->index ? index : regrouping->index;
    }
}

bool regrouping_on_frame(struct cluster *cluster, const struct peer_event *event)
{
    if (event->body.size != READY_BYTES) {
        return false;
    }
    ready_note(cluster, event->number, load_u64(event->body.data), load_u64(event->body.data + 8));
    return true;
}

static bool has_applied_ends(struct cluster *cluster)
{
    bool has = true;
    for (uint32_t i = 0; i + 1 < cluster->consensus->count; i++) {
        const struct replica *replica = cluster->consensus->replicas[i];
        has &= replica->applied_end.attempt == cluster->regrouping.attempt ||
               !should_hold(cluster, replica);
    }
    return has;
}

static void ready_tell(struct cluster *cluster, uint64_t index)
{
    struct regrouping *regrouping = &cluster->regrouping;
    /* The vote promises that this node has applied the entry that freezes each of its groups (END),
     * and that this survives a power loss. */
    ASSERT(has_applied_ends(cluster));
    ASSERT(aof_stats(cluster->shard->aof).synced_sequence >= regrouping->sequence);
    uint64_t leader = consensus_replica(cluster->consensus, GROUP_META)->leader;
    uint64_t link = peers_link(cluster->peers, leader, PEER_RAFT);
    char *to =
        link != 0 ? peers_frame_begin(cluster->peers, link, PEER_FRAME_READY, READY_BYTES) : NULL;
    regrouping->tell_ms = cluster->consensus->now_ms + TELL_MS;
    ready_note(cluster, cluster->consensus->options.node, regrouping->attempt, index);
    if (to != NULL) {
        store_u64(to, regrouping->attempt);
        store_u64(to + 8, index);
        peers_frame_end(cluster->peers, link, READY_BYTES);
    }
}

/* Logs that the entries which freeze the old groups (END) are committed, and votes for the split or
 * merge once that is synced.  After a restart the node must apply them by itself, since the old
 * groups will have no leader. */
static void ready_step(struct cluster *cluster)
{
    struct regrouping *regrouping = &cluster->regrouping;
    struct consensus *consensus = cluster->consensus;
    struct aof *aof = cluster->shard->aof;
    uint64_t index = consensus->now_ms >= regrouping->tell_ms ? index_if_ready(cluster) : 0;
    if (index == 0) {
        return;
    }
    if (regrouping->state == REGROUPING_ENDING) {
        for (uint32_t i = 0; i + 1 < consensus->count; i++) {
            consensus_hint_applied(consensus, consensus->replicas[i]);
        }
        regrouping->sequence = aof_recorded(aof) + 1;
        regrouping_move(regrouping, REGROUPING_SYNCING);
        log_event(cluster->log, LOG_DEBUG, "groups_ready", LOG_U64("attempt", regrouping->attempt));
    }
    if (aof_stats(aof).synced_sequence >= regrouping->sequence) {
        regrouping_move(regrouping, REGROUPING_READY);
        ready_tell(cluster, index);
    } else {
        aof_sync_soon(aof);
    }
}

/* ── deciding ────────────────────────────────────────────────────────────────────────────────── */

static void propose(struct cluster *cluster, const struct layout_step *step)
{
    /* The meta group's whole log is applied, so this step of a split or merge is based on the
     * current state. */
    ASSERT(cluster_decides_here(cluster));
    ASSERT(step->kind != LAYOUT_BEGIN || cluster->members.attempt.groups == 0);
    ASSERT(step->kind != LAYOUT_COMMIT || cluster->members.attempt.groups != 0);
    static const char *const names[] = { "", "begun", "committed", "aborted" };
    struct buffer body = { 0 };
    members_layout_encode(step, &body);
    if (shard_propose_entry(cluster->shard, GROUP_META, ENTRY_META, buffer_slice(&body))) {
        log_event(cluster->log, step->kind == LAYOUT_ABORT ? LOG_WARN : LOG_DEBUG, "regrouping",
                  LOG_STR("step", names[step->kind]), LOG_U64("attempt", step->attempt.number),
                  LOG_U64("groups", step->attempt.groups));
    }
    buffer_free(&body);
}

struct node_set regrouping_holders(struct cluster *cluster)
{
    const struct placement *placement = &cluster_targets(cluster)->placement;
    struct node_set placed = { 0 };
    struct node_set holders = { 0 };
    for (uint32_t p = 0; p < placement->partitions; p++) {
        for (uint32_t r = 0; r < placement->replicas_count; r++) {
            node_set_add(&placed, placement->replicas[p][r]);
        }
    }
    for (uint32_t i = 0, at = 0; i < cluster->members.count; i++) {
        if (cluster->members.items[i].state == MEMBER_ACTIVE &&
            (node_set_has(&placed, at++) || placement->members_count < MEMBERS_SAFE)) {
            node_set_add(&holders, i);
        }
    }
    return holders;
}

static void note_waiting(struct cluster *cluster, const struct member *member, const char *reason)
{
    struct regrouping *regrouping = &cluster->regrouping;
    uint64_t now_ms = cluster->consensus->now_ms;
    if (regrouping->awaited != member->number) {
        regrouping->awaited = member->number;
        regrouping->complain_ms = now_ms + COMPLAIN_FIRST_MS;
    } else if (now_ms >= regrouping->complain_ms) {
        regrouping->complain_ms = now_ms + COMPLAIN_MS;
        log_event(cluster->log, LOG_WARN, "regrouping_waits", LOG_STR("node", member->id),
                  LOG_STR("reason", reason));
    }
}

/* Returns true if a split need not wait for the nodes' capacity checks.  A node that is too small
 * for its share is about to be assigned no data, after which no split may be needed. */
static bool sizes_are_judged(const struct cluster *cluster)
{
    const struct members *members = &cluster->members;
    uint32_t living = 0;
    bool has_small_node = false;
    if (members->is_forced) {
        return true;
    }
    for (uint32_t i = 0; i < members->count; i++) {
        const struct member *member = &members->items[i];
        const struct footprint_report *room = footprints_of(cluster->footprints, member);
        if (member->state != MEMBER_ACTIVE || liveness_of(cluster, member->number) != NODE_ALIVE) {
            continue;
        }
        if (room == NULL || !room->has_judged) {
            return false;
        }
        living++;
        has_small_node |= room->is_too_small;
    }
    return !has_small_node || living <= roster_fewest(members);
}

/* Returns true if a split or merge may begin: as far as this node can see, all replicas are alive
 * and able to take part, so clients would wait only briefly. */
static bool may_begin(struct cluster *cluster, uint32_t groups)
{
    const struct consensus *consensus = cluster->consensus;
    const struct replica *meta = consensus_replica(consensus, GROUP_META);
    struct node_set holders = regrouping_holders(cluster);
    NODE_SET_EACH (i, &holders) {
        const struct member *member = &cluster->members.items[i];
        if (liveness_of(cluster, member->number) != NODE_ALIVE) {
            note_waiting(cluster, member,
                         "it does not answer: bring it back, or CLUSTER FORGET it");
            return false;
        }
        if (disk_state_of(cluster, member->number) != DISK_OK) {
            note_waiting(cluster, member, "its disk is full or stalled");
            return false;
        }
        if (!members_are_many(&cluster->members) &&
            !is_close(cluster, meta, member->number, /* entries= */ 0)) {
            return false;
        }
    }
    cluster->regrouping.awaited = 0;
    uint32_t width = consensus->partitions / groups;
    for (uint32_t i = 0; i + 1 < consensus->count; i++) {
        const struct replica *replica = consensus->replicas[i];
        const struct raft_config *config = cluster_group_config(cluster, replica);
        const struct raft_config *first = cluster_group_config(
            cluster, consensus_replica(consensus, replica->first / width * width));
        if (config == NULL || first == NULL || replica->leader == 0 ||
            !raft_config_equal(config, first) || !is_as_placed(cluster, replica->group, config)) {
            return false;
        }
    }
    return groups < groups_now(cluster) || sizes_are_judged(cluster);
}

static void begin(struct cluster *cluster)
{
    const struct consensus *consensus = cluster->consensus;
    struct layout_step step = { .kind = LAYOUT_BEGIN,
                                .attempt = { .number = cluster->members.attempt.number },
                                .index = cluster->members.epoch };
    uint64_t ended = 0;
    for (uint32_t i = 0; i + 1 < consensus->count; i++) {
        const struct replica *replica = consensus->replicas[i];
        step.attempt.term = replica->term > step.attempt.term ? replica->term : step.attempt.term;
        ended = replica->end.attempt > ended ? replica->end.attempt : ended;
    }
    if (ended > step.attempt.number) {
        /* A group was frozen for a split or merge whose record the meta group lost in CLUSTER
         * RECOVER, so that attempt is aborted first. */
        propose(cluster, &(struct layout_step){ .kind = LAYOUT_ABORT, .attempt.number = ended });
        return;
    }
    step.attempt.number =
        (step.attempt.number > LAYOUT_FOUNDED ? step.attempt.number : LAYOUT_FOUNDED) + 1;
    step.attempt.groups = demand_groups(&cluster->demand);
    step.attempt.term = (step.attempt.term / LAYOUT_GAP + 2) * LAYOUT_GAP;
    if (step.attempt.groups != groups_now(cluster) && may_begin(cluster, step.attempt.groups)) {
        propose(cluster, &step);
    }
}

static void decide(struct cluster *cluster)
{
    struct regrouping *regrouping = &cluster->regrouping;
    const struct consensus *consensus = cluster->consensus;
    /* READY votes count only for the attempt that is under way. */
    ASSERT(cluster->members.attempt.groups != 0 &&
           regrouping->attempt == cluster->members.attempt.number);
    bool are_ready = true;
    struct node_set holders = regrouping_holders(cluster);
    NODE_SET_EACH (i, &holders) {
        are_ready &= node_set_has(&regrouping->ready, i);
    }
    uint64_t late_ms =
        regrouping->began_ms + ATTEMPT_MS + (uint64_t)ROUND_TRIPS * consensus->timing.slack_ms;
    if (!are_ready && consensus->now_ms < late_ms) {
        return;
    }
    /* The gap between the old and the new groups' log indexes is large enough, because a frozen old
     * group logs only one entry for each election. */
    struct layout_step step = { are_ready ? LAYOUT_COMMIT : LAYOUT_ABORT, cluster->members.attempt,
                                regrouping->index + 2 * (uint64_t)LAYOUT_GAP };
    uint32_t longer_ms = regrouping->pause_ms == 0 ? PAUSE_FIRST_MS : 2 * regrouping->pause_ms;
    regrouping->pause_ms = are_ready ? 0 : longer_ms < PAUSE_MAX_MS ? longer_ms : PAUSE_MAX_MS;
    regrouping->next_ms = consensus->now_ms + regrouping->pause_ms;
    propose(cluster, &step);
}

/* ── the periodic step ───────────────────────────────────────────────────────────────────────── */

static void attempt_enter(struct cluster *cluster)
{
    struct regrouping *regrouping = &cluster->regrouping;
    *regrouping = (struct regrouping){ .attempt = cluster->members.attempt.number,
                                       .state = REGROUPING_WATCHING,
                                       .began_ms = cluster->consensus->now_ms,
                                       .pause_ms = regrouping->pause_ms };
    struct node_set holders = regrouping_holders(cluster);
    const struct member *self = members_find(&cluster->members, cluster->consensus->options.node);
    if (self != NULL && node_set_has(&holders, (uint32_t)(self - cluster->members.items))) {
        regrouping_move(regrouping, REGROUPING_ENDING);
    }
}

void regrouping_step(struct cluster *cluster)
{
    struct regrouping *regrouping = &cluster->regrouping;
    const struct layout_attempt *attempt = &cluster->members.attempt;
    const struct consensus *consensus = cluster->consensus;
    bool is_level = consensus->layout.generation == cluster->members.layout.generation;
    if (LIKELY(attempt->groups == 0)) {
        if (consensus->now_ms >= regrouping->next_ms && is_level && !cluster->is_stopping &&
            cluster_decides_here(cluster)) {
            regrouping->next_ms = consensus->now_ms + LOOK_MS;
            begin(cluster);
        }
        return;
    }
    if (regrouping->attempt != attempt->number) {
        attempt_enter(cluster);
    }
    if (is_level) {
        end_groups(cluster);
    }
    if (is_level && regrouping->state != REGROUPING_WATCHING) {
        ready_step(cluster);
    }
    if (cluster_decides_here(cluster)) {
        decide(cluster);
    }
}

uint64_t regrouping_deadline_ms(const struct cluster *cluster)
{
    /* The event loop polls during a split or merge, because entries that are applied after one call
     * of regrouping_step are seen only by the next. */
    enum { AGAIN_MS = 1 };
    bool is_under_way = cluster->members.attempt.number > cluster->consensus->attempts_over;
    return is_under_way ? cluster->consensus->now_ms + AGAIN_MS : UINT64_MAX;
}
