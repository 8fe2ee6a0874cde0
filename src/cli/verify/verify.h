/*
 * verify.h — minidb-cli verify: a workload against a live cluster while things go wrong, and a
 * judgement of everything that its clients saw.
 *
 *   verify.c          options, the loop, the phases
 *   verify_load.c     what the clients ask
 *   verify_history.c  what they asked and saw, and the judgement
 *   verify_queue.c    a job queue with clients that wait, and its judgement
 *   verify_transactions.c   transactions over any keys and collections, and their judgement
 *   verify_faults.c   when what goes wrong
 *   verify_report.c   verdict, timeline, picture
 *
 * Keys are of three classes, so that little needs to be believed:
 *
 *   register   SET, GET, DEL ... of values that nobody else writes: is there a sequential order?
 *   counter    INCR: every number is given out once
 *   log        APPEND: every entry that was acknowledged stands in it once
 *
 * Clients wander from node to node.  Most number their writes; some send them once, as clients of
 * Redis do, and believe an error that says that nothing was done.  Some entries of logs are written
 * in pieces by a transaction, of which nobody may see a part.  Some writes follow a read of their
 * key in one pipeline, and that read must not show them.
 *
 * The judge of all three is judge/linearizability.h.  Counters and logs also say how many writes
 * were lost or carried out twice.  A key is replaced by a new one after some hundred operations, as
 * the judge's work grows; all are read once more in the end.
 */
#pragma once

#include "base/buffer.h"
#include "base/prng.h"
#include "cli/cli.h"
#include "judge/linearizability.h"
#include "minidb/minidb.h"

enum {
    VERIFY_CLIENTS_MAX = 256,
    VERIFY_KEYS_MAX = 1024, /* in use at a time */
    VERIFY_SECONDS_MAX = 86400,
    VERIFY_RATE_MAX = 100000,
    VERIFY_FAULTS_MAX = 4096,
    VERIFY_MEMBERS_MAX = 256,
    VERIFY_QUEUE_CLIENTS = 4,
    VERIFY_TRANSACTION_CLIENTS = 6,
    VERIFY_NONE = UINT32_MAX,
    VERIFY_LEVELS = MINIDB_STRONG + 1,
};

enum verify_class { VERIFY_REGISTER, VERIFY_COUNTER, VERIFY_LOG, VERIFY_CLASSES };

struct verify_op {
    uint64_t invoked_us, returned_us; /* since the beginning; LIN_NEVER: not answered */
    uint32_t key, next;               /* of the same key; VERIFY_NONE: the last */
    uint16_t client;
    uint8_t kind;   /* enum lin_kind; LIN_KINDS: it was refused, or a read that failed */
    uint8_t level;  /* of a read */
    uint8_t answer; /* enum lin_answer */
    uint8_t found;  /* an entry of a log: in the end not there, once, more often */
    bool is_paired; /* a read: the next operation is a write that was sent right behind it */
    int64_t number;
    size_t text, text_size; /* in history.texts */
};

struct verify_key {
    enum verify_class class;
    uint32_t first, last, count; /* operations */
    uint32_t final;              /* the read behind everything */
};

struct verify_history {
    struct verify_op *ops; /* owned */
    uint32_t count, capacity;
    struct verify_key *keys; /* owned */
    uint32_t keys_count, keys_capacity;
    struct buffer texts;
};

/* What the judgement found. */
struct verify_verdict {
    uint32_t answered, refused, unknown;
    uint32_t lost, doubled; /* acknowledged writes */
    uint32_t pairs;         /* whose read was answered */
    uint32_t overtaken;     /* of those: it shows the write behind it, or a later one */
    uint32_t transactions;  /* that were answered */
    uint32_t torn;          /* reads that saw a part of a transaction */
    uint32_t unordered;     /* sets of keys whose transactions no order explains */
    uint32_t jobs, jobs_lost;
    uint32_t jobs_doubled;          /* handed out twice, or although nobody pushed them */
    uint32_t went_back, made_up;    /* reads at ANY: older than what was seen; never written */
    uint32_t broken[VERIFY_LEVELS]; /* keys whose reads at a level no order explains */
    uint32_t not_judged, not_read;  /* keys: too much work; no last read */
    uint32_t culprit;               /* the first operation that nothing explains; or VERIFY_NONE */
};

struct verify_member {
    char id[64];
    struct minidb
        *db;     /* to this node alone, which no other may reach while it is cut off; or NULL */
    bool is_far; /* `db` did not reach it: other nodes carry its orders */
    uint64_t harmed_until_us; /* at the latest */
};

struct verify_fault {
    struct verify *verify;
    struct verify_member *member; /* NULL: it is not one of FAULT */
    uint64_t lasts_us;
    uint64_t begin_us, end_us;
    const char *name; /* "partition" */
    char node[64];
};

struct verify_options {
    struct buffer nodes; /* with a 0 behind it */
    uint64_t seconds, keys, clients, rate, seed;
    bool levels[VERIFY_LEVELS];
    const char *faults; /* "auto", "none", or a list */
    const char *svg;    /* a file; NULL: none */
};

/* What a client has seen of a key that only grows, over one connection. */
struct verify_seen {
    uint32_t key;
    unsigned long connection;
    int64_t amount;
};

struct verify;

struct verify_client {
    struct verify *verify;
    struct minidb *db;
    uint32_t op;   /* under way; VERIFY_NONE: none */
    uint32_t read; /* likewise: the one before it in its pipeline */
    uint32_t slot;
    uint64_t next_us;
    uint64_t move_us;  /* when it goes to another node */
    uint32_t failures; /* in the end: so often in a row with the key `swept` */
    uint32_t swept;
    struct verify_seen *seen; /* owned; one a slot */
};

struct verify_queue_client {
    struct verify *verify;
    struct minidb *db;
    uint64_t next_us;
    bool has_moved;    /* to a node of its own */
    bool is_draining;  /* its pop began behind the last push */
    uint32_t failures; /* of such pops */
};

struct verify_queue {
    char name[64];
    struct verify_queue_client clients[VERIFY_QUEUE_CLIENTS];
    uint32_t clients_count; /* 0: there is no queue */
    struct buffer jobs;     /* a byte for each */
    uint32_t unknown_pops;
    bool is_empty; /* behind the last push */
};

enum verify_phase { VERIFY_LOADING, VERIFY_READING, VERIFY_CLEANING, VERIFY_OVER };

struct verify_transaction_client {
    struct verify *verify;
    struct minidb *db;
    uint64_t next_us;
    bool has_moved;
    uint32_t ledger, op; /* under way */
    uint32_t steps_left; /* in the end: requests about that ledger */
    uint32_t failures;   /* of the next of these */
};

struct verify_transactions {
    struct verify_transaction_client clients[VERIFY_TRANSACTION_CLIENTS];
    uint32_t clients_count;
    char skipped[128];              /* why there are no clients */
    struct verify_ledger **ledgers; /* owned, and each of them */
    uint32_t count;
    bool is_tagged;          /* keys of different groups were refused */
    enum verify_phase phase; /* that the following is about */
    uint32_t swept;          /* ledgers */
    uint64_t answered_us;
};

struct verify {
    const struct cli *cli;
    struct verify_options options;
    struct prng prng;
    uint64_t start_us, end_us; /* of the load; end_us since the start */
    enum verify_phase phase;
    bool is_redis; /* every read counts as one at STRONG */
    bool is_cancelled;
    char run[17]; /* in the names of its keys */
    struct verify_client *clients;
    uint32_t slots[VERIFY_KEYS_MAX]; /* the keys in use */
    uint32_t swept;                  /* keys that were read or deleted in this phase */
    struct verify_history history;
    struct verify_queue queue;
    struct verify_transactions transactions;
    struct verify_verdict verdict;
    char refusal[128]; /* the last one */
    /* faults */
    struct minidb *master;
    struct verify_fault faults[VERIFY_FAULTS_MAX];
    uint32_t faults_count;
    uint32_t kinds;       /* a set, of verify_faults.c */
    struct prng schedule; /* of its own: how often the load draws depends on the time */
    struct verify_member members[VERIFY_MEMBERS_MAX];
    uint32_t members_count;
    uint64_t next_fault_us;
    bool has_faults; /* the nodes let themselves be harmed */
    char no_faults[128];
};

uint64_t verify_now_us(const struct verify *verify);
/* Another client of these nodes; NULL: they are no list of addresses. */
struct minidb *verify_open(const struct verify *verify, const char *nodes);
/* minidb-cli verify ...: `argv` begins with that word.  Returns the exit status. */
int verify_run(struct cli *cli, int argc, char **argv);

/* ── verify_load.c ───────────────────────────────────────────────────────────────────────────── */

void verify_load_begin(struct verify *verify);
/* Gives the idle clients something to do; returns when the next one has to do something. */
uint64_t verify_load_step(struct verify *verify);
/* Nobody is waiting for an answer. */
bool verify_load_is_idle(const struct verify *verify);

/* ── verify_queue.c ──────────────────────────────────────────────────────────────────────────── */

void verify_queue_begin(struct verify *verify);
/* As verify_load_step.  Behind the load the queue is emptied. */
uint64_t verify_queue_step(struct verify *verify);
bool verify_queue_is_over(const struct verify *verify);
void verify_queue_judge(struct verify *verify);

/* ── verify_transactions.c ───────────────────────────────────────────────────────────────────── */

void verify_transactions_begin(struct verify *verify);
/* As verify_load_step. */
uint64_t verify_transactions_step(struct verify *verify);
/* Nothing is left to be asked in this phase. */
bool verify_transactions_is_over(const struct verify *verify);
void verify_transactions_judge(struct verify *verify);
void verify_transactions_free(struct verify_transactions *all);

/* ── verify_history.c ────────────────────────────────────────────────────────────────────────── */

uint32_t verify_key_add(struct verify_history *history, enum verify_class class);
uint32_t verify_op_add(struct verify_history *history, uint32_t key, const struct verify_op *op);
/* What the operation writes: of no other operation, and for APPEND with an end. */
size_t verify_op_value(const struct verify_history *history, uint32_t op, char *out);
void verify_op_show(struct verify_history *history, uint32_t op, const char *text, size_t size);
/* Counters and logs only grow: how far, as this answer says; -1: it says nothing. */
int64_t verify_op_amount(const struct verify_history *history, const struct verify_op *op);
void verify_judge(struct verify *verify);
void verify_history_free(struct verify_history *history);

/* ── verify_faults.c ─────────────────────────────────────────────────────────────────────────── */

/* False: the options name one that does not exist. */
bool verify_faults_parse(struct verify *verify);
void verify_faults_begin(struct verify *verify);
/* Returns when the next one is due. */
uint64_t verify_faults_step(struct verify *verify);
/* Orders the end of what may still be under way. */
void verify_faults_end(struct verify *verify);

/* ── verify_report.c ─────────────────────────────────────────────────────────────────────────── */

extern const char *const verify_level_names[VERIFY_LEVELS];
bool verify_is_sound(const struct verify_verdict *verdict);
void verify_report(const struct verify *verify);
/* False: the file cannot be written. */
bool verify_draw(const struct verify *verify);
