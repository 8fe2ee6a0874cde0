/*
 * budget.h — what counts against maxmemory, on this node and on the other members.
 *
 * The data counts as it would after a restart: each key for itself, whatever it shares with others,
 * and nothing that only waits to be freed.  That is known exactly at any moment.  All else that the
 * process has allocated is overhead, which is sampled a few times a second.  Requests and replies
 * on their way are left out, so that one client's traffic costs nobody a key or a write.
 *
 * With `max-data` (tier/tier.h) the limit is of the data alone, in memory or not.  The node is also
 * full when the overhead and the data that cannot leave memory come near `maxmemory`.  To evict a
 * key whose value is on disk frees next to none of that.  So while *unmovable* values take more of
 * it than stubs and indexes do, only their keys are evicted for memory.
 *
 * Only leaders can keep data away from a member or take it from there.  So a member with a limit
 * gives each other one a quota for the partitions that both hold.  A quota is a level, not an
 * amount to be removed: it stays right while deletions are on their way, and when the member stands
 * still.  It is in bytes of keys and values, which all replicas count alike.
 *
 * A member that lags is above its level by all that it has not applied, which unmovable values must
 * not pay for.  So it also names its surplus, and no more go until it has seen the deletions.
 *
 * Read next: evict.h.
 */
#pragma once

#include "base/limits.h"
#include "storage/kv/kv_store.h"

struct peer_event;
struct shard;

/* RAFT channel.  The body is the u64 level.  From version 0.7 on, for only_unmovable, there follow
 * the u64 surplus and the u64 sum of the applied indexes of the groups that both nodes hold. */
enum { PEER_FRAME_QUOTA = 50 };

/* So many bytes of data have to be evicted. */
struct surplus {
    uint64_t bytes;
    bool only_unmovable;
};

struct quota {
    uint64_t node; /* who gave it; 0: free */
    uint64_t bytes;
    uint64_t until_ms; /* of raft's clock: who cannot be reached stands in nobody's way */
    bool only_unmovable;
    /* With only_unmovable, the member had so many bytes too many. */
    uint64_t surplus_bytes;
    /* So many `bytes` of unmovable values were evicted, which that surplus still includes.  They
     * count until the member's applied indexes reach `index_sum`, or at most until `until_ms`. */
    struct quota_relief {
        uint64_t bytes, index_sum, until_ms;
    } relief;
};

struct budget {
    struct shard *shard;    /* borrowed */
    uint64_t limit;         /* maxmemory, or max-data; 0: none */
    bool is_tiered;         /* it is the latter; then ... */
    uint64_t staying_bytes; /* ... so much data cannot leave memory, ... */
    uint64_t staying_max;   /* ... and with the overhead it may come to this; 0: to anything */
    uint64_t stub_bytes;    /* the part of staying_bytes that stands for values on disk */
    uint64_t away_bytes;    /* of the data: not in memory */
    uint64_t overhead;
    uint64_t index_bytes;     /* the part of that which search indexes take */
    uint64_t room_until_ms;   /* so long the node takes a copy; a standby: UINT64_MAX */
    uint64_t kept_bytes;      /* of long answers, at the last sample */
    uint64_t answer_bytes;    /* of those that have come and gone lately */
    struct kv_stats held;     /* of all partitions ... */
    uint64_t entries_applied; /* ... when the shard had applied so many */
    bool has_given;           /* quotas: then the others also hear that there is none any more */
    bool has_taken;           /* some member's */
    uint32_t quotas_count;
    struct quota quotas[MEMBERS_MAX];
};

/* A few times a second, with the allocator's count less the buffers of clients, log and links.
 * `request_bytes` is an estimate of the waiting requests in it.  Gives the other members their
 * quotas. */
void budget_sample(struct budget *budget, uint64_t allocated, uint64_t request_bytes);
/* Indexes grow and shrink too fast to wait for the next sample. */
void budget_note_indexes(struct budget *budget, uint64_t bytes);
/* Brings `held` up to date; cheap when nothing was written. */
void budget_update(struct budget *budget);
/* Of the limit.  With a tier: the data, or more if memory is the fuller of the two. */
uint64_t budget_used(const struct budget *budget);
/* Of maxmemory. */
static inline uint64_t budget_memory(const struct budget *budget)
{
    uint64_t data = budget->held.data_bytes;
    return budget->overhead + (data > budget->away_bytes ? data - budget->away_bytes : 0);
}
/* The part of budget_used which is no data. */
static inline uint64_t budget_overhead(const struct budget *budget)
{
    return budget->is_tiered ? 0 : budget->overhead;
}
/* Bytes of data that this node has too many. */
uint64_t budget_excess(const struct budget *budget);
/* The excess counts in average keys.  Fewer bytes suffice if the right keys are evicted. */
struct surplus budget_surplus(const struct budget *budget);

/* Events of the RAFT links.  True: the frame was for us. */
bool budget_on_frame(struct budget *budget, const struct peer_event *event);
/* Below cluster version 0.3 a member only says that it is at its limit: a little has to go. */
void budget_guess_quota(struct budget *budget, uint64_t node);
/* Whether this node and the other one both hold the partition. */
bool budget_is_shared(const struct budget *budget, uint32_t partition, uint64_t node);
/* Bytes of data that would have to go here for that quota to be kept. */
uint64_t budget_excess_of(const struct budget *budget, const struct quota *quota);
/* The eviction of so many bytes of unmovable values has just been proposed. */
void budget_note_relief(struct budget *budget, uint32_t partition, uint64_t bytes);
/* True when the member has given a quota, and something of it is left. */
bool budget_has_room(const struct budget *budget, uint64_t node);
/* The least that this node and the other replicas of a partition have left; ROOM_UNLIMITED: none
 * has a limit.  `may_evict`: the data that is there counts as room. */
uint64_t budget_room(const struct budget *budget, uint32_t partition, bool may_evict);
