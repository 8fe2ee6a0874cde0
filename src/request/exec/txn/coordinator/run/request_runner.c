/*
 * request_runner.c — runs one request over the coordinator's copies of its keys, and handles the
 * keys that are not there yet (run.h).
 *
 * A run that lacks a key can *guess*: it goes on as if the key did not exist, requests all keys
 * that it comes upon in one round, and is repeated.  That suits a script that deletes a thousand
 * keys.  A script that adds them up gets one key further with each guess, and would take quadratic
 * time.
 *
 * So a script runs on a fiber, and can instead pause until the round is over, even inside pcall or
 * a callback of table.sort.  It guesses only when the calls that it would repeat are few for the
 * keys that it has requested, which keeps the total of its runs linear.
 *
 * Requests of a batch that call the same script mostly lack keys at the same place, as the jobs of
 * a queue do.  So a guess continues through them, as a *preview*, and one round serves them all.
 *
 * A paused run is dropped when its attempt ends: it is resumed, and its script stops at once.
 *
 * Order: runners, pausing, previews, the result of a run, entry points.
 */
#include "request/exec/txn/coordinator/run/run.h"

#include "base/assert.h"
#include "base/mem.h"
#include "db/request_memory_limit.h"
#include "io/io.h"
#include "io/linux/io_fiber.h"
#include "partition/script_catalog_sync.h"
#include "services/push/push.h"
#include "services/script/engine.h"
#include "services/standby/standby.h"

enum {
    /* In each attempt, a request may go on without a missing key this many times, however many
     * calls it then has to repeat. */
    GUESSES_FREE = 2,
    /* Beyond GUESSES_FREE, going on without a missing key may cost this many repeated calls for
     * each key or remote call that the request has sent for. */
    CALLS_FOR_ASK = 4,
    /* A single call that lacks more keys than this, as SORT BY may, stops pausing for each and
     * requests the rest together. */
    PAUSES_IN_CALL = 8,
    /* A request runs ahead of its turn, to discover its keys, at most this many times. */
    PREVIEWS_MAX = 3,
    RUNNERS_SPARE_MAX = 16,
};

/* The whole state of one running request, so that other requests can run while it is paused. */
struct runner {
    struct runner *next_spare;
    /* The fiber on which a script can pause, owned by this struct.  It is NULL until a script needs
     * it. */
    struct io_fiber *fiber;
    struct keyspace keyspace;
    struct effects effects;
    struct arena arena;

    struct workspace *workspace;
    struct txn_request *request;
    /* The reply that the run builds.  It is separate because the request's own answer may be set to
     * an error before the run ends. */
    struct buffer answer;
    uint64_t now_ms;
    /* The number of pauses within the call at which the previous run began to go on without missing
     * keys. */
    uint32_t pauses_in_place;
    bool is_error;
    bool is_on_fiber, is_paused, has_paused, is_dropped;
};

/* ── runners ─────────────────────────────────────────────────────────────────────────────────── */

/* Fills `keyspace` with the node's settings, but with the workspace's copies of keys as its
 * data. */
static void keyspace_fill(struct keyspace *keyspace, const struct workspace *workspace,
                          const struct txn_request *request)
{
    const struct keyspace *real = &workspace->txns->shard->keyspace;
    for (uint32_t p = 0; p < real->count; p++) {
        keyspace->partitions[p] = workspace->kvs != NULL ? workspace->kvs[p] : workspace->kv;
    }
    keyspace->count = real->count;
    keyspace->slot_shift = real->slot_shift;
    keyspace->families = real->families;
    keyspace->hash_seed = real->hash_seed;
    keyspace->cluster_version = real->cluster_version;
    keyspace->upgrade_advice = real->upgrade_advice;
    keyspace->databases = real->databases;
    keyspace->is_lfu = real->is_lfu;
    keyspace->event_classes = real->event_classes;
    keyspace->encodings = real->encodings;
    keyspace->groups = real->groups;
    keyspace->room = real->room;
    keyspace->cold_reads = real->cold_reads;
    keyspace->push = real->push;
    keyspace->postbox = real->postbox;
    keyspace->scripts = real->scripts;
    keyspace->catalog_revision = request->reads_catalog ? UINT64_MAX : real->catalog_revision;
}

static struct runner *runner_take(struct workspace *workspace, struct txn_request *request)
{
    struct txns *txns = workspace->txns;
    struct runner *runner = txns->spare_runners;
    if (runner != NULL) {
        txns->spare_runners = runner->next_spare;
        txns->spare_runners_count--;
    } else {
        runner = mem_zalloc(sizeof(*runner));
    }
    keyspace_fill(&runner->keyspace, workspace, request);
    effects_reset(&runner->effects, &runner->keyspace);
    runner->workspace = workspace;
    runner->request = request;
    runner->has_paused = runner->is_dropped = false;
    runner->pauses_in_place = 0;
    runner->answer = request->answer;
    request->answer = (struct buffer){ 0 };
    return workspace->runner = runner;
}

static void runner_free(struct runner *runner)
{
    io_fiber_free(runner->fiber);
    effects_deinit(&runner->effects);
    arena_free(&runner->arena);
    mem_free(runner);
}

static void runner_give_back(struct workspace *workspace)
{
    struct txns *txns = workspace->txns;
    struct runner *runner = workspace->runner;
    workspace->runner = NULL;
    buffer_free(&runner->answer);
    arena_reset(&runner->arena);
    effects_reset(&runner->effects, &runner->keyspace);
    if (txns->spare_runners_count == RUNNERS_SPARE_MAX) {
        runner_free(runner);
        return;
    }
    runner->next_spare = txns->spare_runners;
    txns->spare_runners = runner;
    txns->spare_runners_count++;
}

void runners_deinit(struct txns *txns)
{
    while (txns->spare_runners != NULL) {
        struct runner *runner = txns->spare_runners;
        txns->spare_runners = runner->next_spare;
        runner_free(runner);
    }
}

static void run(void *context)
{
    struct runner *runner = context;
    struct txn_request *request = runner->request;
    struct remote *remote = &runner->workspace->remote;
    const struct request *record = request->record;
    struct reply reply;
    runner->answer.size = 0;
    request->delta = (struct command_stats_delta){ 0 };
    reply_begin_kept(&reply, &runner->answer);
    struct command_ctx ctx = {
        .command = record->command,
        .argv = record->argv,
        .argc = record->argc,
        .reply = &reply,
        .keyspace = &runner->keyspace,
        .now_ms = runner->now_ms,
        .seed = request->seed,
        .stats = &request->delta,
        .arena = &runner->arena,
    };
    runner->effects.fills_versions = request->answers_versions;
    runner->effects.remote = remote;
    runner->effects.writer = push_writer(ctx.keyspace->push, record->conn, /* origin= */ 0, 0);
    if (remote->is_standby && standby_refuses(ctx.command, ctx.argc, ctx.argv)) {
        reply_error(&reply, standby_read_only);
    } else if (remote->is_torn && standby_withholds(ctx.command, ctx.argc, ctx.argv)) {
        reply_error(&reply, standby_loading);
    } else if (remote->is_full && request_needs_memory(record)) {
        reply_error(&reply, error_out_of_memory);
    } else if (!request_is_write(record) || !command_needs_prepare(ctx.command, ctx.argc) ||
               command_prepare(&ctx) == 0) {
        ctx.effects = &runner->effects;
        remote_calls_run(remote, &ctx);
    }
    reply_end(&reply);
    runner->is_error = reply.is_error;
}

/* Starts or resumes the run, and returns when it has ended or paused. */
static void runner_go_on(struct runner *runner)
{
    struct io_standby *standby = &runner->workspace->txns->shard->standby;
    io_standby_lend(standby);
    if (runner->is_paused) {
        io_fiber_resume(runner->fiber);
    } else if (runner->is_on_fiber) {
        io_fiber_call(runner->fiber, run, runner);
    } else {
        run(runner);
    }
    io_standby_take_back(standby);
}

/* Makes the answer of a killed script final, and then returns true.  The attempt restarts without
 * that request, because keys and calls may have been sent for it. */
static bool stop_if_killed(struct runner *runner)
{
    struct txn_request *request = runner->request;
    if (LIKELY(!runner->workspace->remote.is_killed)) {
        return false;
    }
    request->answer.size = 0;
    buffer_append_slice(&request->answer, buffer_slice(&runner->answer));
    request_stop(request, REQUEST_STOPPED);
    runner->workspace->must_repeat = true;
    /* This keeps the request at the coordinator.  Otherwise it might be sent to its group, and run
     * there. */
    request->spans = true;
    return true;
}

/* ── pausing ─────────────────────────────────────────────────────────────────────────────────── */

/* Returns true if the run gets a fiber, so that its script can pause.  It gets none before the
 * first leader has replied, since a run without a leader's time cannot count
 * (transaction_time_choice.c). */
static bool gets_fiber(struct runner *runner)
{
    const struct request *record = runner->request->record;
    if ((record->command->flags & (COMMAND_SCRIPT | COMMAND_TRANSACTION)) == 0 ||
        runner->workspace->now_ms == 0) {
        return false;
    }
    runner->fiber = runner->fiber != NULL ? runner->fiber : io_fiber_new();
    return runner->fiber != NULL;
}

static bool may_pause(const struct workspace *workspace)
{
    const struct runner *runner = workspace->runner;
    return runner->is_on_fiber && workspace->is_in_script && !workspace->remote.is_guessing &&
           !workspace->is_incomplete && workspace->txns->paused < TXN_PAUSED_MAX &&
           script_may_pause(runner->keyspace.scripts);
}

/* Pauses the running script until the round's replies have arrived.  The script is stopped if a
 * node has run out of memory or a standby has begun to refuse reads meanwhile, since both decide
 * how a script starts. */
bool run_await(struct workspace *workspace)
{
    struct runner *runner = workspace->runner;
    struct remote *remote = &workspace->remote;
    if (!may_pause(workspace)) {
        return false;
    }
    bool was_full = remote->is_full;
    bool was_torn = remote->is_torn;
    struct script_paused *script = script_pause(runner->keyspace.scripts);
    runner->is_paused = runner->has_paused = true;
    workspace->txns->paused++;
    workspace->txns->stats.pauses++;
    uint64_t since_ns = script_clock_ns(runner->keyspace.scripts);
    io_fiber_pause(runner->fiber);
    remote->paused_ns += script_clock_ns(runner->keyspace.scripts) - since_ns;
    workspace->txns->paused--;
    runner->is_paused = false;
    if (!script_resume(runner->keyspace.scripts, script,
                       runner->is_dropped || remote->is_full != was_full ||
                           remote->is_torn != was_torn)) {
        remote->is_guessing = remote->is_halted = true;
        return false;
    }
    clock_resume_run(workspace);
    return true;
}

/* Pauses the script for its missing keys, unless going on without them (a guess) is cheap and gets
 * further than the last guess.  A guess that gets no further shows that the script names different
 * keys in each run. */
bool run_await_or_guess(struct workspace *workspace)
{
    uint64_t calls = workspace->remote.calls;
    bool is_cheap = workspace->guesses < GUESSES_FREE ||
                    workspace->calls_repeated + calls <= CALLS_FOR_ASK * workspace->asks;
    bool is_further =
        workspace->guesses == 0 || calls > workspace->furthest ||
        (calls == workspace->furthest && ++workspace->runner->pauses_in_place > PAUSES_IN_CALL);
    return !(is_cheap && is_further) && run_await(workspace);
}

void run_drop(struct workspace *workspace)
{
    if (workspace->runner != NULL) {
        workspace->runner->is_dropped = true;
        runner_go_on(workspace->runner);
        ASSERT(!workspace->runner->is_paused);
        (void)stop_if_killed(workspace->runner);
        runner_give_back(workspace);
    }
}

/* ── previews ────────────────────────────────────────────────────────────────────────────────── */

/* Returns the request as a call, or the first call of a bundle. */
static struct call first_of(const struct request *record)
{
    struct call call = { .command = record->command, .argc = record->argc, .argv = record->argv };
    for (uint32_t at = 0; request_bundle_kind(record) != BUNDLE_NONE &&
                          request_call_next(record, &at, &call) && call.is_mark;) {
    }
    return call;
}

static bool is_same_script(struct call one, struct call other)
{
    return one.command != NULL && (one.command->flags & COMMAND_SCRIPT) != 0 &&
           one.command == other.command && slice_equal(one.argv[1], other.argv[1]);
}

/* Runs the batch's later requests for the same script on top of the current run, which lacks keys
 * and will be repeated.  This only requests their keys in the same round of messages; all else that
 * they do is discarded. */
static void preview_others(struct workspace *workspace)
{
    struct runner *runner = workspace->runner;
    struct batch *batch = workspace->batch;
    struct remote *remote = &workspace->remote;
    struct txn_request *guessed = batch->running;
    uint64_t asks = workspace->asks;
    bool has_told_time = remote->has_told_time;
    if (workspace->must_widen || workspace->must_fetch || workspace->must_repeat) {
        return;
    }
    workspace->is_preview = true;
    runner->is_on_fiber = false;
    for (struct list *at = guessed->in_list.next;
         at != &batch->requests && !runner->effects.is_abandoned && !runner->effects.is_too_large &&
         workspace->error == NULL;
         at = at->next) {
        struct txn_request *request = OWNER_OF(at, struct txn_request, in_list);
        if (!request_is_stopped(request) && request->previews < PREVIEWS_MAX &&
            is_same_script(first_of(guessed->record), first_of(request->record))) {
            request->previews++;
            workspace->txns->stats.runs++;
            batch->running = runner->request = request;
            remote->is_halted = false;
            remote->calls = remote->calls_told = 0;
            runner_go_on(runner);
            (void)stop_if_killed(runner);
        }
    }
    batch->running = guessed;
    workspace->is_preview = workspace->must_widen = false;
    workspace->asks = asks;
    remote->has_told_time = has_told_time;
}

/* ── the result of a run ─────────────────────────────────────────────────────────────────────── */

/* Hands the run's write set to the participants, and applies it to the local copies of the keys so
 * that the next request sees it.  Returns false if it is too large. */
static bool keep_effects(struct workspace *workspace, const struct txn_request *request)
{
    struct effects *effects = &workspace->runner->effects;
    struct buffer messages = effects->messages;
    effects->messages = (struct buffer){ 0 };
    effects->published_bytes = 0;
    io_standby_lend(&workspace->txns->shard->standby);
    bool fits = effects_finish(effects);
    bool is_last = request->in_list.next == &workspace->batch->requests;
    for (uint32_t i = 0; fits && i < effects->count; i++) {
        struct slice body = buffer_slice(&effects->parts[i].body);
        struct part *part = workspace_part(workspace, effects->parts[i].partition);
        ASSERT(part->is_used && part->grant != 0);
        part_add_effects(part, effects->parts[i].partition, body);
        if (!is_last && body.size > 0) {
            bool is_good = effects_apply(workspace_kv(workspace, part->partition), body,
                                         UINT64_C(1) << 47 | ++workspace->flushes);
            ASSERT(is_good);
        }
    }
    io_standby_take_back(&workspace->txns->shard->standby);
    if (fits) {
        workspace->growth_bytes += effects->growth_bytes;
        buffer_append_slice(&workspace->messages, buffer_slice(&messages));
        buffer_append_slice(&workspace->versions, buffer_slice(&effects->versions));
    }
    buffer_free(&messages);
    return fits;
}

/* Discards all that the request's run has written.  Returns false if it has written through calls
 * sent to a leader, which only aborting the attempt can undo. */
static bool abandon(struct workspace *workspace, struct txn_request *request, bool is_stopped)
{
    if (is_stopped) {
        request_stop(request, REQUEST_STOPPED);
    }
    workspace->must_fetch |= workspace->has_shipped_write && !is_stopped;
    workspace->must_repeat |= workspace->has_shipped_write;
    return !workspace->has_shipped_write;
}

/* Returns true if the run may have used outdated code: a library has changed while it waited for
 * keys, or this node might not hear of such a change. */
static bool has_run_old_code(const struct workspace *workspace)
{
    const struct shard *shard = workspace->txns->shard;
    return workspace->remote.has_attached_code &&
           (workspace->runner->keyspace.catalog_revision != shard->keyspace.catalog_revision ||
            !catalog_peers_lease(shard->catalog, shard->now_sampled_ns));
}

static bool judge(struct workspace *workspace, struct txn_request *request, bool is_error)
{
    const struct effects *effects = &workspace->runner->effects;
    const struct command *command = request->record->command;
    if (workspace->remote.is_guessing || workspace->is_incomplete) {
        return false;
    }
    if (effects->is_abandoned) {
        return abandon(workspace, request, /* is_stopped= */ true);
    }
    if (UNLIKELY(has_run_old_code(workspace))) {
        request->reads_catalog = true;
        return false;
    }
    if (!clock_holds(workspace, request, workspace->runner->has_paused)) {
        return false;
    }
    if (workspace->next_remote_call != workspace->remote_calls_count && !effects->is_too_large) {
        /* This run has made fewer remote calls than the last, so the request is not repeatable, and
         * all its values have to be fetched. */
        workspace->must_fetch = true;
        return false;
    }
    /* A failed RENAME still has to delete its expired source key (expired_keys.h). */
    bool keeps_removal = command->id == COMMAND_ID_rename && effects->steps > 0;
    if (is_error && (command->flags & COMMAND_SCRIPT) == 0 && !effects->is_too_large &&
        !keeps_removal) {
        return abandon(workspace, request, /* is_stopped= */ false);
    }
    workspace->needs_more |=
        request_is_write(request->record) && (command->flags & COMMAND_FREES) == 0;
    if (keep_effects(workspace, request)) {
        return true;
    }
    request->answer.size = 0;
    buffer_printf(&request->answer, "-%s\r\n", effects_refusal(effects));
    return abandon(workspace, request, /* is_stopped= */ true);
}

/* A request runs repeatedly until it has all its keys.  This tracks whether those runs make
 * progress, and fails the request if not.  Each gets further than the last, unless a function that
 * cannot pause keeps state between runs. */
static void note_progress(struct workspace *workspace, const struct txn_request *request,
                          bool has_run)
{
    /* An EXEC may have more runs without progress than a script, because its other calls add
     * theirs. */
    enum { STALLS_OF_SCRIPT = 64, STALLS_OF_TRANSACTION = 4096 };
    const struct remote *remote = &workspace->remote;
    bool is_script = (request->record->command->flags & COMMAND_SCRIPT) != 0;
    workspace->guesses = has_run ? 0 : workspace->guesses + 1;
    workspace->calls_repeated = has_run ? 0 : workspace->calls_repeated + remote->calls_sure;
    workspace->asks = has_run ? 0 : workspace->asks;
    if (has_run || remote->calls == 0 || remote->calls_sure > workspace->furthest) {
        workspace->furthest = has_run ? 0 : remote->calls_sure;
        workspace->stalls = 0;
    } else if (++workspace->stalls > (is_script ? STALLS_OF_SCRIPT : STALLS_OF_TRANSACTION)) {
        workspace->error = "ERR the script names other keys each time it runs, and across groups "
                           "it has to run more than once; nothing was written";
    }
}

/* ── entry points ────────────────────────────────────────────────────────────────────────────── */

static bool run_begin(struct workspace *workspace, struct txn_request *request)
{
    struct remote *remote = &workspace->remote;
    uint64_t now_ms = clock_begin_run(workspace, request);
    if (now_ms == 0) {
        return false;
    }
    workspace->next_remote_call = workspace->first_remote_call;
    workspace->names_allowed += workspace->names_wanted;
    workspace->names_wanted = 0;
    workspace->txns->stats.runs++;
    remote->is_guessing = remote->is_halted = workspace->is_incomplete = false;
    remote->has_attached_code = false;
    remote->calls = remote->calls_sure = 0;
    remote->calls_told = request->calls_told;
    struct runner *runner = runner_take(workspace, request);
    runner->now_ms = now_ms;
    runner->is_on_fiber = gets_fiber(runner);
    return true;
}

bool run_request(struct workspace *workspace, struct txn_request *request)
{
    struct remote *remote = &workspace->remote;
    /* After a refusal for lack of memory, results may have been dropped, so nothing may run. */
    if (room_is_refusal(workspace->error) ||
        (workspace->runner == NULL && !run_begin(workspace, request))) {
        return false;
    }
    struct runner *runner = workspace->runner;
    ASSERT(runner->request == request);
    uint32_t copies = workspace->copies_count;
    struct io *io = workspace->txns->shard->io;
    uint64_t start_ns = io_clock_ns(io);
    runner_go_on(runner);
    request->run_ns += io_clock_ns(io) - start_ns;
    request->calls_told = remote->calls_told;
    if (runner->is_paused) {
        return false;
    }
    if (stop_if_killed(runner)) {
        runner_give_back(workspace);
        return false;
    }
    request->answer = runner->answer;
    runner->answer = (struct buffer){ 0 };
    bool has_run = judge(workspace, request, runner->is_error);
    note_progress(workspace, request, has_run);
    if (remote->is_guessing && workspace->copies_count > copies) {
        preview_others(workspace);
    }
    runner_give_back(workspace);
    if (has_run) {
        workspace->first_remote_call = workspace->next_remote_call = workspace->remote_calls_count;
        workspace->has_shipped_write = remote->is_watch_broken = false;
        clock_end_request(workspace);
    }
    return has_run;
}
