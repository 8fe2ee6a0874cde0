/*
 * cmd_eval.c — EVAL, EVALSHA, FCALL and their read-only forms.
 *
 * A script's reply is buffered until the script has ended, because it may still be stopped.  A
 * script that fails with an error keeps its writes, as in Redis.  A script that is stopped loses
 * them.
 *
 * Read next: caller_identity_encode.h (who sent the script), lua_redis_call.c (the commands that it
 * calls).
 */
#include "base/assert.h"
#include "base/mem.h"
#include "base/memory_checksum.h"
#include "base/text.h"
#include "db/effect.h"
#include "services/acl/acl.h"
#include "services/audit/audit.h"
#include "services/catalog/script_catalog.h"
#include "services/host/host.h"
#include "services/script/caller_identity_encode.h"
#include "services/script/function_library.h"
#include "services/script/lua_redis_api.h"
#include "services/script/reply_conversion.h"
#include "services/script/shebang.h"

enum { FIRST_KEY_AT = 3, ANSWER_KEPT_BYTES = 256 << 10 };

struct evaluation {
    struct script_run run;
    /* The source of the script or the library, including the shebang line. */
    struct slice code;
    char sha[SCRIPT_SHA_DIGITS];
    /* The parsed shebang line.  It is set only for a script, not for a function. */
    struct shebang shebang;
    /* True if the script's body came with the request, as with EVAL. */
    bool is_sent;
    uint32_t keys;
    struct reply answer;
};

/* ── in Lua ──────────────────────────────────────────────────────────────────────────────────── */

static void push_compiled(lua_State *lua, struct slice code)
{
    if (!script_compile(lua, code, "@user_script")) {
        (void)api_fail(lua, lua_pushfstring(lua, "ERR Error compiling script (new function): %s",
                                            lua_tostring(lua, -1)));
    }
}

static void push_script(lua_State *lua, const struct evaluation *evaluation)
{
    slot_push(lua, SLOT_SCRIPTS);
    lua_pushlstring(lua, evaluation->sha, SCRIPT_SHA_DIGITS);
    lua_rawget(lua, -2);
    if (UNLIKELY(lua_isnil(lua, -1))) {
        lua_pop(lua, 1);
        push_compiled(lua, evaluation->shebang.code);
        lua_pushlstring(lua, evaluation->sha, SCRIPT_SHA_DIGITS);
        lua_pushvalue(lua, -2);
        lua_rawset(lua, -4);
    }
}

static void push_words(lua_State *lua, const struct slice *words, uint32_t count, bool are_keys)
{
    lua_createtable(lua, (int)count, 0);
    for (uint32_t i = 0; i < count; i++) {
        script_push_text(lua, are_keys ? database_bare(words[i]) : words[i]);
        lua_rawseti(lua, -2, (int)i + 1);
    }
}

/* Pops two values, and sets the globals KEYS and ARGV to them.  For a function, the caller pushes
 * two nils. */
static void set_globals(lua_State *lua)
{
    slot_push(lua, SLOT_GLOBALS);
    lua_insert(lua, -3);
    lua_setfield(lua, -3, "ARGV");
    lua_setfield(lua, -2, "KEYS");
    lua_pop(lua, 1);
}

/* Applies the flags that a script or function declares.  Such code is checked for write access and
 * full memory here, before it runs, and is not refused for memory later. */
static void take_flags(lua_State *lua, struct script_run *run, uint32_t flags)
{
    if ((flags & SCRIPT_NO_WRITES) == 0 && (run->flags & SCRIPT_NO_WRITES) != 0) {
        (void)api_fail(lua, "ERR Can not execute a script with write flag using *_ro command.");
    }
    if ((flags & (SCRIPT_NO_WRITES | SCRIPT_ALLOW_OOM)) == 0 && api_is_full(engine_of(lua))) {
        (void)api_fail(lua, api_out_of_memory);
    }
    run->flags = flags | SCRIPT_ALLOW_OOM;
}

static int evaluate_task(lua_State *lua)
{
    struct evaluation *evaluation = lua_touserdata(lua, 1);
    struct script_run *run = &evaluation->run;
    if (run->is_function) {
        take_flags(lua, run,
                   library_push_function(lua, evaluation->code, evaluation->sha, run->name));
        lua_pushnil(lua);
        lua_pushnil(lua);
        set_globals(lua);
    } else {
        push_script(lua, evaluation);
        if (evaluation->is_sent) {
            catalog_note_script(run->ctx, evaluation->sha, evaluation->code);
        } else {
            (void)catalog_touch(run->ctx, run->name);
        }
        if (evaluation->shebang.is_there) {
            take_flags(lua, run, evaluation->shebang.flags);
        }
    }
    const struct slice *keys = run->ctx->argv + FIRST_KEY_AT;
    push_words(lua, keys, evaluation->keys, /* are_keys= */ true);
    push_words(lua, keys + evaluation->keys, run->argc - FIRST_KEY_AT - evaluation->keys,
               /* are_keys= */ false);
    if (!run->is_function) {
        set_globals(lua);
    }
    lua_call(lua, run->is_function ? 2 : 0, 1);
    convert_to_reply(lua, &evaluation->answer);
    return 0;
}

static int check_task(lua_State *lua)
{
    push_compiled(lua, ((const struct shebang *)lua_touserdata(lua, 1))->code);
    return 0;
}

bool script_check(struct script_engine *engine, struct slice body, struct buffer *error)
{
    struct shebang shebang;
    struct script_run run = { .limit_ms = engine->limits.time_ms };
    bool is_good = shebang_of_script(body, &shebang, error) &&
                   interpreter_call(engine, &run, check_task, &shebang, error);
    if (run.stop != SCRIPT_GOES_ON) {
        buffer_printf(error, "ERR Error compiling script (new function): it %s",
                      run.stop == SCRIPT_OUT_OF_TIME ? "takes too long" : "is too large");
    }
    return is_good;
}

/* ── the reply ───────────────────────────────────────────────────────────────────────────────── */

static void reply_stopped(const struct script_engine *engine, const struct script_run *run,
                          struct reply *reply)
{
    static const char nothing[] = "Nothing was written.";
    switch (run->stop) {
    case SCRIPT_KILLED:
        reply_errorf(reply, "ERR Script killed by user with %s KILL... %s",
                     run->is_function ? "FUNCTION" : "SCRIPT", nothing);
        return;
    case SCRIPT_SHUT_DOWN:
        reply_errorf(reply, "ERR Script stopped: the node is shutting down. %s", nothing);
        return;
    case SCRIPT_OUT_OF_TIME:
        reply_errorf(reply,
                     "ERR Script stopped: it ran longer than script-time-limit (%llu ms). %s",
                     (unsigned long long)run->limit_ms, nothing);
        return;
    case SCRIPT_OUT_OF_MEMORY:
        reply_errorf(reply,
                     "ERR Script stopped: it needs more than script-memory-limit (%llu bytes). %s",
                     (unsigned long long)engine->limits.memory_bytes, nothing);
        return;
    case SCRIPT_OUT_OF_ROOM:
        reply_errorf(reply, "OOM Script stopped: the node has no room for it. %s", nothing);
        return;
    case SCRIPT_TOO_LARGE:
        reply_error(reply, effects_refusal(run->ctx->effects));
        return;
    case SCRIPT_MET_CORRUPTION:
        reply_errorf(reply, "TRYAGAIN a key is damaged in the memory of this node. %s", nothing);
        return;
    case SCRIPT_RUNS_AGAIN:
        reply_errorf(reply, "TRYAGAIN the script has to run again. %s", nothing);
        return;
    case SCRIPT_GOES_ON:
        break;
    }
    UNREACHABLE();
}

/* Replies with a script's error, adding where it was raised, and frees `error`. */
static void reply_failed(const struct script_run *run, struct buffer *error, struct reply *reply)
{
    buffer_append_text(error, error->size == 0 ? "ERR" : "");
    if (run->line > 0) {
        buffer_printf(error, " script: %.*s, on %s:%d.", (int)run->name.size, run->name.data,
                      run->source, run->line);
    }
    buffer_append_byte(error, '\0');
    reply_error(reply, error->data);
    buffer_free(error);
}

/* ── the commands ────────────────────────────────────────────────────────────────────────────── */

/* Parses the number of keys of EVAL or FCALL.  Returns false after replying with an error. */
static bool count_keys(struct command_ctx *ctx, struct evaluation *evaluation)
{
    int64_t keys = 0;
    if (!text_to_i64(ctx->argv[FIRST_KEY_AT - 1], &keys)) {
        reply_error(ctx->reply, evaluation->run.is_function
                                    ? "ERR Bad number of keys provided"
                                    : "ERR value is not an integer or out of range");
    } else if (keys > evaluation->run.argc - FIRST_KEY_AT) {
        reply_error(ctx->reply, "ERR Number of keys can't be greater than number of args");
    } else if (keys < 0) {
        reply_error(ctx->reply, "ERR Number of keys can't be negative");
    } else {
        evaluation->keys = (uint32_t)keys;
        return true;
    }
    return false;
}

static bool find_user(struct command_ctx *ctx, struct slice name, struct script_run *run)
{
    const struct host *host = ctx->keyspace->scripts->node.host;
    if (LIKELY(name.size == 0)) {
        return true;
    }
    run->user_name = name;
    run->user = host != NULL ? acl_users_find(&host->acl->users, name) : NULL;
    if (run->user == NULL) {
        reply_error(ctx->reply, "NOPERM the user is not known on the node that runs the script");
    }
    return run->user != NULL;
}

static bool begin(struct command_ctx *ctx, struct evaluation *evaluation, bool is_function)
{
    ASSERT(ctx->keyspace->scripts != NULL);
    /* Only the values that a script writes (effects) are logged, so a script never runs from the
     * log. */
    ASSERT(ctx->version == 0);
    struct script_caller caller = script_caller_of(ctx->argc, ctx->argv);
    bool may_write = (ctx->command->flags & COMMAND_WRITE) != 0;
    evaluation->is_sent = false;
    evaluation->run = (struct script_run){
        .ctx = ctx,
        .argc = caller.argc,
        .name = slice_make(evaluation->sha, SCRIPT_SHA_DIGITS),
        .flags = may_write ? 0 : SCRIPT_NO_WRITES,
        .database = caller.database,
        .tracker = caller.tracker,
        .address = caller.address,
        .protocol = PROTOCOL_RESP2,
        .is_function = is_function,
        .random = ctx->seed,
        .limit_ms = ctx->keyspace->scripts->limits.time_ms,
    };
    return find_user(ctx, caller.user, &evaluation->run) && count_keys(ctx, evaluation);
}

static void evaluate(struct command_ctx *ctx, struct evaluation *evaluation)
{
    struct script_engine *engine = ctx->keyspace->scripts;
    struct script_run *run = &evaluation->run;
    struct buffer error = { 0 };
    if (ctx->effects != NULL) {
        effects_mind_maxmemory(ctx->effects, ctx->argc, ctx->argv);
    }
    engine->answer.size = 0;
    reply_begin_kept(&evaluation->answer, &engine->answer);
    if ((run->is_function || shebang_of_script(evaluation->code, &evaluation->shebang, &error)) &&
        interpreter_call(engine, run, evaluate_task, evaluation, &error)) {
        reply_end(&evaluation->answer);
        if (!evaluation->answer.is_error) {
            api_count_error(engine, run);
        }
        reply_replay(ctx->reply, buffer_slice(&engine->answer));
    } else if (run->stop == SCRIPT_GOES_ON) {
        reply_failed(run, &error, ctx->reply);
    } else {
        reply_stopped(engine, run, ctx->reply);
        if (run->audit_id != 0) {
            audit_failed(engine->node.host, run->audit_id, slice_from("STOPPED"));
        }
        /* A write set (effects) that is too large may be due to other requests that share it, so
         * the code that logs it decides that case. */
        if (ctx->effects != NULL && run->stop != SCRIPT_TOO_LARGE) {
            ctx->effects->is_abandoned = true;
        }
        if (remote_of(ctx) != NULL) {
            remote_of(ctx)->is_killed |=
                run->stop == SCRIPT_KILLED || run->stop == SCRIPT_SHUT_DOWN;
        }
    }
    if (UNLIKELY(engine->answer.capacity > ANSWER_KEPT_BYTES)) {
        buffer_free(&engine->answer);
    }
    mem_free(run->flushed);
    run->flushed = NULL;
}

void eval_command(struct command_ctx *ctx)
{
    struct evaluation evaluation;
    if (begin(ctx, &evaluation, /* is_function= */ false)) {
        evaluation.code = ctx->argv[1];
        evaluation.is_sent = true;
        script_sha(evaluation.code, evaluation.sha);
        evaluate(ctx, &evaluation);
    }
}

void evalsha_command(struct command_ctx *ctx)
{
    struct evaluation evaluation;
    if (!begin(ctx, &evaluation, /* is_function= */ false)) {
        return;
    }
    uint64_t broken = seals_broken;
    if (!catalog_script(ctx, ctx->argv[1], evaluation.sha, &evaluation.code)) {
        reply_error(ctx->reply, "NOSCRIPT No matching script. Please use EVAL.");
        return;
    }
    if (UNLIKELY(seals_broken != broken)) {
        /* Corrupt code must not run, because it would be compiled and cached under the correct
         * SHA-1. */
        reply_error(ctx->reply, "TRYAGAIN the script is damaged in the memory of this node");
        return;
    }
    evaluate(ctx, &evaluation);
}

void fcall_command(struct command_ctx *ctx)
{
    struct evaluation evaluation;
    struct catalog_function function;
    if (!catalog_function(ctx, ctx->argv[1], &function)) {
        reply_error(ctx->reply, "ERR Function not found");
        return;
    }
    if (begin(ctx, &evaluation, /* is_function= */ true)) {
        evaluation.code = function.code;
        evaluation.run.name = function.name;
        memcpy(evaluation.sha, function.sha, SCRIPT_SHA_DIGITS);
        evaluate(ctx, &evaluation);
    }
}
