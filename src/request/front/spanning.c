/*
 * spanning.c — see spanning.h.
 */
#include "request/front/spanning.h"

#include "request/common/common.h"

enum {
    SKIP_MAX = 512, /* between two samples; fewer while there are few samples */
    NO_GROUP = GROUPS_DEMAND_LEAST,
    SEVERAL_GROUPS,
};

static uint32_t group_after_split(const struct keyspace *keyspace, const struct request *request)
{
    if ((command_effect(request->command, request->argc, request->argv) & COMMAND_KEYSPACE) != 0) {
        return SEVERAL_GROUPS;
    }
    uint32_t group = NO_GROUP;
    for (struct key_walk walk = { 0 };
         command_key_next(request->command, request->argc, request->argv, &walk);) {
        uint32_t own = keyspace_partition(keyspace, request->argv[walk.at]) /
                       (keyspace->count / GROUPS_DEMAND_LEAST);
        if (group != NO_GROUP && own != group) {
            return SEVERAL_GROUPS;
        }
        group = own;
    }
    return group;
}

/* A generator of its own: the node's decides what is logged. */
static uint32_t skip_draw(struct spanning *spanning)
{
    spanning->samples += spanning->samples < SKIP_MAX;
    spanning->random = spanning->random * UINT64_C(6364136223846793005) + 1;
    return (uint32_t)((spanning->random >> 32) * spanning->samples >> 32);
}

void spanning_look(struct spanning *spanning, const struct shard *shard,
                   const struct request *request)
{
    uint32_t group = group_after_split(&shard->keyspace, request);
    if (spanning->weight == 0) {
        bool is_followed = group != NO_GROUP && !request->has_asker &&
                           (request->is_followed || conn_has_input(request->conn));
        spanning->pipeline = is_followed ? (uintptr_t)request->conn : 0;
        spanning->group = group;
        spanning->weight = 2 + spanning->samples / 2;
        spanning->skip = 0;
        return;
    }
    if (group != NO_GROUP) {
        bool spans = group == SEVERAL_GROUPS ||
                     (spanning->pipeline == (uintptr_t)request->conn && group != spanning->group);
        spanning->tally.requests += spanning->weight;
        spanning->tally.spanning += spans ? spanning->weight : 0;
    }
    spanning->weight = 0;
    spanning->skip = (int32_t)skip_draw(spanning);
}

void spanning_age(struct spanning *spanning)
{
    spanning->tally.requests /= 2;
    spanning->tally.spanning /= 2;
    spanning->samples /= 2;
}
