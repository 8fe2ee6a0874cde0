/*
 * reply_size_forecast.c — see reply_size_forecast.h.
 */
#include "partition/reply_size_forecast.h"

#include "base/text.h"
#include "command/redeliver_command_parser.h"
#include "replication/consensus.h"
#include "storage/kv/kv_checksum.h"
#include "storage/kv/kv_cold_value_stub.h"
#include "storage/values/items_large_value.h"

/* The approximate number of bytes that the protocol adds around each item of a reply. */
enum { ITEM_FRAMING_BYTES = 8 };

/* The reply shape of each command.  Blocking pops are not listed, because a connection runs them
 * one at a time. */
/* clang-format off */
const uint8_t forecast_shapes[COMMANDS_COUNT + SUBCOMMANDS_COUNT] = {
    [COMMAND_ID_get] = SHAPE_STRINGS, [COMMAND_ID_getv] = SHAPE_STRINGS,
    [COMMAND_ID_mget] = SHAPE_STRINGS, [COMMAND_ID_getex] = SHAPE_STRINGS,
    [COMMAND_ID_getdel] = SHAPE_STRINGS, [COMMAND_ID_getset] = SHAPE_STRINGS,

    [COMMAND_ID_set] = SHAPE_SET,

    [COMMAND_ID_dump] = SHAPE_WHOLE, [COMMAND_ID_hgetall] = SHAPE_WHOLE,
    [COMMAND_ID_hvals] = SHAPE_WHOLE, [COMMAND_ID_smembers] = SHAPE_WHOLE,
    [COMMAND_ID_sunion] = SHAPE_WHOLE, [COMMAND_ID_zunion] = SHAPE_WHOLE,

    [COMMAND_ID_hget] = SHAPE_NAMED, [COMMAND_ID_hmget] = SHAPE_NAMED,

    [COMMAND_ID_lindex] = SHAPE_ONE, [COMMAND_ID_lmove] = SHAPE_ONE,
    [COMMAND_ID_rpoplpush] = SHAPE_ONE,

    [COMMAND_ID_lpop] = SHAPE_COUNTED, [COMMAND_ID_rpop] = SHAPE_COUNTED,
    [COMMAND_ID_spop] = SHAPE_COUNTED, [COMMAND_ID_srandmember] = SHAPE_COUNTED,
    [COMMAND_ID_hrandfield] = SHAPE_COUNTED, [COMMAND_ID_zpopmin] = SHAPE_COUNTED,
    [COMMAND_ID_zpopmax] = SHAPE_COUNTED, [COMMAND_ID_zrandmember] = SHAPE_COUNTED,

    [COMMAND_ID_getrange] = SHAPE_RANKS, [COMMAND_ID_substr] = SHAPE_RANKS,
    [COMMAND_ID_lrange] = SHAPE_RANKS, [COMMAND_ID_zrange] = SHAPE_RANKS,
    [COMMAND_ID_zrevrange] = SHAPE_RANKS,

    [COMMAND_ID_lcs] = SHAPE_SOME, [COMMAND_ID_keys] = SHAPE_SOME, [COMMAND_ID_sort] = SHAPE_SOME,
    [COMMAND_ID_sort_ro] = SHAPE_SOME, [COMMAND_ID_hkeys] = SHAPE_SOME,
    [COMMAND_ID_hgetex] = SHAPE_SOME, [COMMAND_ID_hgetdel] = SHAPE_SOME,
    [COMMAND_ID_hscan] = SHAPE_SOME, [COMMAND_ID_sinter] = SHAPE_SOME,
    [COMMAND_ID_sdiff] = SHAPE_SOME, [COMMAND_ID_sscan] = SHAPE_SOME,
    [COMMAND_ID_lmpop] = SHAPE_SOME, [COMMAND_ID_lpos] = SHAPE_SOME,
    [COMMAND_ID_zrangebyscore] = SHAPE_SOME, [COMMAND_ID_zrevrangebyscore] = SHAPE_SOME,
    [COMMAND_ID_zrangebylex] = SHAPE_SOME, [COMMAND_ID_zrevrangebylex] = SHAPE_SOME,
    [COMMAND_ID_zinter] = SHAPE_SOME, [COMMAND_ID_zdiff] = SHAPE_SOME,
    [COMMAND_ID_zscan] = SHAPE_SOME, [COMMAND_ID_zmpop] = SHAPE_SOME,
    [COMMAND_ID_geosearch] = SHAPE_SOME, [COMMAND_ID_georadius] = SHAPE_SOME,
    [COMMAND_ID_georadius_ro] = SHAPE_SOME, [COMMAND_ID_georadiusbymember] = SHAPE_SOME,
    [COMMAND_ID_georadiusbymember_ro] = SHAPE_SOME, [COMMAND_ID_xrange] = SHAPE_SOME,
    [COMMAND_ID_xrevrange] = SHAPE_SOME, [COMMAND_ID_xread] = SHAPE_SOME,
    [COMMAND_ID_xreadgroup] = SHAPE_SOME, [COMMAND_ID_xpending] = SHAPE_SOME,
    [COMMAND_ID_xclaim] = SHAPE_SOME, [COMMAND_ID_xautoclaim] = SHAPE_SOME,
    [COMMAND_ID_json_get] = SHAPE_SOME, [COMMAND_ID_json_mget] = SHAPE_SOME,
    [COMMAND_ID_json_resp] = SHAPE_SOME, [COMMAND_ID_json_objkeys] = SHAPE_SOME,
    [COMMAND_ID_json_arrpop] = SHAPE_SOME,
    [COMMAND_ID_ts_range] = SHAPE_SOME, [COMMAND_ID_ts_revrange] = SHAPE_SOME,
    [COMMAND_ID_ts_info] = SHAPE_SOME, [COMMAND_ID_ts__peek] = SHAPE_SOME,
    [COMMAND_ID_eval] = SHAPE_SOME, [COMMAND_ID_evalsha] = SHAPE_SOME,
    [COMMAND_ID_fcall] = SHAPE_SOME, [COMMAND_ID_eval_ro] = SHAPE_SOME,
    [COMMAND_ID_evalsha_ro] = SHAPE_SOME, [COMMAND_ID_fcall_ro] = SHAPE_SOME,
    [COMMAND_ID_bf_scandump] = SHAPE_SOME, [COMMAND_ID_cf_scandump] = SHAPE_SOME,
    [COMMAND_ID_topk_add] = SHAPE_SOME, [COMMAND_ID_topk_incrby] = SHAPE_SOME,
    [COMMAND_ID_topk_list] = SHAPE_SOME,

    [COMMAND_ID_exec] = SHAPE_CALLS, [COMMAND_ID_redeliver] = SHAPE_CALLS,
};
/* clang-format on */

/* The size of a large value: either a long string, whose items are its bytes, or a large
 * collection. */
struct extent {
    /* The number of a large collection's items or of a long string's bytes, or 0 if the value is
     * small or missing. */
    uint64_t items;
    /* The average size of an item. */
    uint64_t item_bytes;
};

static bool is_held(const struct shard *shard, uint32_t partition)
{
    return !consensus_replica(shard->consensus, partition)->is_vacant;
}

static struct extent extent_of_stub(const struct kv_entry *stub)
{
    struct kv_stub was = kv_stub_of(stub);
    uint64_t bytes = was.was_shared ? kv_entry_value_size(stub) : 0;
    return was.items > 0 ? (struct extent){ was.items, bytes / was.items + ITEM_FRAMING_BYTES }
                         : (struct extent){ bytes, 1 };
}

static struct extent extent_of(const struct kv *kv, struct slice key)
{
    const struct kv_entry *entry = kv_peek_head(kv, key, kv_hash(kv, key));
    if (entry != NULL && kv_entry_is_stub(entry)) {
        return extent_of_stub(entry);
    }
    /* The entry is checked for corruption first, because the pointers of a corrupt entry must not
     * be followed. */
    if (entry == NULL || (kv_entry_flags(entry) & KV_ENTRY_SHARED) == 0 ||
        kv_entry_flaw(entry) != 0) {
        return (struct extent){ 0 };
    }
    const struct items_large *large = kv_entry_large(entry);
    if (large == NULL) {
        return (struct extent){ kv_entry_value_size(entry), 1 };
    }
    uint64_t items = items_large_count(large);
    return (struct extent){ items,
                            items > 0 ? items_large_bytes(large) / items + ITEM_FRAMING_BYTES : 0 };
}

uint64_t forecast_value_bytes(const struct shard *shard, uint32_t partition, struct slice key)
{
    struct extent extent = extent_of(shard->keyspace.partitions[partition], key);
    return extent.items * extent.item_bytes;
}

/* Parses a rank, which counts from the end if it is negative.  Returns false if it is not an
 * integer.  The result may be out of range. */
static bool rank_read(struct slice word, uint64_t items, int64_t *out_rank)
{
    bool is_rank = text_to_i64(word, out_rank);
    *out_rank += is_rank && *out_rank < 0 ? (int64_t)items : 0;
    return is_rank;
}

/* Counts the items between the call's two ranks.  Returns false if the call has no ranks, as with
 * ZRANGE BYSCORE. */
static bool ranks_count(const struct call *call, uint64_t items, uint64_t *out_count)
{
    int64_t first = 0, last = 0;
    for (uint32_t at = 4; at < call->argc; at++) {
        if (slice_equal_nocase(call->argv[at], "byscore")) {
            return false;
        }
    }
    if (!rank_read(call->argv[2], items, &first) || !rank_read(call->argv[3], items, &last)) {
        return false;
    }
    first = first > 0 ? first : 0;
    last = last < (int64_t)items ? last : (int64_t)items - 1;
    *out_count = last >= first ? (uint64_t)(last - first) + 1 : 0;
    return true;
}

/* Returns how many items the call's count argument selects.  A negative count asks for exactly that
 * many items, with repetitions. */
static uint64_t counted(const struct call *call, uint64_t items)
{
    int64_t count = 1;
    if (call->argc > 2 && !text_to_i64(call->argv[2], &count)) {
        return 0;
    }
    if (count < 0) {
        return count > -RANDOM_ITEMS_MAX ? (uint64_t)-count : RANDOM_ITEMS_MAX;
    }
    return (uint64_t)count < items ? (uint64_t)count : items;
}

/* Computes how many of a key's items the reply will contain.  Returns false if that is not known in
 * advance. */
static bool items_in_reply(const struct call *call, uint64_t items, uint64_t *out_count)
{
    switch ((enum reply_shape)forecast_shapes[call->command->id]) {
    case SHAPE_STRINGS:
    case SHAPE_SET:
    case SHAPE_WHOLE:
        *out_count = items;
        return true;
    case SHAPE_NAMED:
        *out_count = call->argc - 2;
        return true;
    case SHAPE_ONE:
        *out_count = 1;
        return true;
    case SHAPE_COUNTED:
        *out_count = counted(call, items);
        return true;
    case SHAPE_RANKS:
        return ranks_count(call, items, out_count);
    case SHAPE_SHORT:
    case SHAPE_SOME:
    case SHAPE_CALLS:
        break;
    }
    return false;
}

static bool has_option_get(const struct call *call)
{
    for (uint32_t at = 3; at < call->argc; at++) {
        if (slice_equal_nocase(call->argv[at], "get")) {
            return true;
        }
    }
    return false;
}

static void add_call(const struct shard *shard, const struct call *call, struct forecast *sum)
{
    if (call->command == NULL || !command_arity_ok(call->command, call->argc)) {
        return;
    }
    struct call pop;
    if (UNLIKELY(call->command->keys == KEYS_WRAPPED)) {
        if (!wrapped_pop_read(call->command, call->argc, call->argv, &pop)) {
            return;
        }
        call = &pop;
    }
    uint8_t shape = forecast_shapes[call->command->id];
    if (shape == SHAPE_SHORT || (shape == SHAPE_SET && !has_option_get(call))) {
        return;
    }
    sum->is_guess |= (call->command->flags & COMMAND_KEYSPACE) != 0;
    for (struct key_walk walk = { 0 }; call_key_next(call, &walk);) {
        uint32_t partition = keyspace_partition(&shard->keyspace, call->argv[walk.at]);
        sum->is_guess |= !is_held(shard, partition);
        if (!forecast_may_be_long(shard, call->command, partition)) {
            continue;
        }
        struct extent extent =
            extent_of(shard->keyspace.partitions[partition], call->argv[walk.at]);
        uint64_t count = 0;
        sum->is_guess |= extent.items > 0 && !items_in_reply(call, extent.items, &count);
        sum->bytes += count * extent.item_bytes;
        if (shape == SHAPE_ONE) {
            return;
        }
    }
}

struct forecast forecast_reply(const struct shard *shard, const struct command *command,
                               uint32_t argc, const struct slice *argv)
{
    struct forecast sum = { 0 };
    struct call call = { .command = command, .argc = argc, .argv = argv };
    if (command->id != COMMAND_ID_exec) {
        add_call(shard, &call, &sum);
        return sum;
    }
    /* An EXEC without arguments has its commands still queued in the connection, so its reply size
     * is unknown. */
    sum.is_guess = argc == 1;
    for (uint32_t at = 1; calls_next(argc, argv, &at, &call);) {
        add_call(shard, &call, &sum);
    }
    return sum;
}

/* HMGET may name the same field repeatedly, so its reply can exceed the value.  The estimate
 * assumes up to this many distinct fields. */
enum { DISTINCT_FIELDS_MAX = 16 };

uint64_t forecast_small_values(const struct shard *shard, const struct call *call)
{
    uint64_t bytes = 0;
    for (struct key_walk walk = { 0 }; call_key_next(call, &walk);) {
        struct slice key = call->argv[walk.at];
        const struct kv *kv = shard->keyspace.partitions[keyspace_partition(&shard->keyspace, key)];
        const struct kv_entry *entry = kv_peek_head(kv, key, kv_hash(kv, key));
        bool is_small = entry != NULL &&
                        (kv_entry_is_stub(entry) ? !kv_stub_of(entry).was_shared
                                                 : (kv_entry_flags(entry) & KV_ENTRY_SHARED) == 0);
        bytes += is_small ? kv_entry_value_size(entry) + ITEM_FRAMING_BYTES : 0;
    }
    uint8_t shape = forecast_shapes[call->command->id];
    if (shape == SHAPE_NAMED && call->argc > DISTINCT_FIELDS_MAX) {
        return bytes * call->argc / DISTINCT_FIELDS_MAX;
    }
    return shape == SHAPE_COUNTED ? bytes * counted(call, /* items= */ 1) : bytes;
}
