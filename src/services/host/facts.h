/*
 * facts.h — what INFO and STATS show that only the node knows.
 */
#pragma once

#include "services/meter/txn_stats.h"

/* Why packets of gossip were dropped. */
enum host_gossip_drop {
    HOST_GOSSIP_KEY, /* sealed with another key */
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
    int64_t expiry_s[HOST_CERTIFICATES]; /* since 1970; 0: there is no such certificate */
    uint32_t port, connections;
    uint32_t plain_links; /* to and from members */
    uint64_t handshakes, handshakes_failed;
    bool has_reload_failed;
};

/* Most facts are counters at hand.  These are gathered only for who asks, and are else 0. */
enum facts_wanted {
    FACTS_AT_HAND = 0,
    FACTS_USAGE = 1 << 0, /* memory_*, system_memory and cpu_*: the kernel and the allocator say */
    FACTS_SESSIONS = 1 << 1, /* session_clients and sessions_*: of each partition */
    FACTS_GROUPS = 1 << 2,   /* readiness, split*, raft_*, forks_aside and term: of each group */
    FACTS_ALL = FACTS_USAGE | FACTS_SESSIONS | FACTS_GROUPS,
    /* `checkup` reads /proc/cpuinfo, so it is no part of FACTS_ALL. */
    FACTS_CHECKUP = 1 << 3,
};

/* What the checklist for production asks of a node, beyond its usual figures. */
struct host_checkup {
    /* These are -1 if the node has no files, or knows of no backup. */
    int64_t disk_free_bytes, backup_age_s;
    bool is_virtual;
    size_t secret_bytes;
    /* These are the names of the secrets by which the main file overrides an included one. */
    char overriding_secrets[128];
    /* Of so many recent requests, so many span groups, or would after a split. */
    uint64_t requests, spanning;
};

/* Values on disk (partition/tier/tier.h). */
struct host_tier {
    uint64_t max_data, max_data_effective; /* 0: it is off; the latter has the room for a copy */
    uint64_t used;       /* of that: the data, or more if what cannot leave memory fills it */
    uint64_t data_bytes; /* in memory or not */
    uint64_t cold_keys, cold_bytes;
    uint64_t unsaved_bytes;   /* cannot leave before the next snapshot */
    uint64_t lookups, misses; /* keys that requests have named; those whose value was on disk */
    uint64_t loads;           /* values that have come back into memory ... */
    uint64_t reloads;         /* ... and those of them that had only just left it */
    uint64_t reads, read_bytes, read_us, blocking_reads, failed_reads;
    bool writes_wait;
};

struct host_facts {
    uint64_t now_ms, started_ms; /* wall clock */
    uint64_t clock_steps;        /* times that it was set since the start */
    int64_t clock_step_ms;       /* by how much the last time */
    const char *version, *git_revision, *node_id, *run_id, *config_file;
    uint32_t io_threads, io_threaded_clients; /* beside the loop's; that they serve */
    const char *io_backend, *aof_sync_name;
    const char *os;     /* "Linux 6.1.0 x86_64" */
    bool is_by_systemd; /* it is told how the node is */
    uint32_t port, process_id, hz;
    struct host_tls tls;
    struct host_checkup checkup;
    struct host_tier tier;
    uint64_t rate_refused; /* requests over a limit (RATELIMIT) */
    uint64_t commands_processed, ops_per_second, bytes_in_per_second, bytes_out_per_second;
    uint64_t noop_writes;
    uint64_t hits, misses, evicted, expired_per_second_x100;
    uint64_t redelivered, redeliver_dropped, redeliver_unsettled;
    uint64_t memory_used, memory_resident, memory_peak, memory_limit, system_memory;
    uint64_t memory_counted;              /* against memory_limit */
    uint64_t memory_in_transit;           /* buffers of clients, log and links: not counted */
    uint64_t memory_limit_effective;      /* maxmemory, or less in a container; 0: none */
    uint64_t millicores;                  /* that a container has; 0: all processors */
    uint64_t memory_active, defrag_moved; /* bytes of pages in use; entries moved together */
    bool is_defragmenting, evicts;
    const char *maxmemory_policy;
    uint64_t cpu_user_us, cpu_system_us, cpu_user_children_us, cpu_system_children_us;
    bool loading, snapshot_running, snapshot_last_ok, disk_full;
    bool disk_stalled; /* writes to the log have not come back for a while */
    uint32_t faults;   /* on purpose, in force (FAULT) */
    uint64_t loading_total_bytes, loading_done_bytes;
    int64_t loading_left_s; /* -1: it is too early to tell */
    uint64_t
        snapshot_last_ms; /* when the last good one ended (or the data was loaded); wall clock */
    uint64_t snapshot_last_duration_ms, snapshot_count, snapshot_groups_done;
    uint64_t snapshot_started_ms; /* of the running one; wall clock */
    uint64_t writes_since_snapshot, snapshot_kept_bytes;
    uint64_t aof_disk_bytes, aof_log_bytes, aof_pending_bytes;
    uint64_t aof_sequence;        /* of the newest record appended; 0: none */
    uint64_t aof_synced_sequence; /* every record below it is on the platter */
    uint64_t aof_writes, aof_syncs, aof_sync_last_us, aof_sync_max_us;
    bool scrub_running;
    uint64_t scrub_last_ms; /* when the last pass ended; wall clock; 0: none has */
    uint64_t scrub_passes, scrub_bytes_read, scrub_files_found, scrub_files_mended;
    uint64_t damaged_files; /* found, and not mended yet */
    uint64_t damaged_partitions;
    uint64_t disputed_partitions; /* replicas differ, and no majority agrees */
    uint64_t verify_rounds, verify_keys_read, verify_keys_wrong, verify_keys_mended,
        verify_handed_over;
    uint64_t session_clients, sessions_memory, sessions_refused; /* clients that number writes */
    bool is_ready; /* it counts in all its groups, and serves most keys */
    char not_ready_reason[128];
    /* Replication; of a lone node: the term, and all groups led. */
    uint32_t groups;                                     /* that share the partitions */
    uint32_t split_data_percent, split_spanning_percent; /* control/status/demand.h */
    char split[384];                                     /* why it is one group; may be "" */
    uint32_t raft_groups, raft_groups_led, raft_suspects;
    uint32_t raft_contradicted, forks_aside; /* control/moves/forks.h */
    uint64_t power_loss_recovered_s;         /* control/recovery/power_loss.h */
    uint32_t raft_no_majority;               /* groups without one */
    char raft_no_majority_since[32];         /* a time; "": all have one */
    uint32_t raft_leaderless;                /* held here, and nobody leads them with a majority */
    uint64_t term;                           /* the highest of all groups */
    uint64_t raft_elections, raft_leader_changes;
    uint64_t raft_apply_lag;    /* entries committed and not applied yet */
    uint64_t raft_commit_lag;   /* entries logged and not committed yet */
    uint64_t raft_follower_lag; /* groups led: entries that the slowest follower lacks, the most */
    struct txn_stats txn;
    struct {
        uint64_t consumers, bytes, limit_bytes, kept_s;
    } backlog; /* of changes */
    uint64_t psync_replicas, psync_lag_ms;
    bool metrics_name_keys;
    uint64_t forward_sent, forward_answered, forward_repeated, forward_expired, forward_waiting;
    uint64_t local_reads, local_reads_to_leader, leased_reads;
    uint64_t uses_reported, uses_dropped;
    /* Reads at QUORUM and ALL, by partition: asked, handed on to the leader, failed, and those for
     * which replicas contradicted each other. */
    uint64_t quorum_reads, quorum_to_leader, quorum_failed, quorum_contradictions;
    uint64_t snapshot_transfers_fetched, snapshot_transfers_sent, snapshot_transfers_failed,
        snapshot_transfers_running;
    uint64_t log_fetched_bytes;
    uint64_t deltas_fetched, deltas_sent, deltas_rejected, delta_bytes, delta_whole_bytes;
    uint64_t cluster_links, nodes_relayed, cluster_bytes_in, cluster_bytes_out;
    /* Gossip; of a lone node: 0. */
    uint64_t gossip_incarnation, gossip_health;
    uint64_t gossip_probes, gossip_probes_indirect, gossip_probes_failed;
    uint64_t gossip_refutations, gossip_late_steps;
    uint64_t gossip_packets_in, gossip_packets_out;
    uint64_t gossip_dropped[HOST_GOSSIP_DROPS];
};
