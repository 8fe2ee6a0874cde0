/*
 * host_cluster.h — the cluster as admin commands see and change it.
 */
#pragma once

#include "base/buffer.h"
#include "base/node_set.h"
#include "storage/kv/keyspace.h"

struct cluster;
struct conn;
struct reply;

enum {
    HOST_ID_MAX = 64,       /* a node id */
    HOST_REPLICAS_MAX = 16, /* of one partition */
};
/* In place of a partition: the meta group, whose leader leads the cluster. */
#define HOST_META UINT32_MAX
/* In place of a partition: all of them, and the meta group. */
#define HOST_ALL (UINT32_MAX - 1)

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
    const char *membership; /* "ACTIVE", "DRAINING", "LEFT", "DOWN", "UNDERSIZED" */
    uint32_t weight;
    const char *version;
    uint32_t cluster_port;
    uint32_t partitions_led, partitions_held, virtual_nodes;
    uint32_t memory_percent;      /* of its maxmemory: over 100 it is full; 0: it has no limit */
    const char *disk;             /* "OK", "FULL", "STALLED" */
    bool has_faults;              /* things go wrong there on purpose (FAULT) */
    uint32_t replicas_stuck;      /* that do not move although their leaders have more for them */
    uint64_t behind_bytes;        /* It has to fetch about so much to catch up. */
    bool is_not_gaining;          /* It is catching up, but gets no nearer. */
    char no_majority_since[32];   /* of a partition that it holds, a time; "": all have one */
    char relayed_by[HOST_ID_MAX]; /* the member through which this node reaches it; "": none */
    uint64_t uptime_s;
    bool is_self;
    bool will_lead;     /* it leads no keys, but only until it has caught up */
    bool leads_cluster; /* the meta group */
    bool is_linked;     /* this node can talk to it right now, or is it */
    bool is_cut_off;    /* it is this node, and cannot reach the leaders that its clients need */
    /* It is this node, and has not been ready since its start. */
    bool is_starting;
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
    /* The limits of the nodes would have to rise by so much for all moves to fit. */
    uint64_t memory_lacking, disk_lacking;
    /* So many replicas of partitions are missing for lack of room. */
    uint32_t replicas_without_room;
    uint32_t nodes_too_small;
    /* The operator has said FORCE, so no move waits for room. */
    bool is_forced;
};

/* This is what CLUSTER DRAIN asks for. */
enum host_drain { HOST_DRAIN, HOST_DRAIN_FORCE, HOST_DRAIN_CANCEL };

/* The cluster as this node sees it (node/host_cluster.c).  A lone node is a cluster of one. */
struct host_view {
    uint32_t (*member_count)(struct cluster *cluster);
    void (*member)(struct cluster *cluster, uint32_t at, struct host_member *out);
    void (*partition)(struct cluster *cluster, uint32_t partition, struct host_partition *out);
    /* The keys of any partition, held here or not: see control/clients/census.h. */
    bool (*census_awaits)(struct cluster *cluster, struct conn *conn);
    void (*census_add)(const struct cluster *cluster, uint32_t partition, struct kv_database *sums);
    /* Appends this node's report (stop_rule.h). */
    void (*report)(const struct cluster *cluster, struct buffer *out);
    /* Points in order of position.  A lone node may answer 0. */
    uint32_t (*ring_count)(struct cluster *cluster);
    void (*ring_point)(struct cluster *cluster, uint32_t at, struct host_ring_point *out);
};

/* What an operator may do to it (node/host_membership.c). */
struct host_control {
    /* Hands leadership of a partition (or HOST_META, HOST_ALL) to a member; -1: to whoever is best
     * placed. */
    enum host_failover (*failover)(struct cluster *cluster, uint32_t partition, int32_t member);
    /* True where changes of the cluster are decided, and when: this node leads it and has seen all
     * changes before, or is alone.  To be asked before forget, drain and settings_set. */
    bool (*leads_cluster)(const struct cluster *cluster);
    /* Removes a member that is dead, other than this node, from the cluster at once. */
    enum host_change (*forget)(struct cluster *cluster, uint32_t member, struct buffer *error);
    /* Lets a member leave when what it holds has moved away; or not, after all. */
    enum host_change (*drain)(struct cluster *cluster, uint32_t member, enum host_drain how,
                              struct buffer *error);
    /* Groups without a majority go on with what is left.  lost: the members whose disks are
     * gone.  When it has begun, recover_answer has the reply as soon as is_recovered. */
    bool (*recover)(struct cluster *cluster, const struct node_set *lost, struct buffer *error);
    bool (*is_recovered)(const struct cluster *cluster);
    void (*recover_answer)(const struct cluster *cluster, struct reply *reply);
    /* A lone, empty node begins anew as one that joins the cluster of this member ("host:port").
     */
    enum host_change (*meet)(struct cluster *cluster, const char *seed, struct buffer *error);
    /* Raises the cluster version to this program's. */
    enum host_change (*upgrade)(struct cluster *cluster, struct buffer *error);
    /* Partitions on their way, one after the other (*at is 0 to begin), and all together. */
    bool (*move_next)(struct cluster *cluster, uint32_t *at, struct host_move *out);
    void (*moves)(struct cluster *cluster, struct host_moves *out);
    /* Leaders and moves go at once, whatever an operator has asked for before.  How many leaders
     * are not where they should be, as far as this node knows. */
    uint32_t (*rebalance)(struct cluster *cluster);
    /* Lets the moves that wait for room go ahead.  To be asked where leads_cluster is true. */
    enum host_change (*force_moves)(struct cluster *cluster);
    /* What all nodes agree on, by position: NULL name at the end. */
    const char *(*setting_name)(uint32_t at);
    void (*setting_get)(struct cluster *cluster, uint32_t at,
                        struct buffer *out); /* appends text */
    /* name, value, name, value ...: all or nothing of it is done. */
    enum host_change (*settings_set)(struct cluster *cluster, const struct slice *pairs,
                                     uint32_t count, bool is_forced, struct buffer *error);
    /* Whether it is no lone node; then this sets the classes of keyspace events for all members. */
    bool (*is_member)(struct cluster *cluster);
    enum host_change (*events_set)(struct cluster *cluster, uint32_t classes);
};
