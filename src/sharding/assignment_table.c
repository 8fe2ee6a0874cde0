/*
 * assignment_table.c — see assignment_table.h.  Order: zones, keeping and filling, balancing,
 * leaders, the whole update.
 *
 * In this file a node is identified by its index in the list of members.
 */
#include "sharding/assignment_table.h"

#include "base/assert.h"

#include <string.h>

enum { NOBODY = MEMBERS_MAX };

struct work {
    struct assignment *table;
    const struct ring_member *members;
    uint32_t count;
    uint32_t load[MEMBERS_MAX];
};

static uint64_t tie_of(const struct work *work, uint32_t group, uint32_t node)
{
    uint64_t mixed = (work->members[node].node + group) * UINT64_C(0x9E3779B97F4A7C15);
    return (mixed ^ mixed >> 32) * UINT64_C(0xD6E8FEB86659FD93);
}

/* Compares `load_a` on node `a` with `load_b` on node `b`, each relative to the node's weight.
 * Returns a negative number, zero or a positive number. */
static int64_t loads_compare(const struct work *work, uint32_t a, uint32_t load_a, uint32_t b,
                             uint32_t load_b)
{
    return (int64_t)load_a * work->members[b].weight - (int64_t)load_b * work->members[a].weight;
}

/* Returns true if moving one replica between the two nodes lowers the sum of load² / weight.  So
 * every sequence of such moves ends. */
static bool evens_out(const struct work *work, uint32_t giver, uint32_t taker)
{
    return work->load[giver] > 0 && loads_compare(work, taker, 2 * work->load[taker] + 1, giver,
                                                  2 * work->load[giver] - 1) < 0;
}

/* ── zones ───────────────────────────────────────────────────────────────────────────────────── */

static bool has(const uint8_t *row, uint32_t size, uint32_t node)
{
    return memchr(row, (int)node, size) != NULL;
}

/* Returns how many of a group's replicas (`row`) are in the same zone as `node`, not counting the
 * replica at position `but`. */
static uint32_t zone_mates(const struct ring_member *members, const uint8_t *row, uint32_t size,
                           uint32_t but, uint32_t node)
{
    uint32_t mates = 0;
    for (uint32_t r = 0; r < size && members[node].zone != 0; r++) {
        mates += r != but && members[row[r]].zone == members[node].zone;
    }
    return mates;
}

uint32_t assignment_eldest(const struct ring_member *members, uint32_t count, uint32_t wanted,
                           uint8_t out[RAFT_VOTERS_MAX])
{
    ASSERT(wanted <= RAFT_VOTERS_MAX);
    uint32_t size = 0;
    for (uint32_t mates = 0; mates < wanted; mates++) {
        for (uint32_t node = 0; node < count && size < wanted; node++) {
            if (members[node].weight > 0 && !has(out, size, node) &&
                zone_mates(members, out, size, NOBODY, node) <= mates) {
                out[size++] = (uint8_t)node;
            }
        }
    }
    return size;
}

/* ── keeping and filling ─────────────────────────────────────────────────────────────────────── */

/* Returns the best node to add to the group's first `size` replicas, or to replace the replica at
 * position `but`.  Returns NOBODY if all eligible nodes already hold the group. */
static uint32_t candidate_find(const struct work *work, uint32_t group, uint32_t size, uint32_t but)
{
    const uint8_t *row = work->table->replicas[group];
    uint32_t best = NOBODY;
    uint32_t fewest = UINT32_MAX;
    for (uint32_t node = 0; node < work->count; node++) {
        uint32_t mates = zone_mates(work->members, row, size, but, node);
        if (work->members[node].weight == 0 || mates > fewest || has(row, size, node)) {
            continue;
        }
        int64_t more = mates < fewest ? -1
                                      : loads_compare(work, node, 2 * work->load[node] + 1, best,
                                                      2 * work->load[best] + 1);
        if (more < 0 || (more == 0 && tie_of(work, group, node) < tie_of(work, group, best))) {
            best = node;
            fewest = mates;
        }
    }
    return best;
}

/* Drops the group's replicas that are surplus or whose nodes have no weight.  Returns how many
 * replicas remain. */
static uint8_t row_keep(struct work *work, uint32_t group, uint32_t size_before)
{
    uint8_t *row = work->table->replicas[group];
    uint8_t size = 0;
    for (uint32_t r = 0; r < size_before && size < work->table->replicas_count; r++) {
        if (work->members[row[r]].weight > 0) {
            work->load[row[r]]++;
            row[size++] = row[r];
        }
    }
    memset(row + size, 0, (size_t)(RAFT_VOTERS_MAX - size));
    return size;
}

static void seat_move(struct work *work, uint32_t group, uint32_t r, uint32_t taker)
{
    work->load[work->table->replicas[group][r]]--;
    work->load[taker]++;
    work->table->replicas[group][r] = (uint8_t)taker;
}

static void row_fill(struct work *work, uint32_t group, uint32_t size)
{
    uint8_t *row = work->table->replicas[group];
    for (; size < work->table->replicas_count; size++) {
        uint32_t node = candidate_find(work, group, size, NOBODY);
        ASSERT(node != NOBODY);
        row[size] = (uint8_t)node;
        work->load[node]++;
    }
    for (uint32_t r = size; r-- > 0;) {
        uint32_t mates = zone_mates(work->members, row, size, r, row[r]);
        uint32_t node = mates > 0 ? candidate_find(work, group, size, r) : NOBODY;
        if (node != NOBODY && zone_mates(work->members, row, size, r, node) < mates) {
            seat_move(work, group, r, node);
        }
    }
}

/* ── balancing ───────────────────────────────────────────────────────────────────────────────── */

static bool may_give(const struct work *work, uint32_t giver, uint32_t taker, bool is_newcomer)
{
    return evens_out(work, giver, taker) &&
           (is_newcomer ||
            loads_compare(work, taker, (work->load[taker] + 1) * (100 + ASSIGNMENT_SLACK_PERCENT),
                          giver, (work->load[giver] - 1) * 100) <= 0);
}

/* Moves one replica to the receiving node from the most loaded node that has a suitable one.
 * Returns false if no replica can move. */
static bool seat_take(struct work *work, uint32_t taker, bool is_newcomer)
{
    const struct assignment *table = work->table;
    uint32_t size = table->replicas_count;
    bool gives[MEMBERS_MAX];
    bool has_giver = false;
    for (uint32_t node = 0; node < work->count; node++) {
        gives[node] = may_give(work, node, taker, is_newcomer);
        has_giver |= gives[node];
    }
    uint32_t best = NOBODY;
    uint32_t best_group = 0;
    uint32_t best_seat = 0;
    for (uint32_t group = 0; has_giver && group < table->groups; group++) {
        const uint8_t *row = table->replicas[group];
        for (uint32_t r = 0; r < size; r++) {
            uint32_t giver = row[r];
            int64_t more = !gives[giver]    ? -1
                           : best == NOBODY ? 1
                                            : loads_compare(work, giver, work->load[giver], best,
                                                            work->load[best]);
            bool is_better = more > 0 || (more == 0 && tie_of(work, group, taker) <
                                                           tie_of(work, best_group, taker));
            if (is_better && !has(row, size, taker) &&
                zone_mates(work->members, row, size, r, taker) <=
                    zone_mates(work->members, row, size, r, giver)) {
                best = giver;
                best_group = group;
                best_seat = r;
            }
        }
    }
    if (best != NOBODY) {
        seat_move(work, best_group, best_seat, taker);
    }
    return best != NOBODY;
}

static void balance(struct work *work, const bool is_newcomer[MEMBERS_MAX])
{
    bool is_done[MEMBERS_MAX] = { false };
    for (;;) {
        uint32_t taker = NOBODY;
        for (uint32_t node = 0; node < work->count; node++) {
            if (work->members[node].weight > 0 && !is_done[node] &&
                (taker == NOBODY || loads_compare(work, node, 2 * work->load[node] + 1, taker,
                                                  2 * work->load[taker] + 1) < 0)) {
                taker = node;
            }
        }
        if (taker == NOBODY) {
            return;
        }
        is_done[taker] = !seat_take(work, taker, is_newcomer[taker]);
    }
}

/* ── leaders ─────────────────────────────────────────────────────────────────────────────────── */

static void leaders_choose(struct work *work)
{
    struct assignment *table = work->table;
    memset(work->load, 0, sizeof(work->load));
    for (uint32_t group = 0; group < table->groups; group++) {
        work->load[table->replicas[group][0]]++;
    }
    for (bool has_moved = true; has_moved;) {
        has_moved = false;
        for (uint32_t group = 0; group < table->groups; group++) {
            uint8_t *row = table->replicas[group];
            for (uint32_t r = 1; r < table->replicas_count; r++) {
                uint8_t leader = row[0];
                if (evens_out(work, leader, row[r])) {
                    seat_move(work, group, 0, row[r]);
                    row[r] = leader;
                    has_moved = true;
                }
            }
        }
    }
}

/* ── the whole update ────────────────────────────────────────────────────────────────────────── */

static void regroup(struct assignment *table, uint32_t groups)
{
    uint32_t before = table->groups;
    for (uint32_t i = 0; groups != before && i < groups; i++) {
        /* When groups split, their lists of nodes are copied backwards, so that no list is
         * overwritten before it is read. */
        uint32_t group = groups > before ? groups - 1 - i : i;
        memmove(table->replicas[group], table->replicas[group * before / groups], RAFT_VOTERS_MAX);
    }
    if (groups < before) {
        memset(table->replicas[groups], 0, (size_t)(before - groups) * RAFT_VOTERS_MAX);
    }
    table->groups = groups;
}

void assignment_follow(struct assignment *assignment, const struct ring_member *members,
                       uint32_t count, uint32_t groups, uint32_t replication_factor)
{
    ASSERT(count <= MEMBERS_MAX && assignment->groups > 0);
    ASSERT(groups >= 1 && groups <= PARTITIONS_MAX);
    ASSERT(replication_factor >= 1 && replication_factor <= RAFT_VOTERS_MAX);
    struct work work = { .table = assignment, .members = members, .count = count };
    uint32_t size_before = assignment->replicas_count;
    uint32_t placed = 0;
    for (uint32_t node = 0; node < count; node++) {
        placed += members[node].weight > 0;
    }
    ASSERT(placed > 0);
    assignment->replicas_count = placed < replication_factor ? placed : replication_factor;
    regroup(assignment, groups);
    uint8_t kept[PARTITIONS_MAX];
    for (uint32_t group = 0; group < groups; group++) {
        kept[group] = row_keep(&work, group, size_before);
    }
    bool is_newcomer[MEMBERS_MAX];
    for (uint32_t node = 0; node < MEMBERS_MAX; node++) {
        is_newcomer[node] = work.load[node] == 0;
    }
    for (uint32_t group = 0; group < groups; group++) {
        row_fill(&work, group, kept[group]);
    }
    balance(&work, is_newcomer);
    leaders_choose(&work);
}

void assignment_close_gap(struct assignment *assignment, uint32_t place)
{
    for (uint32_t group = 0; group < assignment->groups; group++) {
        uint8_t *row = assignment->replicas[group];
        for (uint32_t r = 0; r < assignment->replicas_count; r++) {
            ASSERT(row[r] != place);
            row[r] = (uint8_t)(row[r] - (row[r] > place));
        }
    }
}
