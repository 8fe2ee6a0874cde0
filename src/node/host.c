/*
 * host.c — the node as admin commands see it (services/host/host.h).
 */
#include "answer/latency_trace.h"
#include "base/mem.h"
#include "base/text.h"
#include "base/version.h"
#include "changes/changes.h"
#include "changes/changes_command_reply.h"
#include "changes/psync/psync.h"
#include "chaos/faults.h"
#include "control/loop/lifecycle.h"
#include "io/io.h"
#include "io/io_chaos.h"
#include "io/linux/io_usage.h"
#include "io/log.h"
#include "io/threads/io_threads.h"
#include "node/node.h"
#include "node/node_disk_tier.h"
#include "node/node_loading.h"
#include "node/node_tls.h"
#include "partition/change_backlog.h"
#include "partition/snapshot/snapshot_transfer.h"
#include "repair/anti_entropy/verify.h"
#include "replication/consensus.h"
#include "request/exec/block/block.h"
#include "request/exec/forward/forward.h"
#include "request/exec/txn/txn.h"
#include "request/route/pop_redelivery.h"
#include "services/acl/acl.h"
#include "services/push/push.h"

#include <errno.h>

static_assert((int)DEBUG_COMMAND_NO == HOST_DEBUG_NO &&
                  (int)DEBUG_COMMAND_LOCAL == HOST_DEBUG_LOCAL &&
                  (int)DEBUG_COMMAND_YES == HOST_DEBUG_YES,
              "the option's values are the host's");

static struct node *node_of(struct host *host)
{
    return host->node;
}

/* ── facts ───────────────────────────────────────────────────────────────────────────────────── */

static void facts_of_build(const struct node *node, struct host_facts *out)
{
    out->version = MINIDB_VERSION;
    out->git_revision = MINIDB_REVISION;
    out->node_id = node->cluster.meta.node_id;
    out->run_id = node->run_id;
    out->config_file = node->config->file;
    struct io_threads_stats threads = io_threads_stats(node->io);
    out->io_threads = threads.threads;
    out->io_threaded_clients = threads.connections;
    out->io_backend = io_backend_name(node->io);
}

static void facts_of_changes(const struct node *node, struct host_facts *out)
{
    const struct shard *shard = &node->shard;
    uint64_t since_ms = shard->backlog != NULL ? backlog_since_ms(shard->backlog) : UINT64_MAX;
    out->psync_replicas = psync_replicas(node->dispatch.changes->psync, &out->psync_lag_ms);
    out->backlog.consumers = node->dispatch.changes->cursors_count;
    out->backlog.bytes = changes_bytes(node->dispatch.changes);
    out->backlog.limit_bytes = changes_backlog_limit(node->dispatch.changes);
    out->backlog.kept_s = shard->now_ms > since_ms ? (shard->now_ms - since_ms) / 1000 : 0;
}

static void facts_of_cpu(const struct node *node, struct host_facts *out)
{
    /* A simulation must not depend on the real CPU time. */
    struct io_cpu_times times =
        io_processors(node->io) > 0 ? io_cpu_times_read() : (struct io_cpu_times){ 0 };
    out->cpu_user_us = times.user_us;
    out->cpu_system_us = times.system_us;
    out->cpu_user_children_us = times.user_children_us;
    out->cpu_system_children_us = times.system_children_us;
}

static void facts_of_memory(struct node *node, struct host_facts *out)
{
    uint64_t quota = node->container.quota.memory_bytes;
    if (!node->has_usage) {
        io_usage_read(&node->usage);
        node->has_usage = true;
    }
    out->memory_resident = node->usage.resident_bytes;
    out->system_memory = quota != 0 ? quota : node->usage.system_memory_bytes;
    out->memory_used = mem_allocated_bytes();
    out->memory_active = mem_active_bytes();
    out->memory_peak = node->memory_peak > out->memory_used ? node->memory_peak : out->memory_used;
    struct budget budget = node->evict.budget;
    budget.held = out->keys = keyspace_stats(&node->shard.keyspace);
    out->memory_counted = budget_memory(&budget);
    node_tier_facts(node, &budget, &out->tier);
    out->memory_in_transit = node->container.transit_bytes;
    out->memory_limit = node->config->maxmemory;
    out->memory_limit_effective = container_any_limit(node);
    out->memory_limit_machine = container_machine_limit(node);
}

static void facts_of_uncovered_lists(const struct node *node, struct host_checkup *out)
{
    struct buffer text = { 0 };
    out->uncovered_lists =
        uncovered_lists_write(&node->dispatch.redelivery.uncovered, node->config->redeliver, &text);
    size_t size = text.size;
    while (size >= sizeof(out->uncovered_patterns) ||
           (size < text.size && text.data[size] != ' ')) {
        size--;
    }
    slice_copy(out->uncovered_patterns, slice_make(text.data, size));
    out->uncovered_patterns[size] = '\0';
    buffer_free(&text);
}

static void facts_of_checkup(const struct node *node, struct host_checkup *out)
{
    uint64_t backup_ms = node->host.backup_ms;
    uint64_t age_ms = node->shard.now_ms > backup_ms ? node->shard.now_ms - backup_ms : 0;
    out->disk_free_bytes = free_space_bytes(&node->free_space);
    out->backup_age_s = backup_ms != 0 ? (int64_t)(age_ms / 1000) : -1;
    out->is_virtual = io_is_virtual(node->io);
    out->secret_bytes = strlen(node->config->cluster_secret);
    char *names = out->overriding_secrets;
    names[0] = '\0';
    for (uint32_t id = 0; id < CONFIG_OPTIONS_COUNT; id++) {
        if (node->config->overrides_include[id]) {
            size_t size = strlen(names);
            (void)snprintf(names + size, sizeof(out->overriding_secrets) - size, "%s%s",
                           size > 0 ? " " : "", config_option_at(id)->name);
        }
    }
    out->requests = node->front.spanning.tally.requests;
    out->spanning = node->front.spanning.tally.spanning;
    facts_of_uncovered_lists(node, out);
}

static void facts_of_process(const struct node *node, struct host_facts *out)
{
    out->process_id = node->process_id;
    out->os = node->os;
    out->is_by_systemd = node->is_supervised;
    out->millicores = node->container.quota.millicores;
    out->evicted = node->evict.evicted;
    out->redelivered = node->dispatch.redelivery.returned;
    out->redeliver_dropped = node->dispatch.redelivery.dropped;
    out->redeliver_unsettled = redeliver_unsettled(&node->dispatch);
    out->evicts = eviction_policy_evicts(node) && container_machine_limit(node) == 0;
    out->maxmemory_policy = config_word(node->config, CONFIG_ID_maxmemory_policy);
    out->defrag_moved = node->defrag.moved;
    out->is_defragmenting = node->defrag.is_running;
    facts_of_changes(node, out);
}

static void facts_of_log(const struct node *node, struct host_facts *out)
{
    static const char *const names[] = { "always", "everysec", "no" };
    struct aof_stats stats = aof_stats(node->shard.aof);
    out->aof_sync_name = names[node->config->appendfsync];
    out->aof_disk_bytes = stats.disk_bytes;
    out->aof_log_bytes = stats.log_bytes;
    out->aof_pending_bytes = stats.pending_bytes;
    out->aof_sequence = stats.next_sequence - 1;
    out->aof_synced_sequence = stats.synced_sequence;
    out->aof_writes = stats.writes;
    out->aof_syncs = stats.syncs;
    out->aof_sync_last_us = stats.sync_last_us;
    out->aof_sync_max_us = stats.sync_max_us;
    out->disk_full = aof_is_full(node->shard.aof) || tier_refuses_writes(node->shard.tier) ||
                     node->shard.files != FILES_KEPT;
    out->files_lost_reason = lost_files_reason(node);
    out->disk_stalled = node->cluster.disk.state == DISK_STALLED;
    out->faults = node->host.faults != NULL ? faults_active(node->host.faults) : 0;
}

/* A moment of the timer, as the wall clock of now would have told it. */
static uint64_t wall_of(const struct node *node, uint64_t timer_ms)
{
    return node->shard.now_ms - (node->shard.timer_ms - timer_ms);
}

static void facts_of_snapshots(const struct node *node, struct host_facts *out)
{
    const struct snapshots *snapshots = &node->snapshots;
    out->snapshot_running = snapshots->is_running;
    out->snapshot_last_ok = snapshots->last_ok && !tier_has_failed_file(node->shard.tier);
    out->snapshot_last_ms =
        snapshots->last_done_ms != 0 ? snapshots->last_done_ms : wall_of(node, node->started_ms);
    out->snapshot_last_duration_ms = snapshots->last_duration_ms;
    out->snapshot_count = snapshots->rounds_done;
    out->snapshot_groups_done = snapshots->files;
    out->snapshot_started_ms = wall_of(node, snapshots->round_started_ms);
    out->writes_since_snapshot = node->shard.entries_applied - snapshots->writes_at_round;
    out->snapshot_kept_bytes = snapshots->view != NULL ? kv_view_kept_bytes(snapshots->view) : 0;
}

static void facts_of_sessions(const struct shard *shard, struct host_facts *out)
{
    for (uint32_t i = 0; i < shard->keyspace.count; i++) {
        out->session_clients += shard->sessions[i].clients.count;
        out->sessions_memory += sessions_memory(&shard->sessions[i]);
    }
    out->sessions_refused = shard->sessions_refused;
}

static void facts_of_verify(const struct node *node, struct host_facts *out)
{
    struct verify_stats stats = verify_stats(node->cluster.verify);
    out->disputed_partitions = stats.disputed;
    out->verify_rounds = stats.rounds;
    out->verify_keys_read = stats.keys_read;
    out->verify_keys_wrong = stats.keys_wrong;
    out->verify_keys_mended = stats.keys_mended;
    out->verify_handed_over = stats.handed_over;
}

static void facts_of_scrub(const struct scrub *scrub, struct host_facts *out)
{
    out->scrub_running = scrub->stage != SCRUB_IDLE;
    out->scrub_passes = scrub->done;
    out->scrub_last_ms = scrub->last_done_ms;
    out->scrub_bytes_read = scrub->read_bytes;
    out->scrub_files_found = scrub->found;
    out->scrub_files_mended = scrub->mend.mended;
    out->damaged_files = scrub->mend.count;
}

static void facts_of_loading(const struct node *node, struct host_facts *out)
{
    out->loading = node->front.is_loading;
    out->is_clustered = node->cluster.meta.is_clustered;
    if (node->loading != NULL) {
        struct load_progress progress = node_load_progress(node);
        out->loading_done_bytes = progress.done_bytes;
        out->loading_total_bytes = progress.total_bytes;
        out->loading_left_s = progress.left_s;
    }
}

static void facts_of_node(struct host *host, enum facts_wanted wanted, struct host_facts *out)
{
    struct node *node = node_of(host);
    const struct node_rates *rates = &node->rates;
    *out = (struct host_facts){
        .now_ms = node->shard.now_ms,
        .started_ms = wall_of(node, node->started_ms),
        .clock_steps = node->shard.steps.count,
        .clock_step_ms = node->shard.steps.last_ms,
        .clock_error_ms = shard_clock_error_ms(&node->shard),
        .is_clock_overruled = node->shard.time.chosen.is_overruled,
        .port = node_port(node),
        .hz = node->config->hz,
        .commands_processed = node->dispatch.commands_processed,
        .noop_writes = node->shard.noop_writes,
        .rate_refused = node->front.rates.refused,
        .ops_per_second = rates->commands_per_second,
        .bytes_in_per_second = rates->bytes_in_per_second,
        .bytes_out_per_second = rates->bytes_out_per_second,
        .expired_per_second_x100 = rates->expired_per_second_x100,
        .hits = node->shard.delta.hits,
        .misses = node->shard.delta.misses,
        .damaged_partitions = node->shard.damaged_count,
        .blocked = block_counts(node->dispatch.block),
    };
    facts_of_build(node, out);
    facts_of_process(node, out);
    facts_of_log(node, out);
    facts_of_snapshots(node, out);
    facts_of_verify(node, out);
    facts_of_scrub(&node->scrub, out);
    facts_of_loading(node, out);
    node_tls_facts(node, out);
    host_cluster_facts(node, wanted, out);
    if ((wanted & FACTS_CHECKUP) != 0) {
        facts_of_checkup(node, &out->checkup);
    }
    if ((wanted & FACTS_CPU) != 0) {
        facts_of_cpu(node, out);
    }
    if ((wanted & FACTS_MEMORY) != 0) {
        facts_of_memory(node, out);
    }
    if ((wanted & FACTS_SESSIONS) != 0) {
        facts_of_sessions(&node->shard, out);
    }
}

static void host_stats_reset(struct host *host)
{
    struct node *node = node_of(host);
    node->shard.delta = (struct command_stats_delta){ 0 };
    node->dispatch.commands_processed = 0;
    node->shard.noop_writes = 0;
    node->rates.commands = 0;
    if (node->cluster.txns != NULL) {
        txns_reset_stats(node->cluster.txns);
    }
}

/* ── options ─────────────────────────────────────────────────────────────────────────────────── */

void node_tell_keyspace(const struct config *config, struct keyspace *keyspace)
{
    bool is_lfu = config->maxmemory_policy == MAXMEMORY_ALLKEYS_LFU ||
                  config->maxmemory_policy == MAXMEMORY_VOLATILE_LFU;
    bool is_lru = config->maxmemory_policy == MAXMEMORY_ALLKEYS_LRU ||
                  config->maxmemory_policy == MAXMEMORY_VOLATILE_LRU;
    keyspace_count_uses(keyspace, is_lru, is_lfu);
    keyspace->encodings = (struct keyspace_encodings){
        .hash_entries = config->hash_max_listpack_entries,
        .hash_bytes = config->hash_max_listpack_value,
        .intset_entries = config->set_max_intset_entries,
        .set_entries = config->set_max_listpack_entries,
        .set_bytes = config->set_max_listpack_value,
        .zset_entries = config->zset_max_listpack_entries,
        .zset_bytes = config->zset_max_listpack_value,
        .list_size = (int32_t)config->list_max_listpack_size,
    };
}

void node_tell_files(struct node *node)
{
    const struct config *config = node->config;
    node->snapshots.schedule.log_bytes_min = config->snapshot_log_size;
    node->snapshots.schedule.log_percent = config->snapshot_log_percent;
    node->scrub.interval_ms = (uint64_t)config->scrub_interval * 1000;
    node->scrub.rate_bytes_per_s = config->scrub_rate;
}

/* At the start, and after each change. */
static void tell_services(struct node *node)
{
    const struct config *config = node->config;
    io_keepalive_set(node->io, config->tcp_keepalive);
    rates_set(&node->front.rates, config);
    node->dispatch.push->tracked_keys_max = config->tracking_table_max_keys;
    node->audit.hides_users = config->hide_user_data_from_log;
    node->acl->password = config->requirepass;
    node->acl->password_also = config->requirepass_also;
    node->acl->has_all_channels = config->acl_pubsub_default != 0;
    node->acl->takes_certificates = config->tls_auth_clients_user != 0;
    node->acl->denials.length_max = config->acllog_max_len;
    acl_follow_options(&node->host);
    node->host.options.consistency_default = config->consistency;
    node->host.options.sentinel_master_name = config->sentinel_master_name;
    node->host.options.reaches_all_clients = config->client_list == CLIENT_LIST_CLUSTER;
    node->host.options.is_reach_written = config->source[CONFIG_ID_client_list] != SOURCE_DEFAULT;
    node->host.options.slots_per_node = node->dispatch.push->slots_per_node =
        config->slot_port_per_node;
}

/* Puts the options that are held elsewhere where they are read. */
static void apply_options(struct node *node)
{
    const struct config *config = node->config;
    struct server_options *server = server_options(node->server);
    server->clients_max = config->maxclients;
    container_limit_clients(node);
    server->idle_timeout_s = config->timeout;
    server_limit_arguments(node->server, config->proto_max_bulk_len,
                           config->client_query_buffer_limit);
    meter_set_slower_than(&node->meter, config->slowlog_log_slower_than);
    slowlog_resize(&node->meter.slowlog, config->slowlog_max_len);
    node->meter.latency.threshold_ms = config->latency_monitor_threshold;
    node_tell_files(node);
    tell_services(node);
    host_scripts_follow(node);
    if (node->loading == NULL) { /* Otherwise the start takes the policy, and writes it down. */
        meta_file_follow_sync(&node->cluster);
    }
    node_tell_keyspace(config, &node->shard.keyspace);
    host_notify_follow(node);
    if (node->cluster.forward != NULL) {
        node->cluster.consensus->options.request_timeout_ms = config->request_timeout;
        forward_set_timeout(node->cluster.forward, config->request_timeout);
        snapshot_transfers_set_rate(node->cluster.transfers, (uint64_t)config->migrate_rate << 20);
    }
    if (node->log != NULL) {
        log_set_level(node->log, config->log_level);
        log_set_format(node->log, config->log_format);
    }
}

/* False, with Redis's error: the machine does not allow so many connections. */
static bool maxclients_ok(const struct node *node, const struct slice *pairs, uint32_t count,
                          struct buffer *error)
{
    for (uint32_t i = 0; i + 1 < count; i += 2) {
        int64_t wanted = 0;
        if (config_option_find(pairs[i]) != CONFIG_ID_maxclients ||
            !text_to_i64(pairs[i + 1], &wanted) || wanted < 1 || wanted > UINT32_MAX) {
            continue; /* what is wrong in other ways is said by config_set */
        }
        uint32_t limit = node_clients_limit(node, node->config, (uint32_t)wanted);
        if (limit < wanted) {
            buffer_printf(error,
                          "ERR CONFIG SET failed (possibly related to argument 'maxclients') - The "
                          "operating system is not able to handle the specified number of clients, "
                          "try with %u",
                          limit);
            return false;
        }
    }
    return true;
}

/* What follows from them at once, and what a start would say of them. */
static void follow_changes(struct node *node, const struct config_changes *changes)
{
    const struct config *config = node->config;
    if (changes->changed[CONFIG_ID_appendfsync]) {
        cluster_warn_of_sync(&node->cluster);
    }
    if (changes->changed[CONFIG_ID_cluster_secret] ||
        changes->changed[CONFIG_ID_cluster_secret_also]) {
        cluster_change_secret(&node->cluster);
    }
    if (changes->changed[CONFIG_ID_max_data] || changes->changed[CONFIG_ID_request_margin] ||
        (changes->changed[CONFIG_ID_maxmemory] && config->max_data != 0)) {
        node_tier_follow(node);
    }
    if (changes->changed[CONFIG_ID_maxmemory] && config->maxmemory != 0 && config->max_data == 0 &&
        budget_used(&node->evict.budget) > config->maxmemory) {
        log_event(node->log, LOG_WARN, "maxmemory_exceeded",
                  LOG_U64("used", budget_used(&node->evict.budget)),
                  LOG_U64("maxmemory", config->maxmemory),
                  LOG_STR("meaning", !eviction_policy_evicts(node)
                                         ? "writes that need memory are refused"
                                         : "keys are going to be evicted"));
    }
}

/* A policy counts as ordered even if it was the same before. */
static void follow_policy(struct node *node, const struct slice *pairs, uint32_t count)
{
    for (uint32_t i = 0; i + 1 < count; i += 2) {
        if (config_option_find(pairs[i]) == CONFIG_ID_maxmemory_policy) {
            node->eviction_policy.is_ordered = true;
            eviction_policy_count(node);
        }
    }
}

static int host_config_set(struct host *host, const struct slice *pairs, uint32_t count,
                           struct buffer *error)
{
    struct node *node = node_of(host);
    if (!maxclients_ok(node, pairs, count, error)) {
        return -EMFILE;
    }
    struct config_changes changes;
    int status = node_tls_config_set(node, pairs, count / 2, &changes, error);
    if (status == 0) {
        follow_policy(node, pairs, count);
        apply_options(node);
        for (uint32_t i = 0; i + 1 < count; i += 2) {
            log_event(node->log, LOG_INFO, "config_set", LOG_SLICE("name", pairs[i]));
        }
        follow_changes(node, &changes);
    }
    return status;
}

static bool rewrite(struct file_job *job)
{
    return config_rewrite(&job->config, &job->error) == 0;
}

static int host_config_rewrite(struct host *host, struct buffer *error)
{
    struct node *node = node_of(host);
    struct file_job *job = file_job_await(node, rewrite, node->config, slice_from(""));
    if (job == NULL) {
        return HOST_AWAITS_FILES;
    }
    if (job->is_good) {
        config_rewritten(node->config, &job->config);
        login_files_rewritten(node);
    }
    return file_job_end(job, error);
}

/* ── actions ─────────────────────────────────────────────────────────────────────────────────── */

static int host_snapshot_start(struct host *host)
{
    return snapshots_start(&node_of(host)->snapshots);
}

static int host_shutdown(struct host *host, enum host_shutdown how)
{
    struct node *node = node_of(host);
    if (how == HOST_SHUTDOWN_SAVE) {
        int started = snapshots_start(&node->snapshots);
        if (started < 0 && started != -EALREADY) {
            return started;
        }
        node->stop.waits_snapshot = true;
    }
    node_stop(node);
    return 0;
}

static void host_pause(struct host *host, uint64_t until_ms, bool writes_only)
{
    struct node *node = node_of(host);
    if (until_ms == 0) {
        cluster_pause_leave(&node->cluster);
    } else {
        front_pause(&node->dispatch, shard_timer_of(&node->shard, until_ms), writes_only);
    }
}

static void host_pause_cluster(struct host *host, uint64_t until_ms, bool writes_only)
{
    struct node *node = node_of(host);
    cluster_pause_set(&node->cluster, shard_timer_of(&node->shard, until_ms), writes_only);
}

static uint64_t host_pause_left_ms(struct host *host, bool *out_writes_only)
{
    const struct dispatch *dispatch = &node_of(host)->dispatch;
    uint64_t now_ms = dispatch->shard->timer_ms;
    *out_writes_only = (dispatch->holds & HOLD_PAUSE) == 0;
    return dispatch->pause_until_ms > now_ms ? dispatch->pause_until_ms - now_ms : 0;
}

static void host_sleep(struct host *host, uint64_t ms)
{
    struct io *io = node_of(host)->io;
    uint64_t until_ns = io_clock_ns(io) + ms * 1000000;
    for (uint64_t now_ns = 0; (now_ns = io_clock_ns(io)) < until_ns;) {
        /* As busy as a long command would be: that is what DEBUG SLEEP is for. */
        standstill_note_running(&node_of(host)->front.standstill, now_ns);
    }
}

static uint64_t host_unload(struct host *host)
{
    struct node *node = node_of(host);
    return node->shard.tier != NULL ? tier_unload_all(&node->tier) : 0;
}

/* Two calls get two times, unless the clock was set back. */
static uint64_t host_time_us(struct host *host)
{
    const uint64_t set_back_us = 100000;
    struct node *node = node_of(host);
    uint64_t wall_us = io_wall_us(node->io) - (uint64_t)shard_clock_error_ms(&node->shard) * 1000;
    uint64_t next_us = node->time_told_us + 1;
    bool is_repeated = wall_us < next_us && next_us - wall_us < set_back_us;
    node->time_told_us = is_repeated ? next_us : wall_us;
    return node->time_told_us;
}

void host_init(struct node *node)
{
    struct changes *changes = node->dispatch.changes;
    struct io_usage usage;
    io_usage_read(&usage);
    node->process_id = usage.process_id;
    io_os_name(node->os, sizeof(node->os));
    node->host = (struct host){
        .node = node,
        .version = MINIDB_VERSION,
        .redis_version = node->config->redis_version,
        .keyspace = &node->shard.keyspace,
        .server = node->server,
        .meter = &node->meter,
        .samples = &node->shard.answers.tracer->samples,
        .acl = node->acl,
        .command_names = node->command_names,
        .audit = &node->audit,
        .options = { .config = node->config,
                     .debug = (enum host_debug)node->config->debug_command,
                     .name = config_name,
                     .get = config_get_text,
                     .set = host_config_set,
                     .rewrite = host_config_rewrite },
        .stream = { changes, changes->psync, feed_open, psync_open, psync_describe },
        .users = &host_users,
        .cluster = &node->cluster,
        .view = &host_view,
        .control = &host_control,
        .is_expiry_active = &node->is_expiry_active,
        .faults = io_faults(node->io),
        .facts = facts_of_node,
        .time_us = host_time_us,
        .stats_reset = host_stats_reset,
        .snapshot_start = host_snapshot_start,
        .shutdown = host_shutdown,
        .pause = host_pause,
        .pause_cluster = host_pause_cluster,
        .pause_left_ms = host_pause_left_ms,
        .sleep = host_sleep,
        .unload = host_unload,
    };
    node->shard.current.faults = node->host.faults;
    tell_services(node);
}
