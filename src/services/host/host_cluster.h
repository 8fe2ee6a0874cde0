/*
 * host_cluster.h — the interface through which admin commands inspect and change the cluster.
 */
#pragma once

#include "base/buffer.h"
#include "base/node_set.h"
#include "storage/kv/keyspace.h"

struct cluster;
struct conn;
struct reply;

enum {
    /* The size of a buffer for a node id. */
    HOST_ID_MAX = 64,
    /* The most replicas that one partition can have. */
    HOST_REPLICAS_MAX = 16,
};
/* This value in place of a partition number means the meta group, whose leader leads the
 * cluster. */
#define HOST_META UINT32_MAX
/* This value in place of a partition number means all partitions and the meta group, the Raft group
 * of the cluster's members and settings. */
#define HOST_ALL (UINT32_MAX - 1)

/* One node of the cluster as NODES and the routing commands show it. */
struct host_member {
    char id[HOST_ID_MAX];
    /* The address for clients, as host:port. */
    char address[80];
    /* The host part of the address, or "" if it is unknown. */
    char host[64];
    /* The number that stands for the node's id.  It is never 0. */
    uint64_t number;
    /* The ports for plain and for cluster-aware clients.  slot_port is 0 if the node has no port
     * for the latter. */
    uint32_t port, slot_port;
    /* The node's optional ports.  0 means that the node has no such port, or that it is unknown. */
    uint32_t tls_port, sentinel_port, replica_port;
    char zone[HOST_ID_MAX];
    /* The role is "leader" if the node leads any partition, and otherwise "follower". */
    const char *role;
    /* The node's state in gossip: "ALIVE", "SUSPECT", "DEAD" or "LEFT". */
    const char *state;
    /* The node's state in the member list: "ACTIVE", "DRAINING", "LEFT", "DOWN" or "UNDERSIZED". */
    const char *membership;
    uint32_t weight;
    const char *version;
    uint32_t cluster_port;
    uint32_t partitions_led, partitions_held, virtual_nodes;
    /* The used memory as a percentage of maxmemory.  Over 100 the node is full, and 0 means that it
     * has no limit. */
    uint32_t memory_percent;
    /* The state of the node's disk: "OK", "FULL" or "STALLED". */
    const char *disk;
    /* True if injected faults (FAULT) are in force on the node. */
    bool has_faults;
    /* The number of the node's replicas that make no progress although their leaders have more
     * entries for them. */
    uint32_t replicas_stuck;
    /* About how many bytes the node has to fetch to catch up. */
    uint64_t behind_bytes;
    /* True if the node is catching up, but its lag does not shrink. */
    bool is_not_gaining;
    /* The time since which a partition on the node has had no majority, as text.  It is "" if all
     * have one. */
    char no_majority_since[32];
    /* The member through which this node reaches the described node, or "" if no relay is
     * needed. */
    char relayed_by[HOST_ID_MAX];
    uint64_t uptime_s;
    bool is_self;
    /* True if the node leads no partition only because it has not caught up yet. */
    bool will_lead;
    /* True if the node leads the meta group, the Raft group of the cluster's members and
     * settings. */
    bool leads_cluster;
    /* True if the member is this node, or this node can talk to it right now. */
    bool is_linked;
    /* True if the member is this node, and cannot reach the leaders that its clients need. */
    bool is_cut_off;
    /* True if the member is this node, and has not been ready since its start. */
    bool is_starting;
};

/* One partition as SHARDS, ROUTE, REPLICAS and LEADER show it.  Members are given as indexes into
 * the member list. */
struct host_partition {
    /* The Raft group that owns the partition.  Groups are numbered from 0, in the order of their
     * partitions. */
    uint32_t group;
    /* The partition's state: "OK", or a problem such as "DAMAGED", "LOADING" or "NOQUORUM". */
    const char *state;
    /* The leader's index in the member list, or -1 if no leader is known. */
    int32_t leader;
    /* The Raft term, and the first and last index of the retained log, both inclusive. */
    uint64_t term, first_index, last_index;
    /* True if this node has a complete copy of the partition, however old. */
    bool is_held;
    uint32_t replica_count;
    struct {
        uint32_t member;
        /* True if the replica holds the data but does not vote. */
        bool is_learner;
        /* True if `applied_index` is unknown here, because only the leader tracks it. */
        bool is_unknown;
        uint64_t applied_index;
    } replicas[HOST_REPLICAS_MAX];
};

/* One point of the consistent-hash ring. */
struct host_ring_point {
    uint64_t position;
    uint32_t member;
};

/* The result of a FAILOVER command. */
enum host_failover {
    /* The leadership transfer has begun. */
    HOST_FAILOVER_OK,
    /* This node does not lead the partition. */
    HOST_FAILOVER_NOT_LEADER,
    /* No member, or not the requested member, can take over right now. */
    HOST_FAILOVER_NO_TARGET,
    /* The node is standalone, so there is no other member. */
    HOST_FAILOVER_LONE,
};
/* The result of a request to change the cluster's members or settings. */
enum host_change {
    /* The change was accepted, and will take effect shortly. */
    HOST_CHANGE_OK,
    /* The change has already taken effect. */
    HOST_CHANGE_DONE,
    /* The cluster's leader has to decide the change. */
    HOST_CHANGE_ELSEWHERE,
    /* Nothing was done, and the caller may try again. */
    HOST_CHANGE_BUSY,
    /* The change was refused, and `error` holds the text of the reply. */
    HOST_CHANGE_REFUSED,
};

/* The most nodes that leave or join a group in one move of its replicas. */
enum { HOST_MOVERS_MAX = 16 };
/* A Raft group, possibly the meta group (HOST_META), whose replicas have to move to other nodes. */
struct host_move {
    /* The first partition that the group owns. */
    uint32_t partition;
    /* The group's name for display, such as "17", "0-255" or "meta". */
    char name[24];
    uint32_t from_count, to_count;
    /* The nodes that give up a replica and those that get one, as indexes into the member list. */
    uint32_t from[HOST_MOVERS_MAX], to[HOST_MOVERS_MAX];
    /* The phase of the move, such as "copying", or "" if it is unknown. */
    const char *phase;
    uint64_t bytes, bytes_left;
};
/* A summary of all replica moves in the cluster. */
struct host_moves {
    uint32_t running, waiting;
    uint64_t bytes_left, bytes_per_second;
    /* A text that says what the moves of replicas between nodes are waiting for, or "" if nothing
     * holds them up. */
    char waiting_for[256];
    /* By how many bytes the nodes' memory and disk limits would have to rise for all replicas that
     * have to move to fit on their new nodes. */
    uint64_t memory_lacking, disk_lacking;
    /* The number of partition replicas that are missing because nodes lack the memory or disk space
     * for them. */
    uint32_t replicas_without_room;
    uint32_t nodes_too_small;
    /* True if the operator has given FORCE, so that no move of a replica waits for memory or disk
     * space. */
    bool is_forced;
};

/* The variants of CLUSTER DRAIN. */
enum host_drain { HOST_DRAIN, HOST_DRAIN_FORCE, HOST_DRAIN_CANCEL };

/* The functions that show the cluster as this node sees it (node/host_cluster.c).  A standalone
 * node is a cluster of one. */
struct host_view {
    uint32_t (*member_count)(struct cluster *cluster);
    void (*member)(struct cluster *cluster, uint32_t at, struct host_member *out);
    void (*partition)(struct cluster *cluster, uint32_t partition, struct host_partition *out);
    /* These two count the keys of partitions on any node (control/clients/cluster_key_count.h).
     * census_awaits returns true if the connection has to wait for the counts, and census_add adds
     * one partition's counts to `sums`. */
    bool (*census_awaits)(struct cluster *cluster, struct conn *conn);
    void (*census_add)(const struct cluster *cluster, uint32_t partition,
                       struct database_counts *sums);
    /* Appends this node's reply to CLUSTER REPORT (safe_to_stop.h). */
    void (*report)(const struct cluster *cluster, struct buffer *out);
    /* These two list the points of the consistent-hash ring in order of position.  A standalone
     * node may report no points. */
    uint32_t (*ring_count)(struct cluster *cluster);
    void (*ring_point)(struct cluster *cluster, uint32_t at, struct host_ring_point *out);
};

/* The functions through which an operator's commands change the cluster
 * (node/host_membership.c). */
struct host_control {
    /* Transfers the leadership of a partition (or HOST_META, HOST_ALL) to `member`, or to the best
     * candidate if `member` is -1. */
    enum host_failover (*failover)(struct cluster *cluster, uint32_t partition, int32_t member);
    /* Returns true if this node may decide cluster changes now: it is standalone, or leads the
     * cluster and has seen all earlier changes.  Call it before forget, drain and settings_set. */
    bool (*leads_cluster)(const struct cluster *cluster);
    /* Removes a dead member, which must not be this node, from the cluster at once. */
    enum host_change (*forget)(struct cluster *cluster, uint32_t member, struct buffer *error);
    /* Makes a member leave the cluster once its replicas have moved away, or cancels that. */
    enum host_change (*drain)(struct cluster *cluster, uint32_t member, enum host_drain how,
                              struct buffer *error);
    /* Lets groups without a majority continue with their remaining replicas.  `lost` holds the
     * members whose disks are gone.  Once is_recovered returns true, recover_answer writes the
     * reply. */
    bool (*recover)(struct cluster *cluster, const struct node_set *lost, struct buffer *error);
    bool (*is_recovered)(const struct cluster *cluster);
    void (*recover_answer)(const struct cluster *cluster, struct reply *reply);
    /* Restarts an empty standalone node as a node that joins the cluster of `seed`
     * ("host:port"). */
    enum host_change (*meet)(struct cluster *cluster, const char *seed, struct buffer *error);
    /* Raises the cluster version to the version of this program. */
    enum host_change (*upgrade)(struct cluster *cluster, struct buffer *error);
    /* move_next iterates over the groups whose replicas are moving, starting with *at set to 0.
     * `moves` returns a summary of all moves. */
    bool (*move_next)(struct cluster *cluster, uint32_t *at, struct host_move *out);
    void (*moves)(struct cluster *cluster, struct host_moves *out);
    /* Lets leaders and replicas move to their proper nodes at once, overriding earlier requests of
     * an operator.  Returns how many leaders are misplaced, as far as this node knows. */
    uint32_t (*rebalance)(struct cluster *cluster);
    /* Lets the moves of replicas that wait for memory or disk space go ahead.  Call it only where
     * leads_cluster is true. */
    enum host_change (*force_moves)(struct cluster *cluster);
    /* Returns the name of the cluster-wide setting with index `at`, or NULL past the last
     * setting. */
    const char *(*setting_name)(uint32_t at);
    /* setting_get appends the value of a cluster-wide setting to `out`, as text. */
    void (*setting_get)(struct cluster *cluster, uint32_t at, struct buffer *out);
    /* Changes cluster-wide settings, given as alternating names and values.  Either all of them are
     * changed or none. */
    enum host_change (*settings_set)(struct cluster *cluster, const struct slice *pairs,
                                     uint32_t count, bool is_forced, struct buffer *error);
    /* is_member returns true unless the node is standalone.  On a member, events_set sets the
     * classes of keyspace events for the whole cluster. */
    bool (*is_member)(struct cluster *cluster);
    enum host_change (*events_set)(struct cluster *cluster, uint32_t classes);
};
