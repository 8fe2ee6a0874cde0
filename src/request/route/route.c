/*
 * route.c — sends a request to its Raft group, to the transaction coordinator, or in parts to
 * several groups.
 */
#include "request/route/route.h"

#include "answer/gather.h"
#include "base/compare.h"
#include "base/mem.h"
#include "partition/overlay.h"
#include "request/exec/txn/span_routing.h"
#include "request/exec/txn/txn.h"
#include "request/route/attach_script_code.h"
#include "request/route/many_keys.h"
#include "request/route/plan.h"

const char route_crossslot[] = OVERLAY_OUTSIDE_ERROR;

bool route_to_coordinator(struct dispatch *dispatch, struct request *request)
{
    struct span_plan plan = span_plan(dispatch, request);
    if (UNLIKELY(request->argc > MANY_KEYS_MIN) && plan.is_coordinated &&
        !many_keys_admit(dispatch, request, &plan)) {
        return true;
    }
    return span_run(dispatch, request, plan) != OUTCOME_REPLAN;
}

/* Splits a multi-key command into one request for each partition of its keys, and gathers their
 * replies. */
static void route_split(struct dispatch *dispatch, struct request *request)
{
    struct shard *shard = dispatch->shard;
    const struct command *command = request->command;
    const struct key_parts *parts =
        key_parts_split(&shard->parts, &shard->keyspace, command, request->argc, request->argv);
    if (UNLIKELY(request_is_write(request) && parts->has_chunks)) {
        /* The multi-key write is refused, because its keys in one partition would need several log
         * entries, and so would not be written atomically. */
        request_reject(dispatch, request, request_size_too_large);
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
        part.wire_bytes = min_u64(request->wire_bytes, command_encode_max(part.argc, argv));
        part.place = (struct key_place){ 0 };
        part.has_asker = true;
        part.asker = gather_part(gather, i, size / key_step);
        part.scope = parts->partitions[i];
        part.is_partial = i + 1 < parts->count;
        start = parts->ends[i];
        route_to_group(dispatch, &part);
    }
    mem_free(argv);
}

/* Returns true if the write is worth testing for being a no-op.  A script that follows unanswered
 * requests of its connection is not. */
static inline bool may_be_noop(const struct request *request)
{
    const struct command *command = request->command;
    return command->is_noop != NULL ? !(command->id == COMMAND_ID_set && request->argc == 3)
                                    : (command->flags & COMMAND_SCRIPT) != 0 &&
                                          request_is_write(request) && !request->follows_unanswered;
}

void route_keys(struct dispatch *dispatch, struct request *request, bool is_write)
{
    const struct command *command = request->command;
    uint32_t scope = LIKELY(has_one_key(command)) ? request->place.partition
                                                  : request_scope(dispatch->shard, request);
    request_open(dispatch, request, is_write);
    request->scope = scope;
    bool is_plain = LIKELY(has_one_key(command) && command->id != COMMAND_ID_readout) &&
                    shard_is_one_group(dispatch->shard) &&
                    !(request->follows_unanswered && span_holds(request->conn));
    if (!is_plain && UNLIKELY(request->since_ms != 0) && request->asker.kind == ASKER_CLIENT) {
        /* The request was deferred while it waited for a script's code, so the reply that its
         * connection is still owed may be this request's own. */
        request->follows_unanswered = !asker_has_its_turn(&request->asker);
    }
    if (!is_plain && route_to_coordinator(dispatch, request)) {
        return;
    }
    if (LIKELY(scope != SCOPE_NONE)) {
        if (!may_be_noop(request) || !route_as_read(dispatch, request)) {
            route_to_group(dispatch, request);
        }
    } else if (command->spread == SPREAD_SPLIT) {
        route_split(dispatch, request);
    } else {
        request_reject(dispatch, request, route_crossslot);
    }
}

void route_read(struct dispatch *dispatch, struct request *request)
{
    switch (plan_read(dispatch, request)) {
    case READ_HERE:
        read_now(dispatch, request);
        break;
    case READ_EACH_PARTITION:
        route_keyspace(dispatch, request, /* shown= */ NULL);
        break;
    case READ_BY_KEYS:
        route_keys(dispatch, request, /* is_write= */ false);
        break;
    }
}

void route_each_partition(struct dispatch *dispatch, struct request *whole)
{
    uint32_t count = dispatch->shard->keyspace.count;
    struct gather *gather = gather_new(&whole->asker, whole->command, count, /* order= */ NULL, 0);
    for (uint32_t p = 0; p < count; p++) {
        struct request part = *whole;
        part.asker = gather_part(gather, p, 0);
        part.scope = p;
        part.is_partial = p + 1 < count;
        route_to_group(dispatch, &part);
    }
}

/* ── when the groups have changed ────────────────────────────────────────────────────────────── */

static uint32_t scope_again(const struct dispatch *dispatch, const struct request *request)
{
    const struct shard *shard = dispatch->shard;
    const struct command *command = request->command;
    bool is_keyspace = (command->flags & COMMAND_KEYSPACE) != 0;
    /* A whole-keyspace command that was already narrowed to one partition stays with that
     * partition. */
    uint32_t scope =
        is_keyspace && request->scope < GROUP_WIDE ? request->scope : request_scope(shard, request);
    bool has_parts = (command->spread == SPREAD_SPLIT && !span_is_possible(dispatch, request) &&
                      !(request_is_write(request) && request_is_oversized(request))) ||
                     (is_keyspace && command->id != COMMAND_ID_swapdb);
    /* A request that now spans Raft groups and cannot be split goes to the partition that would
     * have stored its reply for retries, which knows whether it has already run. */
    return scope == SCOPE_NONE && !has_parts
               ? overlay_home(shard, command, request->argc, request->argv)
               : scope;
}

bool route_may_stray(const struct dispatch *dispatch, const struct request *request)
{
    /* SWAPDB is never split: it is the whole command even when it is addressed to the single
     * partition that stores its reply for retries. */
    bool is_whole = request->scope >= GROUP_WIDE || request->command->id == COMMAND_ID_swapdb;
    return span_is_possible(dispatch, request) && !shard_is_one_group(dispatch->shard) &&
           ((request_may_leave_group(dispatch->shard, request) && request->independent_by == 0) ||
            span_keeps_order(dispatch, request) ||
            ((request->command->flags & COMMAND_KEYSPACE) != 0
                 ? request_is_write(request) && is_whole
                 : request_scope(dispatch->shard, request) == SCOPE_NONE));
}

bool route_in_order(struct dispatch *dispatch, const struct request *request, bool is_first)
{
    if (request->asker.kind != ASKER_CLIENT || (is_first && span_holds(request->conn)) ||
        (request->command->flags & COMMAND_KEYSPACE) != 0 || !span_keeps_order(dispatch, request)) {
        return false;
    }
    struct request whole = *request;
    whole.scope = request_scope(dispatch->shard, request);
    /* The request was forwarded in its connection's order, and has to keep that order. */
    whole.follows_unanswered = whole.is_regrouped = true;
    struct span_plan plan = span_plan(dispatch, &whole);
    whole.is_regrouped = false;
    return span_run(dispatch, &whole, plan) != OUTCOME_REPLAN;
}

uint32_t route_scope_again(const struct dispatch *dispatch, const struct request *request)
{
    if (request_bundle_kind(request) > BUNDLE_OF_GROUP) {
        return request->scope;
    }
    return catalog_is_missed(dispatch, request) ? SCOPE_NONE : scope_again(dispatch, request);
}

void route_split_again(struct dispatch *dispatch, const struct request *request, bool may_be_done)
{
    struct request whole = *request;
    whole.consistency = CONSISTENCY_STRONG;
    whole.follows_unanswered = whole.is_regrouped = true;
    if (catalog_is_missed(dispatch, &whole)) {
        catalog_attach_own(dispatch, &whole);
        whole.scope = scope_again(dispatch, request);
        route_to_group(dispatch, &whole);
    } else if (request->command->spread == SPREAD_SPLIT) {
        route_split(dispatch, &whole);
    } else if (request_is_write(request) ? !may_be_done && span_is_possible(dispatch, request)
                                         : txns_may_scan_keys(dispatch->txns, request)) {
        span_strayed(dispatch, request);
    } else if (!request_is_write(request)) {
        route_keyspace(dispatch, &whole, /* shown= */ NULL);
    } else if (!may_be_done) {
        route_each_partition(dispatch, &whole);
    } else {
        /* The write cannot be retried in parts, because only one partition would know whether it
         * has already run. */
        request_fail(dispatch, &whole,
                     "UNKNOWN the group was split before the write was acknowledged; it "
                     "may or may not have taken effect");
    }
}
