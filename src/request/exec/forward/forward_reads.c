/*
 * forward_reads.c — a read that is sent again must not see a later write of its connection.
 *
 * A write that is sent again finds its first answer in the sessions, but a read runs anew.  So a
 * read is *exposed* while a later write of its connection may change one of its keys, and may have
 * been taken.  An exposed read is not sent again.  One that was always refused is not exposed,
 * because nothing overtakes a refused request (remote.c).
 *
 * Whoever has taken the write answers the read before it, also after it has lost the lead.  So
 * while that node may still answer, the group sends nothing: the read gets its first answer, or
 * one of the two is refused.  The requests before the read wait too,
 * since a newer answer to one of them would put the old answer out of order.
 *
 * If no word comes, the read gets UNKNOWN.  A logged read (forward_pairs.c) is sent again instead.
 * It waits for that word all the same, because the sessions keep no long answer.
 *
 * All this holds as well for the requests of other nodes that wait here, at their leader.
 */
#include "request/exec/forward/forward_internal.h"

#include "base/hash.h"
#include "base/mem.h"
#include "base/mutant.h"
#include "partition/locks.h"
#include "partition/logged_reads.h"
#include "replication/consensus.h"

#include <stdlib.h>

enum {
    FORMER_LEADER_MS = 500, /* it answers as soon as its successor has committed */
    HEARD_MS = 150,         /* one that was silent for longer has not handed over, but is lost */
    SETTLED_SLACK_BYTES = 64 << 10,
};

/* ── which reads are exposed ─────────────────────────────────────────────────────────────────── */

/* Something that a write may change, of one connection. */
struct change {
    uint64_t what;
    uint64_t arrival; /* of the write */
};

struct review {
    struct buffer changes; /* owned: struct change, sorted */
    struct command_args args;
};

static uint64_t what_key(const struct kept *kept, struct slice key)
{
    return hash_key(key, /* seed= */ kept->connection);
}

/* Beside keys: a write may change any key, or it changes some key. */
static uint64_t what_keys(const struct kept *kept, bool is_any)
{
    return hash_key(slice_from(is_any ? "any" : "some"), /* seed= */ ~kept->connection);
}

static bool has_unnamed_keys(const struct request *request)
{
    uint32_t flags = COMMAND_KEYSPACE | COMMAND_OTHER_KEYS | COMMAND_SCRIPT;
    struct access access = { .command = request->command,
                             .argc = request->argc,
                             .argv = request->argv };
    return (command_effect(request->command, request->argc, request->argv) & flags) != 0 ||
           access_has_unnamed_keys(&access);
}

static void change_add(struct buffer *changes, uint64_t what, const struct kept *write)
{
    buffer_append(changes, &(struct change){ what, write->arrival }, sizeof(struct change));
}

static void changes_add(struct buffer *changes, const struct kept *kept, struct command_args *args)
{
    if (kept->connection == 0 || kept->doubts == 0 ||
        (kept->request.command->flags & COMMAND_PUBSUB) != 0) {
        return;
    }
    struct request write = forward_kept_request_in(kept, args);
    change_add(changes, what_keys(kept, /* is_any= */ false), kept);
    if (has_unnamed_keys(&write)) {
        change_add(changes, what_keys(kept, /* is_any= */ true), kept);
        return;
    }
    for (struct key_walk walk = { 0 };
         command_key_next(write.command, write.argc, write.argv, &walk);) {
        /* An earlier read of the key must not be newer than a logged one, either. */
        if (write.is_logged_read ||
            key_use_at(write.command, write.argc, write.argv, &walk) != KEY_READ) {
            change_add(changes, what_key(kept, write.argv[walk.at]), kept);
        }
    }
}

static int change_compare(const void *one, const void *other)
{
    const struct change *a = one;
    const struct change *b = other;
    return a->what != b->what ? (a->what > b->what) - (a->what < b->what)
                              : (a->arrival > b->arrival) - (a->arrival < b->arrival);
}

static bool changes_later(const struct review *review, uint64_t what, const struct kept *read)
{
    const struct change *changes = (const void *)review->changes.data;
    const struct change wanted = { what, read->arrival };
    size_t count = review->changes.size / sizeof(wanted);
    size_t low = 0;
    for (size_t high = count; low < high;) {
        size_t middle = low + (high - low) / 2;
        if (change_compare(&changes[middle], &wanted) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low < count && changes[low].what == what;
}

static bool read_is_exposed(struct review *review, const struct kept *kept)
{
    if (kept->connection == 0 || kept->doubts == 0 ||
        !changes_later(review, what_keys(kept, /* is_any= */ false), kept)) {
        return false;
    }
    struct request read = forward_kept_request_in(kept, &review->args);
    bool is_exposed =
        has_unnamed_keys(&read) || changes_later(review, what_keys(kept, /* is_any= */ true), kept);
    for (struct key_walk walk = { 0 };
         !is_exposed && command_key_next(read.command, read.argc, read.argv, &walk);) {
        is_exposed = changes_later(review, what_key(kept, read.argv[walk.at]), kept);
    }
    return is_exposed && !MUTANT(MUT_READ_LOSES_PLACE);
}

/* Forgets the settled writes that no read has come before. */
static void settled_trim(struct forward *forward)
{
    if (forward->is_regrouping) {
        return; /* some reads are in no list of ours */
    }
    uint64_t oldest = UINT64_MAX;
    for (struct list *at = forward->ages.next; at != &forward->ages && oldest == UINT64_MAX;
         at = at->next) {
        const struct kept *kept = OWNER_OF(at, struct kept, in_age);
        oldest = kept->request.is_write ? oldest : kept->arrival;
    }
    struct change *changes = (void *)forward->settled.data;
    size_t count = 0;
    for (size_t i = 0; i < forward->settled.size / sizeof(*changes); i++) {
        changes[count] = changes[i];
        count += changes[i].arrival > oldest;
    }
    forward->settled.size = count * sizeof(*changes);
    forward->settled_trimmed = forward->settled.size;
    if (count == 0) {
        buffer_free(&forward->settled);
    }
}

/* In the order of arrival, from NULL to NULL: the requests of the group that have been sent at some
 * time; without a group, all requests. */
static struct kept *next_of(struct forward *forward, struct kept_group *group, struct kept *kept)
{
    if (group == NULL) {
        struct list *next = kept != NULL ? kept->in_age.next : forward->ages.next;
        return next != &forward->ages ? OWNER_OF(next, struct kept, in_age) : NULL;
    }
    struct list *next = kept != NULL ? kept->in_group.next : group->requests.next;
    kept = next != &group->requests ? OWNER_OF(next, struct kept, in_group) : NULL;
    return kept != NULL && (kept->was_sent || kept->request.is_step) ? kept : NULL;
}

/* Of one group it only adds to the exposed reads: after a split, a write may be kept elsewhere. */
static void reads_review(struct forward *forward, struct kept_group *group)
{
    struct review review = { 0 };
    if (forward->settled.size > 0) {
        settled_trim(forward);
        buffer_append_slice(&review.changes, buffer_slice(&forward->settled));
    }
    for (struct kept *kept = NULL; (kept = next_of(forward, group, kept)) != NULL;) {
        if (kept->request.is_write) {
            changes_add(&review.changes, kept, &review.args);
        }
    }
    if (review.changes.size > 0) {
        qsort(review.changes.data, review.changes.size / sizeof(struct change),
              sizeof(struct change), change_compare);
    }
    bool is_any = false;
    for (struct kept *kept = NULL; (kept = next_of(forward, group, kept)) != NULL;) {
        if (kept->request.is_write) {
            kept->may_expose |= is_any;
            kept->is_exposed = kept->request.is_logged_read && kept->is_asked &&
                               !MUTANT(MUT_LOGGED_READ_UNAWAITED);
            is_any |= kept->is_exposed;
        } else {
            kept->is_exposed =
                (group != NULL && kept->is_exposed) || read_is_exposed(&review, kept);
            is_any |= kept->is_exposed;
        }
    }
    if (group != NULL) {
        group->has_exposed |= is_any;
    }
    forward->needs_review = group != NULL;
    buffer_free(&review.changes);
    mem_free(review.args.argv);
}

/* ── what becomes of them ────────────────────────────────────────────────────────────────────── */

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
    reads_review(forward, NULL);
    return former_leader_ms(forward);
}

void reads_before_write_ends(struct forward *forward, const struct kept *write)
{
    const struct asker *asker = &write->request.asker;
    if (write->doubts == 0 || (asker->kind == ASKER_CLIENT && asker_has_its_turn(asker)) ||
        MUTANT(MUT_PASSED_READ_REPEATED)) {
        return;
    }
    struct command_args args = { 0 };
    changes_add(&forward->settled, write, &args);
    mem_free(args.argv);
    if (forward->settled.size > 2 * forward->settled_trimmed + SETTLED_SLACK_BYTES) {
        settled_trim(forward);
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
    return kept->is_unplaced && kept->is_exposed && !forward->needs_review &&
           forward->now_ms < forward->parked.awaited_ms && !MUTANT(MUT_SPLIT_READ_UNAWAITED);
}

bool reads_let_group_send(struct forward *forward, struct kept_group *group)
{
    reads_refresh(forward);
    bool may_wait = forward->now_ms < group->awaited_ms && !MUTANT(MUT_FORMER_LEADER_UNHEARD);
    group->has_exposed = false;
    for (struct list *at = group->cursor; at != &group->requests;) {
        struct kept *kept = OWNER_OF(at, struct kept, in_group);
        at = at->next;
        if (kept->is_exposed && may_wait) {
            group->has_exposed = true;
        } else if (kept->is_exposed && kept->request.is_logged_read) {
            kept->is_exposed = kept->is_asked = false;
        } else if (kept->is_exposed) {
            kept_fail(forward, kept, READ_LOST_ITS_PLACE);
        }
    }
    return !group->has_exposed;
}
