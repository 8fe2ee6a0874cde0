/*
 * forward_read_retries.c — keeps a forwarded read that is resent from seeing a later write of its
 * own connection.
 *
 * A resent write finds its first answer in the session table, but a resent read runs again.  So a
 * read counts as *overtaken*, or exposed, while a later write of its connection may use one of its
 * keys, and may have been accepted.  A read that was always refused is not overtaken, because
 * nothing overtakes a refused request (remote.c).
 *
 * The node that has accepted the write answers the read before it, even after it has lost the
 * leadership.  So while that node may still answer, the group sends nothing: the read gets its
 * first answer, or one of the two is refused.  The requests before the read wait too, since a newer
 * answer to one of them would put the old answer out of order.
 *
 * If no message comes, the read is resent, and its new answer is checked against the writes
 * (forward_resent_read_order.c).  A logged read (forward_logged_reads.c) needs no such check.  It
 * still waits for the former leader, because the session table does not keep every answer.
 *
 * All this also holds for other nodes' requests that wait here, at their leader.
 */
#include "request/exec/forward/forward_internal.h"

#include "partition/logged_reads.h"
#include "replication/consensus.h"
#include "request/common/common.h"

enum {
    /* How long reads wait for a former leader's answer.  It answers as soon as its successor has
     * committed an entry. */
    FORMER_LEADER_MS = 500,
    /* A former leader that has been silent for longer than this counts as failed, and its answers
     * are not awaited. */
    HEARD_MS = 150,
};

/* ── finding overtaken reads ─────────────────────────────────────────────────────────────────── */

static bool read_is_exposed(const struct forward *forward, struct write_index *writes,
                            const struct kept *read)
{
    return read->connection != 0 && read->doubts > 0 &&
           write_index_after(forward, writes, read).not_before != UINT64_MAX;
}

/* Iterates in order of arrival over the group's requests that were ever sent, or over all requests
 * if `group` is NULL.  Start with `kept` NULL; returns NULL at the end. */
static struct kept *next_of(struct forward *forward, struct kept_group *group, struct kept *kept)
{
    if (group == NULL) {
        struct list *next = kept != NULL ? kept->in_age.next : forward->ages.next;
        ASSERT(next != NULL);
        return next != &forward->ages ? OWNER_OF(next, struct kept, in_age) : NULL;
    }
    struct list *next = kept != NULL ? kept->in_group.next : group->requests.next;
    kept = next != &group->requests ? OWNER_OF(next, struct kept, in_group) : NULL;
    return kept != NULL && (kept_was_sent(kept) || kind_is_step(kept->request.kind)) ? kept : NULL;
}

/* Marks the reads that a later write of their connection may have overtaken.  For a single group it
 * never clears a mark, because after a split the write may be queued elsewhere. */
static void reads_review(struct forward *forward, struct kept_group *group)
{
    struct write_index writes = { 0 };
    write_index_add_settled(forward, &writes);
    for (struct kept *kept = NULL; (kept = next_of(forward, group, kept)) != NULL;) {
        if (request_runs_once(&kept->request)) {
            write_index_add(forward, &writes, kept);
        }
    }
    write_index_sort(&writes);
    bool is_any = false;
    for (struct kept *kept = NULL; (kept = next_of(forward, group, kept)) != NULL;) {
        if (request_runs_once(&kept->request)) {
            kept->may_expose |= is_any;
            kept->is_exposed =
                kept->request.kind == REQUEST_LOGGED_READ && kept->sending == SENDING_AWAITED;
            is_any |= kept->is_exposed;
        } else {
            kept->is_exposed =
                (group != NULL && kept->is_exposed) || read_is_exposed(forward, &writes, kept);
            is_any |= kept->is_exposed;
        }
    }
    if (group != NULL) {
        group->has_exposed |= is_any;
    }
    forward->needs_review = group != NULL;
    write_index_deinit(&writes);
}

/* ── handling overtaken reads ────────────────────────────────────────────────────────────────── */

static uint64_t former_leader_ms(const struct forward *forward)
{
    return forward->now_ms + FORMER_LEADER_MS + forward->consensus->timing.slack_ms;
}

static void reads_expose(struct forward *forward, struct kept_group *group, uint64_t until_ms)
{
    if (!group->has_exposed) {
        group->awaited = group->route;
        group->awaited_ms = until_ms;
    }
    group->awaited_ms = until_ms < group->awaited_ms ? until_ms : group->awaited_ms;
    if (group->reads > 0) {
        reads_review(forward, group);
    }
}

void reads_before_refusal(struct forward *forward, struct kept_group *group)
{
    reads_expose(forward, group, forward->now_ms + forward->timeout_ms / 2);
}

void reads_before_new_leader(struct forward *forward, struct kept_group *group)
{
    const struct route *former = group->route;
    bool may_answer =
        former == NULL || former == forward->routes[0] ||
        forward_has_heard(forward, former->number, HEARD_MS + forward->consensus->timing.slack_ms);
    reads_expose(forward, group, may_answer ? former_leader_ms(forward) : 0);
}

void reads_before_new_link(struct forward *forward, struct kept_group *group,
                           const struct route *route)
{
    bool is_awaited = route == (group->has_exposed ? group->awaited : group->route);
    if (is_awaited || group->route == route) {
        reads_expose(forward, group, is_awaited ? 0 : UINT64_MAX);
    }
}

uint64_t reads_before_new_groups(struct forward *forward)
{
    forward->regrouped_after = forward->arrivals;
    reads_review(forward, NULL);
    held_wake(forward);
    return former_leader_ms(forward);
}

void reads_before_write_ends(struct forward *forward, const struct kept *write)
{
    const struct asker *asker = &write->request.asker;
    if (write->may_expose) {
        held_wake(forward);
    }
    /* A shadow (a logged copy of a read) is indexed only when its answer is stored for that read,
     * in held_note_answer. */
    if (write->request.kind != REQUEST_SHADOW &&
        !(asker->kind == ASKER_CLIENT && asker_has_its_turn(asker))) {
        write_index_keep_settled(forward, write);
    }
}

void reads_refresh(struct forward *forward)
{
    if (forward->needs_review) {
        reads_review(forward, NULL);
    }
}

bool read_awaits_answer(const struct forward *forward, const struct kept *kept)
{
    bool is_open = request_runs_once(&kept->request) ? kept->doubts > 0
                                                     : kept->is_exposed && !forward->needs_review;
    return kept->is_unplaced && is_open && forward->now_ms < forward->parked.awaited_ms;
}

/* Returns true if a read that a later write of its connection may have overtaken can be resent, and
 * its new answer checked.  A request that is sent in chunks cannot, since it loses its place in the
 * link's order. */
static bool may_be_judged(const struct kept *read)
{
    return read->long_call == NULL;
}

/* Returns true if the leader should report the keys that a resent read uses.  The read may use
 * undeclared keys, and would otherwise count as a read of all keys. */
static bool may_list_keys(const struct kept *kept)
{
    const struct request *read = &kept->request;
    uint32_t effect = command_effect(read->command, read->argc, read->argv);
    return (effect & (COMMAND_OTHER_KEYS | COMMAND_KEYSPACE)) == COMMAND_OTHER_KEYS &&
           kept->request.asker.kind != ASKER_REMOTE;
}

bool reads_let_group_send(struct forward *forward, struct kept_group *group)
{
    reads_refresh(forward);
    bool may_wait = forward->now_ms < group->awaited_ms;
    group->has_exposed = false;
    for (struct list *at = group->cursor; at != &group->requests;) {
        struct kept *kept = OWNER_OF(at, struct kept, in_group);
        at = at->next;
        bool is_answer_lost = kept->is_judged && kept->sending == SENDING_OVER;
        if (kept->is_exposed && may_wait && !is_answer_lost) {
            group->has_exposed = true;
        } else if (kept->is_exposed && kind_is_logged_read(kept->request.kind)) {
            kept->is_exposed = false;
            kept_move_sending(kept, SENDING_OVER);
        } else if (kept->is_exposed && may_be_judged(kept)) {
            kept->is_judged = true;
            if (may_list_keys(kept)) {
                request_become(&kept->request, REQUEST_LISTING_READ);
            }
            kept_move_sending(kept, SENDING_OVER);
            forward->frame_flags |= FORWARD_TAKES_REPEATED;
        } else if (kept->is_exposed) {
            kept_fail(forward, kept, READ_LOST_ITS_PLACE);
        }
    }
    return !group->has_exposed;
}
