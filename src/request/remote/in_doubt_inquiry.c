/*
 * in_doubt_inquiry.c — asks the leader which in-doubt writes have run, so that a write is not
 * resent after a later write of its connection has run without it.
 *
 * A leader may refuse one write of a pipeline, for lack of memory or for any other reason, and run
 * the next.  The refusal leaves no trace.  If the answers are lost, a retry of the refused write
 * would look new, and would run after its successor.
 *
 * Only the sender knows which writes belong to one connection.  So before it retries several of
 * them, it stops sending to their group, and asks the leader which of them have run
 * (in_doubt_inquiry_leader.c):
 *
 *   the write   a later one of its connection   what becomes of the write
 *   has run     whatever                        it is sent again, and gets its first answer
 *   has not     none has run                    it is sent again, and runs in its place
 *   has not     one has run                     it is overtaken, and answered as not done
 *
 * The leader first withdraws this node's requests that still wait there, and a new link delivers
 * nothing that was sent over the old one.  So the findings stay true until a write is sent again.
 * Nothing is logged for them, and requests without a failure never come here.
 *
 * Two writes have an order only if they were sent to the same group.  The in-doubt writes of one
 * connection to one group form a *chain*.  After a split, the later write may be parked for another
 * group (reroute_after_split.c), whose leader is then asked as well.  If that leader does not
 * answer soon, the later write counts as run, so that this group can go on.
 *
 * Order: chains of writes, asking, the verdict, the event loop.
 */
#include "request/remote/remote.h"

#include "partition/logged_reads.h"
#include "partition/overlay.h"
#include "replication/consensus.h"
#include "request/common/common.h"
#include "request/exec/forward/forward_internal.h"
#include "wire/in_doubt_inquiry_wire.h"

#include <stdlib.h>

enum {
    /* The delay before an inquiry is repeated, if it could not be sent or the leader could not
     * answer it yet. */
    RETRY_MS = 5,
    /* The timeout after which an inquiry to the leader of another Raft group is repeated. */
    OTHER_GROUP_MS = 250,
    /* The longest time that a Raft group's queue waits for the answers of other groups' leaders. */
    OTHER_GROUPS_MS = 1500,
    /* The maximum number of writes that one inquiry asks about. */
    WRITES_MAX = 16 << 10,
};

static const char overtaken[] = "TRYAGAIN the write was not carried out, and a later request of "
                                "this connection may have run before it";

/* ── chains of writes ────────────────────────────────────────────────────────────────────────── */

/* Orders writes by connection, target group and arrival.  The source number is compared first,
 * because the connection's memory address must not decide the order of sending. */
static int by_chain(const void *one, const void *other)
{
    const struct kept *a = *(const struct kept *const *)one;
    const struct kept *b = *(const struct kept *const *)other;
    if (a->request.source != b->request.source) {
        return a->request.source < b->request.source ? -1 : 1;
    }
    if (a->connection != b->connection) {
        return a->connection < b->connection ? -1 : 1;
    }
    return a->sent_to != b->sent_to ? (a->sent_to > b->sent_to) - (a->sent_to < b->sent_to)
                                    : (a->arrival > b->arrival) - (a->arrival < b->arrival);
}

static void writes_collect(struct kept_group *group, struct buffer *writes)
{
    for (struct list *at = group->requests.next; at != &group->requests; at = at->next) {
        struct kept *kept = OWNER_OF(at, struct kept, in_group);
        if (kept_is_ordered_doubt(kept)) {
            buffer_append(writes, &kept, sizeof(struct kept *));
        }
    }
}

/* The in-doubt writes that keep a Raft group's queue from sending, sorted into chains: the writes
 * of one connection to one group. */
struct chains {
    /* The owned buffer that `writes` points into. */
    struct buffer memory;
    struct kept **writes;
    size_t count;
};

/* Collects the in-doubt writes, grouped by connection and target group.  It omits such chains if
 * they have no write in `group`, or if none of their writes can have been overtaken. */
static struct chains chains_of(struct forward *forward, struct kept_group *group)
{
    struct chains chains = { 0 };
    writes_collect(group, &chains.memory);
    writes_collect(&forward->parked, &chains.memory);
    size_t all = chains.memory.size / sizeof(struct kept *);
    struct kept **writes = chains.writes = (void *)chains.memory.data;
    if (all > 0) {
        qsort(writes, all, sizeof(struct kept *), by_chain);
    }
    for (size_t first = 0, end = 0; first < all; first = end) {
        bool is_in_group = false;
        for (; end < all && kept_share_chain(writes[first], writes[end]); end++) {
            is_in_group |= writes[end]->group == group;
        }
        if (is_in_group && (end - first > 1 || writes[first]->is_passed)) {
            memmove(writes + chains.count, writes + first, (end - first) * sizeof(struct kept *));
            chains.count += end - first;
        }
    }
    return chains;
}

/* ── asking ──────────────────────────────────────────────────────────────────────────────────── */

/* Returns the partition whose session table would record the write.  A write that is logged in
 * parts has one part in the partition of its first key. */
static uint32_t partition_of(struct forward *forward, const struct kept *kept)
{
    if (kept->request.scope < GROUP_WIDE) {
        return kept->request.scope;
    }
    const struct request *write = &kept->request;
    return overlay_home(forward->dispatch->shard, write->command, write->argc, write->argv);
}

/* Returns the Raft group whose leader to ask next, or NULL if enough is known.  The group's own
 * writes come first.  If one of them has not run, the outcomes of the later writes held back by a
 * split are needed too. */
static struct kept_group *group_to_ask(struct forward *forward, struct kept_group *group,
                                       const struct chains *chains)
{
    struct kept_group *other = NULL;
    bool follows_unrun = false;
    for (size_t i = 0; i < chains->count; i++) {
        const struct kept *kept = chains->writes[i];
        follows_unrun &= i > 0 && kept_share_chain(chains->writes[i - 1], kept);
        if (kept->fate == WRITE_FATE_UNKNOWN && kept->group == group) {
            return group;
        }
        if (kept->fate == WRITE_FATE_UNKNOWN && follows_unrun && other == NULL) {
            other = forward_group(forward, partition_of(forward, kept));
        }
        follows_unrun |= kept->fate == WRITE_FATE_NOT_RUN && kept->group == group;
    }
    if (other != NULL && group->inquiry.others_until_ms == 0) {
        group->inquiry.others_until_ms =
            forward->now_ms + OTHER_GROUPS_MS + forward->consensus->timing.slack_ms;
    }
    return forward->now_ms < group->inquiry.others_until_ms ? other : NULL;
}

/* Appends to an inquiry the writes whose outcome is unknown, and which the group `asked` would have
 * recorded. */
static void open_writes_append(struct forward *forward, const struct kept_group *asked,
                               const struct chains *chains, struct buffer *to)
{
    for (size_t i = 0, count = 0; i < chains->count && count < WRITES_MAX; i++) {
        const struct kept *kept = chains->writes[i];
        struct inquired_write write = { kept->id, partition_of(forward, kept),
                                        kept->request.origin };
        if (kept->fate == WRITE_FATE_UNKNOWN && forward_group(forward, write.partition) == asked) {
            inquiry_wire_write_append(to, &write);
            count++;
        }
    }
}

/* Asks a Raft group's leader which of this node's in-doubt writes have run.  Returns false if the
 * leader cannot be reached now. */
static bool inquiry_send(struct forward *forward, const struct kept_group *asked, struct slice body)
{
    if (asked->route == NULL) {
        return false;
    }
    if (asked->route == forward->routes[0]) {
        bool is_ours = inquired_answer(forward, /* link= */ 0, forward->node, body);
        ASSERT(is_ours);
        return true;
    }
    /* Forwarding has to know this link, because only then is the group's queue restarted when the
     * link breaks. */
    uint64_t link = peers_link(forward->peers, asked->route->number, PEER_CLIENT);
    forward_on_up(forward, asked->route->number);
    return peers_frame_send(forward->peers, link, PEER_FRAME_INQUIRY, body);
}

static void inquire(struct forward *forward, struct kept_group *group, struct kept_group *asked,
                    const struct chains *chains)
{
    struct inquiry *inquiry = &group->inquiry;
    kept_group_route(forward, asked);
    /* Only the group's own leader is asked to refuse this node's requests that still wait there.
     * Attempts for another group ended with the split, so none of them waits anywhere. */
    struct inquiry_head head = { .id = ++forward->sendings,
                                 .group = asked->number,
                                 .term = asked->term,
                                 .after = asked == group ? inquiry->after : 0,
                                 .withdraws = asked == group };
    struct buffer body = { 0 };
    inquiry_wire_head_append(&body, &head);
    open_writes_append(forward, asked, chains, &body);
    if (inquiry_send(forward, asked, buffer_slice(&body))) {
        uint64_t other_ms = forward->now_ms + OTHER_GROUP_MS + forward->consensus->timing.slack_ms;
        inquiry->state = INQUIRY_ASKED;
        inquiry->id = head.id;
        inquiry->due_ms = head.withdraws ? UINT64_MAX : other_ms;
    } else {
        /* Without a known leader no timer is needed: discovering one restarts the group's queue,
         * which makes the inquiry due. */
        inquiry->due_ms = group->route == NULL ? UINT64_MAX : forward->now_ms + RETRY_MS;
    }
    buffer_free(&body);
}

/* ── the verdict ─────────────────────────────────────────────────────────────────────────────── */

/* Fails a write that a later write of its connection has overtaken.  A write with invalid
 * arguments, which a leader never logs, gets its own error instead. */
static void overtaken_answer(struct forward *forward, struct kept *kept)
{
    struct dispatch *dispatch = forward->dispatch;
    struct request *request = request_copy(&kept->request);
    struct command_ctx prepared;
    kept->doubts = 0;
    forward_settle(forward, kept);
    if (!command_needs_prepare(request->command, request->argc) ||
        request_prepare(dispatch, request, &prepared)) {
        request_fail(dispatch, request,
                     kind_is_logged_read(request->kind) ? READ_LOST_ITS_PLACE : overtaken);
    }
    request_free(request);
    arena_reset(&dispatch->arena);
}

/* Fails the Raft group's writes that have not run although a later write of their connection may
 * have.  A write held back by a group split is judged later, in its turn.  A logged copy of a read
 * (shadow) is judged with its original (forward_resent_read_order.c). */
static void overtaken_fail(struct forward *forward, const struct kept_group *group,
                           const struct chains *chains)
{
    bool is_passed = false;
    for (size_t i = chains->count; i-- > 0;) {
        struct kept *kept = chains->writes[i];
        ASSERT(kept->fate != WRITE_FATE_UNKNOWN || kept->group != group);
        is_passed |= kept->is_passed;
        bool is_overtaken = is_passed && kept->fate == WRITE_FATE_NOT_RUN && kept->group == group &&
                            kept->request.kind != REQUEST_SHADOW;
        is_passed |= kept->fate != WRITE_FATE_NOT_RUN && kept->request.follows_unanswered;
        is_passed &= i > 0 && kept_share_chain(chains->writes[i - 1], kept);
        if (is_overtaken) {
            overtaken_answer(forward, kept);
        }
    }
}

bool inquiry_findings_take(struct forward *forward, const struct forward_wire_answer *answer)
{
    struct kept_group *group = forward->groups;
    struct kept_group *end = group + forward->groups_count;
    while (group < end &&
           (group->inquiry.state != INQUIRY_ASKED || group->inquiry.id != answer->id)) {
        group++;
    }
    if (group == end) {
        /* The answer is stale: the leader, the link or the groups have changed since the
         * inquiry. */
        return true;
    }
    for (struct slice left = answer->resp; left.size > 0;) {
        struct finding finding;
        if (!inquiry_wire_finding_read(&left, &finding)) {
            return false;
        }
        struct kept *kept = kept_find(forward, finding.id);
        if (kept != NULL && kept->id == finding.id) {
            kept->fate = finding.may_have_run ? WRITE_FATE_MAY_HAVE_RUN : WRITE_FATE_NOT_RUN;
        }
    }
    bool is_put_off = answer->resp.size == 0;
    group->inquiry.state = INQUIRY_DUE;
    group->inquiry.after = is_put_off ? answer->version : 0;
    group->inquiry.due_ms = forward->now_ms + (is_put_off ? RETRY_MS : 0);
    forward->inquiry_ms = 0;
    return true;
}

/* ── the event loop ──────────────────────────────────────────────────────────────────────────── */

static void group_step(struct forward *forward, struct kept_group *group)
{
    struct chains chains = chains_of(forward, group);
    struct kept_group *asked = group_to_ask(forward, group, &chains);
    if (asked != NULL) {
        inquire(forward, group, asked, &chains);
    } else {
        group->inquiry = (struct inquiry){ .state = INQUIRY_NONE };
        overtaken_fail(forward, group, &chains);
        kept_group_route(forward, group);
    }
    buffer_free(&chains.memory);
}

void inquiries_step(struct forward *forward)
{
    forward->inquiry_ms = UINT64_MAX;
    for (uint32_t i = 0; i < forward->groups_count; i++) {
        struct kept_group *group = &forward->groups[i];
        if (group->inquiry.state != INQUIRY_NONE && group->inquiry.due_ms <= forward->now_ms) {
            group_step(forward, group);
        }
        if (group->inquiry.state != INQUIRY_NONE && group->inquiry.due_ms < forward->inquiry_ms) {
            forward->inquiry_ms = group->inquiry.due_ms;
        }
    }
}
