/*
 * targets.c — see targets.h.
 */
#include "meta/targets.h"

#include "base/assert.h"
#include "base/hash.h"
#include "base/mem.h"

/* Fixed for ever: every node of a cluster must compute the same. */
static const uint64_t ZONE_SEED = UINT64_C(0x7a6f6e6573656564);

static struct ring_member ring_member_of(const struct member *member)
{
    uint64_t zone = hash_key(slice_from(member->zone), ZONE_SEED);
    return (struct ring_member){
        .node = member->number,
        .zone = member->zone[0] == '\0' ? 0
                : zone != 0             ? zone
                                        : 1,
        .weight = member->weight,
    };
}

/* Groups that are to be merged go where the merged one will be. */
static uint32_t groups_placed(const struct members *members, uint32_t partitions,
                              uint32_t replication_factor)
{
    uint32_t now = layout_groups(&members->layout, partitions);
    uint32_t wanted = members_groups_wanted(members, partitions, replication_factor);
    return now < wanted ? now : wanted;
}

/* One group on demand may last, so it minds zones.  It lies with the oldest members that they
 * allow, and so does the meta group: the cluster needs none of the others. */
static void place_with_eldest(const struct ring_member *list, struct placement_work *work,
                              struct placement *placement)
{
    uint8_t places[RAFT_VOTERS_MAX];
    struct ring_member eldest[RAFT_VOTERS_MAX];
    uint32_t count =
        assignment_eldest(list, placement->members_count, placement->replicas_count, places);
    ASSERT(count == placement->replicas_count && count == placement->meta_count);
    for (uint32_t i = 0; i < count; i++) {
        eldest[i] = list[places[i]];
    }
    struct placement *among = mem_alloc(sizeof(*among));
    placement_compute(eldest, count, /* partitions= */ 1, count, work, among);
    for (uint32_t r = 0; r < count; r++) {
        placement->meta[r] = places[among->meta[r]];
        for (uint32_t p = 0; p < placement->partitions; p++) {
            placement->replicas[p][r] = places[among->replicas[0][r]];
        }
    }
    mem_free(among);
}

/* The partitions of a group lie together.  One group that is to be split stays with the oldest
 * members until it is. */
static void place_groups(const struct members *members, const struct ring_member *list,
                         uint32_t replication_factor, struct placement_work *work,
                         struct placement *placement)
{
    uint32_t partitions = placement->partitions;
    uint32_t groups = groups_placed(members, partitions, replication_factor);
    uint64_t setting = members->settings.values[SETTING_GROUPS];
    if (groups == 1 && (setting == GROUPS_ON_DEMAND || members->was_on_demand)) {
        place_with_eldest(list, work, placement);
        return;
    }
    uint32_t least = setting == GROUPS_FEW         ? GROUPS_FEW_LEAST
                     : setting == GROUPS_ON_DEMAND ? GROUPS_DEMAND_LEAST
                                                   : groups;
    bool is_nested = groups > least;
    bool stays = groups == 1 && setting_groups_are_automatic(setting);
    uint32_t count = stays ? placement->replicas_count : placement->members_count;
    struct placement_rules rules = { .positions = is_nested ? least : groups,
                                     .has_floor = setting == GROUPS_ON_DEMAND };
    if (groups == partitions && !is_nested && !rules.has_floor) {
        return;
    }
    struct placement *wide = mem_alloc(sizeof(*wide));
    placement_compute_with(list, count, groups, replication_factor, rules, work, wide);
    for (uint32_t p = 0; p < partitions; p++) {
        memcpy(placement->replicas[p], wide->replicas[p / (partitions / groups)],
               sizeof(placement->replicas[p]));
    }
    mem_free(wide);
}

/* list: the ACTIVE members. */
static void place_as_assigned(const struct members *members, const struct ring_member *list,
                              const uint32_t *places, uint32_t count, struct placement *out)
{
    const struct assignment *assignment = &members->assignment;
    uint8_t placed[MEMBERS_MAX] = { 0 };
    *out = (struct placement){ .members_count = count,
                               .partitions = members->partitions,
                               .replicas_count = assignment->replicas_count };
    for (uint32_t i = 0; i < count; i++) {
        out->nodes[i] = list[i].node;
        placed[places[i]] = (uint8_t)i;
    }
    for (uint32_t p = 0; p < out->partitions; p++) {
        const uint8_t *row = assignment->replicas[p / (out->partitions / assignment->groups)];
        for (uint32_t r = 0; r < out->replicas_count; r++) {
            out->replicas[p][r] = placed[row[r]];
        }
    }
    out->meta_count = assignment_eldest(list, count, META_VOTERS_MAX, out->meta);
}

static void place_on_ring(struct targets *targets, const struct members *members,
                          const struct ring_member *list, const uint32_t *places, uint32_t count,
                          uint32_t partitions)
{
    struct placement_work *work = mem_alloc(sizeof(*work));
    placement_compute(list, count, partitions, targets->replication_factor, work,
                      &targets->placement);
    place_groups(members, list, targets->replication_factor, work, &targets->placement);
    mem_free(work);
    targets->points_count = ring_size(list, count);
    targets->points = mem_alloc(targets->points_count * sizeof(*targets->points));
    ring_build(list, count, targets->points);
    for (uint32_t i = 0; i < targets->points_count; i++) {
        targets->points[i].member = places[targets->points[i].member];
        targets->virtual_nodes[targets->points[i].member]++;
    }
}

void targets_follow(struct targets *targets, const struct members *members, uint32_t partitions,
                    uint32_t replication_factor)
{
    ASSERT(members->epoch >= 1);
    if (targets->epoch == members->epoch && targets->replication_factor == replication_factor &&
        targets->placement.partitions == partitions) {
        return;
    }
    struct ring_member list[MEMBERS_MAX];
    uint32_t places[MEMBERS_MAX]; /* in the list of members */
    uint32_t count = 0;
    for (uint32_t i = 0; i < members->count; i++) {
        bool is_placed = members->items[i].state == MEMBER_ACTIVE;
        list[count] = ring_member_of(&members->items[i]);
        places[count] = i;
        count += is_placed;
    }
    ASSERT(count >= 1);
    targets_deinit(targets);
    targets->epoch = members->epoch;
    targets->replication_factor = replication_factor;
    if (members->partitions != 0) {
        place_as_assigned(members, list, places, count, &targets->placement);
    } else {
        place_on_ring(targets, members, list, places, count, partitions);
    }
}

void targets_deinit(struct targets *targets)
{
    mem_free(targets->points);
    *targets = (struct targets){ .epoch = 0 };
}

/* With fewer than three members, each holds everything (members_target). */
bool targets_hold(const struct targets *targets, uint32_t partition, uint64_t node)
{
    const struct placement *placement = &targets->placement;
    bool all_hold = placement->members_count < MEMBERS_SAFE;
    uint32_t count = all_hold ? placement->members_count : placement->replicas_count;
    for (uint32_t i = 0; i < count; i++) {
        if (placement->nodes[all_hold ? i : placement->replicas[partition][i]] == node) {
            return true;
        }
    }
    return false;
}

uint64_t targets_inputs(const struct members *members)
{
    uint64_t hash = members->settings.values[SETTING_GROUPS] << 8 |
                    members->settings.values[SETTING_REPLICATION_FACTOR];
    for (uint32_t i = 0; i < members->count; i++) {
        const struct member *member = &members->items[i];
        if (member->state == MEMBER_ACTIVE) {
            hash = hash_key(slice_from(member->zone), hash + member->incarnation);
            hash = hash_key(slice_from(member->id), hash + member->weight);
        }
    }
    return hash;
}

/* The setting is fixed long before there are many members. */
static uint32_t factor_of(const struct members *members)
{
    uint64_t factor = members->settings.values[SETTING_REPLICATION_FACTOR];
    return factor != 0 ? (uint32_t)factor : MEMBERS_SAFE;
}

void targets_begin_assigning(struct members *members, uint32_t partitions)
{
    struct targets *targets = mem_zalloc(sizeof(*targets));
    const struct placement *placement = &targets->placement;
    targets_follow(targets, members, partitions, factor_of(members));
    members->partitions = partitions;
    members->assignment.groups = partitions;
    members->assignment.replicas_count = placement->replicas_count;
    for (uint32_t p = 0; p < partitions; p++) {
        for (uint32_t r = 0; r < placement->replicas_count; r++) {
            const struct member *member =
                members_find(members, placement->nodes[placement->replicas[p][r]]);
            members->assignment.replicas[p][r] = (uint8_t)(member - members->items);
        }
    }
    targets_deinit(targets);
    mem_free(targets);
}

void targets_assign(struct members *members)
{
    if (members->partitions == 0) {
        return;
    }
    struct ring_member list[MEMBERS_MAX];
    for (uint32_t i = 0; i < members->count; i++) {
        list[i] = ring_member_of(&members->items[i]);
        list[i].weight = members->items[i].state == MEMBER_ACTIVE ? list[i].weight : 0;
    }
    uint32_t factor = factor_of(members);
    assignment_follow(&members->assignment, list, members->count,
                      groups_placed(members, members->partitions, factor), factor);
}
