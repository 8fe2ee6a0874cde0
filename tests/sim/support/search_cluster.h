/*
 * search_cluster.h — for tests: nodes with the search index i.
 */
#pragma once

#include "support/txn_cluster.h"

#include "request/exec/query/query_internal.h"

#define CREATE "FT.CREATE i SCHEMA t TAG n NUMERIC w TEXT"
#define COUNT(query) "FT.SEARCH i " query " LIMIT 0 0"
#define FOUND(count) "*1\r\n:" #count "\r\n"
#define FILL(prefix, count, fields)                                                                \
    "EVAL \"for i = 1, " #count " do redis.call('HSET', '" prefix "' .. i, " fields ") end "       \
    "return 1\" 0"
#define LONG_TEXT "'t', 'a', 'n', i, 'w', string.rep('some words ', 200)"

static inline const char *say(struct machine *machine, const char *line)
{
    return request(NULL, machine, line, 20000);
}

static inline void begin_saying(struct machine *machine, const char *lines)
{
    (void)request(NULL, machine, lines, 0);
}

static inline const struct queries *queries_on(const struct machine *machine)
{
    return machine->minidb->front.queries;
}

/* k has the tag "old", and every node has found it. */
static inline struct several warmed(uint64_t seed, uint32_t count, const char *groups)
{
    const char *const options[] = { "chaos", "yes", "groups", groups, "aof-segment-size",
                                    "4mb",   NULL };
    struct several nodes = several_with(seed, count, options);
    sim_world_options(nodes.world)->segment_bytes_max = UINT32_MAX;
    CHECK(begins(say(nodes.leader, CREATE), "+OK"));
    CHECK(begins(say(nodes.leader, "HSET k t old"), ":1"));
    for (uint32_t i = 0; i < count; i++) {
        CHECK(begins(say(nodes.machines[i], COUNT("@t:{old}")), FOUND(1)));
    }
    wait_ms(&nodes, 100);
    return nodes;
}

static inline struct machine *lone_new(void)
{
    struct machine *machine = machine_make(1);
    sim_world_options(machine->world)->segment_bytes_max = UINT32_MAX;
    option(machine, "partitions", "16");
    start(machine);
    return machine;
}

/* The machine speaks through another connection, or a new one.  Returns the one that it had. */
static inline struct sim_client *switch_to(struct machine *machine, struct sim_client *client)
{
    struct sim_client *before = machine->client;
    machine->client =
        client != NULL ? client : sim_client_connect(machine->world, machine->node, PORT, NULL);
    machine->answer.size = 0;
    pass(machine, client != NULL ? 0 : 5 * MS, /* until_answer= */ false);
    return before;
}

/* One turn of the world. */
static inline void turn(struct sim_world *world)
{
    struct sim_turn next;
    CHECK(sim_world_step(world, UINT64_MAX, &next));
    if (next.node != NULL) {
        CHECK(node_run_once(((struct machine *)sim_node_owner(next.node))->minidb) > 0);
    }
}
