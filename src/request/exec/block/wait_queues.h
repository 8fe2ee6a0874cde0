/*
 * wait_queues.h — the leader's side of blocking commands: a FIFO queue per key that decides which
 * waiting client is served next.
 *
 * The leader of a key keeps one queue for the waiting clients of all nodes, in order of arrival.
 * When the key has n elements, the first n clients are sent READY, and those elements are reserved
 * for them until they leave the queue or resume waiting.  So no command runs in vain, and no node
 * is favoured.
 *
 *   ENTER ──> arriving ──> waiting <──> granted ──> lapsed
 *
 * An entry is `arriving` until this node has confirmed that it was still leader after the entry
 * arrived, as for a strong read.  That makes EMPTY and the meaning of "$" linearizable.  Everything
 * else is advisory, since only the command itself removes elements.  A grant lapses after
 * BLOCK_GRANT_MS, so a paused node does not block the queue for long.
 *
 * When a push is logged, its elements are *expected*.  The first entries may then be granted
 * without a READY message, because their pops are logged right after that push
 * (commit_pops_with_push.h).
 *
 * None of this state is logged.  After a change of leader, the clients' nodes send ENTER to the new
 * one.
 *
 * Read next: blocked_clients_wire.h, block.h.
 */
#pragma once

#include "base/list.h"
#include "request/exec/block/block_peer_message_batching.h"
#include "storage/kv/change_listeners.h"

struct dispatch;
struct proxy;
struct shard;

struct wait_queues {
    struct dispatch *dispatch;
    struct shard *shard;
    struct block_links *links;
    /* The hash table of queues, by the hash of their key.  This struct owns the table and the
     * queues. */
    struct wait_queue **buckets;
    uint32_t buckets_count, count;
    /* The list of all queues. */
    struct list all;
    /* The queues whose key or entries have changed, and whose waiters may now be served. */
    struct list changed;
    /* The queues that are polled, because elements become available to them just as time passes
     * (idle stream entries). */
    struct list polled;
    /* The queues for whose key a logged push is about to add elements. */
    struct list expecting;
    /* The new entries that wait until this node has confirmed that it still leads. */
    struct list arriving;
    /* The entries for which elements are reserved, with the oldest grant first. */
    struct list granted;
    /* The queue entries of blocked idempotent requests whose earlier copy may be running right now,
     * with the oldest first. */
    struct list doubted;
    uint64_t arrivals;
    uint64_t poll_ms;
    bool are_all_changed;
    struct change_listener listener;
};

void wait_queues_init(struct wait_queues *queues, struct dispatch *dispatch,
                      struct block_links *links);
/* Frees the table.  Call it after wait_queues_drop for every link. */
void wait_queues_deinit(struct wait_queues *queues);

/* Handles a message from a waiter's node to this leader.  Returns false if it contradicts the
 * earlier messages. */
[[nodiscard]] bool wait_queues_take(struct wait_queues *queues, struct block_link *link,
                                    const struct block_message *message);
/* Removes all entries that arrived over the link from their queues. */
void wait_queues_drop(struct wait_queues *queues, struct block_link *link);
/* Answers the newly arrived waiters, and tells those whose turn has come to run their command
 * (READY). */
void wait_queues_step(struct wait_queues *queues);
/* Returns when wait_queues_step has to run next, on the clock of shard->timer_ms, or UINT64_MAX for
 * never. */
uint64_t wait_queues_deadline_ms(const struct wait_queues *queues);

/* Returns true if a client of any node waits for the key, or is being served from it. */
bool wait_queues_have(struct wait_queues *queues, struct slice key);

/* The waiter that is first in line for an element that a logged push is about to add. */
struct wait_turn {
    const struct block_link *link;
    uint64_t id;
    /* The waiter's leader-side pop, or NULL if it has none. */
    struct proxy *proxy;
    /* True if an earlier waiter was told to run its command (READY) and has not popped yet.  A pop
     * that ran now would take that waiter's element. */
    bool is_behind;
};

/* Notes that a logged push is about to add `count` elements to the key.  Elements that are added in
 * an overlay of uncommitted writes, as by a script, are noticed without this call. */
void wait_queues_expect(struct wait_queues *queues, struct slice key, enum wait_kind kind,
                        uint64_t count);
void wait_queues_expect_nothing(struct wait_queues *queues);
/* Finds the waiter that is first in line for an element that a logged push is about to add.
 * Returns false if there is no such waiter. */
bool wait_queues_turn(struct wait_queues *queues, struct wait_turn *out);
/* After wait_queues_turn, wait_queues_hand reserves elements for that waiter, whose pop the caller
 * runs now and whose proxy it takes over.  wait_queues_pass instead drops what that waiter's queue
 * expects. */
void wait_queues_hand(struct wait_queues *queues);
void wait_queues_pass(struct wait_queues *queues);
/* Tells the waiter that wait_queues_turn has found to run its command now (READY), so that its pop
 * travels while the push is being committed. */
void wait_queues_tell(struct wait_queues *queues);
/* Notes that a pop that the leader ran on a waiter's behalf has been answered.  If its queue entry
 * still exists, the waiter is told that it may run its command (READY). */
void wait_queues_handed(struct wait_queues *queues, uint64_t link, uint64_t id, bool has_taken);
