/*
 * json.h — cjson: what its three files share.
 *
 * It reads, writes and refuses what lua-cjson 2.1.0 does, in the same words.  That library cannot
 * be held to a script's limits: it takes buffers from the C library, six bytes for each byte of a
 * string, and loses them when the script is stopped.  Here the only buffer is the engine's scratch.
 */
#pragma once

#include <lua.h>

/* In the order of cjson's options "off", "on" and "null". */
enum json_switch { JSON_OFF, JSON_ON, JSON_AS_NULL };

enum json_setting {
    JSON_SPARSE_CONVERT, /* an array that is too sparse becomes an object, not an error */
    JSON_SPARSE_RATIO,   /* too sparse: longer than so many times its elements; 0: never */
    JSON_SPARSE_SAFE,    /* an array of up to this length is never too sparse */
    JSON_ENCODE_DEPTH,
    JSON_DECODE_DEPTH,
    JSON_PRECISION,
    JSON_KEEP_BUFFER, /* changes nothing */
    JSON_ENCODE_INVALID_NUMBERS,
    JSON_DECODE_INVALID_NUMBERS,
    JSON_SETTINGS,
};

struct json_settings {
    int of[JSON_SETTINGS];
};

/* Each takes the one value on the stack, and pushes the result. */
void json_encode(lua_State *lua, const struct json_settings *settings);
void json_decode(lua_State *lua, const struct json_settings *settings);
