/*
 * block.c — see block.h.  Order: creating and freeing, a waiter begins, a waiter's places in the
 * queues, a waiter ends, a waiter's attempts, the periodic step.
 */
#include "request/exec/block/block.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/text.h"
#include "io/log.h"
#include "network/protocol/reply_check.h"
#include "request/common/common.h"
#include "request/common/pop_delivery_tracking.h"
#include "request/exec/block/block_internal.h"
#include "services/acl/acl.h"
#include "services/host/host.h"

enum {
    ID_TEXT_BYTES = 2 * TEXT_I64_BYTES_MAX,
    /* Deadlines beyond this are not reported to the loop, which wakes earlier anyway.  A client's
     * timeout could overflow the loop's nanoseconds. */
    FAR_MS = 60000,
};

/* A blocked client's place in the wait queue of one key, at that key's leader. */
struct place {
    struct waiter *waiter;
    uint64_t id;
    /* The link to the leader in whose wait queue the blocked client has this place, and that
     * leader's term.  The link is BLOCK_LINK_NONE if no queue holds it. */
    uint64_t link, term;
    uint32_t partition;
    /* True once any leader has answered the request to join the key's wait queue (ENTER).  `after`
     * is then known. */
    bool is_answered;
    bool is_ready;
    /* True if the key was seen empty at some time during the wait. */
    bool was_empty;
    struct stream_id after;
};

struct waiter {
    struct conn_waiter of_conn;
    /* The callback that receives the answer to an attempt at the command. */
    struct answer_taker taker;
    struct block *block;
    /* The links of this waiter in block->all, and in block->due or block->parked. */
    struct list in_all, in_turn;
    struct timer timer;
    /* A copy of the client's request, owned by this struct. */
    struct request *request;
    struct blocking blocking;
    size_t bytes;
    /* The time at which the wait times out, on the clock of shard->timer_ms, or UINT64_MAX for
     * never. */
    uint64_t until_ms;
    /* The number of this waiter's keys for which no leader has answered yet. */
    uint32_t unanswered;
    enum conn_interruption interruption;
    bool has_slept, has_tried;
    /* True if the client has switched replies off with CLIENT REPLY. */
    bool is_silent;
    /* The index of the key that the last attempt used, or blocking.keys if it used all keys. */
    uint32_t tried;
    /* True if the current attempt is piggybacked on a push that is not applied yet. */
    bool is_early;
    bool has_answer;
    struct buffer answer;
    /* Tracks the reply to the blocked client's last attempt to pop, so that a lost element is
     * redelivered.  It may be NULL. */
    struct delivery *delivery;
    /* The pop that waits at the key's leader.  Only a waiter with a single key can have one. */
    struct standing standing;
    struct place places[];
};

static void place_enter(struct block *block, struct place *place);
static void waiter_free(struct waiter *waiter);
static void on_standing_news(struct standing *standing);

/* ── creating and freeing ────────────────────────────────────────────────────────────────────── */

struct block *block_new(struct dispatch *dispatch)
{
    struct block *block = mem_zalloc(sizeof(*block));
    block->dispatch = dispatch;
    block->shard = dispatch->shard;
    block->self = block_links_open(&block->links, BLOCK_LINK_SELF);
    wait_queues_init(&block->queues, dispatch, &block->links);
    block->standings = (struct standings){ .dispatch = dispatch,
                                           .links = &block->links,
                                           .on_news = on_standing_news };
    block->tally.seed = dispatch->shard->keyspace.hash_seed;
    list_init(&block->all);
    list_init(&block->due);
    list_init(&block->parked);
    return block;
}

static void link_close(struct block *block, struct block_link *link)
{
    wait_queues_drop(&block->queues, link);
    block_links_close(&block->links, link);
}

void block_free(struct block *block)
{
    if (block == NULL) {
        return;
    }
    for (struct list *at = block->all.next, *next = NULL; at != &block->all; at = next) {
        next = at->next;
        waiter_free(OWNER_OF(at, struct waiter, in_all));
    }
    while (block->links.first != NULL) {
        link_close(block, block->links.first);
    }
    wait_queues_deinit(&block->queues);
    standings_deinit(&block->standings);
    arena_free(&block->arena);
    timers_deinit(&block->timers);
    handles_deinit(&block->slots);
    blocked_tally_deinit(&block->tally);
    mem_free(block);
}

struct host_blocked block_counts(const struct block *block)
{
    return block != NULL ? block->tally.counts : (struct host_blocked){ 0 };
}

static void make_due(struct waiter *waiter)
{
    list_remove(&waiter->in_turn);
    list_push(&waiter->block->due, &waiter->in_turn);
}

void block_stop(struct block *block)
{
    if (block == NULL) {
        return;
    }
    block->is_stopping = true;
    for (struct list *at = block->all.next; at != &block->all; at = at->next) {
        make_due(OWNER_OF(at, struct waiter, in_all));
    }
}

bool block_has_waiters(const struct block *block)
{
    return block != NULL && !list_is_empty(&block->all);
}

/* ── a waiter begins ─────────────────────────────────────────────────────────────────────────── */

static struct conn *conn_of(const struct waiter *waiter)
{
    return waiter->request->asker.client.conn;
}

static bool on_interruption(struct conn_waiter *of_conn, enum conn_interruption why)
{
    struct waiter *waiter = OWNER_OF(of_conn, struct waiter, of_conn);
    make_due(waiter);
    if (why == CONN_GONE || waiter->of_conn.is_trying ||
        waiter->interruption != CONN_UNINTERRUPTED) {
        return false;
    }
    waiter->interruption = why;
    return true;
}

static void on_answer(struct answer_taker *taker, struct slice resp)
{
    struct waiter *waiter = OWNER_OF(taker, struct waiter, taker);
    /* An empty answer means that the node is shutting down. */
    waiter->has_answer = resp.size > 0;
    buffer_append_slice(&waiter->answer, resp);
    make_due(waiter);
}

static void timer_set_at(struct waiter *waiter, uint64_t at_ms)
{
    if (at_ms == UINT64_MAX) {
        timers_cancel(&waiter->block->timers, &waiter->timer);
    } else {
        timers_set(&waiter->block->timers, &waiter->timer, at_ms);
    }
}

/* Sets the waiter's timer to its timeout, or to the request's deadline while a leader has not
 * answered yet. */
static void timer_set(struct waiter *waiter)
{
    timer_set_at(waiter, waiter->unanswered == 0
                             ? waiter->until_ms
                             : request_deadline_ms(waiter->block->shard, waiter->request));
}

static bool request_read(const struct block *block, const struct command *command, uint32_t argc,
                         const struct slice *argv, struct blocking *out)
{
    /* Errors are discarded here, because the command reports them itself when it runs. */
    struct reply sink;
    reply_begin_sink(&sink);
    struct command_ctx ctx = {
        .command = command,
        .argc = argc,
        .argv = argv,
        .reply = &sink,
        .keyspace = &block->shard->keyspace,
        .now_ms = block->shard->now_ms,
    };
    return blocking_read(&ctx, out);
}

bool block_may_wait(const struct block *block, const struct request *request)
{
    struct blocking blocking;
    return command_arity_ok(request->command, request->argc) &&
           request_read(block, request->command, request->argc, request->argv, &blocking);
}

bool block_may_find(const struct block *block, const struct request *request)
{
    struct shard *shard = block->shard;
    struct blocking blocking;
    bool is_read = request_read(block, request->command, request->argc, request->argv, &blocking);
    if (is_read &&
        consensus_replica(shard->consensus,
                          keyspace_partition(&shard->keyspace, request->argv[blocking.first_key]))
            ->is_vacant) {
        return !conn_state(request->conn)->has_slept;
    }
    return is_read && blocking_has_data(&shard->keyspace, /* effects= */ NULL, shard->now_ms,
                                        &blocking, request->argv);
}

/* Returns the bytes that a waiting request occupies on this node and on the leaders of its keys. */
static size_t request_bytes(const struct request *request, const struct blocking *blocking)
{
    size_t names = blocking->condition.group.size + blocking->condition.consumer.size;
    return sizeof(struct waiter) + command_encode_max(request->argc, request->argv) +
           blocking->keys * (BLOCKED_KEY_BYTES + names);
}

static void waiter_begin(struct block *block, struct request *sent, const struct blocking *blocking)
{
    uint64_t now_ms = block->shard->timer_ms;
    struct waiter *waiter = mem_zalloc(sizeof(*waiter) + blocking->keys * sizeof(struct place));
    waiter->is_silent = conn_state(sent->conn)->reply_mode != CONN_REPLY_ON;
    (void)request_asker(sent);
    struct request *request = request_copy(sent);
    request->origin_node = (request->command->flags & COMMAND_WRITE) != 0 ? sent->origin_node : 0;
    /* The arguments are parsed again, so that waiter->blocking points into the copy of the
     * request. */
    bool is_read =
        request_read(block, request->command, request->argc, request->argv, &waiter->blocking);
    ASSERT(is_read);
    waiter->of_conn = (struct conn_waiter){
        .interrupt = on_interruption,
        .keys = request->argv + blocking->first_key,
        .keys_count = blocking->keys,
        .has_timeout = blocking->timeout_ms != 0,
        .needs_keys = blocking->condition.kind == WAIT_GROUP,
    };
    waiter->taker = (struct answer_taker){ .take = on_answer, .conn = request->conn };
    waiter->block = block;
    waiter->request = request;
    waiter->bytes = request_bytes(request, blocking);
    request->since_ms = now_ms;
    /* One millisecond is added, because a part of the current one has passed already. */
    waiter->until_ms = blocking->timeout_ms == 0 ? UINT64_MAX : now_ms + blocking->timeout_ms + 1;
    waiter->unanswered = blocking->keys;
    block->bytes += waiter->bytes;
    block->has_entered = true;
    list_init(&waiter->in_turn);
    list_push(&block->all, &waiter->in_all);
    timer_set(waiter);
    conn_set_waiter(request->conn, &waiter->of_conn);
    for (uint32_t i = 0; i < blocking->keys; i++) {
        struct place *place = &waiter->places[i];
        place->waiter = waiter;
        place->id = handles_take(&block->slots, place);
        place->partition = keyspace_partition(&block->shard->keyspace, waiter->of_conn.keys[i]);
        place_enter(block, place);
    }
}

bool block_is_in_one_group(const struct shard *shard, const struct request *request)
{
    const struct replica *first = NULL;
    for (struct key_walk walk = { 0 };
         command_key_next(request->command, request->argc, request->argv, &walk);) {
        const struct replica *replica = consensus_replica(
            shard->consensus, keyspace_partition(&shard->keyspace, request->argv[walk.at]));
        if (first != NULL && replica != first) {
            return false;
        }
        first = replica;
    }
    return true;
}

/* Returns true if the pop is to run with one ready key at a time.  If its keys are in several
 * groups it runs with all of them, because their leaders do not report ready keys at the same point
 * in time. */
static bool is_narrowed(const struct block *block, const struct request *request,
                        uint64_t origin_node)
{
    return blocking_chooses_key(request->command) && origin_node == 0 &&
           block_is_in_one_group(block->shard, request);
}

/* Returns the error that says why the request cannot wait, or NULL if it can. */
static const char *refusal(const struct block *block, const struct request *request,
                           const struct blocking *blocking)
{
    if (blocking->condition.group.size > KEY_BYTES_MAX ||
        blocking->condition.consumer.size > KEY_BYTES_MAX) {
        return "ERR group or consumer name is too long";
    }
    if (block->bytes + request_bytes(request, blocking) > BLOCKED_BYTES_MAX) {
        return "ERR clients block on too many keys; try another node";
    }
    return NULL;
}

bool block_takes(struct block *block, struct request *request)
{
    struct blocking blocking;
    if (!request_read(block, request->command, request->argc, request->argv, &blocking)) {
        return false;
    }
    const char *refused = refusal(block, request, &blocking);
    if (refused != NULL) {
        request_reject(block->dispatch, request, refused);
    } else {
        waiter_begin(block, request, &blocking);
    }
    return true;
}

/* ── a waiter's places in the queues ─────────────────────────────────────────────────────────── */

static void place_send(struct block *block, const struct place *place, enum block_message_type type)
{
    struct block_link *link = block_links_find(&block->links, place->link);
    if (link != NULL) {
        /* Without a link to the leader there is nothing to send: it has broken, or the client never
         * joined this key's wait queue. */
        struct block_message message = { .type = type, .id = place->id };
        block_message_write(&message, &link->outbox);
    }
}

/* Returns the link to the partition's leader, or BLOCK_LINK_NONE, and sets *out_term to the current
 * term. */
static uint64_t link_to_leader(const struct block *block, uint32_t partition, uint64_t *out_term)
{
    const struct consensus *consensus = block->shard->consensus;
    const struct replica *replica = consensus_replica(consensus, partition);
    *out_term = replica->term;
    if (replica_is_leader(replica)) {
        return BLOCK_LINK_SELF;
    }
    return replica->leader == 0 ? BLOCK_LINK_NONE
                                : peers_link(consensus->peers, replica->leader, PEER_CLIENT);
}

/* Puts a blocked client into the wait queue of one key at that key's current leader, unless it is
 * there already. */
static void place_enter(struct block *block, struct place *place)
{
    uint64_t term = 0;
    uint64_t link = link_to_leader(block, place->partition, &term);
    if (link == place->link && term == place->term) {
        return;
    }
    struct waiter *waiter = place->waiter;
    bool is_new = waiter->standing.number == 0 && !place->is_answered;
    standing_withdraw(&waiter->standing);
    place_send(block, place, BLOCK_LEAVE);
    place->link = link;
    place->term = term;
    place->is_ready = false;
    if (link == BLOCK_LINK_NONE) {
        return;
    }
    uint32_t nth = (uint32_t)(place - waiter->places);
    place->id = block_slot(place->id) | (uint64_t)++block->entered << 32;
    struct block_message message = {
        .type = BLOCK_ENTER,
        .id = place->id,
        .condition = blocking_condition(&waiter->blocking, waiter->request->argv, nth),
        /* A key of the wrong type is an error until the wait has begun, even if the leader has
         * changed by then. */
        .is_first = !place->is_answered || (!waiter->has_slept && !place->was_empty),
        .client = nth == 0 ? waiter->request->origin_node : 0,
        .seq = waiter->request->origin_seq,
    };
    if (place->is_answered) {
        message.condition.is_after_last = false;
        message.condition.after = place->after;
    }
    if (is_new && link != BLOCK_LINK_SELF && waiter->blocking.keys == 1 &&
        block_is_in_one_group(block->shard, waiter->request)) {
        standing_place(&block->standings, &waiter->standing, waiter->request, &waiter->blocking,
                       link, &message);
    }
    block_message_write(&message, &block_links_open(&block->links, link)->outbox);
}

/* Moves all waiters to the queues of the current leaders.  It goes in order of arrival, so that a
 * new leader gets the same order. */
static void follow_leaders(struct block *block)
{
    for (struct list *at = block->all.next; at != &block->all; at = at->next) {
        struct waiter *waiter = OWNER_OF(at, struct waiter, in_all);
        for (uint32_t i = 0; i < waiter->blocking.keys; i++) {
            place_enter(block, &waiter->places[i]);
        }
    }
}

/* Tells the leader that the elements reserved for this place were not taken, so that it waits in
 * the queue again. */
static void place_give_back(struct place *place)
{
    if (place->is_ready) {
        place->is_ready = false;
        place_send(place->waiter->block, place, BLOCK_AGAIN);
    }
}

static void on_standing_news(struct standing *standing)
{
    struct waiter *waiter = OWNER_OF(standing, struct waiter, standing);
    if (standing->state == STANDING_NONE && standing->answer.size == 0) {
        place_give_back(&waiter->places[0]);
    }
    make_due(waiter);
}

static void place_told(struct block *block, uint64_t link, const struct block_message *message)
{
    struct place *place = handles_find(&block->slots, block_slot(message->id));
    if (place != NULL && message->type == BLOCK_OUTCOME) {
        standing_told(&place->waiter->standing, link, message);
        return;
    }
    if (place == NULL || place->id != message->id || place->link != link) {
        /* The waiter has left that queue since the message was sent. */
        return;
    }
    place->waiter->unanswered -= !place->is_answered;
    place->is_answered = true;
    place->after = message->after;
    place->is_ready = message->type == BLOCK_READY;
    place->was_empty |= message->type == BLOCK_EMPTY;
    if (list_is_empty(&place->waiter->in_turn)) {
        make_due(place->waiter);
    }
}

static bool messages_take(struct block *block, uint64_t link, struct slice bytes)
{
    struct block_message message;
    while (bytes.size > 0) {
        if (!block_message_read(&bytes, &message) ||
            (message.resp.size > 0 && reply_value_size(message.resp) != message.resp.size)) {
            return false;
        }
        if (!block_is_for_leader(&message)) {
            place_told(block, link, &message);
        } else if (!wait_queues_take(&block->queues, block_links_open(&block->links, link),
                                     &message)) {
            return false;
        }
    }
    return true;
}

void block_on_link(struct block *block, const struct peer_event *event)
{
    if (block == NULL) {
        return;
    }
    struct block_link *link = block_links_find(&block->links, event->link);
    if (event->kind == PEER_EVENT_DOWN && link != NULL) {
        link_close(block, link);
    }
    block->have_links_changed = true;
}

bool block_on_frame(struct block *block, const struct peer_event *event)
{
    return block != NULL && messages_take(block, event->link, event->body);
}

/* ── a waiter ends ───────────────────────────────────────────────────────────────────────────── */

static void waiter_set_blocked(struct waiter *waiter, bool is_blocked)
{
    struct conn_info *info = conn_info(conn_of(waiter));
    if (info->is_blocked != is_blocked) {
        info->is_blocked = is_blocked;
        (is_blocked ? blocked_tally_add : blocked_tally_remove)(&waiter->block->tally,
                                                                &waiter->of_conn);
    }
}

static void waiter_free(struct waiter *waiter)
{
    struct block *block = waiter->block;
    for (uint32_t i = 0; i < waiter->blocking.keys; i++) {
        place_send(block, &waiter->places[i], BLOCK_LEAVE);
        handles_release(&block->slots, block_slot(waiter->places[i].id));
    }
    standing_deinit(&waiter->standing);
    waiter_set_blocked(waiter, false);
    conn_set_waiter(conn_of(waiter), NULL);
    list_remove(&waiter->in_all);
    list_remove(&waiter->in_turn);
    timers_cancel(&block->timers, &waiter->timer);
    block->bytes -= waiter->bytes;
    request_free(waiter->request);
    buffer_free(&waiter->answer);
    mem_free(waiter);
}

/* Answers the client with `resp`, and frees the waiter.  `resp` may point into waiter->answer. */
static void waiter_end(struct waiter *waiter, struct slice resp)
{
    struct shard *shard = waiter->block->shard;
    struct asker asker = waiter->request->asker;
    const struct command *command = waiter->request->command;
    struct buffer answer = waiter->answer;
    if (!waiter->has_tried) {
        meter_share(shard->meter, command, 0, 1);
    }
    conn_info(conn_of(waiter))->has_slept = waiter->has_slept || !waiter->has_tried;
    waiter->answer = (struct buffer){ 0 };
    /* The waiter is freed first, because sending the answer may free the connection. */
    waiter_free(waiter);
    answer_replay(&shard->answers, &asker, command, resp, 0);
    buffer_free(&answer);
}

static void waiter_time_out(struct waiter *waiter)
{
    waiter_end(waiter, slice_from("*-1\r\n"));
}

/* ── a waiter's attempts ─────────────────────────────────────────────────────────────────────── */

/* Returns a copy of XREAD's arguments in which each "$" is replaced by the stream ID that it stood
 * for. */
static const struct slice *resolved_argv(const struct waiter *waiter, struct arena *arena)
{
    const struct request *request = waiter->request;
    struct slice *argv = arena_alloc(arena, request->argc * sizeof(*argv));
    struct slice *ids = argv + waiter->blocking.first_key + waiter->blocking.keys;
    memcpy(argv, request->argv, request->argc * sizeof(*argv));
    for (uint32_t i = 0; i < waiter->blocking.keys; i++) {
        if (slice_equal(ids[i], slice_from("$"))) {
            char *text = arena_alloc(arena, ID_TEXT_BYTES);
            size_t size = text_from_u64(waiter->places[i].after.ms, text);
            text[size++] = '-';
            size += text_from_u64(waiter->places[i].after.seq, text + size);
            ids[i] = slice_make(text, size);
        }
    }
    return argv;
}

/* Checks the request against the ACL again, because its user's rules may have changed while it
 * waited. */
static bool is_still_allowed(const struct dispatch *dispatch, const struct request *request,
                             struct acl_denial *out_denial)
{
    const struct acl *acl = dispatch->host->acl;
    struct call call = { .command = request->command,
                         .argc = request->argc,
                         .argv = request->argv };
    return !conn_is_checked(request->conn) ||
           acl_allows(&acl->table, acl_user_of(acl, conn_info(request->conn)), &call,
                      /* is_inner= */ false, out_denial);
}

static struct request attempt_of(struct waiter *waiter, uint32_t nth,
                                 struct slice narrowed[BLOCKING_NARROWED_MAX])
{
    struct request request = *waiter->request;
    /* The attempt must not read a state that is older than the one that the leader has seen. */
    request.consistency = CONSISTENCY_STRONG;
    /* The time spent blocked does not count towards `request-timeout`. */
    request.since_ms = 0;
    /* The attempt is not redirected by slot, because the wait goes on when another node becomes the
     * leader. */
    request.by_slots = false;
    request.asker = (struct asker){ .kind = ASKER_TAKER, .taker = &waiter->taker };
    waiter->tried = waiter->blocking.keys;
    if (is_narrowed(waiter->block, &request, request.origin_node)) {
        waiter->tried = nth;
        request.argc =
            blocking_narrow(&waiter->blocking, nth, request.argc, request.argv, narrowed);
        request.argv = narrowed;
    }
    request.place =
        (struct key_place){ .partition = waiter->places[waiter->tried == nth ? nth : 0].partition };
    return request;
}

static void attempt_begins(struct waiter *waiter, bool is_early)
{
    waiter->of_conn.is_trying = waiter->has_tried = true;
    waiter->is_early = is_early;
    waiter_set_blocked(waiter, false);
}

/* Begins to track a new attempt to pop for redelivery.  It cancels the
 * tracking of any earlier attempt, which has popped nothing. */
static void attempt_deliver(struct waiter *waiter, struct request *attempt)
{
    struct dispatch *dispatch = waiter->block->dispatch;
    delivery_cancel(waiter->delivery);
    waiter->delivery = NULL;
    if (!waiter->is_silent && delivery_is_for(dispatch, attempt)) {
        meter_share(dispatch->shard->meter, attempt->command, /* took_ns= */ 0, /* count= */ 1);
        waiter->delivery = delivery_begin(dispatch, attempt, waiter->request->asker.client.ticket);
    }
}

enum advance {
    ADVANCE_RESTS,
    ADVANCE_ATTEMPTS,
    /* The waiter is ready to pop, but has to wait because no write may begin right now. */
    ADVANCE_PARKS
};

/* Builds in `out` an attempt at the waiter's command for its n-th key.  Returns ADVANCE_ATTEMPTS if
 * the caller is to run it. */
static enum advance attempt(struct waiter *waiter, uint32_t nth, struct block_attempt *out)
{
    struct dispatch *dispatch = waiter->block->dispatch;
    out->request = attempt_of(waiter, nth, out->narrowed);
    if (!request_may_begin(dispatch, &out->request)) {
        return ADVANCE_PARKS;
    }
    attempt_begins(waiter, /* is_early= */ false);
    struct acl_denial denial;
    if (!is_still_allowed(dispatch, &out->request, &denial)) {
        denial.is_in_transaction = false;
        request_deny(dispatch, &out->request, &denial);
        return ADVANCE_RESTS;
    }
    if (waiter->blocking.condition.kind == WAIT_STREAM) {
        out->request.argv = resolved_argv(waiter, &dispatch->arena);
    }
    attempt_deliver(waiter, &out->request);
    return ADVANCE_ATTEMPTS;
}

/* Builds a local blocked client's pop, to be logged directly after a push.  An idempotent request
 * gets none, because it must not use up its sequence number on a pop that may find nothing. */
bool block_early_pop(struct block *block, uint64_t id, struct block_attempt *out)
{
    struct place *place = handles_find(&block->slots, block_slot(id));
    if (place == NULL || place->id != id || place->link != BLOCK_LINK_SELF) {
        return false;
    }
    struct waiter *waiter = place->waiter;
    if (!conn_info(conn_of(waiter))->is_blocked || waiter->of_conn.is_trying ||
        !list_is_empty(&waiter->in_turn) || conn_is_gone(conn_of(waiter)) ||
        waiter->standing.state != STANDING_NONE || waiter->request->origin_node != 0) {
        return false;
    }
    out->request = attempt_of(waiter, (uint32_t)(place - waiter->places), out->narrowed);
    request_open(block->dispatch, &out->request, /* is_write= */ true);
    out->request.follows_unanswered = false;
    /* An ACL denial is not reported here.  The client gets it from the waiter's own attempt. */
    struct acl_denial denial;
    return is_still_allowed(block->dispatch, &out->request, &denial);
}

void block_early_pop_begins(struct block *block, uint64_t id, struct request *pop)
{
    struct place *place = handles_find(&block->slots, block_slot(id));
    ASSERT(place != NULL);
    place->is_ready = true;
    attempt_begins(place->waiter, /* is_early= */ true);
    attempt_deliver(place->waiter, pop);
}

/* Returns true if the attempt's answer ends the wait.  The wait goes on if the attempt has found
 * nothing, or if a piggybacked pop has failed, since its push may have failed too. */
static bool attempt_is_final(struct waiter *waiter)
{
    struct slice answer = buffer_slice(&waiter->answer);
    bool is_null =
        slice_equal(answer, slice_from("*-1\r\n")) || slice_equal(answer, slice_from("_\r\n"));
    bool is_void =
        waiter->is_early && reply_begins(answer, "-") && !reply_begins(answer, "-UNKNOWN ");
    if (!is_null && !is_void) {
        return true;
    }
    waiter->of_conn.is_trying = waiter->has_answer = false;
    waiter->answer.size = 0;
    for (uint32_t i = 0; i < waiter->blocking.keys; i++) {
        if (waiter->tried == i || waiter->tried == waiter->blocking.keys) {
            waiter->places[i].was_empty |= is_null;
            place_give_back(&waiter->places[i]);
        }
    }
    if (waiter->request->origin_node != 0) {
        /* An idempotent request has used up its sequence number with this attempt, so it cannot
         * wait any longer. */
        waiter->interruption = CONN_TIMED_OUT;
    }
    return false;
}

/* Returns the index of the key to run the command for, or blocking.keys if there is none.  After
 * the timeout, a key whose elements were reserved for other clients counts too, since some may be
 * left.  An idempotent request always runs then, to use up its number: otherwise an earlier copy
 * that is still in transit could pop an element that nobody receives. */
static uint32_t place_to_try(const struct waiter *waiter, bool is_late)
{
    if (is_late && waiter->request->origin_node != 0) {
        return 0;
    }
    uint32_t nth = 0;
    while (nth < waiter->blocking.keys && !waiter->places[nth].is_ready &&
           (!is_late || waiter->places[nth].was_empty)) {
        nth++;
    }
    return nth;
}

/* ── the periodic step ───────────────────────────────────────────────────────────────────────── */

/* Returns true if the waiter's client has left, or the node stops.  A client that has only closed
 * its sending side still gets an element that is there already, as with any other command. */
static bool is_deserted(const struct waiter *waiter)
{
    const struct conn *conn = conn_of(waiter);
    uint64_t waited_ms = waiter->block->shard->timer_ms - waiter->request->since_ms;
    return waiter->block->is_stopping ||
           (waiter->has_slept ? conn_is_gone(conn) : conn_has_left(conn, waited_ms));
}

static bool lacks_leader(const struct waiter *waiter)
{
    const struct block *block = waiter->block;
    return waiter->unanswered > 0 &&
           block->shard->timer_ms >= request_deadline_ms(block->shard, waiter->request);
}

/* Advances the waiter's leader-side pop.  Returns true if that pop has ended the wait, or if the
 * waiter must do nothing until its outcome is known. */
static bool waiter_settles(struct waiter *waiter)
{
    struct standing *standing = &waiter->standing;
    const struct place *place = &waiter->places[0];
    uint64_t now_ms = waiter->block->shard->timer_ms;
    if (standing->answer.size > 0) {
        waiter->has_tried = true;
        buffer_free(&waiter->answer);
        waiter->answer = standing->answer;
        standing->answer = (struct buffer){ 0 };
        waiter_end(waiter, buffer_slice(&waiter->answer));
        return true;
    }
    bool is_over = is_deserted(waiter) || waiter->interruption != CONN_UNINTERRUPTED ||
                   lacks_leader(waiter) || now_ms >= waiter->until_ms;
    if (standing->state == STANDING_NONE ||
        (standing->state == STANDING_PLACED && !is_over && !place->is_ready)) {
        return false;
    }
    standing_withdraw(standing);
    bool has_failed = standing->state == STANDING_IN_DOUBT && now_ms < standing->due_ms;
    bool is_stopping = waiter->block->is_stopping;
    if (has_failed && is_deserted(waiter) && !is_stopping) {
        return false;
    }
    if (has_failed && is_over && (is_stopping || now_ms - standing->since_ms >= POP_DOUBT_MS)) {
        waiter_end(waiter,
                   slice_from("-UNKNOWN no leader for its key could be reached in time; the "
                              "pop may or may not have taken effect\r\n"));
        return true;
    }
    bool is_urgent = place->is_ready && place->link != standing->link;
    timer_set_at(waiter, standing_advance(standing, waiter->of_conn.keys[0], is_urgent));
    return true;
}

/* Ends the wait and returns true if the client has left, was unblocked, or no leader has answered
 * in time. */
static bool waiter_gives_up(struct waiter *waiter)
{
    if (is_deserted(waiter)) {
        conn_close_instead(conn_of(waiter), waiter->request->asker.client.ticket);
        waiter_time_out(waiter);
    } else if (waiter->interruption == CONN_TIMED_OUT) {
        waiter_time_out(waiter);
    } else if (waiter->interruption == CONN_UNBLOCKED) {
        waiter_end(waiter, slice_from("-UNBLOCKED client unblocked via CLIENT UNBLOCK\r\n"));
    } else if (waiter->interruption == CONN_CUT_OFF || lacks_leader(waiter)) {
        waiter_end(waiter, slice_from("-NOQUORUM no leader for its keys could be reached in time; "
                                      "the request was not carried out\r\n"));
    } else {
        return false;
    }
    return true;
}

/* Takes a blocked client's next step: answers it, builds a non-blocking form of its command in
 * `out`, or lets it keep waiting. */
static enum advance waiter_advance(struct waiter *waiter, struct block_attempt *out)
{
    struct block *block = waiter->block;
    list_remove(&waiter->in_turn);
    if (waiter->of_conn.is_trying && !waiter->has_answer) {
        return ADVANCE_RESTS;
    }
    if (waiter->of_conn.is_trying && attempt_is_final(waiter)) {
        waiter_end(waiter, buffer_slice(&waiter->answer));
        return ADVANCE_RESTS;
    }
    if (waiter_settles(waiter) || waiter_gives_up(waiter)) {
        return ADVANCE_RESTS;
    }
    if (waiter->unanswered > 0) {
        timer_set(waiter);
        return ADVANCE_RESTS;
    }
    bool is_late = block->shard->timer_ms >= waiter->until_ms;
    uint32_t nth = place_to_try(waiter, is_late);
    enum advance advance = nth < waiter->blocking.keys ? attempt(waiter, nth, out) : ADVANCE_PARKS;
    if (advance != ADVANCE_PARKS) {
        return advance;
    }
    bool is_paused = waiter->has_slept && block->dispatch->pause_until_ms != 0;
    if (is_late && (nth == waiter->blocking.keys || is_paused)) {
        waiter_time_out(waiter);
        return ADVANCE_RESTS;
    }
    if (!is_late) {
        timer_set(waiter);
    }
    if (nth < waiter->blocking.keys) {
        return ADVANCE_PARKS;
    }
    waiter->has_slept = true;
    waiter_set_blocked(waiter, true);
    if (conn_is_gone(conn_of(waiter))) {
        make_due(waiter);
    }
    return ADVANCE_RESTS;
}

bool block_next_attempt(struct block *block, struct block_attempt *out)
{
    enum advance advance = ADVANCE_RESTS;
    while (advance == ADVANCE_RESTS && !list_is_empty(&block->parked)) {
        struct waiter *waiter = OWNER_OF(block->parked.next, struct waiter, in_turn);
        advance = waiter_advance(waiter, out);
        if (advance == ADVANCE_PARKS) {
            /* The waiter goes back to the head of the list, so that it keeps its turn. */
            list_push(block->parked.next, &waiter->in_turn);
        }
    }
    while (advance != ADVANCE_ATTEMPTS && !list_is_empty(&block->due)) {
        struct waiter *waiter = OWNER_OF(block->due.next, struct waiter, in_turn);
        advance = waiter_advance(waiter, out);
        if (advance == ADVANCE_PARKS) {
            list_push(&block->parked, &waiter->in_turn);
        }
    }
    if (advance != ADVANCE_ATTEMPTS) {
        block_links_flush(&block->links, block->shard->consensus->peers);
    }
    return advance == ADVANCE_ATTEMPTS;
}

static void take_own_messages(struct block *block)
{
    if (block->self->outbox.size == 0) {
        return;
    }
    /* The outbox can be read in place, because handling a message never writes another one. */
    bool is_sound = messages_take(block, BLOCK_LINK_SELF, buffer_slice(&block->self->outbox));
    ASSERT(is_sound);
    block->self->outbox.size = 0;
}

static bool have_ways_changed(const struct block *block)
{
    return block->have_links_changed ||
           block->leadership_changes != block->shard->consensus->leadership_changes;
}

void block_step(struct block *block)
{
    if (UNLIKELY(have_ways_changed(block))) {
        block->have_links_changed = false;
        block->leadership_changes = block->shard->consensus->leadership_changes;
        follow_leaders(block);
    }
    block->has_entered = false;
    standings_step(&block->standings);
    struct timer *timer = NULL;
    while ((timer = timers_take_due(&block->timers, block->shard->timer_ms)) != NULL) {
        make_due(OWNER_OF(timer, struct waiter, timer));
    }
    take_own_messages(block);
    wait_queues_step(&block->queues);
    take_own_messages(block);
}

uint64_t block_deadline_ms(const struct block *block)
{
    if (!list_is_empty(&block->due) || block_links_have_news(&block->links) || block->has_entered ||
        (have_ways_changed(block) && !list_is_empty(&block->all))) {
        return 0;
    }
    uint64_t timers_ms = timers_deadline_ms(&block->timers);
    uint64_t queues_ms = wait_queues_deadline_ms(&block->queues);
    if (timers_ms > block->shard->timer_ms + FAR_MS) {
        timers_ms = UINT64_MAX;
    }
    return timers_ms < queues_ms ? timers_ms : queues_ms;
}
