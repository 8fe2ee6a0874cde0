/*
 * evict.h — enforces the memory limit: a full node either refuses writes or, as a cache, evicts
 * keys.
 *
 * The leader of a partition logs the deletions, so that all replicas stay equal, and a restart
 * brings nothing back.  Keys are evicted in rounds.  A round removes the excess of this node or of
 * another member (budget.h), and the next round begins when its deletions are applied.  Clients'
 * writes wait behind a round, so an excess that they have not caused, such as that of a lowered
 * limit, is removed in many small rounds.
 *
 * The policy chooses among all keys that the full node holds (storage/kv/kv_evict.c): one *clock
 * hand* sweeps through all of its partitions side by side.  Where other nodes lead some of them,
 * each node does the same sweep, and deletes only the chosen keys that it leads.  The nodes do not
 * begin at the same time, so such a round removes only a part of the excess, and a pause follows.
 *
 * Read next: budget.h, evict.c.
 */
#pragma once

#include "partition/memory/budget.h"

struct evict_partition {
    /* The position that the eviction clock hand has reached in this partition. */
    uint64_t place;
    /* The log index of the partition's newest eviction, or 0 if it is known to be applied. */
    uint64_t last_index;
    bool is_in_round;
};

struct evict {
    struct budget budget;
    /* True if keys may be evicted, which means that maxmemory-policy is not noeviction. */
    bool is_on;
    struct kv_evict how;
    /* The bytes by which the node has been over its memory limit ever since the limit was set.
     * Writes are not held back for these bytes. */
    uint64_t inherited_bytes;
    uint64_t evicted;

    /* The member's quota that the current eviction round has to meet, or NULL if the round is for
     * this node's own limit. */
    const struct quota *quota;
    /* The bytes that the current eviction round still has to evict. */
    uint64_t owed_bytes;
    /* The position of the clock hand, which sweeps over the keys, at which the current eviction
     * round is given up. */
    uint64_t end_place;
    /* The earliest time at which the next eviction round may begin. */
    uint64_t next_round_ns;
    /* The bytes over the limit when the last eviction round began. */
    uint64_t last_excess;
    /* The bytes of data that the last eviction round was meant to leave, or UINT64_MAX if that is
     * not known. */
    uint64_t left_bytes;
    /* The urgency of eviction.  Each step doubles how much a round may evict when other nodes lead
     * some of the partitions. */
    uint32_t haste;
    /* True if the last eviction round could evict only some of the bytes over the limit, so that
     * another round should follow. */
    bool wants_round;
    /* The position of the eviction clock hand.  The high bits count full turns, and the low bits
     * are a position in the order of key hashes. */
    uint64_t hand;
    /* The position of the eviction clock hand at which how.cutoff, the rank up to which keys are
     * evicted, has to be sampled again. */
    uint64_t cutoff_place;
    /* The number of further steps of the clock hand after which how.cutoff has to be sampled
     * again. */
    uint32_t cutoff_looks;
    /* True if the current eviction round has found a key to evict. */
    bool has_victims;
    /* True during the extra turn of a round that found no unmovable value (one that cannot move to
     * disk) to evict.  In that turn all such values qualify. */
    bool is_last_turn;
    /* Until the clock hand reaches this position any key may be evicted, because the policy allowed
     * no unmovable value (one that cannot move to disk) to be evicted. */
    uint64_t any_key_place;
    /* The time at which an eviction round was last in progress. */
    uint64_t busy_ns;
    struct evict_partition partitions[PARTITIONS_MAX];
};

/* Sets the memory limit and the eviction policy from the options.  Returns true if they have
 * changed. */
bool evict_configure(struct evict *evict, uint64_t limit, bool is_on, struct kv_evict how);
/* Does a bounded part of an eviction round, in each iteration of the event loop.  A paused node
 * tolerates a small excess, so that a paused cluster keeps its keys.  A larger excess would soon
 * stop the writes of other nodes. */
void evict_step(struct evict *evict, uint64_t now_ns, bool is_paused);
/* Returns the time at which evict_step next has work that no event will announce, or UINT64_MAX if
 * it has none. */
uint64_t evict_deadline_ns(const struct evict *evict);
/* Returns true if writes that need memory must be refused right now.  With an eviction policy that
 * happens only when no key is left to evict, when eviction is too slow, or at the machine's
 * limit. */
bool evict_is_full(struct evict *evict);
/* Returns by how many bytes one request may let a partition grow: the room that this node and the
 * other replicas have left, plus any data that may be evicted.  For ROOM_NO_PARTITION it returns
 * this node's limit. */
uint64_t evict_room(struct evict *evict, uint32_t partition);
/* Returns true if a cache could not hold `bytes` in a partition, on this node or another replica,
 * even without any other key.  A copy of another cluster takes whatever its source has. */
bool evict_is_futile(const struct evict *evict, uint32_t partition, uint64_t bytes);
/* Returns how much data may be added to a partition, if nothing is evicted meanwhile, before a node
 * with an eviction policy refuses writes. */
uint64_t evict_spare(struct evict *evict, uint32_t partition);
