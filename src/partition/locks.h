/*
 * locks.h — the keys that transactions across groups and large changes hold, and who has to wait.
 *
 * A lock stands in the memory of the group's leader from when it is taken, and in the partition
 * itself from when its transaction is prepared (db/prepared.h).  Both count here.
 * A large change (pieces.h) locks its keys on the leader until its last entry is logged.
 *
 *   a write   waits for every lock on its keys; so does expiry, and eviction
 *   a read    waits for a prepared write, which may have been committed elsewhere already.  One of
 *             a key that is due waits for any lock: the holder may be about to renew it
 *
 * A key has one write lock, or any number of read locks.  A read lock hides nothing.
 *
 * A script may use any key of its group.  It waits for write locks on the keys that it declares,
 * and then runs under a guard.  That stops it at the first write lock that it comes upon, and where
 * it changes a key that has a read lock.
 *
 * A new leader does not know what is prepared before it has applied the log of earlier terms.
 * Until then everything counts as locked.
 *
 * Keys are told by their hashes.  While no such transaction is about, each question costs three
 * comparisons.
 *
 * Read next: request/exec/txn/txn.h.
 */
#pragma once

#include "base/list.h"
#include "db/effect.h"
#include "partition/shard.h"
#include "replication/replica.h"

struct prepared;

/* Keys of one partition. */
struct hash_set {
    struct buffer hashes; /* owned: u64, ascending after hash_set_sort */
    bool is_whole;        /* all of them */
};

void hash_set_add(struct hash_set *set, uint64_t hash);
void hash_set_sort(struct hash_set *set);
bool hash_set_has(const struct hash_set *set, uint64_t hash);
/* Whether they have a key in common: then *out_hash is one, or 0 if neither names any. */
bool hash_sets_meet(const struct hash_set *one, const struct hash_set *other, uint64_t *out_hash);

/* The keys of a transaction.  One that is in both sets has a write lock. */
struct lock_set {
    struct hash_set writes, reads;
};

/* Borrows from the record. */
struct lock_set lock_set_of(const struct prepared *record);
void lock_set_sort(struct lock_set *set);
void lock_set_free(struct lock_set *set);
/* Whether they exclude each other; *out_hash as above. */
bool lock_sets_conflict(const struct lock_set *one, const struct lock_set *other,
                        uint64_t *out_hash);

static inline size_t lock_set_bytes(const struct lock_set *set)
{
    return set->writes.hashes.size + set->reads.hashes.size;
}

enum key_use { KEY_READ, KEY_SCRIPTED, KEY_WRITTEN };

/* What a request may do to the key at which command_key_next has left the walk. */
enum key_use key_use_at(const struct command *command, uint32_t argc, const struct slice *argv,
                        const struct key_walk *walk);

/* What one transaction holds in one partition. */
struct lock {
    struct list in_partition;
    struct lock_set keys;
    struct buffer patterns; /* of a KEYS (patterns.h): it locks only what may match */
    bool hides;             /* its writes are prepared, or on their way there */
};

/* It is the lock of a KEYS that does not mind this key. */
bool lock_spares(const struct lock *lock, struct slice key);

/* The partition's, as a list of in_partition. */
struct list *locks_of(struct shard *shard, uint32_t partition);
/* Fetches the memory of those lists, for up to KV_PREFETCH_MAX partitions. */
void locks_prefetch(struct shard *shard, uint32_t first, uint32_t count);
void locks_add(struct shard *shard, uint32_t partition, struct lock *lock);
void locks_remove(struct shard *shard, struct lock *lock);
/* The lock of the partition's one large change, which hides nothing.  It borrows `keys`, and NULL
 * releases it. */
void locks_set_staged(struct shard *shard, uint32_t partition, const struct hash_set *keys);

static inline bool locks_may_be(const struct shard *shard)
{
    return UNLIKELY(shard->locks_count > 0 || shard->keyspace.may_have_prepared);
}

/* Of a leader. */
static inline bool locks_are_known(const struct shard *shard, const struct replica *replica)
{
    return LIKELY(replica->applied_term == replica->term) ||
           !feature_is_on(shard->keyspace.cluster_version, FEATURE_TRANSACTIONS);
}

struct access {
    uint32_t scope; /* the one partition that it is about, or its group */
    const struct command *command;
    uint32_t argc;
    const struct slice *argv;
    bool is_write;
    bool is_guarded; /* it runs under a lock_guard, so only the keys that it names count */
};

/* It may touch other keys in the partitions of those that it names. */
bool access_has_unnamed_keys(const struct access *access);

/* Whether the request has to wait, as far as this replica knows.  A leader asks locks_are_known,
 * too. */
bool locks_hold(const struct shard *shard, const struct access *access);
/* The same for any replica that is about to run a read. */
static inline bool locks_hide(const struct shard *shard, uint32_t scope,
                              const struct command *command, uint32_t argc,
                              const struct slice *argv)
{
    return locks_may_be(shard) &&
           locks_hold(shard, &(struct access){ scope, command, argc, argv, false, false });
}

/* Whether a write that runs from the log names keys, and changes no others. */
bool locks_writes_only_named_keys(const struct command *command, uint32_t argc,
                                  const struct slice *argv);
/* Fills an empty set with the keys for which locks_hold may make the request wait. */
void locks_wanted(const struct shard *shard, const struct access *access, struct hash_set *out);

/* What a request waits for.  Each includes those before it. */
enum minding { MINDS_PREPARED_WRITES, MINDS_WRITE_LOCKS, MINDS_ALL_LOCKS };

/* What a request has found locked while it ran. */
struct locked_key {
    enum { LOCKED_NOTHING, LOCKED_KEY, LOCKED_PARTITION } kind;
    enum minding minds;
    uint32_t partition;
    uint64_t hash;
};

struct lock_guard {
    struct effects_guard guard;
    const struct shard *shard;
    bool is_write;
    struct locked_key met;
};

struct lock_guard lock_guard_of(const struct shard *shard, bool is_write);
bool locks_still_hold(const struct shard *shard, const struct locked_key *met);

bool locks_hold_key(const struct shard *shard, uint32_t partition, uint64_t hash, bool is_write);
/* Any key of the partition. */
bool locks_hold_any(const struct shard *shard, uint32_t partition, bool is_write);
