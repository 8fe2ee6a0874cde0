/*
 * coordinator.c — the phases of a batch (coordinator.h).
 *
 *   BY_KEY    instead of all others, for MGET and its like (by_key.c)
 *   RUN       rounds of LOCK or READ, with runs between them, until all requests have run
 *   CHECK     nothing is to be logged: the leaders confirm what was read, unless they have
 *   PREPARE   all parts but the home
 *   DECIDE    the home
 *   COMMIT    only when the answer names versions: the others say which their keys have got;
 *             or when it promotes a standby, whose leaders refuse requests until they have heard
 *   ABORT     the replies that are still due come in; then the next attempt, or the error
 *
 * Order: touches, ends, phases, replies.
 */
#include "request/exec/txn/coordinator.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/mutant.h"
#include "base/thresholds.h"
#include "command/calls.h"
#include "db/effect_internal.h"
#include "io/io.h"
#include "network/protocol/reply_check.h"
#include "partition/catalog_peers.h"
#include "pubsub/relay.h"
#include "request/common/seen.h"
#include "request/exec/forward/poison.h"

enum {
    TOUCHES_IN_PATIENCE = 3,
    ATTEMPTS_AGELESS = 8,   /* see batch_attempt */
    ATTEMPTS_BY_KEY = 2,    /* the first may only have lacked the newest indexes */
    FETCHES_IN_TURN = 64,   /* of keys that this node leads; then a step lets other clients in */
    ATTEMPT_MS_MAX = 60000, /* of fetching and running */
};

static const char locked[] = "TRYAGAIN its keys stayed locked by other transactions, or their "
                             "leaders kept changing; nothing was written";
static const char too_slow[] = "ERR the request needs too many rounds between groups; nothing was "
                               "written. Declare its keys, or give them one {tag}";

static void run_on(struct batch *batch);
static void abort_end(struct batch *batch);

static uint32_t touch_interval_ms(const struct shard *shard)
{
    return lock_patience_ms(shard) / TOUCHES_IN_PATIENCE;
}

/* A survey's locks have an end of their own. */
static uint64_t locks_end_ms(const struct batch *batch)
{
    return UNLIKELY(batch_surveys_locked(batch)) && batch->phase == PHASE_RUN
               ? batch->attempt_ms + survey_lock_ms(batch)
               : UINT64_MAX;
}

static uint64_t next_touch_ms(const struct batch *batch)
{
    uint64_t touch_ms = batch->txns->shard->timer_ms + touch_interval_ms(batch->txns->shard);
    return locks_end_ms(batch) < touch_ms ? locks_end_ms(batch) : touch_ms;
}

void batch_touch(struct batch *batch)
{
    const struct shard *shard = batch->txns->shard;
    if (UNLIKELY(batch->rests)) {
        batch->rests = false;
        if (--batch->awaited == 0) {
            abort_end(batch);
            return;
        }
    }
    if (shard->timer_ms >= locks_end_ms(batch)) {
        batch->outlasted_ms = survey_lock_ms(batch);
        batch_abort(batch);
        return;
    }
    catalog_peers_keep_lease(shard->catalog); /* for the code of its calls (runs.c) */
    pool_leave_if_late(batch);
    strand_if_unheard(batch, touch_interval_ms(shard));
    /* The decision of a pop may stay in doubt for long.  The prepared parts then ask the home, and
     * requests that wait for the batch's keys time out. */
    uint64_t timeout_ms = shard->consensus->options.request_timeout_ms;
    bool is_overdue =
        batch->phase == PHASE_DECIDE && shard->timer_ms - batch->round_ms > timeout_ms;
    if (UNLIKELY(is_overdue)) {
        lanes_expire(batch->txns, locked);
    }
    /* Each touch would add to a backlog.  Without it the locks may lapse, which is safe. */
    bool touches = batch->phase != PHASE_ABORT && !is_overdue &&
                   !forward_is_crowded(batch->txns->dispatch->forward);
    for (uint32_t i = 0; touches && i < batch->workspace->parts_count; i++) {
        const struct part *part = batch->workspace->parts[i];
        if (part->is_asked && part->grant != 0) {
            part_tell(part, STEP_TOUCH);
        }
    }
    batch->touch_ms = next_touch_ms(batch);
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
    survey_end_attempt(batch);
    workspace_free(batch->workspace);
    batch->workspace = NULL;
    batch->home = NULL;
    batch->may_be_decided = false;
}

/* A read at ANY that follows is answered by no replica that lacks what the request has seen. */
static void note_seen(const struct batch *batch, const struct txn_request *request)
{
    for (uint32_t i = 0; i < batch->workspace->parts_count; i++) {
        const struct part *part = batch->workspace->parts[i];
        seen_note(batch->txns->shard->consensus, &request->record->asker, part->partition,
                  part->applied);
    }
}

static void succeed(struct batch *batch)
{
    ASSERT(batch->phase <= PHASE_CHECK || batch->may_be_decided); /* writes need their decision */
    read_locks_learn(batch->workspace);
    pool_linger(batch);
    workspace_fill_versions(batch->workspace, &batch_first(batch)->answer);
    while (!list_is_empty(&batch->requests)) {
        struct txn_request *request = batch_first(batch);
        requests_prefetch(&batch->requests, request);
        if (batch->lane == LANE_SURVEYS && !request->is_stopped) {
            listing_answer(batch->workspace, request);
        }
        if (batch->phase != PHASE_BY_KEY &&
            (request->next == NULL || request->next->batch != batch)) {
            note_seen(batch, request);
        }
        request_end(batch->txns, request, /* is_done= */ !request->has_failed);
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
    ASSERT(!batch->may_be_decided || batch->failure.size > 0); /* or it might be done twice */
    bool must_dissolve =
        batch->workspace->must_widen || batch->must_part || batch->must_wait || batch->must_divide;
    attempt_end(batch);
    if (batch->failure.size == 0) {
        batch->txns->stats.repeats++;
        (must_dissolve ? lanes_dissolve : batch_attempt)(batch);
        return;
    }
    while (!list_is_empty(&batch->requests)) {
        fail_with(batch->txns, batch_first(batch), buffer_slice(&batch->failure));
    }
    batch_free(batch);
}

void batch_abort(struct batch *batch)
{
    ASSERT(!batch->may_be_decided);
    run_drop(batch->workspace);
    for (uint32_t i = 0; batch->has_locks && i < batch->workspace->parts_count; i++) {
        if (batch->workspace->parts[i]->is_asked) {
            part_tell(batch->workspace->parts[i], STEP_ABORT);
        }
    }
    batch->phase = PHASE_ABORT;
    if (batch->awaited == 0) {
        abort_end(batch);
    }
}

/* Its locks are gone, or what it has read has changed. */
static void lose(struct batch *batch)
{
    batch->needs_locks = true;
    survey_rest(batch);
    batch_abort(batch);
}

static void stop_with(struct txn_request *request, struct slice resp)
{
    request->is_stopped = request->has_failed = true;
    asker_note_error(&request->record->asker, request->record->command,
                     slice_make(resp.data + 1, resp.size - 1));
    request->answer.size = 0;
    buffer_append_slice(&request->answer, resp);
}

/* Returns how many requests it has stopped. */
static uint32_t stop_those_of(struct batch *batch, const struct part *part, struct slice resp)
{
    uint32_t stopped = 0;
    for (struct list *at = batch->requests.next; at != &batch->requests; at = at->next) {
        struct txn_request *request = request_at(at);
        if (!request->is_stopped && request_is_known_to_use(request, part)) {
            stop_with(request, resp);
            stopped++;
        }
    }
    return stopped;
}

/* batch->failure goes to the requests that it is about, and the others get another attempt.  part
 * NULL: it is about the one that runs. */
static void abort_some(struct batch *batch, const struct part *part)
{
    struct txn_request *guessed = part != NULL ? part_suspect(part) : batch->running;
    uint32_t stopped = stop_those_of(batch, part, buffer_slice(&batch->failure));
    if (stopped == 0 && guessed != NULL && !guessed->is_stopped) {
        stop_with(guessed, buffer_slice(&batch->failure));
        stopped++;
    }
    if (stopped > 0 && stopped < batch->count && !MUTANT(MUT_ONE_FAILS_ALL)) {
        batch->failure.size = 0;
    }
    batch_abort(batch);
}

static void abort_with(struct batch *batch, const struct part *part, const char *error)
{
    buffer_printf(&batch->failure, "-%s\r\n", error);
    abort_some(batch, part);
}

/* Its requests have only their steps in common. */
static bool has_strangers(const struct batch *batch)
{
    return batch->is_shared || batch->is_plain || (batch->lane == LANE_SURVEYS && batch->count > 1);
}

/* Whether a failure of the part may be that of only some of its requests or partitions. */
static bool is_divisible(const struct part *part)
{
    return has_strangers(part->batch) || part->shift > 0;
}

/* The next attempts take smaller portions, until the failure concerns one request or partition. */
static void abort_and_divide(struct batch *batch)
{
    batch->must_divide = has_strangers(batch);
    batch->is_by_partition = true;
    batch_abort(batch);
}

/* ── phases ──────────────────────────────────────────────────────────────────────────────────── */

static void drop_late_requests(struct batch *batch)
{
    const struct shard *shard = batch->txns->shard;
    bool is_patient = batch->attempts > 0 && batch->attempts < ATTEMPTS_LEAST;
    for (struct list *at = batch->requests.next, *next = NULL; at != &batch->requests; at = next) {
        struct txn_request *request = request_at(at);
        request->stalled_ms +=
            request->stranded_ms != 0 ? shard->timer_ms - request->stranded_ms : 0;
        request->stranded_ms = 0;
        struct conn_wait wait = {
            .is_pop = request_is_pop(request->record),
            .ms = shard->timer_ms - request->record->since_ms,
            .stalled_ms = request->stalled_ms,
        };
        bool has_left = asker_drops(&request->record->asker, wait);
        next = at->next;
        if (has_left || (request->is_delegated && request->delegated == NULL) ||
            (!is_patient && shard->timer_ms >= request_deadline_ms(shard, request->record) +
                                                   batch->longest_run_ms)) {
            struct buffer error = { 0 };
            buffer_printf(&error, "-%s\r\n",
                          has_left
                              ? "NOQUORUM the client disconnected; the request was not carried out"
                              : locked);
            fail_with(batch->txns, request, buffer_slice(&error));
            buffer_free(&error);
        }
    }
}

static void ask_by_key(struct batch *batch)
{
    by_key_plan(batch->workspace);
    round_begin(batch);
    for (uint32_t i = 0; i < batch->workspace->parts_count; i++) {
        struct part *part = batch->workspace->parts[i];
        part_send(part, STEP_BY_KEY, buffer_slice(&part->operations), NULL);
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
    /* A large batch that kept its age would wound those that have queued behind it, and they
     * others in turn.  So it goes to the end of the queue, at first. */
    if ((batch->is_shared || batch->is_plain) && batch->attempts < ATTEMPTS_AGELESS) {
        batch->stamp = lock_stamp(txns->dispatch);
    }
    batch->attempts++;
    batch->has_locks = batch->needs_locks;
    batch->is_confirmed = !batch->has_locks;
    batch->fetches = 0;
    batch->skipping = skipping_suits(batch) ? SKIPPING_ASKS : SKIPPING_NONE;
    batch->skipped.hashes.size = 0;
    batch->is_split = false;
    batch->id = (struct txn_id){ txns->shard->consensus->options.start, ++txns->numbers };
    batch->phase = !batch->has_locks && !batch->is_plain && batch->attempts <= ATTEMPTS_BY_KEY &&
                           by_key_fits(batch)
                       ? PHASE_BY_KEY
                       : PHASE_RUN;
    batch->running = batch_first(batch);
    batch->round_ms = txns->shard->timer_ms;
    pool_leave_if_late(batch);
    batch->attempt_ms = txns->shard->timer_ms;
    batch->touch_ms = next_touch_ms(batch);
    txns->touch_ms = batch->touch_ms < txns->touch_ms ? batch->touch_ms : txns->touch_ms;
    batch->workspace = workspace_new(batch);
    home_for_delegated(batch);
    for (struct list *at = batch->requests.next; at != &batch->requests; at = at->next) {
        struct txn_request *request = request_at(at);
        request->groups = 0;
        if (batch->phase == PHASE_RUN && !batch->is_plain && batch->lane != LANE_SURVEYS) {
            workspace_want_declared(batch->workspace, request);
        }
    }
    if (batch->is_plain || batch->lane == LANE_SURVEYS) {
        batch->running = NULL;
        (batch->is_plain ? plain_plan : listing_plan)(batch->workspace);
    }
    (batch->phase == PHASE_RUN ? run_on : ask_by_key)(batch);
}

/* Only RECOVER takes back what was committed, and that begins a term. */
uint64_t known_index(const struct txns *txns, uint32_t partition)
{
    const struct replica *replica = consensus_replica(txns->shard->consensus, partition);
    const struct known *known = &txns->known[replica->first];
    uint64_t told = known->term == replica->term ? known->index : 0;
    return !replica->is_vacant && replica->applied > told ? replica->applied : told;
}

void known_note(struct txns *txns, uint32_t partition, uint64_t applied)
{
    const struct replica *replica = consensus_replica(txns->shard->consensus, partition);
    txns->known[replica->first] = (struct known){ replica->term, applied };
}

static void take_reply(struct part *part, const struct step_reply *reply)
{
    struct batch *batch = part->batch;
    struct workspace *workspace = batch->workspace;
    struct txns *txns = batch->txns;
    struct participant *participant = &txns->participant;
    participant->dispatch->lock_clock = reply->stamp > participant->dispatch->lock_clock
                                            ? reply->stamp
                                            : participant->dispatch->lock_clock;
    part->applied = reply->applied > part->applied ? reply->applied : part->applied;
    batch->is_confirmed &= (reply->flags & STEP_IS_CONFIRMED) != 0;
    known_note(txns, part->partition, reply->applied);
    if (UNLIKELY(reply->awaited != 0)) {
        contention_note(txns, reply->awaited);
    }
    if (reply->status == STEP_DONE && reply->logged != 0 &&
        (part->step == STEP_DECIDE || part->step == STEP_COMMIT)) {
        part->version = reply->logged;
    }
    if (reply->status == STEP_DONE || reply->status == STEP_GO_ON) {
        bool is_oldest = part->count++ == 0 || reply->applied < part->read_index ||
                         MUTANT(MUT_CHECKED_FROM_LAST);
        part->read_index = is_oldest ? reply->applied : part->read_index;
        part->version_offset = reply->version_offset;
        part->grant = reply->grant != 0 ? reply->grant : part->grant;
        workspace->remote.is_full |= (reply->flags & STEP_IS_FULL) != 0;
        workspace->remote.is_standby |= (reply->flags & STEP_IS_STANDBY) != 0;
        workspace->remote.is_torn |= (reply->flags & STEP_IS_TORN) != 0;
        workspace->newest_ms =
            reply->now_ms > workspace->newest_ms ? reply->now_ms : workspace->newest_ms;
    }
}

static bool read_here(struct part *part)
{
    struct batch *batch = part->batch;
    struct step step = part_step(part, STEP_READ, buffer_slice(&part->operations));
    struct step_reply reply;
    if (!participant_read(&batch->txns->participant, part->partition, &step, &reply)) {
        return false;
    }
    take_reply(part, &reply);
    bool is_good = workspace_take(batch->workspace, part, reply.body);
    ASSERT(is_good);
    return true;
}

/* Asks the parts that are wanted.  False: none has to be waited for.
 *
 * The first round without locks names, for each partition, an index that was committed when the
 * round began.  If each leader confirms that its keys have not changed since that index, all had
 * these values at that moment. */
static bool fetch(struct batch *batch)
{
    if ((batch->has_locks || batch->is_shared) && strand_if_unrouted(batch)) {
        return true;
    }
    bool is_first = batch->fetches++ == 0;
    for (uint32_t i = 0; i < batch->workspace->parts_count; i++) {
        struct part *part = batch->workspace->parts[i];
        if (!part->is_wanted) {
            continue;
        }
        part->is_wanted = false;
        batch->is_confirmed &= is_first || MUTANT(MUT_LATER_CONFIRMED);
        if (batch->is_confirmed) {
            part->read_index = known_index(batch->txns, part->partition);
        }
        if (batch->has_locks || batch->fetches % FETCHES_IN_TURN == 0 || !read_here(part)) {
            part_send(part, batch->has_locks ? STEP_LOCK : STEP_READ,
                      buffer_slice(&part->operations), NULL);
        }
    }
    if (batch->awaited > 0) {
        round_begin(batch);
    }
    return batch->awaited > 0;
}

static void check_all(struct batch *batch)
{
    struct workspace *workspace = batch->workspace;
    if (batch->lane == LANE_SURVEYS) { /* they have had no run that took a time */
        workspace->now_ms = workspace->newest_ms;
    }
    if (batch->is_confirmed &&
        (!workspace_has_expired(workspace) || MUTANT(MUT_EXPIRED_CONFIRMED))) {
        succeed(batch);
        return;
    }
    if (!batch->has_locks && workspace->names_due_ms != 0 &&
        workspace->names_due_ms <= workspace->newest_ms) {
        lose(batch); /* the key may have been renewed in time */
        return;
    }
    batch->phase = PHASE_CHECK;
    if (batch->home != NULL) { /* it may have failed only because it was carried out before */
        struct request_origin origin = batch_origin(batch);
        const uint64_t numbers[] = { origin.node, origin.boot, origin.seq, origin.floor,
                                     origin.digest };
        for (size_t i = 0; i < ARRAY_COUNT(numbers); i++) {
            buffer_append_varint(&batch->home->operations, numbers[i]);
        }
    }
    for (uint32_t i = 0; !batch->has_locks && i < workspace->copies_capacity; i++) {
        const struct copy *copy = workspace->copies[i];
        if (copy != NULL) {
            buffer_append_sized(&copy->part->operations, copy->key);
            buffer_append_varint(&copy->part->operations, copy->was_there);
        }
    }
    for (uint32_t i = 0; i < workspace->parts_count; i++) {
        buffer_append_slice(&workspace->parts[i]->operations,
                            buffer_slice(&workspace->parts[i]->checks));
        if (workspace->parts[i]->operations.size > 2 * (size_t)TXN_STEP_BYTES) {
            lose(batch);
            return;
        }
    }
    round_begin(batch);
    for (uint32_t i = 0; i < workspace->parts_count; i++) {
        if (workspace->parts[i]->is_used) {
            part_send(workspace->parts[i], STEP_CHECK,
                      buffer_slice(&workspace->parts[i]->operations), NULL);
        }
    }
    if (batch->awaited == 0) {
        succeed(batch);
    }
}

static bool are_others_prepared(const struct batch *batch)
{
    bool are = batch->awaited == 0;
    for (uint32_t i = 0; i < batch->workspace->parts_count; i++) {
        const struct part *part = batch->workspace->parts[i];
        are &= !part->is_used || part == batch->home ||
               (part->step == STEP_PREPARE && part->sent == part->effects.size);
    }
    return are;
}

static void decide(struct batch *batch)
{
    ASSERT(batch->phase == PHASE_PREPARE && are_others_prepared(batch));
    if (strand_if_home_unrouted(batch)) { /* once the decision is sent, the locks have to stay */
        return;
    }
    if (batch->has_delegated && !delegate_may_decide(batch)) {
        lose(batch);
        return;
    }
    TXN_NOTE(batch->txns->shard, "txn_all_prepared", batch->home->partition);
    batch->phase = PHASE_DECIDE;
    round_begin(batch);
    part_send_effects(batch->home);
}

static void commit_others(struct batch *batch)
{
    const struct workspace *workspace = batch->workspace;
    ASSERT(batch->may_be_decided);
    batch->phase = PHASE_COMMIT;
    round_begin(batch);
    for (uint32_t i = 0; i < workspace->parts_count; i++) {
        if (workspace->parts[i]->is_used && workspace->parts[i] != batch->home) {
            part_send(workspace->parts[i], STEP_COMMIT, slice_from(""), NULL);
        }
    }
    if (batch->awaited == 0) {
        succeed(batch);
    }
}

static void commit(struct batch *batch)
{
    struct workspace *workspace = batch->workspace;
    for (uint32_t i = 0; i < workspace->parts_count; i++) {
        if (UNLIKELY(workspace->parts[i]->shares.size > thresholds.txn_shares_bytes)) {
            abort_and_divide(batch);
            return;
        }
    }
    struct part *home = home_of(batch);
    if (home != NULL) { /* a run that has only published has not used it */
        home->is_used = true;
    }
    if (home != NULL && home->grant == 0) {
        home->is_wanted = true;
        (void)fetch(batch);
        return;
    }
    for (uint32_t i = 0; batch->has_locks && i < workspace->parts_count; i++) {
        if (!workspace->parts[i]->is_used && workspace->parts[i]->is_asked) {
            workspace->parts[i]->is_asked = false;
            part_tell(workspace->parts[i], STEP_ABORT);
        }
    }
    if (home == NULL) {
        check_all(batch);
        return;
    }
    if (workspace->messages.size > 0) {
        relay_name_reporters(batch->txns->shard, &workspace->messages);
        effect_append_messages(&home->effects, buffer_slice(&workspace->messages));
    }
    batch->home = home;
    TXN_NOTE(batch->txns->shard, "txn_has_run", home->partition);
    batch->phase = PHASE_PREPARE;
    for (uint32_t i = 0; i < workspace->parts_count; i++) {
        workspace->parts[i]->version = workspace->parts[i]->applied + 1;
        if (workspace->parts[i]->is_used && workspace->parts[i] != home) {
            part_send_effects(workspace->parts[i]);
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
    bool needs_locks = !batch->has_locks && workspace->messages.size > 0;
    /* Requests that make much data from few bytes meet maxmemory one at a time. */
    bool is_crowded = workspace->growth_bytes > 2 * batch->bytes + TXN_STEP_BYTES ||
                      workspace->remote.is_full ||
                      workspace->messages.size > KEY_MESSAGES_BYTES_MAX;
    batch->must_part = is_crowded && (batch->count > 1 || batch->is_plain);
    batch->must_wait = !lanes_grow(batch);
    if (workspace->error == NULL && !is_slow && !needs_locks && !batch->must_part &&
        !batch->must_wait && !workspace->must_widen && !workspace->must_fetch &&
        !workspace->must_repeat && !batch->must_divide) {
        return false;
    }
    if (workspace->must_widen) {
        batch->running->lane = LANE_WIDE;
        batch->running->is_alone = true;
    }
    batch->fetches_all |= workspace->must_fetch;
    batch->needs_locks |= needs_locks;
    bool may_fit_divided =
        has_strangers(batch) || (workspace->shift > 0 && workspace->error == calls_too_large);
    if (workspace->error != NULL && may_fit_divided) {
        abort_and_divide(batch);
    } else if (workspace->error != NULL || is_slow) {
        abort_with(batch, NULL, workspace->error != NULL ? workspace->error : too_slow);
    } else {
        batch_abort(batch);
    }
    return true;
}

/* False: it has to run again.  A poison request fails without running, and the home then says
 * whether its number was used before. */
static bool run_unless_poison(struct batch *batch, struct txn_request *request)
{
    struct current_request *current = &batch->txns->shard->current;
    const struct request *record = request->record;
    if (poison_has(&batch->txns->dispatch->poison, &record->origin)) {
        run_drop(batch->workspace);
        request->answer.size = 0;
        buffer_printf(&request->answer, "-%s\r\n", poison_error);
        return true;
    }
    current_begin(current, &record->asker, &record->origin, record->argc, record->argv);
    bool has_run = run_request(batch->workspace, request);
    current_end(current);
    return has_run;
}

static void run_next(struct batch *batch)
{
    struct txn_request *request = batch->running;
    struct io *io = batch->txns->shard->io;
    uint64_t began_ns = io_clock_ns(io);
    bool was_exclusive = batch->is_exclusive;
    bool has_run = request->is_stopped || run_unless_poison(batch, request);
    if (has_run) {
        struct list *next = request->in_list.next;
        batch->running = next != &batch->requests ? request_at(next) : NULL;
    }
    if (!has_run && batch->is_exclusive == was_exclusive) { /* it needs further rounds */
        request_keep_apart(batch->txns, request);
        batch->must_divide |= batch->is_shared;
    }
    if (!has_run || batch->running == NULL) {
        shipping_send_deferred(batch->workspace);
    }
    uint32_t took_ms = (uint32_t)((io_clock_ns(io) - began_ns) / 1000000);
    batch->longest_run_ms = took_ms > batch->longest_run_ms ? took_ms : batch->longest_run_ms;
}

static void run_on(struct batch *batch)
{
    while (!gives_up(batch) && !fetch(batch)) {
        if (batch->running != NULL) {
            run_next(batch);
        } else if (batch->workspace->error != NULL) { /* a read at this node has failed */
            continue;
        } else if (batch->skipping == SKIPPING_ASKS) {
            skipping_end(batch);
            plain_plan(batch->workspace);
        } else if (batch->workspace->calls != NULL) {
            plain_end(batch->workspace);
        } else {
            commit(batch);
            return;
        }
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

static bool says(struct slice resp, const char *error)
{
    return resp.size == strlen(error) + 3 && resp.data[0] == '-' &&
           memcmp(resp.data + 1, error, resp.size - 3) == 0;
}

/* An error that concerns a whole group. */
static bool is_of_group(struct slice resp)
{
    return reply_begins(resp, "-NOQUORUM");
}

/* When several groups have no majority, they all say so at about the same time. */
static void on_late_reply(struct part *part)
{
    struct batch *batch = part->batch;
    struct slice resp = buffer_slice(&part->resp);
    if (resp.size > 0 && resp.data[0] == '-' && !says(resp, consensus_not_done) &&
        !says(resp, error_disk_full) && batch->failure.size == 0 &&
        (is_of_group(resp) || !is_divisible(part))) {
        (void)stop_those_of(batch, part, resp);
    }
    if (batch->awaited == 0) {
        abort_end(batch);
    }
}

static void on_stuck(struct part *part)
{
    struct batch *batch = part->batch;
    const struct shard *shard = batch->txns->shard;
    if (shard->timer_ms >= request_deadline_ms(shard, batch_first(batch)->record)) {
        batch->attempts = 1; /* the others of the batch have not had their turn */
        abort_with(batch, part, locked);
    } else {
        strand_at_stuck(part);
    }
}

static void on_error(struct part *part)
{
    struct batch *batch = part->batch;
    struct slice resp = buffer_slice(&part->resp);
    bool is_error = resp.size > 0 && resp.data[0] == '-';
    bool is_doubt = reply_begins(resp, "-UNKNOWN");
    batch->may_be_decided &= is_doubt || !is_error;
    batch->must_part = says(resp, error_disk_full) && batch->count > 1;
    if (says(resp, consensus_not_done) || batch->must_part) {
        lose(batch);
        return;
    }
    if (is_error && !is_doubt && !is_of_group(resp) && is_divisible(part)) {
        /* Their replies may be too long only together, and would be so again. */
        for (struct list *at = batch->requests.next;
             says(resp, txn_too_large) && at != &batch->requests; at = at->next) {
            if (request_is_known_to_use(request_at(at), part)) {
                request_keep_apart(batch->txns, request_at(at));
            }
        }
        abort_and_divide(batch);
        return;
    }
    if (batch->workspace->deferred > 0 && part->shipped.size > 0) { /* to learn whose call it is */
        batch->defers_nothing = true;
        lose(batch);
        return;
    }
    if (is_error) {
        buffer_append_slice(&batch->failure, resp);
    }
    if (part->step == STEP_DECIDE && (is_doubt || !is_error) && !MUTANT(MUT_DOUBT_ABORTS)) {
        buffer_append_text(&batch->failure,
                           is_error ? "" : "-UNKNOWN the commit's reply is malformed\r\n");
        abort_end(batch); /* the others ask the home */
    } else if (is_error) {
        abort_some(batch, part);
    } else {
        abort_with(batch, part, step_malformed);
    }
}

/* The step has ended its leader.  If it carried calls, they were those of the request that runs,
 * unless some were deferred.  Otherwise any request of the batch may be the cause. */
static void stop_poison(struct part *part)
{
    struct batch *batch = part->batch;
    const struct txn_request *cause =
        part->shipped.size > 0 && batch->workspace->deferred == 0 ? batch->running : NULL;
    bool are_all_stopped = true;
    for (struct list *at = batch->requests.next; at != &batch->requests; at = at->next) {
        struct txn_request *request = request_at(at);
        bool is_elsewhere =
            batch->is_plain && part->step != STEP_DECIDE && !request_is_known_to_use(request, part);
        if ((cause == NULL || cause == request) && !is_elsewhere) {
            stop_with(request, buffer_slice(&part->resp));
        }
        are_all_stopped &= request->is_stopped;
    }
    if (batch_first(batch)->record->origin.node != 0) { /* it is alone in its batch */
        poison_add(batch->txns->dispatch, &batch_first(batch)->record->origin);
    }
    if (are_all_stopped && batch->failure.size == 0) {
        buffer_append_slice(&batch->failure, buffer_slice(&part->resp));
    }
}

static void on_poison(struct part *part)
{
    struct batch *batch = part->batch;
    stop_poison(part);
    if (batch->phase != PHASE_ABORT && part->step != STEP_DECIDE) {
        batch_abort(batch);
    } else if (batch->awaited == 0) {
        abort_end(batch); /* after a DECIDE the others ask the home */
    }
}

/* False: the attempt is over. */
static bool on_results(struct part *part, const struct step_reply *reply)
{
    if (reply->status == STEP_GO_ON || part->results.size > 0) {
        buffer_append_slice(&part->results, reply->body);
    }
    if (reply->status == STEP_GO_ON) {
        part_send(part, STEP_MORE, slice_from(""), NULL);
        return true;
    }
    bool is_good =
        workspace_take(part->batch->workspace, part,
                       part->results.size > 0 ? buffer_slice(&part->results) : reply->body);
    buffer_free(&part->results);
    if (!is_good) {
        abort_with(part->batch, part, step_malformed);
    }
    return is_good;
}

static void on_again(struct part *part, const struct step_reply *reply)
{
    struct batch *batch = part->batch;
    const struct shard *shard = batch->txns->shard;
    uint64_t waited_ms = shard->timer_ms - batch->round_ms;
    bool is_queued = (reply->flags & STEP_IS_QUEUED) != 0;
    batch->moved_ms = is_queued ? shard->timer_ms : batch->moved_ms;
    if (batch->is_shared && !is_queued &&
        (part->step != STEP_LOCK ||
         waited_ms >= SHARED_PATIENCES * (uint64_t)lock_patience_ms(shard))) {
        abort_and_divide(batch);
    } else if (waited_ms >= shard->consensus->options.request_timeout_ms) {
        abort_with(batch, part, locked);
    } else if (part->step == STEP_LOCK) {
        part_send(part, STEP_LOCK, buffer_slice(&part->operations), NULL);
    } else if (part->step == STEP_PREPARE || part->step == STEP_WRITE) {
        part_send_effects(part);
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
        batch_abort(batch);
    } else {
        note_seen(batch, batch_first(batch));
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
            part_send_effects(part);
        }
    }
    part->said = wire_of(reply->body);
    if (batch->awaited > 0) {
        return;
    }
    if (batch->phase == PHASE_BY_KEY && !by_key_answer(batch)) {
        batch_abort(batch);
    } else if (batch->phase == PHASE_RUN) {
        run_on(batch);
    } else if (batch->phase == PHASE_PREPARE) {
        decide(batch);
    } else if (batch->phase == PHASE_DECIDE && workspace_awaits_commits(batch->workspace)) {
        commit_others(batch);
    } else {
        succeed(batch);
    }
}

/* Whatever it says, the transaction is decided; the home sees to one that has not heard. */
static void on_committed(struct part *part)
{
    struct step_reply reply;
    if (step_reply_of(buffer_slice(&part->resp), &reply) && reply.status == STEP_DONE) {
        take_reply(part, &reply);
    }
    if (part->batch->awaited == 0) {
        succeed(part->batch);
    }
}

void part_on_reply(struct part *part)
{
    struct batch *batch = part->batch;
    struct step_reply reply;
    batch->awaited--;
    part->is_awaited = false;
    if (UNLIKELY(says(buffer_slice(&part->resp), poison_error)) && batch->phase != PHASE_COMMIT) {
        on_poison(part);
        return;
    }
    if (UNLIKELY(batch->lane == LANE_SURVEYS)) {
        survey_note_reply(part);
    }
    if (batch->phase == PHASE_ABORT) {
        on_late_reply(part);
        return;
    }
    if (batch->phase == PHASE_COMMIT) {
        on_committed(part);
        return;
    }
    if (!step_reply_of(buffer_slice(&part->resp), &reply)) {
        on_error(part);
        return;
    }
    take_reply(part, &reply);
    batch->may_be_decided &= reply.status == STEP_DONE && reply.body.size == 0;
    if ((part->step == STEP_DECIDE || part->step == STEP_CHECK) &&
        (reply.status == STEP_REPEATED || reply.body.size > 0)) {
        on_repeated(part, &reply);
    } else if (reply.status == STEP_DONE || reply.status == STEP_GO_ON) {
        on_done(part, &reply);
    } else if (reply.status == STEP_STUCK && part->step == STEP_LOCK &&
               reply.body.size == sizeof(uint64_t)) {
        part->stuck_hash = load_u64(reply.body.data);
        on_stuck(part);
    } else if (reply.status == STEP_AGAIN) {
        on_again(part, &reply);
    } else {
        batch->is_exclusive |= reply.status == STEP_EXCLUSIVE;
        lose(batch);
    }
}
