/*
 * blocking_pop_batch.c — batches a blocking pop with the pipelined requests around it, so that they
 * share a commit.
 *
 * No request may start after a pop that blocks, and only the leader knows whether it blocks.  So
 * the pop and the plain commands after it go to the leader as one request, a pop batch (a "run" in
 * command/multi_exec_encoding.h).  The leader stops at the first pop that would block, and returns
 * the replies up to there.
 *
 * Meanwhile all of these requests stay in the connection's input buffer, under one reply slot
 * (ticket).  Those that were carried out are then skipped.  The others are parsed again, and the
 * pop waits as usual.
 *
 * Order: which requests are batched, beginning, ending.
 */
#include "request/front/front_internal.h"

#include "base/mem.h"
#include "command/multi_exec_encoding.h"
#include "network/protocol/reply_check.h"
#include "partition/reply_size_forecast.h"
#include "replication/wait_replicas.h"
#include "request/common/pop_delivery_tracking.h"
#include "request/exec/block/block.h"
#include "services/push/monitor.h"

struct run_member {
    const struct command *command;
    /* The state for pushing a pop's elements back if its reply does not reach the client, or NULL
     * if the request needs none. */
    struct delivery *delivery;
    /* The offset of this request's end in the connection's input, counted from the start of the
     * batch. */
    uint32_t end;
    bool may_block;
};

struct run {
    struct answer_taker taker;
    struct front *front;
    /* The next batch in the list front->answered_runs. */
    struct run *next;
    struct buffer answer;
    uint32_t count;
    struct run_member members[RUN_REQUESTS_MAX];
};

/* ── which requests are batched ──────────────────────────────────────────────────────────────── */

/* Returns true if the request may go to the leader in one batch with a blocking pop: it behaves the
 * same inside EXEC, and needs no special handling in admission_checks.c. */
static bool may_join(const struct dispatch *dispatch, const struct request *request)
{
    const struct command *command = request->command;
    uint32_t others = COMMAND_KEYSPACE | COMMAND_OTHER_KEYS | COMMAND_NOMULTI;
    if (request->wire_bytes > GUEST_BYTES_MAX || !admit_is_usual(dispatch, request)) {
        return false;
    }
    if (order_is_answered_here(command) || order_is_wait_for_majority(dispatch, request)) {
        return true;
    }
    if (pubsub_is_publish(request)) {
        return request->wire_bytes <= LOGGED_PUBLISH_BYTES_MAX && pubsub_is_ready(dispatch);
    }
    if ((command->flags & (COMMAND_READ | COMMAND_WRITE)) == 0 || audit_may_cover(command) ||
        (command_effect(command, request->argc, request->argv) & others) != 0 ||
        !request_may_share(request) ||
        ((command->flags & COMMAND_POPS) != 0 && delivery_refusal(dispatch, request) != NULL)) {
        return false;
    }
    bool names_level = command->id == COMMAND_ID_get && request->argc > 2;
    enum consistency level = request_level(dispatch, request);
    struct forecast reply = forecast_reply(dispatch->shard, command, request->argc, request->argv);
    return !names_level && level != CONSISTENCY_QUORUM && level != CONSISTENCY_ALL &&
           reply.bytes <= GUEST_BYTES_MAX && (!reply.is_guess || block_is_for(command));
}

/* Parses the request that begins *at bytes after the pop, without consuming it.  Returns false if
 * none has arrived, or if it may not join the pop's batch. */
static bool follower_peek(struct dispatch *dispatch, struct conn *conn, size_t *at,
                          struct request *out)
{
    struct parsed_request parsed;
    if (!conn_peek(conn, at, &parsed)) {
        return false;
    }
    *out = (struct request){ .conn = conn,
                             .command = command_resolve(parsed.argc, parsed.argv),
                             .argc = parsed.argc,
                             .argv = parsed.argv,
                             .wire_bytes = parsed.wire_bytes };
    database_enter(dispatch, out);
    return may_join(dispatch, out);
}

/* Returns true if something, such as MONITOR, tracking or a rate limit, has to see each of the
 * connection's requests as it starts. */
static bool is_observed(const struct dispatch *dispatch, const struct conn_info *info)
{
    const struct front *front = dispatch->front;
    return info->subscriber != NULL || info->reply_mode != CONN_REPLY_ON || front->rates.is_on ||
           front->is_loading || front->busy.number != 0 ||
           monitor_is_on(&dispatch->shard->keyspace);
}

bool run_is_wanted(struct dispatch *dispatch, const struct request *pop)
{
    const struct conn_info *info = conn_state(pop->conn);
    bool follows = conn_awaits(pop->conn, info->order.of_keys);
    if ((!follows && !conn_has_input(pop->conn)) || info->order.has_stopped_run ||
        (pop->command->flags & COMMAND_WRITE) == 0 || pop->origin_node != 0 ||
        is_observed(dispatch, info) || !order_is_by_log(dispatch, pop) ||
        !may_join(dispatch, pop)) {
        return false;
    }
    struct request next;
    size_t at = 0;
    /* Batching a blocking pop with the requests after it is wasted work if that pop blocks.  That
     * is risked only in the middle of a pipeline. */
    return follows ? conn_has_input(pop->conn) || block_may_find(dispatch->block, pop)
                   : follower_peek(dispatch, pop->conn, &at, &next) &&
                         block_may_find(dispatch->block, pop);
}

/* ── beginning ───────────────────────────────────────────────────────────────────────────────── */

static void run_free(struct run *run)
{
    buffer_free(&run->answer);
    mem_free(run);
}

static void on_answer(struct answer_taker *taker, struct slice resp)
{
    struct run *run = OWNER_OF(taker, struct run, taker);
    if (resp.size == 0) {
        run_free(run);
        return;
    }
    buffer_append_slice(&run->answer, resp);
    run->next = run->front->answered_runs;
    run->front->answered_runs = run;
}

/* Computes the reply of PING, ECHO, TIME or WAIT now, and adds it to the batch.  The reply is used
 * only if the leader gets that far. */
static void add_known_reply(struct dispatch *dispatch, const struct request *request,
                            struct words *words)
{
    struct reply reply;
    capture_begin(dispatch, &reply);
    if (order_is_answered_here(request->command)) {
        request->command->run(&(struct command_ctx){ .command = request->command,
                                                     .argc = request->argc,
                                                     .argv = request->argv,
                                                     .reply = &reply,
                                                     .keyspace = &dispatch->shard->keyspace,
                                                     .host = dispatch->host,
                                                     .conn = request->conn });
    } else {
        reply_integer(&reply, wait_replicas_count(dispatch->acks, 0));
    }
    reply_end(&reply);
    words_add_reply(words, buffer_slice(&dispatch->captured));
}

static void run_add(struct dispatch *dispatch, struct run *run, const struct request *request,
                    size_t end, struct words *words)
{
    bool may_block = block_is_for(request->command) && block_may_wait(dispatch->block, request);
    struct run_member *member = &run->members[run->count++];
    *member = (struct run_member){ request->command, NULL, (uint32_t)end, may_block };
    if ((request->command->flags & (COMMAND_READ | COMMAND_WRITE)) == 0) {
        add_known_reply(dispatch, request, words);
        return;
    }
    if (may_block) {
        words_add_stop(words);
        delivery_note_wait(dispatch, request);
    }
    struct request call = *request;
    if (delivery_is_for(dispatch, request)) {
        member->delivery = delivery_begin(dispatch, &call, conn_tickets(request->conn));
    }
    words_add_number(words, call.argc);
    for (uint32_t i = 0; i < call.argc; i++) {
        words_add(words, call.argv[i]);
    }
}

void run_begin(struct dispatch *dispatch, const struct request *pop)
{
    struct conn *conn = pop->conn;
    const struct command *exec = command_at(COMMAND_ID_exec);
    struct run *run = mem_zalloc(sizeof(*run));
    struct words words;
    struct request next;
    words_begin(&words, &dispatch->arena, exec->name);
    run_add(dispatch, run, pop, pop->wire_bytes, &words);
    for (size_t at = 0; run->count < RUN_REQUESTS_MAX && at < GUEST_BYTES_MAX &&
                        follower_peek(dispatch, conn, &at, &next);) {
        run_add(dispatch, run, &next, pop->wire_bytes + at, &words);
    }
    run->front = dispatch->front;
    run->taker = (struct answer_taker){ .take = on_answer, .conn = conn, .is_pipelined = true };
    run->taker.ticket = conn_defer_unread(conn);
    conn_note_write(conn);
    struct request whole = { .conn = conn,
                             .command = exec,
                             .argc = words.argc,
                             .argv = words.argv,
                             .wire_bytes = words.bytes,
                             .has_asker = true,
                             .asker = { .kind = ASKER_TAKER, .taker = &run->taker } };
    dispatch_run(dispatch, &whole);
}

/* ── ending ──────────────────────────────────────────────────────────────────────────────────── */

/* Splits the leader's answer into the replies of the batched requests.  Returns how many requests
 * have got a reply. */
static uint32_t replies_write(struct dispatch *dispatch, const struct run *run, struct reply *reply)
{
    struct slice left = buffer_slice(&run->answer);
    bool is_for_all = !reply_begins(left, "*");
    uint32_t count = 0;
    if (exec_is_refusal(left)) {
        return 0;
    }
    size_t used =
        is_for_all ? 0 : (size_t)((const char *)memchr(left.data, '\n', left.size) + 1 - left.data);
    for (; count < run->count && used < left.size; count++) {
        const struct command *command = run->members[count].command;
        struct slice one = slice_make(left.data + used, left.size - used);
        one.size = reply_value_size(one);
        used += is_for_all ? 0 : one.size;
        reply_another(reply, one);
        if (run->members[count].delivery != NULL) {
            delivery_answer(run->members[count].delivery, one);
        }
        meter_share(dispatch->shard->meter, command, 0, 1);
        if (reply_begins(one, "-")) {
            meter_error(dispatch->shard->meter, command, reply);
        }
    }
    return count;
}

static void run_end(struct dispatch *dispatch, struct run *run)
{
    struct conn *conn = run->taker.conn;
    struct asker client = asker_client(conn, run->taker.ticket);
    struct reply *reply = conn_deferred_begin(conn, run->taker.ticket);
    reply_by_pushes(reply);
    uint32_t count = replies_write(dispatch, run, reply);
    for (uint32_t i = count; i < run->count; i++) {
        delivery_cancel(run->members[i].delivery);
    }
    if (count > 0) {
        conn_skip(conn, count, run->members[count - 1].end);
        conn_note_command(conn, run->members[count - 1].command->full_name);
        asker_note_error(&client, run->members[0].command, reply_error_text(reply));
    }
    dispatch->commands_processed += count;
    conn_info(conn)->order.has_stopped_run = count < run->count && run->members[count].may_block;
    conn_deferred_end(conn, run->taker.ticket);
}

void runs_end(struct dispatch *dispatch)
{
    for (struct run *run = NULL; (run = dispatch->front->answered_runs) != NULL;) {
        dispatch->front->answered_runs = run->next;
        run_end(dispatch, run);
        run_free(run);
    }
}

void runs_free(struct front *front)
{
    for (struct run *run = NULL; (run = front->answered_runs) != NULL;) {
        front->answered_runs = run->next;
        run_free(run);
    }
}
