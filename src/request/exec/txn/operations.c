/*
 * operations.c — what a transaction reads in a partition, and the calls that it has run there
 * (step.h).  Order: operations, reading without locks.
 */
#include "request/exec/txn/participant.h"

#include "base/mutant.h"
#include "base/text.h"
#include "command/push/push.h"
#include "command/room.h"
#include "command/watch.h"
#include "partition/spoiled.h"
#include "request/exec/forward/forward_wire.h"
#include "storage/collections/items_large.h"
#include "storage/kv/kv_seal.h"
#include "storage/kv/removals.h"

enum {
    ITEM_COST = 64, /* sending an element takes as long as sending so many bytes */
    WALK_STEP = 256,
};

struct running {
    struct participant *participant;
    struct holder *holder; /* NULL: nothing is locked */
    struct buffer *results;
    struct kv *kv;
    uint64_t index; /* of the step */
    struct command_ctx ctx;
};

/* ── operations ──────────────────────────────────────────────────────────────────────────────── */

void operations_keys(const struct keyspace *keyspace, struct slice operations, struct hash_set *out)
{
    struct operation operation;
    for (struct wire wire = wire_of(operations); operation_next(&wire, &operation);) {
        out->is_whole |= operation.kind == OPERATION_PARTITION;
        if (operation.kind == OPERATION_KEY && !operation.flag) {
            hash_set_add(out, keyspace_hash(keyspace, operation.text));
        }
    }
    hash_set_sort(out);
}

static bool may_touch(const struct running *running, struct slice key)
{
    const struct keyspace *keyspace = running->ctx.keyspace;
    return key.size <= KEY_FORM_BYTES_MAX &&
           keyspace_partition(keyspace, key) == running->ctx.partition &&
           (running->holder == NULL ||
            hash_set_has(&running->holder->lock.keys, keyspace_hash(keyspace, key)));
}

static uint64_t cost_of(const struct kv_entry *entry)
{
    const struct items_large *large = kv_entry_large(entry);
    return large != NULL ? items_large_bytes(large) + ITEM_COST * items_large_count(large)
                         : kv_entry_value_size(entry);
}

/* From now on removals are noted, which a CHECK needs as well. */
bool key_is_newer(struct shard *shard, uint32_t partition, const struct kv_entry *entry,
                  uint64_t index)
{
    if (UNLIKELY(index > shard_applied(shard, partition))) { /* RECOVER has taken it back */
        return true;
    }
    return entry != NULL ? kv_entry_version(entry) > index && !MUTANT(MUT_NEWER_CONFIRMED)
                         : removals_after(&shard->keyspace, partition, index) &&
                               !MUTANT(MUT_REMOVED_CONFIRMED);
}

/* What the result of a KEY begins with.  stored may be NULL. */
static uint64_t presence_of(const struct keyspace *keyspace, const struct kv_entry *stored)
{
    bool tells_expiry = stored != NULL && kv_entry_check(stored) &&
                        feature_is_on(keyspace->cluster_version, FEATURE_TOLD_EXPIRY);
    uint64_t due_ms = tells_expiry ? kv_entry_due_ms(stored) : KV_NO_EXPIRY;
    return due_ms != KV_NO_EXPIRY ? due_ms : stored != NULL;
}

/* A key that has expired here is dead for the transaction, whatever its coordinator's clock
 * says. */
static void run_key(struct running *running, const struct operation *operation)
{
    struct command_ctx ctx = running->ctx;
    struct buffer *value = &running->participant->scratch;
    uint64_t now_ms = running->participant->shard->now_ms;
    uint64_t hash = kv_hash(running->kv, operation->text);
    uint64_t broken = seals_broken;
    ctx.now_ms = !operation->flag && now_ms > ctx.now_ms ? now_ms : ctx.now_ms;
    const struct kv_entry *entry = db_peek(&ctx, operation->text);
    const struct kv_entry *dead =
        entry == NULL && !operation->flag ? kv_peek(running->kv, operation->text, hash) : NULL;
    uint64_t cost = entry != NULL ? cost_of(entry) : 0;
    value->size = 0;
    if (dead != NULL) {
        effect_append_put(value, operation->text, slice_from(""), STEP_LONG_AGO_MS,
                          /* raw= */ false);
    } else if (entry != NULL && cost <= operation->number) {
        effect_append_value(value, entry);
    }
    if (running->holder == NULL) {
        running->participant->are_results_newer |=
            key_is_newer(running->participant->shard, ctx.partition, entry, running->index);
    }
    buffer_append_varint(running->results, presence_of(ctx.keyspace, entry != NULL ? entry : dead));
    buffer_append_varint(running->results, entry != NULL ? kv_entry_version(entry) : 0);
    buffer_append_varint(running->results, cost);
    buffer_append_sized(running->results, buffer_slice(value));
    if (UNLIKELY(seals_broken != broken)) {
        kv_spoil(running->kv, hash);
    }
}

/* Takes it into ctx.  False: it is not a call that may run here. */
static bool call_read(struct running *running, struct slice *bytes, struct command_ctx *ctx)
{
    struct forward_wire_call call;
    if (!forward_wire_call_read(bytes, &running->participant->args, &call)) {
        return false;
    }
    ctx->command = command_resolve(call.argc, call.argv);
    ctx->argc = call.argc;
    ctx->argv = call.argv;
    uint32_t allowed = running->holder != NULL ? COMMAND_READ | COMMAND_WRITE : COMMAND_READ;
    if (ctx->command == NULL || command_check(ctx->command, call.argc, call.argv) != COMMAND_FITS ||
        (ctx->command->flags & allowed) == 0 ||
        (ctx->command->flags & ~allowed & (COMMAND_WRITE | COMMAND_TRANSACTION)) != 0 ||
        !command_names_its_keys(ctx->command, call.argc, call.argv)) {
        return false;
    }
    for (struct key_walk walk = { 0 };
         command_key_next(ctx->command, call.argc, call.argv, &walk);) {
        if (!may_touch(running, call.argv[walk.at])) {
            return false;
        }
    }
    return true;
}

static bool run_call(struct running *running, const struct operation *operation)
{
    struct participant *participant = running->participant;
    struct command_ctx ctx = running->ctx;
    struct reply reply;
    struct slice rest = operation->text;
    if (!call_read(running, &rest, &ctx)) {
        return false;
    }
    if (running->holder != NULL) { /* also for a read, whose messages wait for the commit */
        ctx.effects = running->ctx.effects = holder_effects(participant, running->holder);
        effects_reclaim(ctx.effects);
        ctx.effects->writer = events_writer(rest);
    }
    uint64_t steps = ctx.effects != NULL ? ctx.effects->steps : 0;
    participant->scratch.size = 0;
    reply_begin_kept(&reply, &participant->scratch);
    ctx.reply = &reply;
    ctx.seed = operation->number;
    ctx.is_scripted = operation->flag;
    ctx.stats = &participant->shard->delta;
    current_check_faults(&participant->shard->current, ctx.argc, ctx.argv);
    run_sealed(&participant->shard->standby, &ctx);
    reply_end(&reply);
    buffer_append_varint(running->results, ctx.effects != NULL && ctx.effects->steps != steps);
    buffer_append_sized(running->results, buffer_slice(&participant->scratch));
    buffer_append_sized(running->results, ctx.effects != NULL ? buffer_slice(&ctx.effects->messages)
                                                              : slice_from(""));
    if (ctx.effects != NULL) {
        ctx.effects->messages.size = ctx.effects->published_bytes = 0;
        ctx.effects->has_gap = false;
    }
    return ctx.effects == NULL || !ctx.effects->is_outside;
}

/* A pattern that is too hard is given up, and the coordinator's KEYS then says so. */
static bool may_match(struct slice *pattern, struct slice key)
{
    enum text_match match =
        pattern->size > 0 ? text_glob_match(*pattern, database_bare(key), false) : TEXT_MATCHES;
    pattern->size = match == TEXT_UNDECIDED ? 0 : pattern->size;
    return match == TEXT_MATCHES || match == TEXT_UNDECIDED;
}

static void run_names(struct running *running, struct slice pattern)
{
    const struct kv_entry *entries[WALK_STEP + KV_SCAN_SLACK];
    struct buffer *names = &running->participant->scratch;
    uint64_t position = 0;
    names->size = 0;
    do {
        uint32_t count = kv_scan(running->kv, &position, WALK_STEP, entries, ARRAY_COUNT(entries));
        for (uint32_t i = 0; i < count; i++) {
            if (!database_is_catalog(kv_entry_key(entries[i])) &&
                may_match(&pattern, kv_entry_key(entries[i])) && kv_entry_check(entries[i]) &&
                !kv_entry_is_gone(entries[i], running->participant->shard->now_ms)) {
                buffer_append_sized(names, kv_entry_key(entries[i]));
                buffer_append_varint(names, kv_entry_type(entries[i]));
                buffer_append_varint(names, kv_entry_expire_ms(entries[i]));
            }
        }
    } while (position != 0);
    buffer_append_sized(running->results, buffer_slice(names));
}

/* False: malformed. */
static bool run_one(struct running *running, const struct operation *operation)
{
    struct keyspace *keyspace = running->ctx.keyspace;
    bool has_all = running->holder != NULL && running->holder->lock.keys.is_whole;
    bool has_key = operation->kind <= OPERATION_WATCH && may_touch(running, operation->text);
    if (operation->kind == OPERATION_CALL) {
        return run_call(running, operation);
    }
    if (operation->kind == OPERATION_KEY && has_key) {
        run_key(running, operation);
    } else if (operation->kind == OPERATION_WATCH && has_key) {
        struct command_ctx ctx = running->ctx;
        ctx.now_ms = running->participant->shard->now_ms;
        buffer_append_varint(running->results,
                             watch_holds(&ctx, operation->text, operation->number));
    } else if (operation->kind == OPERATION_PARTITION && has_all) {
        for (uint32_t database = 0; database < DATABASES; database++) {
            buffer_append_varint(running->results, kv_database(running->kv, database).keys);
        }
    } else if (operation->kind == OPERATION_NAMES && has_all) {
        run_names(running, operation->text);
    } else if (operation->kind == OPERATION_READOUT && has_all) {
        buffer_append_varint(running->results,
                             readout_join(&keyspace->readouts, running->kv, running->ctx.partition,
                                          keyspace->count, operation->number,
                                          running->participant->shard->now_ms));
    } else {
        return false;
    }
    return true;
}

const char *operations_run(struct participant *participant, uint32_t partition,
                           const struct step *step, struct holder *holder)
{
    struct shard *shard = participant->shard;
    struct running running = {
        .participant = participant,
        .holder = holder,
        .results = &participant->results,
        .kv = shard->keyspace.partitions[partition],
        .index = step->index,
        .ctx = { .command = command_at(COMMAND_ID_get),
                 .keyspace = &shard->keyspace,
                 .partition = partition,
                 .now_ms = step->now_ms,
                 .effects = holder != NULL ? holder->effects : NULL },
    };
    struct operation operation;
    struct wire wire = wire_of(step->body);
    uint64_t broken = seals_broken;
    uint64_t assured_bytes = 0;
    participant->results.size = 0;
    participant->are_results_newer = false;
    while (operation_next(&wire, &operation) && seals_broken == broken) {
        bool is_long = operation.kind == OPERATION_NAMES ||
                       (operation.kind == OPERATION_KEY && operation.number > TXN_STEP_BYTES);
        if (is_long) {
            io_standby_lend(&shard->standby);
        }
        bool is_good = run_one(&running, &operation);
        if (is_long) {
            io_standby_take_back(&shard->standby);
        }
        if (!is_good) {
            return step_malformed;
        }
        if (participant->results.size > EFFECTS_BYTES_MAX) {
            return txn_too_large;
        }
        if (running.ctx.effects != NULL && running.ctx.effects->is_too_large) {
            return effects_refusal(running.ctx.effects);
        }
        if (!room_has(&shard->keyspace, 2 * participant->results.size, &assured_bytes)) {
            return room_lacking;
        }
    }
    return seals_broken != broken ? spoiled_try_again : wire.has_failed ? step_malformed : NULL;
}

/* ── reading without locks ───────────────────────────────────────────────────────────────────── */

bool operations_are_hidden(const struct shard *shard, uint32_t partition, struct slice operations)
{
    struct operation operation;
    for (struct wire wire = wire_of(operations);
         locks_may_be(shard) && operation_next(&wire, &operation);) {
        if (operation.kind == OPERATION_KEY &&
            locks_hold_key(shard, partition, keyspace_hash(&shard->keyspace, operation.text),
                           /* is_write= */ false)) {
            return true;
        }
    }
    return false;
}

enum job_outcome read_begin(struct participant *participant, struct job *job)
{
    return operations_are_hidden(participant->shard, job->partition, job->step.body)
               ? JOB_WAITS
               : check_begin(participant, job);
}

/* A write that is prepared only now was not decided when the step came. */
void read_end(struct participant *participant, struct job *job)
{
    const char *error = operations_run(participant, job->partition, &job->step, NULL);
    struct slice results = buffer_slice(&participant->results);
    if (error != NULL) {
        (void)job_fail(participant, job, error);
    } else if (results.size > TXN_STEP_BYTES) {
        (void)job_say(participant, job, STEP_LOST); /* only a holder keeps the rest */
    } else if ((job->step.flags & STEP_CONFIRMS) != 0 && !participant->are_results_newer) {
        (void)job_confirm(participant, job, STEP_DONE, results);
    } else {
        (void)job_reply(participant, job, NULL, STEP_DONE, results);
    }
}

enum job_outcome check_begin(struct participant *participant, struct job *job)
{
    (void)participant;
    job->index = job->replica->commit_index;
    return JOB_BEGUN;
}

/* Whether it is what it was at `index`, and nothing that is under way can say otherwise. */
static bool key_holds(struct participant *participant, const struct job *job, struct slice key,
                      bool was_there, uint64_t index)
{
    struct shard *shard = participant->shard;
    const struct kv *kv = shard->keyspace.partitions[job->partition];
    uint64_t hash = kv_hash(kv, key);
    uint64_t now_ms = job->step.now_ms > shard->now_ms ? job->step.now_ms : shard->now_ms;
    bool is_due = was_there && kv_is_due(kv, key, hash, now_ms);
    if ((is_due && !replica_is_drained(job->replica)) ||
        locks_hold_key(shard, job->partition, hash, /* is_write= */ is_due)) {
        return false;
    }
    const struct kv_entry *entry = kv_peek(kv, key, hash);
    if (entry != NULL || was_there) {
        return entry != NULL && was_there && kv_entry_version(entry) <= index;
    }
    removals_begin(&shard->keyspace);
    return shard->groups[job->partition].applied <= index ||
           !removals_since(&shard->keyspace, job->partition, hash, index);
}

void check_end(struct participant *participant, struct job *job)
{
    struct holder *holder = holder_of(participant, job);
    struct wire wire = wire_of(job->step.body);
    if ((job->step.flags & STEP_HAS_NUMBER) != 0) {
        uint64_t *numbers[] = { &job->origin.node, &job->origin.boot, &job->origin.seq,
                                &job->origin.floor, &job->origin.digest };
        for (size_t i = 0; i < ARRAY_COUNT(numbers); i++) {
            *numbers[i] = wire_number(&wire);
        }
        if (origin_is_of_client(&job->origin) && job_answer_again(participant, job, holder)) {
            return;
        }
    }
    bool holds = job->step.grant == 0 || (holder != NULL && holder->state == HOLDER_ACTIVE);
    if (holder != NULL && holds) {
        holder_free(participant, holder);
    }
    while (holds && wire.left.size > 0) {
        struct slice key = wire_text(&wire);
        holds = key_holds(participant, job, key, wire_number(&wire) != 0, job->step.index);
    }
    if ((holds && !wire.has_failed) || MUTANT(MUT_READ_UNCHECKED)) {
        (void)job_confirm(participant, job, STEP_DONE, slice_from(""));
    } else {
        (void)job_say(participant, job, STEP_LOST);
    }
}
