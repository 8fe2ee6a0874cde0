/*
 * batching.c — which requests run next, and together (coordinator.h).
 *
 * A request waits for the earlier ones of its connection, and for the batch of this node that has
 * claimed one of the keys that it declares.  All that have waited for the same thing then form one
 * batch.  So a pipeline, or a queue that many clients work on, pays for one commit and not for
 * each.  Claims only spare the leaders conflicts: it is their locks that keep transactions apart.
 *
 * Unrelated connections share batches too, as in a group commit.  While a *pool* has enough batches
 * under way, requests gather for its next one, for a bounded time.  Nobody is to suffer
 * from that company: a shared batch that meets an error or a request that needs further rounds is
 * divided by connections, and the one at fault then stays apart.  See also stranding.c.
 *
 * A batch sends a step to each of its parts in every round, so the parts of all running batches
 * are bounded (TXN_PARTS_MAX).  Batches that lock every partition exclude each other, and run one
 * at a time.  Requests wait for room in the order in which they came, and do not time out while
 * others of their lane succeed.  A batch that runs never waits for room to send a step.
 *
 * Order: claims, room, forming batches, taking them apart, launching.
 */
#include "request/exec/txn/coordinator.h"

#include "base/assert.h"
#include "base/event_classes.h"
#include "base/mem.h"
#include "base/mutant.h"

enum {
    CLAIMS = 1 << 14,
    BATCH_BYTES_MAX = 4 << 20,
    POOL_BATCHES = 4,   /* under way, ... */
    POOL_REQUESTS = 16, /* ... or so many requests in them: then further ones gather */
    LINGER_PART = 4,    /* of the time that the last batch took */
    LINGER_MS_MAX = 25,
    LINGER_SKIPS = 8,
    COMMIT_ROUNDS_IN_PATIENCE = 6,
    APART_MS = 10000,
    DIVISOR = 8,          /* of the size of a connection's plain batch that has failed */
    PLAIN_RUN_LEAST = 32, /* so many plain requests before another kind get a batch of their own */
};

/* ── claims ──────────────────────────────────────────────────────────────────────────────────── */

/* That of the request's next key; NULL: it has no more.  What only reads has none.  A key takes
 * the place of another one with the same slot. */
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
    uint64_t hash = keyspace_hash(&txns->shard->keyspace, record->argv[walk->at]);
    struct claim *claim = &txns->claims[hash % CLAIMS];
    if (claim->hash != hash) {
        *claim = (struct claim){ .hash = hash };
    }
    return claim;
}

/* A reader waits for a writer's claim, but makes none.  A script that needs further rounds does:
 * the keys that it declares may be all that tells of a conflict over those that it finds. */
static bool makes_claim(const struct txns *txns, const struct txn_request *request,
                        const struct key_walk *walk, uint64_t hash)
{
    const struct request *record = request->record;
    enum key_use use = key_use_at(record->command, record->argc, record->argv, walk);
    return (use == KEY_SCRIPTED && request->is_apart) || !read_lock_suits(txns, use, hash);
}

void claims_set(struct txns *txns, const struct txn_request *request, struct batch *batch)
{
    struct claim *claim = NULL;
    for (struct key_walk walk = { 0 }; (claim = claim_next(txns, request, &walk)) != NULL;) {
        if (batch != NULL ? makes_claim(txns, request, &walk, claim->hash)
                          : claim->batch == request->batch) {
            claim->batch = batch;
        }
    }
}

/* It has to wait, and so do the later requests of this pass that want its keys. */
static void claims_reserve(struct txns *txns, const struct txn_request *request)
{
    struct claim *claim = NULL;
    for (struct key_walk walk = { 0 }; (claim = claim_next(txns, request, &walk)) != NULL;) {
        if (makes_claim(txns, request, &walk, claim->hash)) {
            claim->pass = txns->passes;
        } else if (!MUTANT(MUT_WAITING_READER_PASSED)) {
            claim->read_pass = txns->passes;
        }
    }
}

/* ── room ────────────────────────────────────────────────────────────────────────────────────── */

/* Counts the batch for so many parts, unless the keyspace has fewer. */
static void room_take(struct batch *batch, uint32_t room)
{
    uint32_t most = batch->txns->shard->keyspace.count;
    room = room < most ? room : most;
    ASSERT(room >= batch->room);
    batch->txns->lanes[batch->lane].room_used += room - batch->room;
    batch->room = room;
}

static uint32_t room_wanted(const struct txn_request *request)
{
    return request->lane != LANE_KEYS || request->takes_all_room ? PARTITIONS_MAX
                                                                 : request->record->argc;
}

/* False: the request has to wait, and so do the later ones of its lane. */
static bool has_room(struct txns *txns, struct txn_request *request)
{
    struct lane *lane = &txns->lanes[request->lane];
    if (request->awaits_room) {
        request_note_moved(request->record, lane->moved_ms);
    }
    request->awaits_room = lane->pass == txns->passes ||
                           lane->room_used >= (request->lane != LANE_KEYS ? 1 : TXN_PARTS_MAX);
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
    if (batch->txns->lanes[batch->lane].room_used >= 2 * TXN_PARTS_MAX) {
        struct txn_request *first = batch_first(batch);
        (batch->running != NULL ? batch->running : first)->takes_all_room = true;
        return false;
    }
    room_take(batch, parts);
    return true;
}

/* ── forming batches ─────────────────────────────────────────────────────────────────────────── */

static bool is_full(const struct batch *batch)
{
    uint32_t most = batch_first(batch)->batch_max;
    return (most != 0 && batch->count >= most) ||
           (batch->is_plain
                ? batch->count >= TXN_PLAIN_REQUESTS_MAX || batch->bytes >= TXN_PLAIN_BYTES_MAX
                : batch->count >= TXN_BATCH_REQUESTS_MAX || batch->bytes >= BATCH_BYTES_MAX);
}

static bool may_join(const struct txns *txns, const struct batch *batch,
                     const struct txn_request *request)
{
    return batch != NULL && batch->pass == txns->passes && request_may_follow(request) &&
           !batch_first(batch)->is_alone && (request->is_plain || !batch->is_plain) &&
           (batch->pool == NULL || !request->is_apart) &&
           (batch->needs_locks || !request->record->is_write) && !is_full(batch);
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
        are_free &=
            claim->read_pass != txns->passes || !makes_claim(txns, request, &walk, claim->hash);
    }
    are_free &= *batch == NULL || may_join(txns, *batch, request);
    if (!are_free) {
        claims_reserve(txns, request);
    }
    return are_free;
}

/* What the batch has to be like that begins with a request, so that its pipeline can follow it. */
struct needs {
    bool is_plain, has_locks, is_apart;
};

static struct needs needs_of(const struct txns *txns, const struct txn_request *first)
{
    struct needs needs = { first->is_plain,
                           first->record->is_write || first->is_first || first->lane == LANE_WIDE,
                           first->is_apart };
    /* No write joins a survey, whose locks would stop all others. */
    bool may_be_followed = first->keeps_order && first->lane != LANE_SURVEYS;
    uint32_t count = 1;
    for (const struct txn_request *at = first->next;
         may_be_followed && request_may_follow(at) && count < PLAIN_RUN_LEAST;
         at = at->next, count++) {
        needs.is_plain &= at->is_plain;
        needs.is_apart |= at->is_apart;
        needs.has_locks |= at->record->is_write;
    }
    /* The event of a miss is published by a commit. */
    needs.has_locks |= needs.is_plain && (txns->shard->keyspace.event_classes & CLASS_MISS) != 0;
    return needs;
}

/* NULL: it gets a batch of its own. */
static struct pool *pool_of(struct txns *txns, const struct txn_request *request,
                            struct needs needs)
{
    if (needs.is_apart || !request_may_follow(request) ||
        (request->record->conn == NULL && !request->is_delegated) ||
        request->record->wire_bytes > TXN_PLAIN_BYTES_MAX / 4 ||
        !feature_is_on(txns->shard->keyspace.cluster_version, FEATURE_GROUP_STEPS)) {
        return NULL;
    }
    return needs.is_plain    ? &txns->pools[needs.has_locks ? POOL_PLAIN_WRITES : POOL_PLAIN_READS]
           : needs.has_locks ? &txns->pools[POOL_WRITES]
                             : NULL;
}

static bool pool_gathers(const struct pool *pool)
{
    return pool->forming == NULL && (pool->batches >= POOL_BATCHES ||
                                     pool->requests >= POOL_REQUESTS || pool->linger_ms != 0);
}

/* Clients that wait for their replies would form two halves, of which each sits out the other's
 * commit.  So those who have gathered wait a moment for those who are answered now. */
void pool_linger(const struct batch *batch)
{
    struct pool *pool = batch->pool;
    uint64_t now_ms = batch->txns->shard->timer_ms;
    uint64_t linger_ms = (now_ms - batch->attempt_ms) / LINGER_PART;
    if (pool == NULL || !batch->has_locks || !batch->is_shared || linger_ms == 0 ||
        batch->count < POOL_REQUESTS || is_full(batch) || pool->linger_ms != 0) {
        return;
    }
    if (pool->skips > 0) {
        pool->skips--;
        return;
    }
    pool->linger_ms = now_ms + (linger_ms < LINGER_MS_MAX ? linger_ms : LINGER_MS_MAX);
    pool->answered = batch->count;
    pool->expected = batch->txns->arrivals + batch->count - batch->count / 8;
}

void pools_step(struct txns *txns)
{
    for (struct pool *pool = txns->pools; pool < txns->pools + POOL_KINDS; pool++) {
        if (pool->linger_ms != 0 &&
            (txns->arrivals >= pool->expected || txns->shard->timer_ms >= pool->linger_ms)) {
            pool->skips = txns->arrivals + pool->answered / 4 < pool->expected ? LINGER_SKIPS : 0;
            pool->linger_ms = 0;
            txns->may_launch = true;
        }
    }
}

uint64_t pools_deadline_ms(const struct txns *txns)
{
    uint64_t deadline_ms = UINT64_MAX;
    for (const struct pool *pool = txns->pools; pool < txns->pools + POOL_KINDS; pool++) {
        deadline_ms =
            pool->linger_ms != 0 && pool->linger_ms < deadline_ms ? pool->linger_ms : deadline_ms;
    }
    return deadline_ms;
}

static void pool_leave(struct batch *batch)
{
    if (batch->pool != NULL) {
        batch->pool->batches--;
        batch->pool->requests -= batch->count;
        batch->pool = NULL;
        batch->txns->may_launch = true;
    }
}

/* A batch that queues for its locks stays longer: more batches would only lengthen that queue.
 * One that commits many pipelines stays while its rounds are quick, or a few stragglers would form
 * the next batch, and all others would wait for that. */
void pool_leave_if_late(struct batch *batch)
{
    const struct shard *shard = batch->txns->shard;
    uint64_t patience_ms = MUTANT(MUT_POOL_NEVER_LEFT) ? UINT32_MAX : lock_patience_ms(shard);
    bool queues = batch->phase == PHASE_RUN && batch->has_locks && batch->fetches <= 1;
    bool commits_many =
        batch->phase != PHASE_RUN && batch->is_plain && batch->count >= POOL_REQUESTS;
    uint64_t later_ms = commits_many ? lock_patience_ms(shard) / COMMIT_ROUNDS_IN_PATIENCE : 0;
    uint64_t round_ms = batch->fetches <= 1 ? patience_ms : later_ms;
    if (shard->timer_ms - batch->moved_ms >= SHARED_PATIENCES * patience_ms ||
        (!queues && shard->timer_ms - batch->round_ms >= round_ms)) {
        pool_leave(batch);
    }
}

void batch_free(struct batch *batch)
{
    batch->txns->lanes[batch->lane].room_used -= batch->room;
    pool_leave(batch);
    list_remove(&batch->in_list);
    buffer_free(&batch->failure);
    buffer_free(&batch->skipped.hashes);
    mem_free(batch);
}

static struct batch *batch_new(struct txns *txns, struct list *list)
{
    struct batch *batch = mem_zalloc(sizeof(*batch));
    batch->txns = txns;
    batch->pass = txns->passes;
    batch->stamp = lock_stamp(txns->dispatch);
    batch->moved_ms = txns->shard->timer_ms;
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
    if (batch->pool != NULL) {
        batch->pool->requests++;
    }
    room_take(batch, batch->room + room_wanted(request));
    batch->bytes += command_encode_max(request->record->argc, request->record->argv);
}

/* For a request that is tied to no batch.  NULL: it has to wait. */
static struct batch *batch_for(struct txns *txns, const struct txn_request *request)
{
    struct needs needs = needs_of(txns, request);
    struct pool *pool = pool_of(txns, request, needs);
    if (pool != NULL && may_join(txns, pool->forming, request)) {
        pool->forming->is_shared = true;
        return pool->forming;
    }
    if (pool != NULL && pool_gathers(pool)) {
        return NULL;
    }
    struct batch *batch = batch_new(txns, &txns->formed);
    batch->lane = request->lane;
    batch->fetches_all = batch_is_wide(batch);
    txns->surveys = batch->lane == LANE_SURVEYS ? batch : txns->surveys;
    batch->is_plain = needs.is_plain;
    batch->needs_locks = needs.has_locks;
    batch->pool = pool;
    if (pool != NULL) {
        pool->forming = batch;
        pool->batches++;
    }
    return batch;
}

static void join(struct txns *txns, struct batch *batch, struct txn_request *request)
{
    batch = batch != NULL ? batch : batch_for(txns, request);
    if (batch == NULL) {
        claims_reserve(txns, request);
        return;
    }
    if (request->previous != NULL) {
        request_note_moved(request->record, request->previous->record->since_ms);
    }
    batch_add(batch, request);
    claims_set(txns, request, batch);
}

/* ── taking batches apart ────────────────────────────────────────────────────────────────────── */

void request_keep_apart(struct txns *txns, const struct txn_request *request)
{
    if (request->record->conn != NULL) {
        conn_info(request->record->conn)->spanning.apart_until_ms =
            txns->shard->timer_ms + APART_MS;
    } else if (request->is_delegated) {
        *delegate_apart_until_ms(txns, request->record) = txns->shard->timer_ms + APART_MS;
    }
}

/* A connection's requests stay in one batch, which keeps their order. */
static void strand_connections(struct batch *batch)
{
    for (struct list *at = batch->requests.next; at != &batch->requests; at = at->next) {
        struct txn_request *request = request_at(at);
        request->is_stranded |= request->previous != NULL && request->previous->is_stranded;
    }
    for (struct list *at = batch->requests.previous; at != &batch->requests; at = at->previous) {
        struct txn_request *request = request_at(at);
        request->is_stranded |= request->next != NULL && request->next->is_stranded;
    }
}

void lanes_split(struct batch *batch)
{
    struct txns *txns = batch->txns;
    struct batch *rest = batch_new(txns, &txns->batches);
    rest->needs_locks = batch->needs_locks;
    rest->is_plain = batch->is_plain;
    rest->is_shared = batch->is_shared;
    pool_leave(batch);
    rest->attempts = batch->attempts;
    rest->longest_run_ms = batch->longest_run_ms;
    batch->is_split = true;
    strand_connections(batch);
    for (struct list *at = batch->requests.next; at != &batch->requests; at = at->next) {
        claims_set(txns, request_at(at), NULL);
    }
    struct list before; /* the requests go through it, so that they stay in order */
    list_init(&before);
    list_push(&batch->requests, &before);
    list_remove(&batch->requests);
    list_init(&batch->requests);
    txns->lanes[batch->lane].room_used -= batch->room;
    batch->room = batch->count = 0;
    batch->bytes = 0;
    while (!list_is_empty(&before)) {
        struct txn_request *request = request_at(before.next);
        batch_add(request->is_stranded ? batch : rest, request);
        if (!request->is_stranded) {
            claims_set(txns, request, rest);
        } else { /* its node's later writes to this group would wait for it */
            delegate_hand_back(txns, request);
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

void lanes_put_back(struct batch *batch, struct txn_request *request)
{
    claims_set(batch->txns, request, NULL);
    request->batch = NULL;
    request_note_moved(request->record, batch->txns->shard->timer_ms);
    batch->count--;
    if (batch->pool != NULL) {
        batch->pool->requests--;
    }
    list_remove(&request->in_list);
    list_push(batch->txns->waiting.next, &request->in_list);
    batch->txns->may_launch = true;
}

void lanes_dissolve(struct batch *batch)
{
    struct txns *txns = batch->txns;
    uint32_t count = batch->count;
    while (!list_is_empty(&batch->requests)) {
        struct txn_request *request = request_at(batch->requests.previous);
        lanes_put_back(batch, request);
        request->is_alone |= batch->must_part;
        request->is_apart |= batch->must_divide;
        request->is_divided |= batch->must_divide;
        if (batch->must_divide && !batch->is_shared) {
            request->batch_max = count / DIVISOR;
            request->is_alone |= request->batch_max <= 1;
            request_keep_apart(txns, request);
        }
        if (request->is_alone) { /* only its own node can take a bundle apart */
            delegate_hand_back(txns, request);
        }
    }
    batch_free(batch);
}

/* ── launching ───────────────────────────────────────────────────────────────────────────────── */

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

/* In an ordered pipeline the next ones would have to wait for its commit, unless they can all
 * follow it to the same group. */
static bool goes_to_its_group(const struct txns *txns, const struct txn_request *request)
{
    if (request->previous != NULL || request->spans) {
        return false;
    }
    uint32_t group = span_group_of(txns->dispatch, request->record);
    uint32_t count = 1;
    for (const struct txn_request *at = request->next;
         request->keeps_order && !request->is_alone && request_may_follow(at) &&
         count < TXN_BATCH_REQUESTS_MAX;
         at = at->next, count++) {
        if (group == SCOPE_NONE || at->spans ||
            span_group_of(txns->dispatch, at->record) != group) {
            return false;
        }
    }
    return true;
}

bool lanes_may_launch(const struct txns *txns)
{
    if (UNLIKELY(txns->awaits_forward)) {
        return !forward_is_full(txns->dispatch->forward);
    }
    for (struct list *at = txns->waiting.next;
         !txns->may_launch && txns->awaits_answers && at != &txns->waiting; at = at->next) {
        const struct txn_request *request = request_at(at);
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
        request_note_moved(request_at(at)->record, txns->shard->timer_ms);
    }
    txns->awaits_forward = false;
}

void lanes_pass_begin(struct txns *txns)
{
    if (UNLIKELY(txns->awaits_forward)) {
        forward_has_room_again(txns);
    }
    txns->passes++;
    txns->awaits_answers = false;
    txns->pass_at = txns->waiting.next;
}

struct request *lanes_pass(struct txns *txns)
{
    while (txns->pass_at != &txns->waiting) {
        struct txn_request *request = request_at(txns->pass_at);
        struct batch *batch = request->previous != NULL ? request->previous->batch : NULL;
        txns->pass_at = txns->pass_at->next;
        if (request->previous != NULL && !may_join(txns, batch, request)) {
            continue;
        }
        requests_prefetch(&txns->waiting, request);
        if (UNLIKELY(forward_is_full(txns->dispatch->forward))) {
            txns->awaits_forward = true;
            break;
        }
        request->spans |= has_lost_its_group(txns, request);
        if (request->awaits_answers) { /* that is no time which it has waited for keys */
            request_note_moved(request->record, txns->shard->timer_ms);
        }
        bool follows = request->previous == NULL && !request->spans &&
                       span_may_follow(txns->dispatch, request->record);
        request->awaits_answers = request->previous == NULL && !follows &&
                                  (request->spans || request->keeps_order) && !is_its_turn(request);
        txns->awaits_answers |= request->awaits_answers;
        if (follows || (!request->awaits_answers && goes_to_its_group(txns, request))) {
            return request_release(txns, request);
        }
        if (request->previous == NULL && !request->awaits_answers && bundle_takes(txns, request)) {
            continue;
        }
        if (!request->awaits_answers && survey_may_join(txns->surveys, request)) {
            request_note_moved(request->record, txns->lanes[LANE_SURVEYS].moved_ms);
            batch_add(txns->surveys, request);
        } else if (!request->awaits_answers && has_room(txns, request) &&
                   keys_are_free(txns, request, &batch)) {
            join(txns, batch, request);
        }
    }
    txns->pass_at = NULL;
    txns->may_launch = false;
    txns->surveys = NULL;
    for (uint32_t kind = 0; kind < POOL_KINDS; kind++) {
        txns->pools[kind].forming = NULL;
    }
    while (!list_is_empty(&txns->formed)) {
        struct batch *batch = OWNER_OF(txns->formed.next, struct batch, in_list);
        list_remove(&batch->in_list);
        list_push(&txns->batches, &batch->in_list);
        batch_attempt(batch);
    }
    return NULL;
}
