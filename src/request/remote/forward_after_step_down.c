/*
 * forward_after_step_down.c — after this node has lost the leadership, forwards the requests whose
 * log entries can no longer commit.
 *
 * It forwards the requests, never their effects, which would overwrite the new leader's writes.
 *
 * Later requests of the same connections may already be queued for forwarding.  None of them has
 * left this node (replication/orphaned_requests.h), and those that were logged here cannot commit
 * either.  So they are taken back, and all are forwarded as new requests, in the order of each
 * connection.
 */
#include "request/remote/remote.h"

#include "request/exec/forward/forward_internal.h"
#include "request/exec/leader/rebuild_request_from_log.h"
#include "storage/wal/entry.h"

#include <stdlib.h>

struct repetition {
    uint64_t connection, ticket;
    /* The order in which the requests were collected.  It sorts the parts of a split request, which
     * share one position (ticket) in their connection's replies. */
    size_t nth;
    /* The time since which the request has waited, by the clock consensus->now_ms. */
    uint64_t since_ms;
    struct request *request;
};

static int by_connection(const void *one, const void *other)
{
    const struct repetition *a = one;
    const struct repetition *b = other;
    if (a->connection != b->connection) {
        return a->connection < b->connection ? -1 : 1;
    }
    return a->ticket != b->ticket ? (a->ticket > b->ticket) - (a->ticket < b->ticket)
                                  : (a->nth > b->nth) - (a->nth < b->nth);
}

/* Sorts the requests to be resent by connection and by their order in it, and returns their number.
 * The array must not be empty. */
static size_t repetitions_sort(const struct buffer *all)
{
    size_t count = all->size / sizeof(struct repetition);
    ASSERT(count > 0);
    qsort(all->data, count, sizeof(struct repetition), by_connection);
    return count;
}

static void repetition_add(struct buffer *all, const struct request *request, uint64_t since_ms)
{
    struct repetition repetition = {
        .connection = conn_id(request->conn),
        .ticket = asker_ticket(&request->asker),
        .nth = all->size,
        .since_ms = since_ms,
        .request = request_copy(request),
    };
    buffer_append(all, &repetition, sizeof(repetition));
}

/* ── the orphans ─────────────────────────────────────────────────────────────────────────────── */

static void call_add(struct buffer *all, const struct late_request *call, uint64_t since_ms)
{
    uint32_t effect = command_effect(call->command, call->argc, call->argv);
    struct request request = {
        .conn = asker_conn(&call->asker),
        .command = call->command,
        .argc = call->argc,
        .argv = call->argv,
        .spool = call->spool,
        .wire_bytes = command_encode_max(call->argc, call->argv),
        .has_asker = true,
        .asker = call->asker,
        .scope = call->scope,
        .kind = kind_of_command((effect & COMMAND_WRITE) != 0),
        .follows_unanswered = true,
    };
    if (call->client != 0) {
        request.origin = origin_of_client(call->client, call->seq);
    }
    repetition_add(all, &request, since_ms);
}

static void orphan_add(struct buffer *all, const struct orphans *orphans,
                       const struct pending *orphan, uint64_t since_ms)
{
    if (orphan->kind == PENDING_READ || orphan->sent != NULL) {
        call_add(all, orphan->kind == PENDING_READ ? orphan->read : orphan->sent, since_ms);
        return;
    }
    struct slice entry = orphans_entry(orphans, orphan);
    bool is_in_parts = entry_kind_of(entry.data) == ENTRY_BATCH;
    if (!is_in_parts || !orphan->is_partial) {
        struct late_request *call = request_from_log(entry, orphan);
        call_add(all, call, since_ms);
        late_request_free(call);
    }
    if (is_in_parts) {
        answer_drop(&orphan->asker);
    }
}

/* ── later requests of the orphans' connections ──────────────────────────────────────────────── */

static bool follows_orphan(const struct repetition *orphans, size_t count,
                           const struct asker *asker)
{
    const struct conn *conn = asker_conn(asker);
    if (conn == NULL) {
        return false;
    }
    size_t low = 0;
    for (size_t high = count; low < high;) {
        size_t middle = low + (high - low) / 2;
        if (orphans[middle].connection < conn_id(conn)) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low < count && orphans[low].connection == conn_id(conn) &&
           orphans[low].ticket < asker_ticket(asker);
}

static void followers_take_back(struct forward *forward, struct kept_group *group,
                                struct buffer *all)
{
    size_t orphans = repetitions_sort(all);
    for (struct list *at = group->requests.next; at != &group->requests;) {
        struct kept *kept = OWNER_OF(at, struct kept, in_group);
        at = at->next;
        if (follows_orphan((const void *)all->data, orphans, &kept->request.asker)) {
            struct request request = kept_as_given(kept);
            repetition_add(all, &request, kept->since_ms);
            kept->doubts = 0;
            forward_settle(forward, kept);
        }
    }
}

/* ── passing on ──────────────────────────────────────────────────────────────────────────────── */

static void repeat(struct forward *forward, const struct repetition *repetition)
{
    struct request *request = repetition->request;
    uint64_t now_ms = forward->consensus->now_ms;
    uint64_t waited_ms = now_ms > repetition->since_ms ? now_ms - repetition->since_ms : 0;
    struct conn_wait wait = { .is_pop = request_is_pop(request),
                              .ms = waited_ms,
                              .stalled_ms = waited_ms };
    if (has_one_key(request->command)) {
        /* The key's hash is needed to match a forwarded read with later writes of the same key
         * (forward_logged_reads.c). */
        const struct keyspace *keyspace = &forward->dispatch->shard->keyspace;
        request->place =
            (struct key_place){ .is_known = true,
                                .partition = keyspace_partition(keyspace, request->argv[1]),
                                .hash = keyspace_hash(keyspace, request->argv[1]) };
    }
    if (asker_drops(&request->asker, wait)) {
        request_fail(forward->dispatch, request, error_client_gone);
    } else {
        (void)forward_request(forward->dispatch, request);
        forward_backdate(forward, repetition->since_ms);
    }
    request_free(request);
}

static void pass_on(struct forward *forward, struct replica *replica)
{
    struct buffer *ruled_out = &replica->orphans.ruled_out;
    const struct pending *orphans = (const void *)ruled_out->data;
    struct buffer all = { 0 };
    for (size_t i = 0; i < ruled_out->size / sizeof(*orphans); i++) {
        uint64_t until_ms = orphans[i].until_ms;
        orphan_add(&all, &replica->orphans, &orphans[i],
                   until_ms > forward->timeout_ms ? until_ms - forward->timeout_ms : 0);
        pending_free(&orphans[i]);
    }
    buffer_free(ruled_out);
    followers_take_back(forward, forward_group(forward, replica->group), &all);
    const struct repetition *repetitions = (const void *)all.data;
    for (size_t i = 0, count = repetitions_sort(&all); i < count; i++) {
        repeat(forward, &repetitions[i]);
    }
    buffer_free(&all);
}

COLD static void orphans_step(struct forward *forward)
{
    struct consensus *consensus = forward->consensus;
    consensus->has_orphans = false;
    for (uint32_t slot = 0; slot < consensus->count; slot++) {
        struct replica *replica = consensus->replicas[slot];
        if (replica->orphans.ruled_out.size > 0) {
            pass_on(forward, replica);
        }
        if (replica->orphans.hold_group) {
            orphans_review(consensus, replica);
            forward_leader_changed(forward, replica->group);
        }
        consensus->has_orphans |= replica->orphans.hold_group;
    }
}

void remote_orphans_step(struct forward *forward)
{
    if (UNLIKELY(forward->consensus->has_orphans)) {
        orphans_step(forward);
    }
}
