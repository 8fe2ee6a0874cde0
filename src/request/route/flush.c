/*
 * flush.c — runs FLUSHALL and FLUSHDB, and flushes a large database in steps if other databases
 * have keys too.
 *
 * A partition that holds only one database is emptied instantly.  If it holds several, the keys of
 * one have to be searched for.  That is done in steps of about STEP_KEYS keys.  Each step is one
 * log entry for a part of a partition (command_scope's argument says which: "3/8").  Few steps are
 * in flight at a time, and other clients are served between them.
 *
 * Only a large database beside others is flushed in steps, because steps are not atomic.  This
 * node's replicas may be missing or behind, so it has the leaders count the keys first (DBSIZE),
 * unless its own replicas show that the flush can be atomic.  An idempotent request is always
 * atomic: its retry has to find the first reply in the same place, however many keys there are by
 * then.
 *
 * The client is answered when all steps are durable.  A crash before that leaves some of the keys,
 * but no deleted key comes back.  The connection's next request waits for that answer.
 */
#include "request/route/route.h"

#include "answer/gather.h"
#include "base/assert.h"
#include "base/large_value_thresholds.h"
#include "base/list.h"
#include "base/mem.h"
#include "base/text.h"
#include "request/exec/forward/forward.h"
#include "request/exec/leader/leader.h"
#include "request/exec/txn/span_routing.h"
#include "services/table.h"

#include <stdio.h>

enum {
    /* The approximate number of keys that one step of a flush examines. */
    STEP_KEYS = 2048,
    /* The maximum number of flush steps in flight at a time. */
    STEPS_MAX = 32,
    /* FLUSHDB takes at most 2^BITS_MAX steps, of one log entry each, for a partition. */
    BITS_MAX = 10,
    SCOPE_BYTES_MAX = DATABASE_PREFIX_BYTES_MAX + 24,
};

enum flush_phase {
    /* The next action is to send DBSIZE for the database `counted`. */
    FLUSH_TO_COUNT,
    FLUSH_COUNTING,
    /* The keys could not be counted, so the flush fails. */
    FLUSH_FAILED,
    FLUSH_AT_ONCE,
    FLUSH_IN_STEPS,
    /* The node is shutting down while a DBSIZE is unanswered.  That request's callback frees the
     * struct flushing. */
    FLUSH_ABANDONED,
};

struct flushing {
    struct flushing *next;
    /* A copy of the client's FLUSHDB request.  Its arguments are no longer valid. */
    struct request whole;
    struct answer_taker taker;
    enum flush_phase phase;
    uint32_t database, counted;
    /* The number of databases when the flush began, and the first one to count after its own. */
    uint32_t databases, first_other;
    /* The number of keys counted so far. */
    uint64_t keys;
    /* The error reply in RESP3, in the phase FLUSH_FAILED. */
    struct buffer error;
    /* Collects the replies of the flush's steps (one log entry each), and frees itself after the
     * last.  It is NULL before the first step. */
    struct gather *gather;
    /* Each partition is flushed in 2^bits steps, of one log entry each. */
    uint32_t bits;
    uint32_t steps, asked;
};

/* ── counting ────────────────────────────────────────────────────────────────────────────────── */

/* Returns the next database to count, in a circle that leaves out the flushed one. */
static uint32_t other_after(const struct flushing *flushing, uint32_t database)
{
    uint32_t next = (database + 1) % flushing->databases;
    return next != flushing->database ? next : (next + 1) % flushing->databases;
}

/* Returns another database that has keys in this node's replicas, or else any other.  To begin with
 * it saves a round trip for each of the empty ones, of which there may be thousands. */
static uint32_t other_with_keys(const struct keyspace *keyspace, const struct flushing *flushing)
{
    uint32_t found = flushing->database;
    struct database_counts counts = { 0 };
    for (uint32_t i = 0; i < keyspace->count && found == flushing->database; i++) {
        kv_databases_add(keyspace->partitions[i], &counts);
        for (uint32_t at = 0; at < counts.count && found == flushing->database; at++) {
            uint32_t database = counts.items[at].database;
            found = database < flushing->databases ? database : found;
        }
    }
    database_counts_free(&counts);
    return found != flushing->database ? found : other_after(flushing, found);
}

/* Handles a DBSIZE reply, and decides how to flush.  The flushed database is counted first, and
 * then the other databases until one has keys. */
static void count_take(struct answer_taker *taker, struct slice resp)
{
    struct flushing *flushing = OWNER_OF(taker, struct flushing, taker);
    if (flushing->phase == FLUSH_ABANDONED) {
        mem_free(flushing);
        return;
    }
    ASSERT(flushing->phase == FLUSH_COUNTING);
    int64_t keys = 0;
    if (resp.size < 4 || resp.data[0] != ':' ||
        !text_to_i64(slice_make(resp.data + 1, resp.size - 3), &keys)) {
        bool is_error = resp.size > 0 && resp.data[0] == '-';
        buffer_append_slice(&flushing->error,
                            is_error ? resp
                                     : slice_from("-TRYAGAIN the keys could not be counted; "
                                                  "nothing was deleted\r\n"));
        flushing->phase = FLUSH_FAILED;
        return;
    }
    bool is_own = flushing->counted == flushing->database;
    flushing->keys += (uint64_t)keys;
    flushing->counted = is_own ? flushing->first_other : other_after(flushing, flushing->counted);
    if (!is_own && keys > 0) {
        flushing->phase = FLUSH_IN_STEPS;
    } else if (flushing->keys <= thresholds.atomic_flush_keys ||
               (!is_own && flushing->counted == flushing->first_other)) {
        flushing->phase = FLUSH_AT_ONCE;
    } else {
        flushing->phase = FLUSH_TO_COUNT;
    }
}

/* Appends the database to a one-word command as its last argument.  Returns the argument count,
 * which is 1 for database 0. */
static uint32_t scope_add(struct slice argv[2], char mark[DATABASE_PREFIX_BYTES_MAX],
                          uint32_t database)
{
    argv[1] = database_prefix(mark, database);
    return database == 0 ? 1 : 2;
}

static bool may_count(const struct dispatch *dispatch)
{
    return dispatch->forward == NULL || !forward_is_full(dispatch->forward);
}

static void count_ask(struct dispatch *dispatch, struct flushing *flushing)
{
    char mark[DATABASE_PREFIX_BYTES_MAX];
    struct slice argv[2] = { slice_from("dbsize") };
    struct request request = {
        .conn = flushing->whole.conn,
        .command = command_at(COMMAND_ID_dbsize),
        .argc = scope_add(argv, mark, flushing->counted),
        .argv = argv,
        .consistency = CONSISTENCY_STRONG,
        .has_asker = true,
        .asker = { .kind = ASKER_TAKER, .taker = &flushing->taker },
    };
    flushing->phase = FLUSH_COUNTING;
    route_read(dispatch, &request);
}

/* ── flushing ────────────────────────────────────────────────────────────────────────────────── */

/* Flushes the database atomically.  Returns false if there are several Raft groups, and the request
 * cannot run as a transaction across them. */
static bool flush_at_once(struct dispatch *dispatch, const struct flushing *flushing)
{
    char mark[DATABASE_PREFIX_BYTES_MAX];
    struct slice argv[2] = { slice_from("flushdb") };
    struct request whole = flushing->whole;
    whole.argc = scope_add(argv, mark, flushing->database);
    whole.argv = argv;
    if (consensus_whole(dispatch->shard->consensus) != NULL) {
        route_to_group(dispatch, &whole);
        return true;
    }
    whole.scope = SCOPE_NONE;
    return route_to_coordinator(dispatch, &whole);
}

/* Returns log2 of the number of log entries (steps) that flushing the largest partition needs,
 * given that all partitions together have at least `all_keys` keys. */
static uint32_t bits_for(const struct keyspace *keyspace, uint64_t all_keys)
{
    uint64_t most = all_keys / keyspace->count;
    for (uint32_t i = 0; i < keyspace->count; i++) {
        uint64_t keys = kv_stats(keyspace->partitions[i])->keys;
        most = keys > most ? keys : most;
    }
    uint32_t bits = 0;
    while (bits < BITS_MAX && most >> bits > STEP_KEYS) {
        bits++;
    }
    return bits;
}

static void ask_next(struct dispatch *dispatch, struct flushing *flushing)
{
    uint32_t at = flushing->asked++;
    uint32_t part_at = at & ((1u << flushing->bits) - 1);
    char scope[SCOPE_BYTES_MAX];
    char *text = database_mark(scope, flushing->database);
    int size = flushing->bits == 0 ? 0
                                   : snprintf(text, sizeof(scope) - DATABASE_PREFIX_BYTES_MAX,
                                              "%u/%u", part_at, 1u << flushing->bits);
    struct slice argv[] = { slice_from("flushdb"),
                            slice_make(scope, (size_t)(text + size - scope)) };
    struct request part = flushing->whole;
    part.argv = argv;
    part.argc = ARRAY_COUNT(argv);
    part.asker = gather_part(flushing->gather, at, 0);
    part.scope = at >> flushing->bits;
    part.is_partial = flushing->asked < flushing->steps;
    route_to_group(dispatch, &part);
}

/* Sends further steps of the flush, each for a part of one partition, up to STEPS_MAX in flight.
 * Returns false once all steps have been sent. */
static bool steps_go_on(struct dispatch *dispatch, struct flushing *flushing)
{
    const struct keyspace *keyspace = &dispatch->shard->keyspace;
    struct request *whole = &flushing->whole;
    if (flushing->gather == NULL) {
        /* An idempotent flush takes one step per partition, because a partition stores only one
         * reply for a client's sequence number. */
        flushing->bits = whole->origin.node != 0 ? 0 : bits_for(keyspace, flushing->keys);
        flushing->steps = keyspace->count << flushing->bits;
        flushing->gather = gather_new(&whole->asker, whole->command, flushing->steps,
                                      /* order= */ NULL, 0);
    }
    while (flushing->asked < flushing->steps) {
        uint32_t answered = flushing->steps - gather_parts_left(flushing->gather);
        if (flushing->asked - answered >= STEPS_MAX) {
            return true;
        }
        ask_next(dispatch, flushing);
    }
    return false;
}

/* Advances a flush through its phases.  Returns false when everything has been sent or answered, so
 * that the struct can be freed. */
static bool go_on(struct dispatch *dispatch, struct flushing *flushing)
{
    while (flushing->phase == FLUSH_TO_COUNT && may_count(dispatch)) {
        count_ask(dispatch, flushing);
    }
    if (flushing->phase == FLUSH_FAILED) {
        request_replay(dispatch, &flushing->whole, buffer_slice(&flushing->error));
        buffer_free(&flushing->error);
        return false;
    }
    if (flushing->phase == FLUSH_AT_ONCE) {
        if (flush_at_once(dispatch, flushing)) {
            return false;
        }
        flushing->phase = FLUSH_IN_STEPS;
    }
    return flushing->phase != FLUSH_IN_STEPS || steps_go_on(dispatch, flushing);
}

/* ── entry points ────────────────────────────────────────────────────────────────────────────── */

static bool holds_all_groups(const struct consensus *consensus)
{
    for (uint32_t i = 0; i + 1 < consensus->count; i++) {
        if (consensus->replicas[i]->is_vacant) {
            return false;
        }
    }
    return true;
}

/* Takes over a FLUSHDB that may have to run in steps.  Returns false if the request should run like
 * any other write. */
static bool flush_takes(struct dispatch *dispatch, const struct request *whole)
{
    const struct shard *shard = dispatch->shard;
    if (whole->command->id != COMMAND_ID_flushdb) {
        return false;
    }
    uint32_t database = 0;
    (void)command_scope(whole->argc, whole->argv, &database);
    uint64_t keys = keyspace_database(&shard->keyspace, database).keys;
    bool is_only = keys == keyspace_stats(&shard->keyspace).keys;
    bool is_known = consensus_leads_whole(shard->consensus) && !whole->follows_unanswered;
    bool is_little =
        holds_all_groups(shard->consensus) && (is_only || keys <= thresholds.atomic_flush_keys);
    bool may_be_atomic = consensus_whole(shard->consensus) != NULL || span_is_on(dispatch);
    if (may_be_atomic ? is_little || whole->origin.node != 0 : is_only && database == 0) {
        return false;
    }
    struct flushing *flushing = mem_alloc(sizeof(*flushing));
    *flushing = (struct flushing){
        .next = dispatch->flushings,
        .whole = *whole,
        .taker = { .take = count_take, .conn = whole->conn },
        .phase = may_be_atomic && !is_known ? FLUSH_TO_COUNT : FLUSH_IN_STEPS,
        .database = database,
        .counted = database,
        .databases = shard->keyspace.databases,
    };
    flushing->first_other = other_with_keys(&shard->keyspace, flushing);
    dispatch->flushings = flushing;
    conn_await_answers(whole->conn);
    /* The flush begins in the next call of flush_resume. */
    return true;
}

void flush_run(struct dispatch *dispatch, struct request *request)
{
    struct command_ctx ctx;
    if (request->command->prepare != NULL && !request_prepare(dispatch, request, &ctx)) {
        return;
    }
    request_open(dispatch, request, /* is_write= */ true);
    request->scope = group_number(0, dispatch->shard->keyspace.count);
    if ((consensus_leads_whole(dispatch->shard->consensus) && !leader_serves(dispatch, request)) ||
        flush_takes(dispatch, request)) {
        return;
    }
    if (shard_is_one_group(dispatch->shard)) {
        route_to_group(dispatch, request);
        return;
    }
    request->scope = SCOPE_NONE;
    if (!route_to_coordinator(dispatch, request)) {
        route_each_partition(dispatch, request);
    }
}

void flush_resume(struct dispatch *dispatch)
{
    for (struct flushing **at = &dispatch->flushings; *at != NULL;) {
        struct flushing *flushing = *at;
        if (go_on(dispatch, flushing)) {
            at = &flushing->next;
        } else {
            *at = flushing->next;
            mem_free(flushing);
        }
    }
}

bool flush_has_work(const struct dispatch *dispatch)
{
    for (const struct flushing *at = dispatch->flushings; at != NULL; at = at->next) {
        if (at->phase == FLUSH_TO_COUNT ? may_count(dispatch)
                                        : at->phase != FLUSH_COUNTING && at->gather == NULL) {
            return true;
        }
    }
    return false;
}

/* At shutdown, the steps that were never sent get no answer, so their reply targets are dropped
 * here. */
void flush_free(struct dispatch *dispatch)
{
    while (dispatch->flushings != NULL) {
        struct flushing *flushing = dispatch->flushings;
        dispatch->flushings = flushing->next;
        buffer_free(&flushing->error);
        if (flushing->gather == NULL) {
            answer_drop(&flushing->whole.asker);
        }
        while (flushing->asked < flushing->steps) {
            struct asker part = gather_part(flushing->gather, flushing->asked++, 0);
            answer_drop(&part);
        }
        if (flushing->phase == FLUSH_COUNTING) {
            flushing->phase = FLUSH_ABANDONED;
        } else {
            mem_free(flushing);
        }
    }
}
