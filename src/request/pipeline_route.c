/*
 * pipeline_route.c — on a member of a cluster: a request runs here when this node leads its group,
 * and goes to the leader otherwise.
 *
 *   one partition     run_here, or forward_send
 *   several           a part for each (MGET, EXISTS, DEL, MSET ...), gathered again: each part is
 *                     atomic, the whole is not; commands that cannot be split get CROSSSLOT
 *   QUORUM, ALL       the partition's replicas (quorum.h)
 *   ANY reads         this node's own replicas, unless their connection has seen more; of a
 *                     partition that is not held here its leader (seen.h)
 *   KEYS, SCAN ...    a part for each partition (pipeline_keyspace.c)
 *   CLUSTER DRAIN ... the meta group's leader, who runs the command (pipeline_run_admin)
 *
 * A read runs at once under the leader's lease; without one it waits for a confirmed read point
 * (consensus_read).  It also waits for the writes its connection sent before it.
 *
 * Requests of one connection keep their order within a group: while earlier ones are with
 * forward.c, later ones follow them there.  So do reads that wait for a confirmed read point.
 */
#include "request/pipeline_internal.h"

#include "answer/gather.h"
#include "base/assert.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/mutant.h"
#include "base/prefetch.h"
#include "command/command_table.h"
#include "config/config.h"
#include "meta/members.h"
#include "partition/memory/evict.h"
#include "partition/snapshot/snapshots.h"
#include "request/forward/leader_hints.h"
#include "request/read/quorum.h"
#include "request/read/seen.h"

const char route_crossslot[] = "CROSSSLOT Keys in request don't hash to the same slot";

enum {
    LARGE_WRITE_BYTES = 32 << 10,
    VERY_LARGE_WRITE_BYTES = 1 << 20,
    REST_MS_MAX = 100,
    ALONE_ENTRIES = 2,             /* applied while a very large write was: itself and another */
    GROUP_BACKLOG_BYTES = 1 << 20, /* not yet committed: then no large write joins it */
    LOG_BACKLOG_BYTES = 4 << 20,   /* not yet durable, of all groups: likewise */
};

static const uint64_t SESSION_BIT = 1ull << 63; /* a client's number is never 0 */

uint64_t pipeline_session(struct slice client)
{
    return hash_key(client, /* seed= */ 0) | SESSION_BIT;
}

/* ── replicas that differ ────────────────────────────────────────────────────────────────────── */

static void refuse_disputed(struct pipeline *pipeline, struct staged *staged, uint32_t partition)
{
    pipeline_note_rejected(pipeline, staged);
    struct reply *reply = pipeline_answer_begin(pipeline, staged);
    reply_errorf(
        reply,
        "CLUSTERDOWN the replicas of partition %u differ and no majority agrees: only reads "
        "at ANY are answered; see VERIFY %u and the log",
        partition, partition);
    pipeline_answer_end(pipeline, staged, reply);
}

static bool is_disputed(const struct group *group)
{
    return group->disputed != 0;
}

/* A lone node: what it holds of a key's partition is not what it has written; else answers. */
bool pipeline_replicas_agree(struct pipeline *pipeline, struct staged *staged)
{
    const struct shard *shard = pipeline->shard;
    uint32_t partition = pipeline_unfit_partition(shard, staged, is_disputed);
    if (partition != UINT32_MAX) {
        refuse_disputed(pipeline, staged, partition);
    }
    return partition == UINT32_MAX;
}

/* ── here ────────────────────────────────────────────────────────────────────────────────────── */

static void send_on(struct pipeline *pipeline, const struct routed *routed)
{
    struct forward_request request = {
        .group = routed->partition,
        .command = routed->staged.command,
        .argc = routed->staged.argc,
        .argv = routed->staged.argv,
        .is_write = routed->is_write,
        .follows_writes = routed->follows_writes,
        .origin = routed->origin,
        .asker = routed->staged.asker,
    };
    struct tracer *tracer = pipeline->shard->answers.tracer;
    if (trace_may_be(tracer, &request.asker)) {
        bool is_here =
            replica_is_leader(consensus_replica(pipeline->shard->consensus, request.group));
        enum request_part here = routed->is_write ? PART_QUEUE : PART_MAJORITY;
        trace_enter_found(tracer, &request.asker, is_here ? here : PART_FORWARD);
    }
    forward_send(pipeline->forward, &request, pipeline->shard->consensus->now_ms);
}

/* Another leader was elected since the caller looked, or it is too early: nothing was done. */
static void not_now(struct pipeline *pipeline, const struct routed *routed)
{
    const struct asker *asker = &routed->staged.asker;
    if (asker->kind == ASKER_REMOTE) {
        forward_refuse(pipeline->forward, asker->remote.link, asker->remote.request);
    } else {
        send_on(pipeline, routed);
    }
}

/* The group takes nothing more right now.  The request waits here, also that of another node, and
 * runs when there is room (forward.h). */
static void wait_for_room(struct pipeline *pipeline, const struct routed *routed)
{
    struct forward *forward = pipeline->forward;
    const struct asker *asker = &routed->staged.asker;
    bool is_remote = asker->kind == ASKER_REMOTE;
    if (is_remote && (asker->remote.link == 0 || forward_is_full(forward))) {
        forward_refuse(forward, asker->remote.link, asker->remote.request);
    } else {
        send_on(pipeline, routed);
    }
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
    bool is_its_turn = staged->asker.kind == ASKER_REMOTE && staged->asker.remote.link == 0;
    return (is_its_turn || !forward_holds(pipeline->forward, replica->group)) &&
           raft_uncommitted_bytes(replica->raft) + replica->queued_bytes < GROUP_BACKLOG_BYTES &&
           aof_stats(pipeline->shard->aof).pending_bytes < LOG_BACKLOG_BYTES &&
           (size < VERY_LARGE_WRITE_BYTES || very_large_may_begin(pipeline));
}

static void read_here(struct pipeline *pipeline, struct replica *replica, struct routed *routed)
{
    struct shard *shard = pipeline->shard;
    struct staged *staged = &routed->staged;
    uint64_t now_ms = shard->consensus->now_ms;
    if (UNLIKELY(shard->disputed_count > 0) && routed->level != CONSISTENCY_ANY &&
        shard->groups[replica->group].disputed != 0 && !MUTANT(MUT_DISPUTE_SERVED)) {
        refuse_disputed(pipeline, staged, replica->group);
        return;
    }
    bool has_lease = now_ms < replica_lease_until_ms(replica);
    if (!has_lease || (routed->follows_writes && replica_has_waiting_reads(replica))) {
        uint64_t behind = routed->follows_writes ? replica->window_last : 0;
        consensus_read(shard->consensus, replica, pipeline_late(pipeline, staged), behind);
        trace_enter(shard->answers.tracer, &staged->asker, PART_MAJORITY);
    } else if ((replica->window_last > replica->applied &&
                (routed->follows_writes || pipeline_meets_due(pipeline, staged))) ||
               replica->commit_index > replica->applied) {
        shard_read_behind(shard, replica, pipeline_late(pipeline, staged));
    } else {
        pipeline_read_now(pipeline, staged);
    }
}

static void propose_here(struct pipeline *pipeline, struct routed *routed,
                         const struct command *command, uint32_t argc, const struct slice *argv)
{
    struct shard *shard = pipeline->shard;
    struct staged *staged = &routed->staged;
    shard_seal_origin(&routed->origin, staged->command, staged->argc, staged->argv);
    struct proposal proposal = {
        .command = command,
        .asked = staged->command,
        .argc = argc,
        .argv = argv,
        .origin = &routed->origin,
        .typed = routed->is_partial ? NULL
                                    : meter_type(shard->meter, command, staged->argv, staged->argc),
        .is_partial = routed->is_partial,
        .asker = staged->asker,
    };
    enum propose_result result = command->spread == SPREAD_EVERYWHERE
                                     ? shard_propose_clear(shard, routed->partition, &proposal)
                                     : shard_propose_command(shard, routed->partition, &proposal);
    if (result == PROPOSE_OK) {
        return;
    }
    mem_free(proposal.typed);
    if (result == PROPOSE_BUSY) {
        wait_for_room(pipeline, routed);
    } else {
        not_now(pipeline, routed);
    }
}

/* Reads that came over the same way are not confirmed yet: they must not find this write. */
static bool overtakes_reads(const struct replica *replica, const struct routed *routed)
{
    const struct asker *asker = &routed->staged.asker;
    const struct pending_queue *reads = &replica->reads;
    /* Those of our own clients' connections are with forward.c, and so is what follows them. */
    if (LIKELY(reads->head == reads->tail) || !routed->follows_writes ||
        asker->kind != ASKER_REMOTE || MUTANT(MUT_WRITE_BEFORE_READ)) {
        return false;
    }
    for (uint64_t at = reads->head; at != reads->tail; at++) {
        const struct asker *before = &pending_at(reads, at)->asker;
        if (before->kind == ASKER_REMOTE && before->remote.link == asker->remote.link) {
            return true;
        }
    }
    return false;
}

/* Answers and returns true when a replica of the partition has no room for what the write needs. */
static bool refuse_over_memory(struct pipeline *pipeline, const struct replica *replica,
                               struct staged *staged)
{
    uint64_t at = 0;
    uint64_t full = leader_hints_full_member(pipeline->hints, raft_config(replica->raft, &at));
    if (UNLIKELY(evict_is_full(pipeline->evict))) { /* the hints hear of it with the next sample */
        full = pipeline->shard->consensus->options.node;
    }
    const struct member *member = full != 0 ? members_find(pipeline->members, full) : NULL;
    if (LIKELY(member == NULL) || !pipeline_needs_memory(staged)) {
        return false;
    }
    bool is_self = full == pipeline->shard->consensus->options.node;
    if (is_self ? !evict_is_full(pipeline->evict)
                : budget_has_room(&pipeline->evict->budget, full)) {
        return false; /* enough was deleted since it said so */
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

static void write_here(struct pipeline *pipeline, struct replica *replica, struct routed *routed)
{
    struct staged *staged = &routed->staged;
    const struct command *command = staged->command;
    if (UNLIKELY(overtakes_reads(replica, routed))) {
        not_now(pipeline, routed); /* the asker tries again in a moment, in order */
        return;
    }
    if (UNLIKELY(!has_room(pipeline, replica, routed))) {
        wait_for_room(pipeline, routed);
        return;
    }
    if (UNLIKELY(refuse_over_memory(pipeline, replica, staged))) {
        return;
    }
    const char *refused = pipeline_refusal(pipeline, staged);
    if (refused != NULL) {
        pipeline->writes_refused++;
        pipeline_note_rejected(pipeline, staged);
        pipeline_answer_error(pipeline, staged, refused);
        return;
    }
    if (!command_needs_prepare(command, staged->argc)) {
        propose_here(pipeline, routed, command, staged->argc, staged->argv);
        return;
    }
    struct command_ctx ctx;
    if (!pipeline_prepare(pipeline, staged, &ctx)) {
        return;
    }
    propose_here(pipeline, routed, ctx.command, ctx.argc, ctx.argv);
}

static void run_here(struct pipeline *pipeline, struct replica *replica, struct routed *routed)
{
    if (routed->is_write) {
        write_here(pipeline, replica, routed);
    } else {
        read_here(pipeline, replica, routed);
    }
}

/* ── behind reads that compare replicas ──────────────────────────────────────────────────────── */

bool route_must_wait(const struct pipeline *pipeline, const struct staged *staged)
{
    if (LIKELY(pipeline->quorum == NULL || conn_owed(staged->conn) == 0)) {
        return false;
    }
    const struct command *command = staged->command;
    uint32_t flags = command == NULL ? 0 : command->flags;
    bool is_of_one =
        command != NULL && command->first_key == 1 && command->last_key == 1 && staged->argc > 1;
    if (LIKELY(!quorum_holds(staged->conn, is_of_one ? staged->place.partition : UINT32_MAX,
                             (flags & (COMMAND_WRITE | COMMAND_TRANSACTION)) != 0))) {
        return false;
    }
    conn_await_answers(staged->conn);
    return true;
}

bool route_may_follow(const struct late_request *late)
{
    return !late->waits_turn &&
           !quorum_holds(late->asker.client.conn, UINT32_MAX, /* is_write= */ true);
}

/* ── here or there ───────────────────────────────────────────────────────────────────────────── */

static bool leads(const struct pipeline *pipeline, const struct replica *replica,
                  bool follows_others)
{
    return replica_is_leader(replica) && !replica->has_transfer &&
           !(follows_others && forward_holds(pipeline->forward, replica->group));
}

/* What runs here by way of forward.c.  A read that will wait for its confirmation: what its
 * connection sends next stays behind it.  A write that a late successor may overwrite: it is then
 * sent there. */
static bool is_to_be_kept(const struct pipeline *pipeline, struct replica *replica,
                          const struct routed *routed)
{
    if (routed->is_write) {
        return replica->has_invited && !MUTANT(MUT_LATE_SUCCESSOR_FORGOTTEN);
    }
    return pipeline->shard->consensus->now_ms >= replica_lease_until_ms(replica) ||
           (routed->follows_writes && replica_has_waiting_reads(replica));
}

/* Reads at QUORUM and ALL ask the replicas; behind such a one, others of its connection do so as
 * well, and stay in order.  False: the leader is to be asked. */
static bool ask_replicas(struct pipeline *pipeline, const struct routed *routed)
{
    const struct staged *staged = &routed->staged;
    if (routed->is_write || pipeline->quorum == NULL) {
        return false;
    }
    bool is_level = routed->level == CONSISTENCY_QUORUM || routed->level == CONSISTENCY_ALL;
    if (LIKELY(!is_level) && !seen_compares(staged->conn, routed->partition)) {
        return false;
    }
    struct quorum_request request = {
        .group = routed->partition,
        .command = staged->command,
        .argc = staged->argc,
        .argv = staged->argv,
        .is_all = routed->level == CONSISTENCY_ALL,
        .asker = staged->asker,
    };
    trace_enter(pipeline->shard->answers.tracer, &staged->asker, PART_MAJORITY);
    return quorum_ask(pipeline->quorum, &request);
}

void route_one(struct pipeline *pipeline, struct routed *routed)
{
    if (ask_replicas(pipeline, routed)) {
        return;
    }
    struct replica *replica = consensus_replica(pipeline->shard->consensus, routed->partition);
    seen_ask(routed->staged.conn, routed->partition);
    if (leads(pipeline, replica, routed->follows_writes) &&
        !is_to_be_kept(pipeline, replica, routed)) {
        run_here(pipeline, replica, routed);
    } else {
        send_on(pipeline, routed);
    }
}

struct routed routed_of(const struct pipeline *pipeline, struct staged *staged, bool is_write)
{
    bool has_earlier = conn_owed(staged->conn) > 0; /* before this one has a place of its own */
    (void)pipeline_asker(staged);
    return (struct routed){
        .staged = *staged,
        .is_write = is_write,
        .level = is_write ? CONSISTENCY_DEFAULT : pipeline_level(pipeline, staged),
        .follows_writes = has_earlier,
        .origin = is_write ? pipeline_origin(staged) : (struct request_origin){ 0 },
    };
}

/* One part for each partition that the keys lie in. */
static void route_split(struct pipeline *pipeline, struct staged *staged, bool is_write)
{
    struct shard *shard = pipeline->shard;
    const struct command *command = staged->command;
    const struct key_parts *parts = shard_split_keys(shard, command, staged->argc, staged->argv);
    if (UNLIKELY(is_write && parts->has_chunks)) { /* a partition's part would not be atomic */
        pipeline_note_rejected(pipeline, staged);
        pipeline_answer_error(pipeline, staged, pipeline_too_large);
        return;
    }
    struct routed whole = routed_of(pipeline, staged, is_write);
    uint32_t *order = NULL;
    if ((command->flags & COMMAND_BY_KEY) != 0) {
        order = mem_alloc(parts->keys * sizeof(*order));
        memcpy(order, parts->order, parts->keys * sizeof(*order));
    }
    struct gather *gather =
        gather_new(&whole.staged.asker, command, parts->count, order, parts->keys);
    uint32_t key_step = (uint32_t)command->key_step;
    struct slice *argv = mem_alloc(staged->argc * sizeof(*argv));
    uint32_t start = 0;
    argv[0] = staged->argv[0];
    for (uint32_t i = 0; i < parts->count; i++) {
        uint32_t size = parts->ends[i] - start;
        memcpy(argv + 1, parts->argv + start, size * sizeof(*argv));
        struct routed part = whole;
        part.staged.argv = argv;
        part.staged.argc = size + 1;
        part.staged.place = (struct key_place){ 0 };
        part.staged.has_asker = true;
        part.staged.asker = gather_part(gather, i, size / key_step);
        part.partition = parts->partitions[i];
        part.is_partial = i + 1 < parts->count;
        start = parts->ends[i];
        route_one(pipeline, &part);
    }
    mem_free(argv);
}

/* It is argv[1], and staging has found its partition. */
static bool has_one_key(const struct command *command)
{
    return command->first_key == 1 && command->last_key == 1 &&
           (command->flags & (COMMAND_MOVABLE_KEYS | COMMAND_KEYSPACE)) == 0;
}

static void route_keys(struct pipeline *pipeline, struct staged *staged, bool is_write)
{
    const struct command *command = staged->command;
    if (LIKELY(has_one_key(command))) {
        struct routed routed = routed_of(pipeline, staged, is_write);
        routed.partition = staged->place.partition;
        route_one(pipeline, &routed);
        return;
    }
    const struct slice *key = command_first_key(command, staged->argc, staged->argv);
    ASSERT(key != NULL);
    bool is_whole = !staged_is_large(staged) || command->spread != SPREAD_SPLIT;
    if (is_whole &&
        pipeline_is_one_partition(pipeline->shard, command, staged->argc, staged->argv)) {
        struct routed routed = routed_of(pipeline, staged, is_write);
        routed.partition = keyspace_partition(&pipeline->shard->keyspace, *key);
        route_one(pipeline, &routed);
    } else if (command->spread == SPREAD_SPLIT) {
        route_split(pipeline, staged, is_write);
    } else {
        pipeline_note_rejected(pipeline, staged);
        pipeline_answer_error(pipeline, staged, route_crossslot);
    }
}

/* ── reads ───────────────────────────────────────────────────────────────────────────────────── */

enum consistency pipeline_level(const struct pipeline *pipeline, const struct staged *staged)
{
    if (UNLIKELY((staged->command->flags & COMMAND_TRANSACTION) != 0) &&
        pipeline->shard->consensus != NULL) {
        return CONSISTENCY_STRONG; /* only the leader knows whether a version is the latest */
    }
    if (staged->consistency != CONSISTENCY_DEFAULT) {
        return staged->consistency;
    }
    enum consistency level = conn_consistency(staged->conn);
    level = level != CONSISTENCY_DEFAULT ? level : pipeline->config->consistency;
    /* What is read behind a WATCH must not be older than the versions that EXEC compares. */
    bool is_watching = level == CONSISTENCY_ANY && !conn_is_plain(staged->conn);
    return is_watching ? CONSISTENCY_STRONG : level;
}

static bool are_any_here(const struct pipeline *pipeline, const struct staged *staged)
{
    const struct shard *shard = pipeline->shard;
    bool are_here = true;
    for (struct key_walk walk = { 0 };
         command_key_next(staged->command, staged->argc, staged->argv, &walk);) {
        uint32_t partition = keyspace_partition(&shard->keyspace, staged->argv[walk.at]);
        are_here &= seen_may_read(consensus_replica(shard->consensus, partition), staged->conn);
    }
    return are_here;
}

/* True when it looks at keys that may lie anywhere (SORT k BY w_*): then it answers. */
static bool refuse_other_keys(struct pipeline *pipeline, struct staged *staged)
{
    if (LIKELY((staged->command->flags & (COMMAND_MOVABLE_KEYS | COMMAND_OTHER_KEYS)) == 0) ||
        (command_effect(staged->command, staged->argc, staged->argv) & COMMAND_OTHER_KEYS) == 0) {
        return false;
    }
    pipeline_note_rejected(pipeline, staged);
    pipeline_answer_error(pipeline, staged, route_crossslot);
    return true;
}

void route_read(struct pipeline *pipeline, struct staged *staged)
{
    const struct command *command = staged->command;
    if (refuse_other_keys(pipeline, staged)) {
        return;
    }
    if ((command->flags & COMMAND_KEYSPACE) != 0) {
        route_keyspace(pipeline, staged, /* shown= */ NULL);
        return;
    }
    enum consistency level = pipeline_level(pipeline, staged);
    bool is_local = command_first_key(command, staged->argc, staged->argv) == NULL ||
                    MUTANT(MUT_READ_LOCAL) ||
                    (level == CONSISTENCY_ANY && are_any_here(pipeline, staged));
    if (is_local) {
        pipeline_read_now(pipeline, staged);
        return;
    }
    /* The common case without copies: one key, led here, under a lease, nothing before it. */
    bool is_strong = level == CONSISTENCY_STRONG || level == CONSISTENCY_ANY;
    if (staged->place.is_known && conn_owed(staged->conn) == 0 && command->last_key == 1 &&
        is_strong && LIKELY(pipeline->shard->disputed_count == 0)) {
        struct replica *replica =
            consensus_replica(pipeline->shard->consensus, staged->place.partition);
        if (replica_may_read(replica, pipeline->shard->consensus->now_ms) &&
            (replica->window_last <= replica->applied || !pipeline_meets_due(pipeline, staged))) {
            pipeline_read_now(pipeline, staged);
            return;
        }
    }
    route_keys(pipeline, staged, /* is_write= */ false);
}

/* ── writes ──────────────────────────────────────────────────────────────────────────────────── */

/* FLUSHALL: every partition by itself. */
static void route_everywhere(struct pipeline *pipeline, struct staged *staged)
{
    struct command_ctx ctx;
    if (staged->command->prepare != NULL && !pipeline_prepare(pipeline, staged, &ctx)) {
        return;
    }
    if (flush_takes(pipeline, staged)) {
        return;
    }
    uint32_t count = pipeline->shard->keyspace.count;
    struct routed whole = routed_of(pipeline, staged, /* is_write= */ true);
    struct gather *gather =
        gather_new(&whole.staged.asker, staged->command, count, /* order= */ NULL, 0);
    for (uint32_t p = 0; p < count; p++) {
        struct routed part = whole;
        part.staged.asker = gather_part(gather, p, 0);
        part.partition = p;
        part.is_partial = p + 1 < count;
        route_one(pipeline, &part);
    }
}

/* Partitions have no moment in common at which all of them could change. */
static void refuse_swapdb(struct pipeline *pipeline, struct staged *staged)
{
    struct command_ctx ctx;
    if (pipeline_prepare(pipeline, staged, &ctx)) {
        pipeline_note_rejected(pipeline, staged);
        pipeline_answer_error(pipeline, staged, "ERR SWAPDB is not allowed in cluster mode");
    }
}

void route_write(struct pipeline *pipeline, struct staged *staged)
{
    if (staged->command->spread == SPREAD_EVERYWHERE) {
        route_everywhere(pipeline, staged);
    } else if (staged->command->id == COMMAND_ID_swapdb) {
        refuse_swapdb(pipeline, staged);
    } else if (!refuse_other_keys(pipeline, staged)) {
        route_keys(pipeline, staged, /* is_write= */ true);
    }
}

void route_to_leader(struct pipeline *pipeline, struct staged *staged)
{
    (void)pipeline_asker(staged);
    struct routed routed = { .staged = *staged, .partition = GROUP_META, .is_write = true };
    not_now(pipeline, &routed);
}

/* ── for other nodes ─────────────────────────────────────────────────────────────────────────── */

/* What the meta group is asked for. */
static void run_for_cluster(struct pipeline *pipeline, struct staged *staged)
{
    if (command_may_propose(staged->command, staged->argv, staged->argc)) {
        pipeline_run_admin(pipeline, staged);
    } else {
        pipeline_answer_error(pipeline, staged,
                              "ERR the cluster's leader does not take this command from others: it "
                              "is of another version");
    }
}

bool route_keys_belong(const struct shard *shard, const struct command *command, uint32_t argc,
                       const struct slice *argv, uint32_t partition)
{
    if (LIKELY(has_one_key(command))) {
        return keyspace_partition(&shard->keyspace, argv[1]) == partition;
    }
    uint32_t effect = command_effect(command, argc, argv);
    bool has_keys = false;
    for (struct key_walk walk = { 0 }; command_key_next(command, argc, argv, &walk);) {
        if (keyspace_partition(&shard->keyspace, argv[walk.at]) != partition) {
            return false;
        }
        has_keys = true;
    }
    /* A command about the whole partition has none. */
    bool is_about_all = (effect & COMMAND_KEYSPACE) != 0;
    return has_keys != is_about_all && (effect & COMMAND_OTHER_KEYS) == 0;
}

void pipeline_fetch_remote(const struct pipeline *pipeline, const struct remote_key *keys,
                           uint32_t count)
{
    const struct keyspace *keyspace = &pipeline->shard->keyspace;
    struct kv_wanted wanted[PIPELINE_BATCH];
    ASSERT(count <= PIPELINE_BATCH);
    for (uint32_t i = 0; i < count; i++) {
        wanted[i].kv = keyspace->partitions[keys[i].partition];
        wanted[i].hash = keyspace_hash(keyspace, keys[i].key);
        prefetch_line(wanted[i].kv);
        prefetch_line(&consensus_replica(pipeline->shard->consensus, keys[i].partition)->role);
    }
    kv_prefetch(wanted, count);
}

void pipeline_run_remote(struct pipeline *pipeline, const struct remote_request *request)
{
    struct shard *shard = pipeline->shard;
    struct replica *replica = consensus_replica(shard->consensus, request->group);
    if (replica == NULL || !leads(pipeline, replica, /* follows_others= */ false) ||
        replica->term != request->term) {
        forward_refuse(pipeline->forward, request->link, request->request);
        return;
    }
    struct routed routed = {
        .staged = {
            .argv = request->argv,
            .argc = request->argc,
            .command = request->command,
            .has_asker = true,
            .asker = {
                .kind = ASKER_REMOTE,
                .part = request->group,
                .remote = { request->link, request->request },
            },
        },
        .partition = request->group,
        .is_write = request->is_write,
        .follows_writes = request->follows_writes,
        .origin = request->origin,
    };
    if ((request->command->flags & COMMAND_KEYSPACE) != 0) {
        routed.staged.place = (struct key_place){ .is_known = true, .partition = request->group };
    }
    pipeline->commands_processed++;
    if (request->group == GROUP_META) {
        run_for_cluster(pipeline, &routed.staged);
        return;
    }
    if (!route_keys_belong(shard, request->command, request->argc, request->argv, request->group)) {
        pipeline_answer_error(pipeline, &routed.staged, route_crossslot);
        return;
    }
    /* What its connection sent before may be waiting for room. */
    if (request->link != 0 && request->follows_writes &&
        UNLIKELY(forward_holds(pipeline->forward, request->group))) {
        wait_for_room(pipeline, &routed);
        return;
    }
    struct tracer *tracer = shard->answers.tracer;
    if (request->link != 0 && UNLIKELY(trace_pick(tracer, &tracer->peers, 1) == 0)) {
        (void)pipeline_trace(pipeline, &routed.staged, 1);
    }
    tracer->peers.requests += request->link != 0;
    run_here(pipeline, replica, &routed);
    arena_reset(&pipeline->arena); /* as behind a batch */
}
