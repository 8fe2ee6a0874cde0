/*
 * engine.h — the Lua interpreter of a node.
 *
 * A script is a data command that runs commands.  One that may write runs once, in effects mode, so
 * Lua need not be deterministic, and one that is stopped leaves nothing behind.
 *
 * The engine holds compiled code only as a cache.  It compiles a script or a library when a call
 * first needs it, and may forget it at any time.
 *
 * Errors are appended to `error` as whole reply texts in Redis's words, with their code.
 *
 * Read next: cmd_eval.c (a call), interpreter.h (the parts), catalog/catalog.h (the code).
 */
#pragma once

#include "base/buffer.h"
#include "base/compiler.h"
#include "base/slice.h"
#include "services/common/script_sha.h"

#include <stdbool.h>
#include <stdint.h>

struct command_ctx;
struct host;
struct reply;
struct script_engine; /* keyspace->scripts */

/* What a script needs of its node.  Each function may be NULL. */
struct script_node {
    void *node;
    struct host *host;         /* for users, statistics and commands like INFO; may be NULL */
    const char *redis_version; /* borrowed; NULL: the default */
    uint64_t (*clock_ns)(void *node);
    uint32_t (*iteration)(void *node); /* counts those of its loop */
    /* A replica of the partition is over maxmemory: commands that need more are refused. */
    bool (*is_full)(void *node, uint32_t partition);
    /* Answers other clients, again and again once a script has run for busy_ms; then it ends. */
    void (*serve_busy)(void *node, struct slice name, bool is_first);
    void (*end_busy)(void *node); /* not for a pause: the loop ends it when it gets its turn */
    /* Runs a command that looks at the node and not at data. */
    void (*run_on_node)(void *node, struct command_ctx *ctx);
    /* A command has met damage in memory: it takes its reply back (partition/spoiled.h). */
    void (*spoil)(const struct command_ctx *ctx);
    /* level: from 0, redis.LOG_DEBUG, to 3, redis.LOG_WARNING. */
    void (*log)(void *node, uint32_t level, struct slice text);
};

/* 0: no such limit of time. */
struct script_limits {
    uint64_t busy_ms, time_ms, memory_bytes;
};

/* How Lua is linked: "static" or "shared" (overrides.h). */
const char *script_lua_linkage(void);
/* Tries the Lua of this program.  NULL: it is sound; else what is wrong, and no script may run. */
const char *script_lua_flaw(void);

struct script_engine *script_engine_new(const struct script_node *node);
void script_engine_free(struct script_engine *engine); /* NULL is allowed */
void script_engine_limit(struct script_engine *engine, struct script_limits limits);

/* Of a shebang line or a function.  FUNCTION LIST names them in this order. */
enum script_flag {
    SCRIPT_NO_WRITES = 1 << 0,
    SCRIPT_ALLOW_OOM = 1 << 1,
    SCRIPT_ALLOW_STALE = 1 << 2,
    SCRIPT_NO_CLUSTER = 1 << 3,
    SCRIPT_ALLOW_CROSS_SLOT_KEYS = 1 << 4,
    SCRIPT_FLAGS_COUNT = 5,
};
/* Of the flag 1 << bit: "no-writes". */
const char *script_flag_name(uint32_t bit);

/* Whether a body compiles, and its shebang line is good. */
MUST_USE bool script_check(struct script_engine *engine, struct slice body, struct buffer *error);

struct script_function {
    struct slice name;
    struct slice description; /* data NULL: it has none */
    uint32_t flags;           /* enum script_flag */
};

/* One allocation, texts included: mem_free ends it. */
struct script_library {
    struct slice name;
    uint32_t count; /* at least 1 */
    struct script_function functions[];
};

/* Runs the code of a library ("#!lua name=x ...") to see what it registers.  NULL: it is no good.
 * Whether its names are taken by other libraries is left to the caller. */
struct script_library *script_library_read(struct script_engine *engine, struct slice code,
                                           struct buffer *error);

/* A script may pause in a command, on a stack of its own, while others run.  It takes the whole
 * interpreter along, so it shares no global, no variable of a library and no limit with them. */
struct script_paused;
/* False: those that have paused hold more than script-memory-limit together. */
bool script_may_pause(const struct script_engine *engine);
struct script_paused *script_pause(struct script_engine *engine);
/* Frees `paused`.  False: the script stops when its command returns, as `must_stop` asks or because
 * what it began with has changed. */
MUST_USE bool script_resume(struct script_engine *engine, struct script_paused *paused,
                            bool must_stop);

/* Frees compiled scripts, or compiled libraries.  Only memory depends on it. */
void script_forget_scripts(struct script_engine *engine);
void script_forget_libraries(struct script_engine *engine);
/* What the interpreter holds. */
uint64_t script_engine_bytes(const struct script_engine *engine);

/* SCRIPT KILL and FUNCTION KILL, for the rows of the command table. */
void script_kill_command(struct command_ctx *ctx);
void function_kill_command(struct command_ctx *ctx);
/* FUNCTION STATS: writes the value of "running_script", a null unless a function runs. */
void script_reply_running(const struct script_engine *engine, struct reply *reply);
/* Whether what runs now is a function; and the error for other clients meanwhile. */
bool script_is_function(const struct script_engine *engine);
const char *script_busy_error(bool is_function);
/* Stop what runs now. */
void script_kill(struct script_engine *engine);
void script_shut_down(struct script_engine *engine);

/* The node's clock; 0 if it has none. */
uint64_t script_clock_ns(const struct script_engine *engine);
