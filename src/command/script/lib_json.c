/*
 * lib_json.c — Debian's cjson, held to a script's limits.
 *
 * cjson takes its buffers from the C library, counts their bytes in ints, ends the process when one
 * cannot grow, and loses one when Lua is refused memory.  So what a call may need is worked out and
 * reserved before it begins.  Its settings hold until the script ends.
 *
 * Each wrapper has the upvalue of the function that it wraps, then that function.
 */
#include "command/script/interpreter.h"

#include <lua5.1/lua-cjson.h>

enum {
    DEPTH_MAX = 1000,          /* cjson's own, which a script can only lower */
    ESCAPED_BYTES = 6,         /* \u0000 */
    SCALAR_BYTES = 32,         /* with its punctuation */
    HOLE_BYTES = 5,            /* null, */
    BUFFER_KEPT = 1 << 20,     /* by cjson, between scripts */
    DECODED_BYTES_MAX = 128,   /* of Lua's memory for one byte of JSON */
    UNCOUNTED_BYTES = 4 << 10, /* of JSON, for which that is simply reserved */
};

static int call_wrapped(lua_State *lua)
{
    return lua_tocfunction(lua, lua_upvalueindex(2))(lua);
}

/* ── encoding ────────────────────────────────────────────────────────────────────────────────── */

struct measure {
    struct script_engine *engine;
    uint64_t bytes;
};

static void measure_more(lua_State *lua, struct measure *measure, uint64_t bytes)
{
    measure->bytes += bytes;
    if (measure->bytes > measure->engine->limits.memory_bytes) {
        script_stop(lua, SCRIPT_OUT_OF_MEMORY);
    }
    script_work(measure->engine, lua, SCALAR_BYTES);
}

static void measure_scalar(lua_State *lua, struct measure *measure, int at)
{
    size_t size = lua_type(lua, at) == LUA_TSTRING ? lua_objlen(lua, at) : 0;
    measure_more(lua, measure, SCALAR_BYTES + size * ESCAPED_BYTES);
}

/* Of the value on top.  By default an array has at most as many holes as elements, or ten. */
static void measure_value(lua_State *lua, struct measure *measure, int depth)
{
    measure_scalar(lua, measure, -1);
    if (!lua_istable(lua, -1)) {
        return;
    }
    if (depth > DEPTH_MAX || !lua_checkstack(lua, 3)) {
        (void)luaL_error(lua, "Cannot serialise, excessive nesting (%d)", depth);
    }
    lua_Number last = 10;
    for (lua_pushnil(lua); lua_next(lua, -2) != 0; lua_pop(lua, 1)) {
        if (measure->engine->is_json_sparse && lua_type(lua, -2) == LUA_TNUMBER &&
            lua_tonumber(lua, -2) > last) {
            last = lua_tonumber(lua, -2) < INT32_MAX ? lua_tonumber(lua, -2) : INT32_MAX;
        }
        measure_scalar(lua, measure, -2);
        measure_value(lua, measure, depth + 1);
    }
    measure_more(lua, measure, (uint64_t)last * HOLE_BYTES);
}

static int json_encode(lua_State *lua)
{
    struct measure measure = { engine_of(lua), 0 };
    if (lua_gettop(lua) == 1) {
        measure_value(lua, &measure, 1);
        script_reserve(lua, measure.bytes);
        measure.engine->is_json_changed |= measure.bytes > BUFFER_KEPT;
    }
    return call_wrapped(lua);
}

/* ── decoding ────────────────────────────────────────────────────────────────────────────────── */

static uint64_t decoded_bytes(struct slice text)
{
    /* A table, a node with room to grow, an element likewise, half a string's header. */
    static const uint8_t costs[UINT8_MAX + 1] = {
        ['{'] = 64, ['['] = 96, [':'] = 120, [','] = 32, ['"'] = 24,
    };
    if (text.size <= UNCOUNTED_BYTES) {
        return text.size * DECODED_BYTES_MAX;
    }
    uint64_t bytes = 2 * text.size;
    for (size_t i = 0; i < text.size; i++) {
        bytes += costs[(uint8_t)text.data[i]];
    }
    return bytes;
}

static int json_decode(lua_State *lua)
{
    if (lua_gettop(lua) == 1) {
        script_reserve(lua, decoded_bytes(script_text_argument(lua, 1)));
    }
    return call_wrapped(lua);
}

/* ── settings ────────────────────────────────────────────────────────────────────────────────── */

static int json_set(lua_State *lua)
{
    engine_of(lua)->is_json_changed = true;
    return call_wrapped(lua);
}

static int json_set_sparse(lua_State *lua)
{
    engine_of(lua)->is_json_sparse |= lua_gettop(lua) > 1;
    return json_set(lua);
}

/* Another instance would have buffers of its own, which nobody counts. */
static int json_new(lua_State *lua)
{
    lua_getglobal(lua, "cjson");
    return 1;
}

void json_reset(lua_State *lua)
{
    static const char defaults[] = "local json = ... "
                                   "json.encode_sparse_array(false, 2, 10) "
                                   "json.encode_max_depth(1000) "
                                   "json.decode_max_depth(1000) "
                                   "json.encode_number_precision(14) "
                                   "json.encode_keep_buffer(false) "
                                   "json.encode_keep_buffer(true) "
                                   "json.encode_invalid_numbers(false) "
                                   "json.decode_invalid_numbers(true)";
    if (!script_compile(lua, slice_from(defaults), "=cjson")) {
        (void)lua_error(lua);
    }
    slot_push(lua, SLOT_JSON);
    lua_call(lua, 1, 0);
    engine_of(lua)->is_json_changed = false;
    engine_of(lua)->is_json_sparse = false;
}

void json_open(lua_State *lua)
{
    static const luaL_Reg wrappers[] = {
        { "decode", json_decode },
        { "decode_invalid_numbers", json_set },
        { "decode_max_depth", json_set },
        { "encode", json_encode },
        { "encode_invalid_numbers", json_set },
        { "encode_keep_buffer", json_set },
        { "encode_max_depth", json_set },
        { "encode_number_precision", json_set },
        { "encode_sparse_array", json_set_sparse },
    };
    static const char *const constants[] = { "null", "_NAME", "_VERSION" };
    lua_newtable(lua);
    int shown = lua_gettop(lua);
    lua_pushcfunction(lua, luaopen_cjson);
    lua_call(lua, 0, 1);
    for (size_t i = 0; i < ARRAY_COUNT(wrappers); i++) {
        lua_getfield(lua, -1, wrappers[i].name);
        (void)lua_getupvalue(lua, -1, 1);
        lua_insert(lua, -2);
        lua_pushcclosure(lua, wrappers[i].func, 2);
        lua_setfield(lua, shown, wrappers[i].name);
    }
    for (size_t i = 0; i < ARRAY_COUNT(constants); i++) {
        lua_getfield(lua, -1, constants[i]);
        lua_setfield(lua, shown, constants[i]);
    }
    slot_set(lua, SLOT_JSON);
    lua_pushcfunction(lua, json_new);
    lua_setfield(lua, shown, "new");
}
