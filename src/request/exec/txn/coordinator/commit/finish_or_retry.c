/*
 * finish_or_retry.c — ends an attempt at a transaction: with answers, with another attempt, or with
 * an error for some of its requests (commit.h).
 */
#include "request/exec/txn/coordinator/commit/commit.h"

#include "base/assert.h"
#include "request/common/read_your_writes.h"

static void attempt_end(struct batch *batch)
{
    ASSERT(batch->awaited == 0);
    key_scan_end_attempt(batch);
    workspace_free(batch->workspace);
    batch->workspace = NULL;
    batch->home = NULL;
    batch_move(batch, BATCH_IDLE);
}

void batch_note_seen(const struct batch *batch, const struct txn_request *request)
{
    for (uint32_t i = 0; i < batch->workspace->parts_count; i++) {
        const struct part *part = batch->workspace->parts[i];
        seen_note(batch->txns->shard->consensus, &request->record->asker, part->partition,
                  part->applied);
    }
}

void batch_succeed(struct batch *batch)
{
    ASSERT(batch->state == BATCH_BY_KEY || batch->state == BATCH_RUNNING ||
           batch->state == BATCH_VALIDATING || batch->state == BATCH_COMMITTED);
    read_locks_learn(batch->workspace);
    pool_linger(batch);
    workspace_fill_versions(batch->workspace, &batch_first(batch)->answer);
    while (!list_is_empty(&batch->requests)) {
        struct txn_request *request = batch_first(batch);
        requests_prefetch(&batch->requests, request);
        if (batch->batch_class == BATCH_CLASS_SCANS && !request_is_stopped(request)) {
            listing_answer(batch->workspace, request);
        }
        if (batch->state != BATCH_BY_KEY &&
            (request->next == NULL || request->next->batch != batch)) {
            batch_note_seen(batch, request);
        }
        request_end(batch->txns, request, /* is_done= */ request->state != REQUEST_FAILED);
    }
    attempt_end(batch);
    batch_free(batch);
}

void request_fail_with(struct txns *txns, struct txn_request *request, struct slice resp)
{
    if (!request_is_stopped(request)) {
        request->answer.size = 0;
        buffer_append_slice(&request->answer, resp);
    }
    request_end(txns, request, /* is_done= */ false);
}

void batch_retry_or_fail(struct batch *batch)
{
    /* An attempt that may have committed must not be retried, or the transaction could run
     * twice. */
    ASSERT(!batch_may_be_committed(batch) || batch->failure.size > 0);
    bool must_dissolve = batch->workspace->must_widen || batch->breakup.into_requests ||
                         batch->breakup.for_room || batch->breakup.for_links ||
                         batch->breakup.into_smaller;
    attempt_end(batch);
    if (batch->failure.size == 0) {
        batch->txns->stats.repeats++;
        (must_dissolve ? batch_dissolve : batch_attempt)(batch);
        return;
    }
    while (!list_is_empty(&batch->requests)) {
        request_fail_with(batch->txns, batch_first(batch), buffer_slice(&batch->failure));
    }
    batch_free(batch);
}

void batch_abort(struct batch *batch)
{
    batch_move(batch, BATCH_ABORTING);
    run_drop(batch->workspace);
    for (uint32_t i = 0; batch->has_locks && i < batch->workspace->parts_count; i++) {
        if (batch->workspace->parts[i]->is_asked) {
            part_tell(batch->workspace->parts[i], STEP_ABORT);
        }
    }
    if (batch->awaited == 0) {
        batch_retry_or_fail(batch);
    }
}

void batch_lose(struct batch *batch)
{
    batch->plan.needs_locks = true;
    key_scan_back_off(batch);
    batch_abort(batch);
}

void request_stop_with(struct txn_request *request, struct slice resp)
{
    request_stop(request, REQUEST_FAILED);
    asker_note_error(&request->record->asker, request->record->command,
                     slice_make(resp.data + 1, resp.size - 1));
    request->answer.size = 0;
    buffer_append_slice(&request->answer, resp);
}

uint32_t batch_stop_users(struct batch *batch, const struct part *part, struct slice resp)
{
    uint32_t stopped = 0;
    for (struct list *at = batch->requests.next; at != &batch->requests; at = at->next) {
        struct txn_request *request = request_at(at);
        if (!request_is_stopped(request) && request_is_known_to_use(request, part)) {
            request_stop_with(request, resp);
            stopped++;
        }
    }
    return stopped;
}

void batch_abort_some(struct batch *batch, const struct part *part)
{
    struct txn_request *guessed = part != NULL ? part_suspect(part) : batch->running;
    uint32_t stopped = batch_stop_users(batch, part, buffer_slice(&batch->failure));
    if (stopped == 0 && guessed != NULL && !request_is_stopped(guessed)) {
        request_stop_with(guessed, buffer_slice(&batch->failure));
        stopped++;
    }
    if (stopped > 0 && stopped < batch->count) {
        batch->failure.size = 0;
    }
    batch_abort(batch);
}

void batch_abort_with(struct batch *batch, const struct part *part, const char *error)
{
    buffer_printf(&batch->failure, "-%s\r\n", error);
    batch_abort_some(batch, part);
}

bool batch_has_strangers(const struct batch *batch)
{
    return batch->is_shared || batch->is_plain ||
           (batch->batch_class == BATCH_CLASS_SCANS && batch->count > 1);
}

bool part_is_divisible(const struct part *part)
{
    return batch_has_strangers(part->batch) || part->shift > 0;
}

void batch_abort_and_divide(struct batch *batch)
{
    batch->breakup.into_smaller = batch_has_strangers(batch);
    batch->plan.is_by_partition = true;
    batch_abort(batch);
}
