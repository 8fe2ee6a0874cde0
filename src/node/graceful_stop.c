/*
 * graceful_stop.c — see graceful_stop.h.  Order: the stages that serve, the last stage.
 */
#include "node/graceful_stop.h"

#include "changes/backlog_file.h"
#include "control/leaders/leadership.h"
#include "io/io.h"
#include "io/log.h"
#include "network/server/reply_delivery_tracking.h"
#include "node/node.h"
#include "node/shutdown_client_redirect.h"
#include "replication/consensus.h"
#include "request/common/pop_delivery_tracking.h"
#include "request/common/redeliver_coverage.h"
#include "request/exec/block/block.h"
#include "request/front/connection_draining.h"
#include "request/route/pop_redelivery.h"

enum {
    NS_PER_MS = 1000000,
    /* A clean stop waits at most this long for clients to read their replies. */
    STOP_WAIT_MS = 10000,
    /* A clean stop waits only this long for clients that have no unanswered write. */
    STOP_READERS_MS = 1000,
    /* The interval at which a clean stop checks the connections. */
    STOP_LOOK_MS = 10,
    /* A stopping member keeps running until it has seen no write for this long. */
    STOP_QUIET_MS = 300,
    /* A stopping member keeps running for other members' writes for at most this long. */
    STOP_VOTING_MS = 2000,
    /* A stopping node serves queue workers for this long after the last grace period in which one
     * may claim a popped job, since they may be slow. */
    STOP_CLAIMS_MS = 300,
};

/* ── the stages that serve ───────────────────────────────────────────────────────────────────── */

static bool has_transactions(struct server *server)
{
    for (struct conn *conn = NULL; (conn = server_next_conn(server, conn)) != NULL;) {
        if (conn_state(conn)->transaction != NULL && !conn_is_gone(conn)) {
            return true;
        }
    }
    return false;
}

/* Returns true if another member is stopping too.  The majority may then be about to go, so a
 * request that starts much later would get no reply. */
static bool another_stops(const struct cluster *cluster)
{
    for (uint32_t i = 0; cluster->members.count > 1 && i < cluster->members.count; i++) {
        if (hellos_is_stopping(cluster, cluster->members.items[i].number)) {
            return true;
        }
    }
    return false;
}

/* Returns true if a queue worker is still sending requests for a job.  RQ sends a dozen for each
 * job and exits if one fails, whereas it survives a failed pop. */
static bool has_busy_workers(const struct node *node)
{
    for (struct conn *conn = NULL; (conn = server_next_conn(node->server, conn)) != NULL;) {
        const struct conn_info *info = conn_state(conn);
        if (conn_has_asked_receipts(conn) && info->waiter == NULL && !conn_is_gone(conn) &&
            (info->owed > 0 || node->shard.now_ms < info->active_ms + STOP_CLAIMS_MS)) {
            return true;
        }
    }
    return false;
}

static bool has_jobs(const struct node *node)
{
    return deliveries_are_under_way(&node->dispatch) ||
           (!another_stops(&node->cluster) && has_busy_workers(node));
}

static bool may_have_claims(const struct node *node)
{
    return node->dispatch.redelivery.has_claimers || coverage_has_patterns(node->config->redeliver);
}

static bool is_moving(enum stop_stage stage)
{
    return stage == STOP_MOVING || stage == STOP_MOVING_LATE;
}

static enum stop_stage stage_after(struct node *node, enum stop_stage stage)
{
    bool moves = node->cluster.members.count > 1 && client_redirect_is_wanted(node);
    bool is_late = may_have_claims(node) && !client_redirect_names_peers(node);
    if (stage < STOP_MOVING && moves && !is_late) {
        return STOP_MOVING;
    }
    if (stage < STOP_JOBS && has_jobs(node)) {
        return STOP_JOBS;
    }
    if (stage < STOP_MOVING_LATE && moves && is_late) {
        return STOP_MOVING_LATE;
    }
    if (stage < STOP_TRANSACTIONS && has_transactions(node->server)) {
        return STOP_TRANSACTIONS;
    }
    return STOP_ANSWERING;
}

static void stage_begin(struct node *node, enum stop_stage stage)
{
    struct stop *stop = &node->stop;
    ASSERT(stage > stop->stage);
    stop->stage = stage;
    stop->began_ns = io_clock_ns(node->io);
    stop->look_ns = stop->busy_ms = 0;
    if (stage == STOP_MOVING) {
        if (!may_have_claims(node)) {
            server_close_listeners(node->server);
        }
        return;
    }
    if (stage == STOP_JOBS) {
        conn_draining_set(&node->dispatch, DRAIN_HOLD_POPS);
    } else if (stage == STOP_MOVING_LATE) {
        conn_draining_set(&node->dispatch, DRAIN_HOLD_POPS);
        server_close_listeners(node->server);
    } else if (stage == STOP_TRANSACTIONS) {
        conn_draining_set(&node->dispatch, DRAIN_HOLD_POPS | DRAIN_HOLD_TRANSACTIONS);
        server_close_listeners(node->server);
    } else if (node->server != NULL) {
        /* A node that is still joining has no server yet. */
        server_stop_accepting(node->server);
    }
    block_stop(node->dispatch.block);
}

void node_stop(struct node *node)
{
    if (node->cluster.is_stopping) {
        return;
    }
    node->cluster.is_stopping = node->dispatch.redelivery.is_stopping = true;
    node->stop.wall_ms = io_wall_ms(node->io);
    bool serves = node->is_serving && node->loading == NULL;
    /* After CLUSTER MEET the process continues as a joining node, and has to stay empty, so it
     * serves no more requests. */
    bool meets = node->meet_seed[0] != '\0';
    if (serves && node->cluster.members.count > 1) {
        leadership_announce_stop(&node->cluster);
    }
    stage_begin(node, serves && !meets ? stage_after(node, STOP_NONE) : STOP_ANSWERING);
    log_event(node->log, LOG_INFO, "stopping");
    if (!meets) {
        node_tell(node, "STOPPING=1\nSTATUS=stopping");
    }
}

static bool awaits_claims(struct node *node, uint64_t waited_ms)
{
    if (has_jobs(node) || switchover_holds_all(&node->cluster.switchover)) {
        node->stop.busy_ms = waited_ms;
    }
    uint64_t more_ms = another_stops(&node->cluster) ? STOP_LOOK_MS : STOP_CLAIMS_MS;
    return waited_ms < node->stop.busy_ms + more_ms &&
           waited_ms < STOP_JOBS_MS_MAX + node->cluster.switchover.prolonged_ms;
}

static bool awaits_transactions(struct node *node, uint64_t waited_ms)
{
    uint64_t most_ms = another_stops(&node->cluster) ? STOP_QUIET_MS / 2 : STOP_TRANSACTIONS_MS_MAX;
    return waited_ms < most_ms && has_transactions(node->server);
}

void stop_step(struct node *node)
{
    struct stop *stop = &node->stop;
    uint64_t now_ns = io_clock_ns(node->io);
    if (stop->stage == STOP_ANSWERING || now_ns < stop->look_ns) {
        return;
    }
    uint64_t waited_ms = (now_ns - stop->began_ns) / NS_PER_MS;
    bool goes_on = is_moving(stop->stage)     ? client_redirect_step(node, waited_ms)
                   : stop->stage == STOP_JOBS ? awaits_claims(node, waited_ms)
                                              : awaits_transactions(node, waited_ms);
    if (!goes_on) {
        stage_begin(node, stage_after(node, stop->stage));
    }
    if (stop->stage == STOP_JOBS || stop->stage == STOP_TRANSACTIONS) {
        stop->look_ns = now_ns + (uint64_t)STOP_LOOK_MS * NS_PER_MS;
    }
}

/* ── the last stage ──────────────────────────────────────────────────────────────────────────── */

/* Returns true if this member should keep running for the others' writes.  If all members are
 * stopping, they need its disk to commit writes that it may not have heard of yet. */
static bool may_be_needed(struct node *node, uint64_t waited_ms)
{
    const struct consensus *consensus = node->shard.consensus;
    if (node->cluster.members.count < 2 || node->cluster.has_left || waited_ms >= STOP_VOTING_MS) {
        return false;
    }
    uint64_t logged = 0;
    bool has_uncommitted = false;
    for (uint32_t i = 0; i < consensus->count; i++) {
        const struct replica *replica = consensus->replicas[i];
        logged += replica->window_last;
        has_uncommitted |= replica->leader != 0 && replica->commit_index < replica->window_last;
    }
    if (has_uncommitted || logged != node->stop.logged || redeliver_has_records(&node->dispatch)) {
        node->stop.logged = logged;
        node->stop.busy_ms = waited_ms;
    }
    return waited_ms < node->stop.busy_ms + STOP_QUIET_MS + consensus->timing.slack_ms;
}

/* Connections are closed only after leadership is handed over, so that Sentinel clients hear of the
 * new master. */
static bool has_answered(struct node *node)
{
    bool may_save = node->shard.files != FILES_DISPLACED;
    if ((node->stop.waits_snapshot && node->snapshots.is_running && may_save) ||
        node->stop.stage == STOP_JOBS || node->stop.stage == STOP_TRANSACTIONS) {
        return false;
    }
    uint64_t now_ns = io_clock_ns(node->io);
    uint64_t waited_ms = (now_ns - node->stop.began_ns) / NS_PER_MS;
    bool is_free = node->cluster.role->may_stop(&node->cluster);
    if (is_moving(node->stop.stage)) {
        return false;
    }
    if ((is_free || node->stop.look_ns != 0) && now_ns >= node->stop.look_ns) {
        node->stop.look_ns = now_ns + (uint64_t)STOP_LOOK_MS * NS_PER_MS;
        server_close_all(node->server);
        server_flush(node->server);
    }
    if (waited_ms < STOP_WAIT_MS) {
        uint64_t readers_ms = STOP_READERS_MS + node->cluster.switchover.prolonged_ms;
        return !may_be_needed(node, waited_ms) && is_free && !server_has_gaps(node->server) &&
               !block_has_waiters(node->dispatch.block) && redeliver_may_stop(&node->dispatch) &&
               changes_may_stop(node->dispatch.changes) && node->dispatch.file_waiters == NULL &&
               node->dispatch.file_answers == NULL &&
               (waited_ms < readers_ms ? server_stats(node->server)->clients
                                       : server_unanswered_writers(node->server)) == 0;
    }
    uint32_t writers = server_unanswered_writers(node->server);
    if (writers > 0) {
        log_event(node->log, LOG_WARN, "stop_unanswered", LOG_U64("clients", writers));
    }
    return true;
}

/* The files come last, so that they are looked at after the last write. */
bool stop_is_complete(struct node *node)
{
    if (!node->lost_files.is_stopping && !has_answered(node)) {
        return false;
    }
    node->stop.look_ns = 0;
    return lost_files_let_stop(node);
}
