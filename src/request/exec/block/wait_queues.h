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
 * When a push is logged its elements are *expected*.  The first entries may then be granted without
 * a word, because their pops follow that push (handoff.h).
 *
 * Nothing of this is logged.  When another node leads, the clients' nodes enter there anew.
 *
 * Read next: block_wire.h, block.h.
 */
#pragma once

#include "base/list.h"
#include "request/exec/block/block_links.h"
#include "storage/kv/changes.h"

struct dispatch;
struct proxy;
struct shard;

struct wait_queues {
    struct dispatch *dispatch; /* borrowed, as the next two */
    struct shard *shard;
    struct block_links *links;
    struct wait_queue **buckets; /* owned, and the queues: by the hash of their key */
    uint32_t buckets_count, count;
    struct list all;       /* queues */
    struct list changed;   /* queues that are to be served */
    struct list polled;    /* queues whose offer grows with time */
    struct list expecting; /* queues */
    struct list arriving;  /* entries */
    struct list granted;   /* entries, the oldest grant first */
    struct list doubted;   /* waiting entries whose number may be being used, likewise */
    uint64_t arrivals;
    uint64_t poll_ms;
    bool are_all_changed;
    struct change_listener listener;
};

void wait_queues_init(struct wait_queues *queues, struct dispatch *dispatch,
                      struct block_links *links);
/* After wait_queues_drop of all links. */
void wait_queues_deinit(struct wait_queues *queues);

/* A message for the leader; false: it does not fit what came before. */
MUST_USE bool wait_queues_take(struct wait_queues *queues, struct block_link *link,
                               const struct block_message *message);
/* All entries of the link leave. */
void wait_queues_drop(struct wait_queues *queues, struct block_link *link);
/* Answers those who came, and tells those whose turn it is. */
void wait_queues_step(struct wait_queues *queues);
/* In the shard's timer_ms; UINT64_MAX: never. */
uint64_t wait_queues_deadline_ms(const struct wait_queues *queues);

/* Whether a client of any node waits for the key, or is being served from it. */
bool wait_queues_have(struct wait_queues *queues, struct slice key);

/* The entry that is first in line for an expected element. */
struct wait_turn {
    const struct block_link *link;
    uint64_t id;
    struct proxy *proxy; /* NULL: it has no standing pop */
    bool is_behind;      /* an earlier waiter is on its way to pop, whose element it would take */
};

/* The key is about to get so many elements.  What an overlay adds is expected without this. */
void wait_queues_expect(struct wait_queues *queues, struct slice key, enum wait_kind kind,
                        uint64_t count);
void wait_queues_expect_nothing(struct wait_queues *queues);
/* False: nothing more is expected for anybody. */
bool wait_queues_turn(struct wait_queues *queues, struct wait_turn *out);
/* That entry's pop runs now, and takes its proxy along; or its queue expects nothing any more. */
void wait_queues_hand(struct wait_queues *queues);
void wait_queues_pass(struct wait_queues *queues);
/* Or it is told READY now, so that its way here overlaps the commit of the push. */
void wait_queues_tell(struct wait_queues *queues);
/* A standing pop has been answered: its entry, if that is still there, is told READY. */
void wait_queues_handed(struct wait_queues *queues, uint64_t link, uint64_t id, bool has_taken);
