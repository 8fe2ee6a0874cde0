/*
 * overrides.h — four functions that the linker puts in the place of those that Lua calls.
 *
 * Lua 5.1 hashes at most 32 bytes of a string, so making n similar strings takes n² steps.  And no
 * hook runs within an instruction, which may compare, join or convert megabytes.  minidb links
 * the static library with `--wrap` (see the Makefile), which mends both and leaves the language as
 * Redis has it.  That misses calls within one object, as after LTO or `ld -r`; so a node proves
 * each override at its start (script_lua_flaw).
 *
 * No call within a shared Lua can be replaced (MINIDB_LUA_SHARED).  Only minidb's own lua_next is.
 *
 * Another engine would change the results of stored scripts, in instructions that no library can
 * replace.  LuaJIT differs on `'' .. 100000000000005`, `#{1, nil, 3}` and `'0b11' + 0`, and Lua 5.3
 * on `10 / 2 .. ''`.  tests/spec/commands/lua.txt has more.
 *
 * A script can be suspended anywhere, also inside pcall, by running it on a C stack of its own:
 * Lua 5.1 keeps protected calls by Lua thread (tests/unit/services/interpreter_test.c).
 */
#pragma once

#include <lua.h>
#include <stdbool.h>

struct script_engine;

/* The engine whose script runs on this thread, or NULL.  Lua passes no state to two of the four. */
extern _Thread_local struct script_engine *overrides_engine;

/* In a function of C: it was called as a statement. */
bool overrides_is_result_unused(lua_State *lua);
