/*
 * remote.c — see remote.h.  Other nodes' requests run as they are read from a frame.
 *
 * After a request is refused, all later requests of that link for the same group are refused too,
 * until one is marked as renewed.  The sender has then seen the refusal, and begins again with the
 * refused request.  So requests never overtake each other, whatever the reason for a refusal.
 */
#include "request/remote/remote.h"

#include "base/mem.h"
#include "io/log.h"
#include "partition/logged_reads.h"
#include "request/exec/forward/forward_internal.h"
#include "request/route/route.h"
#include "services/request_size_limits.h"

/* The number of possible group numbers, of which GROUP_META is the last. */
enum { GROUP_NUMBERS_MAX = 1 << 16 };
/* The scratch array for decoded arguments is freed after a frame if it has grown beyond this many
 * entries. */
enum { ARGS_KEPT_MAX = 64 << 10 };

/* ── requests ────────────────────────────────────────────────────────────────────────────────── */

static bool bit_get(const uint64_t *bits, uint32_t at)
{
    return bits != NULL && (bits[at / 64] >> at % 64 & 1) != 0;
}

static void refused_set(struct asking_link *link, uint32_t group, bool on)
{
    if (link->refused == NULL && !on) {
        return;
    }
    if (link->refused == NULL) {
        link->refused = mem_zalloc(GROUP_NUMBERS_MAX / 8);
    }
    uint64_t bit = 1ull << group % 64;
    uint64_t *word = &link->refused[group / 64];
    *word = on ? *word | bit : *word & ~bit;
}

/* Returns the kind of a forwarded request.  Another node has chosen its flags, so any combination
 * of them gives a kind.  If the command cannot be of that kind, call_trouble says so. */
static enum request_kind kind_of(const struct forward_wire_request *request,
                                 const struct command *command,
                                 const struct forward_wire_call *call)
{
    if (UNLIKELY(request->is_step)) {
        return request->is_write ? REQUEST_DECIDING_STEP : REQUEST_STEP;
    }
    if (!request->is_write) {
        return UNLIKELY(request->lists_keys) ? REQUEST_LISTING_READ : REQUEST_READ;
    }
    if (UNLIKELY(request->is_shadow)) {
        bool is_possible = request->group != GROUP_META &&
                           logged_read_is_possible(command, call->argc, call->argv);
        return is_possible ? REQUEST_SHADOW : REQUEST_WRITE;
    }
    bool is_logged_read = UNLIKELY(command_is_plain_read(command)) && request->origin.node != 0 &&
                          request->group < GROUP_WIDE;
    return is_logged_read ? REQUEST_LOGGED_READ : REQUEST_WRITE;
}

/* Returns an error reply if this node cannot run a forwarded command, or NULL.  The sender may run
 * another release. */
static const char *call_trouble(const struct forward_wire_request *request,
                                const struct command *command, const struct forward_wire_call *call,
                                uint32_t effect)
{
    if (command == NULL) {
        return "-ERR the partition's leader runs another version, without this command; upgrade "
               "it\r\n";
    }
    if (request->is_step) {
        return call->argc == 2 && request->group < GROUP_WIDE ? NULL : "-ERR malformed step\r\n";
    }
    /* A command for the meta group is never logged as it is, so its write flag need not match. */
    bool is_for_cluster = request->group == GROUP_META;
    if (command_check(command, call->argc, call->argv) != COMMAND_FITS ||
        (UNLIKELY(call->bytes > VALUE_BYTES_MAX) &&
         request_size_error(command, call->argc, call->argv) != NULL) ||
        (!is_for_cluster && request->is_write != ((effect & COMMAND_WRITE) != 0) &&
         !kind_is_logged_read(kind_of(request, command, call)))) {
        return "-ERR the partition's leader runs another version of this command; finish the "
               "upgrade\r\n";
    }
    return NULL;
}

/* Runs a request that another node has forwarded.  Returns false if it was refused, so that the
 * sender has to resend it. */
static bool request_run(struct forward *forward, uint64_t link,
                        const struct forward_wire_request *request,
                        const struct forward_wire_call *call)
{
    const struct command *command = command_resolve(call->argc, call->argv);
    uint32_t effect = command != NULL ? command_effect(command, call->argc, call->argv) : 0;
    const char *trouble = call_trouble(request, command, call, effect);
    if (trouble != NULL) {
        forward_answer(forward, link, request->id, slice_from(trouble), 0, 0);
        return true;
    }
    struct request remote = {
        .has_asker = true,
        .asker = asker_remote(link, request->id, request->group),
        .scope = request->group,
        .term = request->term,
        .command = command,
        .argc = call->argc,
        .argv = call->argv,
        .calls_effect = effect,
        .wire_bytes = call->bytes,
        .spool = call->spool,
        .kind = kind_of(request, command, call),
        .follows_unanswered = request->follows_writes,
        .is_resp = request->is_resp,
        .precedes_overlay = request->precedes_overlay,
        .source = request->source,
        .independent_by = request->independent_by,
        .origin = request->origin,
        .seed = request->seed,
    };
    bool is_taken = route_remote(forward->dispatch, &remote) != OUTCOME_REPLAN;
    if (UNLIKELY(!is_taken)) {
        forward_refuse(forward, link, request->id);
    }
    /* The answer is queued on its link right away, because the limit for large answers depends on
     * what is already waiting. */
    forward_answers_take(forward);
    return is_taken;
}

/* Returns true if a forwarded request is a read that will run at once, and so is worth prefetching.
 * The keys of other requests would leave the CPU cache before they run. */
static bool may_run_at_once(const struct consensus *consensus,
                            const struct forward_wire_request *request)
{
    if (request->is_write || !group_exists(request->group, consensus->partitions)) {
        return false;
    }
    const struct replica *replica = consensus_replica(consensus, request->group);
    return consensus->options.lease_reads || (replica != NULL && replica_is_sole(replica));
}

/* Prefetches the keys of the next batch of requests in a frame.  Returns the number of bytes after
 * that batch. */
static size_t requests_fetch(struct forward *forward, struct slice body)
{
    struct remote_key keys[PIPELINE_BATCH];
    struct forward_wire_request request;
    struct forward_wire_call call;
    uint32_t count = 0;
    for (uint32_t i = 0;
         i < PIPELINE_BATCH && body.size > 0 && forward_wire_request_read(&body, &request) &&
         forward_wire_call_read(&body, &forward->args, &call);
         i++) {
        if (!request.is_write && !request.is_step && call.argc > 1 &&
            group_exists(request.group, forward->consensus->partitions)) {
            keys[count++] = (struct remote_key){ request.group, call.argv[1] };
        }
    }
    route_fetch_remote(forward->dispatch, keys, count);
    return body.size;
}

/* Decodes the command of a forwarded request, and returns false if it is malformed.  For a large
 * command whose arguments follow in later frames, only out->bytes and *out_outline are set. */
static bool call_read(struct forward *forward, struct dictionary **dictionary, struct slice *body,
                      struct forward_wire_call *out, struct slice *out_outline)
{
    if (UNLIKELY(dictionary_call_is_next(*body))) {
        *dictionary = *dictionary != NULL ? *dictionary : mem_zalloc(sizeof(**dictionary));
        return dictionary_call_read(*dictionary, body, &forward->args, out);
    }
    return forward_wire_call_read(body, &forward->args, out) ||
           forward_wire_outline_read(body, out_outline, &out->bytes);
}

static bool requests_run(struct forward *forward, uint64_t link, struct dictionary **dictionary,
                         struct slice body)
{
    size_t unfetched = body.size;
    while (body.size > 0) {
        struct forward_wire_request request;
        struct forward_wire_call call;
        struct slice rest = body;
        if (!forward_wire_request_read(&body, &request)) {
            return false;
        }
        if (rest.size <= unfetched && may_run_at_once(forward->consensus, &request)) {
            unfetched = requests_fetch(forward, rest);
        }
        struct slice outline = { 0 };
        if (!call_read(forward, dictionary, &body, &call, &outline) ||
            (request.group != GROUP_META &&
             !group_exists(request.group, forward->consensus->partitions))) {
            return false;
        }
        if (UNLIKELY(call.bytes >= GRACE_ARGS_MIN)) {
            /* An outline has one or two bytes for each argument. */
            request_ask_grace(forward->dispatch, outline.size > 0 ? outline.size : call.argc);
        }
        const struct kept_group *group = forward_group(forward, request.group);
        /* The link is looked up again for each request, because running a request may close
         * links. */
        if (group == NULL || (bit_get(forward_link_get(forward, link)->refused, group->number) &&
                              !request.is_renewed)) {
            forward_refuse(forward, link, request.id);
            continue;
        }
        bool is_taken = UNLIKELY(outline.size > 0)
                            ? forward_long_begin(forward, link, &request, outline, call.bytes)
                            : request_run(forward, link, &request, &call);
        refused_set(forward_link_get(forward, link), group->number, !is_taken);
    }
    return true;
}

/* Runs the requests in a frame.  The link's script dictionary is detached meanwhile, because the
 * requests point into it and may close the link. */
static bool requests_take(struct forward *forward, uint64_t link, uint8_t flags, struct slice body)
{
    struct asking_link *asking = forward_link_get(forward, link);
    struct dictionary *dictionary = asking->dictionary;
    asking->takes_repeated = (flags & FORWARD_TAKES_REPEATED) != 0;
    asking->dictionary = NULL;
    bool is_good = requests_run(forward, link, &dictionary, body);
    forward_link_get(forward, link)->dictionary = dictionary;
    return is_good;
}

static bool arguments_take(struct forward *forward, const struct peer_event *event)
{
    struct arrival *whole = NULL;
    bool is_good = forward_part_take(forward, event, &whole);
    if (whole != NULL) {
        request_ask_grace(forward->dispatch, whole->outline.size);
        struct forward_wire_call call =
            forward_wire_outline_fill(buffer_slice(&whole->outline), whole->spool, &forward->args);
        (void)request_run(forward, whole->link, &whole->request, &call);
        buffer_free(&whole->outline);
    }
    return is_good;
}

/* ── the event loop ──────────────────────────────────────────────────────────────────────────── */

void remote_on_frame(struct forward *forward, const struct peer_event *event, uint64_t now_ms)
{
    forward->now_ms = now_ms;
    bool is_good = false;
    if (event->frame_kind == PEER_FRAME_REQUESTS && !event->is_outgoing) {
        is_good = requests_take(forward, event->link, event->flags, event->body);
    } else if (event->frame_kind == PEER_FRAME_ANSWERS && event->is_outgoing) {
        forward_route_to(forward, event->number)->asked_ms = 0;
        forward->answering_link = event->link;
        is_good = kept_answers_take(forward, event->body);
    } else if (event->frame_kind ==
               (event->is_outgoing ? PEER_FRAME_PROGRESS : PEER_FRAME_ARGUMENTS)) {
        is_good = (event->is_outgoing ? forward_progress_take : arguments_take)(forward, event);
    } else if (event->frame_kind == PEER_FRAME_RELEASE && !event->is_outgoing) {
        is_good = forward_release_on_frame(forward, event->body);
    } else if (event->frame_kind == PEER_FRAME_INQUIRY && !event->is_outgoing) {
        is_good = inquired_answer(forward, event->link, event->number, event->body);
    } else {
        is_good = loans_on_frame(&forward->loans, event);
    }
    if (!is_good) {
        log_event(forward->log, LOG_ERROR, "forward_frame_malformed", LOG_SELDOM,
                  LOG_STR("node", members_id(forward->consensus->members, event->number)),
                  LOG_U64("kind", event->frame_kind), LOG_U64("bytes", event->body.size));
        peers_close(forward->peers, event->link);
    }
    if (forward->args.capacity > ARGS_KEPT_MAX) {
        mem_free(forward->args.argv);
        forward->args = (struct command_args){ 0 };
    }
}

void remote_flush(struct forward *forward, uint64_t now_ms)
{
    forward_flush_begin(forward, now_ms);
    remote_unpark(forward);
    if (UNLIKELY(forward->inquiry_ms <= now_ms)) {
        inquiries_step(forward);
    }
    for (struct request request; forward_own_next(forward, &request);) {
        forward_own_end(forward, &request, route_remote(forward->dispatch, &request));
    }
    remote_own_answers_take(forward);
    forward_flush_end(forward, now_ms);
}
