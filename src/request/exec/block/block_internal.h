/*
 * block_internal.h — the state of blocked clients, which block.c shares with
 * leader/commit_pops_with_push.c.
 */
#pragma once

#include "base/arena.h"
#include "base/handle_table.h"
#include "base/timers.h"
#include "request/exec/block/block.h"
#include "request/exec/block/blocked_tally.h"
#include "request/exec/block/leader_side_pop_sender.h"
#include "request/exec/block/wait_queues.h"
#include "request/request.h"

struct block {
    struct dispatch *dispatch;
    struct shard *shard;
    struct block_links links;
    struct block_link *self;
    struct wait_queues queues;
    struct standings standings;
    struct blocked_tally tally;
    /* All blocked clients (waiters) of this node, in order of arrival. */
    struct list all;
    /* The waiters that have a new event to handle. */
    struct list due;
    /* The waiters that are ready to pop, but have to wait because no write may begin now. */
    struct list parked;
    struct timers timers;
    /* Finds a blocked client's place in one key's wait queue (`struct place`) by the lower half of
     * the place's id. */
    struct handles slots;
    /* The arena for the pops that are logged directly after the push that wakes them, and so run in
     * the middle of another request. */
    struct arena arena;
    /* The counter that gives the upper half of the id of each new place in a key's wait queue. */
    uint32_t entered;
    /* The bytes that all waiters occupy together. */
    size_t bytes;
    /* The value of consensus->leadership_changes when the waiters were last moved to the current
     * leaders. */
    uint64_t leadership_changes;
    /* True if a client has begun to wait since the last block_step. */
    bool has_entered;
    bool have_links_changed;
    bool is_stopping;
};

bool block_is_in_one_group(const struct shard *shard, const struct request *request);
/* Builds in `out` the pop of the local blocked client whose place in a wait queue has this id.  The
 * request is opened, but its partition or group (scope) is not set yet.  Returns false if that
 * client is not idly waiting for the key, or may not pop. */
bool block_early_pop(struct block *block, uint64_t id, struct block_attempt *out);
void block_early_pop_begins(struct block *block, uint64_t id, struct request *pop);
