/*
 * node_stats.h — the figures that the node supplies to INFO and STATS, because commands cannot
 * reach them.
 */
#pragma once

#include "base/limits.h"
#include "services/meter/txn_stats.h"
#include "storage/kv/kv_store.h"

/* The reasons for dropping a gossip packet. */
enum host_gossip_drop {
    /* The packet's MAC was made with another key. */
    HOST_GOSSIP_KEY,
    HOST_GOSSIP_MALFORMED,
    HOST_GOSSIP_CLUSTER,
    HOST_GOSSIP_TARGET,
    HOST_GOSSIP_STRANGER,
    HOST_GOSSIP_IDENTITY,
    HOST_GOSSIP_STALE,
    HOST_GOSSIP_REPLAYED,
    HOST_GOSSIP_DROPS,
};

enum host_certificate {
    HOST_CERTIFICATE_SERVER,
    HOST_CERTIFICATE_CLIENT,
    HOST_CERTIFICATE_AUTHORITY,
    HOST_CERTIFICATES,
};

struct host_tls {
    /* When each certificate expires, in seconds since 1970, or 0 if there is no such
     * certificate. */
    int64_t expiry_s[HOST_CERTIFICATES];
    uint32_t port, connections;
    /* The number of links to and from other members that do not use TLS. */
    uint32_t plain_links;
    uint64_t handshakes, handshakes_failed;
    bool has_reload_failed;
};

/* Flags that request the facts that are costly to gather.  Such facts are 0 unless requested; all
 * others are cheap counters and always filled in. */
enum facts_wanted {
    FACTS_AT_HAND = 0,
    /* Requests memory_*, system_memory, `keys` and `tier`, which need a pass over partitions. */
    FACTS_MEMORY = 1 << 0,
    /* Requests session_clients and sessions_*, which are summed over all partitions. */
    FACTS_SESSIONS = 1 << 1,
    /* Requests readiness, split*, raft_*, forks_aside and term, which need a pass over all
     * groups. */
    FACTS_GROUPS = 1 << 2,
    /* Requests cpu_*, which come from the kernel. */
    FACTS_CPU = 1 << 3,
    FACTS_ALL = FACTS_MEMORY | FACTS_SESSIONS | FACTS_GROUPS | FACTS_CPU,
    /* Requests `checkup`.  That reads /proc/cpuinfo, so it is not part of FACTS_ALL. */
    FACTS_CHECKUP = 1 << 4,
};

/* The facts that the production checklist needs from a node, beyond its usual figures. */
struct host_checkup {
    /* The free disk space and the age of the last backup.  They are -1 if the node has no files, or
     * knows of no backup, respectively. */
    int64_t disk_free_bytes, backup_age_s;
    bool is_virtual;
    size_t secret_bytes;
    /* The names of the secret options for which the main configuration file overrides an included
     * file. */
    char overriding_secrets[128];
    /* A number of recent requests, and how many of them span Raft groups or would do so after a
     * split. */
    uint64_t requests, spanning;
    /* The number of lists without redelivery that clients have waited for, and as many of their
     * patterns as the option `redeliver` could hold. */
    uint32_t uncovered_lists;
    char uncovered_patterns[REDELIVER_PATTERNS_BYTES_MAX + 1];
};

/* Figures about values that are kept on disk instead of in memory (partition/disk_tier/tier.h). */
struct host_tier {
    /* The option max-data, and the limit in force, which is higher during a restore or on a
     * standby.  0 keeps all data in memory. */
    uint64_t max_data, max_data_effective;
    /* The bytes that count against max-data: all data, whether in memory or on disk, or more if the
     * part that cannot leave memory is nearer to its limit. */
    uint64_t used;
    /* The size of all data, whether in memory or on disk. */
    uint64_t data_bytes;
    uint64_t cold_keys, cold_bytes;
    /* The size of the values that cannot leave memory before the next snapshot. */
    uint64_t unsaved_bytes;
    /* The number of keys that requests have named, and how many of their values were on disk. */
    uint64_t lookups, misses;
    /* The number of values that were loaded from disk back into memory. */
    uint64_t loads;
    /* The number of loaded values that had only just been evicted from memory. */
    uint64_t reloads;
    uint64_t reads, read_bytes, read_us, blocking_reads, failed_reads;
    bool writes_wait;
};

struct host_blocked {
    /* The clients that wait in a blocking command, and those of them that have a timeout. */
    uint64_t clients, timed;
    /* The keys that they wait for, and those of them whose deletion would end a wait. */
    uint64_t keys, needed_keys;
};

struct host_facts {
    /* The present time and the node's start time, on the wall clock. */
    uint64_t now_ms, started_ms;
    /* How often the wall clock was set since the node started. */
    uint64_t clock_steps;
    /* The size of the wall clock's last jump. */
    int64_t clock_step_ms;
    /* How far the wall clock is ahead of the time that keys expire by. */
    int64_t clock_error_ms;
    bool is_clock_overruled;
    const char *version, *git_revision, *node_id, *run_id, *config_file;
    /* The number of I/O threads besides the main loop's, and the number of clients that they
     * serve. */
    uint32_t io_threads, io_threaded_clients;
    const char *io_backend, *aof_sync_name;
    /* The operating system, for example "Linux 6.1.0 x86_64". */
    const char *os;
    /* True if the node reports its state to systemd. */
    bool is_by_systemd;
    uint32_t port, process_id, hz;
    struct host_tls tls;
    struct host_checkup checkup;
    struct host_tier tier;
    struct host_blocked blocked;
    struct kv_stats keys;
    /* The number of requests that were refused for exceeding a rate limit (RATELIMIT). */
    uint64_t rate_refused;
    uint64_t commands_processed, ops_per_second, bytes_in_per_second, bytes_out_per_second;
    uint64_t noop_writes;
    uint64_t hits, misses, evicted, expired_per_second_x100;
    uint64_t redelivered, redeliver_dropped, redeliver_unsettled;
    uint64_t memory_used, memory_resident, memory_peak, memory_limit, system_memory;
    /* The memory that counts against memory_limit. */
    uint64_t memory_counted;
    /* The memory in buffers of clients, the log and links, which does not count against the
     * limit. */
    uint64_t memory_in_transit;
    /* The memory limit in force: maxmemory, less in a container, or the machine's.  0 means no
     * limit. */
    uint64_t memory_limit_effective;
    /* The machine's limit (node/container_limits.h), or 0 if the node has another. */
    uint64_t memory_limit_machine;
    /* The container's CPU quota in thousandths of a core, or 0 if the node may use all
     * processors. */
    uint64_t millicores;
    /* The bytes in the allocator's active pages, and the number of blocks that defragmentation has
     * moved. */
    uint64_t memory_active, defrag_moved;
    bool is_defragmenting, evicts;
    const char *maxmemory_policy;
    uint64_t cpu_user_us, cpu_system_us, cpu_user_children_us, cpu_system_children_us;
    bool loading, snapshot_running, snapshot_last_ok, disk_full;
    /* True if the node belongs to a cluster.  That is known even while it loads. */
    bool is_clustered;
    /* True if writes to the log have not completed for a while. */
    bool disk_stalled;
    /* The number of injected faults (FAULT) that are in force. */
    uint32_t faults;
    uint64_t loading_total_bytes, loading_done_bytes;
    /* The estimated time until loading ends, or -1 if it is too early to tell. */
    int64_t loading_left_s;
    /* The wall-clock time at which the last successful snapshot ended, or the data was loaded. */
    uint64_t snapshot_last_ms;
    uint64_t snapshot_last_duration_ms, snapshot_count, snapshot_groups_done;
    /* The wall-clock time at which the running snapshot began. */
    uint64_t snapshot_started_ms;
    uint64_t writes_since_snapshot, snapshot_kept_bytes;
    uint64_t aof_disk_bytes, aof_log_bytes, aof_pending_bytes;
    /* The sequence number of the newest record appended to the log, or 0 if there is none. */
    uint64_t aof_sequence;
    /* Every log record below this sequence number is synced to disk. */
    uint64_t aof_synced_sequence;
    uint64_t aof_writes, aof_syncs, aof_sync_last_us, aof_sync_max_us;
    bool scrub_running;
    /* The wall-clock time at which the last scrub pass ended, or 0 if none has. */
    uint64_t scrub_last_ms;
    uint64_t scrub_passes, scrub_bytes_read, scrub_files_found, scrub_files_mended;
    /* The number of files that were found damaged and are not repaired yet. */
    uint64_t damaged_files;
    /* Why the node refuses writes for lack of its files (node/lost_files.h), or NULL. */
    const char *files_lost_reason;
    uint64_t damaged_partitions;
    /* The number of partitions whose replicas differ without a majority that agrees. */
    uint64_t disputed_partitions;
    uint64_t verify_rounds, verify_keys_read, verify_keys_wrong, verify_keys_mended,
        verify_handed_over;
    /* The number, memory and refusals of the sessions of clients that number their writes for
     * exactly-once execution. */
    uint64_t session_clients, sessions_memory, sessions_refused;
    /* True if the node counts towards the majority in all its groups, and serves most keys. */
    bool is_ready;
    char not_ready_reason[128];
    /* The following figures describe replication.  A standalone node reports only its term, and
     * that it leads all groups. */
    /* The number of Raft groups among which the partitions are divided. */
    uint32_t groups;
    /* The data as a percentage of the size at which a single group splits, and the percentage of
     * requests that would then span groups (control/status/group_split_trigger.h). */
    uint32_t split_data_percent, split_spanning_percent;
    /* A text that explains why the cluster has not split its partitions among several Raft groups.
     * It may be empty. */
    char split[384];
    uint32_t raft_groups, raft_groups_led, raft_suspects;
    /* The number of groups held here with acknowledged writes that their leader lacks, and of
     * folders in which such lost writes were set aside (control/moves/diverged_log_handling.h). */
    uint32_t raft_contradicted, forks_aside;
    /* The node is alone, and another cluster dials it (control/membership/identity.h). */
    bool is_second_cluster;
    /* When the cluster last recovered by itself from a power loss, in seconds since 1970, or 0
     * (control/recovery/power_loss.h). */
    uint64_t power_loss_recovered_s;
    /* The number of groups that have lost their majority. */
    uint32_t raft_no_majority;
    /* The time since which a group has had no majority, as text.  It is "" if all groups have
     * one. */
    char raft_no_majority_since[32];
    /* The number of groups held here that have no leader with a majority. */
    uint32_t raft_leaderless;
    /* The highest Raft term of all groups. */
    uint64_t term;
    uint64_t raft_elections, raft_leader_changes;
    /* The number of log entries that are committed but not applied yet. */
    uint64_t raft_apply_lag;
    /* The number of log entries that are logged but not committed yet. */
    uint64_t raft_commit_lag;
    /* The most entries that a follower lacks in any group that this node leads. */
    uint64_t raft_follower_lag;
    struct txn_stats txn;
    /* Figures about the backlog, the recent changes that are kept in memory for readers of the
     * stream of changes. */
    struct {
        uint64_t consumers, bytes, limit_bytes, kept_s;
    } backlog;
    uint64_t psync_replicas, psync_lag_ms;
    bool metrics_name_keys;
    uint64_t forward_sent, forward_answered, forward_repeated, forward_expired, forward_waiting;
    uint64_t local_reads, local_reads_to_leader, leased_reads;
    uint64_t uses_reported, uses_dropped;
    /* The numbers of reads at QUORUM and ALL, counted by partition: all of them, those passed to
     * the leader, those that failed, and those for which replicas contradicted each other. */
    uint64_t quorum_reads, quorum_to_leader, quorum_failed, quorum_contradictions;
    uint64_t snapshot_transfers_fetched, snapshot_transfers_sent, snapshot_transfers_failed,
        snapshot_transfers_running;
    uint64_t log_fetched_bytes;
    uint64_t deltas_fetched, deltas_sent, deltas_rejected, delta_bytes, delta_whole_bytes;
    uint64_t cluster_links, nodes_relayed, cluster_bytes_in, cluster_bytes_out;
    /* The following figures describe gossip.  They are 0 on a standalone node. */
    uint64_t gossip_incarnation, gossip_health;
    uint64_t gossip_probes, gossip_probes_indirect, gossip_probes_failed;
    uint64_t gossip_refutations, gossip_late_steps;
    uint64_t gossip_packets_in, gossip_packets_out;
    uint64_t gossip_dropped[HOST_GOSSIP_DROPS];
};
