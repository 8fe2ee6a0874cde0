/*
 * interpreter.h — the state and helpers that the files of the Lua engine share.  It is internal to
 * services/script.
 *
 *   interpreter.c        the Lua state, protected calls, limits of time and memory
 *   lua_overrides.c      replacements for functions inside Lua itself
 *   sandbox.c            the globals that a script sees, and their protection
 *   lua_redis_api.c      the tables `redis` and `server`
 *   lua_redis_call.c     redis.call
 *   reply_conversion.c   conversion of replies to Lua values, and back
 *   function_library.c   registration of a library's functions
 *   lib_*.c              patterns, cjson (with json_*.c), cmsgpack, struct, bit
 *
 * Lua reports errors by a long jump, and any allocation may be the one that stops a script.  So Lua
 * is used only inside interpreter_call, and no function holds memory of its own across a call into
 * Lua.
 *
 * A script is stopped by refusing it memory.  That is the only error for which Lua runs no handler,
 * and it is raised again after each pcall.  The Lua state is then closed, with all that it held.
 * Lua ends the process if it is refused memory on behalf of a coroutine that is not running, so
 * sandbox.c makes sure that Lua needs no memory there.
 */
#pragma once

#include "base/arena.h"
#include "command/command.h"
#include "services/meter/stats.h"
#include "services/script/engine.h"
#include "services/script/json.h"

#include <lauxlib.h>
#include <lua.h>

struct acl_user;

enum script_stop {
    SCRIPT_GOES_ON,
    SCRIPT_KILLED,
    SCRIPT_SHUT_DOWN,
    SCRIPT_OUT_OF_TIME,
    SCRIPT_OUT_OF_MEMORY,
    /* The node itself is out of memory, as opposed to the script exceeding script-memory-limit. */
    SCRIPT_OUT_OF_ROOM,
    /* The script's write set (effects) is too large for the log, or for the node's memory. */
    SCRIPT_TOO_LARGE,
    SCRIPT_MET_CORRUPTION,
    /* This execution is discarded without any visible result, and the script runs again later or as
     * a transaction across groups. */
    SCRIPT_RUNS_AGAIN,
};

/* The state of one execution of a script or a function, or of one compilation. */
struct script_run {
    /* The context of the EVAL or FCALL, or NULL if the code may call no commands. */
    struct command_ctx *ctx;
    /* The total time for which the script has been paused. */
    uint64_t paused_ns;
    /* The number of arguments that the client sent, without the added argument that identifies the
     * caller. */
    uint32_t argc;
    /* The script's SHA-1 or the function's name, for error messages. */
    struct slice name;
    /* The user whose ACL rules apply to the script's commands, or NULL if everything is allowed. */
    const struct acl_user *user;
    struct slice user_name;
    /* The client's address, or an empty slice if it is unknown. */
    struct slice address;
    /* The id of the script's audit lines (services/audit/audit.h), or 0 if no command was
     * audited. */
    uint32_t audit_id;
    /* The number of the script's commands that were passed to the audit trail. */
    uint32_t audited;
    /* The databases that the script has flushed, owned by this struct, or NULL if none. */
    struct database_set *flushed;
    /* The tracking client that has to be told which keys the script reads (push/client_tracking.h),
     * or an empty slice. */
    struct slice tracker;
    /* The script's flags, as bits of enum script_flag. */
    uint32_t flags;
    uint32_t database;
    /* The protocol in which commands reply to the script, as redis.setresp sets it. */
    enum protocol protocol;
    bool is_function;
    /* True while the top-level code of a library runs. */
    bool is_loading;
    bool has_written;
    /* True once `json` has been initialised, which happens at the first use of cjson. */
    bool has_json;
    struct json_settings json;
    uint64_t calls;
    /* The memory that the node is known to have for the reply, without another check
     * (db/request_memory_limit.h). */
    uint64_t reply_assured;
    /* The state of math.random. */
    uint64_t random;
    /* The time that TIME returns in this script, or 0 if TIME was not called yet. */
    uint64_t time_us;
    uint64_t limit_ms, serve_at_ns;
    /* The script's start time, moved forward by the time for which it has been paused. */
    uint64_t began_ns;
    /* The time since which the script has kept the node busy without a pause. */
    uint64_t resumed_ns;
    /* The time since which the script runs on a guessed value for a key that it lacks
     * (overlay/remote_key_hooks.h), or 0. */
    uint64_t guessed_ns;
    enum script_stop stop;
    /* The start of the error of the last command that failed, until it is added to the error
     * statistics. */
    char error_code[ERROR_STATS_WORD_MAX];
    /* The source and line at which an error was raised.  `line` is 0 if that is unknown. */
    char source[LUA_IDSIZE];
    int line;
};

/* The tables that the C code keeps in Lua's registry. */
enum script_slot {
    /* Maps a script's SHA-1 to its compiled function. */
    SLOT_SCRIPTS,
    /* Maps the SHA-1 of a library's code to the loaded library (function_library.h). */
    SLOT_LIBRARIES,
    /* Holds the functions of the library that is being loaded. */
    SLOT_REGISTERED,
    /* Maps each read-only proxy to the table that it protects. */
    SLOT_FROZEN,
    /* Holds the globals that _G shows while a script runs. */
    SLOT_GLOBALS,
    /* Holds the globals that _G shows while a library is loaded. */
    SLOT_LOADING_GLOBALS,
    /* Holds the error texts that Lua must find without allocating (sandbox.c). */
    SLOT_MESSAGES,
    SLOTS,
};

/* A Lua state that is not the engine's current one, because its script has paused or it is kept as
 * a spare. */
struct script_paused {
    struct script_paused *next_spare, *next_paused;
    lua_State *lua;
    struct script_run *run;
    uint64_t bytes, live_bytes, bytes_max, collect_at;
    struct buffer scratch, answer;
    struct arena arena;
    uint64_t since_ns, seals_broken;
    uint32_t iteration;
};

struct script_engine {
    struct script_node node;
    struct script_limits limits;
    /* The list of idle Lua states that are kept for reuse, owned by the engine. */
    struct script_paused *spare;
    /* The list of paused scripts, which the engine does not own. */
    struct script_paused *paused;
    uint64_t spare_bytes, paused_bytes;
    /* The current Lua state, owned by the engine.  It is NULL until it is needed. */
    lua_State *lua;
    /* The running script, or NULL if none is running. */
    struct script_run *run;
    /* The C function that the present interpreter_call runs. */
    lua_CFunction task;
    /* The memory that the current Lua state holds. */
    uint64_t bytes;
    /* An upper bound on the memory that was live after the last garbage collection. */
    uint64_t live_bytes;
    /* The most memory that Lua may hold during the running script. */
    uint64_t bytes_max;
    /* Lua may grow to this size before the node's free memory is checked again
     * (db/request_memory_limit.h). */
    uint64_t bytes_assured;
    /* The size at which a full garbage collection is forced, because Lua's own collector may wait
     * for more garbage than the limit allows. */
    uint64_t collect_at;
    /* The work, measured in bytes, that the script may do before its limits are checked again. */
    int64_t allowance;
    /* A buffer for a command's reply, and for the output of cjson and cmsgpack. */
    struct buffer scratch;
    /* A buffer for the script's own reply. */
    struct buffer answer;
    /* The memory for the arguments of the command that the script is calling. */
    struct arena arena;
};

static inline struct script_engine *engine_of(lua_State *lua)
{
    void *engine = NULL;
    (void)lua_getallocf(lua, &engine);
    return engine;
}

/* Pushes the table that is kept in a slot of Lua's registry.  The slots have the integer keys from
 * 1 on. */
static inline void slot_push(lua_State *lua, enum script_slot slot)
{
    lua_rawgeti(lua, LUA_REGISTRYINDEX, 1 + (int)slot);
}

static inline void slot_set(lua_State *lua, enum script_slot slot)
{
    lua_rawseti(lua, LUA_REGISTRYINDEX, 1 + (int)slot);
}

/* Returns the text of the string or number at stack index `at`.  It is valid while the value is on
 * the stack. */
static inline struct slice script_text(lua_State *lua, int at)
{
    struct slice text = { 0 };
    text.data = lua_tolstring(lua, at, &text.size);
    return text;
}

/* Returns the text of the function argument `at`, and raises a Lua error unless it is a string or a
 * number. */
static inline struct slice script_text_argument(lua_State *lua, int at)
{
    struct slice text = { 0 };
    text.data = luaL_checklstring(lua, at, &text.size);
    return text;
}

static inline void script_push_text(lua_State *lua, struct slice text)
{
    lua_pushlstring(lua, text.size > 0 ? text.data : "", text.size);
}

/* ── interpreter.c ───────────────────────────────────────────────────────────────────────────── */

/* Runs `task` in a protected call, with `argument` as light userdata.  Returns false if it has
 * raised an error, which is appended to `error`, or was stopped, for the reason in run->stop. */
[[nodiscard]] bool interpreter_call(struct script_engine *engine, struct script_run *run,
                                    lua_CFunction task, void *argument, struct buffer *error);
/* Compiles source code, never bytecode, and pushes the resulting function.  On failure it pushes
 * Lua's error message and returns false. */
[[nodiscard]] bool script_compile(lua_State *lua, struct slice code, const char *chunk_name);

/* Stops the running script for the reason `why`, unless it has a reason already.  This function
 * does not return. */
void script_stop(lua_State *lua, enum script_stop why);
/* Checks the script's limits, and does not return if the script has to stop.  It may collect
 * garbage. */
void script_poll(lua_State *lua);
/* Checks that the script may allocate `bytes` more.  If not, it stops the script and does not
 * return. */
void script_expect(lua_State *lua, uint64_t bytes);
/* Checks that the script may allocate `bytes` more, and guarantees that Lua then gets them.
 * Otherwise it stops the script and does not return. */
void script_reserve(lua_State *lua, uint64_t bytes);
/* Stops the script unless the node has `bytes` of free memory for use outside Lua.  These bytes do
 * not count against script-memory-limit. */
void script_need_room(lua_State *lua, uint64_t bytes, uint64_t *assured);
/* Makes room for `count` values on the stack of a coroutine that is not running. */
void script_grow_stack(lua_State *lua, lua_State *coroutine, int count);
/* Counts work that C code does for the script, which costs about as much as copying `bytes`.
 * Checks the script's time and memory limits once enough work has added up. */
static inline void script_work(struct script_engine *engine, lua_State *lua, size_t bytes)
{
    engine->allowance -= (int64_t)bytes;
    if (UNLIKELY(engine->allowance < 0)) {
        script_poll(lua);
    }
}

enum { SCRIPT_UNKNOWN_SHARE = 256 };

/* Counts a step that is usually quick, but may scan all of Lua's memory, towards the next check of
 * the script's limits.  It counts as a share of that memory, so the check comes before such steps
 * can have scanned 256 MiB. */
static inline void script_work_unknown(struct script_engine *engine, lua_State *lua)
{
    script_work(engine, lua, engine->bytes / SCRIPT_UNKNOWN_SHARE);
}

/* These check the limits without raising a Lua error, for places where none is allowed.  They
 * return false if the script has to stop. */
[[nodiscard]] bool script_may_go_on(struct script_engine *engine, uint64_t bytes);
[[nodiscard]] static inline bool script_may_work(struct script_engine *engine, size_t bytes)
{
    engine->allowance -= (int64_t)bytes;
    return LIKELY(engine->allowance >= 0) || script_may_go_on(engine, 0);
}
/* Makes Lua check the script's limits at its next instruction. */
void script_stop_soon(lua_State *lua);

/* ── libraries of the Lua state ──────────────────────────────────────────────────────────────── */

void sandbox_open(lua_State *lua);
/* Selects the globals that _G shows: SLOT_GLOBALS or SLOT_LOADING_GLOBALS. */
void sandbox_show(lua_State *lua, enum script_slot globals);
/* Makes it an error to read a missing field of the table on top of the Lua stack. */
void sandbox_make_strict(lua_State *lua);

/* Each of these functions pushes the table of a Lua library.  `name` is the literal "redis" or
 * "server". */
void api_open(lua_State *lua, const char *name);
void api_open_loading(lua_State *lua, const char *name);
void bit_open(lua_State *lua);
void json_open(lua_State *lua);
void msgpack_open(lua_State *lua);
void struct_open(lua_State *lua);
/* Adds find, match, gmatch and gsub to the table on top of the Lua stack. */
void pattern_open(lua_State *lua);
