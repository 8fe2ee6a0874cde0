/*
 * cmd_info.c — INFO: what the server knows of itself, in sections of "name:value" lines.
 *
 * Names and layout are Redis's wherever the thing exists (monitors parse them); what does not
 * exist here and is parsed by nobody is left out rather than invented.  minidb's own sections are
 * Raft, Gossip and Partitions.
 *
 * Read next: facts.h, cmd_stats.c (the same as a map).
 */
#include "base/mem.h"
#include "base/sort.h"
#include "base/text.h"
#include "network/server/transaction.h"
#include "services/acl/acl.h"
#include "services/admin/modules.h"
#include "services/admin/on_nodes.h"
#include "services/admin/roles.h"
#include "services/catalog/catalog.h"
#include "services/push/push.h"
#include "services/script/engine.h"
#include "services/search/index_stats.h"
#include "services/standby/standby.h"
#include "services/stats/info.h"

#include <inttypes.h>

struct info {
    struct command_ctx *ctx;
    struct host_facts facts;
    struct buffer text;
};

enum info_when {
    INFO_BY_NAME = 0,
    INFO_DEFAULT = 1 << 0,
    INFO_ALL = 1 << 1,
    INFO_EVERYTHING = 1 << 2,
    INFO_ALWAYS = INFO_DEFAULT | INFO_ALL | INFO_EVERYTHING,
};

/* What goes wrong on purpose, where that is allowed. */
static void info_faults(struct info *info)
{
    if (info->ctx->host->faults == NULL) {
        return;
    }
    buffer_append_text(&info->text, "faults:");
    admin_faults_text(info->ctx->host, &info->text);
    buffer_append_text(&info->text, "\r\n");
}

static void info_server(struct info *info);
static int hash_compare(const void *a, const void *b, void *context)
{
    (void)context;
    uint64_t x = *(const uint64_t *)a;
    uint64_t y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

/* How many keys the blocked clients wait for; only_needed: those whose deletion ends a wait. */
static uint64_t blocking_keys(const struct host *host, bool only_needed)
{
    struct buffer hashes = { 0 };
    struct conn *conn = server_next_conn(host->server, NULL);
    for (; conn != NULL; conn = server_next_conn(host->server, conn)) {
        const struct conn_info *one = conn_info(conn);
        bool counts = one->is_blocked && (one->waiter->needs_keys || !only_needed);
        for (uint32_t i = 0; counts && i < one->waiter->keys_count; i++) {
            uint64_t hash = keyspace_hash(host->keyspace, one->waiter->keys[i]);
            buffer_append(&hashes, &hash, sizeof(hash));
        }
    }
    uint64_t *sorted = (void *)hashes.data;
    size_t count = hashes.size / sizeof(*sorted);
    uint64_t distinct = 0;
    sort_first(sorted, count, sizeof(*sorted), count, hash_compare, NULL);
    for (size_t i = 0; i < count; i++) {
        distinct += i == 0 || sorted[i] != sorted[i - 1];
    }
    buffer_free(&hashes);
    return distinct;
}

static void info_clients(struct info *info);
static void info_memory(struct info *info);
static void info_tier(struct info *info);
static void info_persistence(struct info *info);
static void info_stats(struct info *info);
static void info_replication(struct info *info);
static void info_cpu(struct info *info);
static void info_modules(struct info *info);
static void info_commandstats(struct info *info);
static void info_errorstats(struct info *info);
static void info_latencystats(struct info *info);
static void info_cluster(struct info *info);
static void info_raft(struct info *info);
static void info_transactions(struct info *info);
static void info_changes(struct info *info);
static void info_search(struct info *info);
static void info_tls(struct info *info);
static void info_checkup(struct info *info);
static void info_standby(struct info *info);
static void info_gossip(struct info *info);
static void info_partitions(struct info *info);
static void info_keyspace(struct info *info);
static void info_sentinel(struct info *info);

static const struct {
    const char *name, *title;
    void (*write)(struct info *info);
    uint32_t when; /* enum info_when */
    enum facts_wanted facts;
} info_sections[] = {
    { "server", "Server", info_server, INFO_ALWAYS, FACTS_AT_HAND },
    { "clients", "Clients", info_clients, INFO_ALWAYS, FACTS_AT_HAND },
    { "memory", "Memory", info_memory, INFO_ALWAYS, FACTS_USAGE },
    { "persistence", "Persistence", info_persistence, INFO_ALWAYS, FACTS_AT_HAND },
    { "stats", "Stats", info_stats, INFO_ALWAYS, FACTS_AT_HAND },
    { "replication", "Replication", info_replication, INFO_ALWAYS, FACTS_AT_HAND },
    { "cpu", "CPU", info_cpu, INFO_ALWAYS, FACTS_USAGE },
    { "modules", "Modules", info_modules, INFO_DEFAULT | INFO_EVERYTHING, FACTS_AT_HAND },
    { "commandstats", "Commandstats", info_commandstats, INFO_ALL | INFO_EVERYTHING,
      FACTS_AT_HAND },
    { "errorstats", "Errorstats", info_errorstats, INFO_ALWAYS, FACTS_AT_HAND },
    { "latencystats", "Latencystats", info_latencystats, INFO_ALL | INFO_EVERYTHING,
      FACTS_AT_HAND },
    { "cluster", "Cluster", info_cluster, INFO_ALWAYS, FACTS_AT_HAND },
    { "raft", "Raft", info_raft, INFO_ALWAYS, FACTS_GROUPS },
    { "transactions", "Transactions", info_transactions, INFO_ALWAYS, FACTS_AT_HAND },
    { "changes", "Changes", info_changes, INFO_ALL | INFO_EVERYTHING, FACTS_AT_HAND },
    { "search", "Search", info_search, INFO_ALL | INFO_EVERYTHING, FACTS_AT_HAND },
    { "gossip", "Gossip", info_gossip, INFO_ALWAYS, FACTS_AT_HAND },
    { "tls", "TLS", info_tls, INFO_ALL | INFO_EVERYTHING, FACTS_AT_HAND },
    { "tier", "Tier", info_tier, INFO_ALL | INFO_EVERYTHING, FACTS_USAGE },
    { "checkup", "Checkup", info_checkup, INFO_BY_NAME, FACTS_CHECKUP },
    { "standby", "Standby", info_standby, INFO_ALWAYS, FACTS_AT_HAND },
    { "partitions", "Partitions", info_partitions, INFO_ALWAYS, FACTS_SESSIONS | FACTS_GROUPS },
    { "sentinel", "Sentinel", info_sentinel, INFO_ALWAYS, FACTS_AT_HAND },
    { "keyspace", "Keyspace", info_keyspace, INFO_ALWAYS, FACTS_AT_HAND },
};

static bool section_wanted(const struct command_ctx *ctx, uint32_t section);

/* INFO [section ...] */
void info_command(struct command_ctx *ctx)
{
    bool is_wanted[ARRAY_COUNT(info_sections)];
    enum facts_wanted facts = FACTS_AT_HAND;
    if (ctx->caller != NULL) {
        ctx->conn = NULL; /* with ON, the caller's own node answers like the others */
    }
    for (uint32_t i = 0; i < ARRAY_COUNT(info_sections); i++) {
        is_wanted[i] = section_wanted(ctx, i);
        facts |= is_wanted[i] ? info_sections[i].facts : FACTS_AT_HAND;
    }
    struct info info = { .ctx = ctx, .facts = host_facts(ctx->host, facts) };
    for (uint32_t i = 0; i < ARRAY_COUNT(info_sections); i++) {
        if (is_wanted[i]) {
            buffer_append_text(&info.text, info.text.size > 0 ? "\r\n# " : "# ");
            buffer_append_text(&info.text, info_sections[i].title);
            buffer_append_text(&info.text, "\r\n");
            info_sections[i].write(&info);
        }
    }
    reply_verbatim_buffer(ctx->reply, &info.text);
}

bool info_waits(struct host *host, struct conn *conn, uint32_t argc, const struct slice *argv)
{
    struct command_ctx ctx = { .conn = conn, .argc = argc, .argv = argv };
    for (uint32_t i = 0; conn_is_authenticated(conn) && i < ARRAY_COUNT(info_sections); i++) {
        if (info_sections[i].write == info_keyspace && section_wanted(&ctx, i)) {
            return !on_is_named(command_at(COMMAND_ID_info), argc, argv) &&
                   host->view->census_awaits(host->cluster, conn);
        }
    }
    return false;
}

static bool port_has_section(enum port_kind kind, void (*lines)(struct info *info))
{
    return lines == info_server || lines == info_clients || lines == info_stats ||
           lines == info_cpu || (lines == info_sentinel) == (kind == PORT_SENTINEL);
}

static bool section_wanted(const struct command_ctx *ctx, uint32_t section)
{
    if (!port_has_section(conn_port_kind(ctx->conn), info_sections[section].write)) {
        return false;
    }
    uint32_t when = ctx->argc == 1 ? INFO_DEFAULT : 0;
    for (uint32_t i = 1; i < ctx->argc; i++) {
        when |= args_is(ctx, i, "default") ? INFO_DEFAULT : 0;
        when |= args_is(ctx, i, "all") ? INFO_ALL : 0;
        when |= args_is(ctx, i, "everything") ? INFO_EVERYTHING : 0;
        if (args_is(ctx, i, info_sections[section].name)) {
            return true;
        }
    }
    return (info_sections[section].when & when) != 0;
}

/* ── lines ───────────────────────────────────────────────────────────────────────────────────── */

static void line_write(struct info *info, struct slice name, struct slice value)
{
    size_t size = name.size + value.size + 3;
    char *to = buffer_reserve(&info->text, size);
    slice_copy(to, name);
    to[name.size] = ':';
    slice_copy(to + name.size + 1, value);
    to[size - 2] = '\r';
    to[size - 1] = '\n';
    info->text.size += size;
}

static void line_text(struct info *info, const char *name, const char *value)
{
    line_write(info, slice_from(name), slice_from(value == NULL ? "" : value));
}

static void line_number(struct info *info, const char *name, uint64_t value)
{
    char digits[TEXT_I64_BYTES_MAX];
    line_write(info, slice_from(name), slice_make(digits, text_from_u64(value, digits)));
}

/* Counters of things that do not happen here, separated by spaces: monitors ask for them. */
static void line_zeros(struct info *info, const char *names)
{
    while (*names != '\0') {
        size_t size = strcspn(names, " ");
        line_write(info, slice_make(names, size), slice_from("0"));
        names += size + (names[size] == ' ');
    }
}

static void line_bytes(struct info *info, const char *name, uint64_t bytes)
{
    char human[32];
    admin_human_bytes(bytes, human);
    line_number(info, name, bytes);
    buffer_append_text(&info->text, name);
    line_text(info, "_human", human);
}

static void line_ratio(struct info *info, const char *name, uint64_t part, uint64_t whole)
{
    double ratio = whole == 0 ? 0 : (double)part / (double)whole;
    buffer_printf(&info->text, "%s:%.2f\r\n", name, ratio);
}

static void line_percent(struct info *info, const char *name, uint64_t part, uint64_t whole)
{
    double percent = whole == 0 ? 0 : 100.0 * (double)part / (double)whole;
    buffer_printf(&info->text, "%s:%.2f%%\r\n", name, percent);
}

/* Microseconds as seconds. */
static void line_seconds(struct info *info, const char *name, uint64_t us)
{
    buffer_printf(&info->text, "%s:%" PRIu64 ".%06" PRIu64 "\r\n", name, us / 1000000,
                  us % 1000000);
}

static uint64_t since(uint64_t now, uint64_t then)
{
    return now > then ? now - then : 0;
}

/* ── sections ────────────────────────────────────────────────────────────────────────────────── */

static void info_versions(struct info *info)
{
    struct host *host = info->ctx->host;
    const char *advice = host->keyspace->upgrade_advice;
    line_text(info, "minidb_version", info->facts.version);
    line_text(info, "minidb_cluster_version", version_name(host->keyspace->cluster_version).text);
    line_text(info, "minidb_upgrade", advice != NULL && advice[0] != '\0' ? advice : "none");
    buffer_append_text(&info->text, "minidb_node_versions:");
    for (uint32_t i = 0; i < host_member_count(host); i++) {
        struct host_member member = host_member(host, i);
        buffer_printf(&info->text, "%s%s=%s", i > 0 ? "," : "", member.id,
                      member.version[0] != '\0' ? member.version : "unknown");
    }
    buffer_append_text(&info->text, "\r\n");
}

static void info_server(struct info *info)
{
    const struct host_facts *facts = &info->facts;
    uint64_t uptime_s = since(facts->now_ms, facts->started_ms) / 1000;
    line_text(info, "redis_version", info->ctx->host->redis_version);
    line_text(info, "redis_git_sha1", facts->git_revision);
    line_number(info, "redis_git_dirty", 0);
    line_text(info, "redis_build_id", facts->git_revision);
    line_text(info, "redis_mode", roles_mode(info->ctx->conn));
    line_text(info, "server_name", "minidb");
    info_versions(info);
    line_text(info, "minidb_node_id", facts->node_id);
    line_text(info, "os", facts->os);
    line_number(info, "arch_bits", 64);
    line_text(info, "monotonic_clock", "POSIX clock_gettime");
    line_text(info, "multiplexing_api", facts->io_backend);
    line_text(info, "gcc_version", __VERSION__);
    line_number(info, "process_id", facts->process_id);
    line_text(info, "process_supervised", facts->is_by_systemd ? "systemd" : "no");
    line_text(info, "run_id", facts->run_id);
    line_number(info, "tcp_port", facts->port);
    line_number(info, "server_time_usec", info->ctx->host->time_us(info->ctx->host));
    line_number(info, "clock_steps", facts->clock_steps);
    buffer_printf(&info->text, "clock_last_step_ms:%" PRId64 "\r\n", facts->clock_step_ms);
    line_number(info, "uptime_in_seconds", uptime_s);
    line_number(info, "uptime_in_days", uptime_s / 86400);
    line_number(info, "hz", facts->hz);
    line_number(info, "configured_hz", facts->hz);
    line_number(info, "lru_clock", facts->now_ms / 1000 & 0xffffff);
    line_text(info, "executable", "minidb");
    line_text(info, "config_file", facts->config_file);
    line_number(info, "io_threads_active", facts->io_threaded_clients > 0);
    line_number(info, "io_threads_started", facts->io_threads);
    line_number(info, "io_threaded_clients", facts->io_threaded_clients);
    info_faults(info);
}

static void info_tls(struct info *info)
{
    static const char *const names[HOST_CERTIFICATES] = { "server", "client", "ca" };
    const struct host_facts *facts = &info->facts;
    line_number(info, "tls_port", facts->tls.port);
    line_number(info, "tls_connections", facts->tls.connections);
    line_number(info, "tls_handshakes", facts->tls.handshakes);
    line_number(info, "tls_handshakes_failed", facts->tls.handshakes_failed);
    line_number(info, "tls_reload_failed", facts->tls.has_reload_failed);
    line_number(info, "cluster_plain_links", facts->tls.plain_links);
    for (uint32_t i = 0; i < HOST_CERTIFICATES; i++) {
        if (facts->tls.expiry_s[i] != 0) {
            buffer_printf(&info->text, "tls_%s_cert_expires_in_seconds:%" PRId64 "\r\n", names[i],
                          facts->tls.expiry_s[i] - (int64_t)(facts->now_ms / 1000));
        }
    }
}

static void info_checkup(struct info *info)
{
    enum { LONG_SECRET_BYTES = 16 };
    const struct host_checkup *checkup = &info->facts.checkup;
    const char *secret = checkup->secret_bytes < LONG_SECRET_BYTES ? "short" : "long";
    if (checkup->disk_free_bytes >= 0) {
        line_number(info, "disk_free_bytes", (uint64_t)checkup->disk_free_bytes);
    }
    buffer_printf(&info->text, "backup_age_seconds:%" PRId64 "\r\n", checkup->backup_age_s);
    line_number(info, "maybe_virtual_machine", checkup->is_virtual);
    line_text(info, "cluster_secret", checkup->secret_bytes > 0 ? secret : "none");
    line_number(info, "login_required", server_options(info->ctx->host->server)->auth_required);
    line_number(info, "recent_requests", checkup->requests);
    line_number(info, "recent_requests_spanning", checkup->spanning);
}

static struct topics_count topics_of(const struct info *info, enum topic_kind kind)
{
    return info->ctx->keyspace->push->topics.counts[kind];
}

/* Channels and patterns are counted as PUBSUB counts them. */
static void lines_of_push(struct info *info)
{
    const struct push *push = info->ctx->keyspace->push;
    const struct conn *conn = info->ctx->conn;
    line_number(info, "pubsub_channels", push_topics_count(push, conn, TOPIC_CHANNEL));
    line_number(info, "pubsub_patterns", push_topics_count(push, conn, TOPIC_PATTERN));
    line_number(info, "pubsubshard_channels", push_topics_count(push, conn, TOPIC_SHARD_CHANNEL));
    line_number(info, "tracking_total_keys", topics_of(info, TOPIC_KEY).topics);
    line_number(info, "tracking_total_items", topics_of(info, TOPIC_KEY).subscriptions);
    line_number(info, "tracking_total_prefixes", topics_of(info, TOPIC_PREFIX).topics);
}

static void info_clients(struct info *info)
{
    struct server *server = info->ctx->host->server;
    const struct server_stats *stats = server_stats(server);
    uint32_t blocked = 0;
    uint32_t timed = 0;
    uint32_t input_max = 0;
    uint32_t output_max = 0;
    uint32_t watching = 0;
    uint32_t subscribers = 0;
    struct conn *conn = server_next_conn(server, NULL);
    for (; conn != NULL; conn = server_next_conn(server, conn)) {
        const struct conn_info *one = conn_info(conn);
        struct conn_bytes bytes = conn_bytes(conn);
        blocked += one->is_blocked;
        subscribers += subscriber_has_channels(one->subscriber);
        timed += one->is_blocked && one->waiter->has_timeout;
        watching += one->transaction != NULL && one->transaction->keys > 0;
        input_max = bytes.input > input_max ? bytes.input : input_max;
        output_max = bytes.output > output_max ? bytes.output : output_max;
    }
    line_number(info, "connected_clients", stats->clients);
    line_number(info, "cluster_connections", 0);
    line_number(info, "maxclients", server_options(server)->clients_max);
    line_number(info, "client_recent_max_input_buffer", input_max);
    line_number(info, "client_recent_max_output_buffer", output_max);
    line_number(info, "clients_input_buffer_bytes", stats->input_buffer_bytes);
    line_number(info, "clients_output_buffer_bytes", stats->output_buffer_bytes);
    line_number(info, "clients_waiting_request_bytes", stats->waiting_bytes);
    line_number(info, "clients_held_back", stats->paused);
    line_number(info, "blocked_clients", blocked);
    line_number(info, "watching_clients", watching);
    line_number(info, "tracking_clients", topics_of(info, TOPIC_TRACKING).subscriptions);
    line_number(info, "clients_in_timeout_table", timed);
    const struct host *host = info->ctx->host;
    line_number(info, "total_blocking_keys", blocked > 0 ? blocking_keys(host, false) : 0);
    line_number(info, "total_blocking_keys_on_nokey", blocked > 0 ? blocking_keys(host, true) : 0);
    line_number(info, "pubsub_clients", subscribers);
    bool writes_only = false;
    uint64_t left_ms =
        host->pause_left_ms != NULL ? host->pause_left_ms(info->ctx->host, &writes_only) : 0;
    line_text(info, "paused_actions", left_ms == 0 ? "none" : writes_only ? "write" : "all");
    line_number(info, "paused_timeout_milliseconds", left_ms);
}

/* Those that are over their maxmemory or max-data: partitions that they hold take no more. */
static void info_full_nodes(struct info *info)
{
    struct host *host = info->ctx->host;
    const char *before = "maxmemory_full_nodes:";
    for (uint32_t i = 0; i < host_member_count(host); i++) {
        struct host_member member = host_member(host, i);
        if (member.memory_percent > 100) {
            buffer_printf(&info->text, "%s%s", before, member.id);
            before = ",";
        }
    }
    buffer_append_text(&info->text, before[0] == ',' ? "\r\n" : "maxmemory_full_nodes:\r\n");
}

static void info_memory(struct info *info)
{
    const struct host_facts *facts = &info->facts;
    const struct server_stats *stats = server_stats(info->ctx->host->server);
    uint64_t dataset = keyspace_stats(info->ctx->host->keyspace).memory_bytes;
    line_bytes(info, "used_memory", facts->memory_used);
    line_bytes(info, "used_memory_rss", facts->memory_resident);
    line_bytes(info, "used_memory_peak", facts->memory_peak);
    line_percent(info, "used_memory_peak_perc", facts->memory_used, facts->memory_peak);
    line_number(info, "used_memory_overhead", since(facts->memory_used, dataset));
    line_number(info, "used_memory_startup", 0);
    line_number(info, "used_memory_dataset", dataset);
    line_percent(info, "used_memory_dataset_perc", dataset, facts->memory_used);
    line_number(info, "allocator_allocated", facts->memory_used);
    line_number(info, "allocator_active", facts->memory_active);
    line_number(info, "allocator_resident", facts->memory_resident);
    line_bytes(info, "total_system_memory", facts->system_memory);
    line_bytes(info, "used_memory_lua", script_engine_bytes(info->ctx->keyspace->scripts));
    struct catalog_counts catalog = catalog_counts(info->ctx);
    line_bytes(info, "used_memory_scripts", catalog.script_bytes);
    line_number(info, "number_of_cached_scripts", catalog.scripts);
    line_number(info, "number_of_functions", catalog.functions);
    line_number(info, "number_of_libraries", catalog.libraries);
    line_bytes(info, "maxmemory", facts->memory_limit);
    line_number(info, "maxmemory_used", facts->memory_counted);
    line_bytes(info, "maxmemory_effective", facts->memory_limit_effective);
    line_text(info, "maxmemory_policy", facts->maxmemory_policy);
    info_full_nodes(info);
    line_ratio(info, "mem_fragmentation_ratio", facts->memory_resident, facts->memory_used);
    line_number(info, "mem_fragmentation_bytes", since(facts->memory_resident, facts->memory_used));
    line_number(info, "mem_not_counted_for_evict", facts->memory_in_transit);
    line_zeros(info, "mem_replication_backlog mem_clients_slaves");
    line_number(info, "mem_clients_normal", server_charged_bytes(stats));
    line_number(info, "mem_aof_buffer", facts->aof_pending_bytes);
    line_number(info, "mem_snapshot_kept", facts->snapshot_kept_bytes);
    line_text(info, "mem_allocator", mem_allocator_name());
    line_ratio(info, "allocator_frag_ratio", facts->memory_active, facts->memory_used);
    line_number(info, "allocator_frag_bytes", since(facts->memory_active, facts->memory_used));
    line_ratio(info, "allocator_rss_ratio", facts->memory_resident, facts->memory_active);
    line_number(info, "allocator_rss_bytes", since(facts->memory_resident, facts->memory_active));
    line_number(info, "active_defrag_running", facts->is_defragmenting);
    line_number(info, "active_defrag_hits", facts->defrag_moved);
    line_number(info, "active_defrag_key_hits", facts->defrag_moved);
    line_number(info, "lazyfree_pending_objects", 0);
}

static void info_tier(struct info *info)
{
    const struct host_tier *tier = &info->facts.tier;
    line_bytes(info, "max_data", tier->max_data);
    line_number(info, "max_data_used", tier->used);
    line_number(info, "max_data_effective", tier->max_data_effective);
    line_bytes(info, "data_in_memory", since(tier->data_bytes, tier->cold_bytes));
    line_bytes(info, "data_on_disk_only", tier->cold_bytes);
    line_number(info, "cold_keys", tier->cold_keys);
    line_number(info, "unsaved_bytes", tier->unsaved_bytes);
    line_number(info, "writes_wait_for_snapshots", tier->writes_wait);
    line_number(info, "tier_lookups", tier->lookups);
    line_number(info, "tier_misses", tier->misses);
    line_percent(info, "tier_hit_rate", tier->lookups + 1 - tier->misses, tier->lookups + 1);
    line_number(info, "cold_loads", tier->loads);
    line_number(info, "cold_reloads", tier->reloads);
    line_number(info, "cold_reads", tier->reads);
    line_number(info, "cold_read_bytes", tier->read_bytes);
    line_number(info, "cold_read_usec", tier->read_us);
    line_ratio(info, "cold_read_usec_per_read", tier->read_us, tier->reads);
    line_number(info, "cold_reads_blocking", tier->blocking_reads);
    line_number(info, "cold_reads_failed", tier->failed_reads);
}

static void info_loading(struct info *info)
{
    const struct host_facts *facts = &info->facts;
    line_number(info, "loading_start_time", facts->started_ms / 1000);
    line_number(info, "loading_total_bytes", facts->loading_total_bytes);
    line_number(info, "loading_loaded_bytes", facts->loading_done_bytes);
    line_percent(info, "loading_loaded_perc", facts->loading_done_bytes,
                 facts->loading_total_bytes);
    buffer_printf(&info->text, "loading_eta_seconds:%" PRId64 "\r\n", facts->loading_left_s);
}

/* A snapshot is what Redis calls an RDB save, and it also shortens the log: an AOF rewrite. */
static void info_persistence(struct info *info)
{
    const struct host_facts *facts = &info->facts;
    const char *last = facts->snapshot_last_ok ? "ok" : "err";
    int64_t current_s = -1;
    if (facts->snapshot_running) {
        current_s = (int64_t)(since(facts->now_ms, facts->snapshot_started_ms) / 1000);
    }
    line_number(info, "loading", facts->loading);
    line_number(info, "async_loading", 0);
    line_number(info, "current_cow_size", facts->snapshot_kept_bytes);
    line_number(info, "rdb_changes_since_last_save", facts->writes_since_snapshot);
    line_number(info, "rdb_bgsave_in_progress", facts->snapshot_running);
    line_number(info, "rdb_last_save_time", facts->snapshot_last_ms / 1000);
    line_text(info, "rdb_last_bgsave_status", last);
    line_number(info, "rdb_last_bgsave_time_sec", facts->snapshot_last_duration_ms / 1000);
    buffer_printf(&info->text, "rdb_current_bgsave_time_sec:%" PRId64 "\r\n", current_s);
    line_number(info, "rdb_saves", facts->snapshot_count);
    line_number(info, "rdb_last_cow_size", facts->snapshot_kept_bytes);
    line_number(info, "aof_enabled", admin_has_log(info->ctx->host));
    line_number(info, "aof_rewrite_in_progress", facts->snapshot_running);
    line_number(info, "aof_rewrite_scheduled", 0);
    line_number(info, "aof_last_rewrite_time_sec", facts->snapshot_last_duration_ms / 1000);
    buffer_printf(&info->text, "aof_current_rewrite_time_sec:%" PRId64 "\r\n", current_s);
    line_text(info, "aof_last_bgrewrite_status", last);
    line_number(info, "aof_rewrites", facts->snapshot_count);
    line_number(info, "aof_last_cow_size", facts->snapshot_kept_bytes);
    line_zeros(info, "module_fork_in_progress module_fork_last_cow_size");
    line_text(info, "aof_last_write_status", facts->disk_full ? "err" : "ok");
    line_number(info, "aof_current_size", facts->aof_log_bytes);
    line_number(info, "aof_buffer_length", facts->aof_pending_bytes);
    line_text(info, "aof_fsync", facts->aof_sync_name);
    line_number(info, "aof_disk_bytes", facts->aof_disk_bytes);
    line_number(info, "aof_sequence", facts->aof_sequence);
    line_number(info, "aof_synced_sequence", admin_synced_sequence(facts));
    line_number(info, "aof_writes", facts->aof_writes);
    line_number(info, "aof_syncs", facts->aof_syncs);
    line_number(info, "aof_sync_last_usec", facts->aof_sync_last_us);
    line_number(info, "aof_sync_max_usec", facts->aof_sync_max_us);
    line_number(info, "disk_full", facts->disk_full);
    line_number(info, "disk_stalled", facts->disk_stalled);
    line_number(info, "scrub_in_progress", facts->scrub_running);
    line_number(info, "scrub_last_time", facts->scrub_last_ms / 1000);
    line_number(info, "scrub_passes", facts->scrub_passes);
    line_number(info, "scrub_bytes_read", facts->scrub_bytes_read);
    line_number(info, "scrub_files_found", facts->scrub_files_found);
    line_number(info, "scrub_files_mended", facts->scrub_files_mended);
    line_number(info, "files_damaged", facts->damaged_files);
    if (facts->loading) {
        info_loading(info);
    }
}

static void info_stats(struct info *info)
{
    const struct host_facts *facts = &info->facts;
    const struct host *host = info->ctx->host;
    const struct server_stats *stats = server_stats(host->server);
    line_number(info, "total_connections_received", stats->connections_total);
    line_number(info, "total_commands_processed", facts->commands_processed);
    line_number(info, "noop_writes", facts->noop_writes);
    line_number(info, "instantaneous_ops_per_sec", facts->ops_per_second);
    line_number(info, "total_net_input_bytes", stats->bytes_in);
    line_number(info, "total_net_output_bytes", stats->bytes_out);
    line_number(info, "total_net_repl_input_bytes", facts->cluster_bytes_in);
    line_number(info, "total_net_repl_output_bytes", facts->cluster_bytes_out);
    line_ratio(info, "instantaneous_input_kbps", facts->bytes_in_per_second, 1024);
    line_ratio(info, "instantaneous_output_kbps", facts->bytes_out_per_second, 1024);
    line_number(info, "rejected_connections", stats->connections_rejected);
    line_number(info, "rate_limited_requests", facts->rate_refused);
    line_number(info, "sync_full", 0);
    line_number(info, "sync_partial_ok", 0);
    line_number(info, "sync_partial_err", 0);
    line_number(info, "expired_keys", keyspace_stats(host->keyspace).expired);
    line_ratio(info, "expired_keys_per_sec", facts->expired_per_second_x100, 100);
    line_number(info, "evicted_keys", facts->evicted);
    line_number(info, "redelivered_jobs", facts->redelivered);
    line_number(info, "redeliver_dropped_pops", facts->redeliver_dropped);
    line_number(info, "redeliver_unsettled_pops", facts->redeliver_unsettled);
    line_number(info, "evicted_clients", stats->evicted);
    line_number(info, "evicted_scripts",
                since(catalog_evicted(host->keyspace), host->evicted_scripts_before));
    line_number(info, "keyspace_hits", facts->hits);
    line_number(info, "keyspace_misses", facts->misses);
    lines_of_push(info);
    line_zeros(info,
               "latest_fork_usec total_forks migrate_cached_sockets "
               "slave_expires_tracked_keys unexpected_error_replies io_threaded_reads_processed "
               "io_threaded_writes_processed");
    line_number(info, "total_error_replies", host->meter->errors.total);
    line_number(info, "acl_access_denied_auth", host->acl->auth_failures);
    const uint64_t *denied = host->acl->denials.counts;
    line_number(info, "acl_access_denied_cmd", denied[ACL_DENIED_COMMAND]);
    line_number(info, "acl_access_denied_key",
                denied[ACL_DENIED_KEY] + denied[ACL_DENIED_OTHER_KEYS]);
    line_number(info, "acl_access_denied_channel", denied[ACL_DENIED_CHANNEL]);
    line_number(info, "acl_access_denied_db", denied[ACL_DENIED_DATABASE]);
    line_number(info, "client_output_buffer_limit_disconnections", stats->output_closed);
    line_number(info, "input_dropped_connections", stats->input_dropped);
    line_number(info, "protocol_errors", stats->protocol_errors);
}

static void info_standby(struct info *info)
{
    struct standby_record record = standby_here(info->ctx->host->keyspace);
    char position[POSITION_TEXT_BYTES + 1] = "";
    line_text(info, "standby_state", standby_state_name(record.state));
    if (record.state != STANDBY_NONE) {
        line_text(info, "standby_position", position_write(record.position, position).data);
        line_number(info, "standby_lag_ms", standby_lag_ms(&record, info->facts.now_ms));
    }
}

static void info_sentinel(struct info *info)
{
    line_number(info, "sentinel_masters", 1);
    line_zeros(info, "sentinel_tilt sentinel_running_scripts sentinel_scripts_queue_length "
                     "sentinel_simulate_failure_flags");
    sentinel_info(info->ctx, &info->text);
}

/* In Redis's words (admin/roles.h).  What replicates here is Raft, below. */
static void info_replication(struct info *info)
{
    struct master_address master;
    bool is_replica = roles_is_replica(info->ctx, &master);
    line_text(info, "role", is_replica ? "slave" : "master");
    if (is_replica) {
        line_text(info, "master_host", master.host);
        line_number(info, "master_port", master.port);
        line_text(info, "master_link_status", master.is_up ? "up" : "down");
        line_number(info, "slave_repl_offset", info->facts.aof_sequence);
        line_zeros(info, "master_sync_in_progress slave_read_only");
    }
    uint32_t replicas = is_replica ? 0 : roles_replica_count(info->ctx->host, info->facts.groups);
    line_number(info, "connected_slaves", replicas);
    if (replicas > 0) {
        sentinel_info_replicas(info->ctx, replicas, info->facts.aof_sequence, &info->text);
    }
    line_text(info, "master_failover_state", "no-failover");
    line_text(info, "master_replid", info->facts.run_id);
    line_text(info, "master_replid2", "0000000000000000000000000000000000000000");
    line_number(info, "master_repl_offset", info->facts.aof_sequence);
    line_text(info, "second_repl_offset", "-1");
    line_number(info, "repl_backlog_active", 0);
    line_number(info, "repl_backlog_size", 0);
    line_number(info, "repl_backlog_first_byte_offset", 0);
    line_number(info, "repl_backlog_histlen", 0);
    line_number(info, "psync_replicas", info->facts.psync_replicas);
    if (info->facts.psync_replicas > 0) {
        info->ctx->host->stream.psync_describe(info->ctx->host->stream.psync, &info->text);
    }
}

static void info_cpu(struct info *info)
{
    const struct host_facts *facts = &info->facts;
    line_seconds(info, "used_cpu_sys", facts->cpu_system_us);
    line_seconds(info, "used_cpu_user", facts->cpu_user_us);
    line_seconds(info, "used_cpu_sys_children", facts->cpu_system_children_us);
    line_seconds(info, "used_cpu_user_children", facts->cpu_user_children_us);
    line_number(info, "cpu_limit_millicores", facts->millicores);
}

static void info_modules(struct info *info)
{
    modules_info(info->ctx, &info->text);
}

static void info_commandstats(struct info *info)
{
    const struct command_stats *all = info->ctx->host->meter->commands;
    for (uint32_t id = 0; id < command_rows(); id++) {
        const struct command_stats *stats = &all[id];
        if (stats->calls == 0 && stats->rejected == 0 && stats->failed == 0) {
            continue;
        }
        double usec = (double)stats->nanoseconds / 1000;
        buffer_printf(&info->text,
                      "cmdstat_%s:calls=%" PRIu64 ",usec=%" PRIu64
                      ",usec_per_call=%.2f,rejected_calls=%" PRIu64 ",failed_calls=%" PRIu64 "\r\n",
                      command_at(id)->full_name, stats->calls, stats->nanoseconds / 1000,
                      stats->calls == 0 ? 0 : usec / (double)stats->calls, stats->rejected,
                      stats->failed);
    }
}

static void info_errorstats(struct info *info)
{
    const struct error_stats *stats = &info->ctx->host->meter->errors;
    for (uint32_t i = 0; i < stats->count; i++) {
        buffer_printf(&info->text, "errorstat_%s:count=%" PRIu64 "\r\n", stats->words[i].word,
                      stats->words[i].count);
    }
}

static void info_latencystats(struct info *info)
{
    const struct command_stats *all = info->ctx->host->meter->commands;
    for (uint32_t id = 0; id < command_rows(); id++) {
        if (all[id].calls > 0) {
            buffer_printf(
                &info->text, "latency_percentiles_usec_%s:p50=%.3f,p99=%.3f,p99.9=%.3f\r\n",
                command_at(id)->full_name, (double)command_stats_percentile(&all[id], 500) / 1000,
                (double)command_stats_percentile(&all[id], 990) / 1000,
                (double)command_stats_percentile(&all[id], 999) / 1000);
        }
    }
}

static void info_cluster(struct info *info)
{
    line_number(info, "cluster_enabled", conn_port_kind(info->ctx->conn) == PORT_SLOTS);
}

/* The nodes with replicas that stand still: n2=85,n3=1. */
static void info_raft_stuck(struct info *info)
{
    struct host *host = info->ctx->host;
    const char *separator = "";
    buffer_append_text(&info->text, "raft_replicas_stuck:");
    for (uint32_t i = 0; i < host_member_count(host); i++) {
        struct host_member member = host_member(host, i);
        if (member.replicas_stuck > 0) {
            buffer_printf(&info->text, "%s%s=%u", separator, member.id, member.replicas_stuck);
            separator = ",";
        }
    }
    buffer_append_text(&info->text, "\r\n");
}

static void info_raft(struct info *info)
{
    const struct host_facts *facts = &info->facts;
    line_number(info, "ready", facts->is_ready);
    line_text(info, "not_ready_reason", facts->not_ready_reason);
    line_number(info, "raft_groups", facts->raft_groups);
    line_number(info, "raft_groups_led", facts->raft_groups_led);
    line_number(info, "raft_groups_suspect", facts->raft_suspects);
    line_number(info, "raft_groups_contradicted", facts->raft_contradicted);
    line_number(info, "raft_forks_aside", facts->forks_aside);
    line_number(info, "raft_power_loss_recovery_time", facts->power_loss_recovered_s);
    line_number(info, "raft_groups_without_majority", facts->raft_no_majority);
    line_text(info, "raft_no_majority_since", facts->raft_no_majority_since);
    info_raft_stuck(info);
    line_number(info, "raft_term", facts->term);
    line_number(info, "raft_elections", facts->raft_elections);
    line_number(info, "raft_leader_changes", facts->raft_leader_changes);
    line_number(info, "raft_commit_lag", facts->raft_commit_lag);
    line_number(info, "raft_apply_lag", facts->raft_apply_lag);
    line_number(info, "raft_follower_lag_max", facts->raft_follower_lag);
    line_number(info, "raft_log_sequence", facts->aof_sequence);
    line_number(info, "raft_log_synced_sequence", admin_synced_sequence(facts));
    line_number(info, "raft_log_bytes", facts->aof_log_bytes);
    line_number(info, "forward_sent", facts->forward_sent);
    line_number(info, "forward_answered", facts->forward_answered);
    line_number(info, "forward_repeated", facts->forward_repeated);
    line_number(info, "forward_expired", facts->forward_expired);
    line_number(info, "forward_waiting", facts->forward_waiting);
    line_number(info, "read_index_reads", facts->local_reads);
    line_number(info, "read_index_reads_to_leader", facts->local_reads_to_leader);
    line_number(info, "quorum_reads", facts->quorum_reads);
    line_number(info, "quorum_reads_to_leader", facts->quorum_to_leader);
    line_number(info, "quorum_reads_failed", facts->quorum_failed);
    line_number(info, "replica_contradictions", facts->quorum_contradictions);
    line_number(info, "snapshots_fetched", facts->snapshot_transfers_fetched);
    line_number(info, "snapshots_sent", facts->snapshot_transfers_sent);
    line_number(info, "snapshots_failed", facts->snapshot_transfers_failed);
    line_number(info, "snapshots_under_way", facts->snapshot_transfers_running);
    line_number(info, "log_fetched_bytes", facts->log_fetched_bytes);
    line_number(info, "deltas_fetched", facts->deltas_fetched);
    line_number(info, "deltas_sent", facts->deltas_sent);
    line_number(info, "deltas_rejected", facts->deltas_rejected);
    line_number(info, "delta_bytes", facts->delta_bytes);
    line_number(info, "delta_whole_bytes", facts->delta_whole_bytes);
    line_number(info, "cluster_links_up", facts->cluster_links);
    line_number(info, "cluster_nodes_relayed", facts->nodes_relayed);
    line_number(info, "cluster_net_input_bytes", facts->cluster_bytes_in);
    line_number(info, "cluster_net_output_bytes", facts->cluster_bytes_out);
}

static void info_gossip_packets(struct info *info)
{
    static const char *const drops[HOST_GOSSIP_DROPS] = {
        [HOST_GOSSIP_KEY] = "gossip_dropped_key",
        [HOST_GOSSIP_MALFORMED] = "gossip_dropped_malformed",
        [HOST_GOSSIP_CLUSTER] = "gossip_dropped_cluster",
        [HOST_GOSSIP_TARGET] = "gossip_dropped_target",
        [HOST_GOSSIP_STRANGER] = "gossip_dropped_stranger",
        [HOST_GOSSIP_IDENTITY] = "gossip_dropped_identity",
        [HOST_GOSSIP_STALE] = "gossip_dropped_stale",
        [HOST_GOSSIP_REPLAYED] = "gossip_dropped_replayed",
    };
    const struct host_facts *facts = &info->facts;
    line_number(info, "gossip_incarnation", facts->gossip_incarnation);
    line_number(info, "gossip_health", facts->gossip_health);
    line_number(info, "gossip_probes", facts->gossip_probes);
    line_number(info, "gossip_probes_indirect", facts->gossip_probes_indirect);
    line_number(info, "gossip_probes_failed", facts->gossip_probes_failed);
    line_number(info, "gossip_refutations", facts->gossip_refutations);
    line_number(info, "gossip_late_steps", facts->gossip_late_steps);
    line_number(info, "gossip_packets_in", facts->gossip_packets_in);
    line_number(info, "gossip_packets_out", facts->gossip_packets_out);
    for (uint32_t i = 0; i < HOST_GOSSIP_DROPS; i++) {
        line_number(info, drops[i], facts->gossip_dropped[i]);
    }
}

static void info_changes(struct info *info)
{
    line_number(info, "changes_consumers", info->facts.backlog.consumers);
    line_number(info, "changes_memory", info->facts.backlog.bytes);
    line_number(info, "changes_backlog_limit", info->facts.backlog.limit_bytes);
    line_number(info, "changes_backlog_seconds", info->facts.backlog.kept_s);
}

static void info_search(struct info *info)
{
    index_stats_info(info->ctx->host->keyspace->indexes, &info->text);
}

static void info_transactions(struct info *info)
{
    const struct txn_stats *txn = &info->facts.txn;
    line_number(info, "txn_writes", txn->writes);
    line_number(info, "txn_reads", txn->reads);
    line_number(info, "txn_pipelined", txn->pipelined);
    line_number(info, "txn_failed", txn->failures);
    line_number(info, "txn_running", txn->running);
    line_number(info, "txn_groups", txn->groups);
    line_number(info, "txn_usec", txn->time_us);
    line_number(info, "txn_rounds", txn->rounds);
    line_number(info, "txn_repeats", txn->repeats);
    line_number(info, "txn_runs", txn->runs);
    line_number(info, "txn_pauses", txn->pauses);
    line_number(info, "txn_delegated", txn->delegated);
    line_number(info, "txn_skipped", txn->skipped);
    line_number(info, "txn_lock_waits", txn->waits);
    line_number(info, "txn_locks_taken_away", txn->wounds);
    line_number(info, "txn_resolved", txn->resolved);
    struct contended_shown keys[CONTENDED_KEYS];
    const struct command_ctx *ctx = info->ctx; /* a script's has no connection */
    bool shows_keys = ctx->conn != NULL && acl_shows_all_keys(ctx->host->acl, conn_info(ctx->conn));
    if (ctx->caller != NULL) {
        const struct acl_user *user = acl_users_find(&ctx->host->acl->users, ctx->caller->user);
        shows_keys = user != NULL && acl_may_read_all(user);
    }
    uint32_t count = shows_keys ? txn_stats_contended(txn, keys) : 0;
    for (uint32_t i = 0; i < count; i++) {
        buffer_printf(&info->text, "txn_contended%u:key=%s,waits=%" PRIu64 "\r\n", i, keys[i].name,
                      keys[i].waits);
    }
}

static void info_gossip(struct info *info)
{
    struct host *host = info->ctx->host;
    static const char *const states[] = { "ALIVE", "SUSPECT", "DEAD", "LEFT" };
    static const char *const lines[] = { "gossip_members_alive", "gossip_members_suspect",
                                         "gossip_members_dead", "gossip_members_left" };
    uint32_t counts[ARRAY_COUNT(states)] = { 0 };
    for (uint32_t i = 0; i < host_member_count(host); i++) {
        struct host_member member = host_member(host, i);
        for (uint32_t s = 0; s < ARRAY_COUNT(states); s++) {
            counts[s] += strcmp(states[s], member.state) == 0;
        }
    }
    line_number(info, "gossip_members", host_member_count(host));
    for (uint32_t s = 0; s < ARRAY_COUNT(states); s++) {
        line_number(info, lines[s], counts[s]);
    }
    info_gossip_packets(info);
}

static uint64_t keys_in(const struct kv_database *databases)
{
    uint64_t keys = 0;
    for (uint32_t i = 0; i < DATABASES; i++) {
        keys += databases[i].keys;
    }
    return keys;
}

/* This node's share of the partitions, and of the keys in all databases. */
static void lines_of_share(struct info *info)
{
    struct host *host = info->ctx->host;
    struct host_member self = { 0 };
    int32_t self_at = 0;
    for (uint32_t i = 0; i < host_member_count(host) && !self.is_self; i++) {
        struct host_member member = host_member(host, i);
        if (member.is_self) {
            self = member;
            self_at = (int32_t)i;
        }
    }
    uint32_t width = host->keyspace->count / (info->facts.groups > 0 ? info->facts.groups : 1);
    struct kv_database led[DATABASES] = { 0 };
    struct kv_database followed[DATABASES] = { 0 };
    for (uint32_t first = 0; first < host->keyspace->count; first += width) {
        bool is_led = host_partition(host, first).leader == self_at;
        for (uint32_t at = first; at < first + width; at++) {
            kv_databases_add(host->keyspace->partitions[at], is_led ? led : followed);
        }
    }
    line_number(info, "partitions_held", self.partitions_held);
    line_number(info, "partitions_led", self.partitions_led);
    line_number(info, "keys_held", keys_in(led) + keys_in(followed));
    line_number(info, "keys_led", keys_in(led));
}

static void info_partitions(struct info *info)
{
    const struct keyspace *keyspace = info->ctx->host->keyspace;
    line_number(info, "partitions", keyspace->count);
    line_number(info, "families", keyspace->families != NULL ? keyspace->families->count : 0);
    line_number(info, "groups", info->facts.groups);
    line_number(info, "split_data_percent", info->facts.split_data_percent);
    line_number(info, "split_spanning_percent", info->facts.split_spanning_percent);
    lines_of_share(info);
    line_number(info, "partitions_damaged", info->facts.damaged_partitions);
    line_number(info, "partitions_disputed", info->facts.disputed_partitions);
    line_number(info, "verify_comparisons", info->facts.verify_rounds);
    line_number(info, "verify_keys_read", info->facts.verify_keys_read);
    line_number(info, "verify_keys_wrong", info->facts.verify_keys_wrong);
    line_number(info, "verify_keys_mended", info->facts.verify_keys_mended);
    line_number(info, "verify_leaders_wrong", info->facts.verify_handed_over);
    line_number(info, "session_clients", info->facts.session_clients);
    line_number(info, "session_memory", info->facts.sessions_memory);
    line_number(info, "session_refused_writes", info->facts.sessions_refused);
}

/* What DBSIZE counts on this port.  A script or another node has not waited for a census, and gets
 * what this node holds. */
static void info_keyspace(struct info *info)
{
    struct command_ctx *ctx = info->ctx;
    const struct host *host = ctx->host;
    struct kv_database sums[DATABASES] = { 0 };
    bool counted[PARTITIONS_MAX];
    memset(counted, true, sizeof(counted));
    if (conn_port_kind(ctx->conn) == PORT_SLOTS) {
        slots_counted(ctx, counted);
    }
    for (uint32_t i = 0; i < host->keyspace->count; i++) {
        if (ctx->conn == NULL) {
            kv_databases_add(host->keyspace->partitions[i], sums);
        } else if (counted[i]) {
            host->view->census_add(host->cluster, i, sums);
        }
    }
    for (uint32_t i = 0; i < DATABASES; i++) {
        struct kv_database one = sums[i];
        if (one.keys == 0) {
            continue;
        }
        uint64_t expire_ms =
            one.volatile_keys == 0 ? 0 : (uint64_t)(one.expire_ms_sum / one.volatile_keys);
        buffer_printf(&info->text,
                      "db%u:keys=%" PRIu64 ",expires=%" PRIu64 ",avg_ttl=%" PRIu64 "\r\n", i,
                      one.keys, one.volatile_keys, since(expire_ms, info->ctx->now_ms));
    }
}
