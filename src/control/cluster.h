/*
 * cluster.h — the state of the control plane, which all its folders share.
 *
 * A folder calls only those below it, and `make purity` checks that:
 *
 *   loop/         starts the modules, routes frames to them, and steps them
 *   recovery/     lets groups go on after most of their voters have lost power or their disks
 *   membership/   changes the list of members: joins, replacements, the cluster version
 *   moves/        moves replicas to their nodes, splits and merges groups, deletes what is left
 *   leaders/      transfers leadership
 *   clients/      tells other nodes what INFO, WATCH, SCRIPT KILL and CLIENT PAUSE need
 *   status/       measures this node: readiness, load, free capacity, the need for a split
 *   health/       detects failed nodes, bad disks and stuck replicas; has the board
 *   the rest      holds the state that several folders read, and two pure codecs
 *
 * A standalone node has a list with one member, and may have `peers`, to listen for a second node
 * (node_role.h).
 *
 * Read next: loop/coordinator.h, membership/joiner.h, moves/rebalance.h, moves/split_merge.h.
 */
#pragma once

#include "base/compiler.h"
#include "control/clients/busy_script_broadcast.h"
#include "control/clients/cluster_pause.h"
#include "control/health/disk_full_stall_detector.h"
#include "control/leaders/sentinel_switchover.h"
#include "control/membership/cluster_key.h"
#include "control/membership/link_tls.h"
#include "control/membership/peer_rediscovery.h"
#include "control/membership/upgrade.h"
#include "control/meta_file.h"
#include "control/moves/diverged_log_handling.h"
#include "control/moves/split_merge.h"
#include "control/node_role.h"
#include "control/peer_handshake_cache.h"
#include "control/pending_node_replacements.h"
#include "control/status/group_split_trigger.h"
#include "control/status/readiness.h"
#include "meta/members.h"
#include "meta/roster.h"
#include "meta/targets.h"
#include "network/peer/protocol_peer.h"
#include "partition/memory/follower_lru_reports.h"
#include "storage/data_dir.h"

struct acl;
struct admission;
struct asks;
struct wait_replicas;
struct board;
struct census;
struct config;
struct consensus;
struct coordinator;
struct distances;
struct footprints;
struct forward;
struct gossip;
struct leader_hints;
struct leaderless;
struct quorum;
struct quorum_loss;
struct index_waits;
struct intake;
struct io;
struct joiner;
struct leadership;
struct log;
struct login_survey;
struct rebalance;
struct peers;
struct power_loss;
struct dispatch;
struct replica;
struct server;
struct shard;
struct snapshots;
struct snapshot_transfers;
struct relay;
struct removal;
struct reports;
struct trouble;
struct vitals;
struct verify;

struct cluster {
    /* The node's configuration.  This struct does not own it, nor the other objects down to
     * `verify`. */
    struct config *config;
    struct io *io;
    struct log *log;
    struct shard *shard;
    struct dispatch *dispatch;
    /* The users that are in force at this node. */
    const struct acl *acl;
    /* The server for client connections, or NULL until the node listens for clients. */
    struct server *server;
    /* The snapshot writer, or NULL until the node has loaded its data. */
    struct snapshots *snapshots;
    /* The anti-entropy module, which compares replicas, or NULL until the node has loaded its
     * data. */
    struct verify *verify;

    /* The data directory, or NULL if persistence is off. */
    struct data_dir *data_dir;
    struct data_dir_meta meta;
    struct meta_file meta_file;
    /* The cluster's list of members.  A standalone node lists only itself. */
    struct members members;
    /* The cluster's ACL users, as the text that meta/user_list.h describes. */
    struct buffer users;
    /* This node's last reading of its files of logins, for the meta file (node/login_files.h). */
    struct buffer login_reading;
    /* The cached placement of groups on nodes.  cluster_targets brings it up to date. */
    struct targets targets;
    /* What the meta group's leader knows about the members, to decide on membership changes. */
    struct roster roster;
    /* The links to other nodes.  `peers`, `joiner` and `admission` are NULL while the cluster port
     * is closed. */
    struct peers *peers;
    struct joiner *joiner;
    struct admission *admission;
    struct cluster_key key;
    /* The pending requests to replace a member, indexed by that member's position in the list of
     * members. */
    struct pending_replacement pending_replacements[MEMBERS_MAX];
    /* The callbacks for running as a standalone node or as a member, or NULL while a new node waits
     * to be admitted. */
    const struct role *role;
    /* The Raft driver, which the store points to as well, or NULL while a new node waits to be
     * admitted. */
    struct consensus *consensus;
    /* Forwards requests to other nodes.  It is NULL on a standalone node, like the other modules
     * below that only members run. */
    struct forward *forward;
    struct txns *txns;
    struct asks *asks;
    struct relay *relay;
    struct snapshot_transfers *transfers;
    struct coordinator *coordinator;
    /* The time, on Raft's clock, at which the control plane's next periodic tick is due. */
    uint64_t tick_ms;
    /* Leadership is not rebalanced before this time.  FAILOVER sets it, for example. */
    uint64_t stay_until_ms;
    struct leadership *leadership;
    struct distances *distances;
    struct use_reports use_reports;
    struct hellos *hellos;
    struct gossip *gossip;
    struct reports *reports;
    struct busy_script busy_script;
    struct cluster_pause pause;
    struct wait_replicas *acks;
    struct rebalance *moves;
    /* Tests set this to stop replicas from being moved between nodes. */
    bool are_moves_held;
    struct index_waits *index_waits;
    struct leader_hints *hints;
    struct quorum *quorum;
    struct removal *removal;
    struct trouble *trouble;
    struct leaderless *leaderless;
    struct footprints *footprints;
    struct intake *intake;
    struct quorum_loss *loss;
    struct power_loss *power;
    /* The state of the cluster-wide key count, or NULL until INFO first needs it. */
    struct census *census;
    /* Each member's latest word on a few topics.  A standalone node has its own words there. */
    struct board *board;
    /* The node's measurements of its own load and latency.  A standalone node has them too. */
    struct vitals *vitals;
    struct seek seek;
    struct disk_watch disk;
    struct upgrade upgrade;
    struct link_tls tls;
    /* The comparison of the members' logins, or NULL until an upgrade needs it. */
    struct login_survey *login_survey;
    /* True if every outgoing RAFT link gets a notice that a client has WATCHed a missing key
     * (watch_deletion_tracking.h). */
    bool gives_watch_notice;
    struct regrouping regrouping;
    struct demand demand;
    struct forks forks;
    struct readiness readiness;
    struct switchover switchover;
    /* The time at which the previous process's promises not to vote have expired.
     * `meta.promised_ms` may then drop to the configured election timeout. */
    uint64_t promised_until_ns;
    /* The membership epoch that the links to other nodes were last updated for. */
    uint64_t members_seen;
    /* True if the node has joined the cluster but has not been ready yet. */
    bool is_catching_up;
    /* True once a clean shutdown has begun. */
    bool is_stopping;
    /* True if the node is no longer a member, and so has to stop. */
    bool has_left;

    /* A random number that identifies this process. */
    uint64_t start;
    /* The time at which this process started, by io_clock_ns. */
    uint64_t started_ns;
    /* The position at which the log on disk ended when this process started. */
    uint64_t log_began;
    /* The time until which a starting node waits for other members to report that its log has lost
     * acknowledged entries. */
    uint64_t ask_until_ms;
    /* True once the other members have had their chance, at startup, to report that this node's log
     * is stale: all have answered, or `ask_until_ms` has passed. */
    bool has_asked_around;
    /* What this node tells the others that it may evict (node/eviction_policy.h). */
    enum peer_evicts evicts;
    /* When a member of another cluster last dialed this node while it was alone, by io_clock_ns, or
     * 0 if none has. */
    uint64_t foreigner_ns;
    /* True if the operator has told this node to found a new cluster from its own data. */
    bool refounds;
    /* True if the node cannot continue under its identity, and has to exit at once. */
    bool has_given_way;
    /* True if the node has to restart itself, because its log has a new identity or because
     * `anew_seed` is set. */
    bool begins_again;
    /* If this address is not empty, the node restarts without data and asks to join the cluster
     * there. */
    char anew_seed[96];
};

/* Fills `out` with this node's current identity, addresses and weight, as an entry for the list of
 * members. */
void cluster_self(const struct cluster *cluster, struct member *out);
/* Returns false while a new node waits to be admitted for the first time. */
bool cluster_has_id(const struct cluster *cluster);
void cluster_hello(const struct cluster *cluster, struct peer_hello *out);
/* Fills `out` with the addresses from a member's last HELLO message.  Returns false if this
 * incarnation of the member has sent none. */
bool cluster_heard_at(const struct cluster *cluster, const struct member *listed,
                      struct member *out);
/* Returns a member's TLS, Sentinel and replica ports, from its last HELLO or from this node's
 * options.  All are 0 if the member has never been connected. */
struct peer_ports cluster_ports(const struct cluster *cluster, uint64_t number);
/* Sets the host name that `member` announces to clients.  It is left empty while this node waits
 * to be admitted (meta.is_outside). */
void cluster_client_host_set(const struct cluster *cluster, struct member *member,
                             const char *host);
/* Logs a warning if this node acknowledges writes before they are synced. */
void cluster_warn_of_sync(const struct cluster *cluster);
/* Updates the HELLO message that tells other nodes this node's addresses and cluster. */
void cluster_say_hello(struct cluster *cluster);
/* Returns true if this node may decide cluster changes now: it leads the meta group, is not handing
 * over, and has applied its whole log. */
bool cluster_decides_here(const struct cluster *cluster);
/* Returns the placement of groups on nodes that follows from the current list of members. */
const struct targets *cluster_targets(struct cluster *cluster);
/* Returns a group's Raft configuration, from this node's log or as the group's leader has announced
 * it (leader_hints.h).  Returns NULL if it is unknown. */
const struct raft_config *cluster_group_config(const struct cluster *cluster,
                                               const struct replica *replica);
/* Makes the control plane's next periodic tick due at once. */
void cluster_hurry(struct cluster *cluster);
/* Returns a text that says why this node is no longer a member, or NULL if it still is one. */
const char *cluster_leave_reason(const struct cluster *cluster);
/* Sets `has_left` if this node is no longer a member.  The node then exits, so that no client
 * mistakes it for a member. */
void cluster_leave_check(struct cluster *cluster);
/* Updates `meta.promised_ms`, the time after a start for which the node must not vote, because its
 * previous process may have promised that to a leader. */
void cluster_keep_promises(struct cluster *cluster);
