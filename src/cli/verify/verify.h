/*
 * verify.h — `minidb-cli verify`: runs a workload against a live cluster while injecting faults,
 * and then checks everything that its clients saw for consistency.
 *
 *   verify.c                      options, the event loop, the phases
 *   verify_workload.c             the clients' single-key operations
 *   verify_history.c              the history of operations and replies, and its checks
 *   verify_job_queue_workload.c   a job queue with blocking clients, and its checks
 *   verify_transactions.c         transactions over several keys and collections, and their checks
 *   verify_faults.c               the schedule of injected faults
 *   verify_report.c               the verdict, the timeline and the SVG chart
 *
 * Keys are of three classes, chosen so that the checks need few assumptions:
 *
 *   register   SET, GET, DEL ... of unique values: is there a sequential order?
 *   counter    INCR: every number is returned once
 *   log        APPEND: every acknowledged entry appears once
 *
 * Clients move from node to node.  Most send their writes as idempotent requests with sequence
 * numbers.  Some send each write once, as Redis clients do, and trust an error that says that
 * nothing was done.  Some log entries are written in several parts by a transaction, of which no
 * client may see only a part.  Some writes follow a read of their key in one pipeline, and that
 * read must not show them.
 *
 * judge/linearizability.h checks all three classes.  Counters and logs also show how many writes
 * were lost or applied twice.  A key is replaced by a new one after a few hundred operations,
 * because the checker's work grows with the history.  All keys are read once more at the end.
 */
#pragma once

#include "base/buffer.h"
#include "base/prng.h"
#include "cli/cli.h"
#include "judge/linearizability.h"
#include "minidb/minidb.h"

enum {
    VERIFY_CLIENTS_MAX = 256,
    /* The maximum number of keys in use at the same time. */
    VERIFY_KEYS_MAX = 1024,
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
    /* When the operation was sent and answered, relative to the start of the run.  returned_us is
     * LIN_NEVER if its outcome is unknown. */
    uint64_t invoked_us, returned_us;
    /* The index of the operation's key, and of the next operation on that key, or VERIFY_NONE for
     * the last. */
    uint32_t key, next;
    uint16_t client;
    /* An enum lin_kind, or LIN_KINDS for a refused write or a failed read, which the checker
     * ignores. */
    uint8_t kind;
    /* The consistency level of a read. */
    uint8_t level;
    /* The kind of reply, as an enum lin_answer. */
    uint8_t answer;
    /* For an APPEND, how often its text occurs in the key's final value: 0, 1, or 2 for more than
     * once. */
    uint8_t found;
    /* Set for a read if the next operation is a write that was pipelined right after it. */
    bool is_paired;
    int64_t number;
    /* The offset and size of the reply's text in history.texts. */
    size_t text, text_size;
};

struct verify_key {
    enum verify_class class;
    /* The indexes of the key's first and last operation, and the number of its operations. */
    uint32_t first, last, count;
    /* The index of the final read, which follows all other operations on the key. */
    uint32_t final;
};

struct verify_history {
    /* All operations in the order in which they were sent, in an array owned by this struct. */
    struct verify_op *ops;
    uint32_t count, capacity;
    /* All keys that the run has used, in an array owned by this struct. */
    struct verify_key *keys;
    uint32_t keys_count, keys_capacity;
    struct buffer texts;
};

/* The results of the consistency checks. */
struct verify_verdict {
    uint32_t answered, refused, unknown;
    /* The number of acknowledged writes that were lost, and of writes that were applied twice. */
    uint32_t lost, doubled;
    /* The number of answered reads that were pipelined before a write of their key. */
    uint32_t pairs;
    /* The number of pipelined reads that wrongly showed the write after them, or a later write. */
    uint32_t overtaken;
    /* The number of transactions that completed successfully. */
    uint32_t transactions;
    /* The number of reads that saw only a part of a transaction. */
    uint32_t torn;
    /* The number of key sets whose transactions have no serial order. */
    uint32_t unordered;
    uint32_t jobs, jobs_lost;
    /* The number of jobs that were popped twice, or popped although they were never pushed. */
    uint32_t jobs_doubled;
    /* The number of reads at level ANY that were older than an earlier reply on their connection,
     * and that returned a value that was never written. */
    uint32_t went_back, made_up;
    /* For each consistency level, the number of keys whose history with the reads at that level is
     * not linearizable. */
    uint32_t broken[VERIFY_LEVELS];
    /* The number of keys on which the checker gave up, and of keys whose final read failed. */
    uint32_t not_judged, not_read;
    /* The first operation that no linearization explains, or VERIFY_NONE. */
    uint32_t culprit;
};

struct verify_member {
    char id[64];
    /* A client that is pinned to this node, because other nodes cannot reach it during a network
     * partition.  It may be NULL. */
    struct minidb *db;
    /* `db` could not reach the node, so its FAULT commands are sent through other nodes. */
    bool is_far;
    /* The latest time until which an injected fault may be active on the node. */
    uint64_t harmed_until_us;
};

struct verify_fault {
    struct verify *verify;
    /* The node on which the fault is injected, or NULL for a failover, which does not use FAULT. */
    struct verify_member *member;
    uint64_t lasts_us;
    uint64_t begin_us, end_us;
    /* The name of the kind of fault, such as "partition". */
    const char *name;
    char node[64];
};

struct verify_options {
    /* The values of --nodes. */
    struct cli_word_list more_nodes;
    /* The list of all node addresses, terminated by a NUL, which verify_run makes. */
    struct buffer nodes;
    uint64_t seconds, keys, clients, rate, seed;
    bool levels[VERIFY_LEVELS];
    /* The argument of --faults: "auto", "none", or a comma-separated list of faults. */
    const char *faults;
    /* The file to which the timeline is drawn as SVG, or NULL. */
    const char *svg;
};

/* The highest value of an INCR key, or the greatest length of an APPEND key, that a client has seen
 * over one connection. */
struct verify_seen {
    uint32_t key;
    unsigned long connection;
    int64_t amount;
};

struct verify;

struct verify_client {
    struct verify *verify;
    struct minidb *db;
    /* The client's outstanding operation, or VERIFY_NONE. */
    uint32_t op;
    /* The outstanding read that was pipelined before `op`, or VERIFY_NONE. */
    uint32_t read;
    uint32_t slot;
    uint64_t next_us;
    /* The time at which the client switches to another node. */
    uint64_t move_us;
    /* The number of consecutive failures to read or delete the key with index `swept` after the
     * workload has ended. */
    uint32_t failures;
    uint32_t swept;
    /* The highest value that this client has seen of each key in use, indexed like verify->slots,
     * in an array owned by this struct. */
    struct verify_seen *seen;
};

struct verify_queue_client {
    struct verify *verify;
    struct minidb *db;
    uint64_t next_us;
    /* The client has switched to its own node, so that the clients are spread over the cluster. */
    bool has_moved;
    /* The client's current pop was sent after the last push had finished. */
    bool is_draining;
    /* The number of the client's pops that failed after the last push. */
    uint32_t failures;
};

struct verify_queue {
    char name[64];
    struct verify_queue_client clients[VERIFY_QUEUE_CLIENTS];
    /* The number of queue clients, or 0 if the queue test is skipped. */
    uint32_t clients_count;
    /* One byte of JOB_* flags for each job that was pushed. */
    struct buffer jobs;
    uint32_t unknown_pops;
    /* A pop has found the queue empty after the last push. */
    bool is_empty;
};

enum verify_phase { VERIFY_LOADING, VERIFY_READING, VERIFY_CLEANING, VERIFY_OVER };

struct verify_transaction_client {
    struct verify *verify;
    struct minidb *db;
    uint64_t next_us;
    bool has_moved;
    /* The index of the key set (ledger) that the client's outstanding transaction uses, and that
     * transaction's number. */
    uint32_t ledger, op;
    /* The number of requests still needed to read or delete the current key set (ledger) after the
     * workload has ended. */
    uint32_t steps_left;
    /* How often the current request of the final reading or cleanup has failed. */
    uint32_t failures;
};

struct verify_transactions {
    struct verify_transaction_client clients[VERIFY_TRANSACTION_CLIENTS];
    uint32_t clients_count;
    /* The reason why the transaction test is skipped, if it is. */
    char skipped[128];
    /* The ledgers, each a set of keys that transactions use together.  The array and the ledgers
     * are owned by this struct. */
    struct verify_ledger **ledgers;
    uint32_t count;
    /* The server has refused a transaction with CROSSSLOT, so the keys of each new key set (ledger)
     * share a hash tag. */
    bool is_tagged;
    /* The phase of the run, such as the final reading or the cleanup, whose progress `swept` and
     * `answered_us` record. */
    enum verify_phase phase;
    /* The number of key sets (ledgers) whose final read or deletion has been started in the current
     * phase of the run. */
    uint32_t swept;
    uint64_t answered_us;
};

struct verify {
    const struct cli *cli;
    struct verify_options options;
    struct prng prng;
    /* The clock time at which the workload started, and the time from then until its end, or 0
     * while it runs. */
    uint64_t start_us, end_us;
    enum verify_phase phase;
    /* The server is not minidb and has no consistency levels, so every read is checked as
     * STRONG. */
    bool is_redis;
    bool is_cancelled;
    /* A random id of this run, which is part of its key names. */
    char run[17];
    struct verify_client *clients;
    /* The keys that are currently in use, as indexes into history.keys. */
    uint32_t slots[VERIFY_KEYS_MAX];
    /* The number of keys whose final read or deletion has been started in the current phase of the
     * run. */
    uint32_t swept;
    struct verify_history history;
    struct verify_queue queue;
    struct verify_transactions transactions;
    struct verify_verdict verdict;
    /* The most recent error reply, for the report. */
    char refusal[128];
    /* The client that sends administrative commands.  The fields after it hold the state of fault
     * injection. */
    struct minidb *master;
    struct verify_fault faults[VERIFY_FAULTS_MAX];
    uint32_t faults_count;
    /* The kinds of fault to inject, as a bit mask over the table in verify_faults.c. */
    uint32_t kinds;
    /* The random generator for the fault schedule.  It is separate so that a seed repeats the
     * schedule, since the workload's use of `prng` depends on timing. */
    struct prng schedule;
    struct verify_member members[VERIFY_MEMBERS_MAX];
    uint32_t members_count;
    uint64_t next_fault_us;
    /* Whether any of the selected faults can be injected on these nodes. */
    bool has_faults;
    char no_faults[128];
};

uint64_t verify_now_us(const struct verify *verify);
/* Opens a new client for the addresses in `nodes`.  Returns NULL if `nodes` is not a valid list of
 * addresses. */
struct minidb *verify_open(const struct verify *verify, const char *nodes);
/* Returns the options of a run for which none is given.  It draws the seed. */
struct verify_options verify_options_default(void);
/* Reads the list of --levels.  Returns false if it is empty, or names an unknown level. */
bool verify_levels_parse(struct verify_options *options, const char *text);
/* Runs `minidb-cli verify` and returns the exit status. */
int verify_run(struct cli *cli, const struct verify_options *options);

/* ── verify_workload.c ───────────────────────────────────────────────────────────────────────── */

void verify_workload_begin(struct verify *verify);
/* Starts an operation on each idle client that is due.  Returns the time at which the next client
 * is due. */
uint64_t verify_workload_step(struct verify *verify);
/* Returns true if no client of the single-key workload is waiting for a reply or has a retry
 * pending. */
bool verify_workload_is_idle(const struct verify *verify);

/* ── verify_job_queue_workload.c ─────────────────────────────────────────────────────────────── */

void verify_queue_begin(struct verify *verify);
/* Starts the pushes and pops that are due, and returns when the next is due.  After the workload
 * has ended, it drains the queue. */
uint64_t verify_queue_step(struct verify *verify);
bool verify_queue_is_over(const struct verify *verify);
void verify_queue_judge(struct verify *verify);

/* ── verify_transactions.c ───────────────────────────────────────────────────────────────────── */

void verify_transactions_begin(struct verify *verify);
/* Starts the transactions that are due, and returns when the next is due. */
uint64_t verify_transactions_step(struct verify *verify);
/* Returns true if the transaction clients have no requests left to make in this phase. */
bool verify_transactions_is_over(const struct verify *verify);
void verify_transactions_judge(struct verify *verify);
void verify_transactions_free(struct verify_transactions *all);

/* ── verify_history.c ────────────────────────────────────────────────────────────────────────── */

uint32_t verify_key_add(struct verify_history *history, enum verify_class class);
uint32_t verify_op_add(struct verify_history *history, uint32_t key, const struct verify_op *op);
/* Writes the unique value that operation `op` stores to `out`, and returns its size.  The value of
 * an APPEND ends with ';'. */
size_t verify_op_value(const struct verify_history *history, uint32_t op, char *out);
void verify_op_show(struct verify_history *history, uint32_t op, const char *text, size_t size);
/* Returns the value of a counter, or the length of a log, as shown by the operation's reply.
 * Returns -1 for a register. */
int64_t verify_op_amount(const struct verify_history *history, const struct verify_op *op);
void verify_judge(struct verify *verify);
void verify_history_free(struct verify_history *history);

/* ── verify_faults.c ─────────────────────────────────────────────────────────────────────────── */

/* Parses --faults into verify->kinds.  Returns false if it names an unknown fault. */
bool verify_faults_parse(struct verify *verify);
void verify_faults_begin(struct verify *verify);
/* Injects the next fault if it is due, and returns the time at which the following fault is due. */
uint64_t verify_faults_step(struct verify *verify);
/* Sends FAULT CLEAR to each node on which an injected fault may still be active. */
void verify_faults_end(struct verify *verify);

/* ── verify_report.c ─────────────────────────────────────────────────────────────────────────── */

extern const char *const verify_level_names[VERIFY_LEVELS];
bool verify_is_sound(const struct verify_verdict *verdict);
void verify_report(const struct verify *verify);
/* Draws the timeline into the --svg file.  Returns false if the file cannot be written. */
bool verify_draw(const struct verify *verify);
