/*
 * participant.c — see participant.h.  Order: life, sending steps, replies, jobs, the loop.
 */
#include "request/exec/txn/participant.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/mutant.h"
#include "io/io.h"
#include "partition/spoiled.h"
#include "services/standby/standby.h"

enum {
    TICK_MS = 10,
    QUEUED_PATIENCES = 2,
    SCRATCH_KEPT_BYTES = 256 << 10,
    USUAL_OPERATION_BYTES = 32
};

const char step_malformed[] =
    "ERR a node in this transaction runs another version; finish the upgrade";

static const struct {
    enum job_outcome (*begin)(struct participant *participant, struct job *job);
    void (*end)(struct participant *participant, struct job *job);
} halves[STEP_KINDS] = {
    [STEP_READ] = { read_begin, read_end },
    [STEP_LOCK] = { lock_begin, lock_end },
    [STEP_MORE] = { more_begin, NULL },
    [STEP_CHECK] = { check_begin, check_end },
    [STEP_WRITE] = { write_begin, NULL },
    [STEP_PREPARE] = { prepare_begin, prepare_end },
    [STEP_DECIDE] = { decide_begin, decide_end },
    [STEP_COMMIT] = { finish_begin, finish_end },
    [STEP_ABORT] = { finish_begin, finish_end },
    [STEP_TOUCH] = { touch_begin, NULL },
    [STEP_ASK] = { ask_begin, NULL },
    [STEP_BY_KEY] = { check_begin, by_key_end },
};

/* ── life ────────────────────────────────────────────────────────────────────────────────────── */

void participant_init(struct participant *participant, struct dispatch *dispatch,
                      struct shard *shard, struct txn_stats *stats)
{
    *participant = (struct participant){
        .dispatch = dispatch,
        .shard = shard,
        .stats = stats,
        .grants = io_random(shard->io) >> 16, /* not those of an earlier process */
        .jobs_of = mem_alloc(shard->keyspace.count * sizeof(struct list)),
        .scanned = mem_zalloc(shard->keyspace.count * sizeof(uint64_t)),
    };
    list_init(&participant->holders);
    list_init(&participant->jobs);
    list_init(&participant->errands);
    for (uint32_t p = 0; p < shard->keyspace.count; p++) {
        list_init(&participant->jobs_of[p]);
        keyspace_note_prepared(&shard->keyspace, p);
    }
}

static void job_free(struct job *job)
{
    list_remove(&job->in_jobs);
    list_remove(&job->in_group);
    lock_set_free(&job->wanted);
    buffer_free(&job->places);
    mem_free(job);
}

void participant_deinit(struct participant *participant)
{
    while (!list_is_empty(&participant->jobs)) {
        job_free(OWNER_OF(participant->jobs.next, struct job, in_jobs));
    }
    while (!list_is_empty(&participant->holders)) {
        holder_free(participant, OWNER_OF(participant->holders.next, struct holder, in_all));
    }
    while (participant->spare_count > 0) {
        struct effects *effects = participant->spare[--participant->spare_count];
        effects_deinit(effects);
        mem_free(effects);
    }
    resolver_deinit(participant);
    names_expire(participant, UINT64_MAX);
    mem_free(participant->jobs_of);
    mem_free(participant->scanned);
    mem_free(participant->args.argv);
    arena_free(&participant->arena);
    buffer_free(&participant->results);
    buffer_free(&participant->scratch);
}

static void scratch_trim(struct buffer *scratch)
{
    if (UNLIKELY(scratch->capacity > SCRATCH_KEPT_BYTES)) {
        buffer_free(scratch);
    }
}

/* ── sending steps ───────────────────────────────────────────────────────────────────────────── */

void step_send(struct participant *participant, uint32_t partition, const struct step *step,
               const struct asker *asker, const struct request_origin *origin)
{
    participant->scratch.size = 0;
    step_write(&participant->scratch, step);
    struct slice argv[] = { slice_from("exec"), buffer_slice(&participant->scratch) };
    struct request request = {
        .scope = partition,
        .command = command_at(COMMAND_ID_exec),
        .argc = ARRAY_COUNT(argv),
        .argv = argv,
        .is_write = step->kind == STEP_DECIDE, /* so its answer outlives its leader */
        .is_step = true,
        .frees_locks =
            step->kind == STEP_COMMIT || step->kind == STEP_ABORT || step->kind == STEP_ASK,
        .is_pop = step->is_pop,
        .home = partition,
        .origin = origin != NULL ? *origin : (struct request_origin){ 0 },
        .asker = asker != NULL ? *asker : (struct asker){ .kind = ASKER_NOBODY },
    };
    forward_send(participant->dispatch->forward, &request, participant->shard->consensus->now_ms);
    scratch_trim(&participant->scratch);
}

bool step_reply_of(struct slice resp, struct step_reply *out)
{
    const char *end = resp.size > 0 ? memchr(resp.data, '\n', resp.size) : NULL;
    size_t head = end != NULL ? (size_t)(end + 1 - resp.data) : resp.size;
    return resp.size >= head + 2 && resp.data[0] == '$' &&
           step_reply_read(slice_make(resp.data + head, resp.size - head - 2), out);
}

/* ── replies ─────────────────────────────────────────────────────────────────────────────────── */

static struct step_reply reply_of(const struct participant *participant, uint32_t partition,
                                  enum step_status status, struct slice body)
{
    const struct shard *shard = participant->shard;
    const struct kv *kv = shard->keyspace.partitions[partition];
    return (struct step_reply){
        .status = status,
        .flags = (UNLIKELY(kv_is_standby(kv)) && standby_is_torn(kv) ? STEP_IS_TORN : 0) |
                 (kv_import_record(kv).version_offset != 0 ? STEP_HAS_OFFSET : 0),
        .version_offset = kv_import_record(kv).version_offset,
        .stamp = participant->dispatch->lock_clock,
        .now_ms = shard->now_ms,
        .applied = shard_applied(shard, partition),
        .body = body,
    };
}

static enum job_outcome reply_now(struct participant *participant, const struct job *job,
                                  const struct step_reply *reply)
{
    struct answers *answers = &participant->shard->answers;
    participant->scratch.size = 0;
    step_reply_write(&participant->scratch, reply);
    reply_bulk(answer_begin(answers, &job->asker), buffer_slice(&participant->scratch));
    answer_end(answers, &job->asker, NULL);
    scratch_trim(&participant->scratch);
    scratch_trim(&participant->results);
    return JOB_ANSWERED;
}

enum job_outcome job_reply(struct participant *participant, const struct job *job,
                           const struct holder *holder, enum step_status status, struct slice body)
{
    /* A vote to commit is given only once the locks and all effects are committed. */
    ASSERT(job->step.kind != STEP_PREPARE || status != STEP_DONE ||
           (holder != NULL && holder->state == HOLDER_PREPARED &&
            holder->done == holder->body.size && job->replica->applied >= job->index));
    struct step_reply reply = reply_of(participant, job->partition, status, body);
    bool is_full =
        job->step.kind == STEP_LOCK && leader_full_member(participant->dispatch, job->replica) != 0;
    reply.grant = holder != NULL ? holder->grant : 0;
    if (job->awaited != 0 &&
        feature_is_on(participant->shard->keyspace.cluster_version, FEATURE_BUNDLES)) {
        reply.flags |= STEP_HAS_WAITED;
        reply.awaited = job->awaited;
    }
    reply.logged = job->is_begun ? job->index : 0;
    bool is_queued =
        status == STEP_AGAIN && job->is_behind_shared && (job->step.flags & STEP_IS_SHARED) != 0;
    reply.flags |= (is_full ? STEP_IS_FULL : 0) | (is_queued ? STEP_IS_QUEUED : 0);
    reply.flags |= kv_is_standby(participant->shard->keyspace.partitions[job->partition])
                       ? STEP_IS_STANDBY
                       : 0;
    return reply_now(participant, job, &reply);
}

static bool has_lease(const struct participant *participant, struct replica *replica)
{
    struct consensus *consensus = participant->shard->consensus;
    consensus_set_clock(consensus, io_clock_ns(participant->shard->io));
    return replica_may_read(replica, consensus->now_ms) || MUTANT(MUT_STEP_UNCONFIRMED);
}

enum job_outcome job_confirm(struct participant *participant, const struct job *job,
                             enum step_status status, struct slice body)
{
    struct step_reply said = reply_of(participant, job->partition, status, body);
    said.flags |= STEP_IS_CONFIRMED;
    if (has_lease(participant, job->replica)) {
        return reply_now(participant, job, &said);
    }
    struct pending pending = {
        .kind = PENDING_ANSWER,
        .asker = job->asker,
        .command = command_at(COMMAND_ID_exec),
        .answer = mem_zalloc(sizeof(struct buffer)),
    };
    struct reply reply;
    participant->scratch.size = 0;
    step_reply_write(&participant->scratch, &said);
    reply_begin_kept(&reply, pending.answer);
    reply_bulk(&reply, buffer_slice(&participant->scratch));
    reply_end(&reply);
    consensus_confirm(participant->shard->consensus, job->replica, pending);
    scratch_trim(&participant->scratch);
    scratch_trim(&participant->results);
    return JOB_ANSWERED;
}

enum job_outcome job_fail(struct participant *participant, const struct job *job, const char *error)
{
    answer_error(&participant->shard->answers, &job->asker, NULL, error);
    return JOB_ANSWERED;
}

/* ── jobs ────────────────────────────────────────────────────────────────────────────────────── */

static bool reads(enum step_kind kind)
{
    return kind == STEP_READ || kind == STEP_LOCK || kind == STEP_CHECK || kind == STEP_BY_KEY;
}

/* A partition of the range that cannot take such a step; UINT32_MAX: there is none. */
static uint32_t unfit_partition(const struct shard *shard, uint32_t range, enum step_kind kind)
{
    bool is_any = UNLIKELY(shard->damaged_count + shard->disputed_count > 0);
    for (uint32_t p = group_first(range); is_any && group_owns(range, p); p++) {
        const struct group *group = &shard->groups[p];
        if (group_is_damaged(group) || (reads(kind) && group_is_disputed(group))) {
            return p;
        }
    }
    return UINT32_MAX;
}

static bool takes_steps(const struct shard *shard, const struct replica *replica)
{
    return locks_are_known(shard, replica) && replica_is_whole(replica) && !replica->has_transfer;
}

bool partition_is_readable(const struct shard *shard, uint32_t partition)
{
    return takes_steps(shard, consensus_replica(shard->consensus, partition)) &&
           unfit_partition(shard, partition, STEP_READ) == UINT32_MAX;
}

static enum job_outcome job_begin(struct participant *participant, struct job *job)
{
    struct shard *shard = participant->shard;
    /* An earlier sending of a DECIDE may be in the log, which its own partition knows. */
    uint32_t range = job->step.kind == STEP_DECIDE ? job->partition : job->range;
    if (job->is_cancelled || group_width(range) > group_width(job->replica->group)) {
        return job_say(participant, job, STEP_LOST);
    }
    uint32_t unfit = unfit_partition(shard, range, job->step.kind);
    if (UNLIKELY(unfit != UINT32_MAX)) {
        if (job->step.kind == STEP_DECIDE) {
            return job_fail(participant, job, txn_home_damaged);
        }
        leader_reply_unfit(shard, unfit, answer_begin(&shard->answers, &job->asker));
        answer_end(&shard->answers, &job->asker, NULL);
        return JOB_ANSWERED;
    }
    enum job_outcome outcome = takes_steps(shard, job->replica)
                                   ? halves[job->step.kind].begin(participant, job)
                                   : JOB_WAITS;
    /* A LOCK that is sent again has lost its place, and would wound those that have taken it. */
    uint64_t patience_ms =
        lock_patience_ms(shard) * (uint64_t)(job->is_behind_shared ? QUEUED_PATIENCES : 1);
    if (outcome == JOB_WAITS && job->step.kind != STEP_DECIDE &&
        shard->timer_ms - job->since_ms >= patience_ms) {
        return job_say(participant, job, STEP_AGAIN);
    }
    return outcome;
}

/* False: it is over. */
static bool job_advance(struct participant *participant, struct job *job)
{
    struct current_request *current = &participant->shard->current;
    if (!job->is_begun) {
        current_begin(current, &job->asker, /* origin= */ NULL, /* argc= */ 0, NULL);
        enum job_outcome outcome = job_begin(participant, job);
        current_end(current);
        if (outcome != JOB_BEGUN) {
            return outcome == JOB_WAITS;
        }
        ASSERT(halves[job->step.kind].end != NULL);
        job->is_begun = true;
        list_remove(&job->in_group);
    }
    if (job->replica->applied < job->index) {
        return true;
    }
    if (reads(job->step.kind) &&
        UNLIKELY(unfit_partition(participant->shard, job->range, STEP_WRITE) != UINT32_MAX)) {
        (void)job_fail(participant, job, spoiled_try_again);
        return false;
    }
    current_begin(current, &job->asker, /* origin= */ NULL, /* argc= */ 0, NULL);
    halves[job->step.kind].end(participant, job);
    current_end(current);
    return false;
}

static void job_keep(struct participant *participant, struct job *job)
{
    struct list *behind = &participant->jobs;
    while (behind->previous != &participant->jobs &&
           OWNER_OF(behind->previous, struct job, in_jobs)->step.stamp > job->step.stamp) {
        behind = behind->previous;
    }
    list_push(behind, &job->in_jobs);
    if (!job->is_begun) {
        list_push(&participant->jobs_of[job->replica->first], &job->in_group);
    }
}

/* A step of a large batch is going to look at the locks of most partitions in its range. */
static void job_prefetch(struct participant *participant, const struct job *job)
{
    struct shard *shard = participant->shard;
    const struct holder *holder = holder_find(participant, job->partition, job->step.id);
    uint32_t width = group_width(job->range);
    bool is_first = holder == NULL && job->step.kind == STEP_LOCK;
    size_t shares = is_first         ? job->step.body.size / USUAL_OPERATION_BYTES
                    : holder != NULL ? holder->shares
                                     : 0;
    bool commits = job->step.kind == STEP_COMMIT; /* it looks at all, however small it is */
    if ((shares <= width / 4 && !commits) || width > group_width(job->replica->group)) {
        return;
    }
    uint32_t count = width < KV_PREFETCH_MAX ? width : KV_PREFETCH_MAX;
    for (uint32_t p = group_first(job->range); group_owns(job->range, p); p += count) {
        locks_prefetch(shard, p, count);
        if (is_first || (commits && shares <= width / 2)) {
            prepared_prefetch((const struct kv *const *)&shard->keyspace.partitions[p], count);
        }
    }
}

void participant_take(struct participant *participant, uint32_t partition, struct slice step,
                      const struct asker *asker, const struct request_origin *origin)
{
    struct shard *shard = participant->shard;
    struct job *job = mem_alloc(sizeof(*job) + step.size);
    *job = (struct job){
        .asker = *asker,
        .origin = *origin,
        .replica = consensus_replica(shard->consensus, partition),
        .partition = partition,
        .since_ms = shard->timer_ms,
    };
    ASSERT(job->replica != NULL);
    job->term = job->replica->term;
    list_init(&job->in_jobs);
    list_init(&job->in_group);
    memcpy(job->bytes, step.data, step.size);
    participant_follow(participant, /* is_leaving= */ false);
    if (!step_read(slice_make(job->bytes, step.size), &job->step)) {
        (void)job_fail(participant, job, step_malformed);
        job_free(job);
        return;
    }
    job->range = step_range(partition, job->step.shift);
    participant->dispatch->lock_clock = job->step.stamp > participant->dispatch->lock_clock
                                            ? job->step.stamp
                                            : participant->dispatch->lock_clock;
    if (job->step.shift > 0) {
        job_prefetch(participant, job);
    }
    if (job_advance(participant, job)) {
        job_keep(participant, job);
    } else {
        job_free(job);
    }
}

bool participant_read(struct participant *participant, uint32_t partition, const struct step *step,
                      struct step_reply *out)
{
    const struct shard *shard = participant->shard;
    struct replica *replica = consensus_replica(shard->consensus, partition);
    bool confirms = (step->flags & STEP_CONFIRMS) != 0;
    if (!replica_is_leader(replica) || step->shift > shard->consensus->shift ||
        !takes_steps(shard, replica) ||
        unfit_partition(shard, step_range(partition, step->shift), STEP_READ) != UINT32_MAX ||
        (confirms && !has_lease(participant, replica)) ||
        operations_are_hidden(participant, partition, step) ||
        operations_run(participant, partition, step, NULL) != NULL) {
        return false;
    }
    *out = reply_of(participant, partition, STEP_DONE, buffer_slice(&participant->results));
    out->flags |= confirms && !participant->are_results_newer ? STEP_IS_CONFIRMED : 0;
    return true;
}

/* ── the loop ────────────────────────────────────────────────────────────────────────────────── */

static bool leads(const struct shard *shard, uint32_t partition, uint64_t term)
{
    const struct replica *replica = consensus_replica(shard->consensus, partition);
    return replica_is_leader(replica) && replica->term == term;
}

void participant_follow(struct participant *participant, bool is_leaving)
{
    struct shard *shard = participant->shard;
    bool is_replaced = participant->replacements != shard->keyspace.replacements;
    if (LIKELY(participant->leadership_changes == shard->consensus->leadership_changes &&
               !is_leaving && !is_replaced)) {
        return;
    }
    participant->leadership_changes = shard->consensus->leadership_changes;
    participant->replacements = shard->keyspace.replacements;
    participant->has_news = true;
    for (struct list *at = participant->jobs.next, *next = NULL; at != &participant->jobs;
         at = next) {
        struct job *job = OWNER_OF(at, struct job, in_jobs);
        next = at->next;
        if (!is_leaving && leads(shard, job->partition, job->term)) {
            continue;
        }
        /* A decision may be in the log: its node sends it again when it hears of the next
         * leader. */
        if (job->asker.kind == ASKER_REMOTE && !(job->step.kind == STEP_DECIDE && job->is_begun)) {
            forward_refuse(participant->dispatch->forward, job->asker.remote.link,
                           job->asker.remote.request);
        }
        job_free(job);
    }
    for (struct list *at = participant->holders.next, *next = NULL; at != &participant->holders;
         at = next) {
        struct holder *holder = OWNER_OF(at, struct holder, in_all);
        next = at->next;
        if (is_leaving ||
            !(leads(shard, holder->own.partition, holder->term) ||
              MUTANT(MUT_LOCK_OUTLIVES_TERM)) ||
            (is_replaced && holder->state == HOLDER_ACTIVE)) {
            holder_free(participant, holder);
        }
    }
}

static bool has_work(const struct participant *participant)
{
    return !list_is_empty(&participant->jobs) &&
           (participant->has_news || participant->dispatch->queues.has_moved ||
            participant->entries_applied != participant->shard->entries_applied);
}

static bool needs_ticks(const struct participant *participant)
{
    return locks_may_be(participant->shard) || !list_is_empty(&participant->jobs);
}

void participant_step(struct participant *participant)
{
    struct shard *shard = participant->shard;
    participant_follow(participant, /* is_leaving= */ false);
    resolver_take_errands(participant);
    names_expire(participant, shard->timer_ms);
    if (needs_ticks(participant) && shard->timer_ms >= participant->tick_ms) {
        participant->tick_ms = shard->timer_ms + TICK_MS;
        participant->has_news = true;
        resolver_tick(participant);
    }
    if (LIKELY(!has_work(participant))) {
        return;
    }
    participant->entries_applied = shard->entries_applied;
    participant->dispatch->queues.has_moved = false;
    /* First those that release locks: the oldest of the others is to get them. */
    for (int pass = 0; pass < 2; pass++) {
        participant->has_news = false;
        for (struct list *at = participant->jobs.next, *next = NULL; at != &participant->jobs;
             at = next) {
            struct job *job = OWNER_OF(at, struct job, in_jobs);
            next = at->next;
            if (job->is_begun == (pass == 0) && !job_advance(participant, job)) {
                job_free(job);
            }
        }
    }
}

uint64_t participant_deadline_ms(const struct participant *participant)
{
    if (has_work(participant) || !list_is_empty(&participant->errands)) {
        return 0;
    }
    return needs_ticks(participant) ? participant->tick_ms : UINT64_MAX;
}
