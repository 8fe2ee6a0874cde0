/*
 * forecast.h — the size that a request's reply will have, estimated before the request runs.
 *
 * The estimate comes from the arguments and from this node's replica of the keys.  That replica may
 * be behind, so a forecast can be wrong in either direction.  It only decides how many requests are
 * under way at once, and never what a request does.
 *
 * Only long strings and large collections are looked up, and only in partitions that have some.
 * All other values have at most KV_INLINE_VALUE_MAX bytes, and count as nothing.  Where that is too
 * rough, forecast_small_values looks them up.
 *
 * Read next: network/server/conn_window.c.
 */
#pragma once

#include "partition/shard.h"
#include "services/table.h"

/* What a command's reply consists of. */
enum reply_shape {
    SHAPE_SHORT,   /* no stored data, or no more than its arguments take */
    SHAPE_STRINGS, /* the string of each key */
    SHAPE_SET,     /* the string of its key, if the option GET is given */
    SHAPE_WHOLE,   /* all of each key, whatever its type */
    SHAPE_NAMED,   /* an item for each argument after the key */
    SHAPE_ONE,     /* one item of its first key */
    SHAPE_COUNTED, /* as many items as the argument after the key says, or one */
    SHAPE_RANKS,   /* the items or bytes between two ranks */
    SHAPE_SOME,    /* a part of its keys that is only known when it runs */
    SHAPE_CALLS,   /* the replies of a transaction's calls, or of a wrapped pop */
};

/* An enum reply_shape for each command->id. */
extern const uint8_t forecast_shapes[COMMANDS_COUNT + SUBCOMMANDS_COUNT];

struct forecast {
    uint64_t bytes;
    bool is_guess; /* some part of the reply is of unknown size, and is not in `bytes` */
};

/* False if the reply is short whatever the keys hold. */
static inline bool forecast_is_needed(const struct command *command, uint32_t argc)
{
    uint8_t shape = forecast_shapes[command->id];
    return shape != SHAPE_SHORT && (shape != SHAPE_SET || argc > 3);
}

/* The arguments need not have been checked. */
struct forecast forecast_reply(const struct shard *shard, const struct command *command,
                               uint32_t argc, const struct slice *argv);

/* Returns the bytes that forecast_reply leaves out: each small value counts as a whole.  The call
 * is no transaction, and has the right number of arguments. */
uint64_t forecast_small_values(const struct shard *shard, const struct call *call);

/* Of all of the key's value, which lies in this partition. */
uint64_t forecast_value_bytes(const struct shard *shard, uint32_t partition, struct slice key);

/* False if a command whose keys lie in this partition surely has a forecast of 0 bytes. */
static inline bool forecast_may_be_long(const struct shard *shard, const struct command *command,
                                        uint32_t partition)
{
    const struct kv_stats *stats = kv_stats(shard->keyspace.partitions[partition]);
    return stats->long_strings > 0 ||
           (stats->large_collections > 0 && forecast_shapes[command->id] != SHAPE_STRINGS);
}
