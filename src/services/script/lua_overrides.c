/*
 * lua_overrides.c — see lua_overrides.h.  The sections are: table iteration, string creation, slow
 * steps, and the self-test.
 */
#include "services/script/lua_overrides.h"

#include "base/hash.h"
#include "base/mem.h"
#include "services/script/interpreter.h"

#include <lualib.h>

enum {
    /* Lua's own hash covers every byte of a string of up to this length. */
    SHORT_STRING_BYTES = 31,
    COLLISION_WORK = 64,
    COMPARED_AT_ONCE_BYTES = 4096,
    /* Every integer with this many digits is exact as a double. */
    EXACT_DIGITS = 15,
    /* Converting a text of at least this length to a number counts towards the next check of the
     * script's limits (script_work). */
    NUMBER_BYTES = 64,
    DIGIT_WORK = 16,
    /* The length of the string in the self-tests of the replaced Lua functions.  The work that is
     * counted for it (script_work) outweighs all else that a test does. */
    PROBE_BYTES = 4096,
    /* The garbage collector's two white bits: one marks new objects, and the other dead objects. */
    WHITE_BITS = 3,
};

thread_local struct script_engine *overrides_engine;

/* ── Lua's internal structures ───────────────────────────────────────────────────────────────── */

/* The following structs mirror Lua's TString and the first fields of its global_State, CallInfo and
 * lua_State.  These have not changed since 5.1.0, and 5.1.5 of 2012 is the last release. */
struct lua_string {
    /* The next string in the same hash bucket. */
    struct lua_string *next;
    uint8_t type, marks, keyword;
    uint32_t hash;
    size_t size;
    /* The string's bytes, followed by a zero. */
    char bytes[];
};

struct lua_shared {
    struct lua_string **buckets;
    uint32_t string_count;
    /* The number of hash buckets, which is a power of two. */
    int bucket_count;
    lua_Alloc allocate;
    struct script_engine *engine;
    uint8_t new_white;
};

struct lua_frame {
    void *base, *function, *top;
    const void *instruction;
    /* The number of results that the function's caller expects. */
    int results;
};

struct lua_thread {
    void *next;
    uint8_t type, marks, status;
    void *top, *base;
    struct lua_shared *shared;
    const struct lua_frame *frame;
};

static_assert(LUA_VERSION_NUM == 501, "the structs above are those of Lua 5.1");

/* These declare Lua's internal functions, and then the replacements under the names that the
 * linker's --wrap looks for. */
void *lua_own_reallocate(lua_State *lua, void *memory, size_t old_size,
                         size_t size) __asm__("luaM_realloc_");
void lua_own_resize_strings(lua_State *lua, int bucket_count) __asm__("luaS_resize");
int lua_own_to_number(const char *text, lua_Number *out) __asm__("__real_luaO_str2d");
int lua_own_next(lua_State *lua, int at) __asm__("__real_lua_next");

#define OVERRIDES(name) __asm__("__wrap_" name) __attribute__((used))
struct lua_string *override_string(lua_State *lua, const char *bytes, size_t size)
    OVERRIDES("luaS_newlstr");
int override_compare(const char *one, const char *other) OVERRIDES("strcoll");
int override_to_number(const char *text, lua_Number *out) OVERRIDES("luaO_str2d");
int override_next(lua_State *lua, int at) OVERRIDES("lua_next");

static struct lua_shared *shared_of(lua_State *lua)
{
    return ((struct lua_thread *)(void *)lua)->shared;
}

bool overrides_is_result_unused(lua_State *lua)
{
    return ((struct lua_thread *)(void *)lua)->frame->results == 0;
}

/* Replaces lua_next so that it counts towards the next check of the script's limits, because one
 * step may scan all slots of a table that has been emptied. */
int override_next(lua_State *lua, int at)
{
    script_work_unknown(shared_of(lua)->engine, lua);
    return lua_own_next(lua, at);
}

#ifndef MINIDB_LUA_SHARED

/* ── making strings ──────────────────────────────────────────────────────────────────────────── */

/* Returns a string's hash, which decides the order of pairs() and of the fields in cjson.encode.
 * Short strings get Lua 5.1's value, so that tables with ordinary keys have the same order as in
 * Redis. */
static uint32_t string_hash(const char *bytes, size_t size)
{
    if (size > SHORT_STRING_BYTES) {
        return (uint32_t)hash_bytes(bytes, size, 0);
    }
    uint32_t hash = (uint32_t)size;
    while (size > 0) {
        hash ^= hash * 32 + hash / 4 + (uint8_t)bytes[--size];
    }
    return hash;
}

static struct lua_string **bucket_of(const struct lua_shared *shared, uint32_t hash)
{
    return &shared->buckets[hash & (uint32_t)(shared->bucket_count - 1)];
}

static struct lua_string *string_add(lua_State *lua, struct slice text, uint32_t hash)
{
    struct lua_shared *shared = shared_of(lua);
    struct lua_string *string = lua_own_reallocate(lua, NULL, 0, sizeof(*string) + text.size + 1);
    struct lua_string **bucket = bucket_of(shared, hash);
    *string = (struct lua_string){
        .next = *bucket,
        .type = LUA_TSTRING,
        .marks = shared->new_white & WHITE_BITS,
        .hash = hash,
        .size = text.size,
    };
    memcpy(string->bytes, text.data, text.size);
    string->bytes[text.size] = '\0';
    *bucket = string;
    if (++shared->string_count > (uint32_t)shared->bucket_count) {
        lua_own_resize_strings(lua, 2 * shared->bucket_count);
    }
    return string;
}

/* Replaces luaS_newlstr, which returns Lua's single interned copy of a string.  Finding an existing
 * string never raises an error. */
struct lua_string *override_string(lua_State *lua, const char *bytes, size_t size)
{
    const struct lua_shared *shared = shared_of(lua);
    struct slice text = slice_make(size > 0 ? bytes : "", size);
    uint32_t hash = string_hash(text.data, size);
    size_t work = size;
    struct lua_string *string = *bucket_of(shared, hash);
    while (string != NULL && (string->hash != hash || string->size != size ||
                              memcmp(string->bytes, text.data, size) != 0)) {
        work += COLLISION_WORK + (string->hash == hash ? size : 0);
        string = string->next;
    }
    if (UNLIKELY(!script_may_work(shared->engine, work))) {
        script_stop_soon(lua);
    }
    if (string == NULL) {
        return string_add(lua, text, hash);
    }
    if ((string->marks & ~shared->new_white & WHITE_BITS) != 0) {
        /* The string was garbage that the sweep has not freed yet, so it is revived. */
        string->marks ^= WHITE_BITS;
    }
    return string;
}

/* ── slow steps ──────────────────────────────────────────────────────────────────────────────── */

/* Counts `bytes` of work towards the next check of the running script's limits, and returns false
 * if it has to stop.  The callers have no Lua state to raise an error with, so they then return a
 * quick, wrong result.  That is harmless, because a stopped script calls no command and has no
 * reply. */
static bool may_work(size_t bytes)
{
    return overrides_engine == NULL || script_may_work(overrides_engine, bytes);
}

/* Replaces strcoll, which Lua calls for each zero-delimited part of two strings, so that it counts
 * towards the next check of the script's limits.  The locale is always "C". */
int override_compare(const char *one, const char *other)
{
    for (;; one += COMPARED_AT_ONCE_BYTES, other += COMPARED_AT_ONCE_BYTES) {
        int order = strncmp(one, other, COMPARED_AT_ONCE_BYTES);
        if (order != 0) {
            return order;
        }
        size_t size = strnlen(one, COMPARED_AT_ONCE_BYTES);
        if (!may_work(COLLISION_WORK + size)) {
            return 1;
        }
        if (size < COMPARED_AT_ONCE_BYTES) {
            return 0;
        }
    }
}

/* Replaces luaO_str2d, with a fast path for small integers.  Scripts get their numbers as strings,
 * and strtod is slow. */
int override_to_number(const char *text, lua_Number *out)
{
    uint64_t integer = 0;
    size_t digits = 0;
    for (; digits < EXACT_DIGITS && text[digits] >= '0' && text[digits] <= '9'; digits++) {
        integer = integer * 10 + (uint64_t)(text[digits] - '0');
    }
    if (digits > 0 && text[digits] == '\0') {
        *out = (lua_Number)integer;
        return 1;
    }
    if (strnlen(text, NUMBER_BYTES) == NUMBER_BYTES &&
        (!may_work(0) || !may_work(DIGIT_WORK * strlen(text)))) {
        return 0;
    }
    return lua_own_to_number(text, out);
}

/* ── checking Lua's internal layout ──────────────────────────────────────────────────────────── */

/* The self-tests: one for each Lua source file that passes a script's data to a replaced function.
 * `digits` is a long string, and a working replacement counts at least `work` times its length as
 * the script's work (script_work). */
static const struct probe {
    /* The Lua code of the test, which has to return true. */
    const char *code;
    int64_t work;
    const char *flaw;
} probes[] = {
    { "return digits:sub(1) == digits", 1, "luaS_newlstr is not replaced in lapi" },
    { "return '0' .. digits:sub(2) == digits", 2, "luaS_newlstr is not replaced in lvm" },
    { "return loadstring('return [[' .. digits .. ']]', '')() == digits", 2,
      "luaS_newlstr is not replaced in llex" },
    { "return formatted(digits)", 2, "luaS_newlstr is not replaced in lobject" },
    { "return digits <= digits", 1, "strcoll is not replaced in lvm" },
    { "return digits + 1 == 1", DIGIT_WORK, "luaO_str2d is not replaced in lvm" },
    { "return loadstring('return ' .. digits, '')() == 0", DIGIT_WORK,
      "luaO_str2d is not replaced in llex" },
    { "return next({}) == nil", 1, "lua_next is not replaced in lbaselib" },
    { "return table.maxn({}) == 0", 1, "lua_next is not replaced in ltablib" },
};

/* Returns true to Lua if its argument, used as a format for lua_pushfstring, yields the same
 * string. */
static int probe_formatted(lua_State *lua)
{
    (void)lua_pushfstring(lua, lua_tostring(lua, 1));
    lua_pushboolean(lua, lua_rawequal(lua, 1, -1));
    return 1;
}

static const char *overrides_flaw(lua_State *lua, struct script_engine *engine)
{
    /* This checks the layout of strings: Lua must have marked "and" as a keyword, and must read its
     * size from the same field as this file. */
    const struct lua_string *keyword = override_string(lua, "and", strlen("and"));
    lua_pushliteral(lua, "and");
    if (keyword->keyword != 1 || lua_tostring(lua, -1) != keyword->bytes ||
        lua_objlen(lua, -1) != keyword->size) {
        return "its strings are not those of Lua 5.1";
    }
    char digits[PROBE_BYTES];
    lua_pushlstring(lua, memset(digits, '0', sizeof(digits)), sizeof(digits));
    lua_setglobal(lua, "digits");
    lua_register(lua, "formatted", probe_formatted);
    (void)lua_cpcall(lua, luaopen_base, NULL);
    (void)lua_cpcall(lua, luaopen_string, NULL);
    (void)lua_cpcall(lua, luaopen_table, NULL);
    engine->bytes = (uint64_t)PROBE_BYTES * SCRIPT_UNKNOWN_SHARE;
    for (size_t i = 0; i < ARRAY_COUNT(probes); i++) {
        int status = luaL_loadstring(lua, probes[i].code);
        engine->allowance = INT64_MAX;
        if (status != 0 || lua_pcall(lua, 0, 1, 0) != 0 || !lua_toboolean(lua, -1) ||
            INT64_MAX - engine->allowance < probes[i].work * (PROBE_BYTES - 1)) {
            return probes[i].flaw;
        }
        lua_pop(lua, 1);
    }
    return NULL;
}

const char *script_lua_linkage(void)
{
    return "static";
}

#else

static const char *overrides_flaw(lua_State *lua, struct script_engine *engine)
{
    (void)lua;
    (void)engine;
    return NULL;
}

const char *script_lua_linkage(void)
{
    return "shared";
}

#endif

/* The allocator for the self-test.  Unlike the interpreter's allocator, it counts nothing towards
 * the checks of a script's limits. */
static void *probe_allocate(void *engine, void *memory, size_t old_size, size_t size)
{
    (void)engine;
    (void)old_size;
    if (size > 0) {
        return mem_realloc(memory, size);
    }
    mem_free(memory);
    return NULL;
}

static bool has_known_layout(lua_State *lua, const struct script_engine *engine)
{
    const struct lua_thread *thread = (struct lua_thread *)(void *)lua;
    return thread->type == LUA_TTHREAD && thread->top == thread->base &&
           thread->frame->base == thread->base && thread->shared->allocate == probe_allocate &&
           thread->shared->engine == engine;
}

const char *script_lua_flaw(void)
{
    struct script_engine engine = { .lua = NULL };
    lua_State *lua = lua_newstate(probe_allocate, &engine);
    if (lua == NULL) {
        return "it takes no allocator";
    }
    overrides_engine = &engine;
    const char *flaw = has_known_layout(lua, &engine) ? overrides_flaw(lua, &engine)
                                                      : "its state is not that of Lua 5.1";
    overrides_engine = NULL;
    lua_close(lua);
    return flaw;
}
