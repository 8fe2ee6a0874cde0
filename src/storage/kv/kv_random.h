/*
 * kv_random.h — a key at random, each as likely as any other.
 *
 * The key that follows a random hash would not do: it is as likely as the gap before it is wide.
 */
#pragma once

#include "base/prng.h"
#include "storage/kv/kv_store.h"

/* An entry of a database that has not expired at now_ms; NULL when the partition has none. */
const struct kv_entry *kv_random(const struct kv *kv, struct prng *prng, uint32_t database,
                                 uint64_t now_ms);
