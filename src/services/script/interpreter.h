/*
 * interpreter.h — what the parts of the engine share.  Internal to services/script.
 *
 *   interpreter.c   the Lua state, protected calls, limits of time and memory
 *   overrides.c     what replaces parts of Lua itself
 *   sandbox.c       what a script sees, and why it cannot change that
 *   api.c, call.c   the tables `redis` and `server`; redis.call
 *   convert.c       replies to Lua's values, and back
 *   library.c       what a library of functions registers
 *   lib_*.c         patterns, cjson (with json_*.c), cmsgpack, struct, bit
 *
 * Lua reports errors by a long jump, and any allocation may be the one that stops a script.  So Lua
 * is used only inside interpreter_call, and no function holds memory of its own across a use of it.
 *
 * A script is stopped by refusing it memory.  That is the one error for which Lua runs no handler,
 * and it is raised again after each pcall.  The state is then closed, whatever it held.  Lua ends
 * the process if it is refused memory on behalf of a coroutine that does not run, so sandbox.c sees
 * to it that it needs none there.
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
    SCRIPT_OUT_OF_ROOM, /* the node's memory, not script-memory-limit */
    SCRIPT_TOO_LARGE,   /* its effects: for the log, or for the node's memory */
    SCRIPT_MET_DAMAGE,
    SCRIPT_RUNS_AGAIN, /* later, or across groups: nobody sees this run */
};

/* One call of a script or a function, or one compilation. */
struct script_run {
    struct command_ctx *ctx;     /* NULL: no command may be called */
    uint64_t paused_ns;          /* in all */
    uint32_t argc;               /* that the client gave */
    struct slice name;           /* for errors: the SHA-1, or the function's */
    const struct acl_user *user; /* NULL: may do everything */
    struct slice user_name;
    struct slice address; /* of the client; empty: not known */
    uint32_t audit_id;    /* services/audit/audit.h; 0: no call was audited */
    uint32_t audited;     /* calls */
    uint32_t flushed;     /* a bit for each database that it has flushed */
    struct slice tracker; /* who is to learn what it reads (push/tracking.h); or empty */
    uint32_t flags;       /* enum script_flag */
    uint32_t database;
    enum protocol protocol; /* in which commands answer the script */
    bool is_function;
    bool is_loading; /* the code of a library runs */
    bool has_written;
    bool has_json; /* `json` is filled in when cjson is first used */
    struct json_settings json;
    uint64_t calls;
    uint64_t reply_assured; /* db/room.h */
    uint64_t random;        /* of math.random */
    uint64_t time_us;       /* of TIME; 0: it was not asked for */
    uint64_t limit_ms, serve_at_ns;
    uint64_t began_ns;   /* later by the time for which it has paused */
    uint64_t resumed_ns; /* since then it keeps the node busy */
    uint64_t guessed_ns; /* since when it lacks a key (overlay/remote.h); 0: it does not */
    enum script_stop stop;
    char
        error_code[ERROR_STATS_WORD_MAX]; /* of the last command that failed, until it is counted */
    /* Where an error was raised; line 0: not known. */
    char source[LUA_IDSIZE];
    int line;
};

/* What C keeps in Lua's registry. */
enum script_slot {
    SLOT_SCRIPTS,         /* SHA-1 -> function */
    SLOT_LIBRARIES,       /* SHA-1 -> library (library.h) */
    SLOT_REGISTERED,      /* the library that is being loaded */
    SLOT_FROZEN,          /* read-only proxy -> the table behind it */
    SLOT_GLOBALS,         /* behind _G while a script runs */
    SLOT_LOADING_GLOBALS, /* while a library is loaded */
    SLOT_MESSAGES,        /* texts that Lua must find without allocating (sandbox.c) */
    SLOTS,
};

/* An interpreter that is not the engine's now: its script has paused, or it is spare. */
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
    struct script_paused *spare;  /* owned list */
    struct script_paused *paused; /* borrowed list */
    uint64_t spare_bytes, paused_bytes;
    lua_State *lua;         /* owned; NULL until it is needed */
    struct script_run *run; /* NULL: nothing runs */
    lua_CFunction task;     /* of interpreter_call */
    uint64_t bytes;         /* that Lua holds */
    uint64_t live_bytes;    /* of those, at most after the last collection */
    uint64_t bytes_max;     /* during this run */
    uint64_t bytes_assured; /* up to so many the node has room (db/room.h) */
    uint64_t collect_at;    /* Lua by itself may wait for more garbage than the limit allows */
    int64_t allowance;      /* work, in bytes, before limits are looked at again */
    struct buffer scratch;  /* a command's reply; what cjson and cmsgpack put together */
    struct buffer answer;   /* the script's reply */
    struct arena arena;     /* a command's arguments */
};

static inline struct script_engine *engine_of(lua_State *lua)
{
    void *engine = NULL;
    (void)lua_getallocf(lua, &engine);
    return engine;
}

/* Lua's own references are positive. */
static inline void slot_push(lua_State *lua, enum script_slot slot)
{
    lua_rawgeti(lua, LUA_REGISTRYINDEX, 1 + (int)slot);
}

static inline void slot_set(lua_State *lua, enum script_slot slot)
{
    lua_rawseti(lua, LUA_REGISTRYINDEX, 1 + (int)slot);
}

/* Of a string or a number; valid while that is on the stack. */
static inline struct slice script_text(lua_State *lua, int at)
{
    struct slice text = { 0 };
    text.data = lua_tolstring(lua, at, &text.size);
    return text;
}

/* The same for an argument, which must be one. */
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

/* Runs `task`, whose one argument is `argument` as light userdata.  False: it has failed, and the
 * text was appended to `error`; or run->stop says why it was stopped. */
MUST_USE bool interpreter_call(struct script_engine *engine, struct script_run *run,
                               lua_CFunction task, void *argument, struct buffer *error);
/* Pushes the function that `code` compiles to, which is never bytecode.  False: Lua's message. */
MUST_USE bool script_compile(lua_State *lua, struct slice code, const char *chunk_name);

/* These do not return when the script has to stop. */
void script_stop(lua_State *lua, enum script_stop why);
void script_poll(lua_State *lua); /* may collect garbage */
/* So many bytes are about to be needed. */
void script_expect(lua_State *lua, uint64_t bytes);
/* The same, and Lua is not refused them. */
void script_reserve(lua_State *lua, uint64_t bytes);
/* Likewise for bytes outside Lua, which count only against the node's memory. */
void script_need_room(lua_State *lua, uint64_t bytes, uint64_t *assured);
/* Makes room for so many values on the stack of a coroutine that does not run. */
void script_grow_stack(lua_State *lua, lua_State *coroutine, int count);
/* C has done about as much as copying so many bytes. */
static inline void script_work(struct script_engine *engine, lua_State *lua, size_t bytes)
{
    engine->allowance -= (int64_t)bytes;
    if (UNLIKELY(engine->allowance < 0)) {
        script_poll(lua);
    }
}

enum { SCRIPT_UNKNOWN_SHARE = 256 };

/* For a step that is mostly quick, but may pass over all that Lua holds.  It counts as a share of
 * that, so the limits are looked at before such steps can have passed over 256 MiB. */
static inline void script_work_unknown(struct script_engine *engine, lua_State *lua)
{
    script_work(engine, lua, engine->bytes / SCRIPT_UNKNOWN_SHARE);
}

/* These are for places where no error may be raised.  False: the script has to stop. */
MUST_USE bool script_may_go_on(struct script_engine *engine, uint64_t bytes);
MUST_USE static inline bool script_may_work(struct script_engine *engine, size_t bytes)
{
    engine->allowance -= (int64_t)bytes;
    return LIKELY(engine->allowance >= 0) || script_may_go_on(engine, 0);
}
/* Makes the next instruction look at the limits. */
void script_stop_soon(lua_State *lua);

/* ── what fills the state ────────────────────────────────────────────────────────────────────── */

void sandbox_open(lua_State *lua);
/* Chooses what is behind _G: SLOT_GLOBALS or SLOT_LOADING_GLOBALS. */
void sandbox_show(lua_State *lua, enum script_slot globals);
/* From now on reading what the table on top lacks is an error. */
void sandbox_make_strict(lua_State *lua);

/* Each pushes a table.  name: "redis" or "server", a literal. */
void api_open(lua_State *lua, const char *name);
void api_open_loading(lua_State *lua, const char *name);
void bit_open(lua_State *lua);
void json_open(lua_State *lua);
void msgpack_open(lua_State *lua);
void struct_open(lua_State *lua);
/* Puts find, match, gmatch and gsub into the table on top. */
void pattern_open(lua_State *lua);
