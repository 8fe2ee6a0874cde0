/*
 * once_test.c — a late copy of an idempotent request that has failed, across groups and in one.
 */
#include "scene.h"

/* Each request fails while h is missing, and its copy comes when h exists. */
TEST(a_numbered_request_stays_failed_unless_it_was_only_refused)
{
    static const struct {
        const char *words, *first, *second;
    } cases[] = {
        { "RENAME %h %p", "-ERR no such", "-ERR no such" },
        { "EVAL \"return redis.call('RENAME', KEYS[1], KEYS[2])\" 2 %h %p", "-ERR no such",
          "-ERR no such" },
        { "EVAL \"return redis.call('RENAME', KEYS[1], ARGV[1])\" 1 %h %p", "-ERR no such",
          "-ERR no such" },
        { "EVAL \"return redis.call('GETDEL', KEYS[1]) or {err='MINE x'}\" 1 %h", "-MINE",
          "-MINE" },
        { "EVAL \"return redis.call('GETDEL', KEYS[1]) or {err='TRYAGAIN x'}\" 2 %h %p",
          "-TRYAGAIN", "$1" },
        { "EVAL \"return redis.call('GETDEL', KEYS[1]) or {err='OOM x'}\" 1 %h", "-OOM", "$1" },
    };
    struct scene scene = scene_new(28);
    for (uint32_t i = 0; i < 2 * ARRAY_COUNT(cases); i++) {
        if (i == ARRAY_COUNT(cases)) {
            CHECK(
                begins(request(&scene, scene.witness, "CONFIG SET CLUSTER groups 1", 1000), "+OK"));
            wait_ms(&scene.nodes, 20000);
            CHECK_EQ(replica_of(scene.home, scene.h)->width, 64);
        }
        size_t at = i % ARRAY_COUNT(cases);
        char line[160];
        (void)snprintf(line, sizeof(line), "ONCE me %u %s", i + 1, cases[at].words);
        CHECK(begins(request(&scene, scene.witness, "DEL %h", 1000), ":"));
        CHECK(begins(request(&scene, scene.coordinator, line, 1000), cases[at].first));
        CHECK(begins(request(&scene, scene.witness, "SET %h 1", 1000), "+OK"));
        CHECK(begins(request(&scene, scene.witness, line, 1000), cases[at].second));
        CHECK(begins(request(&scene, scene.witness, "EXISTS %h", 1000),
                     cases[at].second[0] == '-' ? ":1" : ":0"));
    }
    several_free(&scene.nodes);
}

TEST_MAIN
