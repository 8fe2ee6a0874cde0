/*
 * pipeline.c — see pipeline.h.  Order: reading, dispatch, reads, room for writes, admin commands,
 * holding.
 */
#include "request/pipeline_internal.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/prefetch.h"
#include "command/command_table.h"
#include "command/fetch.h"
#include "command/once.h"
#include "config/config.h"
#include "io/io.h"
#include "meta/members.h"
#include "partition/locks.h"
#include "partition/memory/evict.h"
#include "partition/settled.h"
#include "request/block/block.h"
#include "request/push/pipeline_push.h"
#include "request/txn/txn.h"

/* What an argument may take in the log beyond its bytes.  The records' own headers, at most one a
 * partition, are within what the log keeps in reserve. */
enum { WRITE_ARG_BYTES = 32 };

enum { LARGE_REQUEST_BYTES = 16 << 10 }; /* only few of them may be under way for a connection */

const char pipeline_disk_full[] =
    "MISCONF the disk is full: writes are refused until there is space again (nothing was written)";
const char pipeline_out_of_memory[] = "OOM command not allowed when used memory > 'maxmemory'.";

static ALWAYS_INLINE void dispatch(struct pipeline *pipeline, struct staged *staged);
static ALWAYS_INLINE bool must_hold(struct pipeline *pipeline, const struct staged *staged);
static void hold(struct pipeline *pipeline, struct staged *staged);
static void set_hold(struct pipeline *pipeline, enum pipeline_hold reason, bool on);

void pipeline_deinit(struct pipeline *pipeline)
{
    queues_free(pipeline);
    local_reads_free(&pipeline->local_reads);
    buffer_free(&pipeline->captured);
    arena_free(&pipeline->arena);
    arena_free(&pipeline->names);
    mem_free(pipeline->singles);
    flush_free(pipeline);
    sync_free(pipeline);
    catalog_free(pipeline);
    rates_deinit(&pipeline->rates);
    poison_deinit(&pipeline->poison);
    while (pipeline->held_first != NULL) {
        struct late_request *next = pipeline->held_first->next;
        late_request_free(pipeline->held_first);
        pipeline->held_first = next;
    }
    waiting_free(pipeline);
}

/* ── reading ─────────────────────────────────────────────────────────────────────────────────── */

/* Looks the command up and finds out where its first key lies. */
static ALWAYS_INLINE void stage(struct pipeline *pipeline, struct staged *staged)
{
    staged->command = command_resolve(staged->argc, staged->argv);
    once_enter(staged);
    staged->place.is_known = false;
    database_enter(pipeline, staged);
    if (staged->command == NULL || staged->command->first_key != 1 || staged->argc < 2) {
        return;
    }
    struct keyspace *keyspace = &pipeline->shard->keyspace;
    staged->place.partition = keyspace_partition(keyspace, staged->argv[1]);
    if ((staged->command->flags & COMMAND_WRITE) != 0) {
        return; /* hashed and fetched at apply */
    }
    staged->place.hash = keyspace_hash(keyspace, staged->argv[1]);
    staged->place.is_known = true;
}

/* Takes up to a batch of requests.  Stops behind one after which the rest may have to wait, or be
 * read under another protocol. */
uint32_t batch_take(struct pipeline *pipeline, struct conn *conn, struct staged *batch)
{
    uint32_t most = PIPELINE_BATCH - pipeline->singles_count; /* all may have to be given back */
    uint32_t count = 0;
    bool by_slots = conn_by_slots(conn);
    struct request request;
    arena_reset(&pipeline->names);
    while (count < most && conn_next_request(conn, &request)) {
        struct staged *staged = &batch[count++];
        staged->conn = conn;
        staged->argv = request.argv;
        staged->argc = request.argc;
        staged->id = request.id;
        staged->in_database = request.in_database;
        staged->consistency = request.consistency;
        staged->origin_node = request.client.size == 0 ? 0 : pipeline_session(request.client);
        staged->origin_seq = request.seq;
        staged->by_slots = by_slots;
        staged->has_asker = false;
        staged->has_run = false;
        staged->is_rejected = false;
        staged->wire_bytes = request.wire_bytes;
        staged->spool = staged_is_large(staged) ? conn_spool(conn) : NULL;
        stage(pipeline, staged);
        const struct command *command = staged->command;
        if (command == NULL || command->spread >= SPREAD_EFFECTS || block_is_for(command) ||
            (command->flags & (COMMAND_WRITE | COMMAND_READ)) == 0) {
            if (command != NULL && (command->flags & COMMAND_NOAUTH) != 0 &&
                acl_login_waits(pipeline, staged)) {
                conn_untake(conn, 1);
                count--;
            }
            break;
        }
    }
    return count;
}

/* A member looks at its replica, and at what the connection has seen, before it looks at a key. */
static void fetch_routes(const struct consensus *consensus, const struct staged *batch,
                         uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        if (batch[i].place.is_known) {
            prefetch_line(&consensus_replica(consensus, batch[i].place.partition)->role);
            prefetch_line(conn_seen_of(batch[i].conn, batch[i].place.partition >>
                                                          consensus->shift << consensus->shift));
        }
    }
}

/* Otherwise STRONG reads wait for an index, and their keys are fetched then (local_reads.h). */
static bool reads_soon(const struct consensus *consensus, struct replica *replica)
{
    return replica_is_leader(replica) &&
           (consensus->now_ms < replica_lease_until_ms(replica) || !replica_is_drained(replica));
}

static bool is_read_later(const struct pipeline *pipeline, const struct staged *staged)
{
    const struct consensus *consensus = pipeline->shard->consensus;
    return !reads_soon(consensus, consensus_replica(consensus, staged->place.partition)) &&
           pipeline_level(pipeline, staged) == CONSISTENCY_STRONG;
}

/* The keys of a batch's reads wait for memory together. */
static void fetch_keys(const struct pipeline *pipeline, const struct staged *batch, uint32_t count)
{
    const struct keyspace *keyspace = &pipeline->shard->keyspace;
    const struct consensus *consensus = pipeline->shard->consensus;
    struct replica *whole = consensus_whole(consensus);
    bool reads_all = whole != NULL && reads_soon(consensus, whole);
    if (whole == NULL) {
        fetch_routes(consensus, batch, count);
    }
    struct fetch fetch;
    fetch_begin(&fetch);
    for (uint32_t i = 0; i < count; i++) {
        if (batch[i].place.is_known && (reads_all || !is_read_later(pipeline, &batch[i]))) {
            fetch_add(&fetch, keyspace->partitions[batch[i].place.partition], batch[i].place.hash,
                      batch[i].command, batch[i].argc, batch[i].argv);
        }
    }
    fetch_run(&fetch);
}

/* The reads of a batch share the time it took. */
static void meter_batch(struct pipeline *pipeline, const struct staged *batch, uint32_t count,
                        uint64_t start_ns)
{
    uint64_t took_ns = io_clock_ns(pipeline->io) - start_ns;
    for (uint32_t i = 0; i < count; i++) {
        if (batch[i].has_run) {
            meter_share(pipeline->shard->meter, batch[i].command, took_ns, count);
        }
    }
}

/* Answers and returns true when its client sends more than it may. */
COLD static bool refuse_hasty(struct pipeline *pipeline, struct staged *staged, uint64_t now_ns)
{
    char error[RATES_ERROR_BYTES];
    if (rates_allow(&pipeline->rates, staged->conn, staged->command, now_ns, error)) {
        return false;
    }
    multi_note_refused(staged);
    pipeline_note_rejected(pipeline, staged);
    pipeline_answer_error(pipeline, staged, error);
    return true;
}

/* Whether a request that is refused stands in a transaction depends on those that are held. */
COLD static bool awaits_held(struct conn *conn)
{
    bool has_held = conn_info(conn)->held > 0;
    if (has_held) {
        conn_await_answers(conn);
    }
    return has_held;
}

uint64_t batch_begin(struct pipeline *pipeline, const struct staged *batch, uint32_t count)
{
    uint64_t start_ns = io_clock_ns(pipeline->io);
    /* A lease is looked up at a time after the request arrived. */
    consensus_set_clock(pipeline->shard->consensus, start_ns);
    fetch_keys(pipeline, batch, count);
    return start_ns;
}

/* A request that may block.  So may a ONCE that was not unwrapped: whether it stands in a
 * transaction depends on the requests that are held. */
static ALWAYS_INLINE bool runs_alone(const struct pipeline *pipeline, const struct staged *staged)
{
    return block_is_for(staged->command)
               ? block_may_wait(pipeline->block, staged)
               : staged->command != NULL && UNLIKELY(staged->command->id == COMMAND_ID_once);
}

uint32_t batch_run(struct pipeline *pipeline, struct staged *batch, uint32_t count,
                   uint64_t start_ns)
{
    struct conn *conn = batch[0].conn;
    struct tracer *tracer = pipeline->shard->answers.tracer;
    uint32_t traced = trace_pick(tracer, &tracer->clients, count);
    for (uint32_t i = 0; i < count; i++) {
        /* Large answers, or reads that must not find it: the rest when they are through. */
        bool is_alone = runs_alone(pipeline, &batch[i]);
        if (UNLIKELY(conn_is_full(conn) || route_must_wait(pipeline, &batch[i]) ||
                     push_must_wait(pipeline, &batch[i]) || (is_alone && block_must_follow(conn)) ||
                     (pipeline->rates.is_on && awaits_held(conn)))) {
            conn_untake(conn, count - i);
            count = i;
            break;
        }
        if (UNLIKELY(pipeline->rates.is_on) && refuse_hasty(pipeline, &batch[i], start_ns)) {
            continue;
        }
        struct trace *trace =
            UNLIKELY(i == traced && !is_alone) ? pipeline_trace(pipeline, &batch[i], count) : NULL;
        if (UNLIKELY(must_hold(pipeline, &batch[i]))) {
            hold(pipeline, &batch[i]);
        } else {
            dispatch(pipeline, &batch[i]);
        }
        if (UNLIKELY(trace != NULL)) {
            trace_dispatched(tracer, trace);
        }
        if (is_alone) {
            conn_await_answers(conn);
        }
    }
    tracer->clients.requests += count;
    return count;
}

/* So many requests are with other nodes or with the coordinator that no further one may begin. */
static bool is_backed_up(const struct pipeline *pipeline)
{
    return pipeline->forward != NULL &&
           (forward_is_full(pipeline->forward) || txns_are_full(pipeline->txns));
}

void batch_end(struct pipeline *pipeline, const struct staged *batch, uint32_t count,
               uint64_t start_ns)
{
    meter_batch(pipeline, batch, count, start_ns);
    arena_reset(&pipeline->arena); /* what was prepared is in the log, or copied */
    if (aof_stats(pipeline->shard->aof).pending_bytes > AOF_PENDING_BYTES_MAX) {
        set_hold(pipeline, HOLD_LOG, true);
    }
    if (is_backed_up(pipeline)) {
        set_hold(pipeline, HOLD_FORWARD, true);
    }
}

void batch_read_on(struct pipeline *pipeline, struct conn *conn, struct staged *batch,
                   uint32_t count)
{
    for (; count > 0; count = batch_take(pipeline, conn, batch)) {
        uint64_t start_ns = batch_begin(pipeline, batch, count);
        batch_end(pipeline, batch, batch_run(pipeline, batch, count, start_ns), start_ns);
    }
    conn_input_end(conn);
}

void pipeline_read(struct pipeline *pipeline, struct conn *conn)
{
    struct staged batch[PIPELINE_BATCH];
    ASSERT(pipeline->singles_count == 0);
    batch_read_on(pipeline, conn, batch, batch_take(pipeline, conn, batch));
}

/* ── dispatch ────────────────────────────────────────────────────────────────────────────────── */

/* Opens the answer to a request, wherever its place is. */
struct reply *pipeline_answer_begin(struct pipeline *pipeline, const struct staged *staged)
{
    return staged->has_asker ? answer_begin(&pipeline->shard->answers, &staged->asker)
                             : conn_reply_begin(staged->conn, staged->id);
}

void pipeline_answer_end(struct pipeline *pipeline, const struct staged *staged,
                         const struct reply *reply)
{
    const struct command *command = staged->is_rejected ? NULL : staged->command;
    if (staged->has_asker) {
        answer_end(&pipeline->shard->answers, &staged->asker, command);
        return;
    }
    if (UNLIKELY(reply->is_error)) {
        meter_error(pipeline->shard->meter, command, reply);
    }
    conn_reply_end(staged->conn);
}

void pipeline_answer_error(struct pipeline *pipeline, const struct staged *staged,
                           const char *message)
{
    struct reply *reply = pipeline_answer_begin(pipeline, staged);
    reply_error(reply, message);
    pipeline_answer_end(pipeline, staged, reply);
}

/* A reply that may turn out not to be the answer is first kept in RESP3. */
static void capture_begin(struct pipeline *pipeline, struct reply *capture)
{
    pipeline->captured.size = 0;
    reply_begin_kept(capture, &pipeline->captured);
}

static void answer_captured(struct pipeline *pipeline, const struct staged *staged)
{
    struct reply *reply = pipeline_answer_begin(pipeline, staged);
    reply_replay(reply, buffer_slice(&pipeline->captured));
    pipeline_answer_end(pipeline, staged, reply);
}

const struct asker *pipeline_asker(struct staged *staged)
{
    if (!staged->has_asker) {
        /* Field by field: a copy of the whole would wait for these stores. */
        staged->asker.kind = ASKER_CLIENT;
        staged->asker.part = 0;
        staged->asker.client.conn = staged->conn;
        staged->asker.client.ticket = conn_defer(staged->conn, staged->id);
        staged->has_asker = true;
        if (UNLIKELY(staged->wire_bytes >= LARGE_REQUEST_BYTES)) {
            conn_weigh(staged->conn, staged->asker.client.ticket, staged->wire_bytes);
        }
    }
    return &staged->asker;
}

/* The answer that follows says why the request does not run. */
void pipeline_note_rejected(struct pipeline *pipeline, struct staged *staged)
{
    staged->is_rejected = true;
    if (staged->command != NULL) {
        pipeline->shard->meter->commands[staged->command->id].rejected++;
    }
}

/* The usual connection, and a command that fits and that its user may send. */
static ALWAYS_INLINE bool is_usual(const struct pipeline *pipeline, const struct staged *staged)
{
    const struct command *command = staged->command;
    return conn_is_plain(staged->conn) && command != NULL &&
           (command->flags & COMMAND_TRANSACTION) == 0 &&
           command_check(command, staged->argc, staged->argv) == COMMAND_FITS &&
           (LIKELY(!conn_is_checked(staged->conn)) || acl_plainly_admits(pipeline, staged));
}

/* The data is being loaded, and the command needs it, or other nodes.  EXEC knows whether one of
 * its commands was refused. */
static bool must_load_first(const struct pipeline *pipeline, const struct command *command)
{
    return UNLIKELY(pipeline->is_loading) &&
           ((command->flags & COMMAND_LOADING) == 0 ||
            ((command->flags & COMMAND_FOR_NODES) != 0 && command->run != client_list_command) ||
            ((command->flags & COMMAND_WRITE) != 0 && command->id != COMMAND_ID_exec));
}

/* Answers and returns false when the request does not run, or not now. */
static bool admit(struct pipeline *pipeline, struct staged *staged)
{
    const struct command *command = staged->command;
    bool may_run = conn_is_authenticated(staged->conn) ||
                   (command != NULL && (command->flags & COMMAND_NOAUTH) != 0);
    enum command_fault fault = COMMAND_FITS;
    if (may_run && command != NULL && command->id != COMMAND_ID_exec) { /* it has its own checks */
        fault = command_check(command, staged->argc, staged->argv);
    }
    if (may_run && command != NULL && fault == COMMAND_FITS && conn_is_checked(staged->conn) &&
        !acl_admits(pipeline, staged)) {
        return false;
    }
    bool is_early = may_run && command != NULL && must_load_first(pipeline, command);
    if (may_run && command != NULL && fault == COMMAND_FITS && !is_early) {
        conn_note_command(staged->conn, command->full_name);
        return !multi_takes(pipeline, staged);
    }
    multi_note_refused(staged);
    pipeline_note_rejected(pipeline, staged);
    struct reply *reply = pipeline_answer_begin(pipeline, staged);
    if (!may_run) {
        reply_error(reply, "NOAUTH Authentication required.");
    } else if (command == NULL) {
        command_reply_unknown(reply, staged->argv, staged->argc);
    } else if (fault == COMMAND_FITS) {
        reply_error(reply, "LOADING minidb is loading the dataset in memory");
    } else {
        command_reply_fault(reply, command, fault);
    }
    pipeline_answer_end(pipeline, staged, reply);
    return false;
}

/* Answers and returns true when a request is too large for what it is. */
COLD static bool refuse_large(struct pipeline *pipeline, struct staged *staged)
{
    const char *trouble = sizes_trouble(staged->command, staged->argc, staged->argv,
                                        pipeline->shard->keyspace.cluster_version);
    if (trouble != NULL) {
        pipeline_note_rejected(pipeline, staged);
        pipeline_answer_error(pipeline, staged, trouble);
    }
    return trouble != NULL;
}

static ALWAYS_INLINE void run_read(struct pipeline *pipeline, struct staged *staged);

static ALWAYS_INLINE void dispatch(struct pipeline *pipeline, struct staged *staged)
{
    pipeline->commands_processed++;
    if ((LIKELY(!pipeline->is_loading) && LIKELY(is_usual(pipeline, staged))) ||
        admit(pipeline, staged)) {
        conn_note_command(staged->conn, staged->command->full_name);
        bool is_busy = UNLIKELY(pipeline->busy.number != 0) && busy_takes(pipeline, staged);
        if (!is_busy && !catalog_takes(pipeline, staged)) {
            pipeline_run(pipeline, staged);
        }
    }
}

void pipeline_run(struct pipeline *pipeline, struct staged *staged)
{
    const struct command *command = staged->command;
    if (staged_is_large(staged) && refuse_large(pipeline, staged)) {
        return;
    }
    if (UNLIKELY(staged->by_slots) && !slots_admit(pipeline, staged)) {
        return;
    }
    if (version_is_behind(pipeline) && version_refuses(pipeline, staged)) {
        return;
    }
    if (push_takes(pipeline, staged) ||
        (block_is_for(command) && block_takes(pipeline->block, staged))) {
        return;
    }
    bool is_plain_data = (command->flags & (COMMAND_READ | COMMAND_WRITE)) != 0 &&
                         (command->flags & COMMAND_TRANSACTION) == 0;
    uint32_t effect = LIKELY(is_plain_data) ? command->flags
                                            : command_effect(command, staged->argc, staged->argv);
    if ((effect & COMMAND_WRITE) != 0) {
        route_write(pipeline, staged);
    } else if ((effect & COMMAND_READ) != 0 || command->id == COMMAND_ID_exec) {
        run_read(pipeline, staged);
    } else if (command->id != COMMAND_ID_sync || !sync_takes(pipeline, staged)) {
        pipeline_run_admin(pipeline, staged);
    }
}

/* ── reads ───────────────────────────────────────────────────────────────────────────────────── */

bool pipeline_prepare(struct pipeline *pipeline, struct staged *staged, struct command_ctx *ctx)
{
    struct reply capture;
    capture_begin(pipeline, &capture);
    *ctx = (struct command_ctx){
        .command = staged->command,
        .argv = staged->argv,
        .argc = staged->argc,
        .reply = &capture,
        .keyspace = &pipeline->shard->keyspace,
        .consistency = staged->consistency,
        .now_ms = pipeline->shard->now_ms,
        .arena = &pipeline->arena,
    };
    io_standby_lend(&pipeline->shard->standby); /* RESTORE reads all of its payload */
    int status = command_prepare(ctx);
    io_standby_take_back(&pipeline->shard->standby);
    if (status == 0) {
        return true;
    }
    meter_share(pipeline->shard->meter, staged->command, 0, 1);
    answer_captured(pipeline, staged);
    return false;
}

void pipeline_read_now(struct pipeline *pipeline, struct staged *staged)
{
    struct shard *shard = pipeline->shard;
    const struct command *command = staged->command;
    bool is_part = staged->place.is_known && (command->flags & COMMAND_KEYSPACE) != 0;
    staged->is_metered = meter_times_alone(shard->meter, command) && !is_part;
    uint64_t start_ns = staged->is_metered ? io_clock_ns(shard->io) : 0;
    struct reply *reply = pipeline_answer_begin(pipeline, staged);
    shard_run_read(shard, command, staged->argc, staged->argv, staged->place, reply);
    pipeline_answer_end(pipeline, staged, reply);
    staged->has_run = !staged->is_metered;
    if (staged->is_metered) {
        meter_one(shard->meter, command, staged->argv, staged->argc, staged->conn, shard->now_ms,
                  io_clock_ns(shard->io) - start_ns);
    }
}

struct late_request *pipeline_late(const struct pipeline *pipeline, struct staged *staged)
{
    struct late_request *late = late_request_share(pipeline_asker(staged), staged->command,
                                                   staged->argc, staged->argv, staged->spool);
    late->since_ms = pipeline->shard->now_ms;
    late->is_part = staged->place.is_known && staged->command != NULL &&
                    (staged->command->flags & COMMAND_KEYSPACE) != 0;
    late->partition = late->is_part ? staged->place.partition : 0;
    return late;
}

bool pipeline_meets_due(const struct pipeline *pipeline, const struct staged *staged)
{
    return shard_meets_due(pipeline->shard, staged->command, staged->argc, staged->argv,
                           staged->place, pipeline->shard->now_ms);
}

static bool trusts_leader(const struct pipeline *pipeline, const struct staged *staged)
{
    enum consistency level = pipeline_level(pipeline, staged);
    return level == CONSISTENCY_STRONG || level == CONSISTENCY_ANY;
}

/* The common case, without copies: led here under a lease, and nothing is before it. */
static bool may_read_at_once(const struct pipeline *pipeline, const struct staged *staged)
{
    const struct shard *shard = pipeline->shard;
    const struct consensus *consensus = shard->consensus;
    struct replica *replica = consensus_whole(consensus);
    if (replica == NULL && has_one_key(staged->command) &&
        staged->command->id != COMMAND_ID_readout) {
        replica = consensus_replica(consensus, staged->place.partition);
    }
    if (replica == NULL || !replica_may_read(replica, consensus->now_ms) ||
        UNLIKELY(shard->disputed_count + shard->damaged_count > 0) || conn_owed(staged->conn) > 0) {
        return false;
    }
    if (!replica_is_sole(replica) && !trusts_leader(pipeline, staged)) {
        return false;
    }
    if (locks_hide(shard, replica->group, staged->command, staged->argc, staged->argv)) {
        return false;
    }
    return replica_is_drained(replica) || !pipeline_meets_due(pipeline, staged);
}

static ALWAYS_INLINE void run_read(struct pipeline *pipeline, struct staged *staged)
{
    const struct command *command = staged->command;
    struct command_ctx ctx;
    ctx.consistency = staged->consistency;
    if (command_needs_prepare(command, staged->argc) && !pipeline_prepare(pipeline, staged, &ctx)) {
        return;
    }
    if (UNLIKELY(command->id == COMMAND_ID_exec)) {
        staged->argc = ctx.argc;
        staged->argv = ctx.argv;
    }
    staged->consistency = ctx.consistency;
    if (LIKELY(may_read_at_once(pipeline, staged))) {
        pipeline_read_now(pipeline, staged);
    } else {
        route_read(pipeline, staged);
    }
}

/* ── writes ──────────────────────────────────────────────────────────────────────────────────── */

/* What the log has to say to a write: whether there is room on the disk for what it appends, which
 * is `size` and these arguments. */
static enum aof_room log_room(const struct pipeline *pipeline, const struct command *command,
                              uint64_t size, uint32_t argc, const struct slice *argv)
{
    for (uint32_t i = 0; i < argc; i++) {
        size += argv[i].size + WRITE_ARG_BYTES;
    }
    if (UNLIKELY(size > SIZES_PLAIN_BYTES) &&
        (command->id == COMMAND_ID_exec
             ? size > COMMAND_BYTES_MAX
             : sizes_need_overlay(command, argc, argv,
                                  pipeline->shard->keyspace.cluster_version))) {
        size = COMMAND_BYTES_MAX; /* its pieces ask for themselves */
    }
    struct aof *aof = pipeline->shard->aof;
    return UNLIKELY((command->flags & COMMAND_FREES) != 0) ? aof_room_to_free(aof, size)
                                                           : aof_room(aof, size);
}

bool pipeline_needs_memory(const struct staged *staged)
{
    return (command_effect(staged->command, staged->argc, staged->argv) & COMMAND_DENYOOM) != 0;
}

/* Why this write is refused right now, or NULL. */
const char *pipeline_refusal(const struct pipeline *pipeline, const struct staged *staged)
{
    if (UNLIKELY(log_room(pipeline, staged->command, 0, staged->argc, staged->argv) ==
                 AOF_ROOM_NONE)) {
        return pipeline_disk_full;
    }
    if (UNLIKELY(evict_is_full(pipeline->evict)) && pipeline_needs_memory(staged)) {
        return pipeline_out_of_memory;
    }
    return NULL;
}

/* ── admin ───────────────────────────────────────────────────────────────────────────────────── */

/* Runs it; what it may leave to the root stands in ctx->wait. */
static void run_on_node(struct pipeline *pipeline, const struct staged *staged,
                        struct command_ctx *ctx, struct reply *reply)
{
    *ctx = (struct command_ctx){
        .command = staged->command,
        .argv = staged->argv,
        .argc = staged->argc,
        .reply = reply,
        .stats = &pipeline->shard->delta,
        .keyspace = &pipeline->shard->keyspace,
        .now_ms = pipeline->shard->now_ms,
        .seed = prng_next(&pipeline->shard->prng),
        .arena = &pipeline->arena,
        .host = pipeline->host,
        .conn = staged->conn,
    };
    uint64_t start_ns = io_clock_ns(pipeline->io);
    staged->command->run(ctx);
    meter_one(pipeline->shard->meter, staged->command, staged->argv, staged->argc, staged->conn,
              pipeline->shard->now_ms, io_clock_ns(pipeline->io) - start_ns);
}

void pipeline_run_into(struct pipeline *pipeline, const struct staged *staged, struct reply *reply)
{
    struct command_ctx ctx;
    ASSERT(!command_may_wait(staged->command, staged->argv, staged->argc));
    run_on_node(pipeline, staged, &ctx, reply);
}

void pipeline_run_admin(struct pipeline *pipeline, struct staged *staged)
{
    struct command_ctx ctx;
    if (!command_may_wait(staged->command, staged->argv, staged->argc)) {
        struct reply *reply = pipeline_answer_begin(pipeline, staged);
        run_on_node(pipeline, staged, &ctx, reply);
        pipeline_answer_end(pipeline, staged, reply);
        return;
    }
    struct reply capture;
    capture_begin(pipeline, &capture);
    run_on_node(pipeline, staged, &ctx, &capture);
    if (ctx.wait == COMMAND_WAIT_LEADER) {
        if (ctx.asked.argc > 0) {
            staged->argc = ctx.asked.argc;
            staged->argv = ctx.asked.argv;
        }
        route_to_leader(pipeline, staged);
    } else if (ctx.wait == COMMAND_WAIT_NODES) {
        pipeline_ask_nodes(pipeline, staged, &ctx);
    } else if (ctx.wait != COMMAND_WAIT_NONE) {
        waiting_begin(pipeline, staged, &ctx);
    } else {
        answer_captured(pipeline, staged);
    }
}

/* ── holding ─────────────────────────────────────────────────────────────────────────────────── */

static void set_hold(struct pipeline *pipeline, enum pipeline_hold reason, bool on)
{
    uint32_t holds = on ? pipeline->holds | reason : pipeline->holds & ~(uint32_t)reason;
    if ((holds != 0) != (pipeline->holds != 0)) {
        server_hold(pipeline->server, holds != 0);
    }
    pipeline->holds = holds;
}

/* True for commands that may look at data in ways of their own (INFO, MEMORY USAGE, DEBUG): they
 * wait for the writes that their connection sent before them. */
static ALWAYS_INLINE bool follows_own_writes(const struct pipeline *pipeline,
                                             const struct staged *staged)
{
    if (conn_owed(staged->conn) == 0) {
        return false;
    }
    if (multi_must_wait(staged) || flush_holds(pipeline, staged->conn)) {
        return true;
    }
    /* What is larger than a frame leaves the order of requests (forward_long.c). */
    if (UNLIKELY(staged_is_large(staged) ||
                 (staged->command != NULL && staged->command->id == COMMAND_ID_exec &&
                  multi_bytes(staged->conn) > VALUE_BYTES_MAX))) {
        return true;
    }
    if (staged->command != NULL && (staged->command->flags & COMMAND_DENYOOM) != 0 &&
        UNLIKELY(evict_is_full(pipeline->evict))) {
        return true; /* they may make room for it */
    }
    uint32_t others = COMMAND_READ | COMMAND_WRITE | COMMAND_KEYSPACE | COMMAND_CONNECTION;
    if (staged->command == NULL || (staged->command->flags & others) != 0) {
        return false;
    }
    return pipeline->forward != NULL || pipeline_is_busy(pipeline);
}

/* A member that leads nothing, as when its disk has stalled, passes all writes on. */
COLD static bool logs_writes(const struct shard *shard)
{
    for (uint32_t i = 0; i < shard->keyspace.count; i++) {
        if (replica_is_leader(consensus_replica(shard->consensus, i))) {
            return true;
        }
    }
    return false;
}

/* True for a write while the space it would be logged in is being prepared: once taken it could be
 * neither refused nor answered, should the disk turn out to be full. */
static ALWAYS_INLINE bool waits_for_room(const struct pipeline *pipeline, struct conn *conn,
                                         const struct command *command, uint32_t argc,
                                         const struct slice *argv)
{
    if (command == NULL || (command->flags & COMMAND_WRITE) == 0) {
        return false;
    }
    size_t queued = LIKELY(command->id != COMMAND_ID_exec) ? 0 : multi_bytes(conn);
    return UNLIKELY(log_room(pipeline, command, queued, argc, argv) == AOF_ROOM_SOON) &&
           logs_writes(pipeline->shard);
}

bool pipeline_may_begin(const struct pipeline *pipeline, const struct staged *staged)
{
    bool is_write = (staged->command->flags & COMMAND_WRITE) != 0;
    return pipeline->holds == 0 && !(is_write && pipeline->pause_until_ms != 0) &&
           !waits_for_room(pipeline, staged->conn, staged->command, staged->argc, staged->argv);
}

static bool held_waits_for_room(const struct pipeline *pipeline)
{
    const struct late_request *late = pipeline->held_first;
    return late != NULL &&
           waits_for_room(pipeline, late->asker.client.conn, late->command, late->argc, late->argv);
}

/* True when the request must wait: writes while paused or without room, and whatever its connection
 * sent behind a request that waits already. */
static ALWAYS_INLINE bool must_hold(struct pipeline *pipeline, const struct staged *staged)
{
    if (follows_own_writes(pipeline, staged) ||
        (conn_owed(staged->conn) > 0 && conn_is_selecting(staged->conn))) {
        return true;
    }
    if (UNLIKELY(
            waits_for_room(pipeline, staged->conn, staged->command, staged->argc, staged->argv))) {
        set_hold(pipeline, HOLD_LOG, true);
        return true;
    }
    if (LIKELY(pipeline->pause_until_ms == 0 && pipeline->held_first == NULL)) {
        return false;
    }
    if (pipeline->pause_until_ms != 0 && staged->command != NULL &&
        (staged->command->flags & COMMAND_WRITE) != 0) {
        return true;
    }
    return conn_info(staged->conn)->held > 0;
}

/* Keeps a request, already taken off the wire, until it may run.  Before that a SELECT may. */
static void hold(struct pipeline *pipeline, struct staged *staged)
{
    staged->argv = staged->typed;
    staged->argc = staged->typed_argc;
    struct late_request *late = pipeline_late(pipeline, staged);
    late->in_database = staged->in_database;
    late->consistency = (uint8_t)staged->consistency;
    late->origin_node = staged->origin_node;
    late->origin_seq = staged->origin_seq;
    late->waits_turn = follows_own_writes(pipeline, staged);
    if (pipeline->held_last != NULL) {
        pipeline->held_last->next = late;
    } else {
        pipeline->held_first = late;
    }
    pipeline->held_last = late;
    conn_info(staged->conn)->held++;
    if (++pipeline->held_count >= PIPELINE_HELD_MAX) {
        set_hold(pipeline, HOLD_KEPT, true);
    }
}

static struct late_request *held_take(struct pipeline *pipeline)
{
    struct late_request *late = pipeline->held_first;
    pipeline->held_first = late->next;
    pipeline->held_count--;
    conn_info(late->asker.client.conn)->held--;
    if (pipeline->held_first == NULL) {
        pipeline->held_last = NULL;
    }
    return late;
}

/* More is appended than is good: those who fed it wait. */
static bool log_is_behind(const struct pipeline *pipeline)
{
    return aof_stats(pipeline->shard->aof).pending_bytes > AOF_PENDING_BYTES_MAX;
}

static bool held_may_run(const struct pipeline *pipeline)
{
    const struct late_request *late = pipeline->held_first;
    if (late == NULL || (pipeline->holds & ~(uint32_t)HOLD_KEPT) != 0 ||
        pipeline->pause_until_ms != 0) {
        return false;
    }
    struct conn *conn = late->asker.client.conn;
    /* What it has to wait for may have been held as well, and have begun only now. */
    bool must_wait = conn_is_selecting(conn) || conn_is_heavy(conn) ||
                     flush_holds(pipeline, conn) ||
                     multi_must_wait(&(struct staged){ .conn = conn, .command = late->command });
    return (route_may_follow(late) && !must_wait) || conn_is_next(conn, late->asker.client.ticket);
}

/* Runs what was kept, in order, until something holds again. */
static void held_run(struct pipeline *pipeline)
{
    while (held_may_run(pipeline)) {
        if (held_waits_for_room(pipeline) || log_is_behind(pipeline)) {
            set_hold(pipeline, HOLD_LOG, true);
            break;
        }
        if (is_backed_up(pipeline)) { /* each may become a request for every partition */
            set_hold(pipeline, HOLD_FORWARD, true);
            break;
        }
        struct late_request *late = held_take(pipeline);
        struct staged staged = {
            .conn = late->asker.client.conn,
            .argv = late->argv,
            .argc = late->argc,
            .in_database = late->in_database,
            .consistency = late->consistency,
            .origin_node = late->origin_node,
            .origin_seq = late->origin_seq,
            .by_slots = conn_by_slots(late->asker.client.conn),
            .has_asker = true,
            .asker = late->asker,
            .wire_bytes = command_encode_max(late->argc, late->argv),
            .spool = late->spool,
        };
        arena_reset(&pipeline->names);
        stage(pipeline, &staged);
        bool is_write = late->command != NULL && (late->command->flags & COMMAND_WRITE) != 0;
        if (is_write && conn_has_left(staged.conn, pipeline->shard->now_ms - late->since_ms)) {
            multi_note_refused(&staged);
            pipeline_note_rejected(pipeline, &staged);
            pipeline_answer_error(pipeline, &staged,
                                  "ERR the client had gone before the write could be carried out");
        } else {
            dispatch(pipeline, &staged);
        }
        late_request_free(late);
    }
    if (pipeline->held_count < PIPELINE_HELD_MAX / 2) {
        set_hold(pipeline, HOLD_KEPT, false);
    }
}

bool pipeline_lets_log(const struct pipeline *pipeline)
{
    return pipeline->pause_until_ms == 0 && pipeline_lets_evict(pipeline);
}

static bool log_hold_is_over(const struct pipeline *pipeline)
{
    return (pipeline->holds & HOLD_LOG) != 0 &&
           aof_stats(pipeline->shard->aof).pending_bytes < AOF_PENDING_BYTES_MAX / 2 &&
           !held_waits_for_room(pipeline);
}

void pipeline_resume(struct pipeline *pipeline)
{
    struct shard *shard = pipeline->shard;
    if (pipeline->pause_until_ms != 0 && shard->timer_ms >= pipeline->pause_until_ms) {
        pipeline_pause(pipeline, 0, false);
    }
    if (log_hold_is_over(pipeline)) {
        set_hold(pipeline, HOLD_LOG, false);
    }
    if ((pipeline->holds & HOLD_FORWARD) != 0 && !is_backed_up(pipeline)) {
        set_hold(pipeline, HOLD_FORWARD, false);
    }
    block_step(pipeline->block);
    catalog_resume(pipeline);
    script_uses_send(pipeline);
    held_run(pipeline);
    flush_resume(pipeline);
    if (pipeline->txns != NULL) {
        txns_step(pipeline->txns);
    }
    queues_resume(pipeline);
    sync_resume(pipeline);
}

void pipeline_pause(struct pipeline *pipeline, uint64_t until_ms, bool writes_only)
{
    pipeline->pause_until_ms = until_ms;
    set_hold(pipeline, HOLD_PAUSE, until_ms != 0 && !writes_only);
}

uint64_t pipeline_deadline_ms(const struct pipeline *pipeline)
{
    /* The log may drain within aof_flush, after this iteration's resume: no event will tell. */
    if (log_hold_is_over(pipeline) || held_may_run(pipeline) || catalog_has_work(pipeline) ||
        ((pipeline->holds & HOLD_FORWARD) != 0 && !is_backed_up(pipeline))) {
        return 0;
    }
    uint64_t pause_ms = pipeline->pause_until_ms != 0 ? pipeline->pause_until_ms : UINT64_MAX;
    uint64_t waiting_ms = waiting_deadline_ms(pipeline);
    uint64_t sync_ms = sync_deadline_ms(pipeline);
    uint64_t block_ms = block_deadline_ms(pipeline->block);
    uint64_t queues_ms = queues_deadline_ms(pipeline);
    waiting_ms = queues_ms < waiting_ms ? queues_ms : waiting_ms;
    uint64_t txns_ms = pipeline->txns != NULL ? txns_deadline_ms(pipeline->txns) : UINT64_MAX;
    waiting_ms = txns_ms < waiting_ms ? txns_ms : waiting_ms;
    waiting_ms = sync_ms < waiting_ms ? sync_ms : waiting_ms;
    waiting_ms = block_ms < waiting_ms ? block_ms : waiting_ms;
    uint64_t uses_ms = script_uses_deadline_ms(&pipeline->script_uses);
    waiting_ms = uses_ms < waiting_ms ? uses_ms : waiting_ms;
    return pause_ms < waiting_ms ? pause_ms : waiting_ms;
}
