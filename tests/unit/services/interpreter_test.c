/*
 * interpreter_test.c — the Lua engine: what similar strings cost, how soon slow steps look at the
 * limits, and that a script can be suspended anywhere.
 *
 * No test measures time.  The engine looks at its clock once for each megabyte of work, so the
 * looks count the work; and the clock here advances by a millisecond at each look.
 */
#include "services/script/interpreter.h"

#include "test.h"
#include "test_db.h"

#include <pthread.h>
#include <semaphore.h>

enum { NS_PER_MS = 1000000, FIBERS = 2 };

/* A C stack for a script.  Threads that take turns provide it here, because the sanitizers cannot
 * follow swapcontext. */
struct fiber {
    pthread_t stack;
    sem_t turn;
    lua_State *thread;
    int status; /* of its protected call; LUA_YIELD: it has not ended */
};

struct fixture {
    struct test_db db;
    uint64_t looks;
    sem_t turn; /* of the scheduler */
    struct fiber fibers[FIBERS], *running;
};

static uint64_t clock_ns(void *fixture)
{
    return ++((struct fixture *)fixture)->looks * NS_PER_MS;
}

/* redis.log stands for a command that has to wait. */
static void suspend(void *node, uint32_t level, struct slice text)
{
    struct fixture *fixture = node;
    (void)level;
    buffer_append_slice(&fixture->db.out, text);
    struct fiber *fiber = fixture->running;
    CHECK(sem_post(&fixture->turn) == 0 && sem_wait(&fiber->turn) == 0);
}

static void fixture_init(struct fixture *fixture, uint64_t time_ms)
{
    *fixture = (struct fixture){ .looks = 0 };
    test_db_init(&fixture->db);
    struct script_engine *engine = fixture->db.keyspace.scripts;
    engine->node = (struct script_node){ .node = fixture, .clock_ns = clock_ns, .log = suspend };
    engine->limits.time_ms = time_ms;
}

/* Returns how often the script has looked at the clock. */
static uint64_t run(struct fixture *fixture, const char *code, const char *wanted)
{
    struct slice argv[] = { slice_from("eval_ro"), slice_from(code), slice_from("0") };
    uint64_t before = fixture->looks;
    test_db_run(&fixture->db, ARRAY_COUNT(argv), argv);
    buffer_append_byte(&fixture->db.out, '\0');
    if (strstr(fixture->db.out.data, wanted) == NULL) {
        test_fail(__FILE__, __LINE__, code);
        test_fail(__FILE__, __LINE__, fixture->db.out.data);
    }
    return fixture->looks - before;
}

#ifndef MINIDB_LUA_SHARED /* it has no overrides */
/* Lua's own hash would read every 32nd byte of these from the end, and none of the number. */
TEST(similar_strings_cost_what_others_cost)
{
    struct fixture fixture;
    fixture_init(&fixture, 0);
    const char *code = "local t, rest = {}, ('x'):rep(990) "
                       "for i = 10001, 20000 do t[i .. rest] = i end return t[12345 .. rest]";
    CHECK(run(&fixture, code, ":12345") < 1000);
    test_db_deinit(&fixture.db);
}

/* Each step reads a megabyte, in fewer instructions than the hook waits for. */
TEST(slow_steps_look_at_the_limits)
{
    static const char *const steps[][2] = {
        { "local a = ('x'):rep(2^20) local b = a .. 'y'", "local c = a < b" },
        { "local a = ('\\0'):rep(2^15) local b = a .. 'y'", "local c = a <= b" },
        { "local a = ('x'):rep(2^20) local b = a .. 'y'", "local c = a .. 'y'" },
        { "local a = ('0'):rep(2^20)", "local c = a + 1" },
        { "local a = ('x'):rep(2^20)", "local c = ('y'):find(a)" },
        /* These look once for each 256 MiB that they may have read. */
        { "local a = ('0'):rep(2^22)", "for i = 1, 64 do tonumber('1', 16) end" },
        { "local a = ('0'):rep(2^22)", "for i = 1, 64 do table.concat({}) end" },
        { "local a = ('0'):rep(2^22)", "for i = 1, 64 do next({}) end" },
    };
    for (size_t i = 0; i < ARRAY_COUNT(steps); i++) {
        struct fixture fixture;
        char code[256];
        fixture_init(&fixture, 0);
        /* Without the hook only the step itself can look. */
        (void)run(&fixture, "return 1", ":1");
        (void)lua_sethook(fixture.db.keyspace.scripts->lua, NULL, 0, 0);
        (void)snprintf(code, sizeof(code), "%s for i = 1, 60 do %s end return 1", steps[i][0],
                       steps[i][1]);
        fixture.db.keyspace.scripts->limits.time_ms = 20;
        CHECK(run(&fixture, code, "script-time-limit") <= 22);
        test_db_deinit(&fixture.db);
    }
}
#endif

TEST(the_compiler_looks_at_the_limits)
{
    struct fixture fixture;
    fixture_init(&fixture, 20);
    /* What has been read up to the stop would compile. */
    (void)run(&fixture, "return loadstring('return 1' .. (' '):rep(2e4) .. '+ 1')()",
              "script-time-limit");
    (void)run(&fixture, "return loadstring('local a return a' .. (' or a'):rep(5e3)) and 1",
              "script-time-limit");
    (void)run(&fixture, "return loadstring('return 1' .. (' '):rep(1e3) .. '+ 1')()", ":2");
    test_db_deinit(&fixture.db);
}

/* ── suspending ──────────────────────────────────────────────────────────────────────────────── */

static void *fiber_main(void *argument)
{
    struct fiber *fiber = argument;
    CHECK(sem_wait(&fiber->turn) == 0);
    struct fixture *fixture = engine_of(fiber->thread)->node.node;
    fiber->status = lua_pcall(fiber->thread, 1, 1, 0);
    CHECK(sem_post(&fixture->turn) == 0);
    return NULL;
}

/* Runs the script on two Lua threads of one state, in turns, each on its own C stack. */
static int interleave_task(lua_State *lua)
{
    struct fixture *fixture = engine_of(lua)->node.node;
    CHECK(sem_init(&fixture->turn, 0, 0) == 0);
    for (int i = 0; i < FIBERS; i++) {
        struct fiber *fiber = &fixture->fibers[i];
        *fiber = (struct fiber){ .thread = lua_newthread(lua), .status = LUA_YIELD };
        CHECK(script_compile(fiber->thread, slice_from(lua_touserdata(lua, 1)), "=test"));
        lua_pushstring(fiber->thread, i == 0 ? "a" : "b");
        CHECK(sem_init(&fiber->turn, 0, 0) == 0);
        CHECK(pthread_create(&fiber->stack, NULL, fiber_main, fiber) == 0);
    }
    for (int turn = 0; fixture->fibers[turn].status == LUA_YIELD; turn = (turn + 1) % FIBERS) {
        fixture->running = &fixture->fibers[turn];
        CHECK(sem_post(&fixture->running->turn) == 0 && sem_wait(&fixture->turn) == 0);
        (void)lua_gc(lua, LUA_GCCOLLECT, 0);
    }
    for (int i = 0; i < FIBERS; i++) {
        CHECK(fixture->fibers[i].status == 0);
        buffer_printf(&fixture->db.out, " %s", lua_tostring(fixture->fibers[i].thread, -1));
        CHECK(pthread_join(fixture->fibers[i].stack, NULL) == 0);
    }
    return 0;
}

TEST(a_script_is_suspended_inside_pcall_and_callbacks)
{
    char code[] = "local me = ... "
                  "local function wait(step) redis.log(redis.LOG_DEBUG, me .. step) end "
                  "local _, caught = pcall(function() "
                  "    wait(1) "
                  "    pcall(function() wait(2) error('inner') end) "
                  "    local word = me:gsub('.', function(c) wait(3) return c:upper() end) "
                  "    table.sort({1, 2}, function(x, y) wait(4) return x < y end) "
                  "    coroutine.wrap(function() pcall(wait, 5) end)() "
                  "    error(word, 0) "
                  "end) "
                  "return caught";
    struct fixture fixture;
    struct script_run script = { .limit_ms = 0 };
    struct buffer error = { 0 };
    fixture_init(&fixture, 0);
    CHECK(interpreter_call(fixture.db.keyspace.scripts, &script, interleave_task, code, &error));
    CHECK(slice_equal(buffer_slice(&fixture.db.out), slice_from("a1b1a2b2a3b3a4b4a5b5 A B")));
    buffer_free(&error);
    test_db_deinit(&fixture.db);
}

TEST_MAIN
