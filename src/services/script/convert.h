/*
 * convert.h — replies as Lua's values and back, by Redis's rules (SCRIPTS.md has them).
 */
#pragma once

#include "services/script/interpreter.h"

/* Pushes what a whole reply says, as this program has encoded it in RESP2 or RESP3. */
void convert_to_lua(lua_State *lua, struct slice resp);
/* Pushes { field = text }. */
void convert_push_field(lua_State *lua, const char *field, struct slice text);
/* Writes the value on top, and pops it.  No code of the script runs meanwhile. */
void convert_to_reply(lua_State *lua, struct reply *reply);
