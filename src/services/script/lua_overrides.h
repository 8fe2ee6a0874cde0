/*
 * lua_overrides.h — four functions that the linker substitutes for functions that Lua calls
 * internally.
 *
 * Lua 5.1 hashes at most 32 bytes of a string, so creating n similar strings takes n² steps.  And
 * no hook runs within an instruction, which may compare, join or convert megabytes.  minidb links
 * the static library with `--wrap` (see the Makefile), which fixes both problems and leaves the
 * language as Redis has it.  `--wrap` misses calls within one object, as after LTO or `ld -r`, so a
 * node tests each override at its start (script_lua_flaw).
 *
 * Calls within a shared Lua library cannot be replaced (MINIDB_LUA_SHARED).  There only minidb's
 * own calls of lua_next are.
 *
 * Another engine would change the results of stored scripts, in instructions that no library can
 * replace.  LuaJIT differs on `'' .. 100000000000005`, `#{1, nil, 3}` and `'0b11' + 0`, and Lua 5.3
 * on `10 / 2 .. ''`.  tests/spec/commands/lua.txt has more.
 *
 * A script can be suspended anywhere, even inside pcall, by running it on its own C stack, because
 * Lua 5.1 tracks protected calls for each Lua thread (tests/unit/services/interpreter_test.c).
 */
#pragma once

#include <lua.h>

struct script_engine;

/* The engine whose script runs on this thread, or NULL.  It is needed because two of the four Lua
 * functions that minidb replaces get no Lua state as an argument. */
extern thread_local struct script_engine *overrides_engine;

/* Returns true if the running C function was called as a Lua statement, so that its result is
 * discarded. */
bool overrides_is_result_unused(lua_State *lua);
