/*
 * second_vote.c — see second_vote.h.
 */
#include "control/moves/second_vote.h"

#include "base/assert.h"
#include "control/cluster.h"
#include "control/health/liveness.h"
#include "control/status/capacity_check.h"
#include "replication/consensus.h"
#include "replication/replica.h"
#include "sharding/migration.h"

enum {
    /* A node that crashes at each start gets no vote, and nodes that start together go from one
     * voter to three in one step. */
    STEADY_MS = 1000,
    /* A node must have answered one of the last few heartbeats. */
    RECENT_HEARTBEATS = 3,
};

/* A machine that has lost its power passes for alive for a second or more, which is too long
 * here. */
static bool has_just_answered(const struct consensus *consensus, const struct replica *replica,
                              uint64_t node)
{
    uint64_t recent_ms = RECENT_HEARTBEATS * (uint64_t)consensus->options.heartbeat_ms +
                         timing_round_trip_ms(consensus, node) + consensus->timing.slack_ms;
    struct raft_peer_view view;
    return raft_peer(replica->raft, node, &view) &&
           view.answered_ms + recent_ms >= consensus->now_ms;
}

/* Returns the place in the list of members of a node that is to get a vote. */
static uint32_t place_of(const struct cluster *cluster, const struct migration_node *node)
{
    const struct member *member = members_find(&cluster->members, node->node);
    ASSERT(member != NULL);
    return (uint32_t)(member - cluster->members.items);
}

void second_votes_note(const struct cluster *cluster, const struct replica *replica,
                       const struct migration *migration, struct second_votes *votes)
{
    if (!migration_seeks_second(migration)) {
        return;
    }
    for (uint32_t i = 0; i < migration->count; i++) {
        const struct migration_node *node = &migration->nodes[i];
        if (!node->should_vote || node->votes) {
            continue;
        }
        bool is_there =
            node->is_ready && has_just_answered(cluster->consensus, replica, node->node);
        /* With more nodes, another one may take a group for which this one has no room. */
        bool is_excused = cluster->members.count >= MEMBERS_SAFE &&
                          intake_verdict_of(cluster, node->node, replica->group) == INTAKE_REFUSED;
        if (!is_there && !is_excused) {
            node_set_add(&votes->behind, place_of(cluster, node));
        }
        if (replica->group != GROUP_META) {
            node_set_add(&votes->awaited, place_of(cluster, node));
        }
    }
}

bool second_vote_is_steady(const struct cluster *cluster, uint64_t node)
{
    return liveness_alive_ms(cluster, node) >= STEADY_MS && !hellos_is_stopping(cluster, node) &&
           disk_state_of(cluster, node) == DISK_OK;
}

void second_votes_offer(const struct cluster *cluster, const struct replica *replica,
                        const struct second_votes *votes, struct migration *migration)
{
    if (!migration_seeks_second(migration)) {
        return;
    }
    for (uint32_t i = 0; i < migration->count; i++) {
        struct migration_node *node = &migration->nodes[i];
        if (node->should_vote && !node->votes) {
            uint32_t place = place_of(cluster, node);
            node->may_be_second =
                second_vote_is_steady(cluster, node->node) &&
                !node_set_has(&votes->behind, place) &&
                (replica->group != GROUP_META || !node_set_has(&votes->awaited, place));
        }
    }
}
