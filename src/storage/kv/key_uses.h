/*
 * key_uses.h — a batch of the keys that reads have used, each with how often.  Pure.
 *
 * A key is known by its partition and its hash.  A full batch drops further keys.
 *
 * Read next: partition/memory/use_reports.h, which sends the batches.
 */
#pragma once

#include "base/limits.h"

#include <stdint.h>

struct key_use_count {
    uint64_t hash;
    uint16_t partition;
    /* The count stops at UINT8_MAX. */
    uint8_t count;
    /* This slot of the batch's index points here. */
    uint16_t slot;
};

/* A batch that is all zeros is empty. */
struct key_uses {
    uint32_t count;
    struct key_use_count items[KEY_USES_MAX];
    /* Each slot has the position of an item plus one, or 0 if it is free. */
    uint16_t index[2 * KEY_USES_MAX];
};

void key_uses_add(struct key_uses *uses, uint32_t partition, uint64_t hash);
void key_uses_clear(struct key_uses *uses);
