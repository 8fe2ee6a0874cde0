/*
 * contention.c — the keys for which this node's batches take turns with those of other nodes
 * (coordinator.h).
 *
 * A leader says when a LOCK has waited for another node's transaction, and for which key.  Large
 * batches meet by chance, at another key each time.  So a key is *contended* only when several of
 * the last few rounds have waited for it.  That is forgotten after a while, and found out again.
 */
#include "request/exec/txn/coordinator.h"

#include "base/thresholds.h"

enum {
    RECENT_ROUNDS = 24, /* a batch has three */
    CONTENDED_MS = 30000,
};

void contention_note(struct txns *txns, uint64_t hash)
{
    struct contention *contention = &txns->contention;
    struct awaited_key *key = &contention->keys[hash % ARRAY_COUNT(contention->keys)];
    uint64_t now_ms = txns->shard->timer_ms;
    if (now_ms < key->until_ms) {
        return;
    }
    bool is_recent = key->hash == hash && txns->stats.rounds - key->round <= RECENT_ROUNDS;
    *key = (struct awaited_key){ .hash = hash,
                                 .round = txns->stats.rounds,
                                 .waits = is_recent ? key->waits + 1 : 1 };
    if (key->waits >= thresholds.contended_waits) {
        contention->until_ms = key->until_ms = now_ms + CONTENDED_MS;
    }
}

bool contention_is_any(const struct txns *txns)
{
    return txns->shard->timer_ms < txns->contention.until_ms || thresholds.contended_waits == 0;
}

bool contention_concerns(const struct txns *txns, const struct request *record)
{
    const struct contention *contention = &txns->contention;
    for (struct key_walk walk = { 0 };
         command_key_next(record->command, record->argc, record->argv, &walk);) {
        uint64_t hash = keyspace_hash(&txns->shard->keyspace, record->argv[walk.at]);
        const struct awaited_key *key = &contention->keys[hash % ARRAY_COUNT(contention->keys)];
        if (key->hash == hash && txns->shard->timer_ms < key->until_ms) {
            return true;
        }
    }
    return thresholds.contended_waits == 0;
}
