/*
 * metrics.c — see metrics.h.
 *
 * A metric without labels is a row of the table: where its number stands, and what to divide it by.
 * Those with labels follow, each a function.  Labels come from the program's own tables (commands,
 * their groups, states), so their number is bounded.
 *
 * Read next: facts.h, stats.h.
 */
#include "services/stats/metrics.h"

#include "base/assert.h"
#include "services/acl/acl.h"
#include "services/admin/admin.h"
#include "services/search/index_stats.h"
#include "services/standby/standby.h"
#include "services/stats/families.h"

#include <inttypes.h>

enum { MS = 1000, US = 1000000 }; /* in a second */

/* What a row reads. */
enum source { FACTS, SERVER, KEYS, SOURCES };

struct row {
    const char *name, *type, *help;
    size_t offset, width;
    enum source source;
    uint32_t divisor;
};

#define ROW(source, struct_name, field, name, type, divisor, help)                                 \
    {                                                                                              \
        name, type, help, offsetof(struct struct_name, field),                                     \
            sizeof(((struct struct_name *)0)->field), source, divisor                              \
    }
#define FACT(field, ...) ROW(FACTS, host_facts, field, __VA_ARGS__)
#define SERVED(field, ...) ROW(SERVER, server_stats, field, __VA_ARGS__)
#define KEPT(field, ...) ROW(KEYS, kv_stats, field, __VA_ARGS__)

static const struct row rows[] = {
    FACT(started_ms, "start_time_seconds", "gauge", MS, "When the process began to serve."),
    FACT(clock_steps, "clock_steps_total", "counter", 1, "Times that the wall clock was set."),

    SERVED(clients, "clients", "gauge", 1, "Connections of clients."),
    SERVED(paused, "clients_held_back", "gauge", 1, "Of them not read right now."),
    SERVED(connections_total, "connections_total", "counter", 1, "Connections accepted."),
    SERVED(connections_rejected, "connections_rejected_total", "counter", 1,
           "Connections refused because of maxclients."),
    SERVED(output_closed, "connections_overrun_total", "counter", 1,
           "Connections closed because they did not take their replies."),
    SERVED(input_dropped, "connections_input_dropped_total", "counter", 1,
           "Connections whose waiting requests were dropped because the client had closed."),
    SERVED(evicted, "connections_evicted_total", "counter", 1,
           "Connections closed because of maxmemory-clients."),
    SERVED(protocol_errors, "protocol_errors_total", "counter", 1, "Malformed requests."),
    SERVED(bytes_in, "received_bytes_total", "counter", 1, "Received from clients."),
    SERVED(bytes_out, "sent_bytes_total", "counter", 1, "Sent to clients."),
    SERVED(input_buffer_bytes, "input_buffer_bytes", "gauge", 1, "Requests that wait."),
    SERVED(output_buffer_bytes, "output_buffer_bytes", "gauge", 1, "Replies that wait."),

    FACT(tls.connections, "tls_connections", "gauge", 1, "Connections that speak TLS."),
    FACT(tls.handshakes, "tls_handshakes_total", "counter", 1, "Handshakes that succeeded."),
    FACT(tls.handshakes_failed, "tls_handshakes_failed_total", "counter", 1,
         "Handshakes that failed, or took too long."),
    FACT(tls.plain_links, "cluster_plain_links", "gauge", 1,
         "Connections with other members that are not encrypted."),
    FACT(tls.has_reload_failed, "tls_reload_failed", "gauge", 1,
         "1: the files of TLS were wrong at the last SIGHUP; those of before are in use."),

    FACT(commands_processed, "commands_total", "counter", 1, "Commands of clients."),
    FACT(noop_writes, "noop_writes_total", "counter", 1,
         "Writes that changed nothing, and were answered without the log."),
    FACT(hits, "key_hits_total", "counter", 1, "Reads that found their key."),
    FACT(misses, "key_misses_total", "counter", 1, "Reads that did not."),

    KEPT(keys, "keys", "gauge", 1, "Keys held here."),
    KEPT(volatile_keys, "keys_with_expiry", "gauge", 1, "Of them with an expiry."),
    KEPT(expired, "keys_expired_total", "counter", 1, "Keys removed because they expired."),
    FACT(redelivered, "jobs_redelivered_total", "counter", 1,
         "Popped elements that this node has put back."),
    FACT(redeliver_dropped, "pops_dropped_total", "counter", 1,
         "Pops that it could not take back, since their key held another type."),
    FACT(redeliver_unsettled, "pops_unsettled", "gauge", 1,
         "Pops in the partitions that it leads whose replies are not known to have arrived."),
    KEPT(memory_bytes, "dataset_bytes", "gauge", 1, "Memory of keys, values and their tables."),

    FACT(memory_used, "memory_used_bytes", "gauge", 1, "Allocated."),
    FACT(memory_resident, "memory_resident_bytes", "gauge", 1, "Taken from the machine."),
    FACT(memory_limit_effective, "memory_limit_bytes", "gauge", 1,
         "maxmemory, or less in a container; 0: no limit."),
    FACT(evicts, "memory_evicts", "gauge", 1,
         "1: maxmemory-policy lets it evict keys at the limit."),
    FACT(tier.max_data_effective, "data_limit_bytes", "gauge", 1,
         "max-data, or more during a restore or as a standby; 0: all data is in memory."),
    FACT(tier.used, "data_used_bytes", "gauge", 1, "What counts against max-data."),
    FACT(tier.data_bytes, "data_bytes", "gauge", 1, "Keys and values, in memory or not."),
    FACT(tier.cold_bytes, "cold_bytes", "gauge", 1, "Values that are on disk only."),
    FACT(tier.cold_keys, "cold_keys", "gauge", 1, "Keys whose value is on disk only."),
    FACT(tier.unsaved_bytes, "unsaved_bytes", "gauge", 1,
         "Values that cannot leave memory before a snapshot."),
    FACT(tier.writes_wait, "writes_wait_for_snapshots", "gauge", 1,
         "1: unsaved values fill the memory, so writes wait."),
    FACT(tier.lookups, "tier_lookups_total", "counter", 1, "Keys of requests, with max-data."),
    FACT(tier.misses, "tier_misses_total", "counter", 1,
         "Keys of requests whose value was on disk only."),
    FACT(tier.reloads, "cold_reloads_total", "counter", 1,
         "Values read again soon after they had left memory."),
    FACT(tier.reads, "cold_reads_total", "counter", 1, "Reads of single values from disk."),
    FACT(tier.read_us, "cold_read_seconds_total", "counter", US,
         "What reads of single values took."),
    FACT(tier.blocking_reads, "cold_reads_blocking_total", "counter", 1,
         "Reads of single values for which all clients waited."),
    FACT(tier.failed_reads, "cold_reads_failed_total", "counter", 1,
         "Values that could not be read."),
    FACT(system_memory, "machine_memory_bytes", "gauge", 1,
         "What the machine or the container has."),
    FACT(millicores, "cpu_limit_cores", "gauge", 1000, "What the container may use; 0: no limit."),

    FACT(rate_refused, "rate_limited_requests_total", "counter", 1, "Requests over a limit."),
    FACT(disk_full, "disk_full", "gauge", 1, "1: the disk is full, and writes are refused."),
    FACT(disk_stalled, "disk_stalled", "gauge", 1, "1: writes to the log, or reads, hang."),
    FACT(faults, "faults", "gauge", 1, "Things that go wrong on purpose right now (FAULT)."),
    FACT(aof_disk_bytes, "log_disk_bytes", "gauge", 1, "Disk space of the log."),
    FACT(aof_log_bytes, "log_bytes", "gauge", 1, "Log since the last snapshot."),
    FACT(aof_pending_bytes, "log_pending_bytes", "gauge", 1, "Not written to the disk yet."),
    FACT(aof_writes, "log_writes_total", "counter", 1, "Writes to the log."),
    FACT(aof_syncs, "log_syncs_total", "counter", 1, "Syncs of the log."),
    FACT(aof_sync_last_us, "log_sync_last_seconds", "gauge", US, "What the last sync took."),

    FACT(snapshot_running, "snapshot_running", "gauge", 1, "1: a snapshot is being written."),
    FACT(snapshot_last_ok, "snapshot_ok", "gauge", 1, "0: the last snapshot failed."),
    FACT(snapshot_last_ms, "snapshot_time_seconds", "gauge", MS, "When the last good one ended."),
    FACT(snapshot_last_duration_ms, "snapshot_duration_seconds", "gauge", MS, "What it took."),
    FACT(snapshot_count, "snapshots_total", "counter", 1, "Snapshots written."),

    FACT(is_ready, "ready", "gauge", 1, "1: it counts in all its groups, and serves most keys."),
    FACT(groups, "groups", "gauge", 1, "Raft groups that share the partitions."),
    FACT(split_data_percent, "split_data_ratio", "gauge", 100,
         "The data, of the size at which one group splits on demand; 0: no such split can come."),
    FACT(split_spanning_percent, "split_spanning_ratio", "gauge", 100,
         "The share of recent requests that would span groups after that split."),
    FACT(raft_leaderless, "groups_without_leader", "gauge", 1,
         "Groups held here that nobody leads with a majority; the list of members counts, too."),
    FACT(raft_suspects, "groups_suspect", "gauge", 1,
         "Groups held here that do not count until they have everything again."),
    FACT(raft_contradicted, "groups_contradicted", "gauge", 1,
         "Groups held here with acknowledged writes that their leader lacks."),
    FACT(forks_aside, "forks_aside", "gauge", 1,
         "Folders in the data directory with acknowledged writes that the cluster has lost."),
    FACT(power_loss_recovered_s, "power_loss_recovery_timestamp_seconds", "gauge", 1,
         "When the cluster last recovered by itself from a power loss; 0 if not since the start."),
    FACT(damaged_partitions, "partitions_damaged", "gauge", 1,
         "Partitions that are not served because their files are damaged."),
    FACT(disputed_partitions, "partitions_disputed", "gauge", 1,
         "Partitions whose replicas differ while no majority agrees."),
    FACT(verify_keys_read, "verify_keys_read_total", "counter", 1,
         "Keys read to compare replicas."),
    FACT(verify_keys_wrong, "verify_keys_wrong_total", "counter", 1,
         "Keys that a replica held wrong, in partitions that this node led."),
    FACT(verify_keys_mended, "verify_keys_mended_total", "counter", 1, "Of them mended."),
    FACT(scrub_passes, "scrub_passes_total", "counter", 1, "Times that all files were read again."),
    FACT(scrub_bytes_read, "scrub_read_bytes_total", "counter", 1, "Bytes read for that."),
    FACT(scrub_files_found, "scrub_files_found_total", "counter", 1,
         "Files that were found damaged or missing."),
    FACT(scrub_files_mended, "scrub_files_mended_total", "counter", 1, "Of them mended."),
    FACT(damaged_files, "files_damaged", "gauge", 1,
         "Files that are damaged or missing, and not mended yet."),
    FACT(raft_elections, "elections_total", "counter", 1, "Elections that this node began."),
    FACT(raft_leader_changes, "leader_changes_total", "counter", 1, "Changes of leaders seen."),
    FACT(raft_commit_lag, "commit_lag_entries", "gauge", 1,
         "Entries logged here that no majority has yet."),
    FACT(raft_apply_lag, "apply_lag_entries", "gauge", 1, "Committed ones not applied here yet."),
    FACT(raft_follower_lag, "follower_lag_entries", "gauge", 1,
         "Entries that the slowest follower lacks of a group led here, the most."),

    FACT(forward_sent, "forwarded_total", "counter", 1, "Requests passed on to other nodes."),
    FACT(forward_expired, "forward_timeouts_total", "counter", 1,
         "Of them given up for want of an answer."),
    FACT(forward_waiting, "forward_waiting", "gauge", 1, "Of them not answered yet."),
    FACT(backlog.consumers, "changes_consumers", "gauge", 1, "Streams of changes that it serves."),
    FACT(backlog.bytes, "changes_memory_bytes", "gauge", 1, "Memory of them and of the backlog."),
    FACT(backlog.kept_s, "changes_backlog_seconds", "gauge", 1, "How far the backlog goes back."),
    FACT(psync_replicas, "psync_replicas", "gauge", 1, "Redis and Valkey replicas that it serves."),
    FACT(psync_lag_ms, "psync_lag_seconds", "gauge", MS, "How far the slowest of them is behind."),
    FACT(txn.writes, "txn_writes_total", "counter", 1,
         "Writes of this node's clients that were transactions across groups."),
    FACT(txn.reads, "txn_reads_total", "counter", 1, "Likewise reads."),
    FACT(txn.failures, "txn_failed_total", "counter", 1, "Those that were given up."),
    FACT(txn.running, "txn_running", "gauge", 1, "Those that are not answered yet."),
    FACT(txn.groups, "txn_groups_total", "counter", 1, "Groups that they have spanned."),
    FACT(txn.time_us, "txn_seconds_total", "counter", 1000000, "Time that they have taken."),
    FACT(txn.pipelined, "txn_pipelined_total", "counter", 1,
         "Writes that were in transactions only to keep the order of their pipelines."),
    FACT(txn.rounds, "txn_rounds_total", "counter", 1, "Their rounds of messages."),
    FACT(txn.repeats, "txn_repeats_total", "counter", 1, "Attempts that had to begin again."),
    FACT(txn.waits, "txn_lock_waits_total", "counter", 1,
         "Waits for a locked key in the groups that this node leads."),
    FACT(txn.wounds, "txn_locks_taken_away_total", "counter", 1,
         "Times that an older transaction took a younger one's locks."),
    FACT(txn.resolved, "txn_resolved_total", "counter", 1,
         "Transactions that were finished or undone without their coordinator."),
    FACT(local_reads, "read_index_reads_total", "counter", 1,
         "STRONG reads that this node's replica answered with a read index."),
    FACT(local_reads_to_leader, "read_index_reads_to_leader_total", "counter", 1,
         "Those that waited for one, and were handed on to the leader."),
    FACT(quorum_reads, "quorum_reads_total", "counter", 1,
         "Reads at QUORUM and ALL, one for each partition asked."),
    FACT(quorum_to_leader, "quorum_reads_to_leader_total", "counter", 1,
         "Of them handed on to the leader."),
    FACT(quorum_failed, "quorum_reads_failed_total", "counter", 1, "Of them answered by an error."),
    FACT(quorum_contradictions, "replica_contradictions_total", "counter", 1,
         "Reads for which replicas contradicted each other: one of them is damaged."),
    FACT(cluster_links, "cluster_links", "gauge", 1, "Connections to other nodes."),
    FACT(nodes_relayed, "cluster_nodes_relayed", "gauge", 1,
         "Nodes that this one reaches only through a third."),
    FACT(cluster_bytes_in, "cluster_received_bytes_total", "counter", 1,
         "Received from other nodes."),
    FACT(cluster_bytes_out, "cluster_sent_bytes_total", "counter", 1, "Sent to other nodes."),
    FACT(snapshot_transfers_running, "transfers_running", "gauge", 1,
         "Partitions on their way to or from this node."),
    FACT(snapshot_transfers_failed, "transfers_failed_total", "counter", 1,
         "Transfers of partitions that were begun in vain."),
    FACT(log_fetched_bytes, "log_fetched_bytes_total", "counter", 1,
         "Entries that this node has missed, and fetched from the disks of leaders."),
    FACT(gossip_health, "gossip_health", "gauge", 1,
         "Above 0 (up to 8): this node gets too little CPU time, or loses packets."),
};

/* ── text ────────────────────────────────────────────────────────────────────────────────────── */

static void heading(struct buffer *out, const char *name, const char *type, const char *help)
{
    buffer_printf(out, "# HELP minidb_%s %s\n# TYPE minidb_%s %s\n", name, help, name, type);
}

static void sample(struct buffer *out, const char *name, const char *label, const char *value,
                   uint64_t number)
{
    buffer_printf(out, "minidb_%s{%s=\"%s\"} %" PRIu64 "\n", name, label, value, number);
}

static uint64_t number_at(const void *data, const struct row *row)
{
    const char *field = (const char *)data + row->offset;
    uint64_t wide = 0;
    uint32_t half = 0;
    switch (row->width) {
    case sizeof(bool):
        return *field != 0;
    case sizeof(half):
        memcpy(&half, field, sizeof(half));
        return half;
    default:
        ASSERT(row->width == sizeof(wide));
        memcpy(&wide, field, sizeof(wide));
        return wide;
    }
}

static void row_write(struct buffer *out, const struct row *row, const void *data)
{
    uint64_t number = number_at(data, row);
    heading(out, row->name, row->type, row->help);
    if (row->divisor == 1) {
        buffer_printf(out, "minidb_%s %" PRIu64 "\n", row->name, number);
    } else {
        buffer_printf(out, "minidb_%s %.6f\n", row->name, (double)number / row->divisor);
    }
}

/* ── with labels ─────────────────────────────────────────────────────────────────────────────── */

static void about(struct buffer *out, const struct host_facts *facts)
{
    heading(out, "info", "gauge", "Always 1: which node this is, and of which version.");
    buffer_printf(out, "minidb_info{node=\"%s\",version=\"%s\",revision=\"%s\"} 1\n",
                  facts->node_id, facts->version, facts->git_revision);
    heading(out, "cpu_seconds_total", "counter", "CPU time.");
    buffer_printf(out,
                  "minidb_cpu_seconds_total{mode=\"user\"} %.6f\n"
                  "minidb_cpu_seconds_total{mode=\"system\"} %.6f\n",
                  (double)facts->cpu_user_us / US, (double)facts->cpu_system_us / US);
}

static void certificates(struct buffer *out, const struct host_facts *facts)
{
    static const char *const names[HOST_CERTIFICATES] = { "server", "client", "authority" };
    const double day_s = 86400;
    heading(out, "tls_certificate_expiry_days", "gauge", "Until a certificate in use expires.");
    for (uint32_t i = 0; i < HOST_CERTIFICATES; i++) {
        int64_t left_s = facts->tls.expiry_s[i] - (int64_t)(facts->now_ms / MS);
        if (facts->tls.expiry_s[i] != 0) {
            buffer_printf(out, "minidb_tls_certificate_expiry_days{certificate=\"%s\"} %.3f\n",
                          names[i], (double)left_s / day_s);
        }
    }
}

static void standby(struct buffer *out, const struct host *host, uint64_t now_ms)
{
    struct standby_record record = standby_here(host->keyspace);
    heading(out, "standby", "gauge", "1 in a standby cluster.");
    buffer_printf(out, "minidb_standby %d\n", record.state != STANDBY_NONE);
    heading(out, "standby_consistent", "gauge", "1 in a standby that has a state of its source.");
    buffer_printf(out, "minidb_standby_consistent %d\n", record.state == STANDBY_CONSISTENT);
    heading(out, "standby_lag_seconds", "gauge", "Age of a standby's position.");
    buffer_printf(out, "minidb_standby_lag_seconds %.3f\n",
                  (double)standby_lag_ms(&record, now_ms) / MS);
}

static void calls(struct buffer *out, const struct command_stats *all)
{
    heading(out, "command_calls_total", "counter", "Times that a command ran.");
    for (uint32_t id = 0; id < command_rows(); id++) {
        if (all[id].calls > 0) {
            sample(out, "command_calls_total", "command", command_at(id)->full_name, all[id].calls);
        }
    }
    heading(out, "command_failures_total", "counter", "Of them answered with an error.");
    for (uint32_t id = 0; id < command_rows(); id++) {
        if (all[id].calls > 0) {
            sample(out, "command_failures_total", "command", command_at(id)->full_name,
                   all[id].failed);
        }
    }
}

static void errors(struct buffer *out, const struct error_stats *stats)
{
    heading(out, "errors_total", "counter", "Error replies by their first word.");
    for (uint32_t i = 0; i < stats->count; i++) {
        sample(out, "errors_total", "code", stats->words[i].word, stats->words[i].count);
    }
    sample(out, "errors_total", "code", "other", stats->other);
}

/* Buckets are powers of two: from one microsecond to seventeen seconds they are shown. */
enum { BUCKET_FIRST = 10, BUCKET_LAST = 34 };

static void histogram(struct buffer *out, const char *name, const char *label, const char *value,
                      const struct command_stats *stats)
{
    uint64_t below = 0;
    for (uint32_t i = 0; i <= BUCKET_LAST; i++) {
        below += stats->histogram[i];
        if (i >= BUCKET_FIRST) {
            buffer_printf(out, "minidb_%s_bucket{%s=\"%s\",le=\"%.9g\"} %" PRIu64 "\n", name, label,
                          value, (double)(1ull << i) / 1e9, below);
        }
    }
    buffer_printf(out, "minidb_%s_bucket{%s=\"%s\",le=\"+Inf\"} %" PRIu64 "\n", name, label, value,
                  stats->calls);
    buffer_printf(out, "minidb_%s_sum{%s=\"%s\"} %.9f\n", name, label, value,
                  (double)stats->nanoseconds / 1e9);
    buffer_printf(out, "minidb_%s_count{%s=\"%s\"} %" PRIu64 "\n", name, label, value,
                  stats->calls);
}

static void durations(struct buffer *out, const struct command_stats *all)
{
    struct family families[FAMILIES_MAX];
    uint32_t count = families_sum(all, families);
    heading(
        out, "command_duration_seconds", "histogram",
        "What commands took to run, by their group; waiting for disk and majority is not in it.");
    for (uint32_t i = 0; i < count; i++) {
        histogram(out, "command_duration_seconds", "family", families[i].name, &families[i].sum);
    }
}

static void requests(struct buffer *out, const struct samples *samples)
{
    heading(out, "request_duration_seconds", "histogram",
            "From a client's request to its reply; estimated from samples.");
    histogram(out, "request_duration_seconds", "kind", "read", &samples->reads);
    histogram(out, "request_duration_seconds", "kind", "write", &samples->writes);
    heading(out, "request_part_seconds", "histogram",
            "What requests waited for here, also those of other nodes; estimated from samples.");
    for (enum request_part part = 0; part < REQUEST_PARTS; part++) {
        histogram(out, "request_part_seconds", "part", request_part_name(part),
                  &samples->parts[part]);
    }
}

static void versions(struct buffer *out, struct host *host)
{
    uint8_t version = host->keyspace->cluster_version;
    heading(out, "cluster_version_info", "gauge", "Always 1: the cluster version.");
    sample(out, "cluster_version_info", "version", version_name(version).text, 1);
    heading(out, "upgrade_pending", "gauge", "1: this program has a later cluster version.");
    buffer_printf(out, "minidb_upgrade_pending %d\n", version < VERSION_NEWEST);
    heading(out, "member_info", "gauge", "Always 1: the program that each member last ran.");
    for (uint32_t i = 0; i < host_member_count(host); i++) {
        struct host_member member = host_member(host, i);
        buffer_printf(out, "minidb_member_info{member=\"%s\",version=\"%.*s\"} 1\n", member.id,
                      (int)strcspn(member.version, "\"\\\n"), member.version);
    }
}

static void members(struct buffer *out, struct host *host)
{
    static const char *const states[] = { "ALIVE", "SUSPECT", "DEAD", "LEFT" };
    static const char *const names[] = { "alive", "suspect", "dead", "left" };
    uint32_t counts[ARRAY_COUNT(states)] = { 0 };
    struct host_member self = { .is_self = false };
    for (uint32_t i = 0; i < host_member_count(host); i++) {
        struct host_member member = host_member(host, i);
        self = member.is_self ? member : self;
        for (uint32_t s = 0; s < ARRAY_COUNT(states); s++) {
            counts[s] += strcmp(states[s], member.state) == 0;
        }
    }
    heading(out, "members", "gauge", "Nodes of the cluster, as this one sees them.");
    for (uint32_t s = 0; s < ARRAY_COUNT(states); s++) {
        sample(out, "members", "state", names[s], counts[s]);
    }
    heading(out, "partitions", "gauge", "Partitions that this node holds, and leads.");
    sample(out, "partitions", "role", "held", self.partitions_held);
    sample(out, "partitions", "role", "led", self.partitions_led);
    heading(out, "behind_bytes", "gauge", "What this node has to fetch to catch up, about.");
    buffer_printf(out, "minidb_behind_bytes %" PRIu64 "\n", self.behind_bytes);
    heading(out, "not_gaining", "gauge", "1: this node is behind, and gets no nearer.");
    buffer_printf(out, "minidb_not_gaining %d\n", self.is_not_gaining || self.replicas_stuck > 0);
    heading(out, "memory_full", "gauge", "1: it is over its limit, and can evict nothing.");
    buffer_printf(out, "minidb_memory_full %d\n", self.memory_percent > 100);
}

static void moves(struct buffer *out, struct host *host)
{
    struct host_moves all = { 0 };
    host->control->moves(host->cluster, &all);
    heading(out, "moves", "gauge", "Partitions that are not where they should be.");
    sample(out, "moves", "state", "running", all.running);
    sample(out, "moves", "state", "waiting", all.waiting);
    heading(out, "moves_left_bytes", "gauge", "What is still to be sent for them.");
    buffer_printf(out, "minidb_moves_left_bytes %" PRIu64 "\n", all.bytes_left);
}

static void contended(struct buffer *out, const struct host_facts *facts)
{
    struct contended_shown keys[CONTENDED_KEYS];
    uint32_t count = facts->metrics_name_keys ? txn_stats_contended(&facts->txn, keys) : 0;
    heading(out, "txn_contended_key_waits", "gauge",
            "Waits for the keys that are locked most, with metrics-name-keys yes.");
    for (uint32_t i = 0; i < count; i++) {
        sample(out, "txn_contended_key_waits", "key", keys[i].name, keys[i].waits);
    }
}

static void slow(struct buffer *out, const struct host *host)
{
    heading(out, "slow_commands_total", "counter", "Commands that went into SLOWLOG.");
    buffer_printf(out, "minidb_slow_commands_total %" PRIu64 "\n", host->meter->slowlog.next_id);
    heading(out, "auth_failures_total", "counter", "Wrong passwords.");
    buffer_printf(out, "minidb_auth_failures_total %" PRIu64 "\n", host->acl->auth_failures);
    const uint64_t *denied = host->acl->denials.counts;
    heading(out, "acl_denied_total", "counter", "Requests that their user may not send.");
    sample(out, "acl_denied_total", "reason", "command", denied[ACL_DENIED_COMMAND]);
    sample(out, "acl_denied_total", "reason", "key",
           denied[ACL_DENIED_KEY] + denied[ACL_DENIED_OTHER_KEYS]);
    sample(out, "acl_denied_total", "reason", "channel", denied[ACL_DENIED_CHANNEL]);
    sample(out, "acl_denied_total", "reason", "database", denied[ACL_DENIED_DATABASE]);
}

void metrics_write(struct host *host, struct buffer *out)
{
    struct host_facts facts = host_facts(host, FACTS_ALL);
    struct kv_stats keys = keyspace_stats(host->keyspace);
    const void *sources[SOURCES] = {
        [FACTS] = &facts, [SERVER] = server_stats(host->server), [KEYS] = &keys
    };
    about(out, &facts);
    for (uint32_t i = 0; i < ARRAY_COUNT(rows); i++) {
        row_write(out, &rows[i], sources[rows[i].source]);
    }
    certificates(out, &facts);
    standby(out, host, facts.now_ms);
    calls(out, host->meter->commands);
    errors(out, &host->meter->errors);
    durations(out, host->meter->commands);
    versions(out, host);
    requests(out, host->samples);
    members(out, host);
    moves(out, host);
    contended(out, &facts);
    slow(out, host);
    index_stats_metrics(host->keyspace->indexes, out);
}
