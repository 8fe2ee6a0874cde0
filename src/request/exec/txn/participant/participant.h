/*
 * participant.h — a group's side of two-phase commit.  Its leader is the participant.
 *
 * The coordinator sends *steps* (wire/step.h).  What one transaction has here is a *holder*:
 *
 *           LOCK          PREPARE               COMMIT, ABORT
 *   (none) ------> ACTIVE -------> PREPARED ------------------> FINISHING
 *                    ^                ^
 *                    +---- DECIDE ----+---> DECIDING            DECIDED --> TOLD
 *
 *   ACTIVE      It has locks, in this leader's memory only.  It may lose them at any time: to an
 *               older transaction, by its coordinator's silence, or with the leader's term.
 *   PREPARED    Its locks are in the log, and some or all of its effects; large ones take several
 *               entries.  The vote to commit is given when all are committed.  Only the decision
 *               ends it.  If the coordinator is silent, the home is asked (resolver.c).
 *   FINISHING   Its COMMIT or ABORT is in the log.
 *
 * One participant, the *home*, does not vote.  It logs the decision, with its effects unless those
 * are so large that it has prepared them, and so stands in for the coordinator's log:
 *
 *   DECIDING    That entry is in the log.  The home writes it only while it has the locks that it
 *               gave, so once it has let go of them, "not decided" means "aborted".  If apply finds
 *               that the client's number was used before, the holder goes back.
 *   DECIDED     A new holder, for the record that the entry leaves.  The keys are free, and the
 *               home sends COMMIT to the others until all have answered.
 *   TOLD        They have, so nobody is going to ask.  The record is forgotten with a later entry.
 *
 * Each step becomes a *job*, which has two halves: `begin` acts, or says that it has to wait, and
 * `end` replies once the log is applied up to the job's index.  Jobs and holders end with their
 * term.  The next leader makes a PREPARED or DECIDED holder for each record that it finds.
 *
 * Each file calls only later ones: participant.c, by_key.c, locking.c, operations.c, expired.c,
 * two_phase.c, resolver.c, records.c, names.c, holders.c, messages.c.
 */
#pragma once

#include "io/log.h"
#include "partition/locks.h"
#include "request/exec/forward/forward.h"
#include "request/exec/leader/leader.h"
#include "request/exec/leader/lock_wait.h"
#include "services/meter/txn_stats.h"
#include "wire/step.h"

enum holder_state {
    HOLDER_ACTIVE,
    HOLDER_PREPARED,
    HOLDER_FINISHING,
    HOLDER_DECIDING,
    HOLDER_DECIDED,
    HOLDER_TOLD,
};

/* What a holder has in one partition. */
struct share {
    struct lock lock;
    struct holder *holder;
    struct share *next; /* owned */
    uint32_t partition;
    struct buffer effects; /* those of holder->own are its `body` */
};

/* Answers for a partition's sessions, each under the origin of its request (delegate.c). */
struct answer_records {
    struct buffer origins; /* struct request_origin */
    struct buffer bodies;  /* sized */
};

static inline void answer_records_free(struct answer_records *answers)
{
    buffer_free(&answers->origins);
    buffer_free(&answers->bodies);
}

/* A transaction in one group.  Each partition keeps a prepared record of its own, so groups can
 * split at any time; a new leader makes a holder for each record. */
struct holder {
    struct share own; /* of the partition that its steps are sent to; the others follow it */
    struct list in_all;
    struct txn_id id;
    enum holder_state state;
    uint32_t home;
    uint32_t shares; /* beside its own */
    uint64_t term;
    uint64_t logged_before; /* the end of the log when it took its first locks */
    uint64_t finished_at;   /* the index of its COMMIT or ABORT */
    uint64_t stamp;
    uint64_t grant;     /* 0: its coordinator cannot go on with it */
    uint64_t count;     /* of steps */
    uint64_t taken;     /* of those whose effects are in `body` */
    uint64_t due_ms;    /* then it is dropped, or asked about, or told again */
    uint64_t since_ms;  /* when it was made, or prepared */
    uint64_t expiry_ms; /* the first of a key under a read lock; UINT64_MAX: none */
    bool is_shared;     /* STEP_IS_SHARED */
    uint32_t patience_ms;
    uint32_t errands; /* under way for it */
    bool has_errand_failed;
    struct answer_records answers; /* that are logged with its decision */
    struct effects *effects;       /* owned; NULL: no call has written */
    struct buffer body;            /* its effects; a long reply; the ranges to be told */
    size_t done;                   /* of those bytes: logged, or sent */
    uint8_t cluster_version; /* when it was made: its effects are staged in one way throughout */
    /* So many bytes of cold values were read for it while it had all keys locked (cold.c). */
    uint64_t loaded_bytes;
};

struct job {
    struct list in_jobs, in_group;
    struct step step; /* borrows from `bytes` */
    struct asker asker;
    struct request_origin origin;
    struct replica *replica;
    uint32_t partition, range;
    uint64_t term, since_ms;
    uint64_t had_disk_ms; /* when it was last found not to wait for the disk */
    uint64_t index;
    bool is_begun;
    bool is_cancelled;   /* its transaction was aborted */
    uint32_t held_at;    /* the partition in which it has last found a key locked */
    uint64_t stuck_hash; /* see STEP_STUCK */
    uint64_t awaited;    /* see step_reply; 0: none */
    uint32_t cold_ticket;
    bool has_asked_disk; /* for its cold values (cold.c) */
    /* Those values would not fit into memory, so the LOCK fails. */
    bool lacks_room;
    bool has_waited;
    bool is_behind_shared;  /* when it last had to wait */
    bool meets_stuck;       /* a holder in its way has been there for long */
    struct lock_set wanted; /* of a LOCK: the keys of all partitions together */
    struct buffer places;   /* the same, each with its partition (locking.c) */
    uint64_t partitions;    /* of the range, that have some of them: partition_bit */
    char bytes[];
};

static inline bool job_gives_way(const struct job *job)
{
    return (job->step.flags & STEP_GIVES_WAY) != 0;
}

enum job_outcome { JOB_WAITS, JOB_BEGUN, JOB_ANSWERED };

enum { EFFECTS_SPARE = 16 };

struct participant {
    struct dispatch *dispatch;
    struct shard *shard;
    struct txn_stats *stats;
    uint64_t grants;
    struct list holders;
    struct list jobs;     /* the oldest transaction's first */
    struct list *jobs_of; /* owned: those that have not begun, by replica->first */
    struct list errands;  /* that have come back (resolver.c) */
    uint64_t *scanned;    /* owned, by partition: the term in which its records were looked at */
    uint64_t tick_ms, ticks;
    bool has_news;                                              /* for the jobs that wait */
    uint64_t entries_applied, leadership_changes, replacements; /* as last seen */
    struct effects *spare[EFFECTS_SPARE];                       /* owned */
    uint32_t spare_count;
    struct journal *journal; /* owned, or NULL (names.c) */
    struct buffer results, scratch;
    bool are_results_newer; /* than the index of their step, or may be */
    bool has_run_requests;  /* that step had a RUN, so no further call follows */
    struct command_args args;
    struct arena arena;
};

/* ── participant.c ───────────────────────────────────────────────────────────────────────────── */

void participant_init(struct participant *participant, struct dispatch *dispatch,
                      struct shard *shard, struct txn_stats *stats);
void participant_deinit(struct participant *participant);
void participant_take(struct participant *participant, uint32_t partition, struct slice step,
                      const struct asker *asker, const struct request_origin *origin);
/* is_leaving: of all groups. */
void participant_follow(struct participant *participant, bool is_leaving);
void participant_step(struct participant *participant);
uint64_t participant_deadline_ms(const struct participant *participant);
/* A READ that need not wait, of a partition that this node leads.  False: it has to be sent. */
bool participant_read(struct participant *participant, uint32_t partition, const struct step *step,
                      struct step_reply *out);

/* ── by_key.c ────────────────────────────────────────────────────────────────────────────────── */

bool command_goes_by_key(const struct command *command); /* NULL is allowed */
void by_key_end(struct participant *participant, struct job *job);

/* ── locking.c ───────────────────────────────────────────────────────────────────────────────── */

enum job_outcome lock_begin(struct participant *participant, struct job *job);
void lock_end(struct participant *participant, struct job *job);
enum job_outcome more_begin(struct participant *participant, struct job *job);
enum job_outcome touch_begin(struct participant *participant, struct job *job);

/* ── operations.c ────────────────────────────────────────────────────────────────────────────── */

/* The next one that locks or reads a key.  One that asks again counts only if `repeats`. */
bool operations_next_use(struct wire *operations, bool repeats, struct operation *out);
/* Into participant->results; holder NULL: without locks.  Returns the error, or NULL. */
const char *operations_run(struct participant *participant, uint32_t partition,
                           const struct step *step, struct holder *holder);
/* A prepared write stands in the way of reading them. */
bool operations_are_hidden(struct participant *participant, uint32_t partition,
                           const struct step *step);

/* cold.c; all need shard->tier.  Asks for the step's cold values, and returns the ticket. */
uint32_t step_read_cold(struct participant *participant, const struct step *step);
/* For those, or for snapshots that are behind. */
bool job_awaits_disk(struct participant *participant, struct job *job);
/* Whether it has waited long enough, and may give way. */
bool job_should_leave_disk(const struct participant *participant, const struct job *job);
/* Instead of waiting on: answers STEP_STUCK. */
enum job_outcome job_leave_disk(struct participant *participant, const struct job *job);

/* It may have been written or removed behind the index.  entry NULL: it is not there. */
bool key_is_newer(struct shard *shard, uint32_t partition, const struct kv_entry *entry,
                  uint64_t index);

enum job_outcome read_begin(struct participant *participant, struct job *job);
void read_end(struct participant *participant, struct job *job);
enum job_outcome check_begin(struct participant *participant, struct job *job);
void check_end(struct participant *participant, struct job *job);

/* ── two_phase.c ─────────────────────────────────────────────────────────────────────────────── */

/* Turns the holder's overlay into effects.  False: the job is refused, and the holder is gone. */
bool holder_end_calls(struct participant *participant, struct job *job, struct holder *holder);
enum job_outcome write_begin(struct participant *participant, struct job *job);
enum job_outcome prepare_begin(struct participant *participant, struct job *job);
void prepare_end(struct participant *participant, struct job *job);
/* False: the job's origin is new.  holder may be NULL, and may be freed. */
bool job_answer_again(struct participant *participant, struct job *job, struct holder *holder);
enum job_outcome decide_begin(struct participant *participant, struct job *job);
void decide_end(struct participant *participant, struct job *job);
enum job_outcome finish_begin(struct participant *participant, struct job *job);
void finish_end(struct participant *participant, struct job *job);
enum job_outcome ask_begin(struct participant *participant, struct job *job);

/* ── resolver.c ──────────────────────────────────────────────────────────────────────────────── */

/* For a record that an earlier leader has logged. */
struct holder *resolver_adopt(struct participant *participant, uint32_t partition,
                              const struct prepared *record);
/* Sends COMMIT to the ranges of a HOLDER_DECIDED. */
void resolver_tell(struct participant *participant, struct holder *holder);
void resolver_take_errands(struct participant *participant);
void resolver_tick(struct participant *participant);
void resolver_deinit(struct participant *participant);

/* ── records.c ───────────────────────────────────────────────────────────────────────────────── */

/* One entry of the group's log: a record for each of some partitions of one range. */
struct records {
    struct effect_record list[(1 << STEP_SHIFT_MAX) + 1];
    uint32_t count;
    struct buffer bodies;                 /* one after the other */
    size_t ended;                         /* of those bytes: they belong to `list` */
    const struct answer_records *answers; /* for the partition of the last one; may be NULL */
};

void records_begin(struct records *records);
/* Makes a record of what was appended to the bodies since the last one.  origin may be NULL. */
void records_add(struct participant *participant, struct records *records, uint32_t partition,
                 const struct request_origin *origin);
/* As the job's entry.  Frees their bodies. */
enum job_outcome records_log_job(struct participant *participant, struct job *job,
                                 struct records *records);
/* Logs that the partition's HOLDER_TOLD are over, if it can. */
void forget_told(struct participant *participant, uint32_t partition);

void answer_records_add(const struct shard *shard, struct answer_records *answers,
                        const struct request_origin *origin, struct slice answer);
/* In a partition that this node leads.  False: the log takes nothing now. */
bool answer_records_log(struct participant *participant, uint32_t partition,
                        const struct answer_records *answers);

/* ── names.c ─────────────────────────────────────────────────────────────────────────────────── */

/* Those of a survey's step (patterns.h); of any other step none. */
struct slice names_patterns(const struct step *step);
/* The journal takes the partition's names from now on, until it expires. */
void names_watch(struct participant *participant, uint32_t partition);
void names_expire(struct participant *participant, uint64_t timer_ms);
/* True: no key that matches has come or gone behind the index. */
bool names_are_same(const struct participant *participant, uint32_t partition,
                    struct slice patterns, uint64_t index);
/* It is a survey's step, and a prepared write of a key that may match stands in its way. */
bool names_are_hidden(struct participant *participant, uint32_t partition, const struct step *step);

/* ── holders.c ───────────────────────────────────────────────────────────────────────────────── */

static inline struct share *share_at(struct list *in_partition)
{
    return OWNER_OF(in_partition, struct share, lock.in_partition);
}

static inline struct buffer *share_effects(struct share *share)
{
    return share == &share->holder->own ? &share->holder->body : &share->effects;
}

/* NULL: the transaction holds nothing in the partition. */
struct share *share_find(struct participant *participant, uint32_t partition, struct txn_id id);
struct share *share_add(struct participant *participant, struct holder *holder, uint32_t partition);
struct holder *holder_new(struct participant *participant, uint32_t partition, struct txn_id id);
void holder_free(struct participant *participant, struct holder *holder);
struct holder *holder_find(struct participant *participant, uint32_t partition, struct txn_id id);
/* The one whose next step this is; NULL: there is none. */
struct holder *holder_of(struct participant *participant, const struct job *job);
/* Asserts that its table of transitions allows it. */
void holder_move(struct holder *holder, enum holder_state state);
/* Expiry changes a key, so those who share it might disagree about it.  True: it may have seen
 * a key expired that it has only a read lock for, and must not succeed. */
bool holder_has_read_expired(const struct participant *participant, const struct holder *holder,
                             const struct step *step);
void holder_hear(struct participant *participant, struct holder *holder, const struct step *step);
struct effects *holder_effects(struct participant *participant, struct holder *holder);
void holder_drop_effects(struct participant *participant, struct holder *holder);

/* ── messages.c ──────────────────────────────────────────────────────────────────────────────── */

extern const char step_malformed[], txn_too_large[], txn_home_damaged[];

static inline bool step_reads(enum step_kind kind)
{
    return kind == STEP_READ || kind == STEP_LOCK || kind == STEP_CHECK || kind == STEP_BY_KEY;
}
/* A partition of the range that cannot take such a step; UINT32_MAX: there is none. */
uint32_t range_unfit_partition(const struct shard *shard, uint32_t range, enum step_kind kind);
bool replica_takes_steps(const struct shard *shard, const struct replica *replica);
bool participant_has_lease(const struct participant *participant, struct replica *replica);
struct step_reply step_reply_begin(const struct participant *participant, uint32_t partition,
                                   enum step_status status, struct slice body);
/* Of one that this node leads: nothing about it as a whole keeps a step from reading. */
bool partition_is_readable(const struct shard *shard, uint32_t partition);

/* Any step that this node sends; a DECIDE may have an origin. */
void step_send(struct participant *participant, uint32_t partition, const struct step *step,
               const struct asker *asker, const struct request_origin *origin);
/* False: it is an error, or nothing. */
bool step_reply_of(struct slice resp, struct step_reply *out);

/* A step of the protocol, for the log at level debug: the simulator crashes nodes there. */
#define TXN_NOTE(shard, event, partition)                                                          \
    log_event((shard)->consensus->log, LOG_DEBUG, event, LOG_U64("partition", partition))

/* These return JOB_ANSWERED.  holder may be NULL. */
enum job_outcome job_reply(struct participant *participant, const struct job *job,
                           const struct holder *holder, enum step_status status, struct slice body);
/* The reply waits until it is sure that this node still leads. */
enum job_outcome job_confirm(struct participant *participant, const struct job *job,
                             enum step_status status, struct slice body);
enum job_outcome job_fail(struct participant *participant, const struct job *job,
                          const char *error);

static inline enum job_outcome job_say(struct participant *participant, const struct job *job,
                                       enum step_status status)
{
    return job_reply(participant, job, NULL, status, slice_from(""));
}

static inline enum job_outcome job_say_stuck(struct participant *participant, const struct job *job,
                                             uint64_t hash)
{
    char body[sizeof(hash)];
    store_u64(body, hash);
    return job_reply(participant, job, NULL, STEP_STUCK, slice_make(body, sizeof(body)));
}
