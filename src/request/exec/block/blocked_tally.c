/*
 * blocked_tally.c — see blocked_tally.h.
 */
#include "request/exec/block/blocked_tally.h"

#include "base/assert.h"
#include "base/hash.h"
#include "base/list.h"
#include "base/mem.h"
#include "network/server/server.h"

struct awaited_key {
    struct hash_node node;
    /* The clients that wait for the key, and those of them whose wait ends if it is deleted. */
    uint32_t clients, needing;
};

static struct awaited_key *key_find(const struct blocked_tally *tally, uint64_t hash)
{
    struct hash_node *at = hash_index_chain(&tally->keys, hash);
    while (at != NULL && at->hash != hash) {
        at = at->next;
    }
    return at != NULL ? OWNER_OF(at, struct awaited_key, node) : NULL;
}

void blocked_tally_deinit(struct blocked_tally *tally)
{
    ASSERT(tally->counts.clients == 0 && tally->keys.count == 0);
    hash_index_deinit(&tally->keys);
}

void blocked_tally_add(struct blocked_tally *tally, const struct conn_waiter *waiter)
{
    tally->counts.clients++;
    tally->counts.timed += waiter->has_timeout;
    for (uint32_t i = 0; i < waiter->keys_count; i++) {
        uint64_t hash = hash_key(waiter->keys[i], tally->seed);
        struct awaited_key *key = key_find(tally, hash);
        if (key == NULL) {
            key = mem_alloc(sizeof(*key));
            *key = (struct awaited_key){ .node.hash = hash };
            hash_index_add(&tally->keys, &key->node);
        }
        tally->counts.keys += key->clients++ == 0;
        tally->counts.needed_keys += waiter->needs_keys && key->needing++ == 0;
    }
}

void blocked_tally_remove(struct blocked_tally *tally, const struct conn_waiter *waiter)
{
    tally->counts.clients--;
    tally->counts.timed -= waiter->has_timeout;
    for (uint32_t i = 0; i < waiter->keys_count; i++) {
        struct awaited_key *key = key_find(tally, hash_key(waiter->keys[i], tally->seed));
        ASSERT(key != NULL);
        tally->counts.needed_keys -= waiter->needs_keys && --key->needing == 0;
        if (--key->clients == 0) {
            tally->counts.keys--;
            hash_index_remove(&tally->keys, &key->node);
            mem_free(key);
        }
    }
}
