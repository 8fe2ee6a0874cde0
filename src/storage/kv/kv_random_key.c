/*
 * kv_random_key.c — see kv_random_key.h.
 *
 * It uses rejection sampling.  The hash space is divided into ranges of a few keys, each with SEATS
 * positions.  A random position of a random range is drawn until one holds a key.
 */
#include "storage/kv/kv_random_key.h"

#include "base/database_prefix.h"
#include "storage/kv/kv_database_tables.h"
#include "storage/kv/kv_walk.h"

enum {
    /* The hash ranges are made so small that each holds at most this many keys on average. */
    RANGE_KEYS = 8,
    /* The number of keys per hash range that can be picked.  Only one range in a million has
     * more. */
    SEATS = 24,
    /* The number of random draws before falling back to a biased pick.  They all fail only if
     * nearly all keys have expired. */
    TRIES = 64,
};

/* Collects the first SEATS unexpired keys of `database` with low <= hash <= high, and returns how
 * many it found. */
static uint32_t take_seats(const struct kv *kv, uint64_t low, uint64_t high, uint32_t database,
                           uint64_t now_ms, const struct kv_entry *out[SEATS])
{
    struct kv_walk walk;
    uint32_t count = 0;
    kv_walk_begin(&walk, kv_database_table(kv, database), low);
    for (; count < SEATS; kv_walk_advance(&walk)) {
        const struct kv_walk_item *item = kv_walk_peek(&walk);
        if (item == NULL || item->hash > high) {
            break;
        }
        if (database_of(kv_entry_key_slice(item->entry)) == database &&
            !kv_entry_is_gone(item->entry, now_ms)) {
            out[count++] = item->entry;
        }
    }
    kv_walk_end(&walk);
    return count;
}

const struct kv_entry *kv_random(const struct kv *kv, struct prng *prng, uint32_t database,
                                 uint64_t now_ms)
{
    const struct kv_entry *seats[SEATS];
    uint64_t keys = kv_database(kv, database).keys;
    if (keys <= SEATS) {
        uint32_t count = keys == 0 ? 0 : take_seats(kv, 0, UINT64_MAX, database, now_ms, seats);
        return count == 0 ? NULL : seats[prng_below(prng, count)];
    }
    /* A mask of the low bits in which the hashes of one range differ. */
    uint64_t within = UINT64_MAX;
    for (uint64_t ranges = 1; ranges * RANGE_KEYS < keys; ranges *= 2) {
        within >>= 1;
    }
    for (uint32_t i = 0; i < TRIES; i++) {
        uint64_t low = prng_next(prng) & ~within;
        uint64_t seat = prng_below(prng, SEATS);
        if (seat < take_seats(kv, low, low | within, database, now_ms, seats)) {
            return seats[seat];
        }
    }
    return kv_successor(kv, prng_next(prng), database, now_ms);
}
