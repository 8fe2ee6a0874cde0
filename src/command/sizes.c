/*
 * sizes.c — see sizes.h.
 */
#include "command/sizes.h"

#include "base/text.h"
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

/* ── transactions that multiply ──────────────────────────────────────────────────────────────── */

enum { PLAIN_COPIES_MAX = 4, PLAIN_PADDING_BYTES_MAX = 16 << 20 };

/* How long a string may be made by the offsets that a call names. */
static uint64_t padding_of(const struct call *call)
{
    uint32_t id = call->command->id;
    uint64_t most = 0;
    if (id != COMMAND_ID_setrange && id != COMMAND_ID_setbit && id != COMMAND_ID_bitfield) {
        return 0;
    }
    for (uint32_t at = 2; at < call->argc; at++) {
        bool is_offset = id != COMMAND_ID_bitfield
                             ? at == 2
                             : slice_equal_nocase(call->argv[at - 2], "set") ||
                                   slice_equal_nocase(call->argv[at - 2], "incrby");
        struct slice word = call->argv[at];
        size_t in_fields = word.size > 0 && word.data[0] == '#'; /* of up to 8 bytes */
        uint64_t offset = 0;
        if (is_offset && word.size > in_fields &&
            text_to_u64(slice_make(word.data + in_fields, word.size - in_fields), &offset)) {
            offset = offset < UINT32_MAX ? offset : UINT32_MAX;
            offset = id == COMMAND_ID_setrange ? offset : in_fields ? offset * 8 : offset / 8;
            most = offset > most ? offset : most;
        }
    }
    return most;
}

/* Its result is as large as other keys are, or as a payload unpacks to. */
static bool copies(const struct call *call)
{
    switch (call->command->id) {
    case COMMAND_ID_copy:
    case COMMAND_ID_restore:
    case COMMAND_ID_bitop:
    case COMMAND_ID_sort:
    case COMMAND_ID_sdiffstore:
    case COMMAND_ID_sinterstore:
    case COMMAND_ID_sunionstore:
    case COMMAND_ID_zdiffstore:
    case COMMAND_ID_zinterstore:
    case COMMAND_ID_zunionstore:
    case COMMAND_ID_zrangestore:
    case COMMAND_ID_georadius:
    case COMMAND_ID_georadiusbymember:
    case COMMAND_ID_geosearchstore:
        return true;
    default:
        return false;
    }
}

static bool moves(const struct call *call)
{
    uint32_t id = call->command->id;
    return id == COMMAND_ID_rename || id == COMMAND_ID_renamenx || id == COMMAND_ID_move;
}

/* Many bits of one bitmap are common, so a row of calls on one key counts once. */
bool sizes_may_multiply(uint32_t argc, const struct slice *argv, uint8_t cluster_version)
{
    uint64_t padding = 0;
    uint64_t of_key = 0;
    uint32_t copied = 0;
    struct slice key = { 0 };
    struct call call;
    for (uint32_t at = 1; calls_next(argc, argv, &at, &call);) {
        if (call.command != NULL && moves(&call)) { /* its old name is free for another value */
            key = (struct slice){ 0 };
            of_key = 0;
        }
        if (call.command == NULL || (call.command->flags & COMMAND_DENYOOM) == 0) {
            continue;
        }
        uint64_t bytes = padding_of(&call);
        copied += copies(&call);
        if (bytes > 0 && !slice_equal(key, call.argv[1])) {
            key = call.argv[1];
            of_key = 0;
        }
        if (bytes > of_key) {
            padding += bytes - of_key;
            of_key = bytes;
        }
    }
    bool pads_several = padding > of_key && padding > PLAIN_PADDING_BYTES_MAX;
    return (pads_several || copied > PLAIN_COPIES_MAX) &&
           feature_is_on(cluster_version, FEATURE_LARGE_REQUESTS);
}
