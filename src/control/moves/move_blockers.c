/*
 * move_blockers.c — see move_blockers.h.
 */
#include "control/moves/move_blockers.h"

#include "control/cluster.h"
#include "control/health/leaderless_groups.h"
#include "control/health/liveness.h"
#include "control/health/replica_alerts.h"
#include "control/moves/rebalance.h"
#include "control/status/capacity_check.h"
#include "replication/consensus.h"

#include <stdio.h>

/* Writes to `out` which problem of `node` blocks the operation named `who`.  Returns false if the
 * node is healthy. */
static bool node_blame(const struct cluster *cluster, uint64_t node, const char *who, char *out,
                       size_t size)
{
    const char *fault = liveness_of(cluster, node) != NODE_ALIVE
                            ? "which does not answer: bring it back, or CLUSTER FORGET it"
                        : disk_state_of(cluster, node) != DISK_OK ? "whose disk is full or stalled"
                        : trouble_of(cluster->trouble, node).replicas > 0
                            ? "whose replicas make no progress"
                            : NULL;
    if (fault != NULL) {
        (void)snprintf(out, size, "%s needs %s, %s", who, members_id(&cluster->members, node),
                       fault);
    }
    return fault != NULL;
}

/* Writes to `out` why a move is blocked.  Returns false if the move is running or only waits for
 * its turn. */
static bool move_blame(const struct cluster *cluster, const struct move *move, char *out,
                       size_t size)
{
    const struct replica *replica = consensus_replica(cluster->consensus, move->group);
    char who[64];
    (void)snprintf(who, sizeof(who), "the move of group %s", group_name(move->group).text);
    if (!group_has_leader(cluster, replica)) {
        (void)snprintf(out, size, "%s needs a leader with a majority", who);
        return true;
    }
    for (uint32_t i = 0; i < move->to_count; i++) {
        if (node_blame(cluster, move->to[i], who, out, size)) {
            return true;
        }
    }
    for (uint32_t i = 0; i < move->to_count; i++) {
        CLEANUP(buffer_free) struct buffer lack = { 0 };
        if (intake_verdict_of(cluster, move->to[i], move->group) == INTAKE_REFUSED &&
            intake_lack_write(cluster, move->to[i], &lack)) {
            /* CLUSTER FORCE is not suggested for a node that is too small for any data, since that
             * would limit the whole cluster to its size. */
            (void)snprintf(out, size, "%s needs room: %.*s; %s", who, (int)lack.size, lack.data,
                           intake_is_too_small(cluster, move->to[i])
                               ? "raise that, since the node is too small for any data"
                               : "raise that, add a node, or send CLUSTER FORCE");
            return true;
        }
    }
    if (move->is_known && move->phase == MIGRATION_INDEXING) {
        (void)snprintf(out, size, "%s needs the search indexes of its future voters", who);
        return true;
    }
    if (!move->is_known || (move->phase != MIGRATION_ABSENT && move->phase != MIGRATION_UNSAFE)) {
        return false;
    }
    (void)snprintf(out, size, "%s needs %s", who,
                   move->phase == MIGRATION_ABSENT
                       ? "a node that does not answer the group's leader"
                       : "a majority of its future voters that has caught up and agrees");
    return true;
}

static void regrouping_blame(struct cluster *cluster, char *out, size_t size)
{
    static const char who[] = "the split or merge of the groups";
    struct node_set holders = regrouping_holders(cluster);
    NODE_SET_EACH (i, &holders) {
        if (node_blame(cluster, cluster->members.items[i].number, who, out, size)) {
            return;
        }
    }
    (void)snprintf(out, size, "%s needs a moment at which all replicas have caught up", who);
}

void move_wait_write(struct cluster *cluster, char *out, size_t size)
{
    struct move move;
    bool has_moves = false;
    out[0] = '\0';
    for (uint32_t at = 0; rebalance_next(cluster, &at, &move); has_moves = true) {
        if (move_blame(cluster, &move, out, size)) {
            return;
        }
        if (move.is_known && move.phase == MIGRATION_QUEUED) {
            (void)snprintf(out, size, "other groups move first");
        }
    }
    if (!has_moves && demand_needs_regrouping(&cluster->demand)) {
        regrouping_blame(cluster, out, size);
    }
}
