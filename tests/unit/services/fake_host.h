/*
 * fake_host.h — a node for admin commands to look at, and connections without a network.
 *
 * Implements host.h over plain data that a test sets and reads, and the part of server.h
 * that commands use over a list of struct conn.  A program that includes this links none of the
 * real server.
 */
#pragma once

#include "base/mem.h"
#include "command/command.h"
#include "network/server/reply_delivery_tracking.h"
#include "network/server/server.h"
#include "services/acl/acl.h"
#include "services/host/host.h"
#include "services/push/push.h"

#include <stdio.h>

enum { FAKE_CONNS_MAX = 8, FAKE_OPTIONS_MAX = 16 };

struct conn {
    struct conn_info info; /* first: see conn_info */
    struct server *server;
    bool is_live, is_closing, is_killed;
};

struct server {
    struct server_options options;
    struct server_stats stats;
    struct conn conns[FAKE_CONNS_MAX];
};

struct cluster {
    struct fake_host *fake;
};

struct config {
    char values[FAKE_OPTIONS_MAX][64];
    bool can_rewrite;
};

struct fake_host {
    struct host host;
    struct server server;
    struct keyspace keyspace;
    struct host_facts facts;
    struct host_member members[3];
    uint32_t member_count;
    struct host_partition partition;
    struct host_ring_point points[8];
    uint32_t ring_count;
    struct meter meter;
    struct host_view view;
    struct host_control control;
    struct cluster cluster;
    struct config config;
    struct samples samples;
    enum host_failover failover_result;
    enum host_change change_result;
    const char *change_error;
    uint64_t settings[2];
    struct host_move move; /* the first; the others differ in their partition */
    uint32_t move_count;
    char met[96]; /* the seed */
    struct host_moves moves;
    uint32_t failover_partition, forgotten, drained;
    bool drain_cancelled;
    int32_t failover_member;
    int snapshot_result, shutdown_result;
    uint32_t snapshots, shutdowns, stat_resets;
    uint64_t times_told;
    enum host_shutdown shutdown_how;
    bool pause_writes_only, is_expire_active, is_led_elsewhere;
    uint64_t pause_until_ms, slept_ms;
};

/* ── server.h ────────────────────────────────────────────────────────────────────────── */

struct conn_bytes conn_bytes(const struct conn *conn)
{
    (void)conn;
    return (struct conn_bytes){ 0 };
}

uint64_t conn_requests_begun(const struct conn *conn)
{
    return conn->info.commands;
}

void conn_report_activity(struct conn *conn)
{
    (void)conn;
}

bool conn_is_encrypted(const struct conn *conn)
{
    (void)conn;
    return false;
}

uint32_t conn_database(const struct conn *conn)
{
    return conn->info.settings.database;
}

struct conn *server_next_conn(struct server *server, struct conn *after)
{
    struct conn *conn = after == NULL ? server->conns : after + 1;
    while (conn < server->conns + FAKE_CONNS_MAX && (!conn->is_live || conn->is_killed)) {
        conn++;
    }
    return conn == server->conns + FAKE_CONNS_MAX ? NULL : conn;
}

struct conn *server_find_conn(struct server *server, uint64_t id)
{
    struct conn *conn = server_next_conn(server, NULL);
    while (conn != NULL && conn->info.id != id) {
        conn = server_next_conn(server, conn);
    }
    return conn;
}

bool conn_close_after_reply(struct conn *conn)
{
    bool was_open = !conn->is_closing;
    conn->is_closing = true;
    return was_open;
}

void conn_kill(struct conn *conn)
{
    conn->is_killed = true;
}

void conn_push(struct conn *conn, struct slice bytes)
{
    (void)conn;
    (void)bytes;
}

void conn_push_with_gap(struct conn *conn, struct slice bytes, struct gap *gap)
{
    (void)gap;
    conn_push(conn, bytes);
}

bool conn_may_keep(struct conn *conn, size_t size, uint64_t all)
{
    (void)conn;
    (void)size;
    (void)all;
    return true;
}

bool conn_drop(struct conn *conn)
{
    conn->is_closing = true;
    return true;
}

void receipts_doubt(const struct conn *subscriber)
{
    (void)subscriber;
}

void receipts_doubt_ended(const struct conn *subscriber)
{
    (void)subscriber;
}

const struct server_stats *server_stats(const struct server *server)
{
    return &server->stats;
}

struct server_options *server_options(struct server *server)
{
    return &server->options;
}

/* ── host.h ──────────────────────────────────────────────────────────────────────────────────── */

static struct fake_host *fake_of(struct host *host)
{
    return host->node;
}

static void fake_facts(struct host *host, enum facts_wanted wanted, struct host_facts *out)
{
    (void)wanted;
    *out = fake_of(host)->facts;
}

static uint64_t fake_time_us(struct host *host)
{
    return fake_of(host)->facts.now_ms * 1000 + fake_of(host)->times_told++;
}

static void fake_stats_reset(struct host *host)
{
    fake_of(host)->stat_resets++;
}

static const char *fake_option_names[FAKE_OPTIONS_MAX];

static const char *fake_config_name(uint32_t at)
{
    return fake_option_names[at];
}

static void fake_config_get(const struct config *config, uint32_t at, struct buffer *out)
{
    buffer_append_text(out, config->values[at]);
}

/* The value "bad" is refused, whatever the option. */
static int fake_config_set(struct host *host, const struct slice *pairs, uint32_t count,
                           struct buffer *error)
{
    for (uint32_t i = 0; i < count; i += 2) {
        if (slice_equal_nocase(pairs[i + 1], "bad")) {
            buffer_printf(error,
                          "ERR CONFIG SET failed (possibly related to argument '%.*s') - bad value",
                          (int)pairs[i].size, pairs[i].data);
            return -1;
        }
    }
    for (uint32_t i = 0; i < count; i += 2) {
        for (uint32_t at = 0; fake_option_names[at] != NULL; at++) {
            if (slice_equal_nocase(pairs[i], fake_option_names[at])) {
                (void)snprintf(fake_of(host)->config.values[at], 64, "%.*s", (int)pairs[i + 1].size,
                               pairs[i + 1].data);
            }
        }
    }
    return 0;
}

static int fake_config_rewrite(struct host *host, struct buffer *error)
{
    if (host->options.config->can_rewrite) {
        return 0;
    }
    buffer_append_text(error, "ERR The server is running without a config file");
    return -1;
}

static int fake_snapshot_start(struct host *host)
{
    fake_of(host)->snapshots += fake_of(host)->snapshot_result == 0;
    return fake_of(host)->snapshot_result;
}

static int fake_shutdown(struct host *host, enum host_shutdown how)
{
    fake_of(host)->shutdowns++;
    fake_of(host)->shutdown_how = how;
    return fake_of(host)->shutdown_result;
}

static void fake_pause(struct host *host, uint64_t until_ms, bool writes_only)
{
    fake_of(host)->pause_until_ms = until_ms;
    fake_of(host)->pause_writes_only = writes_only;
}

static void fake_sleep(struct host *host, uint64_t ms)
{
    fake_of(host)->slept_ms += ms;
}

static uint32_t fake_member_count(struct cluster *cluster)
{
    return cluster->fake->member_count;
}

static void fake_member(struct cluster *cluster, uint32_t at, struct host_member *out)
{
    *out = cluster->fake->members[at];
}

static void fake_partition(struct cluster *cluster, uint32_t partition, struct host_partition *out)
{
    (void)partition;
    *out = cluster->fake->partition;
}

static void fake_census_add(const struct cluster *cluster, uint32_t partition,
                            struct database_counts *sums)
{
    kv_databases_add(cluster->fake->keyspace.partitions[partition], sums);
}

static enum host_failover fake_failover(struct cluster *cluster, uint32_t partition, int32_t member)
{
    cluster->fake->failover_partition = partition;
    cluster->fake->failover_member = member;
    return cluster->fake->failover_result;
}

static bool fake_leads_cluster(const struct cluster *cluster)
{
    return !cluster->fake->is_led_elsewhere;
}

static enum host_change fake_change(struct cluster *cluster, struct buffer *error)
{
    CHECK(fake_leads_cluster(cluster)); /* changes are decided there alone */
    if (cluster->fake->change_result == HOST_CHANGE_REFUSED) {
        buffer_append_text(error, cluster->fake->change_error);
    }
    return cluster->fake->change_result;
}

static enum host_change fake_forget(struct cluster *cluster, uint32_t member, struct buffer *error)
{
    cluster->fake->forgotten = member;
    return fake_change(cluster, error);
}

static enum host_change fake_drain(struct cluster *cluster, uint32_t member, enum host_drain how,
                                   struct buffer *error)
{
    cluster->fake->drained = member;
    cluster->fake->drain_cancelled = how == HOST_DRAIN_CANCEL;
    return fake_change(cluster, error);
}

static enum host_change fake_force_moves(struct cluster *cluster)
{
    (void)cluster;
    return HOST_CHANGE_DONE;
}

static enum host_change fake_meet(struct cluster *cluster, const char *seed, struct buffer *error)
{
    (void)snprintf(cluster->fake->met, sizeof(cluster->fake->met), "%s", seed);
    return fake_change(cluster, error);
}

static bool fake_move_next(struct cluster *cluster, uint32_t *at, struct host_move *out)
{
    *out = cluster->fake->move;
    out->partition += *at;
    (void)snprintf(out->name, sizeof(out->name), "%u", out->partition);
    return (*at)++ < cluster->fake->move_count;
}

static void fake_moves(struct cluster *cluster, struct host_moves *out)
{
    *out = cluster->fake->moves;
}

static uint32_t fake_rebalance(struct cluster *cluster)
{
    (void)cluster;
    return 7;
}

static const char *fake_setting_name(uint32_t at)
{
    static const char *const names[] = { "apples", "pears", NULL };
    return names[at];
}

static void fake_setting_get(struct cluster *cluster, uint32_t at, struct buffer *out)
{
    buffer_printf(out, "%llu", (unsigned long long)cluster->fake->settings[at]);
}

static enum host_change fake_settings_set(struct cluster *cluster, const struct slice *pairs,
                                          uint32_t count, bool is_forced, struct buffer *error)
{
    (void)is_forced;
    cluster->fake->settings[0] = count;
    cluster->fake->settings[1] = pairs[count - 1].size;
    return fake_change(cluster, error);
}

static void fake_report(const struct cluster *cluster, struct buffer *out)
{
    buffer_printf(out, "partitions %u\n", cluster->fake->keyspace.count);
}

static uint32_t fake_ring_count(struct cluster *cluster)
{
    return cluster->fake->ring_count;
}

static void fake_ring_point(struct cluster *cluster, uint32_t at, struct host_ring_point *out)
{
    *out = cluster->fake->points[at];
}

/* ── life ────────────────────────────────────────────────────────────────────────────────────── */

/* A connection with an id of its own; the place says its port. */
static inline struct conn *fake_conn_add(struct fake_host *fake, uint32_t at)
{
    struct conn *conn = &fake->server.conns[at];
    *conn = (struct conn){ .is_live = true, .server = &fake->server };
    conn->info.id = at + 1;
    conn->info.protocol = PROTOCOL_RESP2;
    conn->info.login.authenticated = true;
    conn->info.created_ms = fake->facts.now_ms - 5000;
    conn->info.active_ms = fake->facts.now_ms;
    conn->info.descriptor = (int)at + 8;
    (void)snprintf(conn->info.address, sizeof(conn->info.address), "127.0.0.1:%u", 5000 + at);
    (void)snprintf(conn->info.local_address, sizeof(conn->info.local_address), "127.0.0.1:7001");
    return conn;
}

static inline void fake_host_functions(struct fake_host *fake)
{
    struct host *host = &fake->host;
    host->facts = fake_facts;
    host->time_us = fake_time_us;
    host->stats_reset = fake_stats_reset;
    host->options.name = fake_config_name;
    host->options.get = fake_config_get;
    host->options.set = fake_config_set;
    host->options.rewrite = fake_config_rewrite;
    host->snapshot_start = fake_snapshot_start;
    host->shutdown = fake_shutdown;
    host->pause = fake_pause;
    host->sleep = fake_sleep;
    host->is_expiry_active = &fake->is_expire_active;
    fake->view.member_count = fake_member_count;
    fake->view.member = fake_member;
    fake->view.partition = fake_partition;
    fake->view.census_add = fake_census_add;
    fake->control.failover = fake_failover;
    fake->control.leads_cluster = fake_leads_cluster;
    fake->control.forget = fake_forget;
    fake->control.drain = fake_drain;
    fake->control.force_moves = fake_force_moves;
    fake->control.meet = fake_meet;
    fake->control.upgrade = fake_change;
    fake->control.move_next = fake_move_next;
    fake->control.moves = fake_moves;
    fake->control.rebalance = fake_rebalance;
    fake->control.setting_name = fake_setting_name;
    fake->control.setting_get = fake_setting_get;
    fake->control.settings_set = fake_settings_set;
    fake->view.report = fake_report;
    fake->view.ring_count = fake_ring_count;
    fake->view.ring_point = fake_ring_point;
}

static inline void fake_option_add(struct fake_host *fake, uint32_t at, const char *name,
                                   const char *value)
{
    fake_option_names[at] = name;
    (void)snprintf(fake->config.values[at], sizeof(fake->config.values[at]), "%s", value);
}

static inline struct host_facts fake_facts_make(uint64_t now_ms)
{
    return (struct host_facts){
        .now_ms = now_ms,
        .started_ms = now_ms - 90061000,
        .version = "0.1.0",
        .git_revision = "abcdef",
        .node_id = "node1",
        .run_id = "1b8e2f7601b7d66c5d234706e2ee75b0593f26f9",
        .io_backend = "epoll",
        .aof_sync_name = "everysec",
        .maxmemory_policy = "noeviction",
        .port = 7001,
        .hz = 10,
        .memory_used = 1536,
        .memory_resident = 3072,
        .memory_peak = 2048,
        .snapshot_last_ok = true,
        .aof_synced_sequence = 1,
        .snapshot_last_ms = 1699999999000,
    };
}

/* A lone node with 16 partitions and the connections 1 and 2; ends with fake_host_deinit. */
static inline void fake_host_init(struct fake_host *fake, uint64_t now_ms)
{
    *fake = (struct fake_host){ .member_count = 1,
                                .ring_count = 2,
                                .is_expire_active = true,
                                .failover_result = HOST_FAILOVER_LONE };
    keyspace_init(&fake->keyspace, PARTITIONS_MIN, 7);
    meter_init(&fake->meter, 10000, 128, 0);
    fake->cluster.fake = fake;
    memset(fake_option_names, 0, sizeof(fake_option_names));
    fake->facts = fake_facts_make(now_ms);
    fake->members[0] = (struct host_member){
        .id = "node1",
        .address = "127.0.0.1:7001",
        .role = "leader",
        .leads_cluster = true,
        .state = "ALIVE",
        .disk = "OK",
        .version = "0.1.0",
        .cluster_port = 8001,
        .partitions_led = PARTITIONS_MIN,
        .partitions_held = PARTITIONS_MIN,
        .virtual_nodes = 128,
        .uptime_s = 90061,
        .is_self = true,
    };
    fake->partition = (struct host_partition){
        .state = "OK",
        .term = 1,
        .first_index = 1,
        .last_index = 10,
        .replica_count = 1,
        .replicas = { { .member = 0, .applied_index = 9 } },
    };
    fake->points[0] = (struct host_ring_point){ 5, 0 };
    fake->points[1] = (struct host_ring_point){ UINT64_MAX, 0 };
    fake_option_add(fake, 0, "maxmemory", "0");
    fake_option_add(fake, 1, "maxmemory-policy", "noeviction");
    fake_option_add(fake, 2, "timeout", "0");
    fake->host = (struct host){
        .node = fake,
        .keyspace = &fake->keyspace,
        .server = &fake->server,
        .meter = &fake->meter,
        .cluster = &fake->cluster,
        .view = &fake->view,
        .control = &fake->control,
        .options.config = &fake->config,
        .acl = acl_new(),
        .samples = &fake->samples,
        .version = "0.1.0",
        .redis_version = "7.2.4",
        .options.sentinel_master_name = "mymaster",
        .options.consistency_default = CONSISTENCY_STRONG,
        .options.debug = HOST_DEBUG_YES,
    };
    fake_host_functions(fake);
    (void)push_new(&fake->keyspace, &fake->server);
    (void)fake_conn_add(fake, 0);
    (void)fake_conn_add(fake, 1);
    fake->server.stats.clients = 2;
    fake->server.options.clients_max = 10000;
}

static inline void fake_host_deinit(struct fake_host *fake)
{
    for (uint32_t i = 0; i < FAKE_CONNS_MAX; i++) {
        buffer_free(&fake->server.conns[i].info.settings.name);
        buffer_free(&fake->server.conns[i].info.settings.lib_name);
        buffer_free(&fake->server.conns[i].info.settings.lib_version);
    }
    push_free(fake->keyspace.push);
    meter_deinit(&fake->meter);
    acl_free(fake->host.acl);
    keyspace_deinit(&fake->keyspace);
}
