/*
 * request_memory_limit.c — see request_memory_limit.h.
 */
#include "db/request_memory_limit.h"

#include "db/db.h"
#include "db/effect.h"
#include "storage/snapshot/cold_value_reads.h"
#include "storage/values/items.h"

#define LACKING "OOM the node has no room for what this request needs; nothing was written"

const char room_lacking[] = LACKING;
static const char margin_lacking[] =
    LACKING ". If the machine has memory to spare, raise request-margin or maxmemory";

const char *room_refusal(const struct keyspace *keyspace)
{
    return keyspace->room.excess_bytes_max != 0 ? margin_lacking : room_lacking;
}

bool room_is_refusal(const char *error)
{
    return error == room_lacking || error == margin_lacking;
}

struct room room_measure(const struct keyspace *keyspace, uint32_t partition)
{
    if (keyspace->room.measure == NULL) {
        return (struct room){ ROOM_UNLIMITED, ROOM_UNLIMITED, ROOM_UNLIMITED };
    }
    return keyspace->room.measure(keyspace->room.context, partition);
}

uint64_t room_addresses(const struct keyspace *keyspace)
{
    return keyspace->room.measure == NULL ? ROOM_UNLIMITED : keyspace->room.measure_addresses();
}

bool room_has(const struct keyspace *keyspace, uint64_t bytes, uint64_t *assured)
{
    if (LIKELY(bytes <= ROOM_UNASKED_BYTES) || (assured != NULL && bytes <= *assured)) {
        return true;
    }
    uint64_t free_bytes = room_measure(keyspace, ROOM_NO_PARTITION).memory_bytes;
    if (bytes <= free_bytes && assured != NULL) {
        *assured = bytes + (free_bytes - bytes) / ROOM_ASSURED_SHARE;
    }
    return bytes <= free_bytes;
}

/* Returns the number of bytes by which the values in memory exceed their limit.  A negative result
 * gives the bytes that are still free. */
static int64_t excess_of(const struct cold_reads *reads)
{
    return reads->excess_bytes + (int64_t)reads->spot_bytes;
}

bool room_exceeds_tier(const struct keyspace *keyspace, uint64_t bytes)
{
    uint64_t margin = keyspace->room.excess_bytes_max;
    if (LIKELY(margin == 0) || keyspace->cold_reads == NULL) {
        return false;
    }
    int64_t excess = excess_of(keyspace->cold_reads);
    return bytes > margin + (excess < 0 ? (uint64_t)-excess : 0);
}

bool room_for_load(const struct keyspace *keyspace, uint64_t bytes, uint64_t *loaded_bytes)
{
    struct cold_reads *reads = keyspace->cold_reads;
    if (reads != NULL) {
        int64_t excess = excess_of(reads);
        if (*loaded_bytes > ROOM_UNASKED_BYTES && excess > 0 &&
            room_exceeds_tier(keyspace, (uint64_t)excess)) {
            return false;
        }
        reads->spot_bytes += bytes;
    }
    *loaded_bytes += bytes;
    return true;
}

bool room_for_result(const struct command_ctx *ctx, uint64_t bytes)
{
    return ctx->effects == NULL || effects_have_room(ctx->effects, bytes);
}

bool room_for_item(const struct command_ctx *ctx, const struct items *items)
{
    return room_for_result(ctx, items->heap->nodes_bytes);
}

bool room_for_filling(const struct command_ctx *ctx, uint64_t bytes)
{
    if (ctx->effects == NULL || bytes <= ROOM_UNASKED_BYTES) {
        return true;
    }
    struct room room = room_measure(ctx->keyspace, ROOM_NO_PARTITION);
    return bytes <= room.data_bytes && bytes <= room.memory_bytes;
}

bool room_is_owed(const struct command_ctx *ctx, struct slice key)
{
    const struct kv *kv = ctx->keyspace->partitions[keyspace_partition(ctx->keyspace, key)];
    return ctx->keeps_expired || kv_import_record(kv).room_until_ms > ctx->now_ms;
}
