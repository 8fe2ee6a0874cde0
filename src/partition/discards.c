/*
 * discards.c — contents of partitions that nobody needs any more are freed bit by bit.
 */
#include "partition/shard.h"

#include "base/mem.h"

void shard_discard(struct shard *shard, struct kv *kv)
{
    if (shard->discarded_count == shard->discarded_capacity) {
        shard->discarded_capacity =
            shard->discarded_capacity == 0 ? 4 : 2 * shard->discarded_capacity;
        shard->discarded =
            mem_realloc(shard->discarded, shard->discarded_capacity * sizeof(struct kv *));
    }
    kv_clear(kv); /* views go on with what was there */
    shard->discarded[shard->discarded_count++] = kv;
}

void shard_take_discarded(struct shard *shard, struct shard *lane)
{
    for (uint32_t i = 0; i < lane->discarded_count; i++) {
        shard_discard(shard, lane->discarded[i]);
    }
    lane->discarded_count = 0;
}

/* The first that nothing shows any more; discarded_count: none. */
static uint32_t discarded_first(const struct shard *shard)
{
    uint32_t at = 0;
    while (at < shard->discarded_count && kv_is_shown(shard->discarded[at])) {
        at++;
    }
    return at;
}

bool shard_has_discarded(const struct shard *shard)
{
    return discarded_first(shard) < shard->discarded_count;
}

void shard_reclaim(struct shard *shard)
{
    uint32_t at = discarded_first(shard);
    if (at == shard->discarded_count || kv_reclaim(shard->discarded[at], RECLAIM_BATCH)) {
        return;
    }
    kv_free(shard->discarded[at]);
    shard->discarded[at] = shard->discarded[--shard->discarded_count];
}
