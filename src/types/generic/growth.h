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

#include "types/generic/commands.h"
#include "types/set/commands.h"
#include "types/string/commands.h"
#include "types/zset/commands.h"

/* Less than this beyond the size of the request is not worth counting. */
enum { GROWTH_IGNORED_BYTES = 4 << 10 };

/* What writes do that are not applied yet, so that the stored keys do not show it. */
struct growth {
    uint64_t bytes;       /* the memory that they may need */
    uint64_t fresh_bytes; /* how much larger than it is stored any value may be after them */
    uint64_t moved_bytes; /* no string that they move is larger */
    bool has_moves;       /* a value may have left its key, or be under any other */

    /* Values that grow by their shape (type_ops.word_growth_of_value and .repetition): */
    uint64_t shaped_keys;  /* a bit, by hash, for each key that may get or lose one */
    uint64_t word_bytes;   /* what an argument of a write to such a key may need, or what a
                              document there may have gained */
    uint64_t filled_bytes; /* what such values may gain beyond fresh_bytes */
};

enum growth_kind {
    GROWTH_NONE,
    GROWTH_PADS,
    GROWTH_COPIES,
    GROWTH_UNPACKS,
    GROWTH_MOVES,
    GROWTH_BY_TYPE
};

static inline enum growth_kind growth_kind_of(const struct command *command)
{
    switch (command->opcode) {
    case OPCODE_append:
    case OPCODE_setrange:
    case OPCODE_setbit:
    case OPCODE_bitfield:
        return GROWTH_PADS;
    case OPCODE_copy:
    case OPCODE_bitop:
    case OPCODE_sort:
    case OPCODE_sdiffstore:
    case OPCODE_sinterstore:
    case OPCODE_sunionstore:
    case OPCODE_zdiffstore:
    case OPCODE_zinterstore:
    case OPCODE_zunionstore:
    case OPCODE_zrangestore:
    case OPCODE_georadius:
    case OPCODE_georadiusbymember:
    case OPCODE_geosearchstore:
        return GROWTH_COPIES;
    case OPCODE_restore:
        return GROWTH_UNPACKS;
    case OPCODE_rename:
    case OPCODE_renamenx:
    case OPCODE_move:
        return GROWTH_MOVES;
    default:
        return (command->flags & COMMAND_GROWS) != 0 ? GROWTH_BY_TYPE : GROWTH_NONE;
    }
}

/* Whether the command, or a call of the transaction, pads, copies or unpacks. */
bool growth_is_possible(const struct command *command, uint32_t argc, const struct slice *argv);

/* The growth of a command or transaction whose keys all lie in `kv`, when it is applied after the
 * writes that `earlier` describes. */
struct growth growth_of(const struct kv *kv, struct growth earlier, const struct command *command,
                        uint32_t argc, const struct slice *argv);

/* The shaped_keys and word_bytes of an overlay, before effects_finish. */
struct growth growth_of_shapes(const struct effects *effects);

/* What a payload of RESTORE unpacks to, or 0 if it is malformed.  One that unpacks to more than
 * ROOM_UNASKED_BYTES is not read to its end, and counts as the most that RESTORE accepts. */
uint64_t growth_of_payload(struct slice payload);

static inline void growth_add(struct growth *sum, struct growth more)
{
    sum->bytes += more.bytes;
    sum->fresh_bytes += more.fresh_bytes;
    sum->moved_bytes = more.moved_bytes > sum->moved_bytes ? more.moved_bytes : sum->moved_bytes;
    sum->has_moves |= more.has_moves;
    sum->shaped_keys |= more.shaped_keys;
    sum->word_bytes = more.word_bytes > sum->word_bytes ? more.word_bytes : sum->word_bytes;
    sum->filled_bytes += more.filled_bytes;
}
