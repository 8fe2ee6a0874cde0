/*
 * reroute_after_split.c — reroutes the forwarded requests that are unanswered when Raft groups
 * split or merge.
 *
 * Each request goes to the queue of the group that now owns its keys, in order of arrival.  A
 * request whose keys are now in several groups goes to the partition that would have recorded it.
 * If it was not carried out, it comes back from there, and becomes a transaction across groups.
 * Meanwhile the later requests of its connection are *parked*: held in a queue that sends nothing.
 *
 * A read of all keys that must not be resent (forward_read_retries.c) is parked too, and not split,
 * until its former leader has answered or refused it.  So is a flush that may have been accepted.
 * A request for all keys that follows a parked request waits until its turn has come.
 *
 * In an ordered pipeline all requests but the first are parked.  A request that may have been
 * carried out is resent alone, when its turn has come.  The others go to the transaction
 * coordinator together.
 *
 * A request for independent keys parks nothing, unless its keys are now in several groups.  It may
 * have overtaken other requests of its connection, so those are not always queued in their order.
 */
#include "request/remote/remote.h"

#include "partition/logged_reads.h"
#include "partition/overlay.h"
#include "request/common/read_your_writes.h"
#include "request/exec/forward/forward_internal.h"
#include "request/exec/txn/span_routing.h"
#include "request/route/route.h"
#include "services/table.h"

/* A read may be split into one request per partition.  Once this many forwarded requests are held,
 * no further read is split. */
enum { SPLIT_KEPT_MAX = 1 << 21 };

static void groups_begin_anew(struct forward *forward, uint64_t awaited_ms)
{
    const struct consensus *consensus = forward->consensus;
    for (uint32_t i = 0; i + 1 < forward->groups_count; i++) {
        struct kept_group *group = &forward->groups[i];
        list_remove(&group->in_list);
        *group = (struct kept_group){
            .number = i + 1 < consensus->count ? consensus->replicas[i]->group : GROUP_META,
            .awaited_ms = awaited_ms,
        };
        list_init(&group->requests);
        list_init(&group->overdue);
        list_init(&group->in_list);
        group->cursor = &group->requests;
    }
}

/* Frees a forwarded request that is in no group's queue, without answering it. */
static void drop(struct forward *forward, struct kept *kept)
{
    kept->request.scope = 0;
    forward_enqueue(forward, kept);
    forward_settle(forward, kept);
}

struct request kept_as_given(const struct kept *kept)
{
    struct request request = kept->request;
    request.conn = asker_conn(&request.asker);
    if (request_only_reads(&request) && !kind_is_step(request.kind)) {
        request_become(&request, REQUEST_READ);
    }
    if (!request_runs_once(&request)) {
        /* A resent read has to be answered by its leader. */
        request.level = CONSISTENCY_STRONG;
    }
    request.origin = kept_is_numbered(kept) || !request_runs_once(&request)
                         ? (struct request_origin){ 0 }
                         : request.origin;
    return request;
}

bool kept_has_strayed(struct forward *forward, struct kept *kept, struct slice resp)
{
    /* A blocking pop that waits at its leader (block/leader_side_pop_sender.h) cannot become a
     * transaction, because only its partition knows its sequence number. */
    bool is_standing = origin_is_of_node(&kept->request.origin) && !kept_is_numbered(kept);
    if (kind_is_step(kept->request.kind) || is_standing || !overlay_answer_is_outside(resp)) {
        return false;
    }
    struct request request = kept_as_given(kept);
    if (kept->request.kind == REQUEST_SHADOW || !span_is_possible(forward->dispatch, &request)) {
        return false;
    }
    if (independent_has_script(&request) &&
        !independent_note_strayed(forward->dispatch, &request)) {
        kept->doubts = 0;
        kept_fail(forward, kept, independent_strayed_error);
        return true;
    }
    if (kept->is_judged) {
        /* The read fails, because the transaction coordinator would run it after its connection's
         * later writes. */
        kept_fail(forward, kept, READ_LOST_ITS_PLACE);
        return true;
    }
    /* No earlier attempt has run, or its partition would have recognised the retry and repeated the
     * first reply. */
    kept->doubts = 0;
    span_strayed(forward->dispatch, &request);
    forward_settle(forward, kept);
    return true;
}

/* Returns true if the connection's later requests have to be held back (parked), because this one
 * may still become a cross-group transaction. */
static bool may_stray(struct forward *forward, const struct kept *kept, struct conn *conn)
{
    struct request request = kept_as_given(kept);
    return conn != NULL && route_may_stray(forward->dispatch, &request);
}

static void park_behind(struct forward *forward, struct conn *conn)
{
    if (conn != NULL) {
        forward->has_parked = true;
        conn_info(conn)->order.parking = CONN_PARKS;
        conn_await_answers(conn);
    }
}

static void park(struct forward *forward, struct kept *kept)
{
    kept->group = &forward->parked;
    list_push(&forward->parked.requests, &kept->in_group);
}

static bool parks(const struct forward *forward, const struct conn *conn)
{
    return forward->has_parked && conn != NULL && conn_state(conn)->order.parking == CONN_PARKS;
}

static void enqueue_or_park(struct forward *forward, struct kept *kept)
{
    struct conn *conn = asker_conn(&kept->request.asker);
    if (parks(forward, conn)) {
        park(forward, kept);
        return;
    }
    forward_enqueue(forward, kept);
    if (may_stray(forward, kept, conn)) {
        park_behind(forward, conn);
    }
}

/* Returns true if a request whose keys now span groups can be neither split nor resent, so that
 * only its former leader's answer can complete it. */
static bool awaits_former_leader(const struct kept *kept)
{
    return request_runs_once(&kept->request)
               ? kept->doubts > 0 && kept->request.command->spread == SPREAD_EVERYWHERE
               : kept->is_exposed;
}

static void sort_anew(struct forward *forward, struct kept *kept)
{
    struct request request = kept_as_given(kept);
    list_push(&forward->ages, &kept->in_age);
    if (kept_is_numbered(kept)) {
        list_push(&forward->writes, &kept->in_writes);
    }
    if (kept->request.asker.kind == ASKER_REMOTE) {
        /* Another node's request is dropped here, because that node resends it. */
        if (kept->doubts == 0) {
            forward_refuse(forward, kept->request.asker.remote.link,
                           kept->request.asker.remote.request);
        }
        drop(forward, kept);
        return;
    }
    /* A logged copy of a read (shadow) is dropped, since it could pass earlier writes that are held
     * back. */
    if (kept->request.kind == REQUEST_SHADOW) {
        drop(forward, kept);
        return;
    }
    /* A request that is held back (parked) stays so.  The request that it waits for may have moved
     * to the transaction coordinator, and so not be in this list. */
    if (kept->group == &forward->parked) {
        park_behind(forward, asker_conn(&kept->request.asker));
    }
    uint32_t scope =
        kind_is_step(request.kind) ? request.scope : route_scope_again(forward->dispatch, &request);
    /* Flushes, KEYS and DBSIZE go to the transaction coordinator as a whole.  It would run one
     * right after its connection's earlier request, skipping the parked requests between them. */
    uint32_t id = request.command->id;
    bool spans = (kept->doubts == 0 && request.command->spread == SPREAD_EVERYWHERE) ||
                 id == COMMAND_ID_keys || id == COMMAND_ID_dbsize;
    kept->is_unplaced = scope == SCOPE_NONE && kept->request.asker.kind == ASKER_CLIENT &&
                        (awaits_former_leader(kept) || (spans && parks(forward, request.conn)));
    if (kept->is_unplaced) {
        park_behind(forward, request.conn);
        park(forward, kept);
        return;
    }
    kept->request.scope = scope;
    if (scope != SCOPE_NONE) {
        enqueue_or_park(forward, kept);
        return;
    }
    if (!request_runs_once(&kept->request) &&
        (kept->is_exposed || forward->kept_count >= SPLIT_KEPT_MAX)) {
        kept->request.scope = 0;
        forward_enqueue(forward, kept);
        kept_fail(forward, kept,
                  kept->is_exposed ? READ_LOST_ITS_PLACE
                                   : "TRYAGAIN the group was split while too many requests waited");
        return;
    }
    if (request_runs_once(&kept->request)) {
        reads_before_write_ends(forward, kept);
    } else {
        /* No write has overtaken this read, and no message about an earlier attempt can refer to
         * the per-partition requests that it is split into, so those attempts are forgotten. */
        kept->doubts = 0;
    }
    forward->whole = kept;
    route_split_again(forward->dispatch, &request, kept->doubts > 0);
    forward->whole = NULL;
    /* The request has been answered, or the requests that it was split into have inherited its
     * in-doubt attempts. */
    kept->doubts = 0;
    while (!list_is_empty(&forward->parts)) {
        struct kept *part = OWNER_OF(forward->parts.next, struct kept, in_group);
        list_remove(&part->in_group);
        enqueue_or_park(forward, part);
    }
    forward->unparks_singly |= spans;
    park_behind(forward, spans ? asker_conn(&kept->request.asker) : NULL);
    drop(forward, kept);
}

/* Records each connection's forwarded requests under their new Raft groups, so that the
 * connection's next requests stay behind them. */
static void note_asked(struct forward *forward)
{
    for (struct list *at = forward->ages.next; at != &forward->ages; at = at->next) {
        const struct kept *kept = OWNER_OF(at, struct kept, in_age);
        struct conn *conn = asker_conn(&kept->request.asker);
        if (conn != NULL) {
            conn_info(conn)->order.parking = CONN_PARKS_NOTHING;
            conn_info(conn)->order.has_stayed_parked = false;
        }
        if (conn != NULL && kept->request.scope != GROUP_META && kept->group != &forward->parked) {
            seen_note_request(conn, group_first(kept->group->number));
        }
    }
}

/* Tries to pass a request that was held back after a group split to the transaction coordinator, as
 * `ordered-pipelines` demands.  Returns true if that succeeded, and `kept` is freed. */
static bool hands_over(struct forward *forward, struct kept *kept, struct conn_info *info)
{
    bool is_first = info->order.parking != CONN_HANDS_OVER;
    info->order.parking = is_first ? info->order.parking : CONN_PARKS;
    if (kept->doubts > 0 || kept->is_exposed ||
        (is_first && !asker_has_its_turn(&kept->request.asker))) {
        return false;
    }
    struct request request = kept_as_given(kept);
    if (!route_in_order(forward->dispatch, &request, is_first)) {
        return false;
    }
    info->order.parking = CONN_HANDS_OVER;
    forward_settle(forward, kept);
    return true;
}

/* Splits or fails a held-back request whose keys now span Raft groups.  All earlier requests of its
 * connection are answered, and no later one has been resent. */
static void unplaced_end(struct forward *forward, struct kept *kept)
{
    if (kept->is_exposed) {
        kept_fail(forward, kept, READ_LOST_ITS_PLACE);
        return;
    }
    struct request request = kept_as_given(kept);
    route_split_again(forward->dispatch, &request, /* may_be_done= */ kept->doubts > 0);
    forward_settle(forward, kept);
}

/* Returns true if the held-back (parked) request directly follows those of its connection that this
 * call of remote_unpark has already released. */
static bool is_next_to_unpark(const struct conn *conn, const struct kept *kept)
{
    const struct conn_spanning *spanning = &conn_state(conn)->spanning;
    uint64_t ticket = asker_ticket(&kept->request.asker);
    return !independent_is_under_way(conn) ||
           (!conn_state(conn)->order.has_stayed_parked && ticket >= spanning->unparked_ticket &&
            !conn_awaits_between(conn, spanning->unparked_ticket + 1, ticket));
}

void remote_unpark(struct forward *forward)
{
    struct list *parked = &forward->parked.requests;
    if (LIKELY(!forward_may_unpark(forward))) {
        return;
    }
    reads_refresh(forward);
    for (struct list *at = parked->next, *next = NULL; at != parked; at = next) {
        struct kept *kept = OWNER_OF(at, struct kept, in_group);
        struct conn *conn = asker_conn(&kept->request.asker);
        next = at->next;
        if (!is_next_to_unpark(conn, kept)) {
            conn_info(conn)->order.parking = CONN_PARKS;
        }
        conn_info(conn)->spanning.unparked_ticket = asker_ticket(&kept->request.asker);
        if (UNLIKELY(kept->is_unplaced)) {
            conn_info(conn)->order.parking = CONN_PARKS;
            if (asker_has_its_turn(&kept->request.asker) && !read_awaits_answer(forward, kept)) {
                unplaced_end(forward, kept);
            }
            continue;
        }
        if (hands_over(forward, kept, conn_info(conn))) {
            continue;
        }
        if ((conn_info(conn)->order.parking == CONN_UNPARKS && !forward->unparks_singly) ||
            asker_has_its_turn(&kept->request.asker)) {
            list_remove(at);
            forward_enqueue(forward, kept);
            pairs_note_unparked(forward, kept);
            conn_info(conn)->order.parking =
                may_stray(forward, kept, conn) ? CONN_PARKS : CONN_UNPARKS;
        } else {
            conn_info(conn)->order.has_stayed_parked = true;
        }
    }
    note_asked(forward);
}

void remote_regroup(struct forward *forward)
{
    uint64_t awaited_ms = reads_before_new_groups(forward);
    pairs_clear(forward);
    forward->is_regrouping = true;
    struct list before;
    list_init(&before);
    while (!list_is_empty(&forward->ages)) {
        struct kept *kept = OWNER_OF(forward->ages.next, struct kept, in_age);
        kept_leave_ages(forward, kept);
        list_remove(&kept->in_writes);
        list_push(&before, &kept->in_age);
    }
    groups_begin_anew(forward, awaited_ms);
    forward->parked.awaited_ms = awaited_ms;
    forward->unparks_singly &= !list_is_empty(&forward->parked.requests);
    list_init(&forward->parked.requests);
    while (!list_is_empty(&before)) {
        struct kept *kept = OWNER_OF(before.next, struct kept, in_age);
        list_remove(&kept->in_age);
        if (kept->request.scope == GROUP_META) {
            list_push(&forward->ages, &kept->in_age);
        } else {
            sort_anew(forward, kept);
        }
    }
    forward->is_regrouping = false;
    note_asked(forward);
}
