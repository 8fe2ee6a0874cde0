/*
 * node.h — one minidb node: everything it is made of, and its loop.
 *
 * node_run_once is the whole program: take what happened, let each machine take its step, start
 * one gathered disk write, send.  It makes no system call of its own and keeps nothing outside this
 * struct, so the simulator runs whole nodes in one thread on a simulated machine.
 *
 *   reap       io_next: connections parse and propose; the disk reports what is durable
 *   apply      durable entries run and are answered
 *   step       housekeeping, expiry, a slice of the snapshot
 *   write      aof_flush: everything proposed in this iteration, one write, one sync
 *   send       server_flush
 *   sleep      io_wait, until something happens or is due
 *
 * Read next: request/front/front.h, shard.h, recovery.h.
 */
#pragma once

#include "config/config.h"
#include "control/cluster.h"
#include "io/linux/io_usage.h"
#include "node/config_file_background_io.h"
#include "node/container_limits.h"
#include "node/eviction_policy.h"
#include "node/free_space.h"
#include "node/graceful_stop.h"
#include "node/login_files.h"
#include "node/lost_files.h"
#include "node/node_tls.h"
#include "node/sentinel.h"
#include "node/users_legacy.h"
#include "partition/disk_tier/tier.h"
#include "partition/memory/defrag.h"
#include "partition/memory/evict.h"
#include "partition/memory/expiry.h"
#include "partition/memory/release_to_os.h"
#include "partition/shard.h"
#include "partition/snapshot/snapshots.h"
#include "repair/scrub/scrub.h"
#include "request/front/front.h"
#include "services/audit/audit.h"
#include "services/host/host.h"
#include "services/meter/meter.h"

struct http;
struct survey;
struct io;
struct io_note;
struct join_welcome;
struct loading;
struct log;
struct recovery_options;
struct recovery_result;

/* Rates, sampled by housekeeping. */
struct node_rates {
    uint64_t sampled_ns;
    uint64_t commands, bytes_in, bytes_out, expired;
    uint64_t commands_per_second, bytes_in_per_second, bytes_out_per_second;
    uint64_t expired_per_second_x100;
};

/* What a starting node has found in its aclfile or its `user` lines. */
struct own_users {
    /* The users in their stored form, with a line for `default` even if the file has none. */
    struct buffer text;
    bool omits_default;
    bool is_missing, is_empty;
};

struct node {
    struct config *config; /* borrowed */
    struct io *io;         /* borrowed */
    struct log *log;       /* borrowed; NULL: none */
    struct server *server;
    struct http *http;         /* http_monitor.h; NULL: no metrics-port */
    struct survey *survey;     /* http_monitor_cluster_report.c; NULL until the page asks */
    struct loading *loading;   /* node_loading.h; NULL: all is loaded, or nothing yet */
    struct io_note *log_note;  /* lost_log_write_detector.h; it may be NULL */
    uint64_t admission_due_ms; /* of a copy that is loaded: until then it says LOADING */
    struct meter meter;
    struct shard shard;
    struct dispatch dispatch;
    struct front front;
    struct sentinel sentinel;
    struct snapshots snapshots;
    struct scrub scrub;
    struct lost_files lost_files;
    struct audit audit;
    struct acl *acl;              /* owned */
    struct buffer users_followed; /* the cluster's text that it was made of ... */
    struct change_listener notify_listener;
    uint64_t users_epoch;    /* ... and when that was looked at */
    uint64_t settings_epoch; /* of the members, when their settings were last followed */
    /* The cluster's users, as they were last looked at, are complete (services/acl/users.h). */
    bool are_users_complete;
    /* Until this time, a change of the users does not count as one that the node has missed. */
    uint64_t in_touch_until_ms;
    struct own_users own_users;
    struct login_files login_files;
    struct users_file users_file;
    /* This is owned, and NULL without `rename-command`. */
    struct command_names *command_names;
    struct host host;
    struct file_job file_job;
    struct tls_reload tls_reload;
    uint64_t time_told_us; /* by TIME: it never tells the same twice */
    struct cluster cluster;
    struct relief relief;
    struct defrag defrag;
    struct evict evict;
    struct eviction_policy eviction_policy;
    struct expiry expiry;
    struct tier tier; /* with the shard */
    struct container container;
    struct free_space free_space;
    struct node_rates rates;
    char told_reason[READINESS_REASON_BYTES]; /* why it is not ready, as the manager knows */
    bool has_shard, is_serving;
    /* The cluster version from which this start converts the data directory, or 0. */
    uint8_t converted_from;
    bool is_supervised;    /* a service manager wants to know how the node is */
    bool has_told_ready;   /* it was told READY=1 */
    bool is_expiry_active; /* DEBUG SET-ACTIVE-EXPIRE */
    bool was_full;         /* disk full, as last logged */
    uint64_t faults_seen;  /* faults.changes, as logged last */
    uint64_t corrupted_seen;
    struct clock_steps steps; /* of the wall clock, as last logged */
    bool was_overruled;       /* likewise */
    bool is_joining;          /* no member yet: nothing but `join` runs */
    bool rejoins;             /* it was found to be no member any more, and shall ask anew */
    struct stop stop;
    uint64_t next_tick_ns;
    uint64_t started_ms;
    uint64_t memory_used, memory_peak;
    /* The kernel is asked for this at most once between two samples of memory, when INFO or a
     * metric needs it. */
    struct io_usage usage;
    bool has_usage;
    uint64_t keys_bytes;    /* what the partitions had allocated in the last iteration */
    uint8_t memory_percent; /* of maxmemory (leader_hints_percent) */
    uint32_t lingered;      /* iterations that the log's write has waited for more */
    char meet_seed[96]; /* CLUSTER MEET: when it has stopped it begins anew, as one that joins */
    char error[512];    /* why it could not go on after node_start */
    char run_id[41];
    char os[128];
    uint32_t process_id;
};

/* Opens the data directory, listens, and begins to load (node_loading.h) or to join.  < 0: `error`
 * says why not in one line. */
[[nodiscard]] int node_start(struct node *node, struct config *config, struct io *io,
                             struct log *log, char *error, size_t error_size);
/* One iteration; sleeps at its end when there is nothing to do.  1: goes on.  0: a clean stop is
 * complete. < 0: the process must end: the disk failed (the log says what), or `error` says why it
 * cannot begin to serve. */
[[nodiscard]] int node_run_once(struct node *node);
/* Begins a clean stop (graceful_stop.h). */
void node_stop(struct node *node);
/* Frees everything; after a clean stop marks the data directory clean. */
void node_deinit(struct node *node);
uint16_t node_port(const struct node *node);
uint16_t node_slot_port(const struct node *node); /* 0: none */

/* From the crash handler, on the loop's thread: tells the other nodes which request was running
 * (request/exec/forward/poison_requests.h).  False: none was, or nobody needs to know. */
bool node_name_crash(struct node *node);

/* node.c, for node_start.c. */
void node_tell(struct node *node, const char *state);
/* Tells the service manager when the node's readiness has changed. */
void node_tell_readiness(struct node *node);
void node_sample_memory(struct node *node);
/* The options of snapshots and of the scrub have changed. */
void node_tell_files(struct node *node);
/* host_keyspace_notify.c: after the option or the cluster's settings have changed. */
void host_notify_follow(struct node *node);
/* Likewise for `independent`, and for `redeliver`, which replaces the option once it is set. */
void host_patterns_follow(struct node *node);
/* Likewise for the count of databases (control/membership/database_count.h). */
void host_databases_follow(struct node *node);
/* Logs that a gap in the events has disconnected subscribers. */
void host_notify_report(struct node *node);
void node_tell_keyspace(const struct config *config, struct keyspace *keyspace);
/* node_start.c: the start in parts, for node_loading.c.  What a recovery is to do: */
struct recovery_options node_recovery_options(struct node *node);
/* A log that is kept nowhere. */
[[nodiscard]] int node_open_memory(struct node *node);
[[nodiscard]] int node_listen(struct node *node, char *error, size_t error_size);
/* What clients' requests go through; of a member again when it is one. */
void node_open_pipeline(struct node *node);
/* Goes on when the data is there, or could not be loaded (status < 0); takes the logs along. */
[[nodiscard]] int node_loaded(struct node *node, int status, struct recovery_result *result,
                              char *error, size_t error_size);
/* A newcomer is welcome: it takes over the cluster's identity and serves.  < 0: it cannot. */
[[nodiscard]] int node_joined(struct node *node, const struct join_welcome *welcome);
/* node_start.c: it takes requests from now on. */
void node_say_ready(struct node *node);
/* host.c: fills in node->host. */
void host_init(struct node *node);
extern const struct host_view host_view;
extern const struct host_control host_control;
extern const struct host_users host_users;
void host_cluster_facts(const struct node *node, enum facts_wanted wanted, struct host_facts *out);

/* host_script_callbacks.c: gives the keyspace its engine of scripts, with the limits of the
 * options. */
void host_scripts_init(struct node *node);
void host_scripts_follow(struct node *node);

/* host_acl_user_storage.c.  Reads the users of the options; then, with the data directory, puts
 * those that count into force.  < 0: the node must not start, and `error` says why. */
[[nodiscard]] int node_users_read(struct node *node, char *error, size_t error_size);
[[nodiscard]] int node_users_start(struct node *node, bool is_newcomer, char *error,
                                   size_t error_size);
/* With these options and users no stranger gets in; else `error` says where. */
[[nodiscard]] bool node_is_guarded(const struct node *node, const struct config *config,
                                   const struct acl_users *users, struct buffer *error);
[[nodiscard]] bool node_users_are_readable(const struct config *config, struct buffer *error);

/* These follow and check the `rename-command` lines (node_command_names.c).  On failure `error`
 * says which are wrong. */
[[nodiscard]] int node_command_names_read(struct node *node, char *error, size_t error_size);
[[nodiscard]] bool node_command_names_are_valid(const struct config *config, struct buffer *error);
struct name_translator node_name_translator(const struct node *node);
void host_users_init(struct node *node);
/* Takes on the cluster's users, if they have changed. */
void host_users_follow(struct node *node);
/* Notes whether the node is in touch with its cluster.  Call it after each readiness_step. */
void host_users_tick(struct node *node);
/* Logs that the files with which the node has started have changed the users. */
void host_users_note_loaded(struct node *node);
