/*
 * host.h — what admin commands may ask of the node they run in: plain data and some twenty calls.
 *
 * The composition root (src/host.c) implements it over the real node; tests over a fake.  Nothing
 * here is used by data commands: those see only the keyspace.  Everything is called on the data
 * thread, and every text handed out lives at least until the next call.
 *
 * Options that clients and tools of Redis ask for by name, which config_name must therefore know
 * (constants where the thing does not exist; text exactly as Redis prints it):
 *
 *   redis-benchmark        save appendonly
 *   StackExchange.Redis    timeout replica-read-only (and slave-read-only) databases
 *   Sidekiq, BullMQ        maxmemory maxmemory-policy
 *   Spring, Redisson       notify-keyspace-events
 *   redis_exporter         CONFIG GET *: maxmemory maxclients timeout
 *   RDB and AOF tools      dir dbfilename appendfilename appenddirname appendfsync
 *   operators              bind port requirepass loglevel logfile daemonize hz tcp-backlog
 *                          tcp-keepalive maxclients client-output-buffer-limit
 *                          latency-monitor-threshold slowlog-max-len slowlog-log-slower-than
 *                          cluster-enabled cluster-node-timeout
 *                          lazyfree-lazy-* proto-max-bulk-len busy-reply-threshold lua-time-limit
 *                          enable-debug-command stop-writes-on-bgsave-error maxmemory-samples
 *                          repl-backlog-size min-replicas-to-write protected-mode
 *                          auto-aof-rewrite-percentage auto-aof-rewrite-min-size
 *                          rdbcompression rdbchecksum activerehashing active-expire-effort
 */
#pragma once

#include "base/buffer.h"
#include "base/node_set.h"
#include "base/position.h"
#include "base/slice.h"
#include "network/protocol/protocol.h"
#include "services/stats/latency.h"
#include "services/stats/slowlog.h"
#include "services/stats/stats.h"
#include "services/stats/txn_stats.h"
#include "storage/kv/keyspace.h"

#include <stdbool.h>
#include <stdint.h>

struct acl;
struct acl_users;
struct audit;
struct faults;
struct server;
struct conn;
struct host;
struct reply;

enum {
    HOST_ID_MAX = 64,       /* a node id */
    HOST_REPLICAS_MAX = 16, /* of one partition */
};
/* In place of a partition: the meta group, whose leader leads the cluster. */
#define HOST_META UINT32_MAX
/* In place of a partition: all of them, and the meta group. */
#define HOST_ALL (UINT32_MAX - 1)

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

/* What INFO and STATS show that only the node knows.  Filled in by host->facts. */
struct host_facts {
    uint64_t now_ms, started_ms; /* wall clock */
    uint64_t clock_steps;        /* times that it was set since the start */
    int64_t clock_step_ms;       /* by how much the last time */
    const char *version, *git_revision, *build_id, *node_id, *run_id, *executable, *config_file;
    uint32_t io_threads, io_threaded_clients; /* beside the loop's; that they serve */
    const char *io_backend, *compiler, *allocator, *aof_sync_name;
    const char *os;     /* "Linux 6.1.0 x86_64" */
    bool is_by_systemd; /* it is told how the node is */
    uint32_t port, process_id, hz;
    struct host_tls tls;
    uint64_t rate_refused; /* requests over a limit (RATELIMIT) */
    uint64_t commands_processed, ops_per_second, bytes_in_per_second, bytes_out_per_second;
    uint64_t hits, misses, evicted, expired_per_second_x100;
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
    uint32_t split_data_percent, split_spanning_percent; /* control/demand.h */
    char split[384];                                     /* why it is one group; may be "" */
    uint32_t raft_groups, raft_groups_led, raft_suspects;
    uint32_t raft_no_majority;       /* groups without one */
    char raft_no_majority_since[32]; /* a time; "": all have one */
    uint32_t raft_leaderless;        /* held here, and nobody leads them with a majority */
    uint64_t term;                   /* the highest of all groups */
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
    /* Reads at QUORUM and ALL, by partition: asked, handed on to the leader, failed, and those for
     * which replicas contradicted each other. */
    uint64_t local_reads, local_reads_to_leader;
    uint64_t quorum_reads, quorum_to_leader, quorum_failed, quorum_contradictions;
    uint64_t snapshot_transfers_fetched, snapshot_transfers_sent, snapshot_transfers_failed,
        snapshot_transfers_running;
    uint64_t deltas_fetched, deltas_sent, deltas_rejected, delta_bytes, delta_whole_bytes;
    uint64_t cluster_links, nodes_relayed, cluster_bytes_in, cluster_bytes_out;
    /* Gossip; of a lone node: 0. */
    uint64_t gossip_incarnation, gossip_health;
    uint64_t gossip_probes, gossip_probes_indirect, gossip_probes_failed;
    uint64_t gossip_refutations, gossip_late_steps;
    uint64_t gossip_packets_in, gossip_packets_out;
    uint64_t gossip_dropped[HOST_GOSSIP_DROPS];
};

/* One node of the cluster as NODES and the routing commands show it. */
struct host_member {
    char id[HOST_ID_MAX];
    char address[80];                               /* host:port for clients */
    char host[64];                                  /* its host alone; "": not known */
    uint64_t number;                                /* of the id; never 0 */
    uint32_t port, slot_port;                       /* slot_port 0: not for cluster-aware clients */
    uint32_t tls_port, sentinel_port, replica_port; /* 0: none, or not known */
    char zone[HOST_ID_MAX];
    const char *role;       /* "leader" if it leads keys, else "follower" */
    const char *state;      /* "ALIVE", "SUSPECT", "DEAD", "LEFT" */
    const char *membership; /* "ACTIVE", "DRAINING", "LEFT", "DOWN" */
    uint32_t weight;
    const char *version;
    uint32_t cluster_port;
    uint32_t partitions_led, partitions_held, virtual_nodes;
    uint32_t memory_percent;      /* of its maxmemory: over 100 it is full; 0: it has no limit */
    const char *disk;             /* "OK", "FULL", "STALLED" */
    bool has_faults;              /* things go wrong there on purpose (FAULT) */
    uint32_t replicas_stuck;      /* that do not move although their leaders have more for them */
    char no_majority_since[32];   /* of a partition that it holds, a time; "": all have one */
    char relayed_by[HOST_ID_MAX]; /* the member through which this node reaches it; "": none */
    uint64_t uptime_s;
    bool is_self;
    bool will_lead;     /* it leads no keys, but only until it has caught up */
    bool leads_cluster; /* the meta group */
    bool is_linked;     /* this node can talk to it right now, or is it */
    bool is_cut_off;    /* it is this node, and cannot reach the leaders that its clients need */
};

/* One partition as SHARDS, ROUTE, REPLICAS and LEADER show it.  Members are meant by position. */
struct host_partition {
    uint32_t group;    /* that owns it: they count from 0, in the order of their partitions */
    const char *state; /* "OK", or "DAMAGED", "LOADING", "NOQUORUM" ... */
    int32_t leader;    /* -1: none known */
    uint64_t term, first_index, last_index; /* of the log kept; equal indexes are inclusive */
    bool is_held;                           /* this node has a whole copy, however old */
    uint32_t replica_count;
    struct {
        uint32_t member;
        bool is_learner; /* holds the data and does not vote */
        bool is_unknown; /* how far it has applied: only the leader knows */
        uint64_t applied_index;
    } replicas[HOST_REPLICAS_MAX];
};

/* One point of the consistent-hash ring. */
struct host_ring_point {
    uint64_t position;
    uint32_t member;
};

/* What became of FAILOVER. */
enum host_failover {
    HOST_FAILOVER_OK,         /* begun */
    HOST_FAILOVER_NOT_LEADER, /* this node does not lead it */
    HOST_FAILOVER_NO_TARGET,  /* nobody (or not that one) can take over right now */
    HOST_FAILOVER_LONE,       /* there is nobody else */
};
/* What became of a change of the members or of the cluster's settings. */
enum host_change {
    HOST_CHANGE_OK,        /* will be done in a moment */
    HOST_CHANGE_DONE,      /* is done */
    HOST_CHANGE_ELSEWHERE, /* the leader of the cluster has to decide */
    HOST_CHANGE_BUSY,      /* nothing was done: try again */
    HOST_CHANGE_REFUSED,   /* `error` holds the reply's text */
};

enum { HOST_MOVERS_MAX = 16 }; /* nodes that go or come in one move */
/* A group, or the meta group (HOST_META), that is not where it should be. */
struct host_move {
    uint32_t partition; /* the first that it owns */
    char name[24];      /* "17", "0-255" or "meta" */
    uint32_t from_count, to_count;
    uint32_t from[HOST_MOVERS_MAX], to[HOST_MOVERS_MAX]; /* members by position */
    const char *phase;                                   /* "copying" ...; "" when not known */
    uint64_t bytes, bytes_left;
};
/* All of them. */
struct host_moves {
    uint32_t running, waiting;
    uint64_t bytes_left, bytes_per_second;
    char waiting_for[256]; /* what holds moves up; "": nothing */
};

enum host_shutdown {
    HOST_SHUTDOWN_DEFAULT, /* as the configuration has it */
    HOST_SHUTDOWN_SAVE,    /* a snapshot first */
    HOST_SHUTDOWN_NOSAVE,  /* only what the log needs; nothing acknowledged is lost by it */
};

enum host_debug { HOST_DEBUG_NO, HOST_DEBUG_LOCAL, HOST_DEBUG_YES }; /* enable-debug-command */

struct host {
    void *node; /* the implementation's */
    struct keyspace *keyspace;
    struct server *server;
    struct command_stats *command_stats; /* command_rows() of them */
    struct error_stats *error_stats;
    struct acl *acl;
    struct audit *audit; /* NULL: nothing is audited */
    struct slowlog *slowlog;
    struct samples *samples;
    struct latency *latency;
    const char *version;       /* of minidb: HELLO shows it without asking for all facts */
    const char *password;      /* requirepass; NULL or "" when none */
    const char *password_also; /* as good; likewise */
    const char *sentinel_master_name;
    bool lists_all_clients; /* client-list cluster */
    bool slots_per_node;    /* slot-port-per-node */
    enum consistency consistency_default;
    enum host_debug debug;
    struct faults *faults;           /* NULL: the node was not started with `chaos yes` */
    uint64_t auth_failures;          /* counted by AUTH and HELLO; RESETSTAT clears it */
    uint64_t evicted_scripts_before; /* the cluster's count at the last RESETSTAT */

    void (*facts)(struct host *host, struct host_facts *out);
    /* CONFIG RESETSTAT: the node's own counters (those in this struct are reset by the command). */
    void (*stats_reset)(struct host *host);

    /* Wall clock in microseconds; every call gets a later one, whatever happens to the clock. */
    uint64_t (*time_us)(struct host *host);

    /* Options, by position: NULL name at the end.  Names are lower case and without repetition.
     * config_get appends the value to `out` as CONFIG GET shows it. */
    const char *(*config_name)(struct host *host, uint32_t at);
    void (*config_get)(struct host *host, uint32_t at, struct buffer *out);
    /* name, value, name, value ...: `count` slices, names known and given once.  All or nothing; on
     * error writes Redis's text ("ERR CONFIG SET failed (possibly related to argument 'x') - ...")
     * into `error` and returns < 0. */
    int (*config_set)(struct host *host, const struct slice *pairs, uint32_t count,
                      struct buffer *error);
    /* < 0: `error` holds the reply's text. */
    int (*config_rewrite)(struct host *host, struct buffer *error);

    /* A copy of all users, as the last change left them; and their change. */
    bool (*users_get)(struct host *host, struct acl_users *out, struct buffer *error);
    enum host_change (*users_set)(struct host *host, const struct acl_users *users,
                                  struct buffer *error);
    /* Whether a node's edited file may replace the users (node/users_file.h). */
    bool (*users_yield_to)(struct host *host, struct slice text, struct slice mark);
    /* Reads the users of this node's options; writes those in force to its aclfile. */
    bool (*users_load)(struct host *host, struct acl_users *out, struct buffer *error);
    bool (*users_save)(struct host *host, struct buffer *error);
    /* Bits that nobody can predict. */
    uint64_t (*random)(struct host *host);

    /* Starts a snapshot: 0, -EALREADY when one runs, other < 0. */
    int (*snapshot_start)(struct host *host);
    /* Begins a clean stop.  `now`: without waiting for anything that can be left out.  0, or < 0
     * when it cannot be begun. */
    int (*shutdown)(struct host *host, enum host_shutdown how, bool now);
    /* No writes (or nothing at all) from clients until the time: CLIENT PAUSE; 0: CLIENT UNPAUSE.
     */
    void (*pause)(struct host *host, uint64_t until_ms, bool writes_only);
    /* What is left of the pause; 0: there is none.  May be NULL. */
    uint64_t (*pause_left_ms)(struct host *host, bool *out_writes_only);
    /* DEBUG SLEEP: blocks the data thread.  Bounded by the caller. */
    void (*sleep)(struct host *host, uint64_t ms);
    /* DEBUG SET-ACTIVE-EXPIRE: whether due keys are proposed for removal. */
    void (*set_active_expire)(struct host *host, bool active);

    /* The cluster as this node sees it.  A lone node is a cluster of one.  partition: or
     * HOST_META. */
    uint32_t (*member_count)(struct host *host);
    void (*member)(struct host *host, uint32_t at, struct host_member *out);
    void (*partition)(struct host *host, uint32_t partition, struct host_partition *out);
    /* The keys of any partition, held here or not: see control/census.h. */
    bool (*census_awaits)(struct host *host, struct conn *conn);
    struct kv_database (*census_count)(struct host *host, uint32_t partition, uint32_t database);
    struct gap *(*feed_open)(struct host *host, const struct position *from); /* changes/feed.h */
    /* See changes/psync/psync.h. */
    struct gap *(*psync_open)(struct host *host, struct conn *conn, const struct slice *id,
                              int64_t next);
    void (*psync_describe)(struct host *host, struct buffer *out);
    /* Appends this node's report (stop_rule.h). */
    void (*report)(struct host *host, struct buffer *out);
    /* Hands leadership of a partition (or HOST_META, HOST_ALL) to a member; -1: to whoever is best
     * placed. */
    enum host_failover (*failover)(struct host *host, uint32_t partition, int32_t member);
    /* True where changes of the cluster are decided, and when: this node leads it and has seen all
     * changes before, or is alone.  To be asked before forget, drain and settings_set. */
    bool (*leads_cluster)(struct host *host);
    /* Removes a member that is dead, other than this node, from the cluster at once. */
    enum host_change (*forget)(struct host *host, uint32_t member, struct buffer *error);
    /* Lets a member leave when what it holds has moved away; or not, after all. */
    enum host_change (*drain)(struct host *host, uint32_t member, bool is_cancelled,
                              struct buffer *error);
    /* Groups without a majority go on with what is left.  lost: the members whose disks are
     * gone.  When it has begun, recover_answer has the reply as soon as is_recovered. */
    enum host_change (*recover)(struct host *host, const struct node_set *lost,
                                struct buffer *error);
    bool (*is_recovered)(struct host *host);
    void (*recover_answer)(struct host *host, struct reply *reply);
    /* A lone, empty node begins anew as one that joins the cluster of this member ("host:port").
     */
    enum host_change (*meet)(struct host *host, const char *seed, struct buffer *error);
    /* Raises the cluster version to this program's. */
    enum host_change (*upgrade)(struct host *host, struct buffer *error);
    /* Partitions on their way, one after the other (*at is 0 to begin), and all together. */
    bool (*move_next)(struct host *host, uint32_t *at, struct host_move *out);
    void (*moves)(struct host *host, struct host_moves *out);
    /* Leaders and moves go at once, whatever an operator has asked for before.  How many leaders
     * are not where they should be, as far as this node knows. */
    uint32_t (*rebalance)(struct host *host);
    /* What all nodes agree on, by position: NULL name at the end. */
    const char *(*setting_name)(struct host *host, uint32_t at);
    void (*setting_get)(struct host *host, uint32_t at, struct buffer *out); /* appends text */
    /* name, value, name, value ...: all or nothing of it is done. */
    enum host_change (*settings_set)(struct host *host, const struct slice *pairs, uint32_t count,
                                     struct buffer *error);
    /* Whether it is no lone node; then this sets the classes of keyspace events for all members. */
    bool (*is_member)(struct host *host);
    enum host_change (*events_set)(struct host *host, uint32_t classes);
    /* Points in order of position.  A lone node may answer 0. */
    uint32_t (*ring_count)(struct host *host);
    void (*ring_point)(struct host *host, uint32_t at, struct host_ring_point *out);
};
