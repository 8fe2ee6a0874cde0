/*
 * survey.c — KEYS and DBSIZE see one point in time over all groups (coordinator.h).
 *
 * Such a request, a *survey*, first reads every partition without locks.  In a second round each
 * leader confirms that it has removed no key since, and has as many: so the names are the same.
 * Both rounds wait for prepared writes.  Only if keys have come or gone does it lock them all.
 *
 * That stops all writes for two rounds, and a client may ask again and again.  So a node runs one
 * batch of surveys at a time, and after locking it waits many times as long before it locks again.
 */
#include "request/exec/txn/coordinator.h"

enum {
    REST_FACTOR = 32,
    RESTS_IN_TIMEOUT = 4,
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
    if (batch->lane == LANE_SURVEYS && batch->has_locks) {
        uint64_t rest_ms = REST_FACTOR * (shard->timer_ms - batch->attempt_ms + 1);
        uint64_t most_ms = shard->consensus->options.request_timeout_ms / RESTS_IN_TIMEOUT;
        batch->txns->survey_lock_ms = shard->timer_ms + (rest_ms < most_ms ? rest_ms : most_ms);
        batch->needs_locks = false; /* a further attempt has to rest as well */
    }
}

void survey_rest(struct batch *batch)
{
    struct txns *txns = batch->txns;
    if (batch_surveys_unlocked(batch) && txns->shard->timer_ms < txns->survey_lock_ms) {
        batch->rests = true;
        batch->awaited++;
        batch->touch_ms = txns->survey_lock_ms;
        txns->touch_ms = batch->touch_ms < txns->touch_ms ? batch->touch_ms : txns->touch_ms;
    }
}
