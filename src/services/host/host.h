/*
 * host.h — what admin commands may ask of the node they run in, in one part for each owner.
 *
 * The composition root (node/host.c) implements it over the real node; tests over a fake.  Nothing
 * here is used by data commands: those see only the keyspace.  Everything is called on the data
 * thread, and every text handed out lives at least until the next call.
 *
 * Options that clients and tools of Redis ask for by name, which the host must therefore know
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

#include "base/assert.h"
#include "base/change_stream_position.h"
#include "services/host/host_cluster.h"
#include "services/host/node_stats.h"
#include "services/meter/meter.h"

#include <errno.h>

struct acl_edit;
struct acl_users;
struct command_names;

/* A function that needs the operator's files may return this, having done nothing.  Its command
 * then asks for COMMAND_WAIT_FILES. */
enum { HOST_AWAITS_FILES = -EINPROGRESS };

enum host_shutdown {
    HOST_SHUTDOWN_DEFAULT, /* as the configuration has it */
    HOST_SHUTDOWN_SAVE,    /* a snapshot first */
    HOST_SHUTDOWN_NOSAVE,  /* only what the log needs; nothing acknowledged is lost by it */
};

enum host_debug { HOST_DEBUG_NO, HOST_DEBUG_LOCAL, HOST_DEBUG_YES }; /* enable-debug-command */

/* The node's options (node/host.c). */
struct host_options {
    struct config *config;
    const char *sentinel_master_name;
    /* True with `client-list cluster`, and if that is written out rather than the default. */
    bool reaches_all_clients, is_reach_written;
    bool slots_per_node; /* slot-port-per-node */
    enum consistency consistency_default;
    enum host_debug debug;
    /* Options, by position: NULL name at the end.  Names are lower case and without repetition.
     * `get` appends the value to `out` as CONFIG GET shows it. */
    const char *(*name)(uint32_t at);
    void (*get)(const struct config *config, uint32_t at, struct buffer *out);
    /* name, value, name, value ...: `count` slices, names known and given once.  All or nothing; on
     * error writes Redis's text ("ERR CONFIG SET failed (possibly related to argument 'x') - ...")
     * into `error` and returns < 0.  With a tls- option it needs files. */
    int (*set)(struct host *host, const struct slice *pairs, uint32_t count, struct buffer *error);
    /* It needs files.  < 0: `error` holds the reply's text. */
    int (*rewrite)(struct host *host, struct buffer *error);
};

/* Where its users are kept (node/host_acl_user_storage.c). */
struct host_users {
    /* A copy of all users, as the last change left them; and their change. */
    bool (*get)(struct host *host, struct acl_users *out, struct buffer *error);
    enum host_change (*set)(struct host *host, const struct acl_users *users, struct buffer *error);
    /* Their change by an edit (acl/login_edit.h); and whether this node would allow that. */
    enum host_change (*edit)(struct host *host, const struct acl_edit *edit, struct buffer *error);
    bool (*allows)(struct host *host, const struct acl_edit *edit, struct buffer *error);
    /* Appends the users of this node's file as an encoded edit; writes those in force to its
     * aclfile.  Both need files.  < 0: `error` says why not. */
    int (*load)(struct host *host, struct buffer *out, struct buffer *error);
    int (*save)(struct host *host, struct buffer *error);
    /* The disk has the node's last reading of its files, or has refused it (node/login_files.h). */
    bool (*is_marked)(struct host *host);
    /* Bits that nobody can predict. */
    uint64_t (*random)(struct host *host);
    /* These serve below cluster version 0.9 (node/users_legacy.h). */
    struct {
        bool (*yield_to)(struct host *host, struct slice text, struct slice mark);
        int (*load)(struct host *host, struct acl_users *out, struct buffer *error);
        void (*describe)(struct host *host, struct buffer *out);
    } legacy;
};

/* Its stream of changes (changes/changes_command_reply.h, changes/psync/psync.h). */
struct host_stream {
    struct changes *changes;
    struct psync *psync;
    struct gap *(*feed_open)(struct changes *changes, const struct position *from);
    struct gap *(*psync_open)(struct psync *psync, const struct conn *conn, const struct slice *id,
                              int64_t next);
    void (*psync_describe)(const struct psync *psync, struct buffer *out);
};

struct host {
    void *node; /* the implementation's */
    struct keyspace *keyspace;
    struct server *server;
    struct meter *meter;
    struct acl *acl;
    /* This is NULL if all commands have their own names. */
    struct command_names *command_names;
    struct audit *audit; /* NULL: nothing is audited */
    struct samples *samples;
    const char *version;             /* of minidb: HELLO shows it without asking for all facts */
    const char *redis_version;       /* that clients are told */
    bool *is_expiry_active;          /* DEBUG SET-ACTIVE-EXPIRE */
    struct faults *faults;           /* NULL: the node was not started with `chaos yes` */
    uint64_t evicted_scripts_before; /* the cluster's count at the last RESETSTAT */
    /* This is the wall time of the last receipt of a backup (backup/completion_marker.h), or 0. */
    uint64_t backup_ms;
    struct host_options options;
    struct host_stream stream;
    const struct host_users *users;
    struct cluster *cluster; /* for these two: */
    const struct host_view *view;
    const struct host_control *control;

    void (*facts)(struct host *host, enum facts_wanted wanted, struct host_facts *out);
    /* CONFIG RESETSTAT: the node's own counters (those in this struct are reset by the command). */
    void (*stats_reset)(struct host *host);

    /* Wall clock in microseconds; every call gets a later one, whatever happens to the clock. */
    uint64_t (*time_us)(struct host *host);

    /* Starts a snapshot: 0, -EALREADY when one runs, other < 0. */
    int (*snapshot_start)(struct host *host);
    /* Begins a clean stop: 0, or < 0 when it cannot. */
    int (*shutdown)(struct host *host, enum host_shutdown how);
    /* No writes (or nothing at all) from clients until the time: CLIENT PAUSE; 0: CLIENT UNPAUSE.
     */
    void (*pause)(struct host *host, uint64_t until_ms, bool writes_only);
    /* The same for the whole cluster, including the nodes that are linked only later. */
    void (*pause_cluster)(struct host *host, uint64_t until_ms, bool writes_only);
    /* What is left of the pause; 0: there is none.  May be NULL. */
    uint64_t (*pause_left_ms)(struct host *host, bool *out_writes_only);
    /* DEBUG SLEEP: blocks the data thread.  Bounded by the caller. */
    void (*sleep)(struct host *host, uint64_t ms);
    uint64_t (*unload)(struct host *host); /* all saved values leave memory; returns how many */
};

static inline struct host_facts host_facts(struct host *host, enum facts_wanted wanted)
{
    struct host_facts facts;
    host->facts(host, wanted, &facts);
    return facts;
}
static inline uint32_t host_member_count(const struct host *host)
{
    return host->view->member_count(host->cluster);
}
static inline struct host_member host_member(const struct host *host, uint32_t at)
{
    struct host_member member;
    host->view->member(host->cluster, at, &member);
    return member;
}
static inline struct host_partition host_partition(const struct host *host, uint32_t partition)
{
    struct host_partition found;
    ASSERT(partition < host->keyspace->count || partition == HOST_META);
    host->view->partition(host->cluster, partition, &found);
    return found;
}
