/*
 * route.c — a request runs here when this node leads its group, and goes to the leader
 * otherwise.
 *
 *   one group         leader_run, or forward_send
 *   several           a transaction across groups (span.c).  Before cluster version 0.3,
 *                     and for reads below STRONG, a part for each partition (MGET, DEL ...),
 *                     gathered again; commands that cannot be split then get CROSSSLOT
 *   QUORUM, ALL       the partition's replicas (quorum.h)
 *   ANY reads         this node's own replicas, unless their connection has seen more; of a
 *                     partition that is not held here its leader (seen.h)
 *   KEYS, SCAN ...    with several groups a part for each partition (keyspace.c)
 *   CLUSTER DRAIN ... the meta group's leader, who runs the command (admin_run)
 *
 * Requests of one connection keep their order within a group: while earlier ones are with
 * forward.c, later ones follow them there.  So do reads that wait for a confirmed read point.
 */
#include "request/exec/executors.h"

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
#include "request/exec/read/quorum.h"
#include "request/exec/read/seen.h"
#include "request/exec/replies.h"
#include "request/exec/script_code.h"
#include "request/exec/txn/txn.h"

const char route_crossslot[] = "CROSSSLOT Keys in request don't hash to the same slot";

static const uint64_t SESSION_BIT = 1ull << 63; /* a client's number is never 0 */

uint64_t session_of_client(struct slice client)
{
    return hash_key(client, /* seed= */ 0) | SESSION_BIT;
}

/* ── to the leader ───────────────────────────────────────────────────────────────────────────── */

static uint32_t home_of(const struct shard *shard, const struct request *request)
{
    if (LIKELY(request->scope < GROUP_WIDE) || !request->is_write || request->scope == GROUP_META ||
        (request->command->spread == SPREAD_SPLIT && !request_is_oversized(shard, request))) {
        return request->scope;
    }
    return overlay_home(shard, request->command, request->argc, request->argv);
}

static void send_on(struct dispatch *dispatch, struct request *request)
{
    if (request->conn != NULL) { /* else they are what another node has said */
        request->source = source_of(dispatch->shard, request->conn);
        request->is_resp =
            feature_is_on(dispatch->shard->keyspace.cluster_version, FEATURE_GUESTS) &&
            request_is_resp(request);
    }
    request->home = home_of(dispatch->shard, request);
    request->is_pop = request_is_pop(request);
    struct tracer *tracer = dispatch->shard->answers.tracer;
    if (trace_may_be(tracer, &request->asker)) {
        bool is_here =
            replica_is_leader(consensus_replica(dispatch->shard->consensus, request->scope));
        enum request_part here = request->is_write ? PART_QUEUE : PART_MAJORITY;
        trace_enter_found(tracer, &request->asker, is_here ? here : PART_FORWARD);
    }
    forward_send(dispatch->forward, request, dispatch->shard->consensus->now_ms);
}

void route_not_now(struct dispatch *dispatch, struct request *request)
{
    const struct asker *asker = &request->asker;
    if (asker->kind == ASKER_REMOTE) {
        forward_refuse(dispatch->forward, asker->remote.link, asker->remote.request);
    } else {
        send_on(dispatch, request);
    }
}

void route_wait_for_room(struct dispatch *dispatch, struct request *request)
{
    struct forward *forward = dispatch->forward;
    const struct asker *asker = &request->asker;
    bool is_remote = asker->kind == ASKER_REMOTE;
    if (is_remote && (asker->remote.link == 0 || forward_is_full(forward))) {
        forward_refuse(forward, asker->remote.link, asker->remote.request);
    } else {
        send_on(dispatch, request);
    }
}

/* ── here or there ───────────────────────────────────────────────────────────────────────────── */

static bool is_one_group(const struct shard *shard)
{
    return consensus_whole(shard->consensus) != NULL;
}

/* It may look at keys of other groups: only an overlay can keep it from that. */
static bool may_leave_group(const struct shard *shard, const struct request *request)
{
    return !is_one_group(shard) && (request->command->flags & COMMAND_MOVABLE_KEYS) != 0 &&
           (command_effect(request->command, request->argc, request->argv) & COMMAND_OTHER_KEYS) !=
               0;
}

static bool leads(const struct dispatch *dispatch, const struct replica *replica,
                  bool follows_others)
{
    return replica_is_leader(replica) && !replica->has_transfer &&
           !(follows_others && forward_holds(dispatch->forward, replica->group));
}

/* What runs here by way of forward.c.  A read that will wait for its confirmation: what its
 * connection sends next stays behind it.  A write that a late successor may overwrite: it is then
 * sent there.  A pop: if this node is cut off, the next leader is asked what became of it;
 * and a read after such a pop, which has to follow it there. */
static bool is_to_be_kept(const struct dispatch *dispatch, struct replica *replica,
                          const struct request *request)
{
    if (request->is_write) {
        return (replica->has_invited && !MUTANT(MUT_LATE_SUCCESSOR_FORGOTTEN)) ||
               (request_is_pop(request) && !replica_is_sole(replica));
    }
    return dispatch->shard->consensus->now_ms >= replica_lease_until_ms(replica) ||
           (request->follows_writes &&
            (replica_has_waiting_reads(replica) ||
             forward_may_keep_pop(dispatch->forward, source_of(dispatch->shard, request->conn))));
}

/* Reads at QUORUM and ALL ask the replicas; behind such a one, others of its connection do so as
 * well, and stay in order.  False: the leader is to be asked. */
static bool ask_replicas(struct dispatch *dispatch, const struct replica *replica,
                         const struct request *request)
{
    if (request->is_write || dispatch->quorum == NULL) {
        return false;
    }
    bool is_level = request->level == CONSISTENCY_QUORUM || request->level == CONSISTENCY_ALL;
    if ((LIKELY(!is_level) && !seen_compares(request->conn, replica->first)) ||
        may_leave_group(dispatch->shard, request)) {
        return false;
    }
    trace_enter(dispatch->shard->answers.tracer, &request->asker, PART_MAJORITY);
    return quorum_ask(dispatch->quorum, request);
}

__attribute__((noinline)) static void
route_among_nodes(struct dispatch *dispatch, struct replica *replica, struct request *request)
{
    if (UNLIKELY(dispatch->queues.count > 0)) {
        queues_give_back(dispatch);
    }
    if (UNLIKELY(request->is_again)) {
        send_on(dispatch, request);
        return;
    }
    if (local_reads_take(dispatch, replica, request) || ask_replicas(dispatch, replica, request)) {
        return;
    }
    seen_ask(request->conn, replica->first);
    if (leads(dispatch, replica, request->follows_writes) &&
        !is_to_be_kept(dispatch, replica, request) && !may_leave_group(dispatch->shard, request)) {
        leader_run(dispatch, replica, request);
        return;
    }
    if (UNLIKELY(dispatch->queues.count > 0) && request->follows_writes) {
        queue_pass_on(dispatch, replica);
    }
    send_on(dispatch, request);
}

void route_one(struct dispatch *dispatch, struct request *request)
{
    struct replica *replica = consensus_replica(dispatch->shard->consensus, request->scope);
    if (dispatch->forward == NULL) { /* there is nobody else to send it to */
        leader_run(dispatch, replica, request);
    } else {
        route_among_nodes(dispatch, replica, request);
    }
}

void request_plan(const struct dispatch *dispatch, struct request *request, bool is_write)
{
    /* Before it is owed a reply itself. Another node's request has no connection here. */
    request->follows_writes = request->conn != NULL && conn_owed(request->conn) > 0;
    (void)request_asker(request);
    request->is_write = is_write;
    request->level = is_write ? CONSISTENCY_DEFAULT : request_level(dispatch, request);
    request->origin = (struct request_origin){ 0 };
    if (UNLIKELY(request->origin_node != 0) && is_write) {
        request->origin = (struct request_origin){ request->origin_node, SESSION_CLIENT_BOOT,
                                                   request->origin_seq, request->origin_seq, 0 };
    }
    request->is_partial = request->is_again = request->may_not_fit = false;
    request->is_pop = request->is_resp = request->is_step = request->frees_locks = false;
    request->source = 0;
}

/* One part for each partition that the keys lie in. */
static void route_split(struct dispatch *dispatch, struct request *request)
{
    struct shard *shard = dispatch->shard;
    const struct command *command = request->command;
    const struct key_parts *parts = shard_split_keys(shard, command, request->argc, request->argv);
    if (UNLIKELY(request->is_write &&
                 parts->has_chunks)) { /* a partition's part would not be atomic */
        request_reject(dispatch, request, sizes_too_large);
        return;
    }
    uint32_t *order = NULL;
    if ((command->flags & COMMAND_BY_KEY) != 0) {
        order = mem_alloc(parts->keys * sizeof(*order));
        memcpy(order, parts->order, parts->keys * sizeof(*order));
    }
    struct gather *gather = gather_new(&request->asker, command, parts->count, order, parts->keys);
    uint32_t key_step = (uint32_t)command->key_step;
    struct slice *argv = mem_alloc(request->argc * sizeof(*argv));
    uint32_t start = 0;
    argv[0] = request->argv[0];
    for (uint32_t i = 0; i < parts->count; i++) {
        uint32_t size = parts->ends[i] - start;
        memcpy(argv + 1, parts->argv + start, size * sizeof(*argv));
        struct request part = *request;
        part.argv = argv;
        part.argc = size + 1;
        part.place = (struct key_place){ 0 };
        part.has_asker = true;
        part.asker = gather_part(gather, i, size / key_step);
        part.scope = parts->partitions[i];
        part.is_partial = i + 1 < parts->count;
        start = parts->ends[i];
        route_one(dispatch, &part);
    }
    mem_free(argv);
}

/* Whether a command that can be split fits into one append all the same. */
static bool fits_whole(const struct shard *shard, const struct request *request)
{
    enum { PART_BYTES = 128 }; /* what a record takes beside its arguments, at most */
    size_t parts = request->argc < shard->keyspace.count ? request->argc : shard->keyspace.count;
    return command_encode_max(request->argc, request->argv) + parts * PART_BYTES <=
           shard->consensus->batch_bytes_max;
}

/* The one partition that the request is about; else its group; SCOPE_NONE: there are several. */
static uint32_t scope_of(const struct shard *shard, const struct request *request)
{
    const struct command *command = request->command;
    uint32_t effect = command_effect(command, request->argc, request->argv);
    uint32_t first = 0, differing = 0, keys = 0;
    for (struct key_walk walk = { 0 };
         command_key_next(command, request->argc, request->argv, &walk);) {
        uint32_t partition = keyspace_partition(&shard->keyspace, request->argv[walk.at]);
        first = keys++ == 0 ? partition : first;
        differing |= first ^ partition;
    }
    bool is_wider = (effect & (COMMAND_KEYSPACE | COMMAND_OTHER_KEYS)) != 0 ||
                    (request_is_large(request) && command->spread == SPREAD_SPLIT);
    if (differing == 0 && keys > 0 && !is_wider) {
        return first;
    }
    uint32_t width = 1u << shard->consensus->shift;
    bool has_overlay = feature_is_on(shard->keyspace.cluster_version, FEATURE_BATCHES);
    bool is_within = is_one_group(shard) ||
                     (differing < width && (effect & COMMAND_KEYSPACE) == 0 && has_overlay);
    return is_within && (command->spread != SPREAD_SPLIT || fits_whole(shard, request) ||
                         ((effect & COMMAND_WRITE) != 0 && request_is_oversized(shard, request)))
               ? group_number(first / width * width, width)
               : SCOPE_NONE;
}

static void route_keys(struct dispatch *dispatch, struct request *request, bool is_write)
{
    const struct command *command = request->command;
    uint32_t scope = LIKELY(has_one_key(command)) ? request->place.partition
                                                  : scope_of(dispatch->shard, request);
    request_plan(dispatch, request, is_write);
    request->scope = scope;
    bool is_plain = LIKELY(has_one_key(command) && command->id != COMMAND_ID_readout) &&
                    is_one_group(dispatch->shard) &&
                    !(request->follows_writes && span_holds(request->conn));
    if (!is_plain && span_takes(dispatch, request)) {
        return;
    }
    if (LIKELY(scope != SCOPE_NONE)) {
        route_one(dispatch, request);
    } else if (command->spread == SPREAD_SPLIT) {
        route_split(dispatch, request);
    } else {
        request_reject(dispatch, request, route_crossslot);
    }
}

/* ── reads ───────────────────────────────────────────────────────────────────────────────────── */

enum consistency request_level(const struct dispatch *dispatch, const struct request *request)
{
    if (UNLIKELY((request->command->flags & COMMAND_TRANSACTION) != 0)) {
        return CONSISTENCY_STRONG; /* only the leader knows whether a version is the latest */
    }
    if (request->consistency != CONSISTENCY_DEFAULT) {
        return request->consistency;
    }
    enum consistency level = conn_consistency(request->conn);
    level = level != CONSISTENCY_DEFAULT ? level : dispatch->config->consistency;
    /* What is read behind a WATCH must not be older than the versions that EXEC compares. */
    bool is_watching = level == CONSISTENCY_ANY && !conn_is_plain(request->conn);
    return is_watching ? CONSISTENCY_STRONG : level;
}

bool route_may_read_replica(const struct dispatch *dispatch, const struct replica *replica,
                            const struct conn *conn)
{
    return seen_may_read(replica, conn) && !shard_lacks_partition(dispatch->shard, replica);
}

static bool are_any_here(const struct dispatch *dispatch, const struct request *request)
{
    const struct shard *shard = dispatch->shard;
    struct replica *whole = consensus_whole(shard->consensus);
    if (span_holds(request->conn) || locks_hide(shard, group_number(0, shard->keyspace.count),
                                                request->command, request->argc, request->argv)) {
        return false;
    }
    if (whole != NULL) { /* a sole replica loses nothing by answering as the leader */
        return !replica_is_sole(whole) && route_may_read_replica(dispatch, whole, request->conn);
    }
    bool are_here =
        !may_leave_group(shard, request) &&
        (command_effect(request->command, request->argc, request->argv) & COMMAND_KEYSPACE) == 0;
    for (struct key_walk walk = { 0 };
         command_key_next(request->command, request->argc, request->argv, &walk);) {
        uint32_t partition = keyspace_partition(&shard->keyspace, request->argv[walk.at]);
        are_here &= route_may_read_replica(dispatch, consensus_replica(shard->consensus, partition),
                                           request->conn);
    }
    return are_here;
}

/* An EXEC of answers that are known. */
static bool needs_no_keys(const struct request *request)
{
    return command_first_key(request->command, request->argc, request->argv) == NULL &&
           (command_effect(request->command, request->argc, request->argv) &
            (COMMAND_KEYSPACE | COMMAND_OTHER_KEYS)) == 0;
}

void route_read(struct dispatch *dispatch, struct request *request)
{
    const struct command *command = request->command;
    enum consistency level = request_level(dispatch, request);
    if ((command->flags & COMMAND_KEYSPACE) != 0 && !is_one_group(dispatch->shard) &&
        !(level == CONSISTENCY_STRONG && txns_may_survey(dispatch->txns, request))) {
        route_keyspace(dispatch, request, /* shown= */ NULL);
        return;
    }
    if (needs_no_keys(request) || MUTANT(MUT_READ_LOCAL) ||
        (level == CONSISTENCY_ANY && are_any_here(dispatch, request))) {
        read_now(dispatch, request);
        return;
    }
    route_keys(dispatch, request, /* is_write= */ false);
}

/* ── writes ──────────────────────────────────────────────────────────────────────────────────── */

static void route_each_partition(struct dispatch *dispatch, struct request *whole)
{
    uint32_t count = dispatch->shard->keyspace.count;
    struct gather *gather = gather_new(&whole->asker, whole->command, count, /* order= */ NULL, 0);
    for (uint32_t p = 0; p < count; p++) {
        struct request part = *whole;
        part.asker = gather_part(gather, p, 0);
        part.scope = p;
        part.is_partial = p + 1 < count;
        route_one(dispatch, &part);
    }
}

/* FLUSHALL, FLUSHDB: one moment; before cluster version 0.3 only in each group. */
static void route_everywhere(struct dispatch *dispatch, struct request *request)
{
    struct command_ctx ctx;
    if (request->command->prepare != NULL && !request_prepare(dispatch, request, &ctx)) {
        return;
    }
    request_plan(dispatch, request, /* is_write= */ true);
    request->scope = group_number(0, dispatch->shard->keyspace.count);
    if ((consensus_leads_whole(dispatch->shard->consensus) && !leader_serves(dispatch, request)) ||
        flush_takes(dispatch, request)) {
        return;
    }
    if (is_one_group(dispatch->shard)) {
        route_one(dispatch, request);
        return;
    }
    request->scope = SCOPE_NONE;
    if (!span_takes(dispatch, request)) {
        route_each_partition(dispatch, request);
    }
}

/* Groups have no moment in common before cluster version 0.3. */
static void refuse_swapdb(struct dispatch *dispatch, struct request *request)
{
    struct command_ctx ctx;
    if (request_prepare(dispatch, request, &ctx)) {
        request_reject(dispatch, request, "ERR SWAPDB is not allowed in cluster mode");
    }
}

void route_write(struct dispatch *dispatch, struct request *request)
{
    if (request->command->spread == SPREAD_EVERYWHERE) {
        route_everywhere(dispatch, request);
    } else if (UNLIKELY(request->command->id == COMMAND_ID_swapdb) &&
               !is_one_group(dispatch->shard) && (!span_is_on(dispatch) || request->by_slots)) {
        refuse_swapdb(dispatch, request);
    } else {
        route_keys(dispatch, request, /* is_write= */ true);
    }
}

void route_to_leader(struct dispatch *dispatch, struct request *request)
{
    request_plan(dispatch, request, /* is_write= */ true);
    request->scope = GROUP_META;
    request->follows_writes = false; /* the meta group keeps no order, and has no sessions */
    request->origin = (struct request_origin){ 0 };
    route_not_now(dispatch, request);
}

/* ── when the groups have changed ────────────────────────────────────────────────────────────── */

static uint32_t scope_again(const struct dispatch *dispatch, const struct request *request)
{
    const struct shard *shard = dispatch->shard;
    const struct command *command = request->command;
    bool is_keyspace = (command->flags & COMMAND_KEYSPACE) != 0;
    uint32_t scope = is_keyspace && request->scope < GROUP_WIDE ? request->scope /* a part */
                                                                : scope_of(shard, request);
    bool has_parts = (command->spread == SPREAD_SPLIT && !span_is_possible(dispatch, request) &&
                      !(request->is_write && request_is_oversized(shard, request))) ||
                     (is_keyspace && command->id != COMMAND_ID_swapdb);
    /* Who remembers it knows whether it was carried out before. */
    return scope == SCOPE_NONE && !has_parts
               ? overlay_home(shard, command, request->argc, request->argv)
               : scope;
}

bool route_may_stray(const struct dispatch *dispatch, const struct request *request)
{
    /* SWAPDB has no parts: it is whole even when it goes to the partition that remembers it. */
    bool is_whole = request->scope >= GROUP_WIDE || request->command->id == COMMAND_ID_swapdb;
    return span_is_possible(dispatch, request) && !is_one_group(dispatch->shard) &&
           (may_leave_group(dispatch->shard, request) ||
            (span_keeps_order(dispatch, request) && !MUTANT(MUT_SPLIT_LOSES_ORDER)) ||
            ((request->command->flags & COMMAND_KEYSPACE) != 0
                 ? request->is_write && is_whole
                 : scope_of(dispatch->shard, request) == SCOPE_NONE));
}

bool route_in_order(struct dispatch *dispatch, const struct request *request, bool is_first)
{
    if (request->asker.kind != ASKER_CLIENT || (is_first && span_holds(request->conn)) ||
        (request->command->flags & COMMAND_KEYSPACE) != 0 || !span_keeps_order(dispatch, request)) {
        return false;
    }
    struct request whole = *request;
    whole.scope = scope_of(dispatch->shard, request);
    whole.follows_writes = true;
    whole.is_again = false;
    return span_takes(dispatch, &whole);
}

uint32_t route_scope_again(const struct dispatch *dispatch, const struct request *request)
{
    return catalog_is_missed(dispatch, request) ? SCOPE_NONE : scope_again(dispatch, request);
}

void route_split_again(struct dispatch *dispatch, const struct request *request, bool may_be_done)
{
    struct request whole = *request;
    whole.consistency = CONSISTENCY_STRONG;
    whole.follows_writes = whole.is_again = true;
    if (catalog_is_missed(dispatch, &whole)) {
        catalog_attach_own(dispatch, &whole);
        whole.scope = scope_again(dispatch, request);
        route_one(dispatch, &whole);
    } else if (request->command->spread == SPREAD_SPLIT) {
        route_split(dispatch, &whole);
    } else if (request->is_write ? !may_be_done && span_is_possible(dispatch, request)
                                 : txns_may_survey(dispatch->txns, request)) {
        span_strayed(dispatch, request);
    } else if (!request->is_write) {
        route_keyspace(dispatch, &whole, /* shown= */ NULL);
    } else if (!may_be_done) {
        route_each_partition(dispatch, &whole);
    } else { /* only one partition would know */
        request_fail(dispatch, &whole,
                     "UNKNOWN the group was split before the write was acknowledged; it "
                     "may or may not have taken effect");
    }
}

/* ── for other nodes ─────────────────────────────────────────────────────────────────────────── */

/* What the meta group is asked for. */
static void run_for_cluster(struct dispatch *dispatch, struct request *request)
{
    if (command_may_propose(request->command, request->argv, request->argc)) {
        admin_run(dispatch, request);
    } else {
        request_fail(dispatch, request,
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
static void refuse_strange_keys(struct dispatch *dispatch, struct request *request)
{
    struct shard *shard = dispatch->shard;
    if (request->origin.node != 0 && request->scope < GROUP_WIDE) {
        shard_seal_origin(&request->origin, request->command, request->argc, request->argv);
        struct entry entry = shard_entry_of_origin(shard, request->scope, &request->origin);
        struct slice answer;
        bool is_of_parts = request->command->spread == SPREAD_SPLIT &&
                           !origin_is_of_client(&request->origin) &&
                           sessions_look_entry(&shard->sessions[request->scope], &entry, &answer) ==
                               SESSION_DONE &&
                           answer.data[0] == ':';
        if (is_of_parts) { /* this partition knows only its own count */
            request_fail(dispatch, request,
                         "UNKNOWN the write was carried out, but its answer was lost when "
                         "the group was split");
            return;
        }
        if (shard_answer_again(shard, &entry, &request->asker, request->command)) {
            return;
        }
    }
    request_fail(dispatch, request, route_crossslot);
}

void route_fetch_remote(const struct dispatch *dispatch, const struct remote_key *keys,
                        uint32_t count)
{
    const struct keyspace *keyspace = &dispatch->shard->keyspace;
    struct kv_wanted wanted[PIPELINE_BATCH];
    ASSERT(count <= PIPELINE_BATCH);
    for (uint32_t i = 0; i < count; i++) {
        uint32_t partition = keys[i].partition < GROUP_WIDE
                                 ? keys[i].partition
                                 : keyspace_partition(keyspace, keys[i].key);
        wanted[i].kv = keyspace->partitions[partition];
        wanted[i].hash = keyspace_hash(keyspace, keys[i].key);
        prefetch_line(wanted[i].kv);
        prefetch_line(&consensus_replica(dispatch->shard->consensus, partition)->role);
    }
    kv_prefetch(wanted, count);
}

/* A request that arrived in chunks has left the order of its link, so refusing it would not stop
 * those after it. One that waits for a lock would keep its credit from the step that frees it. */
static bool needs_credit(const struct dispatch *dispatch, const struct replica *replica,
                         const struct request *request)
{
    return request->spool == NULL &&
           !(UNLIKELY(locks_may_be(dispatch->shard)) &&
             (queue_holds(dispatch, replica) || leader_is_locked(dispatch, replica, request)));
}

void route_remote(struct dispatch *dispatch, struct request *request)
{
    uint64_t link = request->asker.remote.link;
    struct shard *shard = dispatch->shard;
    struct replica *replica = consensus_replica(shard->consensus, request->scope);
    if (UNLIKELY(dispatch->queues.count > 0)) {
        queues_give_back(dispatch);
    }
    if (replica == NULL || !leads(dispatch, replica, /* follows_others= */ false) ||
        replica->term != request->term) {
        forward_refuse(dispatch->forward, link, request->asker.remote.request);
        return;
    }
    if (UNLIKELY(request->is_step)) {
        txns_take_step(dispatch->txns, request);
        return;
    }
    if ((request->command->flags & COMMAND_KEYSPACE) != 0 && request->scope < GROUP_WIDE) {
        request->place = (struct key_place){ .is_known = true, .partition = request->scope };
    }
    dispatch->commands_processed += link != 0; /* else it was counted when it came */
    if (request->scope == GROUP_META) {
        run_for_cluster(dispatch, request);
        return;
    }
    if (!route_keys_belong(shard, request->command, request->argc, request->argv, request->scope)) {
        refuse_strange_keys(dispatch, request);
        return;
    }
    if (link != 0 && needs_credit(dispatch, replica, request) &&
        UNLIKELY(!replies_have_credit(dispatch, request))) {
        dispatch->commands_processed--; /* it will come again */
        forward_refuse(dispatch->forward, link, request->asker.remote.request);
        return;
    }
    /* What its connection sent before may be waiting for room. */
    if (link != 0 && request->follows_writes &&
        UNLIKELY(forward_holds(dispatch->forward, request->scope))) {
        route_wait_for_room(dispatch, request);
        return;
    }
    struct tracer *tracer = shard->answers.tracer;
    if (link != 0 && UNLIKELY(trace_pick(tracer, &tracer->peers, 1) == 0)) {
        (void)request_trace(dispatch, request, 1);
    }
    tracer->peers.requests += link != 0;
    leader_run(dispatch, replica, request);
    arena_reset(&dispatch->arena); /* as behind a batch */
}
