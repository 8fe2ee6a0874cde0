/*
 * request_fingerprint.c — see request_fingerprint.h.  The hashes must not change, because logs and
 * snapshots store them.
 */
#include "services/transaction/request_fingerprint.h"

#include "base/hash.h"
#include "command/multi_exec_encoding.h"
#include "services/catalog/inline_script_encoding.h"
#include "services/script/caller_identity_encode.h"
#include "services/table.h"

static bool is_script(const struct call *call)
{
    return (call->command->flags & COMMAND_SCRIPT) != 0 && call->argc > 1;
}

/* Adds the call's first argument to the hash.  Library code that is attached to an FCALL is hashed
 * without its revision number, as cluster version 0.3 did. */
static uint64_t hash_as_routed(const struct call *call, uint64_t hash)
{
    uint64_t revision = 0;
    if (call->command->run != fcall_command ||
        !catalog_attached_revision(call->argv[1], &revision)) {
        return hash_key(call->argv[1], hash);
    }
    struct buffer argument = { 0 };
    catalog_append_unrevised(&argument, call->argv[1]);
    hash = hash_key(buffer_slice(&argument), hash);
    buffer_free(&argument);
    return hash;
}

/* Adds the call's arguments, but not the command's name, to `hash`, and returns the result. */
static uint64_t hash_call(const struct call *call, enum fingerprint_form form, uint64_t hash)
{
    struct script_caller caller = is_script(call) ? script_caller_of(call->argc, call->argv)
                                                  : (struct script_caller){ .argc = call->argc };
    bool drops_code = form != FINGERPRINT_AS_ROUTED && is_script(call) &&
                      call->command->id != COMMAND_ID_eval &&
                      call->command->id != COMMAND_ID_eval_ro;
    uint32_t argc = caller.argc;
    size_t prefix_size = database_prefix_size(caller.database);
    for (uint32_t i = 1; i < argc; i++) {
        hash = i > 1        ? hash_key(call->argv[i], hash)
               : drops_code ? hash_key(catalog_name(call->argv[i]), hash)
                            : hash_as_routed(call, hash);
    }
    if (form != FINGERPRINT_PLAIN && caller.tracker.size + caller.user.size > 0) {
        /* The client's address is never hashed, because a retry may come from another address. */
        size_t size = prefix_size + 1 + caller.tracker.size + caller.user.size;
        hash = hash_key(slice_make(call->argv[argc].data, size), hash);
    } else if (argc < call->argc && database_must_mark(caller.database, call->argv[argc - 1])) {
        hash = hash_key(slice_make(call->argv[argc].data, prefix_size), hash);
    }
    return hash;
}

static uint64_t hash_request(const struct call *request, enum fingerprint_form form,
                             bool *out_has_script)
{
    uint64_t hash = hash_key(slice_from(request->command->name), /* seed= */ 0);
    *out_has_script = is_script(request);
    if (request->command->id != COMMAND_ID_exec) {
        return hash_call(request, form, hash);
    }
    struct call call;
    for (uint32_t at = 1; calls_next(request->argc, request->argv, &at, &call);) {
        if (call.command != NULL && call.command->id != COMMAND_ID_watch) {
            *out_has_script |= is_script(&call);
            hash = hash_call(&call, form, hash_key(call.argv[0], hash));
        }
    }
    return hash;
}

uint64_t fingerprint_of(const struct command *command, uint32_t argc, const struct slice *argv)
{
    const struct call request = { .command = command, .argc = argc, .argv = argv };
    bool has_script = false;
    uint64_t hash = hash_request(&request, FINGERPRINT_AS_ROUTED, &has_script);
    if (!has_script) {
        return hash | UINT64_C(1) << 63;
    }
    uint64_t fingerprint = (hash & UINT16_MAX) | UINT64_C(1) << 62;
    for (uint32_t form = FINGERPRINT_WITHOUT_CODE; form < FINGERPRINT_FORMS; form++) {
        fingerprint |= (hash_request(&request, form, &has_script) & UINT16_MAX) << 16 * form;
    }
    return fingerprint;
}
