/*
 * pop_redelivery.c — see pop_redelivery.h.  Order: background writes, settling, sweeping, the event
 * loop.
 */
#include "request/route/pop_redelivery.h"

#include "base/assert.h"
#include "base/compare.h"
#include "base/list.h"
#include "base/mem.h"
#include "base/text.h"
#include "base/timer_wakeup_coalescing.h"
#include "command/multi_exec_encoding.h"
#include "io/log.h"
#include "network/protocol/reply_check.h"
#include "network/server/reply_delivery_tracking.h"
#include "request/common/pop_delivery_tracking.h"
#include "request/exec/forward/forward.h"
#include "request/route/route.h"
#include "storage/kv/kv_checksum.h"
#include "storage/kv/kv_unacked_pops.h"
#include "types/generic/unacked_pop_record.h"

#include <stdlib.h>

enum {
    SWEEP_MS = 250,
    /* The most records of unacknowledged pops whose elements one sweep pushes back. */
    SWEEP_RECORDS_MAX = 4096,
    TASK_RECORDS_MAX = 1024,
    /* A worker whose request stays unanswered for this many periodic checks may miss its grace
     * period for claiming a job. */
    SLOW_CLAIM_LOOKS = 2,
    /* How long a shutdown waits for the answer to a write that deletes the saved elements of
     * delivered pops (REDELIVER SETTLE). */
    STOP_MS = 2000,
};

/* What a background write does to the records that save popped elements: delete them (SETTLE),
 * postpone their timeout (RENEW), or push the elements back (RETURN).  A PROBE tests the path to
 * the leader by renewing the first record, or all if it may be repeated.  It then becomes their
 * SETTLE. */
enum verb { SETTLE, RENEW, RETURN, PROBE };
enum task_state { TASK_DUE, TASK_UNDER_WAY, TASK_BETWEEN_PROBES, TASK_IN_DOUBT, TASK_OVER };

/* A background write (REDELIVER) on the records that save popped elements in one partition, with
 * its retry state. */
struct redeliver_task {
    struct redeliver_task *next;
    struct answer_taker taker;
    struct dispatch *dispatch;
    enum verb verb;
    enum task_state state;
    uint32_t partition, count;
    /* The times at which the command was created, and until which it is retried. */
    uint64_t since_ms, until_ms;
    /* The time at which the latest attempt was sent. */
    uint64_t sent_ms;
    /* A write that probes the path to the leader is late if it is answered after `prompt_ms`.  Its
     * outcome is then decided at `verdict_ms`, so that the client requests that were delayed with
     * it can end first. */
    uint64_t prompt_ms, verdict_ms;
    /* True if a client request was given up since the pops, and may have been the one by which a
     * worker confirms that it has a popped job (its claim). */
    bool may_lack_claim;
    /* The grace period, from the pops until `graced_ms`, in which a worker may confirm that it has
     * a popped job (claim it).  `awaits_claim` is true if such a request may have been unanswered
     * at the last check. */
    uint64_t popped_ms, graced_ms;
    bool awaits_claim;
    size_t key_size;
    /* The keys of the `count` records that save popped elements.  If the task pushes elements back
     * (RETURN), the key that was popped follows. */
    char names[];
};

/* ── background writes ───────────────────────────────────────────────────────────────────────── */

static struct slice task_key(const struct redeliver_task *task)
{
    return slice_make(task->names + (size_t)task->count * UNSETTLED_KEY_BYTES, task->key_size);
}

static void count_returned(const struct redeliver_task *task, struct slice resp)
{
    struct dispatch *dispatch = task->dispatch;
    uint64_t count = 0;
    if (reply_begins(resp, ":") && text_to_u64(slice_make(resp.data + 1, resp.size - 3), &count)) {
        dispatch->redelivery.returned += count;
    } else if (reply_begins(resp, "-WRONGTYPE")) {
        dispatch->redelivery.dropped++;
        log_event(dispatch->log, LOG_WARN, "job_dropped", LOG_SELDOM,
                  LOG_U64("partition", task->partition),
                  LOG_U64("so_far", dispatch->redelivery.dropped));
    }
}

static struct redeliver_pace *pace_of(const struct redeliver_task *task)
{
    struct redelivery *redelivery = &task->dispatch->redelivery;
    if (redelivery->paces == NULL) {
        redelivery->paces = mem_zalloc(REDELIVER_PACES * sizeof(*redelivery->paces));
    }
    uint32_t group = task->partition >> task->dispatch->shard->consensus->shift;
    return &redelivery->paces[group % REDELIVER_PACES];
}

/* Records how long a background write for pop redelivery took.  Overlapping writes count once,
 * since one failure delays them all. */
static void pace_measure(const struct redeliver_task *task)
{
    struct redeliver_pace *pace = pace_of(task);
    if (task->sent_ms >= pace->answered_ms) {
        pace->answered_ms = task->dispatch->shard->timer_ms;
        uint64_t took_ms = pace->answered_ms - task->sent_ms;
        pace->usual_ms = min_u64(pace->latest_ms, took_ms);
        pace->latest_ms = took_ms;
    }
}

/* Returns how long the answer to a write that probes the path to the leader may take and still
 * count as prompt. */
static uint64_t probe_timeout_ms(const struct redeliver_task *probe)
{
    uint64_t more_ms =
        probe->dispatch->shard->consensus->timing.slack_ms + 2 * pace_of(probe)->usual_ms;
    return REDELIVER_GRACE_MS + more_ms;
}

/* Returns the time until which the answer to a write that probes the path to the leader counts as
 * prompt.  Returns 0 if this process was paused since the pops, so that any answer is late. */
static uint64_t probe_deadline_ms(const struct redeliver_task *probe)
{
    return probe->since_ms > probe->popped_ms + STANDSTILL_MS
               ? 0
               : probe->since_ms + probe_timeout_ms(probe);
}

static void probe_pass(struct redeliver_task *probe)
{
    ASSERT(probe->verb == PROBE);
    probe->verb = SETTLE;
    probe->state = TASK_DUE;
}

static void probe_answer(struct redeliver_task *probe)
{
    uint64_t now_ms = probe->dispatch->shard->timer_ms;
    if (now_ms > probe->prompt_ms) {
        probe->state = TASK_IN_DOUBT;
        probe->verdict_ms = now_ms + REDELIVER_GRACE_MS;
    } else if (probe->awaits_claim) {
        probe->state = TASK_BETWEEN_PROBES;
        probe->prompt_ms = now_ms + REDELIVER_SETTLE_MS + probe_timeout_ms(probe);
    } else {
        probe_pass(probe);
        probe->dispatch->redelivery.has_probed = true;
    }
}

/* Updates whether a probe of the path to the leader still waits for a worker's confirmation of a
 * popped job (claim), and repeats the probe or lets it succeed.  `ages` is the bit set of
 * unanswered claims from server_look_at_claims. */
static void probe_look(struct redeliver_task *probe, uint64_t ages)
{
    struct dispatch *dispatch = probe->dispatch;
    uint64_t now_ms = dispatch->shard->timer_ms;
    probe->graced_ms = min_u64(max_u64(probe->graced_ms, dispatch->redelivery.graced_ms),
                               probe->since_ms + REDELIVER_RENEW_MS);
    uint64_t look = now_ms / REDELIVER_SETTLE_MS, graced = probe->graced_ms / REDELIVER_SETTLE_MS;
    uint64_t oldest = min_u64(look - probe->popped_ms / REDELIVER_SETTLE_MS, 63);
    bool is_owed = look < graced;
    for (uint64_t age = look - min_u64(graced, look); age <= oldest; age++) {
        is_owed |= (ages >> age & 1) != 0;
    }
    probe->awaits_claim = is_owed && now_ms < probe->since_ms + REDELIVER_RENEW_MS;
    if (probe->state != TASK_BETWEEN_PROBES) {
        return;
    }
    if (is_owed || probe->may_lack_claim) {
        probe->state = TASK_DUE;
    } else {
        probe_pass(probe);
    }
}

static void probe_judge(struct redeliver_task *probe)
{
    ASSERT(probe->verb == PROBE);
    if (probe->may_lack_claim) {
        probe->state = TASK_OVER;
        log_event(probe->dispatch->log, LOG_WARN, "jobs_in_doubt", LOG_SELDOM,
                  LOG_U64("jobs", probe->count), LOG_U64("partition", probe->partition));
    } else if (probe->dispatch->shard->timer_ms >= probe->verdict_ms && !probe->awaits_claim) {
        probe_pass(probe);
    }
}

static bool is_to_settle(enum verb verb)
{
    return verb == SETTLE || verb == PROBE;
}

/* Handles the answer to a background write for pop redelivery, and schedules a retry after an
 * error.  If pushing elements back (RETURN) fails, that is left to a later scan for overdue
 * pops. */
static void on_answer(struct answer_taker *taker, struct slice resp)
{
    struct redeliver_task *task = OWNER_OF(taker, struct redeliver_task, taker);
    if (is_to_settle(task->verb) && reply_begins(resp, "-MISCONF")) {
        /* However long a disk stays full, that brings no job back. */
        task->until_ms = task->dispatch->shard->timer_ms + POP_DOUBT_MS;
    }
    bool is_repeated = task->verb != RETURN && reply_begins(resp, "-") &&
                       task->dispatch->shard->timer_ms < task->until_ms;
    task->state = is_repeated ? TASK_DUE : TASK_OVER;
    if (!reply_begins(resp, "-")) {
        pace_measure(task);
    }
    if (task->verb == RETURN) {
        count_returned(task, resp);
    } else if (task->verb == PROBE && !is_repeated) {
        probe_answer(task);
    }
}

static struct redeliver_task *task_add(struct dispatch *dispatch, enum verb verb,
                                       struct slice names, struct slice key)
{
    ASSERT(names.size > 0);
    ASSERT(names.size % UNSETTLED_KEY_BYTES == 0);
    ASSERT(names.size / UNSETTLED_KEY_BYTES <= (verb == RETURN ? 1 : TASK_RECORDS_MAX));
    struct shard *shard = dispatch->shard;
    struct redeliver_task *task = mem_alloc(sizeof(*task) + names.size + key.size);
    *task = (struct redeliver_task){
        .next = dispatch->redelivery.tasks,
        .taker = { .take = on_answer },
        .dispatch = dispatch,
        .verb = verb,
        .partition =
            keyspace_partition(&shard->keyspace, slice_make(names.data, UNSETTLED_KEY_BYTES)),
        .count = (uint32_t)(names.size / UNSETTLED_KEY_BYTES),
        .since_ms = shard->timer_ms,
        .until_ms = shard->timer_ms + (is_to_settle(verb) ? POP_DOUBT_MS : REDELIVER_RENEW_MS),
        .key_size = key.size,
    };
    slice_copy(task->names, names);
    slice_copy(task->names + names.size, key);
    dispatch->redelivery.tasks = task;
    return task;
}

static void task_send(struct dispatch *dispatch, struct redeliver_task *task)
{
    ASSERT(task->state == TASK_DUE);
    static const char *const verbs[] = { "settle", "renew", "return", "renew" };
    uint32_t count = task->verb == PROBE && !task->awaits_claim ? 1 : task->count;
    const struct command *command = command_at(COMMAND_ID_redeliver);
    struct words words;
    words_begin(&words, &dispatch->arena, command->name);
    words_add_number(&words, count + (task->verb == RETURN));
    for (size_t i = 0; i < count; i++) {
        words_add(&words, slice_make(task->names + i * UNSETTLED_KEY_BYTES, UNSETTLED_KEY_BYTES));
    }
    if (task->verb == RETURN) {
        words_add(&words, task_key(task));
    }
    words_add(&words, slice_from(verbs[task->verb]));
    struct request request = { .command = command,
                               .argc = words.argc,
                               .argv = words.argv,
                               .wire_bytes = words.bytes,
                               .has_asker = true,
                               .asker = { .kind = ASKER_TAKER, .taker = &task->taker },
                               .scope = task->partition };
    if (task->verb == RETURN ? request_may_begin(dispatch, &request)
                             : request_has_log(dispatch, &request)) {
        task->state = TASK_UNDER_WAY;
        task->sent_ms = dispatch->shard->timer_ms;
        request_open(dispatch, &request, /* is_write= */ true);
        if (dispatch->forward != NULL) {
            /* The write has no connection whose order it must keep, so it is forwarded directly. */
            forward_pass_on(dispatch, &request);
        } else {
            route_to_group(dispatch, &request);
        }
        backpressure_check(dispatch);
    }
    arena_reset(&dispatch->arena);
}

static void tasks_run(struct dispatch *dispatch)
{
    for (struct redeliver_task **at = &dispatch->redelivery.tasks; *at != NULL;) {
        struct redeliver_task *task = *at;
        if (task->state == TASK_IN_DOUBT) {
            probe_judge(task);
        }
        if (task->state == TASK_DUE && dispatch->shard->timer_ms >= task->until_ms) {
            task->state = TASK_OVER;
        } else if (task->state == TASK_DUE) {
            task_send(dispatch, task);
        }
        if (task->state == TASK_OVER) {
            *at = task->next;
            mem_free(task);
        } else {
            at = &task->next;
        }
    }
}

/* ── settling ────────────────────────────────────────────────────────────────────────────────── */

/* Orders the keys of the records that save popped elements by their prefix, which is the same for
 * all records of one partition. */
static int tag_compare(const void *one, const void *other)
{
    return memcmp(one, other, UNSETTLED_DATABASE_AT);
}

/* Creates the background writes for the records of popped elements that `pops` names, grouped by
 * partition, and frees pops->names. */
static void tasks_add(struct dispatch *dispatch, enum verb verb, struct arrivals *pops)
{
    struct buffer *names = &pops->names;
    const size_t most = (size_t)TASK_RECORDS_MAX * UNSETTLED_KEY_BYTES;
    if (names->size > 0) {
        qsort(names->data, names->size / UNSETTLED_KEY_BYTES, UNSETTLED_KEY_BYTES, tag_compare);
    }
    for (size_t first = 0, end = 0; first < names->size; first = end) {
        while (end < names->size && end - first < most &&
               tag_compare(names->data + first, names->data + end) == 0) {
            end += UNSETTLED_KEY_BYTES;
        }
        struct redeliver_task *task =
            task_add(dispatch, verb, slice_make(names->data + first, end - first), slice_from(""));
        task->popped_ms = pops->since_ms;
        task->graced_ms = task->since_ms;
        task->prompt_ms = probe_deadline_ms(task);
        task->may_lack_claim = server_stats(dispatch->server)->given_up != pops->given_up;
    }
    buffer_free(names);
}

/* Marks the pops whose worker's confirmation of the job (claim) may be among the requests that
 * clients have given up.  A request from after a pop's grace period is not its claim, but one extra
 * period is allowed, since a lost job is worse than a repeated one. */
static void look_at_given_up(struct dispatch *dispatch)
{
    int64_t waited_ms = server_take_given_up(dispatch->server);
    for (struct redeliver_task *at = dispatch->redelivery.tasks; waited_ms >= 0 && at != NULL;
         at = at->next) {
        at->may_lack_claim |=
            at->graced_ms + REDELIVER_SETTLE_MS + (uint64_t)waited_ms >= dispatch->shard->timer_ms;
    }
}

/* Returns a bit set in which bit n means that a worker's confirmation of a popped job (claim) may
 * have been unanswered for n checks.  Returns 0 with one Raft group, where a claim cannot be slower
 * than the probe write after it, and during a shutdown, which answers all claims and has to finish
 * the pops in time. */
static uint64_t look_at_claims(struct dispatch *dispatch)
{
    bool has_pops = deliveries_are_open(dispatch) || dispatch->redelivery.tasks != NULL;
    if (!has_pops || shard_is_one_group(dispatch->shard) || server_is_stopping(dispatch->server)) {
        return 0;
    }
    return server_look_at_claims(dispatch->server, dispatch->shard->timer_ms / REDELIVER_SETTLE_MS);
}

static void settle(struct dispatch *dispatch)
{
    uint64_t now_ms = dispatch->shard->timer_ms;
    uint64_t ages = look_at_claims(dispatch);
    if (ages >> SLOW_CLAIM_LOOKS != 0) {
        /* The workers' grace period for confirming popped jobs is counted from the next check,
         * since the slow request may be answered as late as that. */
        dispatch->redelivery.graced_ms = now_ms + REDELIVER_SETTLE_MS + REDELIVER_GRACE_MS;
    }
    struct arrivals arrived = deliveries_take_arrived(dispatch);
    bool may_fail = server_owes_answers(dispatch->server) ||
                    now_ms < dispatch->redelivery.graced_ms ||
                    server_stats(dispatch->server)->given_up != arrived.given_up;
    tasks_add(dispatch, may_fail ? PROBE : SETTLE, &arrived);
    for (struct redeliver_task *at = dispatch->redelivery.tasks; at != NULL; at = at->next) {
        if (at->verb == PROBE) {
            probe_look(at, ages);
        }
    }
    struct arrivals held = { 0 };
    deliveries_take_held(dispatch, &held.names);
    tasks_add(dispatch, RENEW, &held);
}

/* ── sweeping ────────────────────────────────────────────────────────────────────────────────── */

static bool leads(const struct shard *shard, uint32_t partition)
{
    return replica_is_leader(consensus_replica(shard->consensus, partition));
}

static bool takes_writes(const struct dispatch *dispatch, uint32_t partition)
{
    const struct consensus *consensus = dispatch->shard->consensus;
    return leads(dispatch->shard, partition) && dispatch->holds == 0 &&
           dispatch->pause_until_ms == 0 && dispatch->shard->files == FILES_KEPT &&
           !aof_is_full(dispatch->shard->aof) &&
           !consensus_is_stuck(consensus, consensus_replica(consensus, partition));
}

static void return_record(struct dispatch *dispatch, struct slice name)
{
    const struct keyspace *keyspace = &dispatch->shard->keyspace;
    struct kv *kv = keyspace->partitions[keyspace_partition(keyspace, name)];
    uint64_t hash = kv_hash(kv, name);
    uint64_t broken = seals_broken;
    const struct kv_entry *record = kv_find(kv, name, hash, /* now_ms= */ 0);
    struct kv_scratch scratch;
    struct slice key;
    bool is_read = record != NULL && unsettled_key(record, &scratch, &key);
    if (is_read && seals_broken == broken) {
        (void)task_add(dispatch, RETURN, name, key);
    }
}

static void sweep(struct dispatch *dispatch)
{
    const struct keyspace *keyspace = &dispatch->shard->keyspace;
    struct redelivery *redelivery = &dispatch->redelivery;
    struct buffer names = { 0 };
    redelivery->has_records = false;
    for (uint32_t i = 0; i < keyspace->count; i++) {
        if (UNLIKELY(kv_unsettled_count(keyspace->partitions[i]) > 0)) {
            redelivery->has_records = true;
            if (takes_writes(dispatch, i)) {
                kv_unsettled_tick(keyspace->partitions[i], REDELIVER_AFTER_MS / SWEEP_MS,
                                  SWEEP_RECORDS_MAX, &names);
            }
        }
    }
    if (names.size > 0) {
        /* The writes that push elements back run in reverse order of creation, so sorting puts the
         * earliest pop's job back at the front of its queue. */
        qsort(names.data, names.size / UNSETTLED_KEY_BYTES, UNSETTLED_KEY_BYTES, unsettled_compare);
    }
    for (size_t at = 0; at < names.size; at += UNSETTLED_KEY_BYTES) {
        return_record(dispatch, slice_make(names.data + at, UNSETTLED_KEY_BYTES));
    }
    buffer_free(&names);
}

/* ── the event loop ──────────────────────────────────────────────────────────────────────────── */

static void log_returned(struct dispatch *dispatch)
{
    struct redelivery *redelivery = &dispatch->redelivery;
    if (UNLIKELY(redelivery->returned != redelivery->returned_logged)) {
        log_event(dispatch->log, LOG_WARN, "jobs_redelivered", LOG_SELDOM,
                  LOG_U64("jobs", redelivery->returned - redelivery->returned_logged),
                  LOG_U64("so_far", redelivery->returned));
        redelivery->returned_logged = redelivery->returned;
    }
}

void redeliver_step(struct dispatch *dispatch)
{
    struct redelivery *redelivery = &dispatch->redelivery;
    uint64_t now_ms = dispatch->shard->timer_ms;
    if (UNLIKELY(redelivery->leadership_changes !=
                 dispatch->shard->consensus->leadership_changes)) {
        redelivery->leadership_changes = dispatch->shard->consensus->leadership_changes;
        redelivery->unsteady_ms = now_ms + REDELIVER_RENEW_MS;
    }
    bool is_prompt_due = now_ms >= redelivery->prompt_ms && deliveries_have_prompt(dispatch);
    if (LIKELY(now_ms < redelivery->settle_ms && now_ms < redelivery->sweep_ms &&
               !redelivery->has_probed && !is_prompt_due)) {
        return;
    }
    redelivery->has_probed = false;
    look_at_given_up(dispatch);
    if (now_ms >= redelivery->settle_ms) {
        redelivery->settle_ms = grid_next(now_ms, REDELIVER_SETTLE_MS);
        settle(dispatch);
    }
    if (is_prompt_due) {
        redelivery->prompt_ms = grid_next(now_ms, REDELIVER_PROMPT_MS);
        struct arrivals arrived = deliveries_take_prompt(dispatch);
        tasks_add(dispatch, SETTLE, &arrived);
    }
    if (now_ms >= redelivery->sweep_ms) {
        redelivery->sweep_ms = grid_next(now_ms, SWEEP_MS);
        sweep(dispatch);
    }
    tasks_run(dispatch);
    log_returned(dispatch);
}

uint64_t redeliver_deadline_ms(const struct dispatch *dispatch)
{
    const struct redelivery *redelivery = &dispatch->redelivery;
    if (redelivery->has_probed) {
        return 0;
    }
    uint64_t due_ms =
        min_u64(redelivery->has_records ? redelivery->sweep_ms : UINT64_MAX,
                deliveries_have_prompt(dispatch) ? redelivery->prompt_ms : UINT64_MAX);
    bool is_busy = redelivery->tasks != NULL || deliveries_are_open(dispatch);
    return is_busy ? min_u64(redelivery->settle_ms, due_ms) : due_ms;
}

bool redeliver_may_stop(const struct dispatch *dispatch)
{
    bool is_waiting = deliveries_are_open(dispatch);
    for (const struct redeliver_task *at = dispatch->redelivery.tasks; at != NULL; at = at->next) {
        is_waiting |= is_to_settle(at->verb) && at->state != TASK_OVER &&
                      dispatch->shard->timer_ms < at->since_ms + STOP_MS;
    }
    return !is_waiting;
}

bool redeliver_has_records(const struct dispatch *dispatch)
{
    const struct keyspace *keyspace = &dispatch->shard->keyspace;
    for (uint32_t i = 0; i < keyspace->count; i++) {
        if (kv_unsettled_count(keyspace->partitions[i]) > 0) {
            return true;
        }
    }
    return false;
}

uint64_t redeliver_unsettled(const struct dispatch *dispatch)
{
    const struct shard *shard = dispatch->shard;
    uint64_t count = 0;
    for (uint32_t i = 0; dispatch->redelivery.has_records && i < shard->keyspace.count; i++) {
        count += leads(shard, i) ? kv_unsettled_count(shard->keyspace.partitions[i]) : 0;
    }
    return count;
}

void redeliver_free(struct dispatch *dispatch)
{
    for (struct redeliver_task *task = NULL; (task = dispatch->redelivery.tasks) != NULL;) {
        dispatch->redelivery.tasks = task->next;
        mem_free(task);
    }
    mem_free(dispatch->redelivery.paces);
    dispatch->redelivery.paces = NULL;
    deliveries_free(dispatch);
}
