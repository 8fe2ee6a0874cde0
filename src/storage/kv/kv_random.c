/*
 * kv_random.c — see kv_random.h.
 *
 * Rejection sampling: the hashes are cut into ranges of a few keys, each with SEATS places.  A
 * random place of a random range holds a key, or another is drawn.
 */
#include "storage/kv/kv_random.h"

#include "base/database.h"
#include "storage/kv/kv_internal.h"
#include "storage/kv/kv_walk.h"

enum {
    RANGE_KEYS = 8, /* on average, at most */
    SEATS = 24,     /* one range in a million has more keys */
    TRIES = 64,     /* in vain only where nearly all have expired */
};

/* The first keys with low <= hash <= high; returns how many. */
static uint32_t take_seats(const struct kv *kv, uint64_t low, uint64_t high, uint32_t database,
                           uint64_t now_ms, const struct kv_entry *out[SEATS])
{
    struct kv_walk walk;
    uint32_t count = 0;
    for (kv_walk_begin(&walk, &kv->table, low); count < SEATS; kv_walk_advance(&walk)) {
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
    uint64_t within = UINT64_MAX; /* the bits of a hash that differ within a range */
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
