/*
 * survey.c — KEYS and DBSIZE see one point in time over all groups (coordinator.h).
 *
 * Such a request, a *survey*, first reads every partition without locks.  In a second round each
 * leader confirms that it has removed no key since, and has as many: so the names are the same.
 * Both rounds wait for prepared writes.  Only if keys have come or gone does it lock them all.
 *
 * That stops all writes, so the locks are brief, and a node rests many times as long afterwards.
 * A survey that cannot be had within these bounds falls back to a read of each partition by itself
 * (keyspace.c).
 */
#include "request/exec/txn/coordinator.h"

#include "meta/members.h"

enum {
    REST_FACTOR = 16, /* times the members, since clients may poll at all of them */
    WAIT_MS_MAX = 500,
    LISTS_MAX = 16, /* a batch of so many requests takes no further KEYS, whose replies are long */
};

bool txns_may_survey(const struct txns *txns, const struct request *record)
{
    return (record->command->id == COMMAND_ID_keys || record->command->id == COMMAND_ID_dbsize) &&
           (!record->has_asker || record->asker.kind == ASKER_CLIENT) && !record->by_slots &&
           txns != NULL && feature_is_on(txns->shard->keyspace.cluster_version, FEATURE_SURVEYS);
}

bool survey_may_join(const struct batch *batch, const struct txn_request *request)
{
    bool is_list = request->record->command->id == COMMAND_ID_keys;
    return batch != NULL && request->lane == LANE_SURVEYS &&
           batch->count < (is_list ? LISTS_MAX : TXN_BATCH_REQUESTS_MAX);
}

void survey_end_attempt(struct batch *batch)
{
    const struct shard *shard = batch->txns->shard;
    if (batch_surveys_locked(batch)) {
        uint64_t held_ms = shard->timer_ms - batch->attempt_ms + 1;
        held_ms = held_ms < SURVEY_LOCK_MS ? held_ms : SURVEY_LOCK_MS;
        batch->txns->survey_lock_ms =
            shard->timer_ms + held_ms * REST_FACTOR * shard->consensus->members->count;
        batch->needs_locks = false; /* a further attempt has to rest as well */
    }
}

uint64_t survey_deadline_ms(const struct txns *txns, const struct txn_request *request)
{
    uint64_t wait_ms = txns->shard->consensus->options.request_timeout_ms / 4;
    return request->since_ms + (wait_ms < WAIT_MS_MAX ? wait_ms : WAIT_MS_MAX);
}

static bool is_out_of_time(const struct batch *batch)
{
    const struct txns *txns = batch->txns;
    uint64_t end_ms = survey_deadline_ms(txns, batch_first(batch));
    return txns->shard->timer_ms > end_ms || txns->survey_lock_ms > end_ms;
}

bool survey_falls_back(const struct batch *batch)
{
    struct slice error = buffer_slice(&batch->failure);
    for (struct list *at = batch->requests.next; at != &batch->requests; at = at->next) {
        error = request_at(at)->is_stopped ? buffer_slice(&request_at(at)->answer) : error;
    }
    return error.size > 0 ? !resp_begins(error, "-NOQUORUM") && !resp_begins(error, "-UNKNOWN")
                          : is_out_of_time(batch);
}

void survey_rest(struct batch *batch)
{
    struct txns *txns = batch->txns;
    if (batch_surveys_unlocked(batch) && txns->shard->timer_ms < txns->survey_lock_ms &&
        !is_out_of_time(batch)) {
        batch->rests = true;
        batch->awaited++;
        batch->touch_ms = txns->survey_lock_ms;
        txns->touch_ms = batch->touch_ms < txns->touch_ms ? batch->touch_ms : txns->touch_ms;
    }
}
