/*
 * evict.h — a node whose memory is full refuses writes, or, as a cache, lets keys go.
 *
 * The leader of a partition logs the deletions, so that all replicas stay equal, and a restart
 * brings nothing back.  Keys go in rounds: one takes what is too much here, or for another member
 * (budget.h), and the next begins when its deletions are applied.  Clients' writes wait behind a
 * round, so an excess that they have not caused, as of a lowered limit, goes in many small ones.
 *
 * The policy chooses among all keys that the full node holds (storage/kv/kv_evict.c): one hand goes
 * through all of its partitions side by side.  Where other nodes lead some of them, each does the
 * same, and of the keys that it comes to deletes those that it leads.  They do not begin at the
 * same moment, so such a round takes only a part of what is too much, and a pause follows.
 *
 * Read next: budget.h, evict.c.
 */
#pragma once

#include "partition/memory/budget.h"

struct evict_partition {
    uint64_t place;      /* how far the hand has come in it */
    uint64_t last_index; /* of its newest deletion; 0: applied */
    bool is_in_round;
};

struct evict {
    struct budget budget;
    bool is_on; /* maxmemory-policy is not noeviction */
    struct kv_evict how;
    uint64_t inherited_bytes; /* too many since the limit was set: writes do not wait for them */
    uint64_t evicted;

    const struct quota *quota; /* that the round is for; NULL: this node's limit */
    uint64_t owed_bytes;       /* the rest of the round */
    uint64_t end_place;        /* where it is given up */
    uint64_t next_round_ns;    /* not before */
    uint64_t last_excess;      /* when the last one began */
    uint64_t left_bytes;       /* of data, that it was to leave; UINT64_MAX: not known */
    uint32_t haste;            /* each step doubles what a round beside other leaders may take */
    bool wants_round;          /* something was too much when the last one began */
    uint64_t hand;             /* a place: turns, and below them a position among hashes */
    uint64_t cutoff_place;     /* how.cutoff is good up to here ... */
    uint32_t cutoff_looks;     /* ... and for so many looks */
    /* The round has found a key that is to go. */
    bool has_victims;
    /* No unmovable value became due, so the round has one more turn in which all of them are. */
    bool is_last_turn;
    /* The policy let no unmovable value go, so any key may until the hand comes to this place. */
    uint64_t any_key_place;
    /* A round was last under way at this time. */
    uint64_t busy_ns;
    struct evict_partition partitions[PARTITIONS_MAX];
};

/* What the options say.  True: that is news. */
bool evict_configure(struct evict *evict, uint64_t limit, bool is_on, struct kv_evict how);
/* Each iteration of a cache: a bounded part of a round.  A paused node bears a small excess, so
 * that a paused cluster keeps its keys; a larger one would soon stop the writes of other nodes. */
void evict_step(struct evict *evict, uint64_t now_ns, bool is_paused);
/* When evict_step has something to do that no event announces; UINT64_MAX: never. */
uint64_t evict_deadline_ns(const struct evict *evict);
/* Whether writes that need memory must be refused right now.  A cache refuses them when there is
 * nothing left that may go, or it goes too slowly. */
bool evict_is_full(struct evict *evict);
/* By how many bytes one request may let a partition grow: what this node and the other replicas
 * have left, and in a cache what may go.  For ROOM_NO_PARTITION only this node's limit is known. */
uint64_t evict_room(struct evict *evict, uint32_t partition);
/* How much data may be added to a partition, while nothing is evicted, before a cache refuses
 * writes. */
uint64_t evict_spare(struct evict *evict, uint32_t partition);
