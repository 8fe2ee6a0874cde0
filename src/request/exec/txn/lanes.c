/*
 * lanes.c — which requests run next, and together (coordinator.h).
 *
 * A request waits for the earlier ones of its connection, and for the batch of this node that has
 * claimed one of the keys that it declares.  All that have waited for the same thing then form one
 * batch.  So a pipeline, or a queue that many clients work on, pays for one commit and not for
 * each.
 *
 * Claims only spare the leaders conflicts: it is their locks that keep transactions apart.
 *
 * A batch sends a step to each of its partitions in every round, so the partitions of all running
 * batches are bounded (TXN_PARTS_MAX).  Batches that lock every partition exclude each other, and
 * run one at a time.  Requests wait for room in the order in which they came, and do not time
 * out while others of their lane succeed.  A batch that runs never waits for room to send a step.
 *
 * Order: habits of scripts, requests, claims, room, forming batches.
 */
#include "request/exec/txn/coordinator.h"

#include "base/assert.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/mutant.h"
#include "command/calls.h"
#include "io/io.h"

enum {
    CLAIMS = 1 << 14,
    HABITS = 1 << 10,
    HABIT_RUNS = 16, /* so often a script is taken for new */
    BATCH_BYTES_MAX = 4 << 20,
    REQUEST_COUNTED_BYTES_MAX = 64 << 10,
};

struct habit {
    uint64_t hash;
    uint32_t runs;
    bool strays;
};

/* ── habits of scripts ───────────────────────────────────────────────────────────────────────── */

static struct habit *habit_of(struct txns *txns, struct slice script)
{
    uint64_t hash = hash_key(script, /* seed= */ 0);
    if (txns->habits == NULL) {
        txns->habits = mem_zalloc(HABITS * sizeof(*txns->habits));
    }
    struct habit *habit = &txns->habits[hash % HABITS];
    if (habit->hash != hash) {
        *habit = (struct habit){ .hash = hash };
    }
    return habit;
}

enum script_habit txns_habit(struct txns *txns, struct slice script)
{
    struct habit *habit = habit_of(txns, script);
    bool is_new = habit->runs < HABIT_RUNS;
    habit->runs += is_new;
    return habit->strays ? SCRIPT_STRAYS : is_new ? SCRIPT_IS_NEW : SCRIPT_STAYS;
}

/* One that has stayed within a group after all is given another try there. */
static void habit_note(struct txns *txns, const struct request *record, bool strays)
{
    if ((record->command->flags & COMMAND_SCRIPT) != 0) {
        struct habit *habit = habit_of(txns, record->argv[1]);
        habit->runs = habit->strays || strays ? 0 : habit->runs;
        habit->strays = strays;
    }
}

/* ── requests ────────────────────────────────────────────────────────────────────────────────── */

static bool has_call(const struct request *record, uint32_t id)
{
    struct call call;
    for (uint32_t at = 1; record->command->id == COMMAND_ID_exec &&
                          calls_next(record->argc, record->argv, &at, &call);) {
        if (call.command != NULL && call.command->id == id) {
            return true;
        }
    }
    return false;
}

static bool is_wide(const struct request *record)
{
    return record->command->id == COMMAND_ID_readout ||
           (command_effect(record->command, record->argc, record->argv) & COMMAND_KEYSPACE) != 0;
}

/* The bytes of large requests are bounded for each connection (CONN_OWED_BYTES_MAX). */
static size_t request_bytes(const struct txn_request *request)
{
    size_t bytes = request->record->wire_bytes;
    return sizeof(*request) + sizeof(*request->record) +
           (bytes < REQUEST_COUNTED_BYTES_MAX ? bytes : REQUEST_COUNTED_BYTES_MAX);
}

static struct txn_request *txn_request_new(struct txns *txns, const struct request *record,
                                           bool spans)
{
    struct txn_request *request = mem_alloc(sizeof(*request));
    bool reads_versions = has_call(record, COMMAND_ID_getv);
    bool answers_versions =
        record->is_write && (reads_versions || has_call(record, COMMAND_ID_setv));
    *request = (struct txn_request){
        .record = request_copy(record),
        .since_ms = txns->shard->timer_ms,
        .arrived_ns = txns->shard->now_sampled_ns,
        .spans = spans,
        .is_alone = record->origin.node != 0 || answers_versions || is_wide(record),
        .is_wide = is_wide(record),
        .answers_versions = answers_versions,
        .is_first = reads_versions || has_call(record, COMMAND_ID_watch),
        .seed = prng_next(&txns->shard->prng),
    };
    request->record->level = record->is_write ? record->level : CONSISTENCY_STRONG;
    request->record->follows_writes = true;
    list_push(&txns->waiting, &request->in_list);
    txns->may_launch = true;
    txns->stats.running++;
    txns->request_bytes += request_bytes(request);
    return request;
}

void txns_add(struct txns *txns, const struct request *record, uint32_t flags)
{
    struct txn_request *request = txn_request_new(txns, record, (flags & TXN_SPANS) != 0);
    request->keeps_order = (flags & TXN_KEEPS_ORDER) != 0 && !MUTANT(MUT_PIPELINE_UNORDERED);
    request->is_alone |= (flags & TXN_IS_ALONE) != 0;
    if (record->conn != NULL) {
        struct conn_info *info = conn_info(record->conn);
        request->previous = info->last_spanning;
        info->last_spanning = request;
    }
    if (request->previous != NULL) {
        request->previous->next = request;
    }
}

bool txns_keep_order(struct conn *conn)
{
    const struct txn_request *last = conn_info(conn)->last_spanning;
    return last != NULL && last->keeps_order;
}

/* Those of its connection that wait here are later ones, and wait for its answer. */
void txns_add_strayed(struct txns *txns, const struct request *record)
{
    struct txn_request *request = txn_request_new(txns, record, /* spans= */ true);
    habit_note(txns, record, /* strays= */ true);
    if (record->conn != NULL && conn_info(record->conn)->last_spanning == NULL) {
        conn_info(record->conn)->last_spanning = request;
    }
}

static void claims_set(struct txns *txns, const struct txn_request *request, struct batch *batch);

/* Before its answer: the connection may go with that. */
static void request_leave(struct txns *txns, struct txn_request *request)
{
    struct conn *conn = request->record->conn;
    if (request->previous != NULL) {
        request->previous->next = request->next;
    }
    if (request->next != NULL) {
        request->next->previous = request->previous;
    }
    if (conn != NULL && conn_info(conn)->last_spanning == request) {
        conn_info(conn)->last_spanning = request->previous;
    }
    if (request->batch != NULL) {
        claims_set(txns, request, NULL);
    }
    list_remove(&request->in_list);
    txns->may_launch = true;
    txns->stats.running--;
    txns->request_bytes -= request_bytes(request);
}

static void txn_request_free(struct txn_request *request)
{
    request_free(request->record);
    buffer_free(&request->answer);
    buffer_free(&request->found);
    mem_free(request);
}

static void count_done(struct txns *txns, const struct txn_request *request)
{
    struct shard *shard = txns->shard;
    const struct request *record = request->record;
    uint64_t took_ns = shard->now_sampled_ns - request->arrived_ns;
    uint32_t groups = shard->consensus->count - 1;
    groups = request->groups < groups ? request->groups : groups;
    if (request->spans || !request->keeps_order) {
        *(request->record->is_write ? &txns->stats.writes : &txns->stats.reads) += 1;
        txns->stats.groups += groups;
        txns->stats.time_us += took_ns / 1000;
    }
    shard->delta.hits += request->delta.hits;
    shard->delta.misses += request->delta.misses;
    meter_spanning(shard->meter, record->command, record->argv, record->argc, record->conn,
                   shard->now_ms, took_ns, groups);
    if (groups <= 1) {
        habit_note(txns, record, /* strays= */ false);
    }
}

static void lane_moves(const struct txns *txns, const struct txn_request *request)
{
    if (request->next != NULL) {
        request->next->since_ms = txns->shard->timer_ms;
    }
}

void request_end(struct txns *txns, struct txn_request *request, bool is_done)
{
    const struct request *record = request->record;
    if (is_done) {
        count_done(txns, request);
        txns->lanes[request->batch->is_wide].moved_ms = txns->shard->timer_ms;
        lane_moves(txns, request);
    }
    txns->stats.failures += !is_done && request->answer.data[0] == '-';
    request_leave(txns, request);
    answer_replay(&txns->shard->answers, &record->asker, record->command,
                  buffer_slice(&request->answer), 0);
    txn_request_free(request);
}

void batch_free(struct batch *batch)
{
    batch->txns->lanes[batch->is_wide].room_used -= batch->room;
    list_remove(&batch->in_list);
    buffer_free(&batch->failure);
    mem_free(batch);
}

static void requests_drop(struct list *requests)
{
    while (!list_is_empty(requests)) {
        struct txn_request *request = OWNER_OF(requests->next, struct txn_request, in_list);
        list_remove(&request->in_list);
        answer_drop(&request->record->asker);
        txn_request_free(request);
    }
}

void lanes_deinit(struct txns *txns)
{
    while (!list_is_empty(&txns->batches)) {
        struct batch *batch = OWNER_OF(txns->batches.next, struct batch, in_list);
        workspace_free(batch->workspace);
        requests_drop(&batch->requests);
        batch_free(batch);
    }
    requests_drop(&txns->waiting);
    mem_free(txns->claims);
    mem_free(txns->habits);
}

/* ── claims ──────────────────────────────────────────────────────────────────────────────────── */

/* That of the request's next key; NULL: it has no more.  What only reads has none. */
static struct claim *claim_next(struct txns *txns, const struct txn_request *request,
                                struct key_walk *walk)
{
    const struct request *record = request->record;
    if (!request->record->is_write ||
        !command_key_next(record->command, record->argc, record->argv, walk)) {
        return NULL;
    }
    if (txns->claims == NULL) {
        txns->claims = mem_zalloc(CLAIMS * sizeof(*txns->claims));
    }
    return &txns->claims[keyspace_hash(&txns->shard->keyspace, record->argv[walk->at]) % CLAIMS];
}

/* batch NULL: those of its batch are given up. */
static void claims_set(struct txns *txns, const struct txn_request *request, struct batch *batch)
{
    struct claim *claim = NULL;
    for (struct key_walk walk = { 0 }; (claim = claim_next(txns, request, &walk)) != NULL;) {
        if (batch != NULL || claim->batch == request->batch) {
            claim->batch = batch;
        }
    }
}

/* ── room ────────────────────────────────────────────────────────────────────────────────────── */

/* Counts the batch for so many partitions, unless the keyspace has fewer. */
static void room_take(struct batch *batch, uint32_t room)
{
    uint32_t most = batch->txns->shard->keyspace.count;
    room = room < most ? room : most;
    ASSERT(room >= batch->room);
    batch->txns->lanes[batch->is_wide].room_used += room - batch->room;
    batch->room = room;
}

static uint32_t room_wanted(const struct txn_request *request)
{
    return request->is_wide || request->takes_all_room ? PARTITIONS_MAX : request->record->argc;
}

/* False: the request has to wait, and so do the later ones of its lane. */
static bool has_room(struct txns *txns, struct txn_request *request)
{
    struct lane *lane = &txns->lanes[request->is_wide];
    if (request->awaits_room && lane->moved_ms > request->since_ms) {
        request->since_ms = lane->moved_ms;
    }
    request->awaits_room =
        lane->pass == txns->passes || lane->room_used >= (request->is_wide ? 1 : TXN_PARTS_MAX);
    lane->pass = request->awaits_room ? txns->passes : lane->pass;
    return !request->awaits_room;
}

/* Running batches may take twice the room, so that few of them have to begin again. */
bool lanes_grow(struct batch *batch)
{
    uint32_t parts = batch->workspace->parts_count;
    if (LIKELY(parts <= batch->room)) {
        return true;
    }
    if (batch->txns->lanes[batch->is_wide].room_used >= 2 * TXN_PARTS_MAX) {
        struct txn_request *first = OWNER_OF(batch->requests.next, struct txn_request, in_list);
        (batch->running != NULL ? batch->running : first)->takes_all_room = true;
        return false;
    }
    room_take(batch, parts);
    return true;
}

bool txns_are_full(const struct txns *txns)
{
    return txns->request_bytes >= TXN_REQUESTS_BYTES_MAX;
}

bool txns_are_filling(const struct txns *txns)
{
    return txns->request_bytes >= TXN_REQUESTS_BYTES_MAX / 4;
}

/* ── forming batches ─────────────────────────────────────────────────────────────────────────── */

static bool may_join(const struct txns *txns, const struct batch *batch,
                     const struct txn_request *request)
{
    return batch != NULL && batch->pass == txns->passes && !request->is_alone &&
           !request->is_first &&
           !OWNER_OF(batch->requests.next, struct txn_request, in_list)->is_alone &&
           (batch->needs_locks || !request->record->is_write) &&
           batch->count < TXN_BATCH_REQUESTS_MAX && batch->bytes < BATCH_BYTES_MAX;
}

/* False: it has to wait, and those behind it that want its keys do.  *batch: that it has to
 * join. */
static bool keys_are_free(struct txns *txns, const struct txn_request *request,
                          struct batch **batch)
{
    struct claim *claim = NULL;
    bool are_free = true;
    for (struct key_walk walk = { 0 }; (claim = claim_next(txns, request, &walk)) != NULL;) {
        *batch = *batch != NULL ? *batch : claim->batch;
        are_free &= claim->pass != txns->passes && (claim->batch == NULL || claim->batch == *batch);
    }
    are_free &= *batch == NULL || may_join(txns, *batch, request);
    for (struct key_walk walk = { 0 };
         !are_free && (claim = claim_next(txns, request, &walk)) != NULL;) {
        claim->pass = txns->passes;
    }
    return are_free;
}

/* Reads and writes that take turns in an ordered pipeline would get a batch each. */
static bool is_near_write(const struct txn_request *request)
{
    return request->record->is_write ||
           (request->keeps_order && request->next != NULL && request->next->record->is_write);
}

static struct batch *batch_new(struct txns *txns, struct list *list)
{
    struct batch *batch = mem_zalloc(sizeof(*batch));
    batch->txns = txns;
    batch->pass = txns->passes;
    batch->stamp = txns_stamp(txns);
    list_init(&batch->requests);
    list_push(list, &batch->in_list);
    return batch;
}

static void batch_add(struct batch *batch, struct txn_request *request)
{
    list_remove(&request->in_list);
    list_push(&batch->requests, &request->in_list);
    request->batch = batch;
    batch->count++;
    room_take(batch, batch->room + room_wanted(request));
    batch->bytes += command_encode_max(request->record->argc, request->record->argv);
}

static void join(struct txns *txns, struct batch *batch, struct txn_request *request,
                 struct list *formed)
{
    if (batch == NULL) {
        batch = batch_new(txns, formed);
        batch->is_wide = batch->fetches_all = request->is_wide;
        batch->needs_locks = is_near_write(request) || request->is_first || batch->is_wide;
    }
    if (request->previous != NULL && request->previous->since_ms > request->since_ms) {
        request->since_ms = request->previous->since_ms;
    }
    batch_add(batch, request);
    claims_set(txns, request, batch);
}

/* A connection's requests stay in one batch, which keeps their order. */
static void strand_connections(struct batch *batch)
{
    for (struct list *at = batch->requests.next; at != &batch->requests; at = at->next) {
        struct txn_request *request = OWNER_OF(at, struct txn_request, in_list);
        request->is_stranded |= request->previous != NULL && request->previous->is_stranded;
    }
    for (struct list *at = batch->requests.previous; at != &batch->requests; at = at->previous) {
        struct txn_request *request = OWNER_OF(at, struct txn_request, in_list);
        request->is_stranded |= request->next != NULL && request->next->is_stranded;
    }
}

void lanes_split(struct batch *batch)
{
    struct txns *txns = batch->txns;
    struct batch *rest = batch_new(txns, &txns->batches);
    rest->needs_locks = true;
    rest->attempts = batch->attempts;
    rest->longest_run_ms = batch->longest_run_ms;
    strand_connections(batch);
    for (struct list *at = batch->requests.next; at != &batch->requests; at = at->next) {
        claims_set(txns, OWNER_OF(at, struct txn_request, in_list), NULL);
    }
    struct list before; /* the requests go through it, so that they stay in order */
    list_init(&before);
    list_push(&batch->requests, &before);
    list_remove(&batch->requests);
    list_init(&batch->requests);
    txns->lanes[batch->is_wide].room_used -= batch->room;
    batch->room = batch->count = 0;
    batch->bytes = 0;
    while (!list_is_empty(&before)) {
        struct txn_request *request = OWNER_OF(before.next, struct txn_request, in_list);
        batch_add(request->is_stranded ? batch : rest, request);
        if (!request->is_stranded) {
            claims_set(txns, request, rest);
        }
        request->is_stranded = false;
    }
    ASSERT(batch->count > 0);
    if (rest->count > 0) { /* of two with one age, neither would give way */
        uint64_t younger = rest->stamp;
        rest->stamp = batch->stamp;
        batch->stamp = younger;
    }
    batch->running =
        batch->running != NULL && batch->running->batch == batch ? batch->running : NULL;
    txns->may_launch = true;
    batch_attempt(rest); /* it frees an empty one */
}

void lanes_dissolve(struct batch *batch)
{
    struct txns *txns = batch->txns;
    while (!list_is_empty(&batch->requests)) {
        struct txn_request *request =
            OWNER_OF(batch->requests.previous, struct txn_request, in_list);
        claims_set(txns, request, NULL);
        request->batch = NULL;
        request->is_alone |= batch->must_part;
        request->since_ms = txns->shard->timer_ms;
        list_remove(&request->in_list);
        list_push(txns->waiting.next, &request->in_list);
    }
    txns->may_launch = true;
    batch_free(batch);
}

static bool is_its_turn(const struct txn_request *request)
{
    return asker_has_its_turn(&request->record->asker) || MUTANT(MUT_SPANNING_OVERTAKES);
}

/* The groups were split or merged while it waited. */
static bool has_lost_its_group(const struct txns *txns, const struct txn_request *request)
{
    return !request->spans && request->record->scope >= GROUP_WIDE &&
           consensus_group(txns->shard->consensus, request->record->scope) == NULL;
}

/* In an ordered pipeline the next one would have to wait for its commit. */
static bool goes_to_its_group(const struct txn_request *request)
{
    const struct txn_request *next = request->next;
    bool is_shared = request->keeps_order && !request->is_alone && next != NULL &&
                     !next->is_alone && !next->is_first;
    return request->previous == NULL && !request->spans && !is_shared;
}

void lanes_expire(struct txns *txns, const char *error)
{
    uint64_t timeout_ms = txns->shard->consensus->options.request_timeout_ms;
    for (struct list *at = txns->waiting.next, *next = NULL; at != &txns->waiting; at = next) {
        struct txn_request *request = OWNER_OF(at, struct txn_request, in_list);
        bool awaits_keys = request->previous == NULL && !request->awaits_answers &&
                           !request->awaits_room && !txns->awaits_forward;
        next = at->next;
        if (awaits_keys && txns->shard->timer_ms - request->since_ms >= timeout_ms) {
            request->answer.size = 0;
            buffer_printf(&request->answer, "-%s\r\n", error);
            request_end(txns, request, /* is_done= */ false);
        }
    }
}

bool lanes_may_launch(const struct txns *txns)
{
    if (UNLIKELY(txns->awaits_forward)) {
        return !forward_is_full(txns->dispatch->forward);
    }
    for (struct list *at = txns->waiting.next;
         !txns->may_launch && txns->awaits_answers && at != &txns->waiting; at = at->next) {
        const struct txn_request *request = OWNER_OF(at, struct txn_request, in_list);
        if (request->awaits_answers && is_its_turn(request)) {
            return true;
        }
    }
    return txns->may_launch && !list_is_empty(&txns->waiting);
}

/* While forward.c is full no client is read, and that time counts against no request. */
static void forward_has_room_again(struct txns *txns)
{
    for (struct list *at = txns->waiting.next; at != &txns->waiting; at = at->next) {
        OWNER_OF(at, struct txn_request, in_list)->since_ms = txns->shard->timer_ms;
    }
    txns->awaits_forward = false;
}

void lanes_launch(struct txns *txns)
{
    struct list formed;
    list_init(&formed);
    if (UNLIKELY(txns->awaits_forward)) {
        forward_has_room_again(txns);
    }
    txns->passes++;
    txns->awaits_answers = false;
    for (struct list *at = txns->waiting.next, *next = NULL; at != &txns->waiting; at = next) {
        struct txn_request *request = OWNER_OF(at, struct txn_request, in_list);
        struct batch *batch = request->previous != NULL ? request->previous->batch : NULL;
        next = at->next;
        if (request->previous != NULL && !may_join(txns, batch, request)) {
            continue;
        }
        if (UNLIKELY(forward_is_full(txns->dispatch->forward))) {
            txns->awaits_forward = true;
            break;
        }
        request->spans |= has_lost_its_group(txns, request);
        if (request->awaits_answers) { /* that is no time which it has waited for keys */
            request->since_ms = txns->shard->timer_ms;
        }
        request->awaits_answers = request->previous == NULL &&
                                  (request->spans || request->keeps_order) && !is_its_turn(request);
        txns->awaits_answers |= request->awaits_answers;
        if (!request->awaits_answers && goes_to_its_group(request)) {
            lane_moves(txns, request);
            request_leave(txns, request);
            route_one(txns->dispatch, request->record);
            txn_request_free(request);
            continue;
        }
        if (!request->awaits_answers && has_room(txns, request) &&
            keys_are_free(txns, request, &batch)) {
            join(txns, batch, request, &formed);
        }
    }
    txns->may_launch = false;
    while (!list_is_empty(&formed)) {
        struct batch *batch = OWNER_OF(formed.next, struct batch, in_list);
        list_remove(&batch->in_list);
        list_push(&txns->batches, &batch->in_list);
        batch_attempt(batch);
    }
}
