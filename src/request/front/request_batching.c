/*
 * request_batching.c — parses requests from client connections, and runs them in batches.
 *
 * Finding a key costs several cache misses, and a batch prefetches all its keys together
 * (command/key_prefetch.h).  A pipeline is a batch by itself.  Clients without a pipeline form a
 * batch together: if a client has sent just one read, that read is kept, with the connection's
 * input still open, until the other events of this loop iteration are handled.  No reply would be
 * sent before that anyway.  Writes need none of this, since the log batches them.
 */
#include "request/front/front_internal.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/prefetch.h"
#include "command/key_prefetch.h"
#include "io/io.h"
#include "network/server/transaction.h"
#include "request/common/independent_keys.h"
#include "request/common/reply_flow_control.h"
#include "request/exec/block/block.h"
#include "request/front/connection_draining.h"
#include "request/front/pipeline_order.h"
#include "services/admin/redis_role_reporting.h"
#include "services/transaction/idempotent_request.h"

/* Collected single reads fill at most half a batch.  The other half is left for the next
 * connection's requests. */
enum { READS_MAX = PIPELINE_BATCH / 2 };

/* ── taking a batch ──────────────────────────────────────────────────────────────────────────── */

/* Unwraps "ONCE client seq command ...": the inner command becomes the request, and client and seq
 * become its origin.  A malformed ONCE is left as it is, and replies with the error
 * (services/transaction/idempotent_request.h). */
COLD static void once_unwrap(struct request *request)
{
    struct once once;
    if (!transaction_is_open(conn_info(request->conn)) &&
        once_parse(request->argc, request->argv, &once) == ONCE_FITS) {
        request->argv += ONCE_WORDS;
        request->argc -= ONCE_WORDS;
        request->command = once.command;
        request->origin_node = session_of_client(once.client);
        request->origin_seq = once.seq;
    }
}

/* Resolves the request's command, and finds the partition of its first key. */
static ALWAYS_INLINE void stage(struct dispatch *dispatch, struct request *request)
{
    request->command = command_resolve(request->argc, request->argv);
    if (UNLIKELY(conn_info(request->conn)->port_kind == PORT_SENTINEL) &&
        !sentinel_knows(request->command)) {
        request->command = NULL;
    }
    if (UNLIKELY(request->command != NULL && request->command->id == COMMAND_ID_once)) {
        once_unwrap(request);
    }
    request->place.is_known = false;
    database_enter(dispatch, request);
    if (request->command == NULL || request->command->first_key != 1 || request->argc < 2) {
        return;
    }
    struct keyspace *keyspace = &dispatch->shard->keyspace;
    request->place.partition = keyspace_partition(keyspace, request->argv[1]);
    if ((request->command->flags & COMMAND_WRITE) != 0) {
        /* A write's key is hashed and prefetched later, when its log entry is applied. */
        return;
    }
    request->place.hash = keyspace_hash(keyspace, request->argv[1]);
    request->place.is_known = true;
}

/* Returns true if `last`, the request that ended a batch early, or a request soon after it may have
 * to run over an overlay of uncommitted writes. */
static bool foretells_overlay(const struct dispatch *dispatch, const struct request *last)
{
    const struct command *command = last->command;
    bool is_write =
        command != NULL && (command->flags & (COMMAND_WRITE | COMMAND_PUBSUB)) == COMMAND_WRITE;
    return (is_write || conn_has_input(last->conn)) && order_is_by_log(dispatch, last);
}

/* Parses up to a batch of requests, and returns how many.  It stops after a request that may make
 * later ones wait, or may change the protocol. */
static uint32_t batch_take(struct dispatch *dispatch, struct conn *conn, struct request *batch)
{
    /* The collected single reads count towards the limit, because all parsed requests may have to
     * be returned to the input buffer. */
    uint32_t most = PIPELINE_BATCH - dispatch->front->reads_count;
    uint32_t count = 0;
    bool by_slots = conn_by_slots(conn);
    struct parsed_request parsed;
    arena_reset(&dispatch->front->names);
    while (count < most && conn_next_request(conn, &parsed)) {
        struct request *request = &batch[count++];
        request->conn = conn;
        request->argv = parsed.argv;
        request->argc = parsed.argc;
        request->id = parsed.id;
        request->in_database = parsed.in_database;
        request->consistency = parsed.consistency;
        request->origin_node = parsed.client.size == 0 ? 0 : session_of_client(parsed.client);
        request->origin_seq = parsed.seq;
        request->by_slots = by_slots;
        request->calls_effect = 0;
        request->since_ms = 0;
        request->is_followed = true;
        request->precedes_overlay = false;
        request->has_asker = false;
        request->shares_batch_time = false;
        request->is_rejected = false;
        request->wire_bytes = parsed.wire_bytes;
        request->spool = NULL;
        if (UNLIKELY(parsed.wire_bytes >= GRACE_ARGS_MIN)) {
            request->spool = request_is_large(request) ? conn_spool(conn) : NULL;
            request_ask_grace(dispatch, parsed.argc);
        }
        stage(dispatch, request);
        const struct command *command = request->command;
        if (command == NULL || command->spread >= SPREAD_EFFECTS || block_is_for(command) ||
            (command->flags & (COMMAND_WRITE | COMMAND_READ)) == 0) {
            bool is_mixed = count > 1 && foretells_overlay(dispatch, request);
            for (uint32_t i = 0; is_mixed && i + 1 < count; i++) {
                batch[i].precedes_overlay = true;
            }
            /* The last request is also flagged to wait for a later one that may need to see its
             * uncommitted result, because it may turn out to be a plain write, such as an EXEC on
             * one partition. */
            request->precedes_overlay = conn_has_input(conn) && !block_is_for(command) &&
                                        foretells_overlay(dispatch, request);
            break;
        }
    }
    if (count > 0) {
        batch[count - 1].is_followed = false;
    } else if (UNLIKELY(conn_has_input(conn))) {
        /* The parser's list of arguments already takes long to grow and to copy. */
        request_ask_grace(dispatch, conn_arguments_so_far(conn));
    }
    return count;
}

/* ── running ─────────────────────────────────────────────────────────────────────────────────── */

/* Prefetches each read's replica state and its connection's read-your-writes state, which a cluster
 * member checks before it looks up the key. */
static void fetch_routes(const struct consensus *consensus, const struct request *batch,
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

/* Returns true if STRONG reads can run on this replica right away.  Otherwise they wait for a read
 * index, and their keys are prefetched then (local_reads.h). */
static bool reads_soon(const struct consensus *consensus, struct replica *replica)
{
    return replica_is_leader(replica) &&
           (consensus->now_ms < replica_lease_until_ms(replica) || !replica_is_drained(replica));
}

static bool is_read_later(const struct dispatch *dispatch, const struct request *request)
{
    const struct consensus *consensus = dispatch->shard->consensus;
    return !reads_soon(consensus, consensus_replica(consensus, request->place.partition)) &&
           request_level(dispatch, request) == CONSISTENCY_STRONG;
}

/* Prefetches the keys of all reads in the batch, so that their cache misses overlap. */
static void fetch_keys(const struct dispatch *dispatch, const struct request *batch, uint32_t count)
{
    const struct keyspace *keyspace = &dispatch->shard->keyspace;
    const struct consensus *consensus = dispatch->shard->consensus;
    struct replica *whole = consensus_whole(consensus);
    bool reads_all = whole != NULL && reads_soon(consensus, whole);
    if (whole == NULL) {
        fetch_routes(consensus, batch, count);
    }
    struct fetch fetch;
    fetch_begin(&fetch);
    for (uint32_t i = 0; i < count; i++) {
        if (batch[i].place.is_known && (reads_all || !is_read_later(dispatch, &batch[i]))) {
            fetch_add(&fetch, keyspace->partitions[batch[i].place.partition], batch[i].place.hash,
                      batch[i].command, batch[i].argc, batch[i].argv);
        } else if (batch[i].place.is_known) {
            /* The read runs later, so prefetch only the statistics that forecast_may_be_long needs
             * now. */
            prefetch_line(&kv_stats(keyspace->partitions[batch[i].place.partition])->long_strings);
        }
    }
    fetch_run(&fetch);
}

/* Records command statistics for the batch's reads, each with an equal share of the batch's running
 * time. */
static void meter_batch(struct dispatch *dispatch, const struct request *batch, uint32_t count,
                        uint64_t start_ns)
{
    uint32_t i = 0;
    while (i < count && !batch[i].shares_batch_time) {
        i++;
    }
    if (i == count) {
        return;
    }
    struct meter *meter = dispatch->shard->meter;
    uint64_t took_ns = meter_without_holds(meter, dispatch->front->batch_held_ns,
                                           io_clock_ns(dispatch->io) - start_ns);
    for (; i < count; i++) {
        if (batch[i].shares_batch_time) {
            meter_share(meter, batch[i].command, took_ns, count);
        }
    }
}

/* Updates the clocks and prefetches the batch's keys.  Returns the time at which the batch
 * begins. */
static uint64_t batch_begin(struct dispatch *dispatch, const struct request *batch, uint32_t count)
{
    uint64_t start_ns = io_clock_ns(dispatch->io);
    if (UNLIKELY(start_ns > dispatch->front->standstill.after_ns)) {
        standstill_look(dispatch, start_ns);
    }
    dispatch->front->batch_held_ns = dispatch->shard->meter->held_ns;
    /* A leader's lease must be checked against a clock reading taken after the request arrived. */
    consensus_set_clock(dispatch->shard->consensus, start_ns);
    fetch_keys(dispatch, batch, count);
    return start_ns;
}

static bool has_flag(const struct request *request, uint32_t flags)
{
    return request->command != NULL && (request->command->flags & flags) != 0;
}

/* Decides, in place of order_decide, whether a request may start if its client has closed the
 * connection or is about to be disconnected, during CLIENT PAUSE ALL, or if the node is busy with
 * long replies. */
COLD static enum order_verdict decide_unusual(struct dispatch *dispatch,
                                              const struct request *request)
{
    struct conn *conn = request->conn;
    bool serves_keys = !dispatch->front->is_loading && dispatch->front->busy.number == 0;
    if (serves_keys && replies_await_budget(dispatch, request)) {
        return ORDER_WAIT;
    }
    if (conn_info(conn)->close == CONN_CLOSE_ABANDONS) {
        struct conn_wait wait = { .is_pop = has_flag(request, COMMAND_POPS) };
        if (has_flag(request, COMMAND_WRITE) && conn_drops(conn, conn_tickets(conn), wait)) {
            return ORDER_DROP;
        }
        if (has_flag(request, COMMAND_READ)) {
            conn_note_given_up(conn);
        }
    }
    if ((dispatch->holds & HOLD_PAUSE) != 0 && !order_passes_pause(request)) {
        return order_hold_in_pause(dispatch, conn);
    }
    bool waits = (conn_info(conn)->moving >= CONN_MOVING_DUE && moving_notice_holds(request)) ||
                 conn_draining_holds(dispatch, request);
    return waits ? ORDER_WAIT : order_decide(dispatch, request);
}

/* Runs a batch of requests from one connection.  Returns how many it has consumed; the rest are
 * returned to the input buffer. */
static uint32_t batch_run(struct dispatch *dispatch, struct request *batch, uint32_t count,
                          uint64_t start_ns)
{
    struct conn *conn = batch[0].conn;
    struct tracer *tracer = dispatch->shard->answers.tracer;
    bool has_tier = UNLIKELY(dispatch->shard->tier != NULL);
    if (has_tier && cold_holds(dispatch, batch, count)) {
        conn_untake(conn, count);
        return 0;
    }
    uint32_t traced = trace_pick(tracer, &tracer->clients, count);
    struct conn_info *info = conn_info(conn);
    independent_follow(dispatch, conn);
    bool is_unusual =
        (dispatch->front->drain_kinds | info->close | (dispatch->holds & HOLD_PAUSE)) != 0 ||
        info->moving >= CONN_MOVING_DUE || conn_lacks_budget(conn);
    for (uint32_t i = 0; i < count; i++) {
        enum order_verdict verdict = UNLIKELY(is_unusual) ? decide_unusual(dispatch, &batch[i])
                                                          : order_decide(dispatch, &batch[i]);
        if (LIKELY(verdict == ORDER_START)) {
            admit_and_run(dispatch, &batch[i], start_ns, i == traced ? count : 0);
        } else if (verdict == ORDER_START_BARRIER) {
            admit_and_run(dispatch, &batch[i], start_ns, /* traced_batch= */ 0);
            conn_await_answers(conn);
        } else if (verdict == ORDER_START_RUN) {
            run_begin(dispatch, &batch[i]);
        } else if (verdict == ORDER_SKIP) {
            reply_ok(conn_reply_begin(conn, batch[i].id));
            conn_reply_end(conn);
        } else if (verdict == ORDER_DROP) {
            conn_untake(conn, count - i - 1);
            count = i + 1;
            request_reject(dispatch, &batch[i], error_client_gone);
        } else {
            conn_untake(conn, count - i);
            count = i;
        }
    }
    if (UNLIKELY(info->usage == CONN_USAGE_NONE) && count > 0 &&
        has_flag(&batch[0], COMMAND_READ | COMMAND_WRITE)) {
        /* Testing the first request is enough, because a command that is no read or write ends its
         * batch. */
        info->usage = CONN_USAGE_BEGUN;
    }
    tracer->clients.requests += count;
    if (has_tier) {
        uint8_t *read = &conn_info(conn)->order.cold_read;
        *read = *read > count ? (uint8_t)(*read - count) : 0;
    }
    return count;
}

static void batch_end(struct dispatch *dispatch, const struct request *batch, uint32_t count,
                      uint64_t start_ns)
{
    meter_batch(dispatch, batch, count, start_ns);
    /* The prepared arguments are no longer needed: they are in the log, or have been copied. */
    arena_reset(&dispatch->arena);
    backpressure_check(dispatch);
}

/* Runs the parsed batch and all further complete requests of the connection, and then ends the
 * reading of its input. */
static void batch_read_on(struct dispatch *dispatch, struct conn *conn, struct request *batch,
                          uint32_t count)
{
    for (; count > 0; count = batch_take(dispatch, conn, batch)) {
        uint64_t start_ns = batch_begin(dispatch, batch, count);
        batch_end(dispatch, batch, batch_run(dispatch, batch, count, start_ns), start_ns);
    }
    conn_input_end(conn);
}

void front_read(struct dispatch *dispatch, struct conn *conn)
{
    struct request batch[PIPELINE_BATCH];
    ASSERT(dispatch->front->reads_count == 0);
    batch_read_on(dispatch, conn, batch, batch_take(dispatch, conn, batch));
}

/* ── single reads ────────────────────────────────────────────────────────────────────────────── */

/* Returns true for a plain read of one key that may wait to be batched with other connections'
 * reads.  Its connection has nothing else in flight, so its resolved command and partition stay
 * valid, and its key is not a rewritten copy in the scratch memory front->names. */
static bool is_single(const struct request *request)
{
    return request->place.is_known && (request->command->flags & COMMAND_READ) != 0 &&
           request->command->spread == SPREAD_NONE && !block_is_for(request->command) &&
           !request->has_marked_keys && conn_owed(request->conn) == 0 &&
           conn_is_plain(request->conn) && conn_may_wait(request->conn);
}

void front_run_reads(struct dispatch *dispatch)
{
    struct request *reads = dispatch->front->reads;
    uint32_t count = dispatch->front->reads_count;
    if (count == 0) {
        return;
    }
    dispatch->front->reads_count = 0;
    uint64_t start_ns = batch_begin(dispatch, reads, count);
    for (uint32_t i = 0; i < count; i++) {
        (void)batch_run(dispatch, &reads[i], 1, start_ns);
        conn_input_end(reads[i].conn);
    }
    batch_end(dispatch, reads, count, start_ns);
}

void front_on_event(struct dispatch *dispatch, const struct io_event *event)
{
    if (UNLIKELY(dispatch->front->reads_count > 0 && server_is_reading(dispatch->server, event))) {
        front_run_reads(dispatch);
        if (!server_owns(dispatch->server, event)) {
            return;
        }
    }
    struct conn *conn = server_on_event(dispatch->server, event);
    if (conn == NULL) {
        return;
    }
    struct request batch[PIPELINE_BATCH];
    uint32_t count = batch_take(dispatch, conn, batch);
    if (count != 1 || !is_single(&batch[0])) {
        front_run_reads(dispatch);
        batch_read_on(dispatch, conn, batch, count);
        return;
    }
    if (UNLIKELY(dispatch->front->reads == NULL)) {
        dispatch->front->reads = mem_alloc(READS_MAX * sizeof(*dispatch->front->reads));
    }
    dispatch->front->reads[dispatch->front->reads_count++] = batch[0];
    if (dispatch->front->reads_count == READS_MAX) {
        front_run_reads(dispatch);
    }
}
