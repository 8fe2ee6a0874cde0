/*
 * lock_wait.h — what a request in a group's queue claims while it waits for a lock.
 *
 * The request gets an age that is younger than that of every holder.  Transactions that are younger
 * still do not lock the keys that it claims, so its turn comes, and nobody waits in a circle.  It
 * claims only the keys that it is known to use, so it holds up no transaction of other keys.
 *
 * Some requests claim all keys of the group: those that use them all, and a script that keeps
 * coming upon other locked keys.  Such a claim lapses when no lock is released for a while, because
 * the request is then waiting for a transaction that is stuck.  After a pause it is made again.
 *
 * Read next: queue.c, txn/holders.c.
 */
#pragma once

#include "partition/locks.h"

struct dispatch;
struct request;

struct lock_wait {
    struct list in_queue;
    uint64_t stamp; /* its age (txn/txn.h) */
    struct hash_set claimed;
    struct locked_key met; /* the last one at which its run was stopped */
    uint32_t meetings;
    uint64_t lapse_ms; /* of a claim on all keys, in the future or the past */
};

/* Adds one to `waits`, a list of in_queue. */
struct lock_wait *lock_wait_new(struct dispatch *dispatch, struct list *waits,
                                const struct replica *replica, const struct request *request);
/* NULL is allowed. */
void lock_wait_free(struct lock_wait *wait);
/* Its run was stopped at this key. */
void lock_wait_meet(struct dispatch *dispatch, const struct list *waits, struct lock_wait *wait,
                    struct locked_key met);
/* A lock of its group was released. */
void lock_wait_progress(struct dispatch *dispatch, struct lock_wait *wait);
/* Whether one that is older than `stamp` claims any of these keys. */
bool lock_waits_claim(const struct dispatch *dispatch, const struct list *waits, uint64_t stamp,
                      const struct hash_set *keys);

/* How long a transaction may be silent, unless it asks for more. */
uint32_t lock_patience_ms(const struct shard *shard);
/* An age that is younger than that of every holder of a lock. */
uint64_t lock_stamp(struct dispatch *dispatch);
