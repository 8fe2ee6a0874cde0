/*
 * forward_large_requests.c — forwards requests that are too large for one frame, and extends the
 * timeout of requests that take long.
 *
 * A command that fits into no frame is sent as its *outline*, which lacks the bytes of the
 * arguments, in its turn like any other.  Those bytes follow in frames of their own, between other
 * requests.  The leader runs the command when it has them all.  Its connection has nothing else in
 * flight, so it overtakes nothing that matters.
 *
 * A request does not time out while its group makes progress with something large: while the leader
 * reports that it is receiving such bytes, or logging chunks (partition/chunked_change.h).  Bytes
 * that are merely sent do not count, or a command that is refused each time would be resent for
 * ever.
 *
 * Order of this file: sending, waiting, receiving.  Read next: forward_wire.h.
 */
#include "request/exec/forward/forward_internal.h"

#include "answer/pending.h"
#include "base/assert.h"
#include "base/endian.h"
#include "base/mem.h"
#include "meta/members.h"
#include "replication/consensus.h"
#include "request/common/common.h"
#include "services/table.h"

enum {
    /* Each frame of argument bytes begins with the request's id, which has this size. */
    PART_HEAD_BYTES = 8,
    /* Argument frames are sent only while the link has less than this queued, so other requests
     * wait behind at most this much plus one frame. */
    QUEUED_BYTES_MAX = FORWARD_FRAME_BYTES,
    NOTICES_PER_TIMEOUT = 16,
    /* After a large request has been sent in full more often than this, progress no longer extends
     * its timeout. */
    SENDINGS_MAX = 3,
    /* The most slow requests that a group's send window may leave behind unanswered. */
    OVERTAKEN_MAX = 256,
};

/* ── asking ──────────────────────────────────────────────────────────────────────────────────── */

struct long_call {
    struct list in_calls;
    struct kept *kept;
    /* The id of the attempt whose argument bytes are being sent. */
    uint64_t id;
    /* The index of the argument that holds the next byte to send. */
    uint32_t arg;
    /* The offset of the next byte to send within its argument. */
    size_t offset;
    /* The number of attempts that have sent all their argument bytes. */
    uint32_t sendings;
};

/* Returns how many writes have been forwarded so far that may be recorded in the same partition's
 * session table as this one. */
static uint64_t home_writes(const struct forward *forward, const struct kept *kept)
{
    return forward->home_writes[kept->request.home] +
           forward->home_writes[forward->consensus->partitions];
}

/* Moves a request's attached script code into the dictionary, like references_take.  `size` is the
 * encoded size of its command.  Returns NULL if nothing was moved. */
static struct references *code_take(struct forward *forward, const struct request *request,
                                    size_t size, struct slice **out_argv)
{
    const struct command *command = request->command;
    if (LIKELY(size < DICTIONARY_TEXT_BYTES_MIN) || size > DICTIONARY_CALL_BYTES_MAX ||
        kind_is_step(request->kind) ||
        ((command->flags & COMMAND_SCRIPT) == 0 && command->id != COMMAND_ID_exec)) {
        return NULL;
    }
    uint32_t members = forward->consensus->members->count;
    return references_take(&forward->dictionary, DICTIONARY_BYTES_MAX / (members > 0 ? members : 1),
                           command, request->argc, request->argv, out_argv);
}

struct kept *forward_kept_new(struct forward *forward, const struct request *request)
{
    size_t size = forward_wire_call_size(request->command, request->argc, request->argv);
    bool is_long = FORWARD_WIRE_HEAD_BYTES_MAX + size > PEER_FRAME_BYTES_MAX;
    struct slice *rest = NULL;
    struct references *code = code_take(forward, request, size, &rest);
    const struct slice *argv = code != NULL ? rest : request->argv;
    if (UNLIKELY(code != NULL)) {
        size = forward_wire_call_size(request->command, request->argc, rest);
    } else if (UNLIKELY(is_long)) {
        size = forward_wire_outline_size(request->command, request->argc, request->argv);
    }
    /* Only a long call shares its spool, which may hold much more than a short one. */
    struct spool *spool = is_long ? request->spool : NULL;
    size_t argv_bytes =
        is_long ? argv_copy_size(request->argc, argv, spool) : request->argc * sizeof(*argv) + size;
    struct kept *kept = mem_alloc(sizeof(*kept) + argv_bytes);
    uint32_t partitions = forward->consensus->partitions;
    *kept = (struct kept){
        .arrived_ms = forward->now_ms,
        .since_ms = forward->now_ms,
        .code = code,
        .call_size = (uint32_t)size,
        /* The copy omits everything that only the client's connection knows, so that it runs the
         * same way on any node. */
        .request = { .command = request->command,
                     .argc = request->argc,
                     .argv = kept->argv,
                     .wire_bytes = size,
                     .has_asker = true,
                     .asker = request->asker,
                     .scope = request->scope,
                     .kind = request->kind,
                     .follows_unanswered = request->follows_unanswered,
                     .is_pop = request->is_pop && !is_long,
                     .is_resp = request->is_resp,
                     .precedes_overlay = request->precedes_overlay,
                     .source = request->source,
                     .independent_by = request->independent_by,
                     .home = request->home < partitions ? request->home : partitions },
    };
    if (UNLIKELY(command_keeps_seed(request->command)) && !kind_is_step(request->kind)) {
        kept->request.seed = request_seed(forward->dispatch->shard, request);
        kept->is_delegated = request_bundle_kind(request) > BUNDLE_OF_GROUP;
    }
    kept->home_writes_before = home_writes(forward, kept);
    forward->home_writes[kept->request.home] += request_runs_once(request);
    /* The command has the name here that another node would get. */
    kept->argv[0] = slice_from(command_container(request->command)->name);
    (void)argv_copy(kept->argv + 1, request->argc - 1, argv + 1, spool);
    if (UNLIKELY(code != NULL)) {
        kept->request.spool = references_restore(code, kept->argv, &kept->request.wire_bytes);
        mem_free(rest);
    } else if (UNLIKELY(is_long)) {
        kept->long_call = mem_alloc(sizeof(*kept->long_call));
        *kept->long_call = (struct long_call){ .kept = kept };
        kept->request.spool = spool_share(spool);
        kept->request.wire_bytes = command_encode_max(request->argc, request->argv);
        list_push(&forward->long_calls, &kept->long_call->in_calls);
    }
    return kept;
}

void forward_kept_free(struct forward *forward, struct kept *kept)
{
    if (UNLIKELY(kept->partner != NULL)) {
        kept->partner->partner = NULL;
    }
    if (UNLIKELY(kept->held != NULL)) {
        held_free(forward, kept->held);
    }
    if (UNLIKELY(kept->changed != NULL)) {
        mem_free(kept->changed);
    }
    if (UNLIKELY(kept->long_call != NULL)) {
        list_remove(&kept->long_call->in_calls);
        spool_drop(kept->request.spool);
        mem_free(kept->long_call);
    }
    if (UNLIKELY(kept->code != NULL)) {
        references_free(kept->code);
    }
    buffer_free(&kept->partial);
    mem_free(kept);
}

size_t forward_kept_call_write(struct forward *forward, const struct kept *kept, char *to)
{
    const struct request *request = &kept->request;
    if (UNLIKELY(kept->code != NULL)) {
        struct call call = { .command = request->command,
                             .argc = request->argc,
                             .argv = request->argv };
        return dictionary_call_write(&forward->dictionary, &kept->group->route->sent, &call,
                                     kept->code, to);
    }
    (LIKELY(kept->long_call == NULL) ? forward_wire_call_write : forward_wire_outline_write)(
        request->command, request->argc, request->argv, to);
    return kept->call_size;
}

/* Returns the link on which more argument bytes of the large request can be sent now, or 0. */
static uint64_t link_for(const struct forward *forward, const struct long_call *call)
{
    const struct kept *kept = call->kept;
    const struct route *route = kept->group->route;
    bool has_more = call->id != kept->id || call->arg < call->kept->request.argc;
    return has_more && kept->id != 0 && route != NULL && route->link != 0 &&
                   forward_is_under_way(kept) &&
                   route->link == peers_link(forward->peers, route->number, PEER_CLIENT) &&
                   peers_queued_bytes(forward->peers, route->link) < QUEUED_BYTES_MAX
               ? route->link
               : 0;
}

static void part_send(struct forward *forward, struct long_call *call, uint64_t link)
{
    char *body = peers_frame_begin(forward->peers, link, PEER_FRAME_ARGUMENTS, FORWARD_FRAME_BYTES);
    if (body == NULL) {
        return;
    }
    if (call->id != call->kept->id) {
        call->id = call->kept->id;
        call->arg = 1;
        call->offset = 0;
    }
    store_u64(body, call->id);
    size_t size = PART_HEAD_BYTES;
    while (call->arg < call->kept->request.argc) {
        struct slice arg = call->kept->request.argv[call->arg];
        size_t left = arg.size - call->offset;
        size_t taken = left < FORWARD_FRAME_BYTES - size ? left : FORWARD_FRAME_BYTES - size;
        if (taken > 0) {
            memcpy(body + size, arg.data + call->offset, taken);
        }
        size += taken;
        if (taken < left) {
            call->offset += taken;
            break;
        }
        call->arg += 1;
        call->offset = 0;
    }
    peers_frame_end(forward->peers, link, size);
    call->sendings += call->arg == call->kept->request.argc;
    /* This wakes the group's queue, whose send window may have opened. */
    forward_leader_changed(forward, call->kept->group->number);
}

/* Sends one frame of argument bytes for each large request that can, and moves those requests to
 * the end of the list for fairness. */
static void parts_send(struct forward *forward)
{
    struct list sent;
    list_init(&sent);
    for (struct list *at = forward->long_calls.next; at != &forward->long_calls;) {
        struct long_call *call = OWNER_OF(at, struct long_call, in_calls);
        uint64_t link = link_for(forward, call);
        at = at->next;
        if (link != 0) {
            part_send(forward, call, link);
            list_remove(&call->in_calls);
            list_push(&sent, &call->in_calls);
        }
    }
    while (!list_is_empty(&sent)) {
        struct list *first = sent.next;
        list_remove(first);
        list_push(&forward->long_calls, first);
    }
}

bool forward_long_has_work(const struct forward *forward)
{
    for (struct list *at = forward->long_calls.next; at != &forward->long_calls; at = at->next) {
        if (link_for(forward, OWNER_OF(at, struct long_call, in_calls)) != 0) {
            return true;
        }
    }
    return false;
}

/* ── waiting ─────────────────────────────────────────────────────────────────────────────────── */

uint64_t kept_due_ms(const struct forward *forward, const struct kept *kept)
{
    bool is_patient = kept->long_call == NULL || kept->long_call->sendings <= SENDINGS_MAX;
    uint64_t progress_ms = is_patient ? kept->group->progress_ms : 0;
    /* The timeout restarts while earlier requests are being answered, but a write must not outlast
     * its entry in the session table. */
    if (kept->group->moved_ms > progress_ms &&
        kept->group->moved_ms < kept->arrived_ms + SESSION_KEPT_MS / 3) {
        progress_ms = kept->group->moved_ms;
    }
    /* The timeout is extended while the leader runs a long command: it will answer, and the
     * requests that it has cannot be taken back. */
    const struct replica *replica = kept->group != &forward->parked
                                        ? consensus_replica(forward->consensus, kept->group->number)
                                        : NULL;
    if (replica != NULL && replica->leader_busy_ms > progress_ms &&
        replica->leader_busy_ms <= kept->arrived_ms + RAFT_BUSY_MS_MAX) {
        progress_ms = replica->leader_busy_ms;
    }
    /* It is also extended while this node is busy itself, since it then sends and reads nothing. */
    uint64_t busy_ms = forward->consensus->timing.busy_until_ns / 1000000;
    if (busy_ms > progress_ms && busy_ms <= kept->arrived_ms + RAFT_BUSY_MS_MAX) {
        progress_ms = busy_ms;
    }
    return (kept->since_ms > progress_ms ? kept->since_ms : progress_ms) + forward->timeout_ms;
}

struct kept *forward_first_due(const struct forward *forward, struct list **passed,
                               uint64_t *out_ms)
{
    for (struct list *at = (*passed)->next; at != &forward->ages; *passed = at, at = at->next) {
        struct kept *kept = OWNER_OF(at, struct kept, in_age);
        if (UNLIKELY(kept->numbering == NUMBERING_OVERDUE)) {
            continue;
        }
        /* This is the earliest possible deadline of this request and of all younger ones. */
        uint64_t least_ms = kept->since_ms + forward->timeout_ms;
        uint64_t ms = least_ms > forward->now_ms ? least_ms : kept_due_ms(forward, kept);
        *out_ms = ms < *out_ms ? ms : *out_ms;
        if (ms <= forward->now_ms || least_ms > forward->now_ms) {
            return ms <= forward->now_ms ? kept : NULL;
        }
    }
    return NULL;
}

bool forward_may_overtake(const struct forward *forward, const struct kept_group *group)
{
    if (group->progress_ms == 0 || group->progress_ms + forward->timeout_ms <= forward->now_ms) {
        return false;
    }
    uint64_t next = OWNER_OF(group->cursor, struct kept, in_group)->writes_before;
    struct list *at = group->requests.next;
    for (uint32_t i = 0; i < OVERTAKEN_MAX; i++, at = at->next) {
        const struct kept *kept = OWNER_OF(at, struct kept, in_group);
        if (next - kept->writes_before < SESSION_RESULTS_MAX) {
            return true;
        }
        if (request_runs_once(&kept->request) &&
            (kept->request.home == forward->consensus->partitions ||
             home_writes(forward, kept) - kept->home_writes_before > SESSION_RESULTS_MAX)) {
            return false;
        }
    }
    return false;
}

static void progress_send(struct forward *forward, uint64_t link, uint32_t number)
{
    char body[sizeof(number)];
    store_u32(body, number);
    (void)peers_frame_send(forward->peers, link, PEER_FRAME_PROGRESS,
                           slice_make(body, sizeof(body)));
}

void forward_progress(struct forward *forward, uint32_t number, uint64_t now_ms)
{
    struct kept_group *group = forward_group(forward, number);
    if (now_ms < group->next_notice_ms) {
        return;
    }
    group->progress_ms = now_ms;
    group->next_notice_ms = now_ms + forward->timeout_ms / NOTICES_PER_TIMEOUT;
    forward_leader_changed(forward, number);
    for (uint32_t i = 1; i < forward->links_count; i++) {
        progress_send(forward, forward->links[i]->link, number);
    }
}

bool forward_progress_take(struct forward *forward, const struct peer_event *event)
{
    if (event->body.size != sizeof(uint32_t) ||
        !group_exists(load_u32(event->body.data), forward->consensus->partitions)) {
        return false;
    }
    struct kept_group *group = forward_group(forward, load_u32(event->body.data));
    if (group != NULL) {
        group->progress_ms = forward->now_ms;
        forward_leader_changed(forward, group->number);
    }
    return true;
}

/* ── receiving a large request ───────────────────────────────────────────────────────────────── */

static void arrival_remove(struct forward *forward, struct arrival **at)
{
    struct arrival *arrival = *at;
    *at = arrival->next;
    forward->arriving_bytes -= arrival->spool->bytes.capacity;
    spool_drop(arrival->spool);
    buffer_free(&arrival->outline);
    mem_free(arrival);
}

/* Frees the incoming large requests that have finished or stalled, and earlier attempts of the
 * request with the origin `again`, which may be NULL. */
static void arrivals_sweep(struct forward *forward, const struct request_origin *again)
{
    for (struct arrival **at = &forward->arriving; *at != NULL;) {
        const struct arrival *arrival = *at;
        const struct request_origin *origin = &arrival->request.origin;
        bool is_given_up = arrival->outline.size > 0 &&
                           (arrival->heard_ms + forward->timeout_ms <= forward->now_ms ||
                            (again != NULL && again->node != 0 && again->node == origin->node &&
                             again->boot == origin->boot && again->seq == origin->seq));
        if (is_given_up) {
            forward_refuse(forward, arrival->link, arrival->request.id);
        }
        if (is_given_up || (arrival->outline.size == 0 && arrival->spool->refs == 1)) {
            arrival_remove(forward, at);
        } else {
            at = &(*at)->next;
        }
    }
}

bool forward_long_begin(struct forward *forward, uint64_t link,
                        const struct forward_wire_request *request, struct slice outline,
                        size_t bytes)
{
    const struct replica *replica = consensus_replica(forward->consensus, request->group);
    arrivals_sweep(forward, &request->origin);
    if (!replica_is_leader(replica) || replica->term != request->term) {
        forward_refuse(forward, link, request->id);
        return false;
    }
    if (forward->arriving_bytes + bytes > FORWARD_ARRIVING_BYTES_MAX) {
        forward_answer(forward, link, request->id,
                       slice_from("-BUSY too many large requests are being forwarded; nothing was "
                                  "done, retry later\r\n"),
                       0, 0);
        return true;
    }
    struct arrival *arrival = mem_alloc(sizeof(*arrival));
    *arrival = (struct arrival){
        .next = forward->arriving,
        .link = link,
        .request = *request,
        .spool = spool_new(&(struct buffer){ .data = mem_alloc(bytes), .capacity = bytes }),
        .heard_ms = forward->now_ms,
    };
    buffer_append_slice(&arrival->outline, outline);
    forward->arriving = arrival;
    forward->arriving_bytes += bytes;
    return true;
}

bool forward_part_take(struct forward *forward, const struct peer_event *event,
                       struct arrival **out_whole)
{
    if (event->body.size < PART_HEAD_BYTES) {
        return false;
    }
    struct arrival *arrival = forward->arriving;
    while (arrival != NULL && (arrival->link != event->link || arrival->outline.size == 0 ||
                               arrival->request.id != load_u64(event->body.data))) {
        arrival = arrival->next;
    }
    if (arrival == NULL) {
        /* The request that these bytes belong to has been refused, so they are ignored. */
        return true;
    }
    struct buffer *bytes = &arrival->spool->bytes;
    size_t size = event->body.size - PART_HEAD_BYTES;
    if (size > bytes->capacity - bytes->size) {
        return false;
    }
    memcpy(bytes->data + bytes->size, event->body.data + PART_HEAD_BYTES, size);
    bytes->size += size;
    arrival->heard_ms = forward->now_ms;
    if (forward->now_ms >= arrival->next_notice_ms) {
        arrival->next_notice_ms = forward->now_ms + forward->timeout_ms / NOTICES_PER_TIMEOUT;
        progress_send(forward, arrival->link, arrival->request.group);
    }
    if (bytes->size == bytes->capacity) {
        *out_whole = arrival;
    }
    return true;
}

/* ── the event loop ──────────────────────────────────────────────────────────────────────────── */

uint64_t forward_long_bytes(const struct forward *forward)
{
    uint64_t bytes = forward->arriving_bytes;
    for (struct list *at = forward->long_calls.next; at != &forward->long_calls; at = at->next) {
        bytes += OWNER_OF(at, struct long_call, in_calls)->kept->request.wire_bytes;
    }
    return bytes;
}

void forward_long_step(struct forward *forward)
{
    parts_send(forward);
    arrivals_sweep(forward, /* again= */ NULL);
}

void forward_long_deinit(struct forward *forward)
{
    while (forward->arriving != NULL) {
        arrival_remove(forward, &forward->arriving);
    }
    mem_free(forward->home_writes);
}
