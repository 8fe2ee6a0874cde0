/*
 * peers_witness_test.c — a log that went back, and one that is in use twice: others notice.
 */
#include "base/compiler.h"
#include "peers_world.h"

/* Three hosts whose HELLOs say what the real ones say. */
static struct world *witnesses_new(uint64_t seed)
{
    struct sim_options options = sim_options_calm();
    struct world *world = world_new_of(3, seed, &options);
    for (uint32_t i = 0; i < 3; i++) {
        world->hosts[i].options.self.start = 1000 + i;
        world->hosts[i].options.self.log = 100;
        host_boot(&world->hosts[i]);
    }
    return world;
}

static void host_again(struct host *host, uint64_t log)
{
    host_crash(host, false);
    host->options.self.start += 10;
    host->options.self.log = log;
    host_boot(host);
}

/* It has said in its last frames that 500 records are on its disk. */
TEST(a_log_that_went_back)
{
    static const struct {
        uint64_t log;
        bool is_back;
    } rows[] = { { 499, true }, { 500, false }, { 501, false }, { 100, true }, { 1, true } };
    for (unsigned i = 0; i < ARRAY_COUNT(rows); i++) {
        struct world *world = witnesses_new(60 + i);
        struct host *host = &world->hosts[1];
        world_run(world, 1 * SECOND);
        CHECK(all_linked(world));
        peers_set_synced(host->peers, 500);
        world_run(world, 3 * SECOND); /* pings are frames, too */
        host_again(host, rows[i].log);
        world_run(world, 3 * SECOND);
        CHECK_EQ(peers_verdict(host->peers, NULL),
                 rows[i].is_back ? PEER_VERDICT_BACK : PEER_VERDICT_NONE);
        CHECK_EQ(is_linked(world, 0, 1), !rows[i].is_back);
        CHECK_EQ(is_linked(world, 1, 0), !rows[i].is_back);
        CHECK(is_linked(world, 0, 2));
        world_free(world);
    }
}

/* Links that break and come again are no new start. */
TEST(a_process_is_measured_by_its_beginning)
{
    struct world *world = witnesses_new(70);
    struct host *host = &world->hosts[1];
    peers_set_synced(host->peers, 5000);
    world_run(world, 2 * SECOND);
    for (unsigned i = 0; i < 3; i++) {
        sim_net_block(world->sim, host->node, world->hosts[0].node, true);
        world_run(world, 5 * SECOND);
        CHECK(!is_linked(world, 0, 1));
        sim_net_heal(world->sim);
        world_run(world, 5 * SECOND);
        CHECK(all_linked(world));
    }
    CHECK_EQ(peers_verdict(host->peers, NULL), PEER_VERDICT_NONE);
    world_free(world);
}

/* A machine was cloned: the same log, another address. */
TEST(a_second_process_of_the_same_log)
{
    struct world *world = witnesses_new(71);
    struct host *first = &world->hosts[1];
    struct host *second = &world->hosts[2];
    world_run(world, 1 * SECOND);
    host_crash(second, false);
    world->count = 2;
    peers_set_members(world->hosts[0].peers, world->members, 2);
    peers_set_members(first->peers, world->members, 2);
    second->options.self = first->options.self;
    second->options.self.start = 77;
    second->options.self.boot += 1;
    second->options.self.log = 1000;
    (void)snprintf(second->options.self.host, sizeof(second->options.self.host), "10.0.0.3");
    host_boot(second);
    bool was_contested = false;
    for (unsigned i = 0; i < 300; i++) { /* also while it is being looked into */
        world_run(world, SECOND / 100);
        const char *trouble = peers_trouble(second->peers, 100, PEER_RAFT);
        CHECK_EQ(peers_is_contested(trouble), trouble[0] != '\0');
        was_contested |= peers_is_contested(trouble);
    }
    CHECK(was_contested);
    const char *text = "";
    CHECK_EQ(peers_verdict(second->peers, &text), PEER_VERDICT_TWIN);
    CHECK(strstr(text, "10.0.0.2 port 7700") != NULL);
    CHECK_EQ(peers_verdict(first->peers, NULL), PEER_VERDICT_NONE);
    CHECK(all_linked(world));
    world_free(world);
}

/* A log that was replaced runs again, at the address of a third member. */
TEST(a_namesake_with_another_log_is_no_twin)
{
    struct world *world = witnesses_new(73);
    struct host *member = &world->hosts[1];
    struct host *replaced = &world->hosts[2];
    replaced->options.self.number = member->options.self.number;
    host_again(replaced, 100);
    world_run(world, 3 * SECOND);
    CHECK_EQ(peers_verdict(member->peers, NULL), PEER_VERDICT_NONE);
    CHECK(strstr(peers_trouble(member->peers, 102, PEER_RAFT), "INCARNATION: ") != NULL);
    world_free(world);
}

/* Its machine lost power, and the others have not noticed yet when the next process comes. */
TEST(a_process_whose_predecessor_is_silent)
{
    struct world *world = witnesses_new(72);
    struct host *host = &world->hosts[1];
    world_run(world, 1 * SECOND);
    host_crash(host, /* power_loss= */ true);
    host->options.self.start += 10;
    host_boot(host);
    world_run(world, 4 * SECOND);
    CHECK(all_linked(world));
    CHECK_EQ(peers_verdict(host->peers, NULL), PEER_VERDICT_NONE);
    world_free(world);
}

TEST_MAIN
