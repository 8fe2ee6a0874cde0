/*
 * items_prefetch.h — members of large collections, fetched ahead of the lookups: what kv_prefetch
 * is for keys.
 *
 * Read next: tree_prefetch.c.
 */
#pragma once

#include "storage/kv/kv_store.h"

/* The first and the last argument behind the key: a sorted set's member is the last one. */
struct items_wanted {
    const struct kv *kv;
    uint64_t hash;
    struct slice key, first, last;
    bool to_change;
};

/* To be called behind kv_prefetch, for KV_PREFETCH_MAX at most.  Only fetches: what is no member,
 * and what is no large collection, does no harm. */
void items_prefetch(const struct items_wanted *wanted, uint32_t count);
