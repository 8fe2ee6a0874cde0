/*
 * forward.c — see forward.h.
 *
 * Each group has a queue of its requests in the order in which they came, and a cursor in it:
 *
 *   requests    r1 -- r2 -- r3 -- r4 -- r5        all of them unsettled
 *               under way    ^ to be sent         under way: sent in this term over this link
 *                            cursor
 *
 * What is answered leaves the queue, wherever it stands.  When leader, term or link change, the
 * cursor goes back to the first: all is sent again, in the old order.  That is safe because a write
 * that was taken twice is applied once, and a read that might see later writes is judged
 * (forward_read_retries.c).  A refusal puts the cursor back to the refused request; as the receiver
 * refuses all behind it as well, until it sees one marked as renewed, order is kept here, too.
 *
 * In the meta group's queue the cursor never goes back over what may have been taken.  Such a
 * request waits for the node that it was sent to, even if another leads by now, and gets UNKNOWN
 * when the leader's link is lost.  A refusal puts the refused one, alone, to the queue's end.
 *
 * A group that has something to send is in one list: of the route to its leader (our own node is a
 * route, too: forward_own_next hands those out), or of those that were refused and wait for
 * a moment.  So nothing here looks at groups that have nothing to do.
 *
 * Each sending has an id of its own; `doubts` counts those of a request that were not refused.  A
 * write with doubts may have been taken: when time is up its fate is unknown.  An id names the
 * request's slot, which it takes when it is first sent.  While all slots are taken it waits.
 *
 * Order of this file: life, keeping, routes, sending, the loop.  Read next: forward_refusals.c,
 * remote/forwarded_reply_handling.c, forward_leader.c (the other end of the link), forward_wire.h.
 */
#include "request/exec/forward/forward_internal.h"

#include "base/assert.h"
#include "base/compare.h"
#include "base/limits.h"
#include "base/mem.h"
#include "io/log.h"
#include "replication/consensus.h"
#include "request/common/common.h"
#include "request/exec/forward/poison_requests.h"

enum {
    SLOTS_MAX = 1 << SLOT_BITS, /* requests that have been sent, and are not settled */
    KEPT_MANY = SLOTS_MAX / 4,  /* enough, whatever they weigh */
    SLOT_NONE = SLOTS_MAX,      /* of a request that has never been sent */
    RETRY_MS = 5,               /* after a refusal, while we know of no other leader */
    SILENT_MS = 150,            /* several heartbeats: a node that answers nothing stands still */
};

static void group_place(struct forward *forward, struct kept_group *group);

/* ── life ────────────────────────────────────────────────────────────────────────────────────── */

struct forward *forward_new(struct peers *peers, struct consensus *consensus,
                            struct answers *answers, struct log *log, uint64_t node, uint64_t boot,
                            uint32_t timeout_ms)
{
    ASSERT(node != 0);
    ASSERT(consensus->count > 0);
    struct forward *forward = mem_zalloc(sizeof(*forward));
    forward->peers = peers;
    forward->consensus = consensus;
    forward->answers = answers;
    forward->log = log;
    forward->loans = (struct loans){ .peers = peers, .log = log };
    forward->node = node;
    forward->boot = boot;
    forward->timeout_ms = timeout_ms;
    forward->release_ms = forward->inquiry_ms = UINT64_MAX;
    list_init(&forward->ages);
    forward->backdated_ms = UINT64_MAX;
    forward->overdue_end = &forward->ages;
    list_init(&forward->writes);
    list_init(&forward->refused);
    list_init(&forward->parts);
    list_init(&forward->held);
    forward->frame_flags = FORWARD_TAKES_APPLIED;
    list_init(&forward->long_calls);
    forward->home_writes = mem_zalloc((consensus->partitions + 1) * sizeof(uint64_t));
    list_init(&forward->parked.requests);
    forward->parked.cursor = &forward->parked.requests;
    forward->groups_count = consensus->partitions + 1;
    forward->groups = mem_zalloc(forward->groups_count * sizeof(*forward->groups));
    for (uint32_t i = 0; i < forward->groups_count; i++) {
        struct kept_group *group = &forward->groups[i];
        group->number = i + 1 < consensus->count ? consensus->replicas[i]->group : GROUP_META;
        list_init(&group->requests);
        list_init(&group->overdue);
        list_init(&group->in_list);
        group->cursor = &group->requests;
    }
    (void)forward_route_to(forward, node);
    forward_link_add(forward, 0)->takes_repeated = true;
    return forward;
}

void forward_set_relay(struct forward *forward, struct relay *relay,
                       forward_numbered_fn *on_numbered)
{
    forward->relay = relay;
    forward->on_numbered = on_numbered;
}

static void requests_drop(struct forward *forward, struct list *requests)
{
    while (!list_is_empty(requests)) {
        struct kept *kept = OWNER_OF(requests->next, struct kept, in_age);
        list_remove(&kept->in_age);
        answer_drop(&kept->request.asker);
        forward_kept_free(forward, kept);
    }
}

void forward_free(struct forward *forward)
{
    if (forward == NULL) {
        return;
    }
    pairs_clear(forward);
    requests_drop(forward, &forward->held);
    requests_drop(forward, &forward->ages);
    for (uint32_t i = 0; i < forward->routes_count; i++) {
        mem_free(forward->routes[i]);
    }
    for (uint32_t i = 0; i < forward->links_count; i++) {
        forward_link_clear(forward->links[i]);
        mem_free(forward->links[i]);
    }
    loans_deinit(&forward->loans);
    forward_long_deinit(forward);
    dictionary_clear(&forward->dictionary);
    write_index_deinit(&forward->settled);
    buffer_free(&forward->own_answers);
    mem_free(forward->releases);
    mem_free(forward->routes);
    mem_free(forward->links);
    handles_deinit(&forward->slots);
    mem_free(forward->groups);
    mem_free(forward->args.argv);
    mem_free(forward);
}

void forward_set_dispatch(struct forward *forward, struct dispatch *dispatch)
{
    forward->dispatch = dispatch;
}

void forward_set_timeout(struct forward *forward, uint32_t timeout_ms)
{
    forward->timeout_ms = timeout_ms;
    forward->has_news = true;
}

struct kept_group *forward_group(const struct forward *forward, uint32_t number)
{
    const struct replica *replica = consensus_replica(forward->consensus, number);
    return replica == NULL
               ? NULL
               : &forward->groups[number == GROUP_META ? forward->groups_count - 1 : replica->slot];
}

/* ── keeping ─────────────────────────────────────────────────────────────────────────────────── */

/* Its code counts in full: it may come to be the only holder, or have to send it. */
static size_t call_bytes(const struct kept *kept)
{
    return kept->call_size + (UNLIKELY(kept->code != NULL) ? kept->code->wire_bytes : 0);
}

static uint64_t kept_bytes(const struct kept *kept)
{
    /* forward_long_bytes counts the arguments of a long call. */
    size_t slices = kept->long_call == NULL ? kept->request.argc * sizeof(struct slice) : 0;
    return sizeof(*kept) + slices + call_bytes(kept) + kept->partial.capacity;
}

static size_t kept_wire_bytes(const struct kept *kept)
{
    return FORWARD_WIRE_HEAD_BYTES_MAX + call_bytes(kept);
}

static bool slots_are_taken(const struct forward *forward)
{
    return handles_in_use(&forward->slots) == SLOTS_MAX;
}

/* Gives it a new id.  The caller has seen to it that it has a slot, or can get one. */
static inline void kept_identify(struct forward *forward, struct kept *kept)
{
    if (kept->slot == SLOT_NONE) {
        kept->slot = handles_take(&forward->slots, kept);
        ASSERT(kept->slot < SLOTS_MAX);
    }
    kept->id = ++forward->sendings << SLOT_BITS | kept->slot;
    kept->id |= kept->request.asker.kind == ASKER_CLIENT ? REQUEST_TAKES_GAPS : 0;
}

static uint64_t connection_of(const struct request *request)
{
    const struct asker *asker = &request->asker;
    if (LIKELY(asker->kind != ASKER_REMOTE)) {
        return kind_is_step(request->kind) ? 0 : (uintptr_t)request->conn;
    }
    return (asker->remote.link << 16 | request->source) << 1 | 1; /* odd, as no address is */
}

void kept_number(const struct forward *forward, struct kept *kept, uint64_t seq)
{
    uint64_t self = forward->consensus->options.start;
    kept->request.origin = (struct request_origin){ self, forward->boot, seq, 0, 0 };
    kept_move_numbering(kept, NUMBERING_OWN);
}

static struct kept *kept_new(struct forward *forward, const struct request *request)
{
    struct kept *kept = forward_kept_new(forward, request);
    kept->connection = connection_of(request);
    kept->arrival = forward->arrivals + 1;
    ASSERT(kept_wire_bytes(kept) <= PEER_FRAME_BYTES_MAX); /* a request is bounded, too */
    bool has_session = request->scope != GROUP_META;       /* which would know it again */
    ASSERT(has_session || request_runs_once(request));
    if (UNLIKELY(forward->whole != NULL)) {
        kept->request.origin = forward->whole->request.origin;
        kept->numbering = kept_is_numbered(forward->whole) ? NUMBERING_OWN : NUMBERING_NONE;
        kept->doubts = forward->whole->doubts;
        kept->sending = kept_was_sent(forward->whole) ? SENDING_OVER : SENDING_NONE;
        kept->may_expose = forward->whole->may_expose;
        kept->sent_to = forward->whole->sent_to;
        kept->fate = forward->whole->fate;
        kept->is_passed = forward->whole->is_passed;
        kept->arrival = forward->whole->arrival;
        kept->arrived_ms = forward->whole->arrived_ms;
        kept->since_ms = forward->whole->since_ms;
    } else if (has_session && request_runs_once(request) && request->origin.node != 0) {
        kept->request.origin = request->origin;
    } else if (has_session && request_runs_once(request)) {
        forward->seq = origin_next_seq(forward->seq);
        kept_number(forward, kept, forward->seq);
        if (forward->on_numbered != NULL) {
            forward->on_numbered(forward->relay, &request->asker, &kept->request.origin);
        }
    } else if (!request_runs_once(request)) {
        kept->has_key_hash =
            request->place.is_known && (has_one_key(request->command) || request->argc == 2);
        kept->request.place.hash = kept->has_key_hash ? request->place.hash : 0;
        forward->pairs.unentered =
            forward->pairs.unentered != 0 ? forward->pairs.unentered : kept->arrival;
    }
    return kept;
}

/* A partition keeps the results of so many writes: one that is sent again is surely recognised only
 * while no more than that were sent behind it. */
static bool is_in_window(const struct kept_group *group, const struct kept *kept)
{
    const struct kept *oldest = OWNER_OF(group->requests.next, struct kept, in_group);
    return kept->writes_before - oldest->writes_before < SESSION_RESULTS_MAX;
}

bool forward_has_backlog(const struct forward *forward, uint32_t number)
{
    const struct kept_group *group = forward_group(forward, number);
    ASSERT(group != NULL);
    return group->route != NULL && !list_is_empty(&group->requests) &&
           !is_in_window(group, OWNER_OF(group->requests.previous, struct kept, in_group));
}

void forward_enqueue(struct forward *forward, struct kept *kept)
{
    struct kept_group *group = forward_group(forward, kept->request.scope);
    ASSERT(group != NULL);
    kept->group = group;
    kept->order = ++forward->arrivals;
    kept->writes_before = group->writes;
    group->writes += request_runs_once(&kept->request);
    group->reads += request_only_reads(&kept->request);
    group->has_exposed |= kept->is_exposed;
    struct list *successor = &group->requests;
    /* The oldest write may wait for the very lock, and then the window would never move. */
    if (UNLIKELY(kept->request.kind == REQUEST_UNLOCKING_STEP) &&
        group->cursor != &group->requests && !is_in_window(group, kept)) {
        successor = group->cursor;
        kept->order = OWNER_OF(successor, struct kept, in_group)->order;
        kept->writes_before = OWNER_OF(successor, struct kept, in_group)->writes_before;
    }
    list_push(successor, &kept->in_group);
    if (group->cursor == successor) {
        group->cursor = &kept->in_group;
    }
    if (UNLIKELY(kept_is_ordered_doubt(kept))) { /* The groups have changed. */
        kept_group_inquire(forward, group);
    }
    forward->has_news = true;
    kept_group_route(forward, group);
}

void forward_send(struct forward *forward, const struct request *request, uint64_t now_ms)
{
    forward->now_ms = now_ms;
    if ((forward->pairs.unentered | forward->pairs.table.count) != 0 &&
        request_runs_once(request) && request->follows_unanswered) {
        pairs_find(forward, request);
    }
    (void)forward_keep(forward, request);
}

struct kept *forward_keep(struct forward *forward, const struct request *request)
{
    struct kept *kept = kept_new(forward, request);
    kept->slot = SLOT_NONE;
    forward->kept_count++;
    forward->pops[kept->request.source % POP_BUCKETS] += kept->request.is_pop;
    if (UNLIKELY(request->asker.kind == ASKER_REMOTE)) {
        kept->request.term = consensus_replica(forward->consensus, request->scope)->term;
    }
    forward->stats.bytes += kept_bytes(kept);
    forward->wire_bytes += kept_wire_bytes(kept);
    list_push(&forward->ages, &kept->in_age);
    list_init(&kept->in_writes);
    if (kept_is_numbered(kept)) {
        list_push(&forward->writes, &kept->in_writes);
    }
    if (UNLIKELY(forward->whole != NULL)) {
        list_push(&forward->parts, &kept->in_group);
        /* An inquiry names a write in doubt by an id. */
        if (kept->doubts > 0 && !slots_are_taken(forward)) {
            kept_identify(forward, kept);
            kept->first_id = kept->id;
        }
    } else {
        forward_enqueue(forward, kept);
    }
    return kept;
}

bool forward_is_crowded(const struct forward *forward)
{
    return forward->kept_count >= KEPT_MANY;
}

bool forward_is_full(const struct forward *forward)
{
    return forward->stats.bytes >= FORWARD_BYTES_MAX || forward_is_crowded(forward);
}

bool forward_is_filling(const struct forward *forward)
{
    return forward->stats.bytes >= FORWARD_BYTES_MAX / 4 || forward->kept_count >= KEPT_MANY / 4;
}

void forward_settle(struct forward *forward, struct kept *kept)
{
    forward_unlink(forward, kept);
    forward_kept_free(forward, kept);
}

void forward_unlink(struct forward *forward, struct kept *kept)
{
    struct kept_group *group = kept->group;
    if (UNLIKELY(kept->may_expose || group->requests.next != &kept->in_group) &&
        request_runs_once(&kept->request) && (kept->may_expose || group->reads > 0)) {
        reads_before_write_ends(forward, kept);
    }
    if (group->cursor == &kept->in_group) {
        group->cursor = kept->in_group.next;
    }
    group->reads -= request_only_reads(&kept->request);
    if (read_is_in_table(&kept->links)) {
        read_table_remove(&forward->pairs.table, kept);
    }
    list_remove(&kept->in_group);
    kept_leave_ages(forward, kept);
    list_remove(&kept->in_writes);
    if (kept->slot != SLOT_NONE) {
        ASSERT(handles_find(&forward->slots, kept->slot) == kept);
        forward->has_news |= slots_are_taken(forward);
        handles_release(&forward->slots, kept->slot);
    }
    forward->kept_count--;
    forward->poison_steps -= kept->is_poison && kind_is_step(kept->request.kind);
    forward->pops[kept->request.source % POP_BUCKETS] -= kept->request.is_pop;
    forward->stats.bytes -= kept_bytes(kept);
    forward->wire_bytes -= kept_wire_bytes(kept);
    group_place(forward, group);
}

static void kept_partial_free(struct forward *forward, struct kept *kept)
{
    forward->stats.bytes -= kept->partial.capacity;
    buffer_free(&kept->partial);
}

struct kept *kept_find(const struct forward *forward, uint64_t id)
{
    uint64_t slot = id & (SLOTS_MAX - 1);
    struct kept *kept = handles_find(&forward->slots, slot);
    bool is_one = kept != NULL && kept->id != 0 && id >= kept->first_id && id <= kept->id;
    return is_one ? kept : NULL;
}

void forward_set_poison(struct forward *forward, uint64_t id, bool is_poison)
{
    struct kept *kept = kept_find(forward, id);
    if (kept != NULL) {
        forward->poison_steps +=
            kind_is_step(kept->request.kind) ? (uint32_t)is_poison - kept->is_poison : 0;
        kept->is_poison = is_poison;
    }
}

bool forward_has_poison_step(const struct forward *forward)
{
    return forward->poison_steps > 0;
}

bool forward_may_keep_pop(const struct forward *forward, uint16_t source)
{
    return forward->pops[source % POP_BUCKETS] > 0;
}

/* The request that runs here under this asker; NULL: it was not kept here. */
static const struct kept *kept_of_asker(const struct forward *forward, const struct asker *asker)
{
    bool is_kept = asker->kind == ASKER_REMOTE && asker->remote.link == 0;
    return is_kept ? kept_find(forward, asker->remote.request) : NULL;
}

const struct asker *forward_first_asker(const struct forward *forward, const struct asker *asker)
{
    const struct kept *kept = kept_of_asker(forward, asker);
    return kept != NULL ? &kept->request.asker : asker;
}

bool forward_drops(const struct forward *forward, const struct asker *asker)
{
    const struct kept *kept = kept_of_asker(forward, asker);
    return kept != NULL && kept->doubts == 1 && kept->id == asker->remote.request &&
           kept_drops(forward, kept);
}

/* ── routes ──────────────────────────────────────────────────────────────────────────────────── */

struct route *forward_route_to(struct forward *forward, uint64_t number)
{
    for (uint32_t i = 0; i < forward->routes_count; i++) {
        if (forward->routes[i]->number == number) {
            return forward->routes[i];
        }
    }
    struct route *route = mem_zalloc(sizeof(*route));
    route->number = number;
    list_init(&route->ready);
    size_t size = (forward->routes_count + 1) * sizeof(struct route *);
    forward->routes = mem_realloc(forward->routes, size);
    forward->routes[forward->routes_count++] = route;
    return route;
}

static struct route *own_route(const struct forward *forward)
{
    return forward->routes[0];
}

static bool group_window_is_open(const struct kept_group *group)
{
    const struct kept *next = OWNER_OF(group->cursor, struct kept, in_group);
    return is_in_window(group, next) || next->request.kind == REQUEST_UNLOCKING_STEP;
}

/* Puts the group into the list where it belongs now. */
static void group_place(struct forward *forward, struct kept_group *group)
{
    struct list *list = NULL;
    if (group->cursor != &group->requests && LIKELY(group->inquiry.state == INQUIRY_NONE) &&
        (group_window_is_open(group) || forward_may_overtake(forward, group))) {
        list = group->is_refused      ? &forward->refused
               : group->route != NULL ? &group->route->ready
                                      : NULL;
    }
    if (list == group->list) {
        return;
    }
    list_remove(&group->in_list);
    if (list != NULL) {
        list_push(list, &group->in_list);
        forward->has_news = true;
    }
    group->list = list;
}

void kept_group_inquire(struct forward *forward, struct kept_group *group)
{
    if (group->inquiry.state != INQUIRY_NONE) {
        return;
    }
    for (struct list *at = group->cursor; at != &group->requests; at = at->next) {
        if (kept_is_ordered_doubt(OWNER_OF(at, struct kept, in_group))) {
            group->inquiry.state = INQUIRY_DUE;
            forward->inquiry_ms = 0;
            group_place(forward, group);
            return;
        }
    }
}

/* All is to be sent again. */
static void group_restart(struct forward *forward, struct kept_group *group)
{
    if (group->number != GROUP_META) {
        group->cursor = group->requests.next;
    }
    group->stalled_ms = forward->now_ms;
    group->is_refused = false;
    group->is_renewed = true;
    group->inquiry = (struct inquiry){ .state = INQUIRY_NONE };
    kept_group_inquire(forward, group);
    group_place(forward, group);
}

/* 0: none is known, or may be asked yet.  replica may be NULL. */
static uint64_t leader_of(const struct forward *forward, const struct replica *replica)
{
    if (replica != NULL && UNLIKELY(replica->orphans.hold_group)) {
        return 0;
    }
    bool is_ours = replica != NULL && replica_is_leader(replica);
    uint64_t other = replica == NULL || replica->leader == forward->node ? 0 : replica->leader;
    return is_ours ? forward->node : other;
}

void kept_group_route(struct forward *forward, struct kept_group *group)
{
    const struct replica *replica = consensus_replica(forward->consensus, group->number);
    uint64_t leader = leader_of(forward, replica);
    uint64_t term = replica == NULL ? 0 : replica->term;
    uint64_t known = group->route == NULL ? 0 : group->route->number;
    if (leader != known || term != group->term) {
        reads_before_new_leader(forward, group);
        group->route = leader == 0 ? NULL : forward_route_to(forward, leader);
        group->term = term;
        group_restart(forward, group);
    }
    group_place(forward, group);
}

void forward_leader_changed(struct forward *forward, uint32_t group)
{
    struct kept_group *changed = forward_group(forward, group);
    ASSERT(changed != NULL);
    if (!list_is_empty(&changed->requests)) {
        kept_group_route(forward, changed);
    }
}

bool forward_holds(const struct forward *forward, uint32_t group)
{
    const struct kept_group *asked = forward_group(forward, group);
    ASSERT(asked != NULL);
    if (LIKELY(list_is_empty(&asked->requests))) {
        return false;
    }
    return asked->reads > 0 || asked->cursor != &asked->requests ||
           asked->route != own_route(forward) ||
           asked->term != consensus_replica(forward->consensus, group)->term;
}

/* This is the link to the node now.  All that was under way over another one is sent again. */
static void route_refresh(struct forward *forward, struct route *route, uint64_t link)
{
    if (route == own_route(forward) || link == route->link) {
        return;
    }
    struct kept_group *meta = forward_group(forward, GROUP_META);
    if (meta->route == route && route->link != 0) {
        kept_doubts_settle(forward, meta);
    }
    route->link = link;
    route->sent = (struct dictionary_sent){ 0 };
    route->asked_ms = 0;
    for (uint32_t i = 0; i < forward->groups_count; i++) {
        reads_before_new_link(forward, &forward->groups[i], route);
        if (forward->groups[i].route == route) {
            group_restart(forward, &forward->groups[i]);
        }
    }
}

static void number_refresh(struct forward *forward, uint64_t number)
{
    for (uint32_t i = 0; i < forward->routes_count; i++) {
        if (forward->routes[i]->number == number) {
            route_refresh(forward, forward->routes[i],
                          peers_linked(forward->peers, number, PEER_CLIENT));
        }
    }
}

void forward_on_up(struct forward *forward, uint64_t number)
{
    number_refresh(forward, number);
    forward->has_news = true;
}

void forward_on_down(struct forward *forward, uint64_t number)
{
    number_refresh(forward, number);
}

/* ── sending ─────────────────────────────────────────────────────────────────────────────────── */

/* Counts a sending and moves the cursor behind it. */
static void kept_begin(struct forward *forward, struct kept *kept)
{
    struct kept_group *group = kept->group;
    ASSERT(group->cursor == &kept->in_group);
    ASSERT(kept->doubts < UINT32_MAX);
    kept_identify(forward, kept);
    forward->stats.sent++;
    if (kept->first_id == 0) {
        kept->first_id = kept->id;
    } else {
        forward->stats.repeated++;
    }
    kept->not_before = kept->doubts == 0 ? sending_in(kept->id) : kept->not_before;
    kept->doubts++;
    kept->fate = WRITE_FATE_UNKNOWN;
    kept->sent_to = (uint16_t)group->number;
    kept_move_sending(kept, SENDING_AWAITED);
    kept_partial_free(forward, kept);
    group->cursor = kept->in_group.next;
    group->is_renewed = false;
}

/* The lowest number in a list of writes; UINT64_MAX: it is empty. */
static uint64_t lowest_seq(const struct list *writes)
{
    return list_is_empty(writes)
               ? UINT64_MAX
               : OWNER_OF(writes->next, struct kept, in_writes)->request.origin.seq;
}

static struct request_origin kept_origin(const struct forward *forward, const struct kept *kept)
{
    struct request_origin origin = kept->request.origin;
    if (kept_is_numbered(kept)) {
        uint64_t timely = lowest_seq(&forward->writes);
        uint64_t overdue = lowest_seq(&kept->group->overdue);
        origin.floor = origin_floor_of(origin.seq, timely < overdue ? timely : overdue);
        ASSERT(origin.floor <= origin.seq);
    }
    return origin;
}

/* Another node's request has waited here, and the term is over.  That node sends it again, behind
 * what it sent before and may be overwritten here.  Passed on from here it would overtake that. */
static bool kept_goes_back(struct forward *forward, struct kept *kept)
{
    bool is_ours =
        kept->group->route == own_route(forward) && kept->group->term == kept->request.term;
    if (LIKELY(kept->request.asker.kind != ASKER_REMOTE) || is_ours) {
        return false;
    }
    if (kept->doubts == 0) { /* else it may be in the log, and must not count as refused */
        forward_refuse(forward, kept->request.asker.remote.link,
                       kept->request.asker.remote.request);
    }
    forward_settle(forward, kept);
    return true;
}

void kept_group_pause(struct forward *forward, struct kept_group *group)
{
    if (!group->is_refused) {
        group->is_refused = true;
        group->retry_ms = forward->now_ms + RETRY_MS;
    }
    kept_group_route(forward, group);
}

/* The next request to take this way; NULL: none. */
static struct kept *route_next(struct forward *forward, struct route *route)
{
    for (struct list *skipped = &route->ready; skipped->next != &route->ready;) {
        struct kept_group *group = OWNER_OF(skipped->next, struct kept_group, in_list);
        kept_group_route(forward, group);
        if (UNLIKELY(group->has_exposed) && group->list == &route->ready) {
            if (!reads_let_group_send(forward, group)) {
                kept_group_pause(forward, group);
            }
        } else if (group->list == &route->ready) {
            struct kept *kept = OWNER_OF(group->cursor, struct kept, in_group);
            if (kept_goes_back(forward, kept)) {
                continue;
            }
            if (UNLIKELY(slots_are_taken(forward)) && kept->slot == SLOT_NONE) {
                skipped = skipped->next;
                continue;
            }
            if (UNLIKELY(kept->is_poison)) {
                kept_fail(forward, kept, poison_error);
                continue;
            }
            if (LIKELY(!kept_drops(forward, kept))) {
                return kept;
            }
            kept_abandon(forward, kept);
        }
    }
    return NULL;
}

static size_t kept_write(struct forward *forward, struct kept *kept, char *to)
{
    struct kept_group *group = kept->group;
    bool is_renewed = group->is_renewed;
    kept_begin(forward, kept);
    struct forward_wire_request request = {
        .id = kept->id,
        .group = kept->request.scope,
        .term = group->term,
        .is_write = request_runs_once(&kept->request),
        .is_shadow = kept->request.kind == REQUEST_SHADOW,
        .lists_keys = kept->request.kind == REQUEST_LISTING_READ,
        .follows_writes = kept->request.follows_unanswered,
        .is_resp = kept->request.is_resp,
        .precedes_overlay = kept->request.precedes_overlay,
        .source = kept->request.source,
        .independent_by = has_one_key(kept->request.command) ? 0 : kept->request.independent_by,
        .is_step = kind_is_step(kept->request.kind),
        .is_renewed = is_renewed,
        .origin = kept_origin(forward, kept),
        .seed = kept->request.seed,
    };
    group_place(forward, group);
    size_t size = forward_wire_request_write(&request, to);
    return size + forward_kept_call_write(forward, kept, to + size);
}

bool forward_has_heard(const struct forward *forward, uint64_t number, uint64_t within_ms)
{
    struct peer_link_info info;
    for (uint32_t at = 0; peers_link_next(forward->peers, &at, &info);) {
        if (info.number == number && info.is_up && info.heard_ms < within_ms) {
            return true;
        }
    }
    return false;
}

/* True when the node has been asked something, and nothing at all has been heard of it since. */
static bool route_is_silent(const struct forward *forward, const struct route *route)
{
    return UNLIKELY(route->asked_ms != 0 && forward->now_ms >= route->asked_ms + SILENT_MS) &&
           !forward_has_heard(forward, route->number, SILENT_MS);
}

bool forward_has_route(struct forward *forward, uint32_t group)
{
    uint64_t leader = leader_of(forward, consensus_replica(forward->consensus, group));
    if (leader == 0 || leader == forward->node) {
        return leader != 0;
    }
    const struct route *route = forward_route_to(forward, leader);
    return route->link != 0 ? !route_is_silent(forward, route)
                            : peers_linked(forward->peers, leader, PEER_CLIENT) != 0;
}

bool forward_hears_leader(struct forward *forward, uint32_t group, uint64_t within_ms)
{
    uint64_t leader = leader_of(forward, consensus_replica(forward->consensus, group));
    if (leader == 0 || leader == forward->node) {
        return leader != 0;
    }
    if (peers_link(forward->peers, leader, PEER_RAFT) != 0) {
        (void)peers_measure(forward->peers, leader);
    }
    return peers_linked(forward->peers, leader, PEER_CLIENT) != 0 &&
           forward_has_heard(forward, leader, within_ms);
}

/* Sends a frame; false when there is nothing to send, or no room for it. */
static bool route_send_frame(struct forward *forward, struct route *route)
{
    struct kept *kept = route_next(forward, route);
    if (kept == NULL) {
        return false;
    }
    size_t room =
        forward->wire_bytes < FORWARD_FRAME_BYTES ? forward->wire_bytes : FORWARD_FRAME_BYTES;
    room = room < kept_wire_bytes(kept) ? kept_wire_bytes(kept) : room;
    char *body = peers_frame_begin(forward->peers, route->link, PEER_FRAME_REQUESTS, room);
    if (body == NULL) {
        return false;
    }
    size_t size = 0;
    do {
        size += kept_write(forward, kept, body + size);
        kept = route_next(forward, route);
    } while (kept != NULL && size + kept_wire_bytes(kept) <= room);
    peers_frame_flags(forward->peers, route->link, forward->frame_flags);
    peers_frame_end(forward->peers, route->link, size);
    route->asked_ms = route->asked_ms != 0 ? route->asked_ms : forward->now_ms;
    return true;
}

/* Makes the request one that this node asks of itself. */
static void own_begin(struct forward *forward, struct kept *kept, struct request *request)
{
    kept_begin(forward, kept);
    request->asker = trace_alias(forward->answers->tracer, &kept->request.asker,
                                 asker_remote(0, kept->id, request->scope));
    request->term = kept->group->term;
    request->seed = kept->request.seed;
    request->origin = kept_origin(forward, kept);
}

bool forward_own_next(struct forward *forward, struct request *out)
{
    struct kept *kept = route_next(forward, own_route(forward));
    if (kept != NULL) {
        *out = kept->request;
        own_begin(forward, kept, out);
    }
    return kept != NULL;
}

bool forward_own_begin(struct forward *forward, struct request *request)
{
    struct kept *kept = OWNER_OF(forward->ages.previous, struct kept, in_age);
    if (slots_are_taken(forward) || kept->group->list != &own_route(forward)->ready ||
        kept->group->has_exposed || kept->group->cursor != &kept->in_group) {
        return false;
    }
    request->conn = NULL; /* as in all that is kept */
    own_begin(forward, kept, request);
    return true;
}

void forward_own_end(struct forward *forward, const struct request *request, enum outcome outcome)
{
    if (outcome == OUTCOME_REPLAN) {
        kept_refused(forward, request->asker.remote.request);
    }
    group_place(forward, forward_group(forward, request->scope));
}

/* ── the loop ────────────────────────────────────────────────────────────────────────────────── */

/* Lets refused groups try again. */
static void refused_retry(struct forward *forward)
{
    while (!list_is_empty(&forward->refused)) {
        struct kept_group *group = OWNER_OF(forward->refused.next, struct kept_group, in_list);
        if (group->retry_ms > forward->now_ms) {
            break;
        }
        group->is_refused = false;
        kept_group_route(forward, group);
        ASSERT(group->list != &forward->refused);
    }
}

void forward_flush_begin(struct forward *forward, uint64_t now_ms)
{
    forward->now_ms = now_ms;
    forward->has_news = false;
    if (forward->pairs.first != 0) {
        pairs_number(forward);
    }
    kept_expire_due(forward);
    refused_retry(forward);
}

void forward_flush_end(struct forward *forward, uint64_t now_ms)
{
    forward->pairs.after = forward->arrivals;
    forward->pairs.first = 0;
    if (UNLIKELY(forward->needs_verdict)) {
        held_judge(forward);
    }
    if (UNLIKELY(forward->settled.changes.size > 0) && forward->kept_count == 0) {
        ASSERT(list_is_empty(&forward->held));
        write_index_deinit(&forward->settled);
        forward->settled_trimmed = 0;
    }
    forward_release_step(forward);
    for (uint32_t i = 1; i < forward->routes_count; i++) {
        struct route *route = forward->routes[i];
        if (!list_is_empty(&route->ready)) {
            route_refresh(forward, route, peers_link(forward->peers, route->number, PEER_CLIENT));
            while (route->link != 0 && !route_is_silent(forward, route) &&
                   route_send_frame(forward, route)) {
            }
            if (route_is_silent(forward, route)) {
                route->silent_ms = now_ms;
            }
        }
    }
    forward_long_step(forward);
    forward_answers_send(forward);
    loans_step(&forward->loans, now_ms);
}

bool forward_may_unpark(const struct forward *forward)
{
    const struct list *parked = &forward->parked.requests;
    for (struct list *at = parked->next; at != parked; at = at->next) {
        const struct kept *kept = OWNER_OF(at, struct kept, in_group);
        if (asker_has_its_turn(&kept->request.asker) && !read_awaits_answer(forward, kept)) {
            return true;
        }
    }
    return false;
}

uint64_t forward_deadline_ms(const struct forward *forward)
{
    if (forward->has_news || forward->answers->passed.size > 0 || forward_long_has_work(forward) ||
        forward_may_unpark(forward)) {
        return 0;
    }
    uint64_t deadline_ms = min_u64(forward->backdated_ms, forward->inquiry_ms);
    struct list *passed = forward->overdue_end;
    if (forward->now_ms < forward->expiry_rest_ms) {
        deadline_ms = forward->expiry_rest_ms < deadline_ms ? forward->expiry_rest_ms : deadline_ms;
    } else {
        (void)forward_first_due(forward, &passed, &deadline_ms);
    }
    if (!list_is_empty(&forward->refused)) {
        uint64_t retry_ms = OWNER_OF(forward->refused.next, struct kept_group, in_list)->retry_ms;
        deadline_ms = retry_ms < deadline_ms ? retry_ms : deadline_ms;
    }
    if (UNLIKELY(forward->now_ms < forward->parked.awaited_ms) &&
        forward->parked.awaited_ms < deadline_ms) {
        deadline_ms = forward->parked.awaited_ms;
    }
    if (forward->overdue_count > 0 && forward->overdue_check_ms < deadline_ms) {
        deadline_ms = forward->overdue_check_ms;
    }
    deadline_ms = forward->release_ms < deadline_ms ? forward->release_ms : deadline_ms;
    uint64_t loans_ms = loans_deadline_ms(&forward->loans);
    return loans_ms < deadline_ms ? loans_ms : deadline_ms;
}

uint64_t forward_held_bytes(const struct forward *forward)
{
    uint64_t bytes = forward->stats.bytes + forward_long_bytes(forward);
    for (uint32_t i = 0; i < forward->links_count; i++) {
        bytes += forward->links[i]->bytes;
    }
    return bytes;
}

struct forward_stats forward_stats(const struct forward *forward)
{
    struct forward_stats stats = forward->stats;
    for (uint32_t i = 0; i < forward->groups_count; i++) {
        const struct kept_group *group = &forward->groups[i];
        for (const struct list *at = group->cursor; at != &group->requests; at = at->next) {
            stats.waiting++;
        }
    }
    stats.under_way = forward->kept_count - stats.waiting;
    return stats;
}
