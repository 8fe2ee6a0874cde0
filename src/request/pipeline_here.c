/*
 * pipeline_here.c — a request runs where its group is led.
 *
 *   a read               at once under the leader's lease, else when a read point is confirmed;
 *                        behind the writes that its connection sent before it
 *   a write              of one partition is logged as it is, and runs at apply
 *   MSET, DEL ...        likewise, a part for each partition, all in one append
 *   all other writes     run once over an overlay, when the log has drained (pipeline_queue.c);
 *                        so does a write that may not fit into memory (partition/memory/promises.h)
 *
 * Order: what keeps a request from running, reads, writes.
 */
#include "request/pipeline_internal.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/mutant.h"
#include "command/growth.h"
#include "meta/members.h"
#include "partition/locks.h"
#include "partition/memory/evict.h"
#include "partition/overlay.h"
#include "request/forward/leader_hints.h"

enum {
    LARGE_WRITE_BYTES = 32 << 10,
    VERY_LARGE_WRITE_BYTES = 1 << 20,
    REST_MS_MAX = 100,
    ALONE_ENTRIES = 2,             /* applied while a very large write was: itself and another */
    GROUP_BACKLOG_BYTES = 1 << 20, /* not yet committed: then no large write joins it */
    LOG_BACKLOG_BYTES = 4 << 20,   /* not yet durable, of all groups: likewise */
};

/* ── what keeps a request from running ───────────────────────────────────────────────────────── */

void here_reply_unfit(const struct shard *shard, uint32_t partition, struct reply *reply)
{
    if (shard->groups[partition].is_damaged) {
        reply_errorf(reply,
                     "CLUSTERDOWN partition %u is damaged on disk and not served; see the log and "
                     "minidb --check",
                     partition);
    } else {
        reply_errorf(reply,
                     "CLUSTERDOWN the replicas of partition %u differ and no majority agrees: only "
                     "reads at ANY are answered; see VERIFY %u and the log",
                     partition, partition);
    }
}

static ALWAYS_INLINE bool needs_overlay(const struct shard *shard, const struct routed *routed)
{
    const struct staged *staged = &routed->staged;
    if ((staged_is_oversized(shard, staged) && routed->is_write) || UNLIKELY(routed->may_not_fit)) {
        return true;
    }
    if (LIKELY(staged->command->spread == SPREAD_NONE && routed->scope < GROUP_WIDE &&
               (staged->command->flags & (COMMAND_MOVABLE_KEYS | COMMAND_OTHER_KEYS)) == 0)) {
        return false;
    }
    if (staged->command->spread == SPREAD_SPLIT) {
        /* A client's number is remembered in one place, however the groups are when it comes
         * again. */
        return routed->scope >= GROUP_WIDE && origin_is_of_client(&routed->origin) &&
               feature_is_on(shard->keyspace.cluster_version, FEATURE_TRANSACTIONS);
    }
    if (routed->is_write && routed->scope >= GROUP_WIDE) {
        return true;
    }
    /* Nothing else keeps it from looking at the keys of other groups. */
    return group_width(routed->scope) < shard->keyspace.count &&
           (command_effect(staged->command, staged->argc, staged->argv) & COMMAND_OTHER_KEYS) != 0;
}

/* What is read, or logged as effects, is made of what memory holds. */
static bool minds_disputes(const struct shard *shard, const struct routed *routed)
{
    return routed->is_write
               ? needs_overlay(shard, routed) && routed->staged.command->spread != SPREAD_EVERYWHERE
               : routed->level != CONSISTENCY_ANY && !MUTANT(MUT_DISPUTE_SERVED);
}

bool here_serves(struct pipeline *pipeline, struct routed *routed)
{
    const struct shard *shard = pipeline->shard;
    struct staged *staged = &routed->staged;
    uint32_t unfit = UINT32_MAX;
    if (UNLIKELY(shard->damaged_count > 0)) {
        unfit = shard_unfit_partition(shard, routed->scope, staged->command, staged->argc,
                                      staged->argv, group_is_damaged);
    }
    if (UNLIKELY(shard->disputed_count > 0) && unfit == UINT32_MAX &&
        minds_disputes(shard, routed)) {
        unfit = shard_unfit_partition(shard, routed->scope, staged->command, staged->argc,
                                      staged->argv, group_is_disputed);
    }
    if (UNLIKELY(unfit != UINT32_MAX)) {
        pipeline_note_rejected(pipeline, staged);
        struct reply *reply = pipeline_answer_begin(pipeline, staged);
        here_reply_unfit(shard, unfit, reply);
        pipeline_answer_end(pipeline, staged, reply);
    }
    return unfit == UINT32_MAX;
}

uint64_t here_full_member(const struct pipeline *pipeline, const struct replica *replica)
{
    uint64_t at = 0;
    uint64_t self = pipeline->shard->consensus->options.node;
    if (UNLIKELY(evict_is_full(pipeline->evict))) { /* the hints hear of it with the next sample */
        return self;
    }
    uint64_t full = leader_hints_full_member(pipeline->hints, raft_config(replica->raft, &at));
    /* Enough may have been deleted since it said so. */
    return LIKELY(full == 0) || full == self || budget_has_room(&pipeline->evict->budget, full)
               ? 0
               : full;
}

bool here_answer_again(struct pipeline *pipeline, const struct routed *routed)
{
    struct shard *shard = pipeline->shard;
    const struct staged *staged = &routed->staged;
    struct request_origin origin = routed->origin;
    /* Of a command that is logged in parts, a partition knows only its own. */
    if (origin.node == 0 ||
        (routed->scope >= GROUP_WIDE &&
         (!needs_overlay(shard, routed) || staged->command->spread == SPREAD_EVERYWHERE))) {
        return false;
    }
    shard_seal_origin(&origin, staged->command, staged->argc, staged->argv);
    uint32_t home = routed->scope < GROUP_WIDE
                        ? routed->scope
                        : overlay_home(shard, staged->command, staged->argc, staged->argv);
    struct entry entry = shard_entry_of_origin(shard, home, &origin);
    struct slice answer;
    return sessions_look_entry(&shard->sessions[home], &entry, &answer) == SESSION_DONE &&
           shard_answer_again(shard, &entry, &staged->asker, staged->command);
}

/* Answers and returns true when a replica of the partition has no room for what the write needs. */
static bool refuse_over_memory(struct pipeline *pipeline, const struct replica *replica,
                               struct routed *routed)
{
    struct staged *staged = &routed->staged;
    uint64_t full = here_full_member(pipeline, replica);
    const struct member *member = full != 0 ? members_find(pipeline->members, full) : NULL;
    if (LIKELY(member == NULL) || !pipeline_needs_memory(staged)) {
        return false;
    }
    if (here_answer_again(pipeline, routed)) {
        return true;
    }
    pipeline->writes_refused++;
    pipeline_note_rejected(pipeline, staged);
    struct reply *reply = pipeline_answer_begin(pipeline, staged);
    reply_errorf(reply,
                 "OOM command not allowed when used memory > 'maxmemory'. Node %s is full, which "
                 "holds this partition",
                 member->id);
    pipeline_answer_end(pipeline, staged, reply);
    return true;
}

/* Why this leader cannot log the write, or NULL. */
static ALWAYS_INLINE const char *write_refusal(const struct pipeline *pipeline,
                                               const struct replica *replica,
                                               const struct staged *staged)
{
    const struct consensus *consensus = pipeline->shard->consensus;
    if (UNLIKELY(consensus->disks.unfit_count > 0) &&
        (staged->command->flags & COMMAND_FREES) == 0 && disks_lack_majority(consensus, replica)) {
        return pipeline_disk_full;
    }
    return pipeline_refusal(pipeline, staged);
}

/* A write that has ended a node does not run, but its first answer may be in the log.  A new leader
 * has applied that by now (here_is_locked). */
COLD static void answer_poison(struct pipeline *pipeline, struct routed *routed)
{
    if (!here_answer_again(pipeline, routed)) {
        pipeline_note_rejected(pipeline, &routed->staged);
        pipeline_answer_error(pipeline, &routed->staged, poison_error);
    }
}

static ALWAYS_INLINE enum admission admits(struct pipeline *pipeline, const struct replica *replica,
                                           struct routed *routed)
{
    struct staged *staged = &routed->staged;
    if (poison_has(&pipeline->poison, &routed->origin)) {
        answer_poison(pipeline, routed);
        return ADMISSION_ANSWERED;
    }
    if (routed->is_write && pipeline->hints != NULL &&
        UNLIKELY(refuse_over_memory(pipeline, replica, routed))) {
        return ADMISSION_ANSWERED;
    }
    const char *refused = routed->is_write ? write_refusal(pipeline, replica, staged) : NULL;
    if (UNLIKELY(refused != NULL)) {
        if (here_answer_again(pipeline, routed)) {
            return ADMISSION_ANSWERED;
        }
        if (refused == pipeline_disk_full &&
            disks_await_successor(pipeline->shard->consensus, replica)) {
            return ADMISSION_WAITS;
        }
        pipeline->writes_refused++;
        pipeline_note_rejected(pipeline, staged);
        pipeline_answer_error(pipeline, staged, refused);
        return ADMISSION_ANSWERED;
    }
    bool is_sound = pipeline->shard->damaged_count + pipeline->shard->disputed_count == 0;
    return LIKELY(is_sound) || here_serves(pipeline, routed) ? ADMISSION_RUNS : ADMISSION_ANSWERED;
}

enum admission here_admits(struct pipeline *pipeline, const struct replica *replica,
                           struct routed *routed)
{
    return admits(pipeline, replica, routed);
}

bool here_is_locked(const struct pipeline *pipeline, const struct replica *replica,
                    const struct routed *routed)
{
    const struct shard *shard = pipeline->shard;
    const struct staged *staged = &routed->staged;
    if (LIKELY(!locks_may_be(shard)) || !locks_are_known(shard, replica)) {
        return !locks_are_known(shard, replica) && !MUTANT(MUT_NEW_LEADER_UNAWARE);
    }
    /* What runs over an overlay may look at any key of the group. */
    uint32_t scope = needs_overlay(shard, routed) ? replica->group : routed->scope;
    return locks_hold(shard, &(struct access){ scope, staged->command, staged->argc, staged->argv,
                                               routed->is_write });
}

/* Between two very large writes all others have the disks for themselves, if there are any: for as
 * long as the last one took. */
static bool very_large_may_begin(struct pipeline *pipeline)
{
    struct large_writes *large = &pipeline->large;
    uint64_t now_ms = pipeline->shard->consensus->now_ms;
    if (large->began_ms != 0) {
        uint64_t took_ms = now_ms - large->began_ms;
        bool is_alone = pipeline->shard->entries_applied <= large->applied_before + ALONE_ENTRIES;
        took_ms = took_ms < REST_MS_MAX ? took_ms : REST_MS_MAX;
        large->rest_until_ms = is_alone ? 0 : large->began_ms + 2 * took_ms;
        large->began_ms = 0;
    }
    if (now_ms < large->rest_until_ms) {
        return false;
    }
    large->began_ms = now_ms;
    large->applied_before = pipeline->shard->entries_applied;
    return true;
}

/* True when the write may go into the log now.  Large ones do so one by one and in turn, so that
 * what is small never waits behind many of them: for the disk, the peers, or its own group.  And
 * while no majority answers none does: clients give up and try again, and each attempt would be
 * carried out in the end. */
static bool has_room(struct pipeline *pipeline, const struct replica *replica,
                     const struct routed *routed)
{
    const struct staged *staged = &routed->staged;
    if (UNLIKELY(consensus_is_stuck(pipeline->shard->consensus, replica))) {
        return false;
    }
    size_t size = command_encode_max(staged->argc, staged->argv);
    if (LIKELY(size < LARGE_WRITE_BYTES)) {
        return true;
    }
    bool is_its_turn = (staged->asker.kind == ASKER_REMOTE && staged->asker.remote.link == 0) ||
                       queue_holds(pipeline, replica);
    return (is_its_turn || !forward_holds(pipeline->forward, replica->group)) &&
           raft_uncommitted_bytes(replica->raft) + replica->queued_bytes < GROUP_BACKLOG_BYTES &&
           aof_stats(pipeline->shard->aof).pending_bytes < LOG_BACKLOG_BYTES &&
           (size < VERY_LARGE_WRITE_BYTES || very_large_may_begin(pipeline));
}

/* ── reads ───────────────────────────────────────────────────────────────────────────────────── */

static void read_here(struct pipeline *pipeline, struct replica *replica, struct routed *routed)
{
    struct shard *shard = pipeline->shard;
    struct staged *staged = &routed->staged;
    if (shard->consensus->now_ms >= replica_lease_until_ms(replica) ||
        (routed->follows_writes && replica_has_waiting_reads(replica))) {
        uint64_t behind = routed->follows_writes ? replica->window_last : 0;
        consensus_read(shard->consensus, replica, pipeline_late(pipeline, staged), behind);
        trace_enter(shard->answers.tracer, &staged->asker, PART_MAJORITY);
    } else if ((!replica_is_drained(replica) &&
                (routed->follows_writes || pipeline_meets_due(pipeline, staged))) ||
               replica->commit_index > replica->applied) {
        /* Behind its connection's writes, or those that may have renewed a key. */
        shard_read_behind(shard, replica, pipeline_late(pipeline, staged));
    } else {
        pipeline_read_now(pipeline, staged);
    }
}

/* ── writes ──────────────────────────────────────────────────────────────────────────────────── */

static ALWAYS_INLINE enum propose_result propose(struct pipeline *pipeline, struct replica *replica,
                                                 struct routed *routed,
                                                 const struct command *command, uint32_t argc,
                                                 const struct slice *argv)
{
    struct shard *shard = pipeline->shard;
    struct staged *staged = &routed->staged;
    struct request_origin origin = routed->origin;
    shard_seal_origin(&origin, staged->command, staged->argc, staged->argv);
    struct proposal proposal = {
        .command = command,
        .asked = staged->command,
        .argc = argc,
        .argv = argv,
        .origin = &origin,
        .typed = routed->is_partial ? NULL
                                    : meter_type(shard->meter, command, staged->argv, staged->argc),
        .is_partial = routed->is_partial,
        .asker = staged->asker,
    };
    enum propose_result result = routed->scope >= GROUP_WIDE
                                     ? shard_propose_split(shard, replica, &proposal)
                                 : command->spread == SPREAD_EVERYWHERE
                                     ? shard_propose_clear(shard, routed->scope, &proposal)
                                     : shard_propose_command(shard, routed->scope, &proposal);
    if (LIKELY(result == PROPOSE_OK)) {
        return result;
    }
    mem_free(proposal.typed);
    if (result == PROPOSE_TOO_LARGE) {
        pipeline_answer_error(pipeline, staged, sizes_too_large);
        return PROPOSE_OK;
    }
    return result;
}

static ALWAYS_INLINE enum propose_result
run_admitted(struct pipeline *pipeline, struct replica *replica, struct routed *routed)
{
    struct staged *staged = &routed->staged;
    struct command_ctx ctx;
    if (!routed->is_write) {
        read_here(pipeline, replica, routed);
        return PROPOSE_OK;
    }
    if (!command_needs_prepare(staged->command, staged->argc)) {
        return propose(pipeline, replica, routed, staged->command, staged->argc, staged->argv);
    }
    return pipeline_prepare(pipeline, staged, &ctx)
               ? propose(pipeline, replica, routed, ctx.command, ctx.argc, ctx.argv)
               : PROPOSE_OK;
}

/* Whether a plain write may need more memory than it brings, or changes what later ones need. */
static ALWAYS_INLINE bool bears_on_growth(const struct routed *routed)
{
    const struct staged *staged = &routed->staged;
    return routed->is_write &&
           (growth_kind_of(staged->command) != GROWTH_NONE ||
            staged->command->id == COMMAND_ID_exec || staged->wire_bytes >= LARGE_WRITE_BYTES) &&
           routed->scope < GROUP_WIDE;
}

/* Estimates a plain write, and sets routed->may_not_fit. */
static struct growth estimate(struct pipeline *pipeline, const struct replica *replica,
                              struct routed *routed)
{
    struct shard *shard = pipeline->shard;
    const struct staged *staged = &routed->staged;
    struct growth earlier = promises_open(shard, replica);
    /* Small writes make no promises, but many of them may be building a value. */
    if (!replica_is_drained(replica)) {
        earlier.fresh_bytes += pipeline->forward != NULL
                                   ? raft_uncommitted_bytes(replica->raft) + replica->queued_bytes
                                   : aof_stats(shard->aof).pending_bytes;
    }
    struct growth growth = growth_of(shard->keyspace.partitions[routed->scope], earlier,
                                     staged->command, staged->argc, staged->argv);
    routed->may_not_fit = growth.bytes > GROWTH_IGNORED_BYTES &&
                          feature_is_on(shard->keyspace.cluster_version, FEATURE_LARGE_REQUESTS) &&
                          !promises_are_safe(shard, replica, growth.bytes);
    return growth;
}

__attribute__((noinline)) static enum propose_result
run_growing(struct pipeline *pipeline, struct replica *replica, struct routed *routed)
{
    struct growth growth = estimate(pipeline, replica, routed);
    if (UNLIKELY(routed->may_not_fit)) {
        return PROPOSE_BUSY;
    }
    enum propose_result result = run_admitted(pipeline, replica, routed);
    if (result == PROPOSE_OK) {
        promises_make(pipeline->shard, replica, &growth);
    }
    return result;
}

enum propose_result here_try(struct pipeline *pipeline, struct replica *replica,
                             struct routed *routed)
{
    struct current_request *current = &pipeline->shard->current;
    const struct staged *staged = &routed->staged;
    if (routed->is_write && pipeline->forward != NULL &&
        UNLIKELY(!has_room(pipeline, replica, routed))) {
        return PROPOSE_BUSY;
    }
    enum admission admission = admits(pipeline, replica, routed);
    if (UNLIKELY(admission != ADMISSION_RUNS)) {
        return admission == ADMISSION_WAITS ? PROPOSE_BUSY : PROPOSE_OK;
    }
    current_begin(current, &staged->asker, &routed->origin, staged->argc, staged->argv);
    enum propose_result result = UNLIKELY(bears_on_growth(routed))
                                     ? run_growing(pipeline, replica, routed)
                                     : run_admitted(pipeline, replica, routed);
    current_end(current);
    return result;
}

void here_run(struct pipeline *pipeline, struct replica *replica, struct routed *routed)
{
    bool is_overlaid = needs_overlay(pipeline->shard, routed);
    if (UNLIKELY(is_overlaid) ||
        (UNLIKELY(locks_may_be(pipeline->shard) || replica->applied_term != replica->term) &&
         here_is_locked(pipeline, replica, routed)) ||
        (UNLIKELY(pipeline->queues.count > 0) && queue_holds(pipeline, replica) &&
         (routed->is_write || routed->follows_writes))) {
        if (!is_overlaid && bears_on_growth(routed)) { /* those that need an overlay share one */
            (void)estimate(pipeline, replica, routed);
        }
        queue_add(pipeline, replica, routed, is_overlaid || routed->may_not_fit);
        return;
    }
    enum propose_result result = here_try(pipeline, replica, routed);
    if (LIKELY(result == PROPOSE_OK)) {
        return;
    }
    if (routed->may_not_fit) {
        queue_add(pipeline, replica, routed, /* needs_overlay= */ true);
    } else {
        (result == PROPOSE_BUSY ? route_wait_for_room : route_not_now)(pipeline, routed);
    }
}
