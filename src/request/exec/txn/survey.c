/*
 * survey.c — KEYS and DBSIZE see one point in time over all groups (coordinator.h).
 *
 * Such a request, a *survey*, first reads every partition without locks.  In a second round each
 * leader confirms that it has removed no key since, and has as many: so the names are the same.
 * Both rounds wait for prepared writes.  Only if keys have come or gone does it lock them all.
 *
 * That stops all writes, as the command does on one Redis.  So the locks are released when they
 * last longer than the keys can explain, and a node rests many times as long afterwards.
 */
#include "request/exec/txn/coordinator.h"

#include "meta/members.h"

enum {
    REST_FACTOR = 16, /* times the members, since clients may poll at all of them */
    WAIT_MS_MAX = 500,
    NS_PER_MS = 1000000,
    KEYS_IN_MS = 500,  /* that are listed and brought together, at the least */
    PATIENCE_RISE = 4, /* after locks that were released too early */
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

uint64_t survey_lock_ms(const struct batch *batch)
{
    uint64_t least_ms = SURVEY_LOCK_MS + batch->txns->shard->consensus->timing.slack_ms +
                        batch->listed_keys / KEYS_IN_MS;
    return least_ms > batch->outlasted_ms * PATIENCE_RISE ? least_ms
                                                          : batch->outlasted_ms * PATIENCE_RISE;
}

/* Of the partitions that have not replied, as many as of the others. */
static uint64_t keys_listed(const struct workspace *workspace)
{
    uint64_t keys = 0;
    uint32_t counted = 0;
    for (uint32_t i = 0; workspace->patterns.size > 0 && i < workspace->parts_count; i++) {
        const struct part *part = workspace->parts[i];
        counted += part->has_counts;
        for (uint32_t database = 0; part->has_counts && database < DATABASES; database++) {
            keys += part->counts[database];
        }
    }
    return counted > 0 ? keys / counted * workspace->parts_count : 0;
}

void survey_end_attempt(struct batch *batch)
{
    const struct shard *shard = batch->txns->shard;
    if (batch_surveys_unlocked(batch)) {
        batch->listed_keys = keys_listed(batch->workspace);
    } else if (batch_surveys_locked(batch)) {
        uint64_t held_ms = shard->timer_ms - batch->attempt_ms + 1;
        batch->txns->survey_rest_ms =
            shard->timer_ms + held_ms * REST_FACTOR * shard->consensus->members->count;
        batch->needs_locks = false; /* a further attempt has to rest as well */
    }
}

/* The rest ends when the oldest request has waited long enough, or their queue would grow. */
void survey_rest(struct batch *batch)
{
    struct txns *txns = batch->txns;
    const struct shard *shard = txns->shard;
    if (!batch_surveys_unlocked(batch)) {
        return;
    }
    uint64_t wait_ms = shard->consensus->options.request_timeout_ms / 4;
    uint64_t end_ms = shard->timer_start_ms + batch_first(batch)->arrived_ns / NS_PER_MS +
                      (wait_ms < WAIT_MS_MAX ? wait_ms : WAIT_MS_MAX);
    end_ms = txns->survey_rest_ms < end_ms ? txns->survey_rest_ms : end_ms;
    if (shard->timer_ms < end_ms) {
        batch->rests = true;
        batch->awaited++;
        batch->touch_ms = end_ms;
        txns->touch_ms = end_ms < txns->touch_ms ? end_ms : txns->touch_ms;
    }
}
