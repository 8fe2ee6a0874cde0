/*
 * evict.h — a node whose memory is full, and that is a cache, lets keys go.
 *
 * The leader of a partition chooses (storage/kv/kv_evict.c) and logs the deletions, so that all
 * replicas stay equal, and a restart brings nothing back.  What has been logged and is not applied
 * yet counts as gone.
 *
 * A member can only let go of what it leads.  If it did so whenever it is at its limit, the fullest
 * node would empty its own partitions and all others would keep theirs.  So the partitions of such
 * a node are "pressed": each of their leaders lets the same share go, a larger one as long as that
 * is not enough.  Only far beyond its limit does a member help itself.
 *
 * Read next: evict.c.
 */
#pragma once

#include "base/limits.h"
#include "storage/kv/kv_store.h"

struct shard;

struct evict_place {
    uint32_t partition;
    uint64_t index;
};

struct evict {
    struct shard *shard; /* borrowed */
    bool is_on;          /* maxmemory-policy is not noeviction */
    struct kv_evict how;
    uint64_t limit, allocated; /* bytes: maxmemory, and what was in use when last asked */
    uint64_t keys_bytes;       /* what the keys took then */
    uint64_t logged_bytes;     /* of deletions since then, or not applied then */
    uint32_t partition;        /* where the hand is */
    uint64_t position;
    uint64_t pressed_by[PARTITIONS_MAX]; /* of one led here: a holder at its limit; 0: none */
    struct evict_place first;            /* of the deletions in logged_bytes */
    struct evict_place newest, awaited;  /* the last deletion: so far, and before the last share */
    uint32_t pressure;                   /* each step doubles the share */
    uint64_t owed_bytes;                 /* of pressed partitions, until the next sample */
    uint64_t evicted;
};

/* A few times a second: the allocator's count.  Entries that are kept for other nodes are left out
 * of it: deletions would only make them more. */
void evict_sample(struct evict *evict, uint64_t allocated);
/* Each iteration: lets as much go as is too much now, or a part of it. */
void evict_step(struct evict *evict);
/* A member, after each sample, when pressed_by has been set. */
void evict_press(struct evict *evict);
/* Whether writes that need memory must be refused: there is nothing left that may go, or it goes
 * too slowly. */
bool evict_is_full(const struct evict *evict);
