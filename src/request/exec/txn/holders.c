/*
 * holders.c — who holds which keys, and who gets them next (participant.h).
 *
 * One waits only for what is older, or prepared, and that waits for nobody: so there is no
 * deadlock.  Ordinary requests that a lock keeps back have an age too (lock_wait.h), and so get
 * their turn.
 *
 * Order: holders, taking locks, the steps.
 */
#include "request/exec/txn/participant.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/mutant.h"
#include "base/thresholds.h"

/* ── holders ─────────────────────────────────────────────────────────────────────────────────── */

static struct holder *holder_at(struct list *in_partition)
{
    return OWNER_OF(in_partition, struct holder, lock.in_partition);
}

struct holder *holder_new(struct participant *participant, uint32_t partition, struct txn_id id)
{
    struct holder *holder = mem_alloc(sizeof(*holder));
    *holder = (struct holder){
        .id = id,
        .partition = partition,
        .term = consensus_replica(participant->shard->consensus, partition)->term,
        .patience_ms = txn_patience_ms(participant->shard),
    };
    locks_add(participant->shard, partition, &holder->lock);
    list_push(&participant->holders, &holder->in_all);
    return holder;
}

void holder_free(struct participant *participant, struct holder *holder)
{
    holder_drop_effects(participant, holder);
    locks_remove(participant->shard, &holder->lock);
    list_remove(&holder->in_all);
    buffer_free(&holder->lock.keys.hashes);
    buffer_free(&holder->body);
    participant->has_news = true;
    queue_unblock(participant->dispatch, holder->partition);
    mem_free(holder);
}

struct holder *holder_find(struct participant *participant, uint32_t partition, struct txn_id id)
{
    struct list *locks = locks_of(participant->shard, partition);
    for (struct list *at = locks->next; at != locks; at = at->next) {
        if (txn_id_equal(holder_at(at)->id, id)) {
            return holder_at(at);
        }
    }
    return NULL;
}

struct holder *holder_of(struct participant *participant, const struct job *job)
{
    struct holder *holder = holder_find(participant, job->partition, job->step.id);
    bool is_next = holder != NULL && holder->grant != 0 && holder->grant == job->step.grant &&
                   holder->count == job->step.count;
    ASSERT(!is_next || holder->term == job->term); /* locks in memory end with their term */
    return is_next ? holder : NULL;
}

void holder_hear(struct participant *participant, struct holder *holder, const struct step *step)
{
    holder->patience_ms = step->patience_ms;
    holder->due_ms = participant->shard->timer_ms + step->patience_ms;
}

struct effects *holder_effects(struct participant *participant, struct holder *holder)
{
    if (holder->effects == NULL) {
        holder->effects = participant->spare_count > 0
                              ? participant->spare[--participant->spare_count]
                              : mem_zalloc(sizeof(*holder->effects));
        effects_reset(holder->effects, &participant->shard->keyspace);
        holder->effects->range.first = holder->partition;
        holder->effects->range.count = 1;
    }
    return holder->effects;
}

void holder_drop_effects(struct participant *participant, struct holder *holder)
{
    if (holder->effects == NULL) {
        return;
    }
    effects_reset(holder->effects, &participant->shard->keyspace);
    if (participant->spare_count < EFFECTS_SPARE) {
        participant->spare[participant->spare_count++] = holder->effects;
    } else {
        effects_deinit(holder->effects);
        mem_free(holder->effects);
    }
    holder->effects = NULL;
}

/* ── taking locks ────────────────────────────────────────────────────────────────────────────── */

static bool is_older(const struct step *step, uint64_t stamp, struct txn_id id)
{
    return step->stamp != stamp ? step->stamp < stamp : step->id.process < id.process;
}

static void note_wait(struct participant *participant, struct job *job, uint64_t hash)
{
    struct operation operation;
    struct slice key = slice_from("");
    for (struct wire wire = wire_of(job->step.body);
         !job->has_waited && operation_next(&wire, &operation);) {
        if (operation.kind == OPERATION_KEY &&
            keyspace_hash(&participant->shard->keyspace, operation.text) == hash) {
            key = operation.text;
            break;
        }
    }
    if (!job->has_waited) {
        txn_stats_note_wait(participant->stats, key);
    }
    job->has_waited = true;
}

/* Whether older ones wait for these keys.  Of those that it holds they have wounded it already. */
static bool must_yield(struct participant *participant, const struct job *job, uint64_t *out_hash)
{
    if (queue_goes_first(participant->dispatch, job->replica, job->step.stamp, &job->wanted) &&
        !MUTANT(MUT_QUEUE_STARVES)) {
        return true;
    }
    const struct list *jobs = &participant->jobs_of[job->partition];
    for (struct list *at = jobs->next; at != jobs; at = at->next) {
        const struct job *other = OWNER_OF(at, struct job, in_partition);
        if (other->step.kind == STEP_LOCK && !other->is_begun && !other->is_cancelled &&
            is_older(&other->step, job->step.stamp, job->step.id) &&
            hash_sets_meet(&other->wanted, &job->wanted, out_hash)) {
            return true;
        }
    }
    return false;
}

/* Wounds the younger ones that are in the way.  True: others are left. */
static bool is_held_by_others(struct participant *participant, const struct job *job,
                              uint64_t *out_hash)
{
    struct list *locks = locks_of(participant->shard, job->partition);
    bool is_held = false;
    uint64_t hash = 0;
    for (struct list *at = locks->next, *next = NULL; at != locks; at = next) {
        struct holder *holder = holder_at(at);
        next = at->next;
        if (txn_id_equal(holder->id, job->step.id) ||
            !hash_sets_meet(&holder->lock.keys, &job->wanted, &hash)) {
            continue;
        }
        if (holder->state == HOLDER_ACTIVE && is_older(&job->step, holder->stamp, holder->id) &&
            !MUTANT(MUT_NO_WOUND)) {
            participant->stats->wounds++;
            holder_free(participant, holder);
        } else {
            is_held = true;
            *out_hash = hash;
        }
    }
    struct prepared record;
    struct wire records = prepared_all(participant->shard->keyspace.partitions[job->partition]);
    while (!is_held && prepared_next(&records, &record)) {
        struct hash_set keys = hash_set_of(&record);
        is_held = hash_sets_meet(&keys, &job->wanted, out_hash);
    }
    return is_held || records.has_failed;
}

/* ── the steps ───────────────────────────────────────────────────────────────────────────────── */

enum job_outcome lock_begin(struct participant *participant, struct job *job)
{
    struct shard *shard = participant->shard;
    const struct step *step = &job->step;
    struct holder *holder = holder_of(participant, job);
    if (step->grant != 0 ? holder == NULL || holder->state != HOLDER_ACTIVE
                         : holder_find(participant, job->partition, step->id) != NULL) {
        return job_say(participant, job, STEP_LOST);
    }
    if (job->wanted.hashes.size == 0 && (holder == NULL || !holder->lock.keys.is_whole)) {
        operations_keys(&shard->keyspace, step->body, &job->wanted);
    }
    if (holder == NULL && job->wanted.hashes.size == 0 && !job->wanted.is_whole &&
        !MUTANT(MUT_KEYLESS_UNLOCKED)) {
        /* A key that is nobody's: a flush has to wait for what this one may prepare. */
        hash_set_add(&job->wanted, step->id.process ^ step->id.number);
    }
    bool is_more = holder == NULL || job->wanted.is_whole || job->wanted.hashes.size > 0;
    uint64_t hash = 0;
    if (is_more &&
        (is_held_by_others(participant, job, &hash) || must_yield(participant, job, &hash) ||
         shard->groups[job->partition].staged != NULL)) {
        note_wait(participant, job, hash);
        return JOB_WAITS;
    }
    if (holder == NULL) {
        holder = holder_new(participant, job->partition, step->id);
        holder->logged_before = job->replica->window_last;
        holder->stamp = step->stamp;
        holder->grant = job->step.grant = ++participant->grants;
        holder->count = step->count;
    }
    holder_hear(participant, holder, step);
    job->index = holder->logged_before;
    if (is_more) { /* what was logged before may change the keys */
        holder->lock.keys.is_whole |= job->wanted.is_whole;
        buffer_append_slice(&holder->lock.keys.hashes, buffer_slice(&job->wanted.hashes));
        hash_set_sort(&holder->lock.keys);
        job->index = MUTANT(MUT_LOCK_UNDRAINED) ? 0 : job->replica->window_last;
    }
    return JOB_BEGUN;
}

/* Of what is left of a long reply. */
static enum job_outcome reply_next(struct participant *participant, const struct job *job,
                                   struct holder *holder)
{
    size_t left = holder->body.size - holder->done;
    struct slice part =
        slice_make(holder->body.data + holder->done,
                   left < thresholds.txn_step_bytes ? left : thresholds.txn_step_bytes);
    (void)job_reply(participant, job, holder, part.size < left ? STEP_GO_ON : STEP_DONE, part);
    holder->done += part.size;
    if (part.size == left) {
        buffer_free(&holder->body);
        holder->done = 0;
    }
    return JOB_ANSWERED;
}

void lock_end(struct participant *participant, struct job *job)
{
    struct holder *holder = holder_of(participant, job);
    if (holder == NULL || holder->state != HOLDER_ACTIVE) {
        (void)job_say(participant, job, STEP_LOST);
        return;
    }
    /* The keys are read only after the writes that were logged before their locks. */
    ASSERT(job->replica->applied >= holder->logged_before);
    const char *error = operations_run(participant, job->partition, &job->step, holder);
    holder->count++;
    TXN_NOTE(participant->shard, "txn_locked", job->partition);
    if (error != NULL) {
        holder_free(participant, holder);
        (void)job_fail(participant, job, error);
    } else if (participant->results.size <= thresholds.txn_step_bytes) {
        (void)job_reply(participant, job, holder, STEP_DONE, buffer_slice(&participant->results));
    } else {
        buffer_free(&holder->body);
        holder->body = participant->results;
        holder->done = 0;
        participant->results = (struct buffer){ 0 };
        (void)reply_next(participant, job, holder);
    }
}

enum job_outcome more_begin(struct participant *participant, struct job *job)
{
    struct holder *holder = holder_of(participant, job);
    if (holder == NULL || holder->state != HOLDER_ACTIVE || holder->body.size == 0) {
        return job_say(participant, job, STEP_LOST);
    }
    holder_hear(participant, holder, &job->step);
    holder->count++;
    return reply_next(participant, job, holder);
}

enum job_outcome touch_begin(struct participant *participant, struct job *job)
{
    struct holder *holder = holder_find(participant, job->partition, job->step.id);
    if (holder != NULL && holder->grant != 0 && holder->state <= HOLDER_PREPARED) {
        holder_hear(participant, holder, &job->step);
    }
    return job_say(participant, job, STEP_DONE);
}
