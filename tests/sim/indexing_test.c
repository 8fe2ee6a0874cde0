/*
 * indexing_test.c — searches go on while indexes are built.
 */
#include "searching.h"

#include "control/self_report.h"
#include "services/admin/stop_rule.h"

/* As if its builds took for ever.  It ends with the process. */
static void stall_builds(const struct machine *machine)
{
    indexes_skip_builds(machine->minidb->shard.keyspace.indexes);
}

static void restart_with(struct machine *machine, const char *name, const char *value)
{
    stop(machine);
    option(machine, name, value);
    start(machine);
    (void)heard(machine, 5000);
}

static bool says(struct machine *machine, const char *line, const char *part)
{
    return strstr(say(machine, line), part) != NULL;
}

/* ── stops and drains ────────────────────────────────────────────────────────────────────────── */

static bool stop_verdict_is(const struct several *nodes, const struct machine *machine,
                            const char *part)
{
    struct stop_facts *facts = stop_facts_new();
    CLEANUP(buffer_free) struct buffer text = { 0 };
    for (uint32_t i = 0; i < nodes->count; i++, text.size = 0) {
        self_report_write(&nodes->machines[i]->minidb->cluster, &text);
        stop_facts_add(facts, slice_from(sim_node_name(nodes->machines[i]->node)),
                       buffer_slice(&text));
    }
    stop_notes_write(facts, &text);
    bool spares = stop_spares_searches(facts, slice_from(sim_node_name(machine->node)), &text);
    buffer_printf(&text, "%s%c", spares ? "yes" : "no", '\0');
    stop_facts_free(facts);
    return strstr(text.data, part) != NULL;
}

TEST(a_stop_waits_for_builds_that_go_on)
{
    struct several nodes = warmed(1, 4, "1");
    CHECK(stop_verdict_is(&nodes, nodes.leader, "yes"));
    stall_builds(nodes.first);
    CHECK(begins(say(nodes.leader, "FT.CREATE j SCHEMA t TAG"), "+OK"));
    wait_ms(&nodes, 500);
    CHECK(stop_verdict_is(&nodes, nodes.leader, "is building the search index j (0 % done)\nno"));
    CHECK(stop_verdict_is(&nodes, nodes.first, "yes"));
    CHECK(stop_verdict_is(&nodes, nodes.outsider, "yes"));
    restart_with(nodes.first, "maxmemory", "1");
    CHECK(stop_verdict_is(&nodes, nodes.leader, "lacks the memory to build the search index i"));
    CHECK(stop_verdict_is(&nodes, nodes.leader, "yes"));
    restart_with(nodes.first, "skip-indexing", "yes");
    CHECK(stop_verdict_is(&nodes, nodes.leader, "because of skip-indexing\nyes"));
    several_free(&nodes);
}

/* The outsider is to take over from `first`, and never gets its index built. */
static struct several draining(uint64_t seed)
{
    struct several nodes = warmed(seed, 4, "1");
    stall_builds(nodes.outsider);
    CHECK(begins(say(nodes.leader, "FT.CREATE j SCHEMA t TAG"), "+OK"));
    CHECK(begins(ASK(nodes.leader, "CLUSTER", "DRAIN", sim_node_name(nodes.first->node)), "+OK"));
    wait_ms(&nodes, 30000);
    CHECK(holds(&nodes, nodes.outsider, "k") && holds(&nodes, nodes.first, "k"));
    CHECK(says(nodes.second, "MIGRATE STATUS", "indexing"));
    return nodes;
}

static bool outsider_gets_vote(const struct several *nodes)
{
    uint64_t number = nodes->outsider->minidb->shard.consensus->options.node;
    for (uint32_t i = 0; i < 2000; i++) {
        if (raft_config_is_voter(
                raft_config(replica_on(nodes, nodes->second)->raft, &(uint64_t){ 0 }), number)) {
            cut_off(nodes, nodes->first); /* or it would leave, and its process end */
            return true;
        }
        wait_ms(nodes, 10);
    }
    return false;
}

TEST(a_drain_waits_for_builds_that_go_on)
{
    static const char *const ends[][2] = { { "maxmemory", "0" },
                                           { "maxmemory", "1" },
                                           { "skip-indexing", "yes" } };
    for (size_t i = 0; i < ARRAY_COUNT(ends); i++) {
        struct several nodes = draining(2);
        stop(nodes.outsider);
        option(nodes.outsider, ends[i][0], ends[i][1]);
        start(nodes.outsider);
        CHECK(outsider_gets_vote(&nodes));
        several_free(&nodes);
    }
}

TEST(a_drain_waits_for_no_index_that_is_created_meanwhile)
{
    struct several nodes = draining(3);
    CHECK(begins(say(nodes.leader, "FT.CREATE later SCHEMA t TAG"), "+OK"));
    CHECK(begins(say(nodes.leader, "FT.DROPINDEX i"), "+OK"));
    CHECK(begins(say(nodes.leader, "FT.DROPINDEX j"), "+OK"));
    CHECK(outsider_gets_vote(&nodes));
    several_free(&nodes);
}

TEST(a_voter_that_has_failed_is_replaced_at_once)
{
    struct several nodes = draining(4);
    cut_off(&nodes, nodes.first);
    CHECK(outsider_gets_vote(&nodes));
    several_free(&nodes);
}

TEST_MAIN
