/*
 * script_code.c — see script_code.h.
 */
#include "request/exec/script_code.h"

#include "base/seal.h"
#include "base/text.h"
#include "command/catalog/catalog.h"
#include "command/script/engine.h"
#include "request/exec/executors.h"

enum script_need script_need_of(const struct call *call, bool is_far)
{
    uint32_t id = call->command != NULL && call->argc > 1 ? call->command->id : COMMAND_ID_exec;
    if (id == COMMAND_ID_eval_ro || (is_far && id == COMMAND_ID_eval)) {
        return call->argv[1].size <= SCRIPT_CACHED_BYTES_MAX ? NEED_CACHE : NEED_NOTHING;
    }
    return !is_far                                                   ? NEED_NOTHING
           : id == COMMAND_ID_evalsha || id == COMMAND_ID_evalsha_ro ? NEED_SCRIPT
           : id == COMMAND_ID_fcall || id == COMMAND_ID_fcall_ro     ? NEED_LIBRARY
                                                                     : NEED_NOTHING;
}

bool request_call_next(const struct request *request, uint32_t *at, struct call *out)
{
    bool is_first = *at == 0;
    *at += is_first;
    if (request->command->id == COMMAND_ID_exec) {
        return calls_next(request->argc, request->argv, at, out);
    }
    *out =
        (struct call){ .command = request->command, .argc = request->argc, .argv = request->argv };
    return is_first;
}

bool catalog_is_addressed(const struct request *request)
{
    struct call call;
    for (uint32_t at = 0; request_call_next(request, &at, &call);) {
        uint32_t id = call.command != NULL ? command_container(call.command)->id : COMMAND_ID_exec;
        if (id == COMMAND_ID_script || id == COMMAND_ID_function) {
            return true;
        }
    }
    return false;
}

bool catalog_is_far(const struct dispatch *dispatch, const struct request *request)
{
    const struct shard *shard = dispatch->shard;
    if (consensus_whole(shard->consensus) == NULL && span_is_on(dispatch) &&
        !catalog_is_addressed(request)) {
        return true; /* at a coordinator the catalog would be a key that all have to lock */
    }
    const struct slice *key =
        consensus_whole(shard->consensus) != NULL
            ? NULL
            : command_first_key(request->command, request->argc, request->argv);
    return key != NULL &&
           consensus_replica(shard->consensus, keyspace_partition(&shard->keyspace, *key)) !=
               consensus_replica(shard->consensus, 0);
}

struct slice script_attached(struct arena *arena, const struct call *call, enum script_need need,
                             const struct slice *code)
{
    char sha[CATALOG_SHA_DIGITS] = { 0 };
    struct slice argument = call->argv[1];
    if (code != NULL && need == NEED_LIBRARY) {
        script_sha(*code, sha);
    }
    for (size_t i = 0; code != NULL && need == NEED_SCRIPT && i < argument.size && i < sizeof(sha);
         i++) {
        sha[i] = text_lower(argument.data[i]);
    }
    return catalog_attach(arena, argument, sha, code != NULL ? *code : slice_from(""));
}

bool catalog_is_missed(const struct dispatch *dispatch, const struct request *request)
{
    const struct replica *replica = consensus_replica(dispatch->shard->consensus, 0);
    bool is_missed = false;
    struct call call;
    for (uint32_t at = 0; !is_missed && request_call_next(request, &at, &call);) {
        is_missed = script_need_of(&call, /* is_far= */ true) > NEED_CACHE &&
                    !catalog_is_attached(call.argv[1]);
    }
    return is_missed && catalog_is_far(dispatch, request) && !replica->is_vacant &&
           !shard_lacks_partition(dispatch->shard, replica);
}

void catalog_attach_own(struct dispatch *dispatch, struct request *request)
{
    struct command_ctx ctx = { .keyspace = &dispatch->shard->keyspace };
    struct slice *argv = arena_alloc(&dispatch->arena, request->argc * sizeof(*argv));
    uint64_t broken = seals_broken;
    struct call call;
    memcpy(argv, request->argv, request->argc * sizeof(*argv));
    size_t added = 0; /* many calls may each name a long script */
    for (uint32_t at = 0; added <= VALUE_BYTES_MAX && request_call_next(request, &at, &call);) {
        enum script_need need = script_need_of(&call, /* is_far= */ true);
        struct catalog_function found;
        if (need > NEED_CACHE && !catalog_is_attached(call.argv[1])) {
            bool is_there = need == NEED_LIBRARY
                                ? catalog_function(&ctx, call.argv[1], &found)
                                : catalog_script(&ctx, call.argv[1], found.sha, &found.code);
            argv[call.argv + 1 - request->argv] =
                script_attached(&dispatch->arena, &call, need, is_there ? &found.code : NULL);
            added += is_there ? found.code.size : 0;
        }
    }
    bool fits = command_encode_max(request->argc, argv) <= VALUE_BYTES_MAX;
    request->argv = fits && seals_broken == broken ? argv : request->argv;
}
