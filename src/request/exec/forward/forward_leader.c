/*
 * forward_leader.c — our answers to what other nodes ask.
 *
 * Answers come when they come; those for one link are collected in
 * frames, which leave together once per iteration, or when the link takes more again.
 *
 * Read next: forward.c (the asking end), remote/remote.c.
 */
#include "base/assert.h"
#include "base/limits.h"
#include "base/mem.h"
#include "io/log.h"
#include "replication/consensus.h"
#include "request/common/dispatch.h"
#include "request/exec/forward/forward_internal.h"

/* ── links ───────────────────────────────────────────────────────────────────────────────────── */

static struct asking_link *link_find(const struct forward *forward, uint64_t number)
{
    for (uint32_t i = 0; i < forward->links_count; i++) {
        if (forward->links[i]->link == number) {
            return forward->links[i];
        }
    }
    return NULL;
}

static void frames_free(struct asking_link *link)
{
    while (link->first != NULL) {
        struct answers_frame *next = link->first->next;
        buffer_free(&link->first->bytes);
        mem_free(link->first);
        link->first = next;
    }
    link->last = NULL;
    link->bytes = 0;
}

void forward_link_clear(struct asking_link *link)
{
    frames_free(link);
    mem_free(link->refused);
    link->refused = NULL;
    mem_free(link->credit);
    link->credit = NULL;
    if (link->dictionary != NULL) {
        dictionary_clear(link->dictionary);
        mem_free(link->dictionary);
        link->dictionary = NULL;
    }
}

static void link_remove(struct forward *forward, uint32_t at)
{
    ASSERT(at > 0 && at < forward->links_count);
    forward_link_clear(forward->links[at]);
    mem_free(forward->links[at]);
    forward->links[at] = forward->links[--forward->links_count];
}

static bool link_is_alive(const struct forward *forward, uint64_t link)
{
    struct peer_link_info info;
    for (uint32_t at = 0; peers_link_next(forward->peers, &at, &info);) {
        if (info.link == link) {
            return true;
        }
    }
    return false;
}

/* Links come rarely; then those that went are forgotten. */
struct asking_link *forward_link_add(struct forward *forward, uint64_t link)
{
    for (uint32_t i = forward->links_count; i-- > 1;) {
        if (!link_is_alive(forward, forward->links[i]->link)) {
            link_remove(forward, i);
        }
    }
    struct asking_link *added = mem_zalloc(sizeof(*added));
    added->link = link;
    size_t size = (forward->links_count + 1) * sizeof(struct asking_link *);
    forward->links = mem_realloc(forward->links, size);
    forward->links[forward->links_count++] = added;
    return added;
}

struct asking_link *forward_link_get(struct forward *forward, uint64_t link)
{
    struct asking_link *asking = link_find(forward, link);
    return asking != NULL ? asking : forward_link_add(forward, link);
}

/* ── answers ─────────────────────────────────────────────────────────────────────────────────── */

static struct buffer *frame_with_room(struct asking_link *link, size_t size)
{
    struct answers_frame *last = link->last;
    if (last != NULL && (last->bytes.size == 0 || last->bytes.size + size <= FORWARD_FRAME_BYTES)) {
        return &last->bytes;
    }
    struct answers_frame *frame = mem_zalloc(sizeof(*frame));
    if (last != NULL) {
        last->next = frame;
    } else {
        link->first = frame;
    }
    link->last = frame;
    return &frame->bytes;
}

static void answer_put(struct forward *forward, struct asking_link *link,
                       const struct forward_wire_answer *answer)
{
    if (link->link == 0) {
        buffer_append(&forward->own_answers, answer, sizeof(*answer));
        buffer_append_slice(&forward->own_answers, answer->resp);
        link->bytes = forward->own_answers.size;
    } else {
        size_t size = FORWARD_WIRE_ANSWER_HEAD_BYTES_MAX + answer->resp.size;
        struct buffer *bytes = frame_with_room(link, size);
        size_t written = forward_wire_answer_write(answer, buffer_reserve(bytes, size));
        bytes->size += written;
        link->bytes += written;
    }
    if (UNLIKELY(link->credit != NULL) && answer->kind != FORWARD_ANSWER_CHARGE) {
        forward_credit_return(link->credit, answer->id);
    }
    forward->has_news = true;
}

bool forward_own_answer_next(struct slice *left, struct forward_wire_answer *out)
{
    if (left->size == 0) {
        return false;
    }
    memcpy(out, left->data, sizeof(*out));
    out->resp.data = left->data + sizeof(*out);
    *left = slice_make(out->resp.data + out->resp.size, left->size - sizeof(*out) - out->resp.size);
    return true;
}

static void reply_put(struct forward *forward, uint64_t link, uint64_t request, struct slice resp,
                      uint64_t version, uint64_t applied, bool is_result)
{
    enum { PART_BYTES = FORWARD_FRAME_BYTES - FORWARD_WIRE_ANSWER_HEAD_BYTES_MAX };
    struct asking_link *asking = forward_link_get(forward, link);
    if (resp.size > FORWARD_ANSWERS_BYTES_MAX) {
        resp = slice_from("-ERR the reply is too large to forward between nodes\r\n");
    }
    if (link != 0 && asking->bytes + resp.size > FORWARD_ANSWERS_BYTES_MAX) {
        const struct peer_hello *hello = peers_hello(forward->peers, link);
        log_event(forward->log, LOG_WARN, "forward_answers_not_taken", LOG_SELDOM,
                  LOG_STR("node", hello != NULL ? hello->node : "?"),
                  LOG_U64("bytes", asking->bytes));
        frames_free(asking);
        peers_close(forward->peers, link);
        return;
    }
    struct forward_wire_answer answer = { .id = request };
    while (link != 0 && resp.size > PART_BYTES) {
        answer.kind = FORWARD_ANSWER_PART;
        answer.resp = slice_make(resp.data, PART_BYTES);
        answer_put(forward, asking, &answer);
        resp = slice_make(resp.data + PART_BYTES, resp.size - PART_BYTES);
    }
    bool was_split = answer.kind == FORWARD_ANSWER_PART;
    answer.kind = was_split ? FORWARD_ANSWER_LAST : FORWARD_ANSWER_WHOLE;
    answer.resp = resp;
    answer.version = version;
    answer.applied = link != 0 ? applied : 0;
    answer.is_result = UNLIKELY(is_result && resp.size > 0 && resp.data[0] == '-');
    answer_put(forward, asking, &answer);
}

void forward_answer(struct forward *forward, uint64_t link, uint64_t request, struct slice resp,
                    uint64_t version, uint64_t applied)
{
    reply_put(forward, link, request, resp, version, applied, /* is_result= */ false);
}

/* So many bytes of answers that may be as large as the data are taken for the link; always less
 * than FORWARD_ANSWERS_BYTES_MAX, so that the answers of others pass. */
static size_t bulky_room(const struct forward *forward, uint64_t link)
{
    enum { BULKY_BYTES_MAX = FORWARD_ANSWERS_BYTES_MAX - REPLY_VALUES_BYTES_MAX };
    const struct asking_link *asking = link_find(forward, link);
    uint64_t bytes = asking == NULL ? 0 : asking->bytes;
    return bytes < BULKY_BYTES_MAX ? BULKY_BYTES_MAX - bytes : 0;
}

void forward_announce_repeated(struct forward *forward, uint64_t link, uint64_t request,
                               struct slice changed_keys)
{
    struct asking_link *asking = forward_link_get(forward, link);
    struct forward_wire_answer answer = { .id = request,
                                          .kind = FORWARD_ANSWER_REPEATED,
                                          .resp = changed_keys };
    if (asking->takes_repeated) {
        answer_put(forward, asking, &answer);
    }
}

/* A charge goes ahead of its answer, after which the other node has forgotten the request. */
COLD static void charges_take(struct forward *forward)
{
    struct buffer *charges = &forward->answers->charges;
    struct passed_charge charge;
    for (size_t at = 0; at < charges->size; at += sizeof(charge)) {
        memcpy(&charge, charges->data + at, sizeof(charge));
        struct forward_wire_answer answer = { .id = charge.request,
                                              .kind = FORWARD_ANSWER_CHARGE,
                                              .version = charge.run_ns };
        answer_put(forward, forward_link_get(forward, charge.link), &answer);
    }
    charges->size = 0;
}

void forward_answers_take(struct forward *forward)
{
    if (UNLIKELY(forward->answers->charges.size > 0)) {
        charges_take(forward);
    }
    struct passed_answer answer;
    size_t at = 0;
    while (answers_take_passed(forward->answers, &at, &answer)) {
        if (UNLIKELY(answer.announces_repeated)) {
            forward_announce_repeated(forward, answer.link, answer.request, answer.resp);
            continue;
        }
        if (answer.is_bulky && answer.resp.size > bulky_room(forward, answer.link)) {
            answer.resp = slice_from("-ERR too many keys to forward between nodes; use SCAN\r\n");
        }
        if (UNLIKELY(answer.gaps != NULL)) {
            loans_lend(&forward->loans, answer.link, answer.request, answer.gaps);
        }
        const struct replica *replica = consensus_replica(forward->consensus, answer.group);
        reply_put(forward, answer.link, answer.request, answer.resp, answer.version,
                  replica != NULL ? replica->applied : 0, answer.is_result);
    }
    forward->answers->may_lend = forward->loans.lent.count < LOANS_MAX;
}

bool forward_has_lent(const struct forward *forward)
{
    return forward->loans.lent.count > 0;
}

void forward_refuse(struct forward *forward, uint64_t link, uint64_t request)
{
    struct forward_wire_answer answer = { .id = request, .kind = FORWARD_ANSWER_REFUSED };
    answer_put(forward, forward_link_get(forward, link), &answer);
}

void forward_answer_findings(struct forward *forward, uint64_t link, uint64_t inquiry,
                             uint64_t after, struct slice findings)
{
    struct forward_wire_answer answer = {
        .id = inquiry, .kind = FORWARD_ANSWER_FINDINGS, .version = after, .resp = findings
    };
    answer_put(forward, forward_link_get(forward, link), &answer);
}

/* Drops the first frame, or keeps it for what comes next when it is the only one. */
static void frame_done(struct asking_link *link)
{
    struct answers_frame *frame = link->first;
    link->bytes -= frame->bytes.size;
    if (frame->next == NULL) {
        frame->bytes.size = 0;
        return;
    }
    link->first = frame->next;
    buffer_free(&frame->bytes);
    mem_free(frame);
}

/* Sends what fits; false when the link is gone. */
static bool link_send(struct forward *forward, struct asking_link *link)
{
    while (link->bytes > 0) {
        if (!peers_frame_send(forward->peers, link->link, PEER_FRAME_ANSWERS,
                              buffer_slice(&link->first->bytes))) {
            return peers_queued_bytes(forward->peers, link->link) > 0;
        }
        frame_done(link);
    }
    return true;
}

void forward_answers_send(struct forward *forward)
{
    for (uint32_t i = forward->links_count; i-- > 1;) {
        if (!link_send(forward, forward->links[i])) {
            link_remove(forward, i);
        }
    }
}
