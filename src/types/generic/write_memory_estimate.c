/*
 * write_memory_estimate.c — see write_memory_estimate.h.
 */
#include "types/generic/write_memory_estimate.h"

#include <stdckdint.h>

#include "base/compare.h"
#include "base/murmur.h"
#include "base/text.h"
#include "command/multi_exec_encoding.h"
#include "command/store_option_key_lookup.h"
#include "db/overlay/overlay.h"
#include "db/request_memory_limit.h"
#include "rdb/rdb_dump_payload.h"
#include "storage/kv/kv_checksum.h"
#include "storage/kv/kv_shared_long_string.h"
#include "storage/values/sparse_array.h"
#include "types/generic/commands.h"
#include "types/generic/value_dispatch.h"
#include "types/string/commands.h"

/* The factor by which a computed result may exceed its sources.  It needs scratch space, and a
 * sorted set is larger than a set. */
enum { COMPUTED_TIMES = 3 };

/* A transaction's estimate stops once it reaches this many bytes, so that its sums cannot
 * overflow. */
static const uint64_t BEYOND_ANY_ROOM = UINT64_C(1) << 48;

/* Returns the key's stored entry, or NULL.  A corrupt entry counts as missing, because its pointers
 * must not be followed. */
static const struct kv_entry *stored(const struct kv *kv, struct slice key)
{
    const struct kv_entry *entry = kv_peek(kv, key, kv_hash(kv, key));
    return entry != NULL && kv_entry_flaw(entry) == 0 ? entry : NULL;
}

static uint64_t stored_bytes(const struct kv *kv, struct slice key)
{
    const struct kv_entry *entry = kv_peek_head(kv, key, kv_hash(kv, key));
    return entry != NULL && kv_entry_flaw(entry) == 0 ? kv_entry_data_bytes(entry) : 0;
}

static uint64_t own_bytes(const struct call *call)
{
    uint64_t bytes = 0;
    for (uint32_t at = 1; at < call->argc; at++) {
        bytes += call->argv[at].size;
    }
    return bytes;
}

/* ── shapes ──────────────────────────────────────────────────────────────────────────────────── */

/* Returns the key's bit in the 64-bit filter growth.shaped_keys, which marks keys whose growth
 * depends on their value.  The bit is the same in all databases, so that it still applies after a
 * MOVE. */
static uint64_t key_bit(struct slice key)
{
    return UINT64_C(1) << murmur_hash(database_bare(key), 0) % 64;
}

static uint64_t word_bytes_at(const struct growth *earlier, struct slice key)
{
    bool is_shaped = earlier->shaped_keys != 0 && (earlier->shaped_keys & key_bit(key)) != 0;
    return is_shaped ? earlier->word_bytes : 0;
}

static const struct kv_entry *if_of_type(const struct kv_entry *entry, enum kv_type type)
{
    return entry != NULL && kv_entry_type(entry) == type ? entry : NULL;
}

static uint64_t word_bytes_of(const struct kv_entry *replaced, const struct kv_entry *value)
{
    const struct type_ops *ops = value != NULL ? type_ops_of(kv_entry_type(value)) : NULL;
    return ops != NULL && ops->word_growth_of_value != NULL
               ? ops->word_growth_of_value(if_of_type(replaced, kv_entry_type(value)), value)
               : 0;
}

static void note_shape(struct growth *growth, struct slice key, uint64_t word_bytes)
{
    if (word_bytes > 0) {
        growth->shaped_keys |= key_bit(key);
        growth->word_bytes = max_u64(growth->word_bytes, word_bytes);
    }
}

/* Records that RESTORE may create a value whose growth depends on its own parameters, such as a
 * Bloom filter.  The payload's parameters are not parsed, so the worst case is assumed. */
static void note_unpacked_shape(struct growth *growth, const struct call *call)
{
    struct rdb_reader reader = { .rest = call->argv[3], .bytes_left = ROOM_UNASKED_BYTES };
    struct rdb_form form;
    if (rdb_take_form(&reader, &form) == RDB_OK &&
        type_ops_of(form.type)->word_growth_of_value != NULL) {
        note_shape(growth, call->argv[1], ROOM_UNASKED_BYTES);
    }
}

static void note_moved_shape(struct growth *growth, const struct kv *kv,
                             const struct growth *earlier, const struct call *call)
{
    uint64_t bytes = max_u64(word_bytes_at(earlier, call->argv[1]),
                             word_bytes_of(NULL, stored(kv, call->argv[1])));
    for (struct key_walk walk = { 0 }; bytes > 0 && call_key_next(call, &walk);) {
        note_shape(growth, call->argv[walk.at], bytes);
    }
}

struct growth growth_of_shapes(const struct effects *effects)
{
    const struct overlay *overlay = effects->overlay;
    struct growth growth = { 0 };
    /* A value whose growth depends on its own parameters is always a large one.  So it was either
     * moved, or has memory in the heap of the uncommitted writes (overlay). */
    if (overlay == NULL || (!effects->has_moves && overlay_held_bytes(overlay) == overlay->bytes)) {
        return growth;
    }
    for (uint32_t i = 0; i < overlay->count; i++) {
        const struct write_entry *write_entry = &overlay->write_set[i];
        const struct kv *kv = overlay->layers[write_entry->partition].kv;
        const struct kv_entry *value =
            kv != NULL ? kv_peek(kv, write_entry->key, write_entry->hash) : NULL;
        note_shape(
            &growth, write_entry->key,
            word_bytes_of(write_entry->origin == write_entry->stored ? write_entry->stored : NULL,
                          value));
    }
    return growth;
}

/* ── padding ─────────────────────────────────────────────────────────────────────────────────── */

/* Returns the highest byte offset at which the SETRANGE, SETBIT or BITFIELD call writes. */
static uint64_t offset_of(const struct call *call)
{
    uint32_t opcode = call->command->opcode;
    uint64_t most = 0;
    for (uint32_t at = 2; at < call->argc; at++) {
        bool is_offset = opcode != OPCODE_bitfield
                             ? at == 2
                             : slice_equal_nocase(call->argv[at - 2], "set") ||
                                   slice_equal_nocase(call->argv[at - 2], "incrby");
        struct slice word = call->argv[at];
        /* A BITFIELD offset that begins with '#' counts fields, each of which has up to 8 bytes. */
        size_t in_fields = word.size > 0 && word.data[0] == '#';
        uint64_t offset = 0;
        if (is_offset && word.size > in_fields &&
            text_to_u64(slice_make(word.data + in_fields, word.size - in_fields), &offset)) {
            offset = offset < UINT32_MAX ? offset : UINT32_MAX;
            offset = opcode == OPCODE_setrange ? offset : in_fields ? offset * 8 : offset / 8;
            most = offset > most ? offset : most;
        }
    }
    return most;
}

/* Estimates the growth of a write that extends a string.  The string needs a new block beside the
 * old one if it outgrows that block or shares it. */
static struct growth of_padding(const struct kv *kv, struct growth earlier, const struct call *call)
{
    const struct kv_entry *entry = stored(kv, call->argv[1]);
    const struct kv_block *block = entry != NULL ? kv_entry_block(entry) : NULL;
    uint64_t size = block != NULL ? block->size : 0;
    bool is_append = call->command->opcode == OPCODE_append;
    if (earlier.has_moves) {
        /* After pending moves, the key may hold its own string, a moved string, or none. */
        uint64_t all = kv_stats(kv)->data_bytes + earlier.fresh_bytes;
        uint64_t moved = earlier.moved_bytes < all ? earlier.moved_bytes : all;
        uint64_t offset = is_append ? 0 : offset_of(call);
        return (struct growth){ .bytes = max_u64(max_u64(size, moved), offset),
                                .fresh_bytes = offset };
    }
    uint64_t offset = is_append ? size : offset_of(call);
    uint64_t end = offset + call->argv[call->argc - 1].size;
    uint64_t padding = offset > size ? offset - size : 0;
    bool is_in_place = block != NULL && block->shared.refs == 1 && kv_entry_has_room(entry, end);
    return (struct growth){ .bytes = is_in_place ? padding : size + padding,
                            .fresh_bytes = padding };
}

/* ── copies and payloads ─────────────────────────────────────────────────────────────────────── */

/* Returns true if the call is a SORT with STORE whose patterns read keys that it does not name. */
static bool stores_fetched(const struct call *call)
{
    /* SORT has a second key only if it has a STORE option. */
    uint32_t keys = 0;
    for (struct key_walk walk = { 0 }; call_key_next(call, &walk);) {
        keys += 1;
    }
    return keys > 1 && sort_reach(call->command, call->argc, call->argv) != SORT_NAMED_KEYS;
}

/* Estimates the growth of a command that copies or combines other keys.  A copy adds no element
 * that its sources lack, so copies of copies do not compound. */
static struct growth of_copying(const struct kv *kv, struct growth earlier, const struct call *call)
{
    uint64_t sources = earlier.has_moves ? kv_stats(kv)->data_bytes : 0;
    for (struct key_walk walk = { 0 }; !earlier.has_moves && call_key_next(call, &walk);) {
        sources += stored_bytes(kv, call->argv[walk.at]);
    }
    /* SORT stores one value for each element and each GET option. */
    uint64_t repeats = 1;
    for (uint32_t at = 2; call->command->opcode == OPCODE_sort && at < call->argc; at++) {
        repeats += slice_equal_nocase(call->argv[at], "get");
    }
    uint64_t result = sources + earlier.fresh_bytes;
    uint64_t repeated = 0;
    if (ckd_mul(&repeated, result, repeats - 1) || repeated > REPLY_VALUES_BYTES_MAX ||
        (repeats > 1 && stores_fetched(call))) {
        /* SORT refuses to produce a larger result than this. */
        repeated = REPLY_VALUES_BYTES_MAX;
    }
    uint64_t times = call->command->opcode == OPCODE_copy ? 1 : COMPUTED_TIMES;
    return (struct growth){ .bytes = times * (result + repeated),
                            .fresh_bytes = sources + repeated };
}

/* Estimates the effect of RENAME or MOVE.  The moved value may itself come from an earlier move, or
 * from a write that is not applied yet. */
static struct growth of_moving(const struct kv *kv, struct growth earlier, const struct call *call)
{
    uint64_t bytes = stored_bytes(kv, call->argv[1]) + earlier.fresh_bytes;
    return (struct growth){ .has_moves = true, .moved_bytes = max_u64(bytes, earlier.moved_bytes) };
}

uint64_t growth_of_payload(struct slice payload)
{
    if (payload.size < RDB_FOOTER_BYTES) {
        return 0;
    }
    struct rdb_reader reader = { .rest = rdb_payload_value(payload),
                                 .bytes_left = ROOM_UNASKED_BYTES };
    uint64_t text_bytes = 0;
    enum rdb_result result = rdb_check(&reader, &text_bytes);
    if (result == RDB_TOO_LARGE) {
        return max_u64(RESTORE_BYTES_MAX, (uint64_t)RESTORE_GROWTH_MAX * payload.size);
    }
    return result == RDB_OK ? ROOM_UNASKED_BYTES - reader.bytes_left + text_bytes : 0;
}

/* ── requests ────────────────────────────────────────────────────────────────────────────────── */

static struct growth of_type(const struct kv *kv, struct growth earlier, const struct call *call)
{
    enum kv_type type = type_of_opcode(call->command->opcode);
    const struct kv_entry *entry = if_of_type(stored(kv, call->argv[1]), type);
    const struct type_ops *ops = type_ops_of(type);
    uint64_t gained = ops->repetition != NULL ? word_bytes_at(&earlier, call->argv[1]) : 0;
    uint64_t bytes = ops->growth(entry, call, earlier.fresh_bytes + earlier.moved_bytes + gained);
    struct growth growth = { .bytes = bytes, .filled_bytes = bytes };
    if (bytes > 0 && ops->repetition != NULL && ops->repetition(call) == REPEATS_AND_COMPOUNDS) {
        for (struct key_walk walk = { 0 }; call_key_next(call, &walk);) {
            struct slice key = call->argv[walk.at];
            note_shape(&growth, key, word_bytes_at(&earlier, key) + bytes);
        }
    }
    if (ops->word_growth_of_call != NULL) {
        /* A pending write may replace the stored value with one that needs more memory for each
         * argument.  A merge of sketches may even fill all of that value, whatever its size. */
        uint64_t word_bytes = word_bytes_at(&earlier, call->argv[1]);
        bool may_fill = word_bytes > 0 && (call->command->flags & COMMAND_MOVABLE_KEYS) != 0;
        growth.bytes = max_u64(bytes, may_fill ? sparse_array_memory_max(SKETCH_BYTES_MAX)
                                               : max_u64(call->argc - 2, 1) * word_bytes);
        growth.filled_bytes = growth.bytes;
        note_shape(&growth, call->argv[1], ops->word_growth_of_call(entry, call));
    }
    return growth;
}

static struct growth of_call(const struct kv *kv, struct growth earlier, const struct call *call)
{
    struct growth growth = { 0 };
    switch (growth_kind_of(call->command)) {
    case GROWTH_NONE:
        break;
    case GROWTH_PADS:
        growth = of_padding(kv, earlier, call);
        break;
    case GROWTH_COPIES:
        growth = of_copying(kv, earlier, call);
        if (call->command->opcode == OPCODE_copy) {
            growth.bytes += earlier.filled_bytes;
            note_moved_shape(&growth, kv, &earlier, call);
        }
        break;
    case GROWTH_UNPACKS:
        growth.bytes = growth.fresh_bytes = growth_of_payload(call->argv[3]);
        note_unpacked_shape(&growth, call);
        break;
    case GROWTH_BY_TYPE:
        growth = of_type(kv, earlier, call);
        break;
    case GROWTH_MOVES:
        growth = of_moving(kv, earlier, call);
        note_moved_shape(&growth, kv, &earlier, call);
        break;
    }
    growth.fresh_bytes += own_bytes(call);
    return growth;
}

/* Returns true if the call's arguments are valid for its command.  An invalid call only produces an
 * error, so it needs no memory. */
static bool may_run(const struct call *call)
{
    return call->command != NULL &&
           command_check(call->command, call->argc, call->argv) == COMMAND_FITS;
}

struct growth growth_of(const struct kv *kv, struct growth earlier, const struct command *command,
                        uint32_t argc, const struct slice *argv)
{
    struct call call = { .command = command, .argc = argc, .argv = argv };
    if (command->keys != KEYS_CALLS) {
        return of_call(kv, earlier, &call);
    }
    struct growth sum = { 0 };
    for (uint32_t at = 1;
         calls_read(command->table, argc, argv, &at, &call) && sum.bytes < BEYOND_ANY_ROOM;) {
        if (may_run(&call)) {
            struct growth growth = of_call(kv, earlier, &call);
            growth_add(&earlier, growth);
            growth_add(&sum, growth);
        }
    }
    return sum;
}

static bool grows(const struct call *call)
{
    enum growth_kind kind = call->command != NULL ? growth_kind_of(call->command) : GROWTH_NONE;
    if (kind != GROWTH_BY_TYPE) {
        return kind != GROWTH_NONE && kind != GROWTH_MOVES;
    }
    const struct type_ops *ops = type_ops_of(type_of_opcode(call->command->opcode));
    return ops->repetition == NULL || ops->repetition(call) != REPEATS_NOTHING;
}

bool growth_is_possible(const struct command *command, uint32_t argc, const struct slice *argv)
{
    struct call call = { .command = command, .argc = argc, .argv = argv };
    bool is_possible = grows(&call);
    for (uint32_t at = 1; command->keys == KEYS_CALLS && !is_possible &&
                          calls_read(command->table, argc, argv, &at, &call);) {
        is_possible = grows(&call);
    }
    return is_possible;
}
