/*
 * migration.h — how a group moves: the next step from the nodes that hold it to those that should.
 *
 * Pure.  The leader of a group asks, a few times a second; whatever it is told goes through the
 * group's own log, and the next question begins from what the log says then.  So a move has no
 * state of its own: any later leader goes on where this one was.
 *
 *   come   nodes that should hold the group and do not: they learn, as far as the budget allows
 *   go     nodes that learn and should not hold it; a voter whose disk was wiped goes, too
 *   lead   a leader that is to give up its vote hands over first, so that nobody waits
 *   swap   when all who are to vote have caught up, the voters change places at once
 *   second a group's only voter does not wait for all: those who have caught up vote beside it
 *
 * What always holds
 *   - A change of voters begins only when, of those who vote after it, a majority lives and has
 *     caught up: the group can commit right after it, and never gives up its last good copies.
 *   - One voter becomes two only with a node that `may_be_second`, since both are then needed.
 *   - A node is never added that does not answer: it would use up the budget and gain nothing.
 *   - A node is added only when it has said that it has room.  If it has none, a voter that was to
 *     go stays in its place, unless it is gone for good, and the rest of the move goes ahead
 *     (migration_narrow).
 *   - Learners on their way to one node hold at most MIGRATION_NODE_BYTES of groups together, or
 *     there is only one; those of one leader at most MIGRATION_LEADER_BYTES, or there is only one.
 *     The list of members is moved with a budget of its own (control/moves/rebalance.c).
 *
 * Read next: placement.h, which says who should hold a group.
 */
#pragma once

#include "base/compiler.h"
#include "base/limits.h"

#include <stdint.h>

enum {
    MIGRATION_NODES_MAX = 2 * RAFT_PEERS_MAX, /* those who hold it, and those who should */
};

/* A node as one group sees it.  A node whose disk was wiped is another one with the same number. */
struct migration_node {
    uint64_t node, incarnation;
    bool holds, votes;             /* now; a voter holds */
    bool should_hold, should_vote; /* in the end */
    bool is_alive;                 /* it answers */
    bool is_ready;                 /* it has all but the newest entries; of nodes that hold it */
    /* The node is to come, and has said that it has no room.  Or it has said nothing so far. */
    bool lacks_room, may_lack_room;
    /* The node is to leave the cluster, and not only this group. */
    bool is_leaving;
    /* The node is no member of the cluster any more, so it never answers again. */
    bool is_forgotten;
    /* The node may vote although the group then cannot do without it. */
    bool may_be_second;
};

struct migration {
    uint32_t count;
    struct migration_node nodes[MIGRATION_NODES_MAX];
    uint64_t leader; /* who asks */
    uint64_t bytes;  /* of the group's data */
    /* Two voters are better than one, as they are from cluster version 0.9 on. */
    bool prefers_two;
};

/* What one leader has under way, all its groups together. */
struct migration_budget {
    uint64_t bytes; /* in all */
    uint32_t count;
    struct {
        uint64_t node;
        uint64_t bytes;
    } arriving[MEMBERS_MAX];
};

enum migration_action {
    MIGRATION_DONE,   /* it is where it should be */
    MIGRATION_CHANGE, /* to the members in `next` */
    MIGRATION_LEAD,   /* leadership goes to `leader` */
    MIGRATION_WAIT,
};

/* What it is about, for people. */
enum migration_phase {
    MIGRATION_SETTLED,
    MIGRATION_QUEUED,  /* others move first */
    MIGRATION_COPYING, /* learners catch up */
    MIGRATION_SWITCHING,
    MIGRATION_LEAVING,  /* nodes that should not hold it go */
    MIGRATION_ABSENT,   /* a node that should hold it does not answer */
    MIGRATION_UNSAFE,   /* of those who should vote too few live and have caught up */
    MIGRATION_INDEXING, /* they build their search indexes (control/moves/search_index_wait.h) */
    MIGRATION_NO_ROOM,  /* a node that should hold it has no room for it */
    MIGRATION_PHASES,
};

struct migration_step {
    enum migration_action action;
    enum migration_phase phase;
    uint64_t leader;
    uint32_t count;
    struct {
        uint64_t node, incarnation;
        bool votes;
    } next[RAFT_PEERS_MAX];
};

/* "settled", "queued", ... */
const char *migration_phase_name(enum migration_phase phase);
/* Returns whether the group has one voter, and would rather have two. */
bool migration_seeks_second(const struct migration *migration);
/* Changes the goal to one without the nodes that lack room.  Returns whether there are any. */
bool migration_narrow(struct migration *migration);
/* Adds what the group has under way.  To be done for all groups of a leader, before migration_next
 * for any. */
void migration_count(const struct migration *migration, struct migration_budget *budget);
/* The next step; what it adds is taken off the budget.  The current configuration is not joint. */
void migration_next(const struct migration *migration, struct migration_budget *budget,
                    struct migration_step *out_step);
