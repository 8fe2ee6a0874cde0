/*
 * consistent_keyspace_scan.c — lets KEYS and DBSIZE see all groups as of one point in time
 * (commit.h).
 *
 * Such a keyspace scan first reads every partition without locks.  In a second round each leader
 * confirms that no matching key has been created or deleted since (keyspace_scan_validation.c).
 * Both rounds wait for prepared writes of such keys.  Only if a matching key was created or deleted
 * does the scan lock all keys that match.
 *
 * That blocks writes to those keys until the names have arrived (keys_and_dbsize_replies.c), as the
 * command does on a single Redis server.  So the locks are released when they last longer than the
 * number of keys can explain, and the node then backs off for many times as long.
 */
#include "request/exec/txn/coordinator/commit/commit.h"

#include "base/endian.h"
#include "network/protocol/reply_check.h"

enum {
    /* After a locked scan, a node backs off for this many times its duration, multiplied by the
     * number of members, since clients may poll all of them. */
    BACK_OFF_FACTOR = 16,
    WAIT_MS_MAX = 500,
    NS_PER_MS = 1000000,
    /* The least number of keys that a scan is expected to list and collect in a millisecond. */
    KEYS_IN_MS = 500,
    /* The factor by which a scan's time limit for its locks grows after it has proved too short. */
    TIMEOUT_RISE = 4,
    /* A batch with this many requests takes no further KEYS, because their replies are long. */
    LISTS_MAX = 16,
};

bool key_scan_may_join(const struct batch *batch, const struct txn_request *request)
{
    bool is_list = request->record->command->id == COMMAND_ID_keys;
    return batch != NULL && request->batch_class == BATCH_CLASS_SCANS && !request->is_divided &&
           !batch_first(batch)->is_divided &&
           batch->count < (is_list ? LISTS_MAX : TXN_BATCH_REQUESTS_MAX);
}

/* Fails the keyspace scans that wait behind the running one with the same error.  Otherwise each
 * would have to wait for that error in turn. */
static void stop_waiting(struct txns *txns, struct slice error)
{
    for (struct list *at = txns->waiting.next; at != &txns->waiting; at = at->next) {
        struct txn_request *request = request_at(at);
        if (request->batch_class == BATCH_CLASS_SCANS && request->awaits_room &&
            !request_is_stopped(request)) {
            request_stop(request, REQUEST_FAILED);
            request->answer.size = 0;
            buffer_append_slice(&request->answer, error);
        }
    }
}

static void note_keys(struct batch *batch, uint64_t keys)
{
    batch->listed_keys = keys > batch->listed_keys ? keys : batch->listed_keys;
}

/* Looks at a leader's reply to a keyspace scan.  A leader that cannot list its key names without
 * locks reports how many keys its node has, which sets the time limit for the locks. */
void key_scan_note_reply(const struct part *part)
{
    struct slice resp = buffer_slice(&part->resp);
    struct step_reply reply;
    if (reply_begins(resp, "-NOQUORUM")) {
        stop_waiting(part->batch->txns, resp);
    } else if (part->step == STEP_READ && step_reply_of(resp, &reply) &&
               reply.status == STEP_LOST && reply.body.size == sizeof(uint32_t)) {
        note_keys(part->batch,
                  (uint64_t)load_u32(reply.body.data) * part->batch->workspace->lists_count);
    }
}

/* Returns how long a keyspace scan may hold its locks.  Retries extend that by at most one lock
 * timeout: beyond it, other clients would be waiting for a slow group, and not for the listing of
 * keys. */
uint64_t key_scan_lock_ms(const struct batch *batch)
{
    const struct shard *shard = batch->txns->shard;
    uint64_t least_ms =
        KEY_SCAN_LOCK_MS + shard->consensus->timing.slack_ms + batch->listed_keys / KEYS_IN_MS;
    uint64_t most_ms = least_ms + lock_timeout_ms(shard);
    uint64_t risen_ms = batch->outlasted_ms * TIMEOUT_RISE;
    return risen_ms < least_ms ? least_ms : risen_ms < most_ms ? risen_ms : most_ms;
}

static uint64_t keys_listed(const struct workspace *workspace)
{
    uint64_t keys = 0;
    for (uint32_t i = 0; workspace->lists_count > 0 && i < workspace->parts_count; i++) {
        const struct part *part = workspace->parts[i];
        keys += part->has_counts ? part->counts.keys : 0;
    }
    return keys * workspace->lists_count;
}

void key_scan_end_attempt(struct batch *batch)
{
    const struct shard *shard = batch->txns->shard;
    if (batch_scans_unlocked(batch)) {
        note_keys(batch, keys_listed(batch->workspace));
    } else if (batch_scans_locked(batch)) {
        uint64_t held_ms = shard->timer_ms - batch->attempt_ms + 1;
        batch->txns->key_scan_back_off_ms =
            shard->timer_ms + held_ms * BACK_OFF_FACTOR * shard->consensus->members->count;
        /* The next attempt starts without locks again, so that it also backs off before it takes
         * any. */
        batch->plan.needs_locks = false;
    }
}

/* Delays a keyspace scan that is about to take locks, if another scan has held locks recently.  The
 * first back-off ends when the oldest request has waited long enough, or the queue of scans would
 * grow. */
void key_scan_back_off(struct batch *batch)
{
    struct txns *txns = batch->txns;
    const struct shard *shard = txns->shard;
    if (!batch_scans_unlocked(batch)) {
        return;
    }
    uint64_t wait_ms = shard->consensus->options.request_timeout_ms / 4;
    uint64_t arrived_ms = shard->timer_start_ms + batch_first(batch)->arrived_ns / NS_PER_MS;
    uint64_t end_ms = (batch->outlasted_ms == 0 ? arrived_ms : shard->timer_ms) +
                      (wait_ms < WAIT_MS_MAX ? wait_ms : WAIT_MS_MAX);
    end_ms = txns->key_scan_back_off_ms < end_ms ? txns->key_scan_back_off_ms : end_ms;
    if (shard->timer_ms < end_ms) {
        batch->backs_off = true;
        batch->awaited++;
        batch->touch_ms = end_ms;
        txns->touch_ms = end_ms < txns->touch_ms ? end_ms : txns->touch_ms;
    }
}
