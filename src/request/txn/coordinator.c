/*
 * coordinator.c — the phases of a batch (coordinator.h).
 *
 *   RUN       rounds of LOCK or READ, with runs between them, until all requests have run
 *   CHECK     nothing is to be logged: the leaders confirm what was read
 *   PREPARE   all partitions but the home
 *   DECIDE    the home
 *   ABORT     the replies that are still due come in; then the next attempt, or the error
 *
 * Order: sending, ends, phases, replies, the loop.
 */
#include "request/txn/coordinator.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/mutant.h"
#include "command/effect_internal.h"
#include "io/io.h"
#include "io/log.h"
#include "network/protocol/reply_check.h"
#include "request/read/seen.h"

enum {
    TOUCHES_IN_PATIENCE = 3,
    ATTEMPTS_LEAST = 3,     /* however long they take */
    ATTEMPT_MS_MAX = 60000, /* of fetching and running */
    PATIENCE_DOUBLINGS = 3, /* when attempts fail, the nodes may only be slow */
    REPORT_MS = 60000,      /* see report_cost */
    REPORT_WRITES_LEAST = 1000,
    REPORT_QUIET_MS = 3600000,
};

static const char locked[] = "TRYAGAIN its keys stayed locked by other transactions, or their "
                             "leaders kept changing; nothing was written";
static const char too_slow[] = "ERR it needs too many rounds between groups; nothing was written. "
                               "Declare its keys, or give them one {tag}";

static void run_on(struct batch *batch);

/* ── sending ─────────────────────────────────────────────────────────────────────────────────── */

static uint32_t patience_ms(const struct batch *batch)
{
    uint32_t doublings = (batch->attempts - 1) / ATTEMPTS_LEAST;
    doublings = doublings < PATIENCE_DOUBLINGS ? doublings : PATIENCE_DOUBLINGS;
    return (step_patience_ms(batch->txns->shard) << doublings) + 2 * batch->longest_run_ms;
}

static struct step step_of(const struct part *part, enum step_kind kind, struct slice body)
{
    const struct batch *batch = part->batch;
    bool has_number = kind == STEP_CHECK && part == batch->home;
    return (struct step){
        .kind = kind,
        .id = batch->id,
        .stamp = batch->stamp,
        .grant = part->grant,
        .count = part->count,
        .patience_ms = patience_ms(batch),
        .now_ms = batch->workspace->now_ms,
        .flags = (batch->workspace->needs_more ? 0 : STEP_ONLY_FREES) |
                 (has_number ? STEP_HAS_NUMBER : 0),
        .body = body,
    };
}

/* Nobody waits for the reply. */
static void tell(const struct part *part, enum step_kind kind)
{
    struct step step = step_of(part, kind, slice_from(""));
    step_send(&part->batch->txns->participant, part->partition, &step, NULL, NULL);
}

static void ask(struct part *part, enum step_kind kind, struct slice body,
                const struct request_origin *origin)
{
    struct step step = step_of(part, kind, body);
    part->step = kind;
    part->is_asked = true;
    part->batch->awaited++;
    step_send(&part->batch->txns->participant, part->partition, &step,
              &(struct asker){ .kind = ASKER_TAKER, .taker = &part->taker }, origin);
}

static struct txn_request *first_of(const struct batch *batch)
{
    return OWNER_OF(batch->requests.next, struct txn_request, in_list);
}

static struct request_origin origin_of(const struct batch *batch)
{
    const struct routed *routed = &first_of(batch)->routed;
    struct request_origin origin = routed->origin;
    shard_seal_origin(&origin, routed->staged.command, routed->staged.argc, routed->staged.argv);
    return origin;
}

/* What a DECIDE has before the effects; returns the origin that it goes under. */
static struct request_origin put_decision(const struct batch *batch, struct buffer *body)
{
    const struct txn_request *request = first_of(batch);
    struct request_origin origin = origin_of(batch);
    struct buffer partitions = { 0 };
    for (uint32_t i = 0; i < batch->workspace->parts_count; i++) {
        const struct part *part = batch->workspace->parts[i];
        if (part->is_used && part != batch->home) {
            buffer_append_varint(&partitions, part->partition);
        }
    }
    struct slice answer = request->answer.size <= TXN_ANSWER_BYTES_MAX
                              ? buffer_slice(&request->answer)
                              : slice_from(SESSION_REPLY_TOO_LARGE);
    buffer_append_varint(body, origin.digest);
    buffer_append_sized(body, buffer_slice(&partitions));
    buffer_append_sized(
        body, origin.node != 0
                  ? sessions_answer_to_log(answer, batch->txns->shard->keyspace.cluster_version)
                  : slice_from(""));
    buffer_free(&partitions);
    return origin;
}

/* The part's next effects: with the last of them it prepares, or decides. */
static void ask_to_log(struct part *part)
{
    struct batch *batch = part->batch;
    struct buffer body = { 0 };
    struct request_origin origin = { 0 };
    size_t left = part->effects.size - part->sent;
    enum step_kind kind = left > TXN_STEP_BYTES ? STEP_WRITE
                          : part == batch->home ? STEP_DECIDE
                                                : STEP_PREPARE;
    if (kind == STEP_DECIDE) {
        origin = put_decision(batch, &body);
    } else if (kind == STEP_PREPARE) {
        buffer_append_varint(&body, batch->home->partition);
    }
    part->sending = kind == STEP_WRITE ? TXN_STEP_BYTES : left;
    if (part->sending > 0) {
        buffer_append(&body, part->effects.data + part->sent, part->sending);
    }
    ask(part, kind, buffer_slice(&body), &origin);
    buffer_free(&body);
}

static void round_begin(struct batch *batch)
{
    batch->round_ms = batch->txns->shard->timer_ms;
    batch->txns->stats.rounds++;
}

/* ── ends ────────────────────────────────────────────────────────────────────────────────────── */

static void attempt_end(struct batch *batch)
{
    ASSERT(batch->awaited == 0);
    workspace_free(batch->workspace);
    batch->workspace = NULL;
    batch->home = NULL;
}

/* A read at ANY that follows is answered by no replica that lacks what the request has seen. */
static void note_seen(const struct batch *batch, const struct txn_request *request)
{
    for (uint32_t i = 0; i < batch->workspace->parts_count; i++) {
        const struct part *part = batch->workspace->parts[i];
        seen_note(batch->txns->shard->consensus, &request->routed.staged.asker, part->partition,
                  part->applied);
    }
}

static void succeed(struct batch *batch)
{
    while (!list_is_empty(&batch->requests)) {
        struct txn_request *request = first_of(batch);
        if (request->next == NULL || request->next->batch != batch) {
            note_seen(batch, request);
        }
        request_end(batch->txns, request, /* is_done= */ true);
    }
    attempt_end(batch);
    batch_free(batch);
}

static void fail_with(struct txns *txns, struct txn_request *request, struct slice resp)
{
    if (!request->is_stopped) {
        request->answer.size = 0;
        buffer_append_slice(&request->answer, resp);
    }
    request_end(txns, request, /* is_done= */ false);
}

static void abort_end(struct batch *batch)
{
    bool must_widen = batch->workspace->must_widen;
    attempt_end(batch);
    if (batch->failure.size == 0) {
        batch->txns->stats.repeats++;
        (must_widen ? lanes_dissolve : batch_attempt)(batch);
        return;
    }
    while (!list_is_empty(&batch->requests)) {
        fail_with(batch->txns, first_of(batch), buffer_slice(&batch->failure));
    }
    batch_free(batch);
}

/* Nothing was decided, and nothing will be.  error NULL: there is a next attempt, unless
 * batch->failure says otherwise. */
static void abort_attempt(struct batch *batch, const char *error)
{
    if (error != NULL) {
        buffer_printf(&batch->failure, "-%s\r\n", error);
    }
    for (uint32_t i = 0; batch->mode == MODE_LOCKS && i < batch->workspace->parts_count; i++) {
        if (batch->workspace->parts[i]->is_asked) {
            tell(batch->workspace->parts[i], STEP_ABORT);
        }
    }
    batch->phase = PHASE_ABORT;
    if (batch->awaited == 0) {
        abort_end(batch);
    }
}

/* ── phases ──────────────────────────────────────────────────────────────────────────────────── */

static void drop_late_requests(struct batch *batch)
{
    const struct shard *shard = batch->txns->shard;
    bool is_patient = batch->attempts > 0 && batch->attempts < ATTEMPTS_LEAST;
    for (struct list *at = batch->requests.next, *next = NULL; at != &batch->requests; at = next) {
        struct txn_request *request = OWNER_OF(at, struct txn_request, in_list);
        uint64_t waited_ms = shard->timer_ms - request->since_ms;
        bool has_left = asker_has_left(&request->routed.staged.asker, waited_ms);
        next = at->next;
        if (has_left || (!is_patient && waited_ms >= shard->consensus->options.request_timeout_ms +
                                                         batch->longest_run_ms)) {
            struct buffer error = { 0 };
            buffer_printf(&error, "-%s\r\n",
                          has_left ? "NOQUORUM the client had gone before the request could be "
                                     "carried out; it was not"
                                   : locked);
            fail_with(batch->txns, request, buffer_slice(&error));
            buffer_free(&error);
        }
    }
}

void batch_attempt(struct batch *batch)
{
    struct txns *txns = batch->txns;
    drop_late_requests(batch);
    if (list_is_empty(&batch->requests)) {
        batch_free(batch);
        return;
    }
    batch->attempts++;
    batch->mode = batch->next_mode;
    batch->id = (struct txn_id){ txns->shard->consensus->options.start, ++txns->numbers };
    batch->phase = PHASE_RUN;
    batch->running = first_of(batch);
    batch->attempt_ms = txns->shard->timer_ms;
    batch->touch_ms = batch->attempt_ms + step_patience_ms(txns->shard) / TOUCHES_IN_PATIENCE;
    txns->touch_ms = batch->touch_ms < txns->touch_ms ? batch->touch_ms : txns->touch_ms;
    for (struct list *at = batch->requests.next; at != &batch->requests; at = at->next) {
        OWNER_OF(at, struct txn_request, in_list)->groups = 0;
    }
    batch->workspace = workspace_new(batch);
    run_on(batch);
}

static void take_reply(struct part *part, const struct step_reply *reply)
{
    struct workspace *workspace = part->batch->workspace;
    struct participant *participant = &workspace->txns->participant;
    participant->clock = reply->stamp > participant->clock ? reply->stamp : participant->clock;
    part->applied = reply->applied > part->applied ? reply->applied : part->applied;
    if (reply->status == STEP_DONE || reply->status == STEP_GO_ON) {
        bool is_oldest = part->count++ == 0 || reply->applied < part->read_index;
        part->read_index = is_oldest ? reply->applied : part->read_index;
        part->grant = reply->grant != 0 ? reply->grant : part->grant;
        workspace->remote.is_full |= (reply->flags & STEP_IS_FULL) != 0;
        workspace->newest_ms =
            reply->now_ms > workspace->newest_ms ? reply->now_ms : workspace->newest_ms;
    }
}

static bool read_here(struct part *part)
{
    struct batch *batch = part->batch;
    struct txns *txns = batch->txns;
    const struct replica *replica = consensus_replica(txns->shard->consensus, part->partition);
    const struct conn *conn = first_of(batch)->routed.staged.conn;
    struct step step = step_of(part, STEP_READ, buffer_slice(&part->operations));
    struct step_reply reply;
    bool is_fresh =
        replica_is_leader(replica) ||
        (batch->mode == MODE_NEAR && replica->applied == raft_last_index(replica->raft));
    if (!is_fresh || conn == NULL || !route_may_read_replica(txns->pipeline, replica, conn) ||
        !participant_read(&txns->participant, part->partition, &step, &reply)) {
        return false;
    }
    take_reply(part, &reply);
    bool is_good = workspace_take(batch->workspace, part, reply.body);
    ASSERT(is_good);
    return true;
}

/* Asks the parts that are wanted.  False: none has to be waited for. */
static bool fetch(struct batch *batch)
{
    for (uint32_t i = 0; i < batch->workspace->parts_count; i++) {
        struct part *part = batch->workspace->parts[i];
        if (part->is_wanted && (batch->mode == MODE_LOCKS || !read_here(part))) {
            ask(part, batch->mode == MODE_LOCKS ? STEP_LOCK : STEP_READ,
                buffer_slice(&part->operations), NULL);
        }
        part->is_wanted = false;
    }
    if (batch->awaited > 0) {
        round_begin(batch);
    }
    return batch->awaited > 0;
}

static void check_all(struct batch *batch)
{
    struct workspace *workspace = batch->workspace;
    batch->phase = PHASE_CHECK;
    if (batch->home != NULL) { /* it may have failed only because it was carried out before */
        struct request_origin origin = origin_of(batch);
        const uint64_t numbers[] = { origin.node, origin.boot, origin.seq, origin.floor,
                                     origin.digest };
        for (size_t i = 0; i < ARRAY_COUNT(numbers); i++) {
            buffer_append_varint(&batch->home->operations, numbers[i]);
        }
    }
    for (uint32_t i = 0; i < workspace->parts_count; i++) {
        buffer_append_varint(&workspace->parts[i]->operations, workspace->parts[i]->read_index);
    }
    for (uint32_t i = 0; batch->mode != MODE_LOCKS && i < workspace->copies_capacity; i++) {
        const struct copy *copy = workspace->copies[i];
        if (copy != NULL) {
            buffer_append_sized(&copy->part->operations, copy->key);
            buffer_append_varint(&copy->part->operations, copy->was_there);
        }
    }
    for (uint32_t i = 0; i < workspace->parts_count; i++) {
        if (workspace->parts[i]->operations.size > 2 * (size_t)TXN_STEP_BYTES) {
            batch->next_mode = MODE_LOCKS;
            abort_attempt(batch, NULL);
            return;
        }
    }
    round_begin(batch);
    for (uint32_t i = 0; i < workspace->parts_count; i++) {
        if (workspace->parts[i]->is_used) {
            ask(workspace->parts[i], STEP_CHECK, buffer_slice(&workspace->parts[i]->operations),
                NULL);
        }
    }
    if (batch->awaited == 0) {
        succeed(batch);
    }
}

static void decide(struct batch *batch)
{
    TXN_NOTE(batch->txns->shard, "txn_all_prepared", batch->home->partition);
    batch->phase = PHASE_DECIDE;
    round_begin(batch);
    ask_to_log(batch->home);
}

/* NULL: nothing is to be logged. */
static struct part *home_of(struct batch *batch)
{
    struct workspace *workspace = batch->workspace;
    struct part *used = NULL;
    if (batch->home != NULL) { /* its client's number is used up, unless it has failed */
        const struct buffer *answer = &first_of(batch)->answer;
        if (answer->data[0] != '-' || batch->home->is_written) {
            return batch->home;
        }
    }
    for (uint32_t i = 0; i < workspace->parts_count; i++) {
        if (workspace->parts[i]->is_written) {
            return batch->home != NULL ? batch->home : workspace->parts[i];
        }
        used = used == NULL && workspace->parts[i]->is_used ? workspace->parts[i] : used;
    }
    if (workspace->messages.size == 0) {
        return NULL;
    }
    return batch->home != NULL ? batch->home : used != NULL ? used : workspace_part(workspace, 0);
}

static void commit(struct batch *batch)
{
    struct workspace *workspace = batch->workspace;
    struct part *home = home_of(batch);
    if (home != NULL && home->grant == 0) { /* it has only published */
        home->is_wanted = home->is_used = true;
        (void)fetch(batch);
        return;
    }
    for (uint32_t i = 0; batch->mode == MODE_LOCKS && i < workspace->parts_count; i++) {
        if (!workspace->parts[i]->is_used && workspace->parts[i]->is_asked) {
            workspace->parts[i]->is_asked = false;
            tell(workspace->parts[i], STEP_ABORT);
        }
    }
    if (home == NULL) {
        check_all(batch);
        return;
    }
    if (workspace->messages.size > 0) {
        effect_append_messages(&home->effects, buffer_slice(&workspace->messages));
    }
    batch->home = home;
    TXN_NOTE(batch->txns->shard, "txn_has_run", home->partition);
    batch->phase = PHASE_PREPARE;
    for (uint32_t i = 0; i < workspace->parts_count; i++) {
        if (workspace->parts[i]->is_used && workspace->parts[i] != home) {
            ask_to_log(workspace->parts[i]);
        }
    }
    if (batch->awaited == 0) {
        decide(batch);
    } else {
        round_begin(batch);
    }
}

/* True: the attempt is over. */
static bool gives_up(struct batch *batch)
{
    const struct workspace *workspace = batch->workspace;
    bool is_slow = batch->txns->shard->timer_ms - batch->attempt_ms > ATTEMPT_MS_MAX;
    bool needs_locks = batch->mode != MODE_LOCKS && workspace->messages.size > 0;
    if (workspace->error == NULL && !is_slow && !needs_locks && !workspace->must_widen &&
        !workspace->must_fetch && !workspace->must_repeat) {
        return false;
    }
    if (workspace->must_widen) {
        batch->running->is_wide = batch->running->is_alone = true;
    }
    batch->fetches_all |= workspace->must_fetch;
    batch->next_mode = needs_locks ? MODE_LOCKS : batch->mode;
    abort_attempt(batch, workspace->error != NULL ? workspace->error : is_slow ? too_slow : NULL);
    return true;
}

static void run_next(struct batch *batch)
{
    struct txn_request *request = batch->running;
    struct io *io = batch->txns->shard->io;
    uint64_t began_ns = io_clock_ns(io);
    if (request->is_stopped || workspace_run(batch->workspace, request)) {
        struct list *next = request->in_list.next;
        batch->running =
            next != &batch->requests ? OWNER_OF(next, struct txn_request, in_list) : NULL;
    }
    uint32_t took_ms = (uint32_t)((io_clock_ns(io) - began_ns) / 1000000);
    batch->longest_run_ms = took_ms > batch->longest_run_ms ? took_ms : batch->longest_run_ms;
}

static void run_on(struct batch *batch)
{
    while (!gives_up(batch) && !fetch(batch)) {
        if (batch->running == NULL) {
            commit(batch);
            return;
        }
        run_next(batch);
    }
}

/* ── replies ─────────────────────────────────────────────────────────────────────────────────── */

void part_take(struct answer_taker *taker, struct slice resp)
{
    struct part *part = (struct part *)taker;
    part->resp.size = 0;
    buffer_append_slice(&part->resp, resp);
    list_push(&part->batch->txns->replied, &part->in_replied);
}

/* Its locks are gone, or what it has read has changed. */
static void lose(struct batch *batch)
{
    batch->next_mode = batch->mode == MODE_NEAR ? MODE_LEADER : MODE_LOCKS;
    abort_attempt(batch, NULL);
}

static void on_error(struct part *part)
{
    struct batch *batch = part->batch;
    struct slice resp = buffer_slice(&part->resp);
    bool is_error = resp.size > 0 && resp.data[0] == '-';
    bool is_doubt = is_error && resp.size > 8 && memcmp(resp.data, "-UNKNOWN", 8) == 0;
    if (is_error && resp.size == strlen(consensus_not_done) + 3 &&
        memcmp(resp.data + 1, consensus_not_done, resp.size - 3) == 0) {
        lose(batch);
        return;
    }
    if (is_error) {
        buffer_append_slice(&batch->failure, resp);
    }
    if (part->step == STEP_DECIDE && (is_doubt || !is_error) && !MUTANT(MUT_DOUBT_ABORTS)) {
        buffer_append_text(&batch->failure,
                           is_error ? "" : "-UNKNOWN the decision was not understood\r\n");
        abort_end(batch); /* the others ask the home */
    } else {
        abort_attempt(batch, is_error ? NULL : step_malformed);
    }
}

/* False: the attempt is over. */
static bool on_results(struct part *part, const struct step_reply *reply)
{
    if (reply->status == STEP_GO_ON || part->results.size > 0) {
        buffer_append_slice(&part->results, reply->body);
    }
    if (reply->status == STEP_GO_ON) {
        ask(part, STEP_MORE, slice_from(""), NULL);
        return true;
    }
    bool is_good =
        workspace_take(part->batch->workspace, part,
                       part->results.size > 0 ? buffer_slice(&part->results) : reply->body);
    buffer_free(&part->results);
    if (!is_good) {
        abort_attempt(part->batch, step_malformed);
    }
    return is_good;
}

static void on_again(struct part *part)
{
    struct batch *batch = part->batch;
    const struct shard *shard = batch->txns->shard;
    if (shard->timer_ms - batch->round_ms >= shard->consensus->options.request_timeout_ms) {
        abort_attempt(batch, locked);
    } else if (part->step == STEP_LOCK) {
        ask(part, STEP_LOCK, buffer_slice(&part->operations), NULL);
    } else if (part->step == STEP_PREPARE || part->step == STEP_WRITE) {
        ask_to_log(part);
    } else {
        lose(batch);
    }
}

/* The answer that its client's number got before counts. */
static void on_repeated(struct part *part, const struct step_reply *reply)
{
    struct batch *batch = part->batch;
    if (reply->body.size == 0 || reply_value_size(reply->body) != reply->body.size) {
        lose(batch);
        return;
    }
    buffer_append_slice(&batch->failure, reply->body);
    if (reply->status == STEP_REPEATED || part->step == STEP_CHECK) {
        abort_attempt(batch, NULL);
    } else {
        note_seen(batch, first_of(batch));
        abort_end(batch);
    }
}

static void on_done(struct part *part, const struct step_reply *reply)
{
    struct batch *batch = part->batch;
    if (batch->phase == PHASE_RUN && !on_results(part, reply)) {
        return;
    }
    if (batch->phase == PHASE_PREPARE || batch->phase == PHASE_DECIDE) {
        part->sent += part->sending;
        batch->round_ms = batch->txns->shard->timer_ms;
        if (part->step == STEP_WRITE || reply->status == STEP_GO_ON) {
            ask_to_log(part);
        }
    }
    if (batch->awaited > 0) {
        return;
    }
    if (batch->phase == PHASE_RUN) {
        run_on(batch);
    } else if (batch->phase == PHASE_PREPARE) {
        decide(batch);
    } else {
        succeed(batch);
    }
}

static void on_reply(struct part *part)
{
    struct batch *batch = part->batch;
    struct step_reply reply;
    batch->awaited--;
    if (batch->phase == PHASE_ABORT) {
        if (batch->awaited == 0) {
            abort_end(batch);
        }
        return;
    }
    if (!step_reply_of(buffer_slice(&part->resp), &reply)) {
        on_error(part);
        return;
    }
    take_reply(part, &reply);
    if ((part->step == STEP_DECIDE || part->step == STEP_CHECK) &&
        (reply.status == STEP_REPEATED || reply.body.size > 0)) {
        on_repeated(part, &reply);
    } else if (reply.status == STEP_DONE || reply.status == STEP_GO_ON) {
        on_done(part, &reply);
    } else if (reply.status == STEP_AGAIN) {
        on_again(part);
    } else {
        lose(batch);
    }
}

/* ── the loop ────────────────────────────────────────────────────────────────────────────────── */

struct txns *txns_new(struct pipeline *pipeline, struct shard *shard)
{
    struct txns *txns = mem_zalloc(sizeof(*txns));
    txns->pipeline = pipeline;
    txns->shard = shard;
    txns->touch_ms = UINT64_MAX;
    list_init(&txns->waiting);
    list_init(&txns->batches);
    list_init(&txns->replied);
    participant_init(&txns->participant, pipeline, shard, &txns->stats);
    return txns;
}

void txns_free(struct txns *txns)
{
    if (txns == NULL) {
        return;
    }
    lanes_deinit(txns);
    workspaces_deinit(txns);
    participant_deinit(&txns->participant);
    arena_free(&txns->arena);
    buffer_free(&txns->scratch);
    mem_free(txns);
}

/* The leaders keep the locks of a coordinator that they hear. */
static void touch_all(struct txns *txns)
{
    uint64_t now_ms = txns->shard->timer_ms;
    txns->touch_ms = UINT64_MAX;
    for (struct list *at = txns->batches.next; at != &txns->batches; at = at->next) {
        struct batch *batch = OWNER_OF(at, struct batch, in_list);
        bool is_due = batch->touch_ms <= now_ms;
        for (uint32_t i = 0;
             is_due && batch->phase != PHASE_ABORT && i < batch->workspace->parts_count; i++) {
            const struct part *part = batch->workspace->parts[i];
            if (part->is_asked && part->grant != 0) {
                tell(part, STEP_TOUCH);
            }
        }
        if (is_due) {
            batch->touch_ms = now_ms + step_patience_ms(txns->shard) / TOUCHES_IN_PATIENCE;
        }
        txns->touch_ms = batch->touch_ms < txns->touch_ms ? batch->touch_ms : txns->touch_ms;
    }
}

/* An operator who has added a node is to learn why the application has become slower. */
static void report_cost(struct txns *txns)
{
    uint64_t now_ms = txns->shard->timer_ms;
    bool is_many = txns->stats.writes - txns->writes_before >= REPORT_WRITES_LEAST;
    if (!is_many && now_ms - txns->report_ms < REPORT_MS) {
        return;
    }
    if (is_many && now_ms >= txns->quiet_until_ms) {
        log_event(txns->shard->consensus->log, LOG_WARN, "transactions_span_groups",
                  LOG_U64("writes", txns->stats.writes - txns->writes_before),
                  LOG_U64("groups", txns->shard->consensus->count - 1),
                  LOG_STR("advice", "give keys that are used together one {tag}, or CONFIG SET "
                                    "CLUSTER groups 1"));
        txns->quiet_until_ms = now_ms + REPORT_QUIET_MS;
    }
    txns->writes_before = txns->stats.writes;
    txns->report_ms = now_ms;
}

void txns_step(struct txns *txns)
{
    participant_step(&txns->participant);
    while (!list_is_empty(&txns->replied)) {
        struct part *part = OWNER_OF(txns->replied.next, struct part, in_replied);
        list_remove(&part->in_replied);
        on_reply(part);
    }
    if (lanes_may_launch(txns)) {
        lanes_launch(txns);
    }
    if (UNLIKELY(txns->stats.writes != txns->writes_before)) {
        report_cost(txns);
    }
    if (UNLIKELY(txns->touch_ms <= txns->shard->timer_ms)) {
        touch_all(txns);
    }
}

uint64_t txns_deadline_ms(const struct txns *txns)
{
    if (!list_is_empty(&txns->replied) || lanes_may_launch(txns)) {
        return 0;
    }
    uint64_t participant_ms = participant_deadline_ms(&txns->participant);
    return participant_ms < txns->touch_ms ? participant_ms : txns->touch_ms;
}

const struct txn_stats *txns_stats(const struct txns *txns)
{
    return &txns->stats;
}

void txns_reset_stats(struct txns *txns)
{
    txns->stats = (struct txn_stats){ .running = txns->stats.running };
    txns->writes_before = 0;
}

void txns_take_step(struct txns *txns, const struct remote_request *request)
{
    struct asker asker = { .kind = ASKER_REMOTE,
                           .part = request->group,
                           .remote = { request->link, request->request } };
    participant_take(&txns->participant, request->group, request->argv[1], &asker,
                     &request->origin);
}

void txns_follow_leaders(struct txns *txns)
{
    participant_follow(&txns->participant, /* is_leaving= */ false);
}

void txns_leave_groups(struct txns *txns)
{
    participant_follow(&txns->participant, /* is_leaving= */ true);
}

uint64_t txns_stamp(struct txns *txns)
{
    return ++txns->participant.clock;
}

void txns_note_wait(struct txns *txns, struct slice key)
{
    txn_stats_note_wait(&txns->stats, key);
}
