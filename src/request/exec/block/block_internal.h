/*
 * block_internal.h — what block.c and leader/handoff.c share.
 */
#pragma once

#include "base/arena.h"
#include "base/handles.h"
#include "base/timers.h"
#include "request/exec/block/block.h"
#include "request/exec/block/standing.h"
#include "request/exec/block/wait_queues.h"
#include "request/request.h"

struct block {
    struct dispatch *dispatch;
    struct shard *shard;
    struct block_links links;
    struct block_link *self;
    struct wait_queues queues;
    struct standings standings;
    struct list all;    /* waiters, in the order in which they came */
    struct list due;    /* something has happened to them */
    struct list parked; /* ready, while no write may begin */
    struct timers timers;
    struct handles slots;        /* places */
    struct arena arena;          /* of pops that run in the middle of another request */
    uint32_t entered;            /* the upper half of the last id */
    size_t bytes;                /* of all waiters */
    uint64_t leadership_changes; /* as of the last look at where places belong */
    bool has_entered;            /* a waiter, since the last step */
    bool have_links_changed;
    bool is_stopping;
};

bool block_is_in_one_group(const struct shard *shard, const struct request *request);
/* The pop of the place with this id.  It is open, but has no scope yet.
 * False: its waiter does not just wait for that key, or may not pop. */
bool block_early_pop(struct block *block, uint64_t id, struct block_attempt *out);
void block_early_pop_begins(struct block *block, uint64_t id, struct request *pop);
