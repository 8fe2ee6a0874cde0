/*
 * memory_corruption.c — see memory_corruption.h.
 */
#include "partition/memory_corruption.h"

#include "base/mem.h"
#include "base/text.h"
#include "command/multi_exec_encoding.h"
#include "db/request_memory_limit.h"
#include "io/log.h"
#include "partition/shard.h"
#include "replication/consensus.h"
#include "services/table.h"
#include "storage/kv/keyspace.h"
#include "storage/kv/kv_checksum.h"
#include "storage/snapshot/cold_value_reads.h"

typedef bool choice_fn(const struct kv_entry *entry);

static bool is_broken(const struct kv_entry *entry)
{
    return entry != NULL && kv_entry_flaw(entry) != 0;
}

static bool has_more_seals(const struct kv_entry *entry)
{
    return entry != NULL && (kv_entry_flags(entry) & KV_ENTRY_SHARED) != 0;
}

static bool is_any(const struct kv_entry *entry)
{
    (void)entry;
    return true;
}

/* Marks the key as corrupt if `is_chosen` selects its entry.  Returns false if it does not. */
static bool spoil_key(const struct command_ctx *ctx, struct slice key, choice_fn *is_chosen)
{
    struct kv *kv = ctx->keyspace->partitions[keyspace_partition(ctx->keyspace, key)];
    uint64_t hash = kv_hash(kv, key);
    const struct kv_entry *entry = kv_peek_head(kv, key, hash);
    if (!is_chosen(entry)) {
        return false;
    }
    if (entry == NULL) {
        /* The key's absence may be wrong too, so a placeholder is inserted and marked as
         * corrupt. */
        kv_put(kv, key, hash, slice_from(""), KV_NO_EXPIRY, ctx->version);
    }
    kv_spoil(kv, hash);
    return true;
}

/* Marks those of the command's keys as corrupt that `is_chosen` selects.  Returns false if it
 * selects none. */
static bool spoil(const struct command_ctx *ctx, choice_fn *is_chosen)
{
    bool has_any = false;
    for (struct key_walk walk = { 0 };
         command_key_next(ctx->command, ctx->argc, ctx->argv, &walk);) {
        has_any |= spoil_key(ctx, ctx->argv[walk.at], is_chosen);
    }
    return has_any;
}

/* Marks the destination key of `MOVE key db` or `COPY from to DB db` as corrupt.  That key is in
 * another database, so it is not among the command's arguments. */
static void spoil_destination(const struct command_ctx *ctx, const struct call *call)
{
    bool is_move = call->command != NULL && call->command->id == COMMAND_ID_move;
    bool is_copy = call->command != NULL && call->command->id == COMMAND_ID_copy;
    for (uint32_t i = is_move ? 2 : 3; (is_move || is_copy) && i < call->argc; i++) {
        int64_t database = 0;
        if (text_to_i64(call->argv[i], &database) && database >= 0 && database < DATABASES_MAX) {
            struct slice bare = database_bare(call->argv[is_move ? 1 : 2]);
            char *room = mem_alloc(bare.size + DATABASE_PREFIX_BYTES_MAX);
            (void)spoil_key(ctx, database_key(room, (uint32_t)database, bare), is_any);
            mem_free(room);
        }
    }
}

static void spoil_destinations(const struct command_ctx *ctx)
{
    struct call call = { .command = ctx->command, .argc = ctx->argc, .argv = ctx->argv };
    spoil_destination(ctx, &call);
    for (uint32_t at = 1;
         ctx->command->id == COMMAND_ID_exec && calls_next(ctx->argc, ctx->argv, &at, &call);) {
        spoil_destination(ctx, &call);
    }
}

const char spoiled_try_again[] = "TRYAGAIN a key is damaged in the memory of this node; other "
                                 "replicas mend it, or a restart does. Nothing was done";

const char *spoiled_error(const struct keyspace *keyspace)
{
    if (keyspace->cold_reads != NULL && keyspace->cold_reads->refused_at == seals_broken) {
        return room_refusal(keyspace);
    }
    return kv_unread_at == seals_broken
               ? "TRYAGAIN a value cannot be read from the disk of this node; other replicas mend "
                 "it, or a restart does. Nothing was done"
               : spoiled_try_again;
}

void spoiled_command(const struct command_ctx *ctx)
{
    const char *error = spoiled_error(ctx->keyspace);
    reply_retract(ctx->reply);
    if (ctx->version != 0) {
        (void)spoil(ctx, is_any);
        spoil_destinations(ctx);
        reply_error(ctx->reply, "UNKNOWN the write is in the log, but its result is not known: a "
                                "key is damaged in the memory of this node");
        return;
    }
    if (spoil(ctx, is_broken)) {
        error = spoiled_try_again;
    } else if (error == spoiled_try_again) {
        (void)spoil(ctx, has_more_seals);
    }
    reply_error(ctx->reply, error);
}

void spoiled_partition(struct shard *shard, uint32_t partition, uint64_t index)
{
    struct group *group = &shard->groups[partition];
    group->is_damaged = group->is_spoiled = true;
    group->missed_index = index;
    shard->damaged_count++;
    log_event(shard->consensus->log, LOG_ERROR, "partition_spoiled",
              LOG_U64("partition", partition), LOG_U64("index", index));
}
