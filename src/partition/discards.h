/*
 * discards.h — contents of partitions that nobody needs any more are freed bit by bit.
 */
#pragma once

#include "storage/kv/keyspace.h"

struct discards {
    struct kv **items; /* owned, and each of them */
    uint32_t count, capacity;
};

/* Takes it over.  Views that are still open go on. */
void discards_add(struct discards *discards, struct kv *kv);
void discards_take(struct discards *discards, struct discards *from);
bool discards_have_work(const struct discards *discards);
/* Frees a bounded part. */
void discards_reclaim(struct discards *discards);
void discards_free(struct discards *discards);
