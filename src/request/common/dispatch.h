/*
 * dispatch.h — the state that all requests of a node share: the data, the executors, and
 * backpressure.
 *
 * An admin command is answered on this node.  A read runs against the store, now or after the
 * unanswered writes of its connection.  A write is prepared and proposed to Raft.  A script, or a
 * transaction over several partitions, runs once at the leader, and its effects are proposed.
 *
 * Read next: request.h, front/front.h (how requests come in), route/route.h.
 */
#pragma once

#include "answer/pending.h"
#include "base/arena.h"
#include "network/server/server.h"
#include "partition/shard.h"
#include "request/common/uncovered_lists.h"

struct ask;
struct asks;
struct block;
struct config;
struct deliveries;
struct evict;
struct forward;
struct front;
struct host;
struct leader_hints;
struct log;
struct members;
struct push;
struct quorum;
struct relay;
struct relief;
struct scrub;
struct snapshots;
struct txns;
struct verify;
struct wait_replicas;

/* Bit flags for the reasons why the node has stopped reading from all client connections. */
enum dispatch_hold {
    /* Too many bytes wait to be written to the log, or the log has no room for the next write
     * yet. */
    HOLD_LOG = 1 << 0,
    HOLD_PAUSE = 1 << 1,   /* CLIENT PAUSE ALL is in force */
    HOLD_FORWARD = 1 << 2, /* too many requests wait for other nodes */
};

/* The log space that a write needs. */
struct log_need {
    /* The number of bytes; 0 means that no space is needed. */
    uint64_t bytes;
    /* True if the write deletes data, and so may use the log's reserve on a full disk. */
    bool frees;
};

/* Paces a cluster member's very large writes, so that other clients get the disks to themselves
 * between them. */
struct large_writes {
    /* The time at which the last very large write was logged, or 0 once it has finished. */
    uint64_t began_ms;
    /* No further very large write begins before this time. */
    uint64_t back_off_until_ms;
    /* The store's entries_applied when the last very large write began.  It shows whether other
     * writes ran meanwhile. */
    uint64_t applied_before;
};

/* The leader's queues of requests that cannot run at once, one per Raft group (queue.c).  They wait
 * for a lock, a disk read, an earlier request, or their turn to run over an overlay of uncommitted
 * writes. */
struct request_queues {
    /* An owned array of queues, indexed by the group's replica slot.  It is NULL until a request
     * has to wait. */
    struct request_queue *of;
    /* An owned array of the indexes of the queues that hold requests. */
    uint32_t *busy;
    /* The number of non-empty queues, which is the length of `busy`. */
    uint32_t count;
    /* The approximate size of all queued requests. */
    uint64_t bytes;
    /* The start time of the loop iteration in which a queue was last served, or began to wait. */
    uint64_t ran_ns;
    /* Key expiry pauses while requests are queued, but may go on once this long has passed since
     * `ran_ns`. */
    uint64_t timeout_ns;
    /* True if a queue has advanced, so that transactions that were waiting behind its requests may
     * proceed. */
    bool has_moved;
};

/* The STRONG reads that wait on this node's replicas for a read index (exec/read/local_reads.h). */
struct local_reads {
    /* An owned array of the waiting reads, in order of arrival. */
    struct local_read *items;
    uint32_t count, capacity;
    struct late_spares spares;
    /* Statistics: the reads that were answered locally, passed to the leader, and answered under a
     * read lease. */
    uint64_t answered, to_leader, leased;
};

/* The requests that are suspected of crashing a node, and must not run again
 * (exec/forward/poison_requests.h). */
struct poison {
    /* An owned array of the requests that are suspected of crashing a node, oldest first. */
    struct suspect *list;
    uint32_t count;
    /* The next two fields identify request executions by their value of current_request.runs; 0
     * means none. */
    /* The request execution that was running at the keepalive thread's last check. */
    uint64_t seen_run;
    /* The request execution that was last reported to the other nodes as a suspect. */
    uint64_t named_run;
};

/* The recent latency of a Raft group's background writes for at-least-once pops
 * (route/pop_redelivery.h). */
struct redeliver_pace {
    /* The latest background write for at-least-once pops was answered at `answered_ms`, and took
     * `latest_ms`. */
    uint64_t answered_ms, latest_ms;
    /* The typical latency: the shorter of the latest two, since one of them may have met a
     * failure. */
    uint64_t usual_ms;
};

/* The number of latency records for the background writes of at-least-once pops.  With more Raft
 * groups than this, groups share a record. */
enum { REDELIVER_PACES = 32 };

/* The state of the background writes that settle, renew and return unacknowledged pops
 * (route/pop_redelivery.h). */
struct redelivery {
    /* An owned list of the background writes for at-least-once pops that are due or in flight. */
    struct redeliver_task *tasks;
    /* The times of the next check for delivered pops to acknowledge (settle), and of the next sweep
     * for unacknowledged pops, whose elements are pushed back. */
    uint64_t settle_ms, sweep_ms;
    /* The earliest time of the next check for delivered pops that need no grace period. */
    uint64_t prompt_ms;
    /* The last value seen of consensus->leadership_changes.  Until `unsteady_ms`, a leader has
     * lately changed or been slow to answer a pop, so clients may be giving up on this node. */
    uint64_t leadership_changes, unsteady_ms;
    /* True once a client has used a queue with redelivery whose workers may claim their jobs. */
    bool has_claimers;
    /* True from the first stage of the node's stop on. */
    bool is_stopping;
    /* True if the last periodic sweep of this node's partitions found records of unacknowledged
     * pops. */
    bool has_records;
    /* True if a write that probes the path to a leader has just been answered.  Its pops are then
     * acknowledged (SETTLE) without waiting for the next periodic check. */
    bool has_probed;
    /* The end of the grace period in which queue workers may still claim their popped jobs, as
     * extended by the last slow request. */
    uint64_t graced_ms;
    /* Statistics of unacknowledged pops: the elements that were pushed back, and the records that
     * were dropped because their key had another type. */
    uint64_t returned, dropped;
    uint64_t returned_logged;
    /* An owned array of REDELIVER_PACES records of the recent latency of the groups' redelivery
     * writes, allocated on first use. */
    struct redeliver_pace *paces;
    struct uncovered_lists uncovered;
};

struct dispatch {
    /* The pointers from here on are borrowed.  The creator of the struct sets them, and zeroes all
     * other fields. */
    /* The front end's state, which is opaque to the executors. */
    struct front *front;
    struct io *io;
    struct log *log;
    struct shard *shard;
    struct server *server;
    struct snapshots *snapshots;
    struct relief *relief;
    struct evict *evict;
    struct scrub *scrub;
    const struct config *config;
    const struct members *members;
    /* The interface through which admin commands see the node. */
    struct host *host;
    struct push *push;
    struct verify *verify;
    struct block *block;
    struct changes *changes;
    /* The borrowed pointers from here on are set only on a cluster member, and are NULL on a
     * standalone node. */
    struct forward *forward;
    struct wait_replicas *acks;
    struct asks *asks;
    struct relay *relay;
    struct txns *txns;
    struct txn_stats *txn_stats;
    struct quorum *quorum;
    const struct leader_hints *hints;

    /* The reasons why no request may begin: a set of enum dispatch_hold. */
    uint32_t holds;
    /* The log space that has to become available before HOLD_LOG is lifted. */
    struct log_need awaited;
    /* The time at which CLIENT PAUSE ends, or 0 if there is no pause. */
    uint64_t pause_until_ms;
    /* The highest transaction timestamp that this node has seen.  The timestamps give older
     * transactions priority for locks (lock_stamp). */
    uint64_t lock_clock;
    struct large_writes large;
    struct poison poison;
    struct request_queues queues;
    struct local_reads local_reads;
    /* An owned list of the admin commands whose replies wait for some event
     * (admin_deferred_replies.c). */
    struct waiting_answer *waiting;
    /* An owned list of the admin commands that wait for a file to be read or written
     * (admin_config_files.c). */
    struct file_waiter *file_waiters;
    /* An owned list of the replies that wait for a file operation to finish
     * (admin_config_files.c). */
    struct file_answer *file_answers;
    /* The owned state of the pops with redelivery (pop_delivery_tracking.h), or NULL before the
     * first such pop. */
    struct deliveries *deliveries;
    struct redelivery redelivery;
    /* An owned table of hashes of the scripts that were seen to need more than their independent
     * keys, which skip the ordering across groups (independent_keys.h).  It may be NULL. */
    uint64_t *strayed_scripts;
    /* Until this time, other nodes may still use the previous key patterns of the setting
     * `independent` (keys that need no ordering across groups). */
    uint64_t patterns_settle_ms;
    /* A scratch buffer for a reply in RESP3 that may be discarded instead of sent. */
    struct buffer captured;
    /* Scratch memory for the prepared arguments of the current requests. */
    struct arena arena;
    uint64_t commands_processed;
};

/* Returns true if some Raft group has entries in flight, or if requests are queued until a group's
 * log has drained. */
bool dispatch_is_busy(const struct dispatch *dispatch);
/* Returns true if keys may be evicted now.  While requests wait for the log to drain, that is
 * allowed only right after some of them have run. */
bool dispatch_lets_evict(const struct dispatch *dispatch);
/* Returns true if the expiry of keys may be logged now: whenever dispatch_lets_evict is true,
 * except during CLIENT PAUSE. */
bool dispatch_lets_log(const struct dispatch *dispatch);
