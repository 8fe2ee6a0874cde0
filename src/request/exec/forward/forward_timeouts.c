/*
 * forward_timeouts.c — gives up forwarded requests that have timed out or lost their client, and
 * chooses their error replies (forward.h).
 */
#include "request/exec/forward/forward_internal.h"

#include "replication/consensus.h"
#include "request/common/common.h"
#include "sharding/group_id_encoding.h"

#include <stdio.h>

enum { OVERDUE_CHECK_MS = 250, EXPIRY_REST_MS = 50 };

void kept_fail(struct forward *forward, struct kept *kept, const char *message)
{
    struct asker asker = kept->request.asker;
    const struct command *command = kept->request.command;
    if (request_runs_once(&kept->request) && kept->group->requests.next != &kept->in_group) {
        kept_leave_chain(kept,
                         /* may_have_run= */ kept->doubts > 0 && kept->fate != WRITE_FATE_NOT_RUN);
    }
    forward_settle(forward, kept);
    answer_error(forward->answers, &asker, command, message);
}

static bool lacks_leader(const struct forward *forward, const struct kept_group *group)
{
    const struct consensus *consensus = forward->consensus;
    return group->route == NULL ||
           (group->route == forward->routes[0] &&
            consensus_is_stuck(consensus, consensus_replica(consensus, group->number)));
}

bool kept_drops(const struct forward *forward, const struct kept *kept)
{
    if (LIKELY(!request_is_deserted(&kept->request))) {
        return false;
    }
    const struct kept_group *group = kept->group;
    uint64_t silent_ms = lacks_leader(forward, group) ? forward->now_ms : group->route->silent_ms;
    uint64_t until_ms = silent_ms > group->stalled_ms ? silent_ms : group->stalled_ms;
    struct conn_wait wait = {
        .is_pop = kept->request.is_pop,
        .ms = forward->now_ms - kept->arrived_ms,
        .stalled_ms = until_ms > kept->arrived_ms ? until_ms - kept->arrived_ms : 0,
    };
    return asker_drops(&kept->request.asker, wait);
}

void kept_abandon(struct forward *forward, struct kept *kept)
{
    bool is_doubtful = !request_only_reads(&kept->request) && kept->doubts > 0;
    forward->stats.abandoned++;
    kept_fail(forward, kept,
              is_doubtful ? "UNKNOWN the client disconnected before the write was acknowledged; it "
                            "may or may not take effect"
                          : "NOQUORUM the client disconnected; the request was not carried out");
}

void kept_doubts_settle(struct forward *forward, struct kept_group *group)
{
    for (struct list *at = group->requests.next; at != &group->requests;) {
        struct kept *kept = OWNER_OF(at, struct kept, in_group);
        at = at->next;
        if (kept->doubts > 0) {
            kept_fail(forward, kept,
                      "UNKNOWN the cluster's leader changed or became unreachable; check if the "
                      "command took effect");
        }
    }
}

void forward_refuse_stalled_writes(struct forward *forward)
{
    for (struct list *passed = &forward->ages; passed->next != &forward->ages;) {
        struct kept *kept = OWNER_OF(passed->next, struct kept, in_age);
        const struct request *request = &kept->request;
        if (request->kind == REQUEST_WRITE && request->scope != GROUP_META && kept->doubts == 0 &&
            asker_conn(&request->asker) != NULL && lacks_leader(forward, kept->group)) {
            kept_fail(forward, kept,
                      "NOQUORUM the cluster was paused while this node had no leader; the request "
                      "was not carried out");
        } else {
            passed = passed->next;
        }
    }
}

static void kept_expire(struct forward *forward, struct kept *kept)
{
    char where[40] = "the meta group";
    if (kept->group->number != GROUP_META) {
        (void)snprintf(where, sizeof(where), "partition %s", group_name(kept->request.scope).text);
    }
    char message[200];
    if (!request_only_reads(&kept->request) && kept->doubts > 0) {
        (void)snprintf(message, sizeof(message),
                       "UNKNOWN the leader of %s did not answer in time; the write may or may not "
                       "take effect",
                       where);
    } else if (forward->consensus->awaits_recover) {
        (void)snprintf(
            message, sizeof(message),
            "NOQUORUM no leader for %s could be reached in time; the request was not "
            "carried out. Replicas may have lost writes: see the log and CLUSTER RECOVER",
            where);
    } else {
        bool is_ours = kept->group->route == forward->routes[0];
        (void)snprintf(
            message, sizeof(message),
            is_ours ? "NOQUORUM %s did not accept the request in time; it was not carried out"
                    : "NOQUORUM no leader for %s could be reached in time; the request "
                      "was not carried out",
            where);
    }
    forward->stats.expired++;
    kept_fail(forward, kept, message);
}

/* ── in-doubt pops ───────────────────────────────────────────────────────────────────────────── */

static bool may_ask_on(const struct forward *forward, const struct kept *kept)
{
    return kept->request.is_pop && kept_is_numbered(kept) && kept->doubts > 0 &&
           kept->group != &forward->parked && forward->now_ms - kept->arrived_ms < POP_DOUBT_MS;
}

/* Returns where to insert a pop into its group's overdue list, which is sorted by sequence number.
 * A pop that has waited in another executor may be overdue before pops with lower numbers. */
static struct list *overdue_successor(const struct kept *kept)
{
    struct list *overdue = &kept->group->overdue, *successor = overdue;
    while (successor->previous != overdue &&
           OWNER_OF(successor->previous, struct kept, in_writes)->request.origin.seq >
               kept->request.origin.seq) {
        successor = successor->previous;
    }
    return successor;
}

static void make_overdue(struct forward *forward, struct kept *kept)
{
    kept_move_numbering(kept, NUMBERING_OVERDUE);
    forward->overdue_count++;
    list_remove(&kept->in_writes);
    list_push(overdue_successor(kept), &kept->in_writes);
    while (forward->overdue_end->next != &forward->ages &&
           OWNER_OF(forward->overdue_end->next, struct kept, in_age)->numbering ==
               NUMBERING_OVERDUE) {
        forward->overdue_end = forward->overdue_end->next;
    }
}

void kept_leave_ages(struct forward *forward, struct kept *kept)
{
    if (UNLIKELY(kept->numbering == NUMBERING_OVERDUE)) {
        kept_move_numbering(kept, NUMBERING_OWN);
        forward->overdue_count--;
        if (forward->overdue_end == &kept->in_age) {
            forward->overdue_end = kept->in_age.previous;
        }
    }
    list_remove(&kept->in_age);
}

static void overdue_check(struct forward *forward)
{
    forward->overdue_check_ms = forward->now_ms + OVERDUE_CHECK_MS;
    for (uint32_t i = 0; i < forward->groups_count; i++) {
        struct list *overdue = &forward->groups[i].overdue;
        for (struct list *at = overdue->next, *next = NULL; at != overdue; at = next) {
            struct kept *kept = OWNER_OF(at, struct kept, in_writes);
            next = at->next;
            if (kept_drops(forward, kept)) {
                kept_abandon(forward, kept);
            } else if (!may_ask_on(forward, kept)) {
                kept_expire(forward, kept);
            }
        }
    }
}

/* ── requests that have waited elsewhere ─────────────────────────────────────────────────────── */

/* Schedules a scan for requests that began to wait before they were forwarded.  They expire out of
 * order, so finding them takes a full scan, done at most once per EXPIRY_REST_MS. */
static void expect_backdated(struct forward *forward, uint64_t due_ms)
{
    uint64_t ms = due_ms > forward->now_ms ? due_ms : forward->now_ms;
    ms += EXPIRY_REST_MS - ms % EXPIRY_REST_MS;
    forward->backdated_ms = ms < forward->backdated_ms ? ms : forward->backdated_ms;
}

void forward_backdate(struct forward *forward, uint64_t since_ms)
{
    struct kept *kept = OWNER_OF(forward->ages.previous, struct kept, in_age);
    if (since_ms < kept->since_ms) {
        kept->since_ms = since_ms;
        expect_backdated(forward, since_ms + forward->timeout_ms);
    }
}

static void expire_backdated(struct forward *forward)
{
    forward->backdated_ms = UINT64_MAX;
    for (struct list *passed = forward->overdue_end; passed->next != &forward->ages;) {
        struct kept *kept = OWNER_OF(passed->next, struct kept, in_age);
        if (kept->since_ms < kept->arrived_ms && kept->numbering != NUMBERING_OVERDUE) {
            uint64_t due_ms = kept_due_ms(forward, kept);
            if (due_ms <= forward->now_ms) {
                (may_ask_on(forward, kept) ? make_overdue : kept_expire)(forward, kept);
                continue;
            }
            expect_backdated(forward, due_ms);
        }
        passed = passed->next;
    }
}

/* ── the event loop ──────────────────────────────────────────────────────────────────────────── */

static void expire_by_age(struct forward *forward)
{
    uint64_t due_ms = UINT64_MAX;
    struct list *passed = forward->overdue_end;
    for (struct kept *due = NULL; (due = forward_first_due(forward, &passed, &due_ms)) != NULL;) {
        (may_ask_on(forward, due) ? make_overdue : kept_expire)(forward, due);
    }
    /* Thousands of requests may outlive the timeout while their group makes progress, so they are
     * not rescanned in every loop iteration. */
    if (passed != forward->overdue_end) {
        uint64_t rest_ms = forward->now_ms + EXPIRY_REST_MS;
        forward->expiry_rest_ms = due_ms < rest_ms ? due_ms : rest_ms;
    }
}

void kept_expire_due(struct forward *forward)
{
    if (forward->now_ms >= forward->expiry_rest_ms) {
        expire_by_age(forward);
    }
    if (UNLIKELY(forward->now_ms >= forward->backdated_ms)) {
        expire_backdated(forward);
    }
    if (UNLIKELY(forward->overdue_count > 0) && forward->now_ms >= forward->overdue_check_ms) {
        overdue_check(forward);
    }
}
