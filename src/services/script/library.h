/*
 * library.h — a library of functions: its code runs once, and registers them.
 *
 * In Lua a loaded library is a table with a record for each function, both in the order of their
 * registration and under the name in lower case.
 */
#pragma once

#include "services/script/interpreter.h"

/* Pushes the function of that name from the library with this code, which is loaded unless it is
 * cached.  Returns its flags. */
uint32_t library_push_function(lua_State *lua, struct slice code, const char sha[SCRIPT_SHA_DIGITS],
                               struct slice name);
