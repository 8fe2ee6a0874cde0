/*
 * two_phase.c — the steps that go into the log, and the question about their outcome
 * (participant.h).  Order: logging, preparing, deciding, finishing, asking.
 */
#include "request/exec/txn/participant.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/mutant.h"
#include "base/thresholds.h"
#include "io/linux/io_standby.h"
#include "network/protocol/reply_check.h"
#include "partition/spoiled.h"

enum { ENTRY_EXTRA_BYTES = 4096 }; /* beside the effects, for the disk's room */

const char txn_too_large[] =
    "ERR what it would change is too large for the log; nothing was written";
const char txn_home_damaged[] =
    "UNKNOWN the partition that decides the transaction is damaged; the "
    "write may or may not take effect";

/* ── logging ─────────────────────────────────────────────────────────────────────────────────── */

/* Whatever is logged in a partition takes along what can be forgotten there. */
static bool log_body(struct participant *participant, uint32_t partition, struct buffer *body,
                     const struct request_origin *origin)
{
    struct shard *shard = participant->shard;
    struct list *locks = locks_of(shard, partition);
    struct replica *replica = consensus_replica(shard->consensus, partition);
    for (struct list *at = locks->next; at != locks; at = at->next) {
        const struct holder *holder = OWNER_OF(at, struct holder, lock.in_partition);
        if (holder->state == HOLDER_TOLD) {
            /* A decision is forgotten only when every other partition has confirmed it. */
            ASSERT(holder->errands == 0 && !holder->has_errand_failed);
            prepared_append_forget(body, holder->id);
        }
    }
    struct effect_record record = { partition, origin, buffer_slice(body) };
    bool is_logged = !replica->has_transfer && !consensus_is_stuck(shard->consensus, replica) &&
                     shard_propose_effects(shard, replica, &record, 1) == PROPOSE_OK;
    for (struct list *at = locks->next, *next = NULL; is_logged && at != locks; at = next) {
        struct holder *holder = OWNER_OF(at, struct holder, lock.in_partition);
        next = at->next;
        if (holder->state == HOLDER_TOLD) {
            holder_free(participant, holder);
        }
    }
    buffer_free(body);
    return is_logged;
}

static bool has_room_to_free(const struct participant *participant)
{
    return aof_room_to_free(participant->shard->aof, ENTRY_EXTRA_BYTES) == AOF_ROOM_READY;
}

void forget_told(struct participant *participant, uint32_t partition)
{
    struct buffer body = { 0 };
    if (has_room_to_free(participant)) {
        (void)log_body(participant, partition, &body, NULL);
    }
}

static enum job_outcome log_job(struct participant *participant, struct job *job,
                                struct buffer *body, const struct request_origin *origin)
{
    struct aof *aof = participant->shard->aof;
    size_t bytes = body->size + ENTRY_EXTRA_BYTES;
    struct consensus *consensus = participant->shard->consensus;
    enum aof_room room = (job->step.flags & STEP_ONLY_FREES) != 0 ? aof_room_to_free(aof, bytes)
                         : disks_lack_majority(consensus, job->replica) ? AOF_ROOM_NONE
                                                                        : aof_room(aof, bytes);
    if (room != AOF_ROOM_READY) {
        buffer_free(body);
        return room == AOF_ROOM_SOON || disks_await_successor(consensus, job->replica)
                   ? JOB_WAITS
                   : job_fail(participant, job, error_disk_full);
    }
    if (!log_body(participant, job->partition, body, origin)) {
        return JOB_WAITS;
    }
    job->index = job->replica->window_last;
    return JOB_BEGUN;
}

/* ── preparing ───────────────────────────────────────────────────────────────────────────────── */

/* Every replica would stop at a malformed one. */
static bool stay_within_locks(struct participant *participant, const struct holder *holder)
{
    const struct keyspace *keyspace = &participant->shard->keyspace;
    bool is_good = true;
    io_standby_lend(&participant->shard->standby);
    for (struct slice left = buffer_slice(&holder->body); is_good && left.size > 0;) {
        struct slice key;
        enum effect_reach reach = effects_take_first(&left, &key);
        is_good = reach == REACH_NOTHING ||
                  (reach == REACH_PARTITION && holder->lock.keys.is_whole) ||
                  (reach == REACH_KEY && keyspace_partition(keyspace, key) == holder->partition &&
                   hash_set_has(&holder->lock.keys, keyspace_hash(keyspace, key)));
    }
    io_standby_take_back(&participant->shard->standby);
    return is_good || MUTANT(MUT_EFFECTS_TRUSTED);
}

/* Whether its coordinator can still have it prepared or decided.  holder may be NULL. */
static bool is_open(const struct holder *holder)
{
    return holder != NULL && holder->grant != 0 && holder->state <= HOLDER_PREPARED;
}

static bool is_fenced(struct participant *participant, const struct job *job)
{
    return !is_open(holder_find(participant, job->partition, job->step.id));
}

/* From now on it cannot be decided.  What it has prepared here is undone like anywhere else. */
static void fence(struct participant *participant, struct holder *holder)
{
    if (holder == NULL || MUTANT(MUT_LATE_DECISION)) {
        return;
    }
    if (holder->state == HOLDER_ACTIVE) {
        holder_free(participant, holder);
    } else if (holder->state == HOLDER_PREPARED) {
        holder->grant = 0;
        holder->due_ms = 0;
    }
}

/* Another sending of the step must not be taken later. */
static enum job_outcome refuse(struct participant *participant, struct job *job,
                               struct holder *holder, const char *error)
{
    fence(participant, holder);
    return job_fail(participant, job, error);
}

/* The others abort on this answer, so no decision may follow it. */
static enum job_outcome say_never(struct participant *participant, struct job *job,
                                  struct holder *holder)
{
    fence(participant, holder);
    ASSERT(is_fenced(participant, job));
    return job_confirm(participant, job, STEP_LOST, slice_from(""));
}

/* What its calls have done here comes before the coordinator's effects.  Returns the error, or
 * NULL. */
static const char *take_effects(struct participant *participant, struct job *job,
                                struct holder *holder, struct slice effects)
{
    if (holder->taken > job->step.count) { /* the step has had to wait, or was sent again */
        return NULL;
    }
    holder->taken = job->step.count + 1;
    holder_hear(participant, holder, &job->step);
    if (holder->state != HOLDER_ACTIVE) { /* its next chunk is due */
        return effects.size == 0 ? NULL : step_malformed;
    }
    if (holder->effects != NULL) {
        uint64_t broken = seals_broken;
        io_standby_lend(&participant->shard->standby);
        bool is_whole = effects_finish(holder->effects);
        io_standby_take_back(&participant->shard->standby);
        if (!is_whole || seals_broken != broken) {
            return is_whole ? spoiled_try_again : txn_too_large;
        }
        if (holder->effects->count > 0) {
            buffer_append_slice(&holder->body, buffer_slice(&holder->effects->parts[0].body));
        }
        holder_drop_effects(participant, holder);
    }
    buffer_append_slice(&holder->body, effects);
    bool fits =
        holder->body.size <= EFFECTS_BYTES_MAX && holder->lock.keys.hashes.size <= TXN_STEP_BYTES;
    return !fits ? txn_too_large
           : job->step.kind == STEP_WRITE || stay_within_locks(participant, holder)
               ? NULL
               : step_malformed;
}

enum job_outcome write_begin(struct participant *participant, struct job *job)
{
    struct holder *holder = holder_of(participant, job);
    if (holder == NULL || holder->state != HOLDER_ACTIVE) {
        return job_say(participant, job, STEP_LOST);
    }
    const char *error = take_effects(participant, job, holder, job->step.body);
    holder->count++;
    return error != NULL ? refuse(participant, job, holder, error)
                         : job_reply(participant, job, holder, STEP_DONE, slice_from(""));
}

static enum job_outcome log_chunk(struct participant *participant, struct job *job,
                                  struct holder *holder)
{
    ASSERT(is_open(holder));
    size_t left = holder->body.size - holder->done;
    struct slice chunk =
        slice_make(left > 0 ? holder->body.data + holder->done : "",
                   left < thresholds.txn_step_bytes ? left : thresholds.txn_step_bytes);
    struct prepared record = {
        .id = holder->id,
        .flags = (holder->body.size > 0 ? PREPARED_WRITES : 0) |
                 (holder->lock.keys.is_whole ? PREPARED_WHOLE : 0),
        .home = holder->home,
        .chunks = holder->chunks,
        .list = buffer_slice(&holder->lock.keys.hashes),
    };
    struct buffer body = { 0 };
    prepared_append(&body, &record, chunk);
    enum job_outcome outcome = log_job(participant, job, &body, NULL);
    if (outcome == JOB_BEGUN) {
        TXN_NOTE(participant->shard, "txn_preparing", job->partition);
        holder->state = HOLDER_PREPARED;
        holder->lock.hides = holder->body.size > 0;
        holder->done += chunk.size;
        holder->chunks += chunk.size > 0;
        holder->count++;
    }
    return outcome;
}

enum job_outcome prepare_begin(struct participant *participant, struct job *job)
{
    struct holder *holder = holder_of(participant, job);
    struct wire wire = wire_of(job->step.body);
    uint32_t home = wire_below(&wire, participant->shard->keyspace.count);
    if (holder == NULL || holder->state > HOLDER_PREPARED) {
        return job_say(participant, job, STEP_LOST);
    }
    const char *error =
        wire.has_failed ? step_malformed : take_effects(participant, job, holder, wire.left);
    holder->home = home;
    if (MUTANT(MUT_READS_UNPREPARED) && holder->body.size == 0) {
        holder_free(participant, holder);
        return job_say(participant, job, STEP_DONE);
    }
    return error != NULL ? refuse(participant, job, holder, error)
                         : log_chunk(participant, job, holder);
}

void prepare_end(struct participant *participant, struct job *job)
{
    struct holder *holder = holder_find(participant, job->partition, job->step.id);
    if (holder == NULL || holder->state != HOLDER_PREPARED) {
        (void)job_say(participant, job, STEP_LOST);
        return;
    }
    TXN_NOTE(participant->shard, "txn_prepared", job->partition);
    bool is_all = holder->done == holder->body.size && job->step.kind == STEP_PREPARE;
    (void)job_reply(participant, job, holder, is_all ? STEP_DONE : STEP_GO_ON, slice_from(""));
}

/* ── deciding ────────────────────────────────────────────────────────────────────────────────── */

static bool is_numbered_by_client(const struct job *job)
{
    return job->origin.digest != 0;
}

/* A holder that is still there was not what used the origin. */
bool job_answer_again(struct participant *participant, struct job *job, struct holder *holder)
{
    struct shard *shard = participant->shard;
    struct entry entry = shard_entry_of_origin(shard, job->partition, &job->origin);
    struct slice answer = { 0 };
    enum session_answer known =
        sessions_look_entry(&shard->sessions[job->partition], &entry, &answer);
    if (known == SESSION_NEW || MUTANT(MUT_DECIDED_TWICE)) {
        return false;
    }
    bool is_other = holder != NULL && holder->state <= HOLDER_PREPARED;
    if (known == SESSION_DONE) {
        (void)job_reply(participant, job, NULL, is_other ? STEP_REPEATED : STEP_DONE,
                        is_numbered_by_client(job) ? answer : slice_from(""));
    } else {
        (void)shard_answer_again(shard, &entry, &job->asker, NULL);
    }
    fence(participant, holder);
    return true;
}

static enum job_outcome log_decision(struct participant *participant, struct job *job,
                                     struct holder *holder, struct slice partitions,
                                     struct slice answer)
{
    /* The home decides only under the locks that it gave, and with all of its own effects. */
    ASSERT(is_open(holder));
    ASSERT(holder->state == HOLDER_ACTIVE || holder->done == holder->body.size);
    struct buffer body = { 0 };
    if (answer.size > 0) {
        effect_append_answer(&body, answer);
    }
    if (holder->state == HOLDER_PREPARED) {
        prepared_append_finish(&body, holder->id, /* is_committed= */ true);
    } else {
        buffer_append_slice(&body, buffer_slice(&holder->body));
    }
    if (partitions.size > 0 || is_numbered_by_client(job)) {
        prepared_append_decide(&body, holder->id, partitions);
    }
    enum job_outcome outcome = log_job(participant, job, &body, &job->origin);
    if (outcome == JOB_BEGUN) {
        TXN_NOTE(participant->shard, "txn_deciding", job->partition);
        holder->state = HOLDER_DECIDING;
    } else if (outcome == JOB_ANSWERED && !MUTANT(MUT_REFUSED_DECIDES)) { /* as in refuse() */
        fence(participant, holder);
    }
    ASSERT(outcome == JOB_WAITS || is_fenced(participant, job)); /* it is decided once at most */
    return outcome;
}

enum job_outcome decide_begin(struct participant *participant, struct job *job)
{
    struct wire wire = wire_of(job->step.body);
    job->origin.digest = wire_number(&wire);
    struct slice partitions = wire_text(&wire);
    struct slice answer = wire_text(&wire);
    struct holder *holder = holder_find(participant, job->partition, job->step.id);
    if (wire.has_failed || job->origin.node == 0 || reply_value_size(answer) != answer.size ||
        answer.size > TXN_ANSWER_BYTES_MAX) {
        return job_fail(participant, job, step_malformed);
    }
    if (holder != NULL && holder->state == HOLDER_DECIDING) {
        return JOB_WAITS; /* for an earlier sending of itself */
    }
    if (job_answer_again(participant, job, holder)) {
        return JOB_ANSWERED;
    }
    if (holder == NULL || holder != holder_of(participant, job) ||
        holder->state > HOLDER_PREPARED) {
        return say_never(participant, job, holder);
    }
    const char *error = take_effects(participant, job, holder, wire.left);
    holder->home = job->partition;
    if (error != NULL) {
        return refuse(participant, job, holder, error);
    }
    return holder->body.size > thresholds.txn_step_bytes && holder->done < holder->body.size
               ? log_chunk(participant, job, holder)
               : log_decision(participant, job, holder, partitions, answer);
}

void decide_end(struct participant *participant, struct job *job)
{
    struct holder *holder = holder_find(participant, job->partition, job->step.id);
    struct prepared record;
    if (holder == NULL || holder->state != HOLDER_DECIDING) {
        prepare_end(participant, job);
        return;
    }
    const struct kv *kv = participant->shard->keyspace.partitions[job->partition];
    bool has_record = prepared_find(kv, holder->id, /* is_decided= */ true, &record);
    bool is_damaged = group_is_damaged(&participant->shard->groups[job->partition]) ||
                      prepared_all(kv).has_failed;
    if (is_damaged && is_numbered_by_client(job)) { /* its record gets a holder when it is mended */
        holder_free(participant, holder);
        (void)job_fail(participant, job, txn_home_damaged);
        return;
    }
    if (!has_record && is_numbered_by_client(job)) { /* apply has found its number used */
        holder->state = holder->chunks > 0 ? HOLDER_PREPARED : HOLDER_ACTIVE;
        if (!job_answer_again(participant, job, holder)) {
            fence(participant, holder);
            (void)job_say(participant, job, STEP_LOST);
        }
        return;
    }
    TXN_NOTE(participant->shard, "txn_decided", job->partition);
    (void)job_say(participant, job, STEP_DONE);
    holder_free(participant, holder);
    holder = has_record ? resolver_adopt(participant, job->partition, &record) : NULL;
    if (holder != NULL && (job->step.flags & STEP_TELLS_OTHERS) != 0) {
        holder_hear(participant, holder, &job->step); /* in case it does not */
    } else if (holder != NULL) {
        resolver_tell(participant, holder);
    }
}

/* ── finishing ───────────────────────────────────────────────────────────────────────────────── */

static void cancel_waiting(struct participant *participant, const struct job *job)
{
    const struct list *jobs = &participant->jobs_of[job->partition];
    for (struct list *at = jobs->next; at != jobs; at = at->next) {
        struct job *other = OWNER_OF(at, struct job, in_partition);
        if (other->step.kind <= STEP_PREPARE &&
            (!other->is_cancelled || MUTANT(MUT_CANCELS_AGAIN)) &&
            txn_id_equal(other->step.id, job->step.id)) {
            other->is_cancelled = participant->has_news = true;
        }
    }
}

enum job_outcome finish_begin(struct participant *participant, struct job *job)
{
    const struct kv *kv = participant->shard->keyspace.partitions[job->partition];
    struct holder *holder = holder_find(participant, job->partition, job->step.id);
    bool is_committed = job->step.kind == STEP_COMMIT;
    struct prepared record;
    if (!is_committed) {
        cancel_waiting(participant, job);
    }
    if (holder == NULL && prepared_find(kv, job->step.id, /* is_decided= */ false, &record)) {
        holder = resolver_adopt(participant, job->partition, &record);
    }
    if (holder != NULL && holder->state == HOLDER_FINISHING) {
        return JOB_WAITS;
    }
    if (holder == NULL || holder->state != HOLDER_PREPARED) {
        fence(participant, holder);
        if (prepared_all(kv).has_failed) {
            return job_fail(participant, job, spoiled_try_again);
        }
        /* A leader of an earlier term would not know of its PREPARE. */
        return is_committed ? job_confirm(participant, job, STEP_DONE, slice_from(""))
                            : job_say(participant, job, STEP_DONE);
    }
    struct buffer body = { 0 };
    prepared_append_finish(&body, holder->id, is_committed);
    job->step.flags |= STEP_ONLY_FREES;
    enum job_outcome outcome = log_job(participant, job, &body, NULL);
    if (outcome == JOB_BEGUN) {
        TXN_NOTE(participant->shard, "txn_finishing", job->partition);
        holder->state = HOLDER_FINISHING;
    }
    return outcome;
}

void finish_end(struct participant *participant, struct job *job)
{
    struct holder *holder = holder_find(participant, job->partition, job->step.id);
    if (holder != NULL && holder->state == HOLDER_FINISHING) {
        holder_free(participant, holder);
    }
    (void)job_say(participant, job, STEP_DONE);
}

/* ── asking ──────────────────────────────────────────────────────────────────────────────────── */

enum job_outcome ask_begin(struct participant *participant, struct job *job)
{
    const struct kv *kv = participant->shard->keyspace.partitions[job->partition];
    struct holder *holder = holder_find(participant, job->partition, job->step.id);
    struct prepared record;
    if (prepared_find(kv, job->step.id, /* is_decided= */ true, &record) &&
        !MUTANT(MUT_DECISION_FORGOTTEN)) {
        return job_say(participant, job, STEP_DONE);
    }
    bool is_alive = holder != NULL && holder->grant != 0 &&
                    participant->shard->timer_ms < holder->due_ms && !MUTANT(MUT_LATE_DECISION);
    if (is_alive || (holder != NULL && holder->state == HOLDER_DECIDING) ||
        prepared_all(kv).has_failed) {
        return job_say(participant, job, STEP_AGAIN);
    }
    ASSERT(!prepared_find(kv, job->step.id, /* is_decided= */ true, &record));
    return say_never(participant, job, holder);
}
