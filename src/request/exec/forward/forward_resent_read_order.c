/*
 * forward_resent_read_order.c — holds the new answer to a resent read until its connection's later
 * writes are answered, in case one of them has overtaken it.
 *
 * A leader runs one connection's requests in order.  So a write has not overtaken the read if it
 * was carried out by a later attempt than the read's.  The leader announces every answer that
 * instead comes from the session table (FORWARD_ANSWER_REPEATED), and says which keys a script has
 * used.  In the same way it says which keys a read-only script has used without declaring them.
 *
 *   the later writes of the read's keys                 the read gets
 *   there are none, or all ran after it                 its new answer
 *   all ran after its shadow (forward_logged_reads.c)   the answer of that shadow
 *   anything else, such as a write that timed out       UNKNOWN
 *
 * Reads of one key keep their order, too.  A shadow (a logged copy of a read) that may have run
 * before the new answer rules that answer out for all earlier reads of its key.
 *
 * A held read is in no group's queue, and is never sent again.  It needs no timeout, since the
 * writes have one.  It does not wait for a parked write, which waits for the read's reply.
 */
#include "request/exec/forward/forward_internal.h"

#include "base/mem.h"
#include "base/retryable_errors.h"
#include "base/text.h"
#include "db/changed_keys.h"
#include "network/protocol/reply_check.h"
#include "partition/logged_reads.h"
#include "request/common/common.h"

/* The candidate answers of a resent read, held until it is known which of them respects the
 * connection's order. */
struct held {
    /* The answer to the read's own retry.  The buffer and its streamed values are owned by this
     * struct. */
    struct buffer resp;
    struct gap *gaps;
    uint64_t version;
    bool is_result;
    /* The answer of the read's shadow (its logged copy), or empty.  The two numbers below are the
     * shadow's `arrival` and `not_before`. */
    struct buffer shadow_resp;
    uint64_t shadow_arrival, shadow_not_before;
};

/* ── answers ─────────────────────────────────────────────────────────────────────────────────── */

static struct held *held_of(struct kept *read)
{
    read->held = read->held != NULL ? read->held : mem_zalloc(sizeof(*read->held));
    return read->held;
}

void held_keep(struct forward *forward, struct kept *read, struct slice resp,
               const struct forward_wire_answer *answer, struct gap *gaps)
{
    struct held *held = held_of(read);
    ASSERT(read->is_judged && held->resp.size == 0);
    buffer_append_slice(&held->resp, resp);
    held->version = answer->version;
    held->is_result = answer->is_result;
    held->gaps = gaps;
    forward->stats.bytes += resp.size;
    forward_unlink(forward, read);
    list_push(&forward->held, &read->in_age);
    held_wake(forward);
}

bool held_note_repeated(struct kept *kept, struct slice list)
{
    struct slice keys = changed_keys_take(&list);
    if (kept->changed == NULL) {
        kept->changed = mem_alloc(sizeof(*kept->changed));
        kept->changed->size = (uint32_t)keys.size;
        slice_copy(kept->changed->bytes, keys);
    } else if (kept->changed != NULL && !request_runs_once(&kept->request)) {
        /* Each run of a read has its own keys. */
        if (keys.size == 0) {
            changed_keys_add_all(kept->changed);
        }
        for (size_t at = CHANGED_KEYS_HEAD_BYTES; at < keys.size; at += CHANGED_KEY_BYTES) {
            changed_keys_add(kept->changed, load_u32(keys.data + at));
        }
    }
    return list.size == 0;
}

void held_note_answer(struct forward *forward, struct kept *write, struct slice resp,
                      const struct forward_wire_answer *answer)
{
    bool is_refusal =
        resp.data[0] == '-' && error_is_refusal(slice_make(resp.data + 1, resp.size - 1));
    bool is_open =
        forward_leaves_open(resp) || (is_refusal && write->request.kind == REQUEST_SHADOW);
    if (is_open && (!answer->is_result || error_begins(resp, "UNKNOWN"))) {
        return;
    }
    const struct request *request = &write->request;
    /* A bundle of requests sent to the delegate node is excluded: it runs there as a transaction,
     * whose repeated answers are not announced. */
    if (write->changed == NULL && request_bundle_kind(request) <= BUNDLE_OF_GROUP) {
        write->not_before = sending_in(answer->id);
    }
    if (write->partner != NULL) {
        struct held *held = held_of(write->partner);
        buffer_append_slice(&held->shadow_resp, resp);
        held->shadow_arrival = write->arrival;
        held->shadow_not_before = write->not_before;
        forward->stats.bytes += resp.size;
        write_index_keep_settled(forward, write);
    }
}

void held_free(struct forward *forward, struct held *held)
{
    forward->stats.bytes -= held->resp.size + held->shadow_resp.size;
    gaps_release(held->gaps);
    buffer_free(&held->resp);
    buffer_free(&held->shadow_resp);
    mem_free(held);
}

/* ── the verdict ─────────────────────────────────────────────────────────────────────────────── */

void held_wake(struct forward *forward)
{
    if (!list_is_empty(&forward->held)) {
        forward->needs_verdict = forward->has_news = true;
    }
}

/* Returns true if the answer of the read's shadow (its logged copy) precedes all later writes of
 * its keys.  It does not if an earlier write changed an undeclared key, or if the shadow ran only
 * when it was resent. */
static bool shadow_is_in_place(const struct kept *read, struct later_writes later)
{
    const struct held *held = read->held;
    bool precedes_writes = later.real.arrival > held->shadow_arrival &&
                           held->shadow_not_before < later.real.not_before;
    return held->shadow_resp.size > 0 && precedes_writes;
}

static void shadow_deliver(struct forward *forward, const struct kept *read)
{
    static const char head[] = "*2\r\n";
    struct slice resp = buffer_slice(&read->held->shadow_resp);
    uint64_t version = 0;
    if (read_needs_version(&read->request) && reply_begins(resp, head)) {
        struct slice both = slice_make(resp.data + strlen(head), resp.size - strlen(head));
        struct slice value = slice_make(both.data, reply_value_size(both));
        const char *number = value.data + value.size + strlen(":");
        (void)text_to_u64(slice_make(number, both.size - value.size - strlen(":\r\n")), &version);
        resp = read->request.command->id == COMMAND_ID_get ? value : resp;
    }
    answer_mark_result(forward->answers);
    answer_replay(forward->answers, &read->request.asker, read->request.command, resp, version);
}

static void held_end(struct forward *forward, struct kept *read, struct later_writes later)
{
    struct held *held = read->held;
    const struct asker *asker = &read->request.asker;
    const struct command *command = read->request.command;
    list_remove(&read->in_age);
    if (later.not_before > sending_in(read->id)) {
        if (held->is_result) {
            answer_mark_result(forward->answers);
        }
        answer_replay_gaps(forward->answers, asker, command, buffer_slice(&held->resp),
                           held->version, held->gaps);
        held->gaps = NULL;
    } else if (shadow_is_in_place(read, later)) {
        shadow_deliver(forward, read);
    } else {
        answer_error(forward->answers, asker, command, READ_LOST_ITS_PLACE);
    }
    forward_kept_free(forward, read);
}

void held_judge(struct forward *forward)
{
    struct write_index all = { 0 };
    struct write_index awaited = { 0 };
    forward->needs_verdict = false;
    for (struct list *at = forward->ages.next; at != &forward->ages; at = at->next) {
        const struct kept *kept = OWNER_OF(at, struct kept, in_age);
        if (kept->may_expose) {
            write_index_add(forward, kept->group == &forward->parked ? &all : &awaited, kept);
        }
    }
    buffer_append_slice(&all.changes, buffer_slice(&awaited.changes));
    write_index_add_settled(forward, &all);
    write_index_sort(&all);
    write_index_sort(&awaited);
    for (struct list *at = forward->held.next; at != &forward->held;) {
        struct kept *read = OWNER_OF(at, struct kept, in_age);
        at = at->next;
        struct later_writes later = write_index_after(forward, &all, read);
        uint64_t sending = sending_in(read->id);
        bool waits = write_index_after(forward, &awaited, read).not_before < sending ||
                     (later.not_before < sending && read->partner != NULL);
        if (!waits) {
            held_end(forward, read, later);
        }
    }
    write_index_deinit(&all);
    write_index_deinit(&awaited);
}
