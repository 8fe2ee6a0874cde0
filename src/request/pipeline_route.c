/*
 * pipeline_route.c — a request runs here when this node leads its group, and goes to the leader
 * otherwise.
 *
 *   one group         here_run, or forward_send
 *   several           a transaction across groups (pipeline_span.c).  Before cluster version 0.3,
 *                     and for reads below STRONG, a part for each partition (MGET, DEL ...),
 *                     gathered again; commands that cannot be split then get CROSSSLOT
 *   QUORUM, ALL       the partition's replicas (quorum.h)
 *   ANY reads         this node's own replicas, unless their connection has seen more; of a
 *                     partition that is not held here its leader (seen.h)
 *   KEYS, SCAN ...    with several groups a part for each partition (pipeline_keyspace.c)
 *   CLUSTER DRAIN ... the meta group's leader, who runs the command (pipeline_run_admin)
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
#include "partition/locks.h"
#include "partition/overlay.h"
#include "request/read/quorum.h"
#include "request/read/seen.h"
#include "request/txn/txn.h"

const char route_crossslot[] = "CROSSSLOT Keys in request don't hash to the same slot";

static const uint64_t SESSION_BIT = 1ull << 63; /* a client's number is never 0 */

uint64_t pipeline_session(struct slice client)
{
    return hash_key(client, /* seed= */ 0) | SESSION_BIT;
}

/* ── to the leader ───────────────────────────────────────────────────────────────────────────── */

static uint32_t home_of(const struct shard *shard, const struct routed *routed)
{
    const struct staged *staged = &routed->staged;
    if (LIKELY(routed->scope < GROUP_WIDE) || !routed->is_write || routed->scope == GROUP_META ||
        (staged->command->spread == SPREAD_SPLIT && !staged_is_oversized(shard, staged))) {
        return routed->scope;
    }
    return overlay_home(shard, staged->command, staged->argc, staged->argv);
}

static uint16_t source_of(const struct shard *shard, const struct conn *conn)
{
    bool is_told = conn != NULL && feature_is_on(shard->keyspace.cluster_version, FEATURE_SOURCES);
    return is_told ? (uint16_t)(conn_id(conn) % UINT16_MAX + 1) : 0;
}

static void send_on(struct pipeline *pipeline, const struct routed *routed)
{
    struct forward_request request = {
        .group = routed->scope,
        .command = routed->staged.command,
        .argc = routed->staged.argc,
        .argv = routed->staged.argv,
        .spool = routed->staged.spool,
        .source = source_of(pipeline->shard, routed->staged.conn),
        .home = home_of(pipeline->shard, routed),
        .is_write = routed->is_write,
        .is_pop = routed_is_pop(routed),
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

void route_not_now(struct pipeline *pipeline, const struct routed *routed)
{
    const struct asker *asker = &routed->staged.asker;
    if (asker->kind == ASKER_REMOTE) {
        forward_refuse(pipeline->forward, asker->remote.link, asker->remote.request);
    } else {
        send_on(pipeline, routed);
    }
}

void route_wait_for_room(struct pipeline *pipeline, const struct routed *routed)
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

/* ── behind reads that compare replicas ──────────────────────────────────────────────────────── */

bool route_must_wait(const struct pipeline *pipeline, const struct staged *staged)
{
    if (LIKELY(pipeline->quorum == NULL || conn_owed(staged->conn) == 0)) {
        return false;
    }
    const struct command *command = staged->command;
    uint32_t flags = command == NULL ? 0 : command->flags;
    uint32_t shift = pipeline->shard->consensus->shift;
    bool is_of_one =
        command != NULL && command->first_key == 1 && command->last_key == 1 && staged->argc > 1;
    if (LIKELY(!(span_holds(staged->conn) && span_must_wait(staged)) &&
               !quorum_holds(staged->conn,
                             is_of_one ? staged->place.partition >> shift << shift : UINT32_MAX,
                             (flags & (COMMAND_WRITE | COMMAND_TRANSACTION)) != 0))) {
        return false;
    }
    conn_await_answers(staged->conn);
    return true;
}

bool route_may_follow(const struct late_request *late)
{
    struct conn *conn = late->asker.client.conn;
    return !late->waits_turn &&
           !(span_holds(conn) &&
             span_must_wait(&(struct staged){ .conn = conn, .command = late->command })) &&
           !quorum_holds(conn, UINT32_MAX, /* is_write= */ true);
}

/* ── here or there ───────────────────────────────────────────────────────────────────────────── */

static bool is_one_group(const struct shard *shard)
{
    return consensus_whole(shard->consensus) != NULL;
}

/* It may look at keys of other groups: only an overlay can keep it from that. */
static bool may_leave_group(const struct shard *shard, const struct staged *staged)
{
    return !is_one_group(shard) && (staged->command->flags & COMMAND_MOVABLE_KEYS) != 0 &&
           (command_effect(staged->command, staged->argc, staged->argv) & COMMAND_OTHER_KEYS) != 0;
}

static bool leads(const struct pipeline *pipeline, const struct replica *replica,
                  bool follows_others)
{
    return replica_is_leader(replica) && !replica->has_transfer &&
           !(follows_others && forward_holds(pipeline->forward, replica->group));
}

/* What runs here by way of forward.c.  A read that will wait for its confirmation: what its
 * connection sends next stays behind it.  A write that a late successor may overwrite: it is then
 * sent there.  A pop: if this node is cut off, the next leader is asked what became of it;
 * and a read after such a pop, which has to follow it there. */
static bool is_to_be_kept(const struct pipeline *pipeline, struct replica *replica,
                          const struct routed *routed)
{
    if (routed->is_write) {
        return (replica->has_invited && !MUTANT(MUT_LATE_SUCCESSOR_FORGOTTEN)) ||
               (routed_is_pop(routed) && !replica_is_sole(replica));
    }
    return pipeline->shard->consensus->now_ms >= replica_lease_until_ms(replica) ||
           (routed->follows_writes &&
            (replica_has_waiting_reads(replica) ||
             forward_may_keep_pop(pipeline->forward,
                                  source_of(pipeline->shard, routed->staged.conn))));
}

/* Reads at QUORUM and ALL ask the replicas; behind such a one, others of its connection do so as
 * well, and stay in order.  False: the leader is to be asked. */
static bool ask_replicas(struct pipeline *pipeline, const struct replica *replica,
                         const struct routed *routed)
{
    const struct staged *staged = &routed->staged;
    if (routed->is_write || pipeline->quorum == NULL) {
        return false;
    }
    bool is_level = routed->level == CONSISTENCY_QUORUM || routed->level == CONSISTENCY_ALL;
    if ((LIKELY(!is_level) && !seen_compares(staged->conn, replica->first)) ||
        may_leave_group(pipeline->shard, staged)) {
        return false;
    }
    struct quorum_request request = {
        .group = (staged->command->flags & COMMAND_KEYSPACE) != 0 ? routed->scope : replica->group,
        .command = staged->command,
        .argc = staged->argc,
        .argv = staged->argv,
        .is_all = routed->level == CONSISTENCY_ALL,
        .asker = staged->asker,
    };
    trace_enter(pipeline->shard->answers.tracer, &staged->asker, PART_MAJORITY);
    return quorum_ask(pipeline->quorum, &request);
}

__attribute__((noinline)) static void
route_among_nodes(struct pipeline *pipeline, struct replica *replica, struct routed *routed)
{
    if (UNLIKELY(pipeline->queues.count > 0)) {
        queues_give_back(pipeline);
    }
    if (UNLIKELY(routed->is_again)) {
        send_on(pipeline, routed);
        return;
    }
    if (local_reads_take(pipeline, replica, routed) || ask_replicas(pipeline, replica, routed)) {
        return;
    }
    seen_ask(routed->staged.conn, replica->first);
    if (leads(pipeline, replica, routed->follows_writes) &&
        !is_to_be_kept(pipeline, replica, routed) &&
        !may_leave_group(pipeline->shard, &routed->staged)) {
        here_run(pipeline, replica, routed);
        return;
    }
    if (UNLIKELY(pipeline->queues.count > 0) && routed->follows_writes) {
        queue_pass_on(pipeline, replica);
    }
    send_on(pipeline, routed);
}

void route_one(struct pipeline *pipeline, struct routed *routed)
{
    struct replica *replica = consensus_replica(pipeline->shard->consensus, routed->scope);
    if (pipeline->forward == NULL) { /* there is nobody else to send it to */
        here_run(pipeline, replica, routed);
    } else {
        route_among_nodes(pipeline, replica, routed);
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
static void route_split(struct pipeline *pipeline, struct routed *whole)
{
    struct staged *staged = &whole->staged;
    struct shard *shard = pipeline->shard;
    const struct command *command = staged->command;
    const struct key_parts *parts = shard_split_keys(shard, command, staged->argc, staged->argv);
    if (UNLIKELY(whole->is_write &&
                 parts->has_chunks)) { /* a partition's part would not be atomic */
        pipeline_note_rejected(pipeline, staged);
        pipeline_answer_error(pipeline, staged, sizes_too_large);
        return;
    }
    uint32_t *order = NULL;
    if ((command->flags & COMMAND_BY_KEY) != 0) {
        order = mem_alloc(parts->keys * sizeof(*order));
        memcpy(order, parts->order, parts->keys * sizeof(*order));
    }
    struct gather *gather = gather_new(&staged->asker, command, parts->count, order, parts->keys);
    uint32_t key_step = (uint32_t)command->key_step;
    struct slice *argv = mem_alloc(staged->argc * sizeof(*argv));
    uint32_t start = 0;
    argv[0] = staged->argv[0];
    for (uint32_t i = 0; i < parts->count; i++) {
        uint32_t size = parts->ends[i] - start;
        memcpy(argv + 1, parts->argv + start, size * sizeof(*argv));
        struct routed part = *whole;
        part.staged.argv = argv;
        part.staged.argc = size + 1;
        part.staged.place = (struct key_place){ 0 };
        part.staged.has_asker = true;
        part.staged.asker = gather_part(gather, i, size / key_step);
        part.scope = parts->partitions[i];
        part.is_partial = i + 1 < parts->count;
        start = parts->ends[i];
        route_one(pipeline, &part);
    }
    mem_free(argv);
}

/* Whether a command that can be split fits into one append all the same. */
static bool fits_whole(const struct shard *shard, const struct staged *staged)
{
    enum { PART_BYTES = 128 }; /* what a record takes beside its arguments, at most */
    size_t parts = staged->argc < shard->keyspace.count ? staged->argc : shard->keyspace.count;
    return command_encode_max(staged->argc, staged->argv) + parts * PART_BYTES <=
           shard->consensus->batch_bytes_max;
}

/* The one partition that the request is about; else its group; SCOPE_NONE: there are several. */
static uint32_t scope_of(const struct shard *shard, const struct staged *staged)
{
    const struct command *command = staged->command;
    uint32_t effect = command_effect(command, staged->argc, staged->argv);
    uint32_t first = 0, differing = 0, keys = 0;
    for (struct key_walk walk = { 0 };
         command_key_next(command, staged->argc, staged->argv, &walk);) {
        uint32_t partition = keyspace_partition(&shard->keyspace, staged->argv[walk.at]);
        first = keys++ == 0 ? partition : first;
        differing |= first ^ partition;
    }
    bool is_wider = (effect & (COMMAND_KEYSPACE | COMMAND_OTHER_KEYS)) != 0 ||
                    (staged_is_large(staged) && command->spread == SPREAD_SPLIT);
    if (differing == 0 && keys > 0 && !is_wider) {
        return first;
    }
    uint32_t width = 1u << shard->consensus->shift;
    bool has_overlay = feature_is_on(shard->keyspace.cluster_version, FEATURE_BATCHES);
    bool is_within = is_one_group(shard) ||
                     (differing < width && (effect & COMMAND_KEYSPACE) == 0 && has_overlay);
    return is_within && (command->spread != SPREAD_SPLIT || fits_whole(shard, staged) ||
                         ((effect & COMMAND_WRITE) != 0 && staged_is_oversized(shard, staged)))
               ? group_number(first / width * width, width)
               : SCOPE_NONE;
}

static void route_keys(struct pipeline *pipeline, struct staged *staged, bool is_write)
{
    const struct command *command = staged->command;
    uint32_t scope =
        LIKELY(has_one_key(command)) ? staged->place.partition : scope_of(pipeline->shard, staged);
    struct routed routed = routed_of(pipeline, staged, is_write);
    routed.scope = scope;
    bool is_plain = LIKELY(has_one_key(command) && command->id != COMMAND_ID_readout) &&
                    !(routed.follows_writes &&
                      (span_holds(staged->conn) || pipeline->config->ordered_pipelines));
    if (!is_plain && span_takes(pipeline, &routed)) {
        return;
    }
    if (LIKELY(scope != SCOPE_NONE)) {
        route_one(pipeline, &routed);
    } else if (command->spread == SPREAD_SPLIT) {
        route_split(pipeline, &routed);
    } else {
        pipeline_note_rejected(pipeline, &routed.staged);
        pipeline_answer_error(pipeline, &routed.staged, route_crossslot);
    }
}

/* ── reads ───────────────────────────────────────────────────────────────────────────────────── */

enum consistency pipeline_level(const struct pipeline *pipeline, const struct staged *staged)
{
    if (UNLIKELY((staged->command->flags & COMMAND_TRANSACTION) != 0)) {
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

bool route_may_read_replica(const struct pipeline *pipeline, const struct replica *replica,
                            const struct conn *conn)
{
    return seen_may_read(replica, conn) && !shard_lacks_partition(pipeline->shard, replica);
}

static bool are_any_here(const struct pipeline *pipeline, const struct staged *staged)
{
    const struct shard *shard = pipeline->shard;
    struct replica *whole = consensus_whole(shard->consensus);
    if (span_holds(staged->conn) || locks_hide(shard, group_number(0, shard->keyspace.count),
                                               staged->command, staged->argc, staged->argv)) {
        return false;
    }
    if (whole != NULL) { /* a sole replica loses nothing by answering as the leader */
        return !replica_is_sole(whole) && route_may_read_replica(pipeline, whole, staged->conn);
    }
    bool are_here =
        !may_leave_group(shard, staged) &&
        (command_effect(staged->command, staged->argc, staged->argv) & COMMAND_KEYSPACE) == 0;
    for (struct key_walk walk = { 0 };
         command_key_next(staged->command, staged->argc, staged->argv, &walk);) {
        uint32_t partition = keyspace_partition(&shard->keyspace, staged->argv[walk.at]);
        are_here &= route_may_read_replica(pipeline, consensus_replica(shard->consensus, partition),
                                           staged->conn);
    }
    return are_here;
}

/* An EXEC of answers that are known. */
static bool needs_no_keys(const struct staged *staged)
{
    return command_first_key(staged->command, staged->argc, staged->argv) == NULL &&
           (command_effect(staged->command, staged->argc, staged->argv) &
            (COMMAND_KEYSPACE | COMMAND_OTHER_KEYS)) == 0;
}

void route_read(struct pipeline *pipeline, struct staged *staged)
{
    const struct command *command = staged->command;
    if ((command->flags & COMMAND_KEYSPACE) != 0 && !is_one_group(pipeline->shard)) {
        route_keyspace(pipeline, staged, /* shown= */ NULL);
        return;
    }
    enum consistency level = pipeline_level(pipeline, staged);
    if (needs_no_keys(staged) || MUTANT(MUT_READ_LOCAL) ||
        (level == CONSISTENCY_ANY && are_any_here(pipeline, staged))) {
        pipeline_read_now(pipeline, staged);
        return;
    }
    route_keys(pipeline, staged, /* is_write= */ false);
}

/* ── writes ──────────────────────────────────────────────────────────────────────────────────── */

static void route_each_partition(struct pipeline *pipeline, struct routed *whole)
{
    uint32_t count = pipeline->shard->keyspace.count;
    struct gather *gather =
        gather_new(&whole->staged.asker, whole->staged.command, count, /* order= */ NULL, 0);
    for (uint32_t p = 0; p < count; p++) {
        struct routed part = *whole;
        part.staged.asker = gather_part(gather, p, 0);
        part.scope = p;
        part.is_partial = p + 1 < count;
        route_one(pipeline, &part);
    }
}

/* FLUSHALL, FLUSHDB: one moment; before cluster version 0.3 only in each group. */
static void route_everywhere(struct pipeline *pipeline, struct staged *staged)
{
    struct command_ctx ctx;
    if (staged->command->prepare != NULL && !pipeline_prepare(pipeline, staged, &ctx)) {
        return;
    }
    struct routed whole = routed_of(pipeline, staged, /* is_write= */ true);
    whole.scope = group_number(0, pipeline->shard->keyspace.count);
    if ((consensus_leads_whole(pipeline->shard->consensus) && !here_serves(pipeline, &whole)) ||
        flush_takes(pipeline, &whole)) {
        return;
    }
    if (is_one_group(pipeline->shard)) {
        route_one(pipeline, &whole);
        return;
    }
    whole.scope = SCOPE_NONE;
    if (!span_takes(pipeline, &whole)) {
        route_each_partition(pipeline, &whole);
    }
}

/* Groups have no moment in common before cluster version 0.3. */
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
    } else if (UNLIKELY(staged->command->id == COMMAND_ID_swapdb) &&
               !is_one_group(pipeline->shard) && (!span_is_on(pipeline) || staged->by_slots)) {
        refuse_swapdb(pipeline, staged);
    } else {
        route_keys(pipeline, staged, /* is_write= */ true);
    }
}

void route_to_leader(struct pipeline *pipeline, struct staged *staged)
{
    (void)pipeline_asker(staged);
    struct routed routed = { .staged = *staged, .scope = GROUP_META, .is_write = true };
    route_not_now(pipeline, &routed);
}

/* ── when the groups have changed ────────────────────────────────────────────────────────────── */

static uint32_t scope_again(const struct pipeline *pipeline, const struct forward_request *request)
{
    const struct shard *shard = pipeline->shard;
    const struct command *command = request->command;
    struct staged staged = { .command = command,
                             .argc = request->argc,
                             .argv = request->argv,
                             .wire_bytes = command_encode_max(request->argc, request->argv) };
    bool is_keyspace = (command->flags & COMMAND_KEYSPACE) != 0;
    uint32_t scope = is_keyspace && request->group < GROUP_WIDE ? request->group /* a part */
                                                                : scope_of(shard, &staged);
    bool has_parts = (command->spread == SPREAD_SPLIT && !pipeline_may_span(pipeline, request) &&
                      !(request->is_write && staged_is_oversized(shard, &staged))) ||
                     (is_keyspace && command->id != COMMAND_ID_swapdb);
    /* Who remembers it knows whether it was carried out before. */
    return scope == SCOPE_NONE && !has_parts
               ? overlay_home(shard, command, request->argc, request->argv)
               : scope;
}

bool pipeline_may_stray(const struct pipeline *pipeline, const struct forward_request *request)
{
    struct staged staged = { .command = request->command,
                             .argc = request->argc,
                             .argv = request->argv };
    /* SWAPDB has no parts: it is whole even when it goes to the partition that remembers it. */
    bool is_whole = request->group >= GROUP_WIDE || request->command->id == COMMAND_ID_swapdb;
    return pipeline_may_span(pipeline, request) && !is_one_group(pipeline->shard) &&
           (may_leave_group(pipeline->shard, &staged) ||
            ((request->command->flags & COMMAND_KEYSPACE) != 0
                 ? request->is_write && is_whole
                 : scope_of(pipeline->shard, &staged) == SCOPE_NONE));
}

uint32_t pipeline_scope_again(const struct pipeline *pipeline,
                              const struct forward_request *request)
{
    struct staged staged = { .command = request->command,
                             .argc = request->argc,
                             .argv = request->argv };
    return catalog_is_missed(pipeline, &staged) ? SCOPE_NONE : scope_again(pipeline, request);
}

void pipeline_split_again(struct pipeline *pipeline, const struct forward_request *request,
                          bool may_be_done)
{
    struct routed whole = {
        .staged = { .conn = asker_conn(&request->asker),
                    .command = request->command,
                    .argc = request->argc,
                    .argv = request->argv,
                    .consistency = CONSISTENCY_STRONG,
                    .has_asker = true,
                    .asker = request->asker },
        .is_write = request->is_write,
        .follows_writes = true,
        .is_again = true,
        .origin = request->origin,
    };
    if (catalog_is_missed(pipeline, &whole.staged)) {
        catalog_attach_own(pipeline, &whole.staged);
        whole.scope = scope_again(pipeline, request);
        route_one(pipeline, &whole);
    } else if (request->command->spread == SPREAD_SPLIT) {
        route_split(pipeline, &whole);
    } else if (!request->is_write) {
        route_keyspace(pipeline, &whole.staged, /* shown= */ NULL);
    } else if (!may_be_done && pipeline_may_span(pipeline, request)) {
        pipeline_span(pipeline, request);
    } else if (!may_be_done) {
        route_each_partition(pipeline, &whole);
    } else { /* only one partition would know */
        pipeline_answer_error(pipeline, &whole.staged,
                              "UNKNOWN the group was split before the write was acknowledged; it "
                              "may or may not have taken effect");
    }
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
                       const struct slice *argv, uint32_t scope)
{
    if (LIKELY(has_one_key(command))) {
        return group_owns(scope, keyspace_partition(&shard->keyspace, argv[1]));
    }
    uint32_t effect = command_effect(command, argc, argv);
    bool has_keys = false;
    for (struct key_walk walk = { 0 }; command_key_next(command, argc, argv, &walk);) {
        if (!group_owns(scope, keyspace_partition(&shard->keyspace, argv[walk.at]))) {
            return false;
        }
        has_keys = true;
    }
    if (group_width(scope) == shard->keyspace.count) {
        return true;
    }
    if ((effect & COMMAND_KEYSPACE) != 0) { /* a part, which is about the whole partition */
        return !has_keys && scope < GROUP_WIDE && (command->flags & COMMAND_KEYSPACE) != 0 &&
               command->id != COMMAND_ID_swapdb;
    }
    return (effect & COMMAND_OTHER_KEYS) != 0
               ? feature_is_on(shard->keyspace.cluster_version, FEATURE_BATCHES)
               : has_keys;
}

/* It may have been carried out before the groups changed. */
static void refuse_strange_keys(struct pipeline *pipeline, const struct remote_request *request,
                                struct routed *routed)
{
    struct shard *shard = pipeline->shard;
    if (request->origin.node != 0 && request->group < GROUP_WIDE) {
        shard_seal_origin(&routed->origin, request->command, request->argc, request->argv);
        struct entry entry = shard_entry_of_origin(shard, request->group, &routed->origin);
        struct slice answer;
        bool is_of_parts = request->command->spread == SPREAD_SPLIT &&
                           !origin_is_of_client(&routed->origin) &&
                           sessions_look_entry(&shard->sessions[request->group], &entry, &answer) ==
                               SESSION_DONE &&
                           answer.data[0] == ':';
        if (is_of_parts) { /* this partition knows only its own count */
            pipeline_answer_error(pipeline, &routed->staged,
                                  "UNKNOWN the write was carried out, but its answer was lost when "
                                  "the group was split");
            return;
        }
        if (shard_answer_again(shard, &entry, &routed->staged.asker, request->command)) {
            return;
        }
    }
    pipeline_answer_error(pipeline, &routed->staged, route_crossslot);
}

void pipeline_fetch_remote(const struct pipeline *pipeline, const struct remote_key *keys,
                           uint32_t count)
{
    const struct keyspace *keyspace = &pipeline->shard->keyspace;
    struct kv_wanted wanted[PIPELINE_BATCH];
    ASSERT(count <= PIPELINE_BATCH);
    for (uint32_t i = 0; i < count; i++) {
        uint32_t partition = keys[i].partition < GROUP_WIDE
                                 ? keys[i].partition
                                 : keyspace_partition(keyspace, keys[i].key);
        wanted[i].kv = keyspace->partitions[partition];
        wanted[i].hash = keyspace_hash(keyspace, keys[i].key);
        prefetch_line(wanted[i].kv);
        prefetch_line(&consensus_replica(pipeline->shard->consensus, partition)->role);
    }
    kv_prefetch(wanted, count);
}

void pipeline_run_remote(struct pipeline *pipeline, const struct remote_request *request)
{
    struct shard *shard = pipeline->shard;
    struct replica *replica = consensus_replica(shard->consensus, request->group);
    if (UNLIKELY(pipeline->queues.count > 0)) {
        queues_give_back(pipeline);
    }
    if (replica == NULL || !leads(pipeline, replica, /* follows_others= */ false) ||
        replica->term != request->term) {
        forward_refuse(pipeline->forward, request->link, request->request);
        return;
    }
    if (UNLIKELY(request->is_step)) {
        txns_take_step(pipeline->txns, request);
        return;
    }
    struct routed routed = {
        .staged = {
            .argv = request->argv,
            .argc = request->argc,
            .command = request->command,
            .wire_bytes = request->bytes,
            .spool = request->spool,
            .has_asker = true,
            .asker = {
                .kind = ASKER_REMOTE,
                .part = request->group,
                .remote = { request->link, request->request },
            },
        },
        .scope = request->group,
        .is_write = request->is_write,
        .follows_writes = request->follows_writes,
        .source = request->source,
        .origin = request->origin,
    };
    if ((request->command->flags & COMMAND_KEYSPACE) != 0 && request->group < GROUP_WIDE) {
        routed.staged.place = (struct key_place){ .is_known = true, .partition = request->group };
    }
    pipeline->commands_processed += request->link != 0; /* else it was counted when it came */
    if (request->group == GROUP_META) {
        run_for_cluster(pipeline, &routed.staged);
        return;
    }
    if (!route_keys_belong(shard, request->command, request->argc, request->argv, request->group)) {
        refuse_strange_keys(pipeline, request, &routed);
        return;
    }
    /* What its connection sent before may be waiting for room. */
    if (request->link != 0 && request->follows_writes &&
        UNLIKELY(forward_holds(pipeline->forward, request->group))) {
        route_wait_for_room(pipeline, &routed);
        return;
    }
    struct tracer *tracer = shard->answers.tracer;
    if (request->link != 0 && UNLIKELY(trace_pick(tracer, &tracer->peers, 1) == 0)) {
        (void)pipeline_trace(pipeline, &routed.staged, 1);
    }
    tracer->peers.requests += request->link != 0;
    here_run(pipeline, replica, &routed);
    arena_reset(&pipeline->arena); /* as behind a batch */
}
