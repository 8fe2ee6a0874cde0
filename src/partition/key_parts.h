/*
 * key_parts.h — the arguments of a command, put together by partition.
 */
#pragma once

#include "command/command.h"

/* No part has more than COMMAND_BYTES_MAX: what is more is cut into adjacent chunks. */
struct key_parts {
    uint32_t count;
    bool has_chunks;      /* several parts are of one partition */
    uint32_t *partitions; /* of each part */
    uint32_t *ends;       /* where each part's arguments end in argv */
    struct slice *argv;   /* key groups only, without the command's name */
    uint32_t *order;      /* place in the command of the i-th key of argv: 0, 1, 2 ... */
    struct slice *call;   /* room for one part with the command's name */
    uint32_t keys, capacity;
};

/* Sorts the key groups of a command (its first key is argv[1]) by partition, in linear time.  Valid
 * until the next call. */
const struct key_parts *key_parts_split(struct key_parts *parts, const struct keyspace *keyspace,
                                        const struct command *command, uint32_t argc,
                                        const struct slice *argv);
void key_parts_free(struct key_parts *parts);
