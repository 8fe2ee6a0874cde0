/*
 * sizes.c — see sizes.h.
 */
#include "command/sizes.h"

#include "command/calls.h"
#include "command/command_table.h"

const char sizes_too_large[] =
    "ERR what this command needs in one place is more than 8 MiB: send it in smaller pieces "
    "(nothing was written)";

struct sizes {
    size_t sum, longest;
};

static struct sizes sizes_of(uint32_t argc, const struct slice *argv)
{
    struct sizes sizes = { 0 };
    for (uint32_t i = 1; i < argc; i++) {
        sizes.sum += argv[i].size;
        sizes.longest = argv[i].size > sizes.longest ? argv[i].size : sizes.longest;
    }
    return sizes;
}

static bool is_of(const struct command *command, const char *group)
{
    return strcmp(command_container(command)->group, group) == 0;
}

static bool is_oversized(const struct command *command, uint32_t argc, const struct slice *argv)
{
    /* The parts of one that is split are entries of their own. */
    size_t most = command->spread == SPREAD_SPLIT ? SPLIT_BYTES_MAX : COMMAND_BYTES_MAX;
    return command_encode_max(argc, argv) > most || sizes_of(argc, argv).longest > VALUE_BYTES_MAX;
}

static const char *call_trouble(const struct command *command, uint32_t argc,
                                const struct slice *argv, bool has_pieces)
{
    if (!is_oversized(command, argc, argv)) {
        return NULL;
    }
    if (command->id == COMMAND_ID_publish || command->id == COMMAND_ID_spublish) {
        return "ERR a message exceeds maximum allowed size (8 MiB): store it under a key, and "
               "publish the key's name (nothing was published)";
    }
    bool is_script = (command->flags & COMMAND_SCRIPT) != 0;
    /* An entry of a stream is one element.  Others tell their arguments to other nodes. */
    bool may_be = (command->flags & (COMMAND_READ | COMMAND_WRITE)) != 0 &&
                  (command->flags & (COMMAND_BLOCKING | COMMAND_PUBSUB | COMMAND_TRANSACTION |
                                     COMMAND_KEYSPACE)) == 0 &&
                  !is_of(command, "stream") && (is_script || !is_of(command, "scripting"));
    if (!may_be || !has_pieces) {
        return sizes_too_large;
    }
    bool takes_strings = is_of(command, "string") || command->id == COMMAND_ID_restore || is_script;
    return takes_strings || sizes_of(argc, argv).longest <= VALUE_BYTES_MAX
               ? NULL
               : "ERR an argument exceeds maximum allowed size (8 MiB): only a string may be "
                 "longer";
}

const char *sizes_trouble(const struct command *command, uint32_t argc, const struct slice *argv,
                          uint8_t cluster_version)
{
    bool has_pieces = feature_is_on(cluster_version, FEATURE_LARGE_REQUESTS);
    if (command->id != COMMAND_ID_exec) {
        return call_trouble(command, argc, argv, has_pieces);
    }
    const char *trouble =
        !has_pieces && sizes_of(argc, argv).sum + argc > VALUE_BYTES_MAX ? calls_too_large : NULL;
    struct call call;
    for (uint32_t at = 1; trouble == NULL && calls_next(argc, argv, &at, &call);) {
        if (call.command != NULL) {
            trouble = call_trouble(call.command, call.argc, call.argv, has_pieces);
        }
    }
    return trouble;
}

bool sizes_need_overlay(const struct command *command, uint32_t argc, const struct slice *argv,
                        uint8_t cluster_version)
{
    /* A transaction grows when it is prepared. */
    return feature_is_on(cluster_version, FEATURE_LARGE_REQUESTS) &&
           (command->id == COMMAND_ID_exec ? sizes_of(argc, argv).sum > SIZES_PLAIN_BYTES
                                           : is_oversized(command, argc, argv));
}
