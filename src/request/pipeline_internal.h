/*
 * pipeline_internal.h — one request on its way, for the files of the pipeline.
 *
 *   pipeline.c         reading, dispatch, holding back
 *   pipeline_wait.c    answers that wait for the disk or for other nodes
 *   pipeline_multi.c   MULTI ... EXEC, WATCH
 *   pipeline_database.c  the keys of a request get their database
 *   pipeline_busy.c    what other clients get while a script runs long
 *   pipeline_once.c    a write that its client numbers, over RESP
 *   pipeline_flush.c   FLUSHDB where other databases have keys: step by step
 *   pipeline_catalog.c  scripts that need the catalog before they can run
 *   pipeline_sync.c    SYNC: all keys as one RDB file
 *   pipeline_route.c   which group a request is for, and who leads that: this node or another
 *   pipeline_span.c    ... or it is for several: a transaction across groups
 *   pipeline_here.c    it runs on the group's leader
 *   pipeline_queue.c   ... once the group's log has drained
 *   pipeline_keyspace.c  KEYS, SCAN, DBSIZE, RANDOMKEY there: a part for each partition
 *   pipeline_ask.c     admin commands that run on other nodes
 *   pipeline_slots.c   what cluster-aware clients are told: MOVED, CROSSSLOT, CLUSTERDOWN
 */
#pragma once

#include "answer/trace.h"
#include "command/command_table.h"
#include "command/keys/readout.h"
#include "command/sizes.h"
#include "replication/consensus.h"
#include "request/forward/forward.h"
#include "request/pipeline.h"

/* One request: just read, kept from earlier, or passed on by another node. */
struct staged {
    struct conn *conn; /* NULL: another node's */
    const struct slice *argv;
    uint32_t argc;
    struct slice id;           /* JSON id to echo, when not deferred yet */
    const struct slice *typed; /* argv before it was told its database */
    uint32_t typed_argc;
    uint32_t in_database; /* JSON db; see struct request */
    enum consistency consistency;
    uint64_t origin_node, origin_seq; /* JSON client and seq; node 0: none */
    bool has_asker;                   /* the answer has a place already */
    struct asker asker;
    const struct command *command; /* NULL: unknown */
    struct key_place place;
    bool by_slots;       /* came by the slot port */
    bool is_metered;     /* was timed by itself */
    bool has_run;        /* a read that ran and shares the batch's time */
    bool is_rejected;    /* answered without running: no failure of the command's */
    size_t wire_bytes;   /* what it took on the wire */
    struct spool *spool; /* borrowed: where a large one lies; may be NULL */
};

/* ── pipeline.c ──────────────────────────────────────────────────────────────────────────────── */

/* More than a log entry may take: it has to be split, or is oversized. */
static inline bool staged_is_large(const struct staged *staged)
{
    return UNLIKELY(staged->wire_bytes > VALUE_BYTES_MAX);
}

/* It is argv[1], and staging has found its partition. */
static inline bool has_one_key(const struct command *command)
{
    return command->first_key == 1 && command->last_key == 1 &&
           (command->flags & (COMMAND_MOVABLE_KEYS | COMMAND_KEYSPACE)) == 0;
}

/* See command/sizes.h. */
static inline bool staged_is_oversized(const struct shard *shard, const struct staged *staged)
{
    return UNLIKELY(staged->wire_bytes > SIZES_PLAIN_BYTES) &&
           sizes_need_overlay(staged->command, staged->argc, staged->argv,
                              shard->keyspace.cluster_version);
}

/* Stages the next requests of a connection, at most PIPELINE_BATCH; returns how many. */
uint32_t batch_take(struct pipeline *pipeline, struct conn *conn, struct staged *batch);
/* Fetches their keys; returns the time, for the next two. */
uint64_t batch_begin(struct pipeline *pipeline, const struct staged *batch, uint32_t count);
/* Requests of one connection; returns how many it has not given back. */
uint32_t batch_run(struct pipeline *pipeline, struct staged *batch, uint32_t count,
                   uint64_t start_ns);
void batch_end(struct pipeline *pipeline, const struct staged *batch, uint32_t count,
               uint64_t start_ns);
/* Runs what was taken and all else that the connection has, and ends its pass. */
void batch_read_on(struct pipeline *pipeline, struct conn *conn, struct staged *batch,
                   uint32_t count);

extern const char pipeline_disk_full[], pipeline_out_of_memory[];
/* Opens the answer to a request, wherever its place is. */
struct reply *pipeline_answer_begin(struct pipeline *pipeline, const struct staged *staged);
void pipeline_answer_end(struct pipeline *pipeline, const struct staged *staged,
                         const struct reply *reply);
void pipeline_answer_error(struct pipeline *pipeline, const struct staged *staged,
                           const char *message);
/* The answer that follows says why the request does not run. */
void pipeline_note_rejected(struct pipeline *pipeline, struct staged *staged);
/* The place of an answer that is given later. */
const struct asker *pipeline_asker(struct staged *staged);
/* command_prepare, with the time at which the command is to run; false when that was the answer. */
bool pipeline_prepare(struct pipeline *pipeline, struct staged *staged, struct command_ctx *ctx);
/* Runs what was checked: a read, a write, or what looks at the node. */
void pipeline_run(struct pipeline *pipeline, struct staged *staged);
/* Of a request that this node makes up: nothing holds it back right now. */
bool pipeline_may_begin(const struct pipeline *pipeline, const struct staged *staged);
/* A write that is refused over maxmemory. */
bool pipeline_needs_memory(const struct staged *staged);
/* Why writes are refused right now, or NULL. */
const char *pipeline_refusal(const struct pipeline *pipeline, const struct staged *staged);
/* Runs a read against what is applied here, and answers. */
void pipeline_read_now(struct pipeline *pipeline, struct staged *staged);
/* Runs what looks at the node or the cluster, and answers, or sees to it that it is answered. */
void pipeline_run_admin(struct pipeline *pipeline, struct staged *staged);
/* The same for what is answered at once, into any reply. */
void pipeline_run_into(struct pipeline *pipeline, const struct staged *staged, struct reply *reply);
/* A copy that can run later. */
struct late_request *pipeline_late(const struct pipeline *pipeline, struct staged *staged);
/* See shard_meets_due. */
bool pipeline_meets_due(const struct pipeline *pipeline, const struct staged *staged);
/* The origin of a write whose client numbers its requests; node 0: it does not. */
static inline struct request_origin pipeline_origin(const struct staged *staged)
{
    return (struct request_origin){ staged->origin_node, SESSION_CLIENT_BOOT, staged->origin_seq,
                                    staged->origin_seq, 0 };
}

/* Begins the trace of a request that was picked from a batch; NULL: it gets none. */
static inline struct trace *pipeline_trace(const struct pipeline *pipeline,
                                           const struct staged *staged, uint32_t batch)
{
    struct traced_request request = {
        .asker = staged->has_asker ? staged->asker
                                   : asker_client(staged->conn, conn_tickets(staged->conn)),
        .command = staged->command,
        .argc = staged->argc,
        .argv = staged->argv,
        .batch = batch,
        .turn_ns = pipeline->shard->now_sampled_ns,
    };
    return trace_begin(pipeline->shard->answers.tracer, &request);
}

/* ── pipeline_multi.c ────────────────────────────────────────────────────────────────────────── */

/* True when the request was queued, or was EXEC or WATCH: it is answered, or will be. */
bool multi_takes(struct pipeline *pipeline, struct staged *staged);
/* A request was refused before it could be queued: so will be EXEC. */
void multi_note_refused(const struct staged *staged);
/* An EXEC whose connection does not know yet what it watches. */
bool multi_awaits_watch(const struct staged *staged);
static inline bool multi_must_wait(const struct staged *staged)
{
    return staged->command != NULL && (staged->command->flags & COMMAND_TRANSACTION) != 0 &&
           multi_awaits_watch(staged);
}
/* What the connection's EXEC will log beyond its own arguments. */
size_t multi_bytes(struct conn *conn);

/* ── pipeline_database.c ─────────────────────────────────────────────────────────────────────── */

/* A request enters: from now on its keys have the form of base/database.h, and what looks at all
 * keys is told its database (command_scope).  The old arguments stay in `typed`. */
void database_enter(struct pipeline *pipeline, struct staged *staged);
/* True for a SELECT that will succeed. */
bool database_selected(const struct command *command, uint32_t argc, const struct slice *argv,
                       uint32_t *out_database);

/* ── pipeline_once.c ─────────────────────────────────────────────────────────────────────────── */

/* ONCE client seq command ...: what follows becomes the request, and the rest says where it comes
 * from.  What is not well formed stays ONCE, which answers why (cmd_once.c). */
void once_unwrap(struct staged *staged);
static inline void once_enter(struct staged *staged)
{
    if (UNLIKELY(staged->command != NULL && staged->command->id == COMMAND_ID_once)) {
        once_unwrap(staged);
    }
}

/* ── pipeline_flush.c ────────────────────────────────────────────────────────────────────────── */

/* Takes a FLUSHDB that is too much for one moment; false: it is to run like any other write. */
struct routed;
bool flush_takes(struct pipeline *pipeline, const struct routed *whole);
/* Goes on with all of them. */
void flush_resume(struct pipeline *pipeline);
/* True while the connection's next requests have to wait for one. */
bool flush_holds(const struct pipeline *pipeline, const struct conn *conn);
void flush_free(struct pipeline *pipeline);

/* ── pipeline_catalog.c ──────────────────────────────────────────────────────────────────────── */

/* True: it is answered, or runs when the catalog has answered.  Else it is to run now, perhaps with
 * other arguments. */
bool catalog_takes_any(struct pipeline *pipeline, struct staged *staged);
/* The same, quicker for most commands but EXEC. */
static inline bool catalog_takes(struct pipeline *pipeline, struct staged *staged)
{
    return UNLIKELY((staged->command->flags & COMMAND_NOSCRIPT) != 0) &&
           catalog_takes_any(pipeline, staged);
}
/* A split has taken the request's keys away from the catalog, and this node has that as it was when
 * its group ended: it can attach the code. */
bool catalog_is_missed(const struct pipeline *pipeline, const struct staged *staged);
void catalog_attach_own(struct pipeline *pipeline, struct staged *staged);

/* The request goes to pipeline_run again when this asker has been answered. */
struct asker catalog_put_off(struct pipeline *pipeline, struct staged *staged);
bool catalog_has_work(const struct pipeline *pipeline);
void catalog_resume(struct pipeline *pipeline);
void catalog_free(struct pipeline *pipeline);

/* ── pipeline_sync.c ─────────────────────────────────────────────────────────────────────────── */

/* False: its client wants to be a replica, and the command is to say that it cannot. */
bool sync_takes(struct pipeline *pipeline, struct staged *staged);
void sync_resume(struct pipeline *pipeline);
uint64_t sync_deadline_ms(const struct pipeline *pipeline);
void sync_free(struct pipeline *pipeline);

/* ── pipeline_route.c ────────────────────────────────────────────────────────────────────────── */

extern const char route_crossslot[];
/* A prepared read, and a write that is not prepared yet. */
void route_read(struct pipeline *pipeline, struct staged *staged);
void route_write(struct pipeline *pipeline, struct staged *staged);
/* What the leader of the cluster decides, and this node does not, or not yet. */
void route_to_leader(struct pipeline *pipeline, struct staged *staged);
static const uint32_t SCOPE_NONE = UINT32_MAX; /* it is for several groups */
/* A request for one group, or a part of one. */
struct routed {
    struct staged staged; /* with an asker */
    uint32_t scope;       /* the one partition that it is about; else the number of its group */
    bool is_write;
    bool follows_writes;
    bool is_partial;
    bool is_again;    /* it was with forward.c when the groups changed, and goes there again */
    bool may_not_fit; /* into memory: it runs over an overlay, where it can be refused */
    uint16_t source;  /* of another node's: forward_request.source */
    enum consistency level; /* of a read */
    struct request_origin origin;
};
/* A pop that its client cannot repeat, so that this node has to find out what became of it. */
static inline bool routed_is_pop(const struct routed *routed)
{
    const struct staged *staged = &routed->staged;
    return UNLIKELY((staged->command->flags & (COMMAND_POPS | COMMAND_TRANSACTION)) != 0) &&
           routed->origin.node == 0 &&
           (command_effect(staged->command, staged->argc, staged->argv) & COMMAND_POPS) != 0;
}
/* Gives the answer a place; the scope is still to be set. */
struct routed routed_of(const struct pipeline *pipeline, struct staged *staged, bool is_write);
/* Here, or to the partition's leader. */
void route_one(struct pipeline *pipeline, struct routed *routed);
/* True while reads before it on its connection, which compare replicas, might find this write: it
 * is to be given back, and comes again when they are answered. */
bool route_must_wait(const struct pipeline *pipeline, const struct staged *staged);
/* The same of a request that was kept; false: when it is its turn. */
bool route_may_follow(const struct late_request *late);
/* False when some key is outside the scope: what is run there may touch nothing else. */
bool route_keys_belong(const struct shard *shard, const struct command *command, uint32_t argc,
                       const struct slice *argv, uint32_t scope);

/* Whether this node's replica may answer the connection's reads at level ANY. */
bool route_may_read_replica(const struct pipeline *pipeline, const struct replica *replica,
                            const struct conn *conn);

/* Nothing was done here: it goes back to the node that sent it, or waits for a leader. */
void route_not_now(struct pipeline *pipeline, const struct routed *routed);

/* The group takes nothing more right now.  The request waits here, also that of another node, and
 * runs when there is room (forward.h). */
void route_wait_for_room(struct pipeline *pipeline, const struct routed *routed);

/* The level at which a client's read is to be answered. */
enum consistency pipeline_level(const struct pipeline *pipeline, const struct staged *staged);
/* The number under which a client's requests are remembered: never that of a node. */
uint64_t pipeline_session(struct slice client);

/* ── pipeline_span.c ─────────────────────────────────────────────────────────────────────────── */

static inline bool span_is_on(const struct pipeline *pipeline)
{
    return pipeline->txns != NULL &&
           feature_is_on(pipeline->shard->keyspace.cluster_version, FEATURE_TRANSACTIONS);
}
/* The connection has requests with the coordinator. */
static inline bool span_holds(struct conn *conn)
{
    return conn != NULL && UNLIKELY(conn_info(conn)->last_spanning != NULL);
}
/* Of the next request of such a connection: it is to be given back. */
bool span_must_wait(const struct staged *staged);
/* True: the coordinator has it.  Else it goes to its group, or in parts. */
bool span_takes(struct pipeline *pipeline, const struct routed *routed);

/* ── pipeline_here.c: `replica` leads ────────────────────────────────────────────────────────── */

void here_run(struct pipeline *pipeline, struct replica *replica, struct routed *routed);

/* The same for what needs no overlay and whose turn it is.  Nothing was done unless PROPOSE_OK.
 * With PROPOSE_BUSY it may have set routed->may_not_fit: then the request needs an overlay. */
enum propose_result here_try(struct pipeline *pipeline, struct replica *replica,
                             struct routed *routed);

enum admission {
    ADMISSION_RUNS,
    ADMISSION_ANSWERED, /* memory, the disks or a partition that it needs do not let it run */
    ADMISSION_WAITS,    /* for the next leader, because this one's disk is full */
};
enum admission here_admits(struct pipeline *pipeline, const struct replica *replica,
                           struct routed *routed);

/* Before a write is refused.  True: it was carried out earlier, and has got that answer. */
COLD bool here_answer_again(struct pipeline *pipeline, const struct routed *routed);

/* A member that holds the group and has no memory left; 0: none. */
uint64_t here_full_member(const struct pipeline *pipeline, const struct replica *replica);
/* Why a damaged or disputed partition is not served. */
void here_reply_unfit(const struct shard *shard, uint32_t partition, struct reply *reply);
/* A transaction across groups holds one of its keys, or may do so. */
bool here_is_locked(const struct pipeline *pipeline, const struct replica *replica,
                    const struct routed *routed);

/* The same for the partitions alone. */
bool here_serves(struct pipeline *pipeline, struct routed *routed);

/* ── pipeline_queue.c ────────────────────────────────────────────────────────────────────────── */

/* Whether requests wait in the group: then writes, and what follows one, wait behind them. */
bool queue_holds(const struct pipeline *pipeline, const struct replica *replica);

/* Before a request goes to forward.c that may follow one in the queue: this node's own clients' go
 * there first. */
void queue_pass_on(struct pipeline *pipeline, const struct replica *replica);

/* Keeps a copy. */
void queue_add(struct pipeline *pipeline, const struct replica *replica,
               const struct routed *routed, bool needs_overlay);

/* The age of the requests that wait in the group, to transactions across groups (txn/txn.h); 0:
 * none do. */
uint64_t queue_stamp(struct pipeline *pipeline, const struct replica *replica);
/* Locks of the partition were released. */
void queue_unblock(struct pipeline *pipeline, uint32_t partition);

/* Gives back what waits for a term that is over, so that nothing overtakes it. */
void queues_give_back(struct pipeline *pipeline);

void queues_resume(struct pipeline *pipeline);
uint64_t queues_deadline_ms(const struct pipeline *pipeline);
void queues_free(struct pipeline *pipeline);

/* ── pipeline_ask.c ──────────────────────────────────────────────────────────────────────────── */

/* COMMAND_WAIT_NODES. */
void pipeline_ask_nodes(struct pipeline *pipeline, struct staged *staged,
                        const struct command_ctx *ctx);

/* ── pipeline_wait.c ─────────────────────────────────────────────────────────────────────────── */

/* Leaves the answer to pipeline_answer_waiting. */
void waiting_begin(struct pipeline *pipeline, struct staged *staged, const struct command_ctx *ctx);
/* When the first one is late; UINT64_MAX: none will be. */
uint64_t waiting_deadline_ms(const struct pipeline *pipeline);
void waiting_free(struct pipeline *pipeline);

/* ── pipeline_keyspace.c ─────────────────────────────────────────────────────────────────────── */

/* `shown`: of each partition, whether it is looked at; NULL: all are. */
void route_keyspace(struct pipeline *pipeline, struct staged *staged, const bool *shown);

/* ── pipeline_slots.c ────────────────────────────────────────────────────────────────────────── */

/* A request that came by the slot port: false when it has been answered, as it may not run here. */
MUST_USE bool slots_admit(struct pipeline *pipeline, struct staged *staged);

/* ── pipeline_version.c ──────────────────────────────────────────────────────────────────────── */

static inline bool version_is_behind(const struct pipeline *pipeline)
{
    return UNLIKELY(pipeline->shard->keyspace.cluster_version < VERSION_ALL_REQUESTS);
}
/* Answers and returns true when a checked request needs a later version. */
bool version_refuses(struct pipeline *pipeline, struct staged *staged);

/* ── pipeline_acl.c ──────────────────────────────────────────────────────────────────────────── */

/* True for most requests that acl_admits would let pass, and quicker. */
bool acl_plainly_admits(const struct pipeline *pipeline, const struct staged *staged);
/* False, and it is answered: the connection's user may not send this, or one of these calls. */
bool acl_admits(struct pipeline *pipeline, struct staged *staged);
bool acl_admits_calls(struct pipeline *pipeline, struct staged *staged, uint32_t argc,
                      const struct slice *argv);
/* It is a login that has to wait: its connection rests, and it is to be given back. */
bool acl_login_waits(struct pipeline *pipeline, const struct staged *staged);
/* How long it would have to; 0 for what is no login. */
struct call;
uint32_t acl_login_wait_ms(const struct pipeline *pipeline, struct conn *conn,
                           const struct call *call);

/* ── pipeline_busy.c ─────────────────────────────────────────────────────────────────────────── */

/* A script runs long on another node.  True: the request was answered, with BUSY or as a kill. */
bool busy_takes(struct pipeline *pipeline, struct staged *staged);
