/*
 * coordinator.h — the client's node's side of transactions across groups.  Internal to txn/.
 *
 * A *batch* is one transaction: requests that run one after the other and commit together.  Each of
 * its attempts has an id of its own, and a *workspace* with what it knows of keys and partitions.
 */
#pragma once

#include "base/prefetch.h"
#include "db/overlay/remote.h"
#include "request/exec/txn/participant.h"

struct batch;
struct delegated;
struct plain_call;
struct runner;

/* Where a key of a request was asked for (by_key.c). */
struct key_asked {
    struct part *part;
    uint32_t partition;
};

/* Requests of the last two look at partitions as a whole, and run one batch at a time. */
enum lane_kind { LANE_KEYS, LANE_WIDE, LANE_SURVEYS, LANE_KINDS };

struct txn_request {
    struct list in_list;                 /* of those that wait, or of its batch */
    struct request *record;              /* owned */
    struct txn_request *previous, *next; /* of its connection, while they are not answered */
    struct batch *batch;
    uint64_t arrived_ns;
    uint64_t stranded_ms;        /* since when it is, in this attempt; 0: it is not */
    uint64_t stalled_ms;         /* for how long it was in earlier ones */
    bool spans, keeps_order;     /* enum txn_flag */
    bool is_first;               /* of its batch: it needs the versions that keys have in the log */
    bool answers_versions;       /* perhaps, of keys that it writes: it is alone */
    bool promotes;               /* a standby, or changes the import record: it is alone */
    bool is_alone;               /* in its batch */
    bool is_plain;               /* its leader can run it as it is (plain.c) */
    bool is_apart;               /* its batch is not open to other connections */
    bool has_waited;             /* elsewhere, and brings its deadline along */
    bool stays_here;             /* its bundle has come back */
    bool is_delegated;           /* it is another node's bundle ... */
    struct delegated *delegated; /* ... which must not be carried out once this is NULL */
    uint32_t batch_max;          /* requests, since a larger batch has failed; 0: no such bound */
    enum lane_kind lane;         /* a script may turn out to be wide */
    bool awaits_answers;         /* of its connection */
    bool awaits_room;            /* among the batches that run */
    bool takes_all_room;  /* a script that has turned out to use more partitions than it names */
    bool has_failed;      /* it is stopped, and `answer` is an error of the transaction */
    bool is_stopped;      /* `answer` stands whatever the keys hold, and it does not run again */
    bool is_divided;      /* a batch that it has shared has failed */
    bool reads_catalog;   /* the code that is attached to it may be outdated */
    bool is_stranded;     /* for lanes_split: it needs a partition that cannot be reached */
    bool is_skipped;      /* skipping.c: in this round ... */
    uint8_t skips;        /* ... and how often for a key of its own */
    uint32_t stranded_at; /* such a partition plus one, if it has found it by running; or 0 */
    struct buffer found;  /* sized keys that an earlier attempt has found too late (clock.c) */
    struct buffer answer; /* RESP3 */
    struct command_stats_delta delta;
    uint64_t seed, calls_told;
    uint32_t late_runs;       /* that have seen what came after their time (clock.c) */
    uint32_t previews;        /* runs before its turn (runs.c) */
    struct key_asked *places; /* in the workspace's arena: by argument */
    struct plain_call *calls; /* plain.c: the first of its own */
    uint32_t list;            /* listing.c: which of each part's lists has its names */
    uint32_t groups;          /* that it has used */
};

static inline struct txn_request *request_at(struct list *in_list)
{
    return OWNER_OF(in_list, struct txn_request, in_list);
}

/* For a walk over many requests, which have left the processor's cache while they waited. */
static inline void requests_prefetch(const struct list *requests, const struct txn_request *at)
{
    if (at->in_list.next != requests) {
        const struct txn_request *next = request_at(at->in_list.next);
        prefetch(next->in_list.next, sizeof(*next));
        prefetch(next->record, sizeof(*next->record) + CACHE_LINE_BYTES);
    }
}

/* In a batch behind another request of its connection.  request may be NULL. */
static inline bool request_may_follow(const struct txn_request *request)
{
    return request != NULL && !request->is_alone && !request->is_first;
}

/* A key of the workspace. */
struct copy {
    struct slice key; /* in the arena */
    uint64_t hash;
    struct part *part;
    enum { COPY_WANTED, COPY_HERE, COPY_THERE } state;
    bool was_there;    /* in its partition, when it was read */
    bool is_asked_for; /* whole, in this round */
    bool only_reads;   /* it has a read lock */
    bool is_of_script, is_written_by_script;
    uint32_t here_from;         /* calls before this one went to where it lay */
    struct txn_request *finder; /* whose run has asked for it; NULL: it was declared */
    uint64_t due_ms;            /* when it or one of its fields expires, as it was read; 0: never */
    uint64_t changed_after_ms;  /* it was changed after this time of a run; 0: that is not so */
    uint64_t cost;              /* of fetching it whole */
    uint64_t rent;              /* what the calls on it have cost so far */
};

/* A call that was sent to where its keys lie. */
struct shipment {
    struct slice call, reply, messages; /* in the arena; reply.size 0: it is under way */
    bool is_deferred; /* its script has gone on as if it had succeeded, and it has not come back */
};

/* What the workspace has of one group; of one partition, if its shift is 0. */
struct part {
    struct answer_taker taker;
    struct list in_replied;
    struct batch *batch;
    uint32_t partition;    /* that its steps are sent to: the first that was asked for */
    uint32_t shift;        /* of the smallest range that holds all that were */
    uint64_t grant, count; /* step.h */
    uint64_t read_index;   /* the lowest of its replies; before them, one known as committed */
    uint64_t applied;      /* at its last one */
    /* That its keys have got.  Until that is known the lowest that it can be, which lies between
     * their earlier and their later ones all the same. */
    uint64_t version;
    uint64_t version_offset; /* struct kv_import_record */
    enum step_kind step;     /* the last one that was sent */
    bool is_asked;           /* anything at all */
    bool is_awaited;         /* its reply is due */
    bool is_wanted;          /* in the next round */
    uint32_t unheard;        /* at so many touches in a row nothing had come from its leader */
    uint64_t stuck_hash;     /* of the one key that it cannot lock; 0: that is not the trouble */
    bool is_used, is_written;
    bool wants_counts, has_counts, wants_names, has_names, has_readout;
    struct txn_request *user;                  /* the last one */
    struct txn_request *finder;                /* whose run has last asked it for something */
    struct buffer operations;                  /* of this round */
    struct buffer shipped;                     /* u32 numbers of the shipments among them */
    struct buffer resp;                        /* the reply as it came */
    struct buffer results;                     /* of one that comes in parts */
    struct buffer checks;                      /* plain.c: the body of its CHECK */
    struct plain_call *unanswered, *last_call; /* likewise */
    struct buffer shares;                      /* the effects of its other partitions (step.h) */
    struct buffer effects;                     /* of `partition` */
    size_t sent, sending;                      /* of those */
    uint64_t leader;     /* by_key.c: it stands for all partitions of this node; or 0 */
    struct wire said;    /* by_key.c: in `resp` */
    uint64_t *counts;    /* in the arena: keys by database */
    struct slice *lists; /* listing.c; in the arena, as their bytes */
    uint32_t lists_count;
};

struct workspace {
    struct remote remote;
    struct txns *txns;
    struct batch *batch;
    struct workspace *next_spare;
    struct runner *runner; /* owned: of the run that is under way, or has paused */
    struct kv *kv;         /* owned: the copies of all partitions ... */
    struct kv **kvs;       /* ... or, owned, one for each: LANE_WIDE */
    uint32_t uses;         /* of `kv` */
    struct arena arena;
    struct part **parts; /* owned, and each of them: `parts_count` in use, then spare ones */
    uint32_t parts_count, parts_made;
    uint16_t *part_of; /* owned: place in `parts` plus one, by partition >> shift */
    uint32_t shift;
    struct copy **copies; /* owned: a hash table of what lies in the arena */
    uint32_t copies_count, copies_capacity;
    struct shipment *shipments; /* owned */
    uint32_t shipments_count, shipments_capacity;
    uint32_t deferred;                      /* of those */
    uint32_t first_shipment, next_shipment; /* of the request that runs; in this run */
    struct buffer patterns;   /* sized: all partitions were asked for the names that match these */
    struct plain_call *calls; /* in the arena: all in their order, until plain_end */
    struct buffer messages;
    struct buffer versions; /* that the answer has left open: struct effects_version */
    /* Times of leaders, and 0 until one has replied (clock.c): that of the request that runs, the
     * latest one, and the latest ones at which keys, and partitions as a whole, were read. */
    uint64_t now_ms, newest_ms, fetched_ms, listed_ms;
    bool has_seen_later;   /* this run has used a key that was changed after its time */
    uint32_t lists_count;  /* listing.c: that each part is asked for */
    uint64_t names_due_ms; /* the first expiry among the names that have come; 0: none */
    uint64_t flushes;
    uint64_t growth_bytes;                /* of the data, by the requests that have run */
    uint32_t names_allowed, names_wanted; /* partitions, in this run */
    bool is_incomplete;                   /* this run lacks the reply of a shipment */
    bool is_in_script;                    /* the command that runs is a script's call ... */
    bool has_matches;                     /* ... or a KEYS whose names are here */
    bool is_preview;                      /* it is not this request's turn yet */
    bool has_shipped_write;               /* the request that runs */
    bool needs_more;                      /* room on the disks: it does more than remove */
    bool promotes;                        /* its one request does */
    bool is_splitting;                    /* a command is running in parts */
    uint64_t unanswered;                  /* shipments that a run has gone on without */
    /* The attempt has to begin again: as it is, with batch->fetches_all, in LANE_WIDE. */
    bool must_repeat, must_fetch, must_widen;
    uint64_t furthest, stalls; /* calls that a run was sure of; runs since that got no further */
    uint64_t asks, guesses, calls_repeated; /* of the request that runs: operations, and runs */
    const char *error;                      /* it cannot go on */
};

/* Batches of these kinds take the requests of any connection (batching.c). */
enum pool_kind { POOL_PLAIN_READS, POOL_PLAIN_WRITES, POOL_WRITES, POOL_KINDS };

struct pool {
    struct batch *forming;      /* in this pass; or NULL */
    uint32_t batches, requests; /* under way */
    /* It lingers: until then, and until txns->arrivals is that.  0: it does not. */
    uint64_t linger_ms, expected;
    uint32_t answered; /* requests, when it began to */
    uint32_t skips;    /* batches after which it does not, since it was in vain */
};

struct batch {
    struct list in_list;
    struct txns *txns;
    struct list requests;
    struct txn_request *running; /* NULL: all have run */
    uint32_t count;
    size_t bytes;
    uint64_t pass;               /* in which it was formed (batching.c) */
    struct pool *pool;           /* NULL: others join it only for its keys */
    bool is_shared;              /* a second connection has joined it by the pool */
    bool is_plain;               /* all its requests are */
    bool has_delegated;          /* in this attempt */
    bool is_by_partition;        /* a step for several partitions has failed */
    bool must_divide;            /* into smaller batches */
    uint32_t room;               /* parts that it counts for in its lane */
    bool must_wait;              /* it needs more of those than there are */
    bool has_locks, needs_locks; /* this attempt; the next */
    enum lane_kind lane;
    bool must_part;      /* there is no room for what some of its requests write */
    bool defers_nothing; /* a deferred call has failed */
    bool is_exclusive;   /* it takes no read locks */
    bool fetches_all;    /* no call is sent away */
    uint64_t stamp;
    uint64_t moved_ms; /* when it was formed, or last told that it is in a queue that moves */
    uint32_t attempts;
    uint32_t longest_run_ms;
    /* Of a survey: the keys that it has to look at; how long it has held locks in vain. */
    uint64_t listed_keys, outlasted_ms;

    struct txn_id id;
    struct workspace *workspace;
    enum {
        PHASE_BY_KEY,
        PHASE_RUN,
        PHASE_CHECK,
        PHASE_PREPARE,
        PHASE_DECIDE,
        PHASE_COMMIT,
        PHASE_ABORT
    } phase;
    uint32_t awaited; /* parts */
    bool rests;       /* until its next touch, which counts as one of those */
    bool is_split;    /* only its stranded requests are left */
    uint32_t fetches;
    enum { SKIPPING_NONE, SKIPPING_ASKS, SKIPPING_DONE } skipping;
    struct hash_set skipped; /* the keys that were not free */
    bool is_confirmed;       /* all that was read was so when the attempt began */
    struct part *home;
    bool may_be_decided; /* the home was sent the DECIDE, and has not refused it */
    uint64_t attempt_ms, round_ms, touch_ms;
    struct buffer failure; /* RESP3: the answer of all; empty: PHASE_ABORT ends in a new attempt */
};

enum {
    ATTEMPTS_LEAST = 3,   /* of a batch, however long they take */
    SHARED_PATIENCES = 3, /* for which a shared batch waits for locks that are not stuck */
    SURVEY_LOCK_MS = 50,  /* then a survey of few keys releases its locks */
};

static inline struct txn_request *batch_first(const struct batch *batch)
{
    return request_at(batch->requests.next);
}

static inline bool batch_is_wide(const struct batch *batch)
{
    return batch->lane != LANE_KEYS;
}

static inline bool batch_surveys_unlocked(const struct batch *batch)
{
    return batch->lane == LANE_SURVEYS && !batch->has_locks;
}

static inline bool batch_surveys_locked(const struct batch *batch)
{
    return batch->lane == LANE_SURVEYS && batch->has_locks;
}

struct claim {
    uint64_t hash;
    struct batch *batch;
    uint64_t pass;      /* in which a request has had to wait that wants it */
    uint64_t read_pass; /* likewise, one that only reads it */
};

/* Batches that share a bound on their parts. */
struct lane {
    uint32_t room_used;
    uint64_t moved_ms; /* when one of them last succeeded */
    uint64_t pass;     /* in which a request has had to wait for room */
};

/* What a group's leader has said that it has applied. */
struct known {
    uint64_t term, index;
};

struct contention {
    uint64_t until_ms;         /* the latest of its keys */
    uint64_t recent_until_ms;  /* some lock was met */
    uint64_t crowded_until_ms; /* the keys of all plain pipelines count as contended */
    uint32_t crowded_batches;  /* in a row */
    struct awaited_key {
        uint64_t hash;
        uint64_t round;    /* stats.rounds at its last wait */
        uint64_t until_ms; /* it is contended */
        uint32_t waits;
    } keys[256];
};

struct bundles {
    struct list answered;
    uint32_t delegated;  /* under way */
    uint64_t rests[256]; /* by connection: until when it sends none */
    struct arena arena;  /* scratch */
};

enum { DELEGATE_PARTITION = 0 };

struct delegate {
    struct list all, buckets[256]; /* bundles; by their origin */
    uint32_t idle;                 /* of them have no request */
    uint64_t term, tick_ms;
    uint64_t apart_until_ms[256]; /* as in conn_info, for the connections of other nodes */
};

struct txns {
    struct dispatch *dispatch;
    struct shard *shard;
    struct txn_stats stats;
    struct participant participant;

    struct list waiting; /* requests, in the order in which they came */
    bool may_launch;
    bool awaits_answers; /* one of them waits for those of its connection */
    bool awaits_forward; /* all wait until forward.c has room */
    struct lane lanes[LANE_KINDS];
    struct batch *surveys;   /* that is formed in this pass; or NULL */
    uint64_t survey_rest_ms; /* before this a survey takes no locks, if it can wait */
    uint64_t request_bytes;  /* of all that wait or run */
    uint64_t passes, arrivals;
    struct list *pass_at; /* in `waiting`, while a pass is under way; else NULL */
    struct list formed;   /* the batches of that pass */
    struct claim *claims; /* owned: by hashes of keys; NULL until the first */
    struct habit *habits; /* likewise (read_locks.c) */
    struct pool pools[POOL_KINDS];
    struct known *known; /* owned: by replica->first */
    struct list batches;
    struct list replied; /* parts */
    uint64_t numbers;
    uint64_t told_us;                                  /* what TIME has last answered */
    uint64_t touch_ms;                                 /* no batch's is earlier */
    uint64_t writes_before, report_ms, quiet_until_ms; /* when the cost was last looked at */

    struct runner *spare_runners; /* owned list */
    uint32_t spare_runners_count;
    uint32_t paused; /* runs */
    struct buffer scratch;
    struct workspace *spare; /* owned list */
    uint32_t spare_count;

    struct bundles bundles;
    struct contention contention;
    struct delegate delegate;
};

/* ── lanes.c ─────────────────────────────────────────────────────────────────────────────────── */

/* Fails the requests that have waited for keys longer than `request-timeout`. */
void lanes_expire(struct txns *txns, const char *error);
/* Gives request->answer, and frees the request. */
void request_end(struct txns *txns, struct txn_request *request, bool is_done);
/* It needs no transaction.  Frees all but its record. */
struct request *request_release(struct txns *txns, struct txn_request *request);
/* Takes the record. */
struct txn_request *lanes_add_delegated(struct txns *txns, struct request *record);
/* Their askers get no answer. */
void requests_drop(struct list *requests);
void lanes_deinit(struct txns *txns);

/* ── batching.c ──────────────────────────────────────────────────────────────────────────────── */

bool lanes_may_launch(const struct txns *txns);
/* A pass over the requests that wait.  It pauses at each that goes straight to its group, and
 * returns that.  At its end it launches the batches, and returns NULL. */
void lanes_pass_begin(struct txns *txns);
struct request *lanes_pass(struct txns *txns);
/* Counts the parts that its run has come upon.  False: there is no room for them. */
bool lanes_grow(struct batch *batch);
/* It leaves its batch, and waits again before all others. */
void lanes_put_back(struct batch *batch, struct txn_request *request);
/* Likewise all its requests.  Frees it. */
void lanes_dissolve(struct batch *batch);
/* The batch keeps the requests that are stranded, with the others of their connections, and gives
 * up its claims.  The rest begin at once as a batch of their own. */
void lanes_split(struct batch *batch);
/* The request would hold up others, so its connection stays out of the pools for a while. */
void request_keep_apart(struct txns *txns, const struct txn_request *request);
/* batch NULL: those of its batch are given up. */
void claims_set(struct txns *txns, const struct txn_request *request, struct batch *batch);
/* No requests gather behind a batch that takes long. */
void pool_leave_if_late(struct batch *batch);
/* Before its requests are answered. */
void pool_linger(const struct batch *batch);
void pools_step(struct txns *txns);
uint64_t pools_deadline_ms(const struct txns *txns);
/* When it has no requests left. */
void batch_free(struct batch *batch);

/* ── bundle.c ────────────────────────────────────────────────────────────────────────────────── */

/* In a pass, for a request whose turn it is.  True: it has left, with those behind it. */
bool bundle_takes(struct txns *txns, struct txn_request *first);
void bundles_step(struct txns *txns);
void bundles_deinit(struct txns *txns);

/* ── contention.c ────────────────────────────────────────────────────────────────────────────── */

void contention_note(struct txns *txns, uint64_t hash);
/* Whether this node's batches have met any lock lately, if only by chance. */
void contention_note_any(struct txns *txns);
bool contention_is_recent(const struct txns *txns);
/* A shared batch has found most of its requests held up, or not. */
void contention_note_batch(struct txns *txns, bool is_crowded);
bool contention_is_crowded(const struct txns *txns);
bool contention_is_any(const struct txns *txns);
/* By the keys that it declares. */
bool contention_concerns(const struct txns *txns, const struct request *record);

/* ── delegate.c ──────────────────────────────────────────────────────────────────────────────── */

static inline uint64_t *delegate_apart_until_ms(struct txns *txns, const struct request *bundle)
{
    uint64_t connection = bundle->asker.remote.link * 67 + bundle->source;
    return &txns->delegate.apart_until_ms[connection % ARRAY_COUNT(txns->delegate.apart_until_ms)];
}

void delegate_init(struct txns *txns);
void delegate_step(struct txns *txns);
/* Forgets all bundles: their nodes send them again. */
void delegate_resign(struct txns *txns);
/* Gives the answers to the home.  False: the attempt has to begin again. */
bool delegate_may_decide(struct batch *batch);
/* Its own node is to run it.  Not while it may be decided.  Any request is allowed. */
void delegate_hand_back(struct txns *txns, struct txn_request *request);
/* As request_end. */
void delegate_end(struct txns *txns, struct txn_request *request, bool is_done);

/* ── coordinator.c ───────────────────────────────────────────────────────────────────────────── */

void batch_attempt(struct batch *batch);
/* Nothing was decided, and nothing will be.  There is a next attempt, unless batch->failure says
 * otherwise. */
void batch_abort(struct batch *batch);
/* The leaders keep the locks of a coordinator that they hear. */
void batch_touch(struct batch *batch);
/* Keeps a reply, and puts the part among txns->replied; the second acts on it. */
void part_take(struct answer_taker *taker, struct slice resp);
void part_on_reply(struct part *part);
/* An index of the partition's log that was committed before now. */
uint64_t known_index(const struct txns *txns, uint32_t partition);
void known_note(struct txns *txns, uint32_t partition, uint64_t applied);

/* ── home.c ──────────────────────────────────────────────────────────────────────────────────── */

/* Before any other part is made, so that the steps go to the delegate's very partition. */
void home_for_delegated(struct batch *batch);
/* When all requests have run.  NULL: nothing is to be logged. */
struct part *home_of(struct batch *batch);

/* ── sending.c ───────────────────────────────────────────────────────────────────────────────── */

struct step part_step(const struct part *part, enum step_kind kind, struct slice body);
/* The batch awaits the reply.  Only a DECIDE has an origin. */
void part_send(struct part *part, enum step_kind kind, struct slice body,
               const struct request_origin *origin);
/* Nobody waits for the reply. */
void part_tell(const struct part *part, enum step_kind kind);
/* Asks the part's leader for a reply, and nothing else. */
void part_probe(struct part *part);
/* The part's next effects: with the last of them it prepares, or decides. */
void part_send_effects(struct part *part);
/* That of its first request, with the digest. */
struct request_origin batch_origin(const struct batch *batch);
void workspace_fill_versions(const struct workspace *workspace, struct buffer *answer);
/* Whether the coordinator sends the COMMITs, and answers after them. */
static inline bool workspace_awaits_commits(const struct workspace *workspace)
{
    return workspace->versions.size > 0 || workspace->promotes;
}

/* ── stranding.c ─────────────────────────────────────────────────────────────────────────────── */

/* Before a round of locks, and before the decision.  True: the attempt is aborted. */
bool strand_if_unrouted(struct batch *batch);
bool strand_if_home_unrouted(struct batch *batch);
/* A key of the part is stuck.  The attempt is aborted, and rests. */
void strand_at_stuck(struct part *part);
/* To be called once in each interval. */
void strand_if_unheard(struct batch *batch, uint64_t interval_ms);

/* ── clock.c ─────────────────────────────────────────────────────────────────────────────────── */

/* Before each run: sets its time, and judges the request's WATCH by it.  Returns that time, or 0 if
 * the attempt has to begin again, or deferred calls have to be sent. */
uint64_t clock_begin_run(struct workspace *workspace, struct txn_request *request);
/* Keys have come while it paused. */
void clock_resume_run(struct workspace *workspace);
/* When a run has ended that was no guess.  False: it has seen what came after its time, and is
 * repeated. */
bool clock_holds(struct workspace *workspace, struct txn_request *request, bool has_paused);
/* The request has run; the next one gets a time of its own. */
void clock_end_request(struct workspace *workspace);

/* ── read_locks.c ────────────────────────────────────────────────────────────────────────────── */

/* Whether a key that is used so should get a read lock; whether it does in this attempt.  The hash
 * counts only for KEY_SCRIPTED. */
bool read_lock_suits(const struct txns *txns, enum key_use use, uint64_t hash);
bool read_lock_is_taken(const struct batch *batch, enum key_use use, uint64_t hash);
/* Before a call that writes.  False: the attempt has to begin again. */
bool read_lock_admits_write(struct workspace *workspace, struct copy *copy);
/* When the batch has succeeded. */
void read_locks_learn(const struct workspace *workspace);

/* ── survey.c ────────────────────────────────────────────────────────────────────────────────── */

/* batch may be NULL. */
bool survey_may_join(const struct batch *batch, const struct txn_request *request);
/* Sees each reply, also a late one. */
void survey_note_reply(const struct part *part);
/* How long an attempt may keep its locks. */
uint64_t survey_lock_ms(const struct batch *batch);
/* These two do nothing for other batches.  The second delays an attempt that is to take locks. */
void survey_end_attempt(struct batch *batch);
void survey_rest(struct batch *batch);

/* ── listing.c ───────────────────────────────────────────────────────────────────────────────── */

/* Asks for all that the surveys of the batch need. */
void listing_plan(struct workspace *workspace);
/* The result of a NAMES. */
void listing_take(struct part *part, struct wire *results);
/* When the leaders have confirmed all: sets request->answer. */
void listing_answer(const struct workspace *workspace, struct txn_request *request);

/* ── plain.c ─────────────────────────────────────────────────────────────────────────────────── */

bool plain_fits(const struct shard *shard, const struct request *record);
/* Asks for all requests of the batch; with SKIPPING_ASKS only for their keys. */
void plain_plan(struct workspace *workspace);
/* The result of a USE or a RUN. */
void plain_take(struct part *part, const struct operation *operation, struct wire *results);
/* When all have come: puts the requests' messages in order. */
void plain_end(struct workspace *workspace);
/* After that, of a client's request; valid as long as the workspace. */
struct slice plain_reply(const struct txn_request *request);

/* ── skipping.c ──────────────────────────────────────────────────────────────────────────────── */

bool skipping_suits(const struct batch *batch);
/* The key was not free. */
void skipping_note(struct batch *batch, struct slice key);
/* When all leaders have replied: takes requests out of the batch. */
void skipping_end(struct batch *batch);
bool skipping_has_locked(const struct batch *batch, struct slice key);

/* ── by_key.c ────────────────────────────────────────────────────────────────────────────────── */

bool by_key_fits(const struct batch *batch);
/* Makes the parts, whose operations are the bodies of their steps. */
void by_key_plan(struct workspace *workspace);
/* When all have said theirs.  False: some key has changed, or has to be fetched. */
bool by_key_answer(struct batch *batch);

/* ── workspace.c ─────────────────────────────────────────────────────────────────────────────── */

struct workspace *workspace_new(struct batch *batch);
void workspace_want_declared(struct workspace *workspace, const struct txn_request *request);
/* By the keys that it declares, or by what its earlier attempts have found.  part may be NULL. */
bool request_is_known_to_use(const struct txn_request *request, const struct part *part);
void workspace_free(struct workspace *workspace);
void workspaces_deinit(struct txns *txns);
struct part *workspace_part(struct workspace *workspace, uint32_t partition);
void part_add_effects(struct part *part, uint32_t partition, struct slice effects);
struct slice workspace_keep(struct workspace *workspace, struct slice bytes); /* in its arena */
/* False: there is no room for it in this round. */
bool part_ask(struct part *part, const struct operation *operation);
struct kv *workspace_kv(const struct workspace *workspace, uint32_t partition);
/* The request on whose behalf it is being asked, or was last used; NULL: that is not known. */
struct txn_request *part_suspect(const struct part *part);
/* NULL: the key was not asked for. */
struct copy *workspace_copy(const struct workspace *workspace, struct slice key);
/* The entry of a COPY_HERE, expired or not; NULL: the key is missing. */
const struct kv_entry *workspace_entry(const struct workspace *workspace, const struct copy *copy);
/* Asks for the key if it is new.  True: it has come. */
bool workspace_want(struct workspace *workspace, struct slice key);
/* Likewise, and the run uses it, or is a guess from now on.  NULL: not in this round. */
struct copy *workspace_need(struct workspace *workspace, struct slice key);
static inline bool copy_is_there(const struct workspace *workspace, const struct copy *copy)
{
    return copy->state == COPY_THERE || workspace->next_shipment < copy->here_from;
}
void workspace_fetch_whole(struct workspace *workspace, struct copy *copy);
/* In a wide batch.  True: the names that match have come from all partitions. */
bool workspace_need_matches(struct workspace *workspace, struct slice pattern);
/* Those of part->operations.  False: malformed. */
MUST_USE bool workspace_take(struct workspace *workspace, struct part *part, struct slice results);
/* Of its copies, or their fields, by the time of its runs. */
bool workspace_has_expired(const struct workspace *workspace);

/* ── runs.c ──────────────────────────────────────────────────────────────────────────────────── */

/* Begins a run, or resumes it.  True: the request has run, and its effects are with the parts. Else
 * some parts are wanted, or the workspace says what is to happen. */
bool run_request(struct workspace *workspace, struct txn_request *request);
/* Within a run.  True: it has paused, and all that it had asked for has come. */
bool run_await(struct workspace *workspace);
/* The same, unless a guess is the better way. */
bool run_await_or_guess(struct workspace *workspace);
/* Ends a run that has paused, if there is one.  Its request must still be there. */
void run_drop(struct workspace *workspace);
void runners_deinit(struct txns *txns);

/* ── shipping.c ──────────────────────────────────────────────────────────────────────────────── */

/* The text of a CALL or a RUN, in txns->scratch. */
struct slice shipping_encode(struct txns *txns, const struct command *command, uint32_t argc,
                             const struct slice *argv, struct writer writer);
void shipping_run(struct remote *remote, struct command_ctx *ctx);
/* The run cannot go on without the next round. */
void shipping_halt(struct workspace *workspace, struct reply *reply);
/* The calls that were deferred go with the next round. */
void shipping_send_deferred(struct workspace *workspace);

/* ── splitting.c ─────────────────────────────────────────────────────────────────────────────── */

/* False: the command needs all its values in one place, and nothing was done. */
bool splitting_run(struct workspace *workspace, struct command_ctx *ctx);
const struct remote_steps *splitting_steps(struct remote *remote, struct slice key);
