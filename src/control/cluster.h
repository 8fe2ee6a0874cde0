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
 *   clients/      tells other nodes what INFO, WATCH and SCRIPT KILL need
 *   status/       measures this node: readiness, load, room, the need for a split
 *   health/       detects failed nodes, bad disks and stuck replicas
 *   the rest      holds what several folders read, and two pure codecs
 *
 * A lone node has a list of one, and perhaps `peers`, which listens for a second (role.h).
 *
 * Read next: loop/coordinator.h, membership/joiner.h, moves/rebalance.h, moves/regrouping.h.
 */
#pragma once

#include "base/compiler.h"
#include "control/claims.h"
#include "control/clients/busy_script.h"
#include "control/health/disk_watch.h"
#include "control/hellos.h"
#include "control/leaders/switchover.h"
#include "control/membership/seek.h"
#include "control/membership/upgrade.h"
#include "control/meta_file.h"
#include "control/moves/forks.h"
#include "control/moves/regrouping.h"
#include "control/role.h"
#include "control/status/demand.h"
#include "control/status/readiness.h"
#include "meta/members.h"
#include "meta/roster.h"
#include "meta/targets.h"
#include "partition/memory/use_reports.h"
#include "storage/data_dir.h"

struct admission;
struct asks;
struct wait_replicas;
struct census;
struct config;
struct consensus;
struct coordinator;
struct distances;
struct footprints;
struct forward;
struct gossip;
struct leader_hints;
struct quorum;
struct quorum_loss;
struct index_waits;
struct intake;
struct io;
struct joiner;
struct leadership;
struct log;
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
    struct config *config; /* borrowed, as all up to `verify` */
    struct io *io;
    struct log *log;
    struct shard *shard;
    struct dispatch *dispatch;
    struct server *server;       /* NULL until the node listens for clients */
    struct snapshots *snapshots; /* NULL until it serves them */
    struct verify *verify;       /* likewise */

    struct data_dir *data_dir; /* NULL without persistence */
    struct data_dir_meta meta;
    struct meta_file meta_file;
    struct members members; /* a lone node's: itself */
    struct buffer users;    /* meta/user_list.h */
    struct targets targets; /* cluster_targets keeps them up to date */
    struct roster roster;   /* of the leader of the meta group */
    /* These three are NULL while the cluster port is closed. */
    struct peers *peers;
    struct joiner *joiner;
    struct admission *admission;
    /* The index is the position in the list of members. */
    struct join_claim claims[MEMBERS_MAX];
    const struct role *role;     /* NULL while a newcomer waits to be welcomed */
    struct consensus *consensus; /* the shard's; likewise */
    /* Of a member; NULL on a lone node. */
    struct forward *forward;
    struct txns *txns;
    struct asks *asks;
    struct relay *relay;
    struct snapshot_transfers *transfers;
    struct coordinator *coordinator;
    /* The coordinator's next tick is due at this time of Raft's clock. */
    uint64_t tick_ms;
    /* Leaders are not balanced before this time, as after FAILOVER. */
    uint64_t stay_until_ms;
    struct leadership *leadership;
    struct distances *distances;
    struct use_reports use_reports;
    struct hellos *hellos;
    struct gossip *gossip;
    struct reports *reports;
    struct busy_script busy_script;
    struct wait_replicas *acks;
    struct rebalance *moves;
    bool are_moves_held; /* for tests: partitions stay as they are */
    struct index_waits *index_waits;
    struct leader_hints *hints;
    struct quorum *quorum;
    struct removal *removal;
    struct trouble *trouble;
    struct footprints *footprints;
    struct intake *intake;
    struct quorum_loss *loss;
    struct power_loss *power;
    struct census *census; /* NULL until INFO needs it */
    struct vitals *vitals; /* of a lone node, too */
    struct seek seek;
    struct disk_watch disk;
    struct upgrade upgrade;
    /* Each RAFT link that this node dials gets a notice (watch_notice.h). */
    bool gives_watch_notice;
    struct regrouping regrouping;
    struct demand demand;
    struct forks forks;
    struct readiness readiness;
    struct switchover switchover;
    uint64_t promised_until_ns; /* meta.promised_ms may fall to what the options say */
    uint64_t members_seen;      /* the epoch that the links know */
    bool is_catching_up;        /* it has joined, and has not been ready yet */
    bool is_stopping;           /* a clean stop has begun */
    bool has_left;              /* no member any more: the node is to stop */

    uint64_t start;        /* names this process: random */
    uint64_t started_ns;   /* when it began, by io_clock_ns */
    uint64_t log_began;    /* where the log ended when it began */
    uint64_t ask_until_ms; /* who knows what the log had promised has had the time to say so */
    bool has_asked_around; /* they have, or all have been heard */
    bool refounds;         /* it was told to begin a new cluster with what it has */
    bool has_given_way;    /* it cannot go on under its identity: the node ends at once */
    bool begins_again;     /* its log is another one now: the node ends, and starts with that ... */
    char anew_seed[96];    /* ... or, when this is not empty, with nothing, and asks there */
};

/* This node as the list of members shows it, now. */
void cluster_self(const struct cluster *cluster, struct member *out);
void cluster_hello(const struct cluster *cluster, struct peer_hello *out);
/* Describes a member by its last HELLO.  Returns false if this log of it has sent none. */
bool cluster_heard_at(const struct cluster *cluster, const struct member *listed,
                      struct member *out);
/* From the member's last HELLO, or this node's options.  All 0 if it has never been linked. */
struct peer_ports cluster_ports(const struct cluster *cluster, uint64_t number);
/* Leaves it empty unless the list of members can hold it at the cluster's version. */
void cluster_client_host_set(const struct cluster *cluster, struct member *member,
                             const char *host);
/* Unless its operator says otherwise, a member acknowledges what is on disk. */
void cluster_choose_sync(struct cluster *cluster);
/* Says in the log what it means when a member acknowledges more than that. */
void cluster_warn_of_sync(const struct cluster *cluster);
/* Tells other nodes what has become of us: addresses, cluster. */
void cluster_say_hello(struct cluster *cluster);
/* Changes of the cluster are decided here and now: this node leads the meta group and has applied
 * all of its log. */
bool cluster_decides_here(const struct cluster *cluster);
/* Where the list of members puts partitions, now. */
const struct targets *cluster_targets(struct cluster *cluster);
/* A group's configuration, as far as this node knows: from its own log, or as the leader says
 * (leader_hints.h).  NULL: not at all. */
const struct raft_config *cluster_group_config(const struct cluster *cluster,
                                               const struct replica *replica);
/* Makes the coordinator's next tick due at once. */
void cluster_hurry(struct cluster *cluster);
/* Why this node, which has been a member, is none any more; NULL: it is one. */
const char *cluster_leave_reason(const struct cluster *cluster);
/* Notes has_left: a node that is no member any more ends, so that nobody takes it for one. */
void cluster_leave_check(struct cluster *cluster);
/* What this log's last process may have promised leaders holds for so long after a start. */
void cluster_keep_promises(struct cluster *cluster);
