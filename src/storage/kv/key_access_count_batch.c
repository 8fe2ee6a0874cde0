/*
 * key_access_count_batch.c — see key_access_count_batch.h.
 */
#include "storage/kv/key_access_count_batch.h"

enum { SLOTS = 2 * KEY_USES_MAX };

static_assert(SLOTS <= UINT16_MAX && PARTITIONS_MAX <= UINT16_MAX, "both fit 16 bits");

void key_uses_add(struct key_uses *uses, uint32_t partition, uint64_t hash)
{
    uint32_t slot = (uint32_t)hash % SLOTS;
    /* At least half of the slots are free, so the linear probing terminates. */
    for (; uses->index[slot] != 0; slot = (slot + 1) % SLOTS) {
        struct key_use_count *item = &uses->items[uses->index[slot] - 1];
        if (item->hash == hash && item->partition == partition) {
            item->count = item->count < UINT8_MAX ? (uint8_t)(item->count + 1) : UINT8_MAX;
            return;
        }
    }
    if (uses->count < KEY_USES_MAX) {
        uses->items[uses->count++] =
            (struct key_use_count){ hash, (uint16_t)partition, .count = 1, .slot = (uint16_t)slot };
        uses->index[slot] = (uint16_t)uses->count;
    }
}

void key_uses_clear(struct key_uses *uses)
{
    for (uint32_t i = 0; i < uses->count; i++) {
        uses->index[uses->items[i].slot] = 0;
    }
    uses->count = 0;
}
