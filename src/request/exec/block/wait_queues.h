/*
 * wait_queues.h — the leader's side of blocking commands: whose turn it is.
 *
 * The leader of a key keeps one queue for the waiting clients of all nodes, in the order in which
 * they came.  When the key has n elements, the first n are told READY, and these elements count as
 * theirs until they leave or come back.  So nobody runs a command in vain, and no node is favoured.
 *
 *   ENTER ──> arriving ──> waiting <──> granted ──> lapsed
 *
 * An entry is `arriving` until this node knows that it led after the entry came, as for a strong
 * read: EMPTY and the meaning of "$" are linearizable.  All else is advice, since only the command
 * takes anything.  A grant lapses after BLOCK_GRANT_MS, so a node that stands still holds nothing
 * up for long.
 *
 * Nothing of this is logged.  When another node leads, the clients' nodes enter there anew.
 *
 * Read next: block_wire.h, block.h.
 */
#pragma once

#include "base/list.h"
#include "request/exec/block/block_links.h"
#include "storage/kv/changes.h"

struct shard;

struct wait_queues {
    struct shard *shard;         /* borrowed */
    struct wait_queue **buckets; /* owned, and the queues: by the hash of their key */
    uint32_t buckets_count, count;
    struct list all;      /* queues */
    struct list changed;  /* queues that are to be served */
    struct list polled;   /* queues whose offer grows with time */
    struct list arriving; /* entries */
    struct list granted;  /* entries, the oldest grant first */
    struct list doubted;  /* waiting entries whose number may be being used, likewise */
    uint64_t arrivals;
    uint64_t poll_ms;
    bool are_all_changed;
    struct change_listener listener;
};

void wait_queues_init(struct wait_queues *queues, struct shard *shard);
/* After wait_queues_drop of all links. */
void wait_queues_deinit(struct wait_queues *queues);

/* ENTER, AGAIN or LEAVE; false: it does not fit what came before. */
MUST_USE bool wait_queues_take(struct wait_queues *queues, struct block_link *link,
                               const struct block_message *message);
/* All entries of the link leave. */
void wait_queues_drop(struct wait_queues *queues, struct block_link *link);
/* Answers those who came, and tells those whose turn it is. */
void wait_queues_step(struct wait_queues *queues);
/* In the shard's timer_ms; UINT64_MAX: never. */
uint64_t wait_queues_deadline_ms(const struct wait_queues *queues);
