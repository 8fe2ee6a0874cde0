/*
 * coordinator.c — see coordinator.h.  Order: links, the step, the log.
 *
 * Times are raft's (consensus->now_ms).
 */
#include "control/loop/coordinator.h"

#include "base/mem.h"
#include "base/timer_wakeup_coalescing.h"
#include "config/config.h"
#include "control/cluster.h"
#include "control/health/gossip.h"
#include "control/health/leaderless_groups.h"
#include "control/health/member_reports.h"
#include "control/health/replica_alerts.h"
#include "control/leaders/leadership.h"
#include "control/leaders/quorum_latency.h"
#include "control/membership/roster_step.h"
#include "control/moves/rebalance.h"
#include "control/moves/removal.h"
#include "control/status/capacity_check.h"
#include "io/log.h"
#include "network/peer/peers.h"
#include "partition/recovery/recovery.h"
#include "replication/consensus.h"
#include "replication/leader_hints.h"
#include "replication/replica.h"
#include "replication/wait_replicas.h"
#include "request/common/dispatch.h"

enum {
    STEP_MS = 250,
    FORMING_MS = 5000,        /* members that have stayed the same so long are all that come */
    FORMING_SAFE_MS = 600000, /* the same where the third one is missing */
};

static_assert((int)MEMBERS_GONE_MAX <= (int)PEER_REMOVED_MAX, "all are told");

struct coordinator {
    /* No replica is suspect, and the meta file has been told. */
    bool is_settled;
    /* The log has last named this number of partitions that the node leads. */
    uint32_t leading;
    /* The true number has been `leading_seen` since `leading_since_ms`. */
    uint32_t leading_seen;
    uint64_t leading_since_ms;

    struct {
        uint32_t factor, members;
        /* The number of members last changed at this time. */
        uint64_t since_ms;
        bool is_told;
    } shortage;
};

static void note_leading(struct cluster *cluster);
static void note_shortage(struct cluster *cluster);

struct coordinator *coordinator_new(bool is_settled)
{
    struct coordinator *coordinator = mem_zalloc(sizeof(*coordinator));
    coordinator->is_settled = is_settled;
    return coordinator;
}

void coordinator_free(struct coordinator *coordinator)
{
    mem_free(coordinator);
}

/* ── links ───────────────────────────────────────────────────────────────────────────────────── */

void coordinator_dial(struct cluster *cluster)
{
    struct peer_member list[MEMBERS_MAX];
    if (cluster->meta.is_outside) {
        peers_set_members(cluster->peers, NULL, 0); /* it has to ask first (joiner.h) */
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

void coordinator_members_changed(struct cluster *cluster)
{
    cluster->members_seen = cluster->members.epoch;
    cluster_say_hello(cluster);
    cluster_leave_check(cluster);
    coordinator_dial(cluster);
    cluster_hurry(cluster);
    log_event(cluster->log, LOG_INFO, "members_changed", LOG_U64("epoch", cluster->members.epoch),
              LOG_U64("members", cluster->members.count));
}

/* ── the step ────────────────────────────────────────────────────────────────────────────────── */

/* The node tells the others the epoch of a list that is on its disk. */
static uint64_t epoch_to_tell(struct cluster *cluster, bool are_many)
{
    struct list_mark written = cluster->meta_file.written;
    if (!are_many) {
        return written.epoch;
    }
    return reports_epoch(cluster, written.index == cluster->members.index ? written.epoch : 0);
}

/* A node whose suspect replicas have become whole says so to its next start. */
static void settle(struct cluster *cluster)
{
    struct coordinator *coordinator = cluster->coordinator;
    if (!coordinator->is_settled && recovery_is_settled(cluster->consensus)) {
        coordinator->is_settled = true;
        meta_file_write_soon(cluster);
        log_event(cluster->log, LOG_INFO, "replicas_whole");
    }
}

void coordinator_step(struct cluster *cluster)
{
    const struct consensus *consensus = cluster->consensus;
    meta_file_follow(cluster);
    wait_replicas_step(cluster->acks);
    bool are_many = members_are_many(&cluster->members);
    leader_hints_step(cluster->hints, epoch_to_tell(cluster, are_many));
    removal_step(cluster);
    forks_step(cluster);
    if (LIKELY(consensus->now_ms < cluster->tick_ms)) {
        return;
    }
    uint64_t late_ms = cluster->tick_ms != 0 ? consensus->now_ms - cluster->tick_ms : 0;
    cluster->tick_ms = grid_next(consensus->now_ms, STEP_MS);
    hellos_follow(cluster);
    note_leading(cluster);
    settle(cluster);
    if (cluster->is_stopping) {
        return;
    }
    note_shortage(cluster);
    timing_measure(cluster->consensus);
    distances_step(cluster->distances, late_ms);
    disk_watch_step(cluster, late_ms);
    trouble_step(cluster->trouble);
    leaderless_step(cluster);
    seek_step(cluster);
    cluster_key_step(cluster);
    intake_step(cluster, rebalance_leads_moves(cluster));
    rebalance_step(cluster);
    leadership_step(cluster);
    if (hellos_take_moved(cluster->hellos) || !are_many) {
        coordinator_dial(cluster); /* where they are: it may take their votes to change the list */
    }
    roster_step(cluster);
    forks_look(cluster);
    removal_ask(cluster);
}

/* A step can wait for the next wake-up, unless its delay would be taken for that of a busy loop. */
uint64_t coordinator_deadline_ms(const struct cluster *cluster)
{
    return distances_matter(cluster->distances) ? cluster->tick_ms : UINT64_MAX;
}

/* ── the log ─────────────────────────────────────────────────────────────────────────────────── */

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
