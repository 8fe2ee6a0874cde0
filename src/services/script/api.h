/*
 * api.h — the functions of the tables `redis` and `server` that stand in files of their own.
 *
 * Each has the table's name as its upvalue.  Where Valkey words an error differently from Redis,
 * the name by which the function was called decides.
 */
#pragma once

#include "db/effect.h"
#include "db/overlay/remote.h"
#include "services/script/interpreter.h"

static inline const char *api_name(lua_State *lua)
{
    return lua_tostring(lua, lua_upvalueindex(1));
}

/* Raises { err = text }: it becomes the reply without a place in the script before it. */
int api_fail(lua_State *lua, const char *text);

int api_call(lua_State *lua);
int api_pcall(lua_State *lua);
int api_acl_check_cmd(lua_State *lua);
int api_register_function(lua_State *lua);

/* Counts the error of the last command that failed.  One that becomes the script's own reply is
 * counted where all replies are. */
void api_count_error(const struct script_engine *engine, struct script_run *run);

extern const char api_out_of_memory[];
/* Whether commands that need memory are refused now. */
static inline bool api_is_full(const struct script_engine *engine)
{
    const struct effects *effects = engine->run->ctx->effects;
    if (effects != NULL && effects->remote != NULL) {
        return effects->remote->is_full;
    }
    return engine->node.is_full != NULL && effects != NULL &&
           engine->node.is_full(engine->node.node, effects->range.first);
}
