/*
 * majority_clock_test.c — the time that members choose while their wall clocks are set.
 *
 * The judge is the true time, whose offset is 0: the test knows which clocks it has falsified.
 */
#include "base/majority_clock.h"

#include "base/prng.h"
#include "test.h"

enum {
    TOLERANCE_MS = 2000,
    NOISE_MS = 300,
    HOUR_MS = 3600000,
    DAY_MS = 24 * HOUR_MS,
    NODES_MAX = 9
};

struct world {
    uint32_t count;
    int64_t walls_ms[NODES_MAX];
    struct majority_clock clocks[NODES_MAX];
};

static void boot(struct world *world, uint32_t node)
{
    world->clocks[node] = (struct majority_clock){ .offset_ms = world->walls_ms[node] };
}

/* Returns the time of a node that hears the nodes in the set `heard`.  Its log is a minute old. */
static int64_t choose(struct world *world, uint32_t node, uint64_t heard)
{
    int64_t offsets_ms[NODES_MAX] = { world->walls_ms[node] };
    struct clock_poll poll = { offsets_ms, 1, world->count, TOLERANCE_MS, .past_ms = -60000 };
    for (uint32_t i = 0; i < world->count; i++) {
        if (i != node && (heard >> i & 1) != 0) {
            offsets_ms[poll.count++] = world->walls_ms[i];
        }
    }
    majority_clock_choose(&world->clocks[node], &poll);
    return world->clocks[node].offset_ms;
}

static bool all_show(struct world *world, int64_t time_ms)
{
    bool do_all = true;
    for (uint32_t i = 0; i < world->count; i++) {
        do_all &= llabs(choose(world, i, UINT64_MAX) - time_ms) <= NOISE_MS;
    }
    return do_all;
}

static struct world world_new(uint32_t count, struct prng *prng)
{
    struct world world = { .count = count };
    for (uint32_t i = 0; i < count; i++) {
        world.walls_ms[i] = (int64_t)prng_below(prng, NOISE_MS);
        boot(&world, i);
    }
    CHECK(all_show(&world, 0));
    return world;
}

/* Errors often coincide, as they do with one bad time server. */
static int64_t error_draw(struct prng *prng)
{
    return ((int64_t)prng_below(prng, 5) - 2) * HOUR_MS;
}

TEST(a_minority_moves_no_time_whoever_is_heard)
{
    for (uint32_t seed = 0; seed < 500; seed++) {
        struct prng prng;
        prng_init(&prng, seed);
        struct world world = world_new(2 + seed % (NODES_MAX - 1), &prng);
        uint64_t wrong = world.count == 2 ? 1 : (world.count - 1) / 2;
        for (uint32_t step = 0; step < 200; step++) {
            world.walls_ms[prng_below(&prng, wrong)] = error_draw(&prng);
            uint32_t node = (uint32_t)prng_below(&prng, world.count);
            if (prng_chance(&prng, 1, 10)) {
                boot(&world, node);
                (void)choose(&world, node, prng_next(&prng));
                CHECK(llabs(choose(&world, node, UINT64_MAX)) <= NOISE_MS);
            }
            CHECK(llabs(choose(&world, node, prng_next(&prng))) <= NOISE_MS);
        }
    }
}

TEST(a_step_takes_effect_once_most_nodes_have_made_it)
{
    for (uint32_t seed = 0; seed < 4 * NODES_MAX; seed++) {
        struct prng prng;
        prng_init(&prng, seed);
        struct world world = world_new(2 + seed / 2 % (NODES_MAX - 1), &prng);
        int64_t step_ms = seed % 2 == 0 ? DAY_MS : -DAY_MS;
        for (uint32_t stepped = 1; stepped <= world.count; stepped++) {
            world.walls_ms[stepped - 1] += step_ms;
            CHECK(all_show(&world, stepped > world.count / 2 ? step_ms : 0));
        }
        for (uint32_t i = 0; i < world.count; i++) {
            CHECK(!world.clocks[i].is_overruled);
        }
    }
}

TEST(a_pair_that_drifts_apart_goes_by_the_earlier_clock)
{
    struct world world = { .count = 2 };
    for (; world.walls_ms[1] < 10 * TOLERANCE_MS; world.walls_ms[1] += 10) {
        CHECK_EQ(choose(&world, 0, UINT64_MAX), 0);
        CHECK(choose(&world, 1, UINT64_MAX) <= TOLERANCE_MS);
    }
    CHECK(all_show(&world, 0));
}

TEST(a_late_report_is_not_taken_for_a_clock_that_is_behind)
{
    struct heard_clock clock = { 0 };
    heard_clock_take(&clock, DAY_MS, /* was_set= */ false, 0);
    for (uint64_t sent_ms = 1000; sent_ms <= 60000; sent_ms += 1000) {
        heard_clock_take(&clock, DAY_MS + sent_ms, /* was_set= */ false, 60000);
        CHECK(llabs(clock.offset_ms - DAY_MS) <= NOISE_MS);
    }
    heard_clock_take(&clock, 61000, /* was_set= */ true, 61000);
    CHECK_EQ(clock.offset_ms, 0);
    heard_clock_take(&clock, UINT64_MAX, /* was_set= */ false, 62000);
    CHECK(clock.offset_ms > DAY_MS);
}

TEST_MAIN
