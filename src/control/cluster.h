/*
 * cluster.h — what a node is made of as a member of a cluster, and what the modules of this folder
 * work with.
 *
 *   cluster.c      who we are; the port for other nodes; a lone node founds a cluster
 *   identity.c     whose log this is, and what follows when there are two of them
 *   member.c       what one iteration of the loop does for a member
 *   join           takes newcomers in, and asks for oneself
 *   coordinator    a few times a second: the list of members, leaders, moves, removals
 *   switchover     a handover that Sentinel's clients follow
 *   gossip         who is there
 *   reports        how many members know of each other without being linked
 *   regrouping     groups are split and merged
 *   demand         whether the data asks for a split
 *   disk_watch     whether its disk lets a node lead
 *   seek           where the others are now, when nobody knows
 *   quorum_loss    groups whose majority is lost for good go on, when an operator says so
 *   power_loss     groups whose majority has lost power go on by themselves, where that is safe
 *   forks          a leader contradicts what is committed here
 *   trouble        what needs a person: replicas that stand still, groups without a majority
 *   readiness      whether this node counts, so that another one may stop
 *   upgrade        how the cluster version rises
 *
 * A lone node has a list of one, and perhaps `peers`, which listens for a second (role.h).
 *
 * Read next: join.h, coordinator.h, ../replication/consensus.h.
 */
#pragma once

#include "base/compiler.h"
#include "control/clients/busy_script.h"
#include "control/health/disk_watch.h"
#include "control/leaders/switchover.h"
#include "control/membership/seek.h"
#include "control/membership/upgrade.h"
#include "control/moves/forks.h"
#include "control/moves/regrouping.h"
#include "control/role.h"
#include "control/status/demand.h"
#include "control/status/readiness.h"
#include "meta/members.h"
#include "meta/roster.h"
#include "meta/targets.h"
#include "storage/data_dir.h"

struct asks;
struct wait_replicas;
struct census;
struct config;
struct consensus;
struct coordinator;
struct forward;
struct gossip;
struct leader_hints;
struct quorum;
struct quorum_loss;
struct index_waits;
struct io;
struct join;
struct join_welcome;
struct log;
struct rebalance;
struct peers;
struct power_loss;
struct dispatch;
struct replica_log;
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
    struct members members; /* a lone node's: itself */
    struct buffer users;    /* meta/user_list.h */
    struct targets targets; /* cluster_targets keeps them up to date */
    struct roster roster;   /* of the leader of the meta group */
    struct join *join;      /* asks to join, or takes in those who ask */
    struct peers *peers;
    const struct role *role;     /* NULL while a newcomer waits to be welcomed */
    struct consensus *consensus; /* the shard's; likewise */
    /* Of a member; NULL on a lone node. */
    struct forward *forward;
    struct txns *txns;
    struct asks *asks;
    struct relay *relay;
    struct snapshot_transfers *transfers;
    struct coordinator *coordinator;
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
    uint64_t members_seen;      /* the epoch that peers and meta file know */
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
/* Leaves it empty unless the list of members can hold it at the cluster's version. */
void cluster_client_host_set(const struct cluster *cluster, struct member *member,
                             const char *host);
/* Opens the cluster port: peers and join; both stay NULL where a lone node does without it. */
MUST_USE int cluster_listen(struct cluster *cluster, char *error, size_t error_size);
/* Unless its operator says otherwise, a member acknowledges what is on disk. */
void cluster_choose_sync(struct cluster *cluster);
/* Says in the log what it means when a member acknowledges more than that. */
void cluster_warn_of_sync(const struct cluster *cluster);
/* Raft and all it needs, over what recovery found (or a lone node has): `count` replicas. */
void cluster_start(struct cluster *cluster, const struct layout *layout,
                   const struct replica_log *logs, uint32_t count);
/* Frees what cluster_start made, once the log is closed. */
void cluster_end(struct cluster *cluster);
/* Tells other nodes what has become of us: addresses, cluster. */
void cluster_say_hello(struct cluster *cluster);
/* The options say another cluster-secret, or another one beside it. */
void cluster_change_secret(struct cluster *cluster);
/* Links to all members, at the addresses they gave last; else at those of the list. */
void cluster_dial(struct cluster *cluster);
/* A lone node becomes the first member of a cluster; needs !dispatch_is_busy and a data directory.
 * < 0: the disk failed, nothing has changed. */
MUST_USE int cluster_begin(struct cluster *cluster);
/* Changes of the cluster are decided here and now: this node leads the meta group and has applied
 * all of its log. */
bool cluster_decides_here(const struct cluster *cluster);
/* Where the list of members puts partitions, now. */
const struct targets *cluster_targets(struct cluster *cluster);
/* Why this node, which has been a member, is none any more; NULL: it is one. */
const char *cluster_leave_reason(const struct cluster *cluster);
/* Notes has_left: a node that is no member any more ends, so that nobody takes it for one. */
void cluster_leave_check(struct cluster *cluster);
/* The list has changed: links follow; a node that is no member any more stops. */
void cluster_members_changed(struct cluster *cluster);
/* What this log's last process may have promised leaders holds for so long after a start. */
void cluster_keep_promises(struct cluster *cluster);
/* Writes the meta file, with the list as it stands.  Whoever writes it does so here. */
MUST_USE int cluster_meta_write(struct cluster *cluster);

/* The data directory may be a copy.  < 0: the node must not start, and `error` says why. */
MUST_USE int cluster_look_at_copy(struct cluster *cluster, char *error, size_t error_size);
/* A member has said HELLO: it may know that this node's data is from a time that is over. */
void cluster_look_at_epoch(struct cluster *cluster, uint64_t epoch);
/* The others have let its log in.  What it remembers of them may be old (they may have other logs
 * now, too): it takes over their list and begins again with that.  < 0: the disk failed. */
MUST_USE int cluster_admitted(struct cluster *cluster, const struct join_welcome *welcome);
/* --force-new-cluster: whether this start is the one that does so. */
void cluster_look_at_force(struct cluster *cluster);
/* This node, with all that its log held, is a cluster of its own from now on: one write of the meta
 * file.  < 0: the disk failed. */
MUST_USE int cluster_refound(struct cluster *cluster);
/* Others have said something of this node that has consequences. */
void cluster_hear_verdict(struct cluster *cluster);
/* Everybody who may know more of this node's log than it does itself has been heard, or does not
 * answer.  Before that it takes no part in any decision. */
bool cluster_has_asked_around(struct cluster *cluster);
void cluster_begin_asking(struct cluster *cluster);
/* Another node is the one that this would be: the next iteration is the last. */
void cluster_give_way(struct cluster *cluster, const char *reason);

/* member.c: what one iteration does for a member. */
void member_on_peer_events(struct cluster *cluster);
void member_step(struct cluster *cluster);
void member_send(struct cluster *cluster, uint64_t now_ns);
/* While a command keeps the loop away; `context`: the cluster. */
void member_stand_in(void *context);
uint64_t member_deadline_ns(const struct cluster *cluster);
