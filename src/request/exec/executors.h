/*
 * executors.h — what runs a request once the front has admitted it.
 *
 *   dispatch.c      picks the executor, and answers a read that needs none
 *   route.c         finds the request's group, and who leads it: this node or another (forward/)
 *   span.c          hands a request for several groups to the coordinator (txn/)
 *   leader.c        runs a request where its group is led
 *   queue.c         keeps a request until its group's log has drained
 *   lock_wait.c     what a request that waits for a lock claims meanwhile
 *   keyspace.c      KEYS, SCAN, DBSIZE and RANDOMKEY over several groups
 *   flush.c         FLUSHDB in steps
 *   admin.c         commands of the node, whose replies may wait in admin_wait.c
 *   request.c       replying, preparing and keeping
 *   backpressure.c  when the node takes no more
 *
 * Every request that comes here is answered exactly once, now or later.
 */
#pragma once

#include "answer/trace.h"
#include "command/command_table.h"
#include "command/keys/readout.h"
#include "command/sizes.h"
#include "replication/consensus.h"
#include "request/exec/dispatch.h"
#include "request/exec/forward/forward.h"
#include "request/request.h"

struct acl_denial;
struct hash_set;

/* It is argv[1], and intake has found its partition. */
static inline bool has_one_key(const struct command *command)
{
    return command->first_key == 1 && command->last_key == 1 &&
           (command->flags & (COMMAND_MOVABLE_KEYS | COMMAND_KEYSPACE)) == 0;
}

/* The number by which leaders tell a connection from the others of its node (sources.h). */
static inline uint16_t source_number(const struct conn *conn)
{
    return (uint16_t)(conn_id(conn) % UINT16_MAX + 1);
}

/* What a forwarded request says of its connection. */
static inline uint16_t source_of(const struct shard *shard, const struct conn *conn)
{
    bool is_told = conn != NULL && feature_is_on(shard->keyspace.cluster_version, FEATURE_SOURCES);
    return is_told ? source_number(conn) : 0;
}

static inline bool request_is_resp(const struct request *request)
{
    return request->conn != NULL ? conn_info(request->conn)->protocol != PROTOCOL_JSON
                                 : request->is_resp;
}

/* The request replies the same over an overlay, or over copies of its keys. One that speaks of
 * versions, as all of JSON does, or of how a key is stored and used, would not. */
static inline bool request_may_share(const struct request *request)
{
    const struct command *command = request->command;
    return command->parent == NULL && command->id != COMMAND_ID_object &&
           command->id != COMMAND_ID_memory && command->id != COMMAND_ID_setv &&
           command->id != COMMAND_ID_getv && command->id != COMMAND_ID_watch &&
           command->id != COMMAND_ID_readout && request_is_resp(request);
}

/* See command/sizes.h. */
static inline bool request_is_oversized(const struct shard *shard, const struct request *request)
{
    return UNLIKELY(request->wire_bytes > SIZES_PLAIN_BYTES) &&
           sizes_need_overlay(request->command, request->argc, request->argv,
                              shard->keyspace.cluster_version);
}

/* Begins the trace of a request that was picked from a batch; NULL: it gets none. */
static inline struct trace *request_trace(const struct dispatch *dispatch,
                                          const struct request *request, uint32_t batch)
{
    struct traced_request traced = {
        .asker = request->has_asker ? request->asker
                                    : asker_client(request->conn, conn_tickets(request->conn)),
        .command = request->command,
        .argc = request->argc,
        .argv = request->argv,
        .batch = batch,
        .turn_ns = dispatch->shard->now_sampled_ns,
    };
    return trace_begin(dispatch->shard->answers.tracer, &traced);
}

/* ── dispatch.c ──────────────────────────────────────────────────────────────────────────────── */

void dispatch_run(struct dispatch *dispatch, struct request *request);
/* Runs a read against what is applied here, and replies. */
void read_now(struct dispatch *dispatch, struct request *request);
/* A copy of a read for the layers below, which run it later. */
struct late_request *request_late(const struct dispatch *dispatch, struct request *request);
/* See shard_meets_due. */
bool request_meets_due(const struct dispatch *dispatch, const struct request *request);

/* ── request.c ───────────────────────────────────────────────────────────────────────────────── */

/* Opens the reply, wherever its place is. */
static inline struct reply *request_reply_begin(struct dispatch *dispatch,
                                                const struct request *request)
{
    return request->has_asker ? answer_begin(&dispatch->shard->answers, &request->asker)
                              : conn_reply_begin(request->conn, request->id);
}
void request_reply_end(struct dispatch *dispatch, const struct request *request,
                       const struct reply *reply);
/* The whole reply is this error, or this value in RESP3. */
void request_fail(struct dispatch *dispatch, const struct request *request, const char *message);
void request_replay(struct dispatch *dispatch, const struct request *request, struct slice resp);
/* The reply that follows says why the request does not run. */
void request_note_rejected(struct dispatch *dispatch, struct request *request);
/* The request does not run, and this error says why. */
void request_reject(struct dispatch *dispatch, struct request *request, const char *message);
__attribute__((format(printf, 3, 4))) void
request_rejectf(struct dispatch *dispatch, struct request *request, const char *format, ...);
/* Likewise, because its user may not send it. */
void request_deny(struct dispatch *dispatch, struct request *request,
                  const struct acl_denial *denial);
/* Begins a reply in dispatch->captured, which may turn out not to be the final one. */
void capture_begin(struct dispatch *dispatch, struct reply *capture);
/* Gives the reply a place, so that it can come later. */
const struct asker *request_asker(struct request *request);
/* Calls command_prepare with the time at which the command is to run. False: it has replied. */
bool request_prepare(struct dispatch *dispatch, struct request *request, struct command_ctx *ctx);
/* A copy that owns its arguments. The request has an asker. */
struct request *request_copy(const struct request *request);
void request_free(struct request *copy);

/* ── backpressure.c ──────────────────────────────────────────────────────────────────────────── */

extern const char error_disk_full[], error_out_of_memory[], error_client_gone[];
/* It is a write that is refused above maxmemory. */
bool request_needs_memory(const struct request *request);
/* Why this node refuses the write right now, or NULL. */
const char *write_refusal_here(const struct dispatch *dispatch, const struct request *request);
/* Of a request that this node makes up: nothing holds it back right now. */
bool request_may_begin(const struct dispatch *dispatch, const struct request *request);
/* True: the log has no room for the write yet, and no connection is read until it has. */
bool backpressure_awaits_room(struct dispatch *dispatch, const struct request *request,
                              uint64_t queued_bytes);
void backpressure_hold(struct dispatch *dispatch, enum dispatch_hold reason, bool on);
/* Stops reading if the requests that have just begun were too many. */
void backpressure_check(struct dispatch *dispatch);
/* The holds whose cause is over, and the function that lifts them. */
uint32_t backpressure_ended(const struct dispatch *dispatch);
void backpressure_lift(struct dispatch *dispatch);

/* ── route.c ─────────────────────────────────────────────────────────────────────────────────── */

extern const char route_crossslot[];
/* A prepared read, and a write that is not prepared yet. */
void route_read(struct dispatch *dispatch, struct request *request);
void route_write(struct dispatch *dispatch, struct request *request);
/* What the leader of the cluster decides, and this node does not, or not yet. */
void route_to_leader(struct dispatch *dispatch, struct request *request);
/* A pop that its client cannot repeat, so that this node has to find out what became of it. */
static inline bool request_is_pop(const struct request *request)
{
    return UNLIKELY((request->command->flags & (COMMAND_POPS | COMMAND_TRANSACTION)) != 0) &&
           request->origin.node == 0 &&
           (command_effect(request->command, request->argc, request->argv) & COMMAND_POPS) != 0;
}
/* Gives the reply a place, and fills in the plan except for the scope. */
void request_plan(const struct dispatch *dispatch, struct request *request, bool is_write);
/* Here, or to the partition's leader. */
void route_one(struct dispatch *dispatch, struct request *request);
/* False when some key is outside the scope: what is run there may touch nothing else. */
bool route_keys_belong(const struct shard *shard, const struct command *command, uint32_t argc,
                       const struct slice *argv, uint32_t scope);

/* Whether this node's replica may answer the connection's reads at level ANY. */
bool route_may_read_replica(const struct dispatch *dispatch, const struct replica *replica,
                            const struct conn *conn);

/* Nothing was done here: it goes back to the node that sent it, or waits for a leader. */
void route_not_now(struct dispatch *dispatch, struct request *request);

/* The group takes nothing more right now.  The request waits here, also that of another node, and
 * runs when there is room (forward.h). */
void route_wait_for_room(struct dispatch *dispatch, struct request *request);

/* The level at which a client's read is to be answered. */
enum consistency request_level(const struct dispatch *dispatch, const struct request *request);
/* The number under which a client's requests are remembered: never that of a node. */
uint64_t session_of_client(struct slice client);

/* ── span.c ──────────────────────────────────────────────────────────────────────────────────── */

static inline bool span_is_on(const struct dispatch *dispatch)
{
    return dispatch->txns != NULL &&
           feature_is_on(dispatch->shard->keyspace.cluster_version, FEATURE_TRANSACTIONS);
}
/* The connection has requests with the coordinator. */
static inline bool span_holds(struct conn *conn)
{
    return conn != NULL && UNLIKELY(conn_info(conn)->last_spanning != NULL);
}
/* With ordered-pipelines: it must not take effect before an earlier one of its connection. */
bool span_keeps_order(const struct dispatch *dispatch, const struct request *request);
/* The group that is sure to run it; SCOPE_NONE: it may need others. */
uint32_t span_group_of(const struct dispatch *dispatch, const struct request *request);
/* Whether all that its connection has under way has gone straight to the request's group. */
bool span_may_follow(const struct dispatch *dispatch, const struct request *request);
/* Before the request goes straight to its group. */
void span_note_direct(const struct dispatch *dispatch, const struct request *request);
/* True: the coordinator has it.  Else it goes to its group, or in parts. */
bool span_takes(struct dispatch *dispatch, const struct request *request);

/* ── leader.c: `replica` leads ───────────────────────────────────────────────────────────────── */

void leader_run(struct dispatch *dispatch, struct replica *replica, struct request *request);

/* The same for what needs no overlay and whose turn it is.  Nothing was done unless PROPOSE_OK.
 * With PROPOSE_BUSY it may have set request->may_not_fit: then the request needs an overlay. */
enum propose_result leader_try(struct dispatch *dispatch, struct replica *replica,
                               struct request *request);

enum admission {
    ADMISSION_RUNS,
    ADMISSION_ANSWERED, /* memory, the disks or a partition that it needs do not let it run */
    ADMISSION_WAITS,    /* for the next leader, because this one's disk is full */
};
enum admission leader_admits(struct dispatch *dispatch, const struct replica *replica,
                             struct request *request);

/* Before a write is refused.  True: it was carried out earlier, and has got that answer. */
COLD bool leader_answer_again(struct dispatch *dispatch, const struct request *request);

/* A member that holds the group and has no memory left; 0: none. */
uint64_t leader_full_member(const struct dispatch *dispatch, const struct replica *replica);
/* Why a damaged or disputed partition is not served. */
void leader_reply_unfit(const struct shard *shard, uint32_t partition, struct reply *reply);
/* A transaction across groups holds one of its keys, or may do so. */
bool leader_is_locked(const struct dispatch *dispatch, const struct replica *replica,
                      const struct request *request);

/* Fills an empty set with the keys for which it may be. */
void leader_wants_keys(const struct dispatch *dispatch, const struct replica *replica,
                       const struct request *request, struct hash_set *out);

/* Whether no partition that it needs is damaged or disputed; else it has got that answer. */
bool leader_serves(struct dispatch *dispatch, struct request *request);

/* ── queue.c ─────────────────────────────────────────────────────────────────────────────────── */

/* Whether requests wait in the group: then writes, and what follows one, wait behind them. */
bool queue_holds(const struct dispatch *dispatch, const struct replica *replica);

/* Before a request goes to forward.c that may follow one in the queue: this node's own clients' go
 * there first. */
void queue_pass_on(struct dispatch *dispatch, const struct replica *replica);

/* Keeps a copy. */
void queue_add(struct dispatch *dispatch, const struct replica *replica,
               const struct request *request, bool needs_overlay);

/* Whether a transaction across groups (txn/txn.h) of this age has to let requests of the queue go
 * first, before it locks these keys. */
bool queue_goes_first(struct dispatch *dispatch, const struct replica *replica, uint64_t stamp,
                      const struct hash_set *keys);
/* Locks of the partition were released. */
void queue_unblock(struct dispatch *dispatch, uint32_t partition);

/* Gives back what waits for a term that is over, so that nothing overtakes it. */
void queues_give_back(struct dispatch *dispatch);

void queues_resume(struct dispatch *dispatch);
uint64_t queues_deadline_ms(const struct dispatch *dispatch);
void queues_free(struct dispatch *dispatch);

/* ── keyspace.c ──────────────────────────────────────────────────────────────────────────────── */

/* `shown`: of each partition, whether it is looked at; NULL: all are. */
void route_keyspace(struct dispatch *dispatch, struct request *request, const bool *shown);

/* ── flush.c ─────────────────────────────────────────────────────────────────────────────────── */

/* Takes a FLUSHDB that is too large to be atomic. False: it is to run like any other write. */
bool flush_takes(struct dispatch *dispatch, const struct request *whole);
bool flush_has_work(const struct dispatch *dispatch);
void flush_resume(struct dispatch *dispatch);
void flush_free(struct dispatch *dispatch);

/* ── admin.c, admin_wait.c ───────────────────────────────────────────────────────────────────── */

/* Runs a command of the node or the cluster. */
void admin_run(struct dispatch *dispatch, struct request *request);
/* The same for one that never waits, into any reply. */
void admin_run_into(struct dispatch *dispatch, const struct request *request, struct reply *reply);
/* Leaves the answer to admin_answer_waiting. */
void waiting_begin(struct dispatch *dispatch, struct request *request,
                   const struct command_ctx *ctx);
/* When the first one is late; UINT64_MAX: none will be. */
uint64_t waiting_deadline_ms(const struct dispatch *dispatch);
void waiting_free(struct dispatch *dispatch);
