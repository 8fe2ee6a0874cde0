/*
 * engine.h — the Lua interpreter of a node.
 *
 * A script is a data command that runs other commands.  A script that may write runs only once, and
 * its effects are logged.  So Lua need not be deterministic, and a script that is stopped leaves
 * nothing behind.
 *
 * The engine holds compiled code only as a cache.  It compiles a script or a library when a call
 * first needs it, and may forget it at any time.
 *
 * Errors are appended to `error` as complete reply texts in Redis's wording, including the error
 * code.
 *
 * Read next: cmd_eval.c (running a script), interpreter.h (the engine's parts),
 * catalog/script_catalog.h (the stored code).
 */
#pragma once

#include "base/buffer.h"
#include "base/compiler.h"
#include "base/slice.h"
#include "services/common/script_sha.h"

#include <stdint.h>

struct command_ctx;
struct host;
struct reply;
/* A node's engine is stored in keyspace->scripts. */
struct script_engine;

/* The callbacks through which scripts use their node.  Each function may be NULL. */
struct script_node {
    void *node;
    /* The node's users, statistics and commands such as INFO.  It may be NULL. */
    struct host *host;
    /* The text of redis.REDIS_VERSION, or NULL for the default.  This struct does not own it. */
    const char *redis_version;
    uint64_t (*clock_ns)(void *node);
    /* Returns the number of iterations that the node's loop has made. */
    uint32_t (*iteration)(void *node);
    /* Returns true if a replica of the partition is over maxmemory, so that commands that need more
     * memory are refused. */
    bool (*is_full)(void *node, uint32_t partition);
    /* Answers other clients during a long script.  It is called repeatedly once the script has run
     * for busy_ms. */
    void (*serve_busy)(void *node, struct slice name, bool is_first);
    /* Called when a script that made the node busy ends.  It is not called for a pause, where the
     * loop itself ends the busy state. */
    void (*end_busy)(void *node);
    /* Runs a command, such as INFO, that queries the node rather than the data. */
    void (*run_on_node)(void *node, struct command_ctx *ctx);
    /* Called when a script's command has read corrupt memory, to retract the command's reply
     * (partition/memory_corruption.h). */
    void (*spoil)(const struct command_ctx *ctx);
    /* Logs a message of redis.log.  `level` ranges from 0 (redis.LOG_DEBUG) to 3
     * (redis.LOG_WARNING). */
    void (*log)(void *node, uint32_t level, struct slice text);
};

/* The limits on a script's run time and memory.  A time of 0 means no limit. */
struct script_limits {
    uint64_t busy_ms, time_ms, memory_bytes;
};

/* Returns how Lua is linked: "static" or "shared" (lua_overrides.h). */
const char *script_lua_linkage(void);
/* Tests the Lua library that this program is linked with.  Returns NULL if it is sound, and
 * otherwise what is wrong; no script may run then. */
const char *script_lua_flaw(void);

struct script_engine *script_engine_new(const struct script_node *node);
/* Frees the engine, which may be NULL. */
void script_engine_free(struct script_engine *engine);
void script_engine_limit(struct script_engine *engine, struct script_limits limits);

/* The flags that a script's shebang line or a function can declare.  FUNCTION LIST shows them in
 * this order. */
enum script_flag {
    SCRIPT_NO_WRITES = 1 << 0,
    SCRIPT_ALLOW_OOM = 1 << 1,
    SCRIPT_ALLOW_STALE = 1 << 2,
    SCRIPT_NO_CLUSTER = 1 << 3,
    SCRIPT_ALLOW_CROSS_SLOT_KEYS = 1 << 4,
    SCRIPT_FLAGS_COUNT = 5,
};
/* Returns the name of the script flag 1 << bit, such as "no-writes". */
const char *script_flag_name(uint32_t bit);

/* Returns true if the script compiles and its shebang line is valid.  Otherwise appends the reason
 * to `error`. */
[[nodiscard]] bool script_check(struct script_engine *engine, struct slice body,
                                struct buffer *error);

struct script_function {
    struct slice name;
    /* The function's description.  Its `data` is NULL if there is none. */
    struct slice description;
    /* The function's flags, as bits of enum script_flag. */
    uint32_t flags;
};

/* The name and functions of a library.  It is a single allocation, texts included, which mem_free
 * releases. */
struct script_library {
    struct slice name;
    /* The number of functions, which is at least 1. */
    uint32_t count;
    struct script_function functions[] COUNTED_BY(count);
};

/* Runs the code of a library ("#!lua name=x ...") and returns the functions that it registers, or
 * NULL on error.  The caller checks whether other libraries use the same names. */
struct script_library *script_library_read(struct script_engine *engine, struct slice code,
                                           struct buffer *error);

/* A script that has paused in a command, on its own C stack, while other scripts run.  It takes the
 * whole Lua state along, so it shares no globals, library variables or limits with them. */
struct script_paused;
/* Returns true if the running script may pause.  It may not if it is being stopped, or if the
 * paused scripts together hold more than script-memory-limit. */
bool script_may_pause(const struct script_engine *engine);
struct script_paused *script_pause(struct script_engine *engine);
/* Resumes a paused script, and takes ownership of `paused`.  Returns false if the script will stop
 * when its command returns: because of `must_stop`, a kill, corrupt memory or a deleted user. */
[[nodiscard]] bool script_resume(struct script_engine *engine, struct script_paused *paused,
                                 bool must_stop);

/* These free the compiled scripts and the compiled libraries, respectively.  That only saves
 * memory, and does not affect results. */
void script_forget_scripts(struct script_engine *engine);
void script_forget_libraries(struct script_engine *engine);
/* Returns the memory that all Lua states of the engine hold. */
uint64_t script_engine_bytes(const struct script_engine *engine);

/* These run SCRIPT KILL and FUNCTION KILL.  The command table refers to them. */
void script_kill_command(struct command_ctx *ctx);
void function_kill_command(struct command_ctx *ctx);
/* Writes the value of "running_script" for FUNCTION STATS, which is null unless a function is
 * running. */
void script_reply_running(const struct script_engine *engine, struct reply *reply);
/* script_is_function returns true if the running code is a function.  script_busy_error returns the
 * BUSY error that other clients get meanwhile. */
bool script_is_function(const struct script_engine *engine);
const char *script_busy_error(bool is_function);
/* These stop the running script, because it is killed or because the node shuts down. */
void script_kill(struct script_engine *engine);
void script_shut_down(struct script_engine *engine);

/* Returns the time on the node's clock, or 0 if the engine was given no clock. */
uint64_t script_clock_ns(const struct script_engine *engine);
