/*
 * growth.h — how much memory a write may need beyond its own size, estimated before it is logged.
 *
 * Most writes store what they bring.  A few pad a string up to an offset, copy other keys, or
 * unpack a payload.  An entry of the log cannot be refused, so the leader estimates these first.
 * The estimate errs on the high side: it only decides whether the write is logged as it is, or runs
 * over an overlay, where its need is known exactly.
 *
 * Read next: partition/memory/promises.h.
 */
#pragma once

#include "services/table.h"

/* Less than this beyond the size of the request is not worth counting. */
enum { GROWTH_IGNORED_BYTES = 4 << 10 };

/* What writes do that are not applied yet, so that the stored keys do not show it. */
struct growth {
    uint64_t bytes;       /* the memory that they may need */
    uint64_t fresh_bytes; /* how much larger than it is stored any value may be after them */
    uint64_t moved_bytes; /* no string that they move is larger */
    bool has_moves;       /* a value may have left its key, or be under any other */
};

enum growth_kind { GROWTH_NONE, GROWTH_PADS, GROWTH_COPIES, GROWTH_UNPACKS, GROWTH_MOVES };

static inline enum growth_kind growth_kind_of(const struct command *command)
{
    switch (command->id) {
    case COMMAND_ID_append:
    case COMMAND_ID_setrange:
    case COMMAND_ID_setbit:
    case COMMAND_ID_bitfield:
        return GROWTH_PADS;
    case COMMAND_ID_copy:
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
        return GROWTH_COPIES;
    case COMMAND_ID_restore:
        return GROWTH_UNPACKS;
    case COMMAND_ID_rename:
    case COMMAND_ID_renamenx:
    case COMMAND_ID_move:
        return GROWTH_MOVES;
    default:
        return GROWTH_NONE;
    }
}

/* Whether the command, or a call of the transaction, pads, copies or unpacks. */
bool growth_is_possible(const struct command *command, uint32_t argc, const struct slice *argv);

/* The growth of a command or transaction whose keys all lie in `kv`, when it is applied after the
 * writes that `earlier` describes. */
struct growth growth_of(const struct kv *kv, struct growth earlier, const struct command *command,
                        uint32_t argc, const struct slice *argv);

/* What a payload of RESTORE unpacks to, or 0 if it is malformed.  One that unpacks to more than
 * ROOM_UNASKED_BYTES is not read to its end, and counts as the most that RESTORE accepts. */
uint64_t growth_of_payload(struct slice payload);

static inline void growth_add(struct growth *sum, struct growth more)
{
    sum->bytes += more.bytes;
    sum->fresh_bytes += more.fresh_bytes;
    sum->moved_bytes = more.moved_bytes > sum->moved_bytes ? more.moved_bytes : sum->moved_bytes;
    sum->has_moves |= more.has_moves;
}
