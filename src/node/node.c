/*
 * node.c — see node.h.  Order: the loop, housekeeping, the end.  How a node begins: node_start.c.
 * How it stops: graceful_stop.h.
 */
#include "node/node.h"

#include "answer/latency_trace.h"
#include "base/assert.h"
#include "base/compare.h"
#include "base/mem.h"
#include "base/timer_wakeup_coalescing.h"
#include "changes/backlog_file.h"
#include "changes/changes.h"
#include "chaos/faults.h"
#include "config/config_unix_socket.h"
#include "control/health/gossip.h"
#include "control/loop/lifecycle.h"
#include "control/loop/member_role.h"
#include "control/membership/database_count.h"
#include "control/membership/joiner.h"
#include "control/membership/login_survey.h"
#include "control/moves/rebalance.h"
#include "control/moves/removal.h"
#include "control/status/node_vitals.h"
#include "io/io.h"
#include "io/log.h"
#include "network/http/http.h"
#include "network/peer/peers.h"
#include "node/http_monitor.h"
#include "node/lost_log_write_detector.h"
#include "node/node_clock.h"
#include "node/node_disk_tier.h"
#include "node/node_loading.h"
#include "node/node_tls.h"
#include "node/spent_options.h"
#include "partition/recovery/recovery.h"
#include "partition/snapshot/snapshot_transfer.h"
#include "repair/anti_entropy/verify.h"
#include "replication/consensus.h"
#include "replication/leader_hints.h"
#include "request/exec/admin/admin.h"
#include "request/exec/block/block.h"
#include "request/exec/forward/forward.h"
#include "request/exec/forward/poison_requests.h"
#include "request/front/search_index_sync.h"
#include "request/route/pop_redelivery.h"
#include "search/local_indexes.h"
#include "services/acl/acl.h"
#include "services/acl/command_names.h"
#include "services/admin/admin.h"
#include "services/push/push.h"
#include "services/script/engine.h"

#include <errno.h>
#include <stdio.h>

enum {
    NS_PER_MS = 1000000,
    NS_PER_S = 1000000000,
    LINGER_MAX = 8,           /* iterations that the log's write waits for more */
    LINGER_BYTES = 256 << 10, /* so much is worth a write at once */
    EVENTS_MAX = 1024,        /* taken in one iteration, so that the disk is served in between */
};

static uint32_t handle_events(struct node *node);
static bool must_linger(struct node *node, uint32_t events);
static uint64_t next_deadline_ns(const struct node *node);
static void evict(struct node *node, uint64_t now_ns);
static void expire(struct node *node);
static bool may_expire(const struct node *node);
static bool may_snapshot(const struct node *node);
static bool may_evict(const struct node *node);
static void housekeeping(struct node *node, uint64_t now_ns);

/* ── the loop ────────────────────────────────────────────────────────────────────────────────── */

/* A failed sync may have lost what was written before it, as a power loss does, though the machine
 * has not been away: the meta file says so if it still can. */
static void forget_boot(struct node *node)
{
    if (node->cluster.data_dir == NULL || !aof_sync_has_failed(node->shard.aof)) {
        return;
    }
    memset(node->cluster.meta.machine_boot, 0, sizeof(node->cluster.meta.machine_boot));
    int written = data_dir_write(node->cluster.data_dir, &node->cluster.meta);
    if (written < 0) {
        log_event(node->log, LOG_ERROR, "meta_write_failed", LOG_SELDOM,
                  LOG_ERRNO("error", written));
    }
}

/* No member yet: nothing but the joiner runs. */
static int run_newcomer(struct node *node)
{
    struct io_event event;
    while (io_next(node->io, &event)) {
        if (event.kind != IO_EVENT_WAKE && monitor_owns(node, &event)) {
            monitor_on_event(node, &event);
        } else {
            joiner_on_io_event(&node->cluster, &event);
        }
    }
    if (node->http != NULL) {
        http_tick(node->http, io_clock_ns(node->io));
    }
    int status = joiner_run_once(&node->cluster);
    const struct join_welcome *welcome = joiner_welcome(node->cluster.joiner);
    if (status == 1 && welcome != NULL) {
        status = node_joined(node, welcome) < 0 ? -EINVAL : 1;
    }
    return node->cluster.has_given_way ? -EEXIST : status;
}

static void follow_members(struct node *node)
{
    if (UNLIKELY(node->cluster.members.epoch != node->users_epoch)) {
        host_users_follow(node);
    }
    if (UNLIKELY(node->cluster.members.epoch != node->settings_epoch)) {
        node->settings_epoch = node->cluster.members.epoch;
        aof_set_off_loop(node->shard.aof, node->cluster.members.count > 1);
        host_notify_follow(node);
        host_patterns_follow(node);
    }
    if (UNLIKELY(database_count(&node->cluster) != node->shard.keyspace.databases)) {
        host_databases_follow(node);
    }
}

static void send_to_clients(struct node *node)
{
    admin_answer_waiting(&node->dispatch);
    sentinel_step(node);
    push_flush(node->dispatch.push);
    host_notify_report(node);
    if (UNLIKELY(node->cluster.is_stopping)) {
        stop_step(node);
    }
    server_flush(node->server);
}

static void await_events(struct node *node, bool is_lingering)
{
    if (is_lingering) {
        io_wait(node->io, 0);
        return;
    }
    uint64_t deadline_ns = next_deadline_ns(node);
    standstill_allow(&node->front.standstill, deadline_ns);
    io_wait(node->io, deadline_ns);
}

static void files_step(struct node *node, uint64_t now_ns)
{
    lost_files_step(node);
    scrub_step(&node->scrub, now_ns);
    if (may_snapshot(node)) {
        snapshots_step(&node->snapshots);
    }
}

static bool holds_log(const struct node *node)
{
    return meta_file_holds_log(&node->cluster.meta_file) || lost_files_hold_log(node);
}

int node_run_once(struct node *node)
{
    struct shard *shard = &node->shard;
    if (UNLIKELY(node->is_joining)) {
        return run_newcomer(node);
    }
    if (UNLIKELY(node->loading != NULL)) {
        return node_load_run_once(node);
    }
    shard->time.tolerance_ms = node->config->clock_tolerance_ms;
    shard_tick(shard);
    standstill_look(&node->dispatch, shard->now_sampled_ns);
    users_legacy_step(node);
    login_files_step(node);
    uint32_t events = handle_events(node);
    shard_apply_durable(shard);
    member_step(&node->cluster);
    if (UNLIKELY(node->cluster.has_left)) {
        node_stop(node);
    }
    index_sync_step(node->front.index_sync);
    front_resume(&node->dispatch);
    struct conn *conn = NULL;
    while ((conn = server_next_resumable(node->server)) != NULL) {
        front_read(&node->dispatch, conn);
    }
    uint64_t now_ns = io_clock_ns(node->io);
    standstill_look(&node->dispatch, now_ns);
    if (now_ns >= node->next_tick_ns) {
        housekeeping(node, now_ns);
    }
    expire(node);
    changes_step(node->dispatch.changes, node->stop.stage == STOP_ANSWERING);
    relief_step(&node->relief);
    defrag_step(&node->defrag);
    if (UNLIKELY(shard->tier != NULL) && node_tier_step(node)) {
        server_wake_all(node->server);
    }
    evict(node, now_ns); /* after the tier has counted what the last evictions have freed */
    files_step(node, now_ns);
    verify_step(node->cluster.verify);
    node->cluster.role->flush(&node->cluster);
    bool is_held = holds_log(node);
    bool is_lingering = !is_held && must_linger(node, events);
    if (!is_held && !is_lingering) {
        aof_note_held(shard->aof, node->meter.held_ns);
        aof_flush(shard->aof, now_ns);
    }
    shard_apply_durable(shard); /* written on the spot, or in memory only: durable at once */
    member_send(&node->cluster, now_ns);
    follow_members(node);
    send_to_clients(node);
    trace_sent(shard->answers.tracer, shard->now_ms);
    if (aof_failure(shard->aof) != 0) {
        log_event(node->log, LOG_ERROR, "log_failed", LOG_STR("what", aof_failure_what(shard->aof)),
                  LOG_ERRNO("error", aof_failure(shard->aof)));
        forget_boot(node);
        return aof_failure(shard->aof);
    }
    if (UNLIKELY(node->cluster.has_given_way || node->cluster.begins_again)) {
        (void)snprintf(node->meet_seed, sizeof(node->meet_seed), "%s", node->cluster.anew_seed);
        return node->cluster.has_given_way ? -EEXIST : 0;
    }
    if (node->cluster.is_stopping && stop_is_complete(node)) {
        gossip_leave(&node->cluster);
        return 0;
    }
    await_events(node, is_lingering);
    return 1;
}

/* A member's log is written when nothing more comes in right now: what has arrived meanwhile goes
 * to the disk with the same sync.  The messages of this iteration leave all the same.  A timer
 * instead would cost a wake-up each time, and so would followers that sync later than others.  A
 * sched_yield would cost each write the time slice of a busy neighbour.  Polling once more before
 * reads and forwarded requests leave gains nothing. */
static bool must_linger(struct node *node, uint32_t events)
{
    size_t ready = aof_ready_bytes(node->shard.aof);
    bool is_first = node->lingered == 0;
    bool lingers = node->cluster.members.count > 1 && ready > 0 && ready < LINGER_BYTES &&
                   node->lingered < LINGER_MAX && (is_first || events > 0);
    node->lingered = lingers ? node->lingered + 1 : 0;
    return lingers;
}

/* Returns how many there were. */
static uint32_t handle_events(struct node *node)
{
    struct io_event event;
    uint32_t count = 0;
    while (count < EVENTS_MAX && io_next(node->io, &event)) {
        count++;
        if (UNLIKELY(event.kind == IO_EVENT_FILE) &&
            (scrub_take_event(&node->scrub, &event) ||
             file_watch_take_event(&node->lost_files.watch, &event) ||
             free_space_take_event(&node->free_space, &event) ||
             meta_file_take_event(&node->cluster, &event))) {
            continue;
        }
        if (event.owner == node->shard.aof) {
            aof_note_held(node->shard.aof, node->meter.held_ns);
            aof_on_event(node->shard.aof, &event);
            shard_apply_durable(&node->shard);
        } else if (UNLIKELY(event.kind == IO_EVENT_FILE) &&
                   file_job_take_event(&node->file_job, &event)) {
            file_job_pass_on(node);
        } else if (event.kind == IO_EVENT_FILE && event.owner == &node->relief) {
            relief_on_event(&node->relief);
        } else if (event.kind == IO_EVENT_FILE && event.owner == &node->tier.files) {
            cold_files_on_event(&node->tier.files, &event);
        } else if (event.kind != IO_EVENT_WAKE && event.owner == node->snapshots.writer) {
            snapshot_writer_on_event(node->snapshots.writer, &event);
        } else if (event.kind != IO_EVENT_WAKE && node->cluster.peers != NULL &&
                   peers_owns(node->cluster.peers, &event)) {
            front_run_reads(&node->dispatch); /* it may bring a long script */
            peers_on_event(node->cluster.peers, &event);
            member_on_peer_events(&node->cluster);
        } else if (event.kind != IO_EVENT_WAKE && node->cluster.gossip != NULL &&
                   gossip_owns(node->cluster.gossip, &event)) {
            gossip_on_event(&node->cluster, &event);
        } else if (event.kind == IO_EVENT_FILE && node->cluster.transfers != NULL &&
                   snapshot_transfers_owns(node->cluster.transfers, &event)) {
            snapshot_transfers_on_event(node->cluster.transfers, &event);
        } else if (removal_owns(node->cluster.removal, &event)) {
            removal_on_event(&node->cluster, &event);
        } else if (forks_take_event(&node->cluster, &event)) {
            continue;
        } else if (event.kind != IO_EVENT_WAKE && server_owns(node->server, &event)) {
            front_on_event(&node->dispatch, &event);
        } else if (event.kind != IO_EVENT_WAKE && monitor_owns(node, &event)) {
            monitor_on_event(node, &event);
        }
    }
    front_run_reads(&node->dispatch);
    if (UNLIKELY(node->shard.tier != NULL) && tier_take_reads(&node->tier)) {
        front_on_cold_reads(&node->dispatch);
    }
    return count;
}

static uint64_t next_deadline_ns(const struct node *node)
{
    bool has_work = server_has_work(node->server) ||
                    (may_expire(node) && expiry_has_work(&node->expiry, &node->shard)) ||
                    relief_has_work(&node->relief) || tier_has_work(node->shard.tier) ||
                    (may_snapshot(node) && snapshots_has_work(&node->snapshots)) ||
                    verify_has_work(node->cluster.verify) ||
                    file_watch_has_work(&node->lost_files.watch) ||
                    indexes_have_work(node->shard.keyspace.indexes);
    if (has_work) {
        return 0;
    }
    uint64_t deadline_ns = node->next_tick_ns;
    if (!holds_log(node)) {
        deadline_ns = min_u64(deadline_ns, aof_deadline_ns(node->shard.aof));
    }
    deadline_ns = min_u64(deadline_ns, member_deadline_ns(&node->cluster));
    deadline_ns = min_u64(deadline_ns, node->stop.look_ns != 0 ? node->stop.look_ns : UINT64_MAX);
    deadline_ns = min_u64(deadline_ns, defrag_deadline_ns(&node->defrag));
    deadline_ns = min_u64(deadline_ns, scrub_deadline_ns(&node->scrub));
    if (may_evict(node)) {
        deadline_ns = min_u64(deadline_ns, evict_deadline_ns(&node->evict));
    }
    uint64_t resume_ms =
        min_u64(front_deadline_ms(&node->dispatch), changes_deadline_ms(node->dispatch.changes));
    if (resume_ms != UINT64_MAX) {
        uint64_t now_ms = node->shard.timer_ms;
        uint64_t left_ms = resume_ms > now_ms ? resume_ms - now_ms : 0;
        deadline_ns = min_u64(deadline_ns, node->shard.now_sampled_ns + left_ms * NS_PER_MS);
    }
    return deadline_ns;
}

uint16_t node_port(const struct node *node)
{
    return node->server != NULL ? server_port(node->server) : 0;
}

uint16_t node_slot_port(const struct node *node)
{
    return node->server != NULL ? server_slot_port(node->server) : 0;
}

/* ── housekeeping ────────────────────────────────────────────────────────────────────────────── */

static void sample_rates(struct node *node, uint64_t now_ns)
{
    struct node_rates *rates = &node->rates;
    uint64_t passed_ns = now_ns - rates->sampled_ns;
    if (passed_ns < 1000000000u) {
        return;
    }
    const struct server_stats *stats = server_stats(node->server);
    uint64_t commands = node->dispatch.commands_processed;
    uint64_t expired = keyspace_stats(&node->shard.keyspace).expired;
    uint64_t passed_ms = passed_ns / NS_PER_MS;
    rates->commands_per_second = (commands - rates->commands) * 1000 / passed_ms;
    rates->bytes_in_per_second = (stats->bytes_in - rates->bytes_in) * 1000 / passed_ms;
    rates->bytes_out_per_second = (stats->bytes_out - rates->bytes_out) * 1000 / passed_ms;
    rates->expired_per_second_x100 = (expired - rates->expired) * 100000 / passed_ms;
    rates->commands = commands;
    rates->bytes_in = stats->bytes_in;
    rates->bytes_out = stats->bytes_out;
    rates->expired = expired;
    rates->sampled_ns = now_ns;
}

/* What waits to be freed does not count against maxmemory.  So that it does not pile up, as much of
 * it is freed as is newly allocated. */
static void free_in_step(struct node *node)
{
    const struct budget *budget = &node->evict.budget;
    uint64_t bytes = budget->held.memory_bytes;
    if (bytes > node->keys_bytes &&
        (budget->is_tiered || budget->overhead + bytes > budget->limit)) {
        relief_free(&node->relief, bytes - node->keys_bytes);
    }
    node->keys_bytes = bytes;
}

/* Other members write to it also while it pauses its clients.  A member that still waits for the
 * others' clocks has not heard their policies either. */
static bool may_evict(const struct node *node)
{
    return node->evict.is_on && !shard_is_unsure_of_time(&node->shard) &&
           (node->cluster.members.count > 1 ? dispatch_lets_evict
                                            : dispatch_lets_log)(&node->dispatch);
}

/* Lets keys go if this is a cache.  It is one without a limit, too: other members may have one. */
static void evict(struct node *node, uint64_t now_ns)
{
    if (UNLIKELY(eviction_policy_follow(node))) {
        node_sample_memory(node); /* the other leaders begin when this one does */
    }
    if (UNLIKELY(container_wants_sample(&node->container))) {
        node_sample_memory(node);
    }
    if (may_evict(node)) {
        evict_step(&node->evict, now_ns, /* is_paused= */ node->dispatch.pause_until_ms != 0);
    }
    if (node->evict.budget.limit != 0) {
        budget_update(&node->evict.budget);
        free_in_step(node);
    }
}

/* A cache is full only when nothing gives way: a little above its limit it goes on. */
static uint8_t memory_percent(struct node *node)
{
    const struct budget *budget = &node->evict.budget;
    uint8_t percent = leader_hints_percent(budget_used(budget), budget_any_limit(budget));
    if (node->config->maxmemory == 0 && !budget->is_tiered && percent < MEMORY_AT_LIMIT) {
        return 0; /* a limit that no option has set is news to others only when it is reached */
    }
    return percent > MEMORY_AT_LIMIT && !evict_is_full(&node->evict) ? MEMORY_AT_LIMIT : percent;
}

void node_sample_memory(struct node *node)
{
    mem_stats_refresh();
    node->memory_used = mem_allocated_bytes();
    node->has_usage = false;
    if (node->memory_used > node->memory_peak) {
        node->memory_peak = node->memory_used;
    }
    eviction_policy_count(node);
    (void)eviction_policy_follow(node);
    node_tier_sample(node);
    container_sample_budget(node);
    promises_sample(&node->shard);
    container_sample(node);
    node->defrag.is_allowed = node->config->activedefrag;
    defrag_look(&node->defrag, node->memory_used, mem_active_bytes());
    node->memory_percent = memory_percent(node);
    if (node->cluster.hints != NULL) {
        leader_hints_set_memory(node->cluster.hints, node->memory_percent);
    }
}

static void note_disk_full(struct node *node)
{
    bool is_full = aof_is_full(node->shard.aof);
    snapshots_tick(&node->snapshots);
    if (is_full != node->was_full) {
        node->was_full = is_full;
        log_event(node->log, is_full ? LOG_ERROR : LOG_INFO,
                  is_full ? "disk_full" : "disk_has_room",
                  LOG_STR("writes", is_full ? "refused, but for deletions" : "accepted"));
    }
}

/* A log that somebody reads later has to say what was made up. */
static void note_faults(struct node *node)
{
    const struct faults *faults = node->host.faults;
    if (LIKELY(faults == NULL)) {
        return;
    }
    if (faults->corrupted != node->corrupted_seen) {
        node->corrupted_seen = faults->corrupted;
        log_event(node->log, LOG_WARN, "keys_corrupted_on_purpose",
                  LOG_U64("so_far", faults->corrupted));
    }
    if (faults->changes == node->faults_seen) {
        return;
    }
    struct buffer text = { 0 };
    node->faults_seen = faults->changes;
    admin_faults_text(&node->host, &text);
    log_event(node->log, text.size > 0 ? LOG_WARN : LOG_INFO,
              text.size > 0 ? "faults" : "no_faults", LOG_SLICE("on_purpose", buffer_slice(&text)));
    buffer_free(&text);
}

/* The meta file names the newest segment, so that a missing last file is noticed at start. */
static void note_segment(struct node *node)
{
    uint64_t segment = aof_stats(node->shard.aof).segment_number;
    if (node->cluster.data_dir == NULL || segment == 0) {
        return; /* 0: it had no room for one yet */
    }
    if (segment != node->cluster.meta.aof_segment) {
        node->cluster.meta.aof_segment = segment;
        meta_file_write_soon(&node->cluster);
    }
}

static void tend_files(struct node *node)
{
    if (UNLIKELY(node->scrub.mend.wants_meta)) {
        node->scrub.mend.wants_meta = false;
        meta_file_write_soon(&node->cluster);
    }
    note_segment(node);
    meta_file_tick(&node->cluster);
    scrub_tick(&node->scrub);
}

static bool may_expire(const struct node *node)
{
    return node->is_expiry_active && !node->cluster.is_stopping &&
           !shard_is_unsure_of_time(&node->shard) && dispatch_lets_log(&node->dispatch);
}

/* A round deletes files that a copy needs (control/moves/diverged_log_handling.h). */
static bool may_snapshot(const struct node *node)
{
    return node->cluster.forks.copy == NULL;
}

static void expire(struct node *node)
{
    if (may_expire(node)) {
        expiry_step(&node->expiry, &node->shard);
    }
}

static void housekeeping(struct node *node, uint64_t now_ns)
{
    struct shard *shard = &node->shard;
    expiry_look(&node->expiry, shard);
    relief_look(&node->relief);
    node->next_tick_ns = grid_next(now_ns, NS_PER_S / node->config->hz);
    node_clock_tick(node);
    meter_tick(&node->meter, now_ns / NS_PER_MS, shard->now_ms);
    server_tick(node->server, shard->now_ms);
    if (node->http != NULL) {
        http_tick(node->http, now_ns);
    }
    sample_rates(node, now_ns);
    trace_tick(shard->answers.tracer, now_ns);
    node_sample_memory(node);
    vitals_step(node->cluster.vitals, shard, node->server);
    demand_step(&node->cluster.demand, node->container.machine_bytes);
    audit_tick(&node->audit, shard->timer_ms);
    note_disk_full(node);
    free_space_tick(&node->free_space, node->io, now_ns);
    node->cluster.disk.free_bytes = free_space_bytes(&node->free_space);
    node_tls_tick(node, now_ns);
    note_faults(node);
    upgrade_step(&node->cluster);
    spent_options_tick(node);
    if (UNLIKELY(node->front.is_loading) &&
        io_clock_ns(node->io) / 1000000 >= node->admission_due_ms) {
        node_say_ready(node);
    }
    follow_members(node); /* A change that came late has to count as such. */
    readiness_step(&node->cluster);
    host_users_tick(node);
    node_tell_readiness(node);
    sentinel_tick(node);
    tend_files(node);
    file_watch_tick(&node->lost_files.watch, now_ns);
}

/* ── the service manager ─────────────────────────────────────────────────────────────────────── */

/* "READY=1", "STATUS=..." */
void node_tell(struct node *node, const char *state)
{
    int status = io_notify(node->io, state);
    node->is_supervised = status != 0;
    if (status < 0) {
        log_event(node->log, LOG_WARN, "notify_failed", LOG_SELDOM, LOG_STR("state", state),
                  LOG_ERRNO("error", status));
    }
}

/* `systemctl start` returns with READY=1, and a rolling restart then stops the next node.  But a
 * node that waits for others has to let it return, or they might never be started. */
void node_tell_readiness(struct node *node)
{
    if (!node->is_supervised || node->cluster.is_stopping) {
        return;
    }
    char reason[READINESS_REASON_BYTES];
    bool is_ready = readiness_check(&node->cluster, reason);
    bool has_started = !node->has_told_ready && (is_ready || readiness_is_blocked(&node->cluster));
    if (!has_started && strcmp(reason, node->told_reason) == 0) {
        return;
    }
    char state[READINESS_REASON_BYTES + 32];
    const char *head = has_started ? "READY=1\n" : "";
    if (is_ready) {
        char place[24] = "its Unix socket";
        if (!config_needs_unix_socket(node->config)) {
            (void)snprintf(place, sizeof(place), "port %u", node_port(node));
        }
        (void)snprintf(state, sizeof(state), "%sSTATUS=serving on %s%s", head, place,
                       node->cluster.meta.is_clustered ? ", member of a cluster" : "");
    } else {
        (void)snprintf(state, sizeof(state), "%sSTATUS=not ready: %s", head, reason);
    }
    node->has_told_ready |= has_started;
    (void)snprintf(node->told_reason, sizeof(node->told_reason), "%s", reason);
    node_tell(node, state);
}

/* ── the end ─────────────────────────────────────────────────────────────────────────────────── */

bool node_name_crash(struct node *node)
{
    if (node->shard.current.asker == NULL) {
        return false;
    }
    io_standby_take_back(&node->shard.standby);
    return poison_name_current(&node->dispatch);
}

/* Waits until these modules have no file operation under way: their memory must outlive it. */
static void drain_files(struct node *node)
{
    struct snapshot_writer *writer = node->snapshots.writer;
    while ((writer != NULL && snapshot_writer_is_busy(writer)) || relief_is_busy(&node->relief) ||
           scrub_is_busy(&node->scrub) || forks_is_busy(&node->cluster.forks) ||
           file_watch_is_busy(&node->lost_files.watch) || node->tier.files.busy > 0 ||
           node->free_space.is_measuring || data_dir_is_busy(node->cluster.data_dir) ||
           node->file_job.state == FILE_JOB_RUNNING) {
        io_wait(node->io, io_clock_ns(node->io) + NS_PER_S);
        struct io_event event;
        while (io_next(node->io, &event)) {
            if (scrub_take_event(&node->scrub, &event) ||
                file_watch_take_event(&node->lost_files.watch, &event) ||
                free_space_take_event(&node->free_space, &event) ||
                meta_file_take_event(&node->cluster, &event) ||
                forks_take_event(&node->cluster, &event)) {
                continue;
            }
            if (file_job_take_event(&node->file_job, &event)) {
                (void)file_job_end(&node->file_job, NULL);
            } else if (removal_owns(node->cluster.removal, &event)) {
                removal_on_event(&node->cluster, &event);
            } else if (event.kind == IO_EVENT_FILE && event.owner == &node->relief) {
                relief_on_event(&node->relief);
            } else if (event.kind == IO_EVENT_FILE && event.owner == &node->tier.files) {
                cold_files_on_event(&node->tier.files, &event);
            } else if (event.kind == IO_EVENT_FILE && event.owner == writer) {
                snapshot_writer_on_event(writer, &event);
            } else if (event.kind == IO_EVENT_FILE && event.owner == node->shard.aof) {
                aof_on_event(node->shard.aof, &event);
            } else if (event.kind == IO_EVENT_FILE && node->cluster.transfers != NULL &&
                       snapshot_transfers_owns(node->cluster.transfers, &event)) {
                snapshot_transfers_on_event(node->cluster.transfers, &event);
            }
        }
    }
}

/* Returns whether the stop is clean. */
static bool close_log(struct node *node)
{
    struct cluster *cluster = &node->cluster;
    bool was_failed = aof_failure(node->shard.aof) != 0;
    uint64_t segment = aof_stats(node->shard.aof).segment_number;
    cluster->meta.aof_segment = segment != 0 ? segment : cluster->meta.aof_segment;
    return aof_close(node->shard.aof) == 0 && !was_failed && cluster->is_stopping &&
           !node->lost_files.has_failed && recovery_is_settled(cluster->consensus);
}

void node_deinit(struct node *node)
{
    tier_stop(&node->tier);
    if (node->is_serving || data_dir_is_busy(node->cluster.data_dir)) {
        drain_files(node); /* first: who waits after it drops their events */
    }
    forks_deinit(&node->cluster.forks);
    removal_free(&node->cluster);
    verify_free(node->cluster.verify);
    if (node->is_serving) {
        file_watch_deinit(&node->lost_files.watch);
        scrub_deinit(&node->scrub);
        snapshots_deinit(&node->snapshots);
    }
    front_deinit(&node->dispatch);
    snapshot_transfers_free(
        node->cluster.transfers); /* before the log: it waits for files of its own */
    if (node->shard.aof != NULL && aof_failure(node->shard.aof) == 0) {
        consensus_hint_all(node->cluster.consensus);
    }
    if (node->server != NULL) {
        server_options(node->server)->on_activity = NULL; /* The meter ends before the server. */
        server_end_gaps(node->server);
    }
    bool is_clean = node->has_shard && node->shard.aof != NULL && close_log(node);
    if (is_clean && node->is_serving && node->cluster.data_dir != NULL && !node->cluster.has_left) {
        changes_save(node->dispatch.changes, &node->cluster.meta);
    }
    changes_free(node->dispatch.changes);
    if (node->has_shard) {
        node->cluster.role->end(&node->cluster);
        index_sync_free(node->front.index_sync);
        push_free(node->dispatch.push);
        script_engine_free(node->shard.keyspace.scripts);
        tier_deinit(&node->tier);
        shard_deinit(&node->shard);
        meter_deinit(&node->meter);
    }
    block_free(node->dispatch.block);
    redeliver_free(&node->dispatch);
    cluster_close_board(&node->cluster);
    targets_deinit(&node->cluster.targets);
    cluster_close_port(&node->cluster);
    http_free(node->http);
    monitor_survey_free(node->survey);
    if (node->server != NULL) {
        server_free(node->server);
    }
    audit_tick(&node->audit, UINT64_MAX);
    acl_free(node->acl);
    command_names_free(node->command_names);
    buffer_free(&node->users_followed);
    buffer_free(&node->own_users.text);
    login_files_free(&node->login_files);
    login_survey_free(node->cluster.login_survey);
    buffer_free(&node->cluster.users);
    buffer_free(&node->cluster.login_reading);
    if (node->cluster.data_dir != NULL) {
        if (is_clean) {
            node->cluster.meta.clean = true;
            cluster_keep_promises(&node->cluster);
            is_clean = data_dir_write(node->cluster.data_dir, &node->cluster.meta) == 0;
        }
        log_note_close(node, is_clean);
        data_dir_close(node->cluster.data_dir);
    }
    if (node->is_serving) {
        log_event(node->log, LOG_INFO, "stopped", LOG_BOOL("clean", is_clean));
    }
}
