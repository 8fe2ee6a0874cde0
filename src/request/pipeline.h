/*
 * pipeline.h — from a connection's bytes to the shard, and what stands in between.
 *
 * For each request: find the command, check authentication and arity, then send it one of four
 * ways: an admin command answers here; a read runs against the shard now, or behind the writes its
 * connection still has under way; a write is prepared and proposed; a transaction over several
 * partitions, or a script, waits until its group's log has drained.  Requests of a pipeline are
 * taken in batches so that the memory their keys need is fetched while others run.
 *
 * While something holds the pipeline (CLIENT PAUSE, a log without room) requests that may not run
 * are kept in arrival order and run when it is over; meanwhile no more are read.
 */
#pragma once

#include "base/arena.h"
#include "network/server/server.h"
#include "partition/shard.h"
#include "request/poison.h"
#include "request/rates.h"
#include "request/read/local_reads.h"
#include "request/script_uses.h"

struct asks;
struct block;
struct wait_replicas;
struct config;
struct evict;
struct forward;
struct host;
struct leader_hints;
struct members;
struct push;
struct relay;
struct relief;
struct scrub;
struct quorum;
struct remote_request;
struct snapshots;
struct txns;
struct verify;

/* Why requests are not being read.  A set. */
enum pipeline_hold {
    HOLD_LOG = 1 << 1,     /* more is appended than may be pending, or than there is room for */
    HOLD_PAUSE = 1 << 2,   /* CLIENT PAUSE ALL */
    HOLD_KEPT = 1 << 3,    /* too many requests are kept already */
    HOLD_FORWARD = 1 << 4, /* too much waits for other nodes */
};

/* A member's writes that are so large that others would feel them. */
struct large_writes {
    uint64_t began_ms;       /* when the last one went into the log; 0: it is through */
    uint64_t rest_until_ms;  /* no other one before */
    uint64_t applied_before; /* entries_applied when it began */
};

/* Requests that wait for a group's log to drain (pipeline_queue.c). */
struct request_queues {
    struct request_queue *of; /* owned, by the slot of the group; NULL until one waits */
    uint32_t *busy;           /* owned: the slots with requests */
    uint32_t count;           /* of those */
    uint64_t ran_ns;          /* the turn in which one of them was last served, or began to wait */
    uint64_t patience_ns;     /* so long after that, keys may expire all the same */
    bool has_moved;           /* one that kept transactions back (queue_stamp) */
};

/* A script runs long on another node (control/busy_script.h). */
struct busy_elsewhere {
    uint64_t number; /* of the run; 0: none does */
    uint64_t node, until_ms;
    bool is_function;
    bool is_killed; /* a client of this node wants that */
};

struct pipeline {
    /* Borrowed; whoever makes it names them, and begins with zeros for all else. */
    struct io *io;
    struct shard *shard;
    struct server *server;
    struct snapshots *snapshots;
    struct relief *relief;
    struct evict *evict;
    struct scrub *scrub;
    const struct config *config;
    const struct members *members;
    struct host *host;       /* what admin commands see */
    struct forward *forward; /* a member's, as `acks`; else NULL */
    struct wait_replicas *acks;
    struct asks *asks;
    struct relay *relay; /* likewise */
    struct txns *txns;   /* likewise */
    struct push *push;
    struct quorum *quorum;            /* likewise */
    const struct leader_hints *hints; /* likewise */
    struct verify *verify;
    struct block *block;
    struct large_writes large;
    struct busy_elsewhere busy;
    struct poison poison;
    bool is_loading; /* the data is not there yet: only what needs none runs */
    uint32_t holds;  /* enum pipeline_hold */
    struct request_queues queues;
    struct local_reads local_reads;
    struct late_request *held_first, *held_last; /* owned, in arrival order */
    uint32_t held_count;
    uint64_t pause_until_ms;        /* CLIENT PAUSE; 0: none */
    struct waiting_answer *waiting; /* owned list: SAVE and WAITAOF */
    struct buffer captured;         /* scratch: a reply in RESP3 that may not be the answer */
    struct arena arena;             /* scratch: the arguments of an EXEC */
    struct arena names;             /* scratch: keys with their database, of a batch */
    struct staged *singles;         /* owned: pipeline_singles.c */
    uint32_t singles_count;
    struct flushing *flushings; /* owned list: FLUSHDBs under way */
    struct lookup *lookups;     /* owned: the catalog has answered them (pipeline_catalog.c) */
    struct recent_script *recent_scripts; /* owned: likewise; NULL: none */
    struct script_uses script_uses;
    struct sync *syncs; /* list: RDB files on their way to clients */
    uint64_t commands_processed;
    uint64_t writes_refused;
    struct rates rates; /* owned */
};

void pipeline_deinit(struct pipeline *pipeline);
/* Takes and runs the complete requests a connection has. */
void pipeline_read(struct pipeline *pipeline, struct conn *conn);
/* An event that the server owns; requests that it brings are run.  Some reads wait for company
 * (pipeline_singles.c): pipeline_run_singles has to follow the last event of an iteration. */
void pipeline_on_event(struct pipeline *pipeline, const struct io_event *event);
void pipeline_run_singles(struct pipeline *pipeline);
/* While a script runs: answers other clients with BUSY, and runs SCRIPT KILL and the like. */
void pipeline_serve_busy(struct pipeline *pipeline);
/* Once per iteration, after apply: lifts holds that are over and runs what was kept. */
void pipeline_resume(struct pipeline *pipeline);
/* CLIENT PAUSE / UNPAUSE (until_ms 0). */
void pipeline_pause(struct pipeline *pipeline, uint64_t until_ms, bool writes_only);
/* Answers SAVE and WAITAOF whose condition has come true. */
void pipeline_answer_waiting(struct pipeline *pipeline);
/* Wants pipeline_resume by this time, in shard time; UINT64_MAX: never. */
uint64_t pipeline_deadline_ms(const struct pipeline *pipeline);
/* Some group has entries under way, or requests wait for one to drain. */
bool pipeline_is_busy(const struct pipeline *pipeline);

/* The groups are about to be others: what waits for one of them goes back to whoever sent it. */
void pipeline_leave_groups(struct pipeline *pipeline);

/* Whether keys may be evicted now: while requests wait for the log to drain, only behind those that
 * have just run. */
bool pipeline_lets_evict(const struct pipeline *pipeline);

/* Whether they may expire: likewise, and not during CLIENT PAUSE. */
bool pipeline_lets_log(const struct pipeline *pipeline);
