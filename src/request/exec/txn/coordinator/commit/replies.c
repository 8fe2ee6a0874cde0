/*
 * replies.c — handles the participants' replies to the transaction coordinator (commit.h).
 */
#include "request/exec/txn/coordinator/commit/commit.h"

#include "network/protocol/reply_check.h"
#include "request/exec/forward/poison_requests.h"

static bool says(struct slice resp, const char *error)
{
    return resp.size == strlen(error) + 3 && resp.data[0] == '-' &&
           memcmp(resp.data + 1, error, resp.size - 3) == 0;
}

/* Returns true if the reply is an error that concerns a whole Raft group. */
static bool is_of_group(struct slice resp)
{
    return reply_begins(resp, "-NOQUORUM");
}

static bool lacks_disk(struct slice resp)
{
    return says(resp, error_disk_full) || says(resp, error_unsaved) ||
           says(resp, error_files_unsaved) || says(resp, error_files_displaced);
}

/* Handles a reply that arrives after the attempt was aborted.  Its error still fails the requests
 * that it concerns, because groups without a majority all report that at about the same time. */
static void on_late_reply(struct part *part)
{
    struct batch *batch = part->batch;
    struct slice resp = buffer_slice(&part->resp);
    if (resp.size > 0 && resp.data[0] == '-' && !says(resp, consensus_not_done) &&
        !lacks_disk(resp) && batch->failure.size == 0 &&
        (is_of_group(resp) || !part_is_divisible(part))) {
        (void)batch_stop_users(batch, part, resp);
    }
    if (batch->awaited == 0) {
        batch_retry_or_fail(batch);
    }
}

static void on_stuck(struct part *part)
{
    struct batch *batch = part->batch;
    const struct shard *shard = batch->txns->shard;
    if (shard->timer_ms >= request_deadline_ms(shard, batch_first(batch)->record)) {
        /* The count of attempts is reset, because the batch's other requests have not had their
         * chance yet. */
        batch->attempts = 1;
        batch_abort_with(batch, part, txn_locked);
    } else {
        abort_at_stuck_lock(part);
    }
}

static void on_error(struct part *part)
{
    struct batch *batch = part->batch;
    struct slice resp = buffer_slice(&part->resp);
    bool is_error = resp.size > 0 && resp.data[0] == '-';
    bool is_doubt = reply_begins(resp, "-UNKNOWN");
    if (batch->state == BATCH_IN_DOUBT && is_error && !is_doubt) {
        batch_move(batch, BATCH_DECIDING);
    }
    batch->breakup.into_requests = lacks_disk(resp) && batch->count > 1;
    if (says(resp, consensus_not_done) || batch->breakup.into_requests) {
        batch_lose(batch);
        return;
    }
    if (says(resp, txn_linked)) {
        for (struct list *at = batch->requests.next; at != &batch->requests; at = at->next) {
            request_at(at)->is_plain = false;
        }
        batch->breakup.for_links = true;
        batch_abort(batch);
        return;
    }
    if (is_error && !is_doubt && !is_of_group(resp) && part_is_divisible(part)) {
        /* The requests' replies may be too long only together.  They are kept apart, or they would
         * fail in the same way again. */
        for (struct list *at = batch->requests.next;
             says(resp, txn_too_large) && at != &batch->requests; at = at->next) {
            if (request_is_known_to_use(request_at(at), part)) {
                request_keep_apart(batch->txns, request_at(at));
            }
        }
        batch_abort_and_divide(batch);
        return;
    }
    if (batch->workspace->deferred > 0 && part->shipped.size > 0) {
        /* The attempt is repeated without deferred calls, to find out which request's call has
         * failed. */
        batch->plan.defers_nothing = true;
        batch_lose(batch);
        return;
    }
    if (is_error) {
        buffer_append_slice(&batch->failure, resp);
    }
    if (part->step == STEP_DECIDE && (is_doubt || !is_error)) {
        buffer_append_text(&batch->failure,
                           is_error ? "" : "-UNKNOWN the commit's reply is malformed\r\n");
        /* No ABORT is sent, because the transaction may be committed.  The other participants ask
         * the partition that logs the decision. */
        batch_retry_or_fail(batch);
    } else if (is_error) {
        batch_abort_some(batch, part);
    } else {
        batch_abort_with(batch, part, step_malformed);
    }
}

/* Fails the requests that may have made a message crash its leader.  If the message carried calls
 * and none was deferred, the cause is the running request.  Otherwise it may be any request of the
 * batch. */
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
            request_stop_with(request, buffer_slice(&part->resp));
        }
        are_all_stopped &= request_is_stopped(request);
    }
    if (batch_first(batch)->record->origin.node != 0) {
        /* An idempotent request is alone in its batch, so it must be the cause. */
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
    if (!batch_is_aborted(batch) && part->step != STEP_DECIDE) {
        batch_abort(batch);
    } else if (batch->awaited == 0) {
        /* Once the commit decision (DECIDE) was sent, no ABORT is.  The other participants ask the
         * partition that logs the decision for the outcome. */
        batch_retry_or_fail(batch);
    }
}

/* Takes the results in a reply to LOCK or READ, or asks for their next chunk.  Returns false if
 * they are malformed, and the attempt was aborted. */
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
        batch_abort_with(part->batch, part, step_malformed);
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
         waited_ms >= SHARED_TIMEOUTS * (uint64_t)lock_timeout_ms(shard))) {
        batch_abort_and_divide(batch);
    } else if (waited_ms >= shard->consensus->options.request_timeout_ms) {
        batch_abort_with(batch, part, txn_locked);
    } else if (part->step == STEP_LOCK) {
        part_send(part, STEP_LOCK, buffer_slice(&part->operations), NULL);
    } else if (part->step == STEP_PREPARE || part->step == STEP_WRITE) {
        part_send_effects(part);
    } else {
        batch_lose(batch);
    }
}

/* Handles a reply that says that the idempotent request was carried out before.  The client gets
 * the answer that was saved then. */
static void on_repeated(struct part *part, const struct step_reply *reply)
{
    struct batch *batch = part->batch;
    if (reply->body.size == 0 || reply_value_size(reply->body) != reply->body.size) {
        batch_lose(batch);
        return;
    }
    buffer_append_slice(&batch->failure, reply->body);
    if (reply->status == STEP_REPEATED || part->step == STEP_CHECK) {
        batch_abort(batch);
    } else {
        batch_note_seen(batch, batch_first(batch));
        batch_retry_or_fail(batch);
    }
}

static void on_done(struct part *part, const struct step_reply *reply)
{
    struct batch *batch = part->batch;
    if (batch->state == BATCH_RUNNING && !on_results(part, reply)) {
        return;
    }
    if (batch->state == BATCH_PREPARING || batch->state == BATCH_DECIDING) {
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
    if (batch->state == BATCH_BY_KEY && !by_key_answer(batch)) {
        batch_abort(batch);
    } else if (batch->state == BATCH_RUNNING) {
        batch_run_on(batch);
    } else if (batch->state == BATCH_PREPARING) {
        batch_decide(batch);
    } else if (batch->state == BATCH_COMMITTED && workspace_awaits_commits(batch->workspace)) {
        batch_tell_others(batch);
    } else {
        batch_succeed(batch);
    }
}

/* Handles a reply to COMMIT.  The transaction is committed whatever it says, and the partition that
 * has logged the decision tells any participant that has missed the message. */
static void on_committed(struct part *part)
{
    struct step_reply reply;
    if (step_reply_of(buffer_slice(&part->resp), &reply) && reply.status == STEP_DONE) {
        part_note_reply(part, &reply);
    }
    if (part->batch->awaited == 0) {
        batch_succeed(part->batch);
    }
}

void part_on_reply(struct part *part)
{
    struct batch *batch = part->batch;
    struct step_reply reply;
    batch->awaited--;
    part->is_awaited = false;
    if (UNLIKELY(says(buffer_slice(&part->resp), poison_error)) &&
        batch->state != BATCH_COMMITTED) {
        on_poison(part);
        return;
    }
    if (UNLIKELY(batch->batch_class == BATCH_CLASS_SCANS)) {
        key_scan_note_reply(part);
    }
    if (batch_is_aborted(batch)) {
        on_late_reply(part);
        return;
    }
    if (batch->state == BATCH_COMMITTED) {
        on_committed(part);
        return;
    }
    if (!step_reply_of(buffer_slice(&part->resp), &reply)) {
        on_error(part);
        return;
    }
    part_note_reply(part, &reply);
    if (batch->state == BATCH_IN_DOUBT) {
        /* A reply to the commit decision (DECIDE) has a body only if the idempotent request was
         * carried out before.  The body is then its saved answer. */
        bool is_taken = reply.status == STEP_DONE && reply.body.size == 0;
        batch_move(batch, is_taken ? BATCH_COMMITTED : BATCH_DECIDING);
    }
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
        batch->plan.is_exclusive |= reply.status == STEP_EXCLUSIVE;
        batch_lose(batch);
    }
}
