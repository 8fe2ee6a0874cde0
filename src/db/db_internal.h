/*
 * db_internal.h — what db.c, db_items.c and watch.c owe each other.
 */
#pragma once

#include "base/assert.h"
#include "db/db.h"
#include "db/effect.h"

struct db_place {
    struct kv *kv;
    uint64_t hash;
    uint32_t partition;
};

/* Batches hash the first key ahead of time to prefetch it; that work is not done twice. */
static inline bool db_is_first_key(const struct command_ctx *ctx, struct slice key)
{
    return ctx->has_first_key_hash && key.data == ctx->argv[ctx->command->first_key].data &&
           key.size == ctx->argv[ctx->command->first_key].size;
}

static inline struct db_place db_place_of(const struct command_ctx *ctx, struct slice key)
{
    if (db_is_first_key(ctx, key)) {
        return (struct db_place){
            .kv = ctx->keyspace->partitions[ctx->first_key_partition],
            .hash = ctx->first_key_hash,
            .partition = ctx->first_key_partition,
        };
    }
    uint32_t partition = keyspace_partition(ctx->keyspace, key);
    /* Elsewhere replicas differ: partitions are applied each at its own pace. */
    ASSERT(ctx->version == 0 || partition == ctx->partition);
    struct kv *kv = ctx->keyspace->partitions[partition];
    return (struct db_place){ .kv = kv, .hash = kv_hash(kv, key), .partition = partition };
}

static inline struct effects_key db_key(struct slice key, struct db_place place)
{
    return (struct effects_key){ key, place.hash, place.partition };
}

const struct kv_entry *db_find(const struct command_ctx *ctx, struct slice key,
                               const struct db_place *place);
/* What changes keys is a write, and runs from the log or for it: else this replica alone would
 * have it. */
bool db_may_write(const struct command_ctx *ctx);
