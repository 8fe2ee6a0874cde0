/*
 * forwarded_reply_handling.c — handles a leader's answer to a request that this node has forwarded:
 * the request is either completed or sent again (forward.c).
 */
#include "request/remote/remote.h"

#include "base/limits.h"
#include "network/protocol/reply_check.h"
#include "partition/logged_reads.h"
#include "partition/memory_corruption.h"
#include "replication/consensus.h"
#include "request/common/common.h"
#include "request/common/read_your_writes.h"
#include "request/exec/forward/forward_internal.h"

/* The most reads of other connections that read_is_overtaken examines before it gives up. */
enum { OTHER_READS_MAX = 256 };

/* Appends one part of a multi-part answer to the forwarded request's buffer.  Returns false if the
 * answer grows too large to be valid. */
static bool kept_take_part(struct forward *forward, struct kept *kept, struct slice part)
{
    if (kept->partial.size + part.size > FORWARD_ANSWERS_BYTES_MAX) {
        return false;
    }
    forward->stats.bytes -= kept->partial.capacity;
    buffer_append_slice(&kept->partial, part);
    forward->stats.bytes += kept->partial.capacity;
    return true;
}

static bool kept_answered(struct forward *forward, struct kept *kept, struct slice resp,
                          const struct forward_wire_answer *answer)
{
    uint32_t gaps = 0;
    if (reply_value_size_gaps(resp, &gaps) != resp.size || resp.size == 0 ||
        (gaps > 0 && kept->request.asker.kind != ASKER_CLIENT)) {
        if (forward->answering_link == 0) {
            /* The request has run on this node, so there is no link to close for the malformed
             * answer, and the request fails instead. */
            kept_fail(forward, kept, "UNKNOWN the request has run, but its answer is unreadable");
        }
        return forward->answering_link == 0;
    }
    if (UNLIKELY(resp.data[0] == '-') && kept_has_strayed(forward, kept, resp)) {
        return true;
    }
    if (UNLIKELY(resp.size > SESSION_REPLY_BYTES_MAX)) {
        forward_release_note(forward, kept, resp.size);
    }
    uint64_t version = answer->version;
    struct asker asker = kept->request.asker;
    bool is_shadow = UNLIKELY(kept->request.kind == REQUEST_SHADOW);
    const struct kept *seer = is_shadow && kept->partner != NULL ? kept->partner : kept;
    /* An answer from this node itself has no applied index, so the key's version stands in. */
    seen_note(forward->consensus, &seer->request.asker, kept->group->number,
              answer->applied > 0 ? answer->applied : version);
    const struct command *command = kept->request.command;
    /* The buffer is detached and freed last, because `resp` may point into it. */
    struct buffer partial = kept->partial;
    forward->stats.bytes -= partial.capacity;
    kept->partial = (struct buffer){ 0 };
    forward->stats.answered++;
    struct gap *borrowed =
        LIKELY(gaps == 0)
            ? NULL
            : loans_borrow(&forward->loans, forward->answering_link, answer->id, gaps);
    if (UNLIKELY(kept->group->requests.next != &kept->in_group) &&
        request_runs_once(&kept->request)) {
        kept_leave_chain(kept, /* may_have_run= */ resp.data[0] != '-' || answer->is_result ||
                                   error_begins(resp, "UNKNOWN"));
    }
    if (UNLIKELY(kept->may_expose)) {
        held_note_answer(forward, kept, resp, answer);
    }
    if (UNLIKELY(kept->is_judged)) {
        held_keep(forward, kept, resp, answer, borrowed);
    } else {
        forward_settle(forward, kept);
        if (UNLIKELY(answer->is_result)) {
            answer_mark_result(forward->answers);
        }
        answer_replay_gaps(forward->answers, &asker, command, resp, version, borrowed);
    }
    buffer_free(&partial);
    return true;
}

static bool error_is(struct slice resp, const char *error)
{
    return resp.size > 0 && resp.data[0] == '-' &&
           reply_begins(slice_make(resp.data + 1, resp.size - 1), error);
}

/* Returns true if a pop has to be sent again, because its outcome is unknown only since the leader
 * lacked a majority.  A refused pop is not resent if later requests of its connection may have
 * run. */
static bool pop_must_ask_again(const struct kept *kept, struct slice resp)
{
    const struct conn *conn = asker_conn(&kept->request.asker);
    return error_is(resp, consensus_unknown) ||
           (kept->doubts > 1 && error_begins(resp, "NOQUORUM") &&
            (conn == NULL || conn_owed(conn) <= 1));
}

/* Invalidates the attempts of the reads queued after a write that has to be resent, since their
 * answers would lack that write. */
static void reads_behind_forget(struct kept *write)
{
    for (struct list *at = write->in_group.next; at != &write->group->requests; at = at->next) {
        struct kept *kept = OWNER_OF(at, struct kept, in_group);
        if (request_runs_once(&kept->request)) {
            /* The next write was overwritten in the log as well, and invalidates the reads after it
             * by itself. */
            return;
        }
        kept->first_id = 0;
        kept->id = 0;
    }
}

/* Returns true if the answer to a read has to be ignored, because it will be resent after an
 * earlier read of its connection, which may get newer data.  An unknown connection, or too long a
 * queue, counts as a match. */
static bool read_is_overtaken(const struct kept *kept)
{
    if (LIKELY(request_runs_once(&kept->request) || forward_is_under_way(kept))) {
        return false;
    }
    uint32_t others = 0;
    for (struct list *at = kept->group->requests.next; at != &kept->in_group; at = at->next) {
        const struct kept *earlier = OWNER_OF(at, struct kept, in_group);
        if (!request_runs_once(&earlier->request) &&
            (earlier->connection == kept->connection || earlier->connection == 0 ||
             kept->connection == 0 || ++others > OTHER_READS_MAX)) {
            return true;
        }
    }
    return false;
}

/* Returns true if a script has to wait for the answer to its latest retry, because only that answer
 * lists the keys that it has changed. */
static bool awaits_changed_keys(const struct forward *forward, const struct kept *write)
{
    return write->may_expose && kept_is_numbered(write) && write->changed == NULL &&
           (write->request.command->flags & COMMAND_SCRIPT) != 0 &&
           (forward->frame_flags & FORWARD_TAKES_REPEATED) != 0;
}

/* Handles a complete answer to one attempt of a forwarded request.  After several attempts, an
 * error does not prove that a write was not done.  A read is rerun by the leader that runs the
 * writes before it. */
static bool answer_take_whole(struct forward *forward, struct kept *kept,
                              const struct forward_wire_answer *answer)
{
    bool is_result = answer->is_result;
    bool is_away = !is_result && forward_is_turned_away(answer->resp);
    bool is_settled =
        request_runs_once(&kept->request) && !is_away && !error_begins(answer->resp, "UNKNOWN");
    if (answer->id != kept->id && (!is_settled || awaits_changed_keys(forward, kept))) {
        if (is_away) {
            kept_refused(forward, answer->id);
        }
        /* The answer belongs to an old attempt and is ignored, because a later attempt is in
         * flight. */
        return true;
    }
    if (read_is_overtaken(kept)) {
        return true;
    }
    /* A new leader has overwritten the write's log entry, or an entry that the read has seen, so
     * the request is resent. */
    if (is_away && (request_runs_once(&kept->request) || !kind_is_step(kept->request.kind)) &&
        error_is(answer->resp, consensus_not_done)) {
        reads_behind_forget(kept);
        kept_refused(forward, answer->id);
        return true;
    }
    if (UNLIKELY(kept->request.is_pop && !is_settled) && pop_must_ask_again(kept, answer->resp)) {
        reads_behind_forget(kept);
        kept_rewind(forward, kept);
        kept_group_inquire(forward, kept->group);
        return true;
    }
    bool says_undone = is_away || (!is_result && !kind_is_step(kept->request.kind) &&
                                   error_is(answer->resp, spoiled_try_again));
    if (kind_is_logged_read(kept->request.kind) && error_begins(answer->resp, "UNKNOWN")) {
        kept_fail(forward, kept, READ_LOST_ITS_PLACE);
        return true;
    }
    if (says_undone && !request_only_reads(&kept->request) && kept->doubts > 1) {
        static const char doubtful[] = "-UNKNOWN a retry of the write was refused; the first "
                                       "attempt may or may not have taken effect\r\n";
        static const struct forward_wire_answer unknown = { .kind = FORWARD_ANSWER_WHOLE };
        return kept_answered(forward, kept, slice_from(doubtful), &unknown);
    }
    if (kept->group->requests.next == &kept->in_group && !is_away &&
        (is_settled || !request_runs_once(&kept->request))) {
        kept->group->moved_ms = forward->now_ms;
    }
    return kept_answered(forward, kept, answer->resp, answer);
}

/* Handles the notice that an answer is the stored reply of a retried write.  If the request came
 * from another node and waited at this leader, that node is told too. */
static bool answer_take_repeated(struct forward *forward, struct kept *kept, struct slice keys)
{
    const struct asker *asker = &kept->request.asker;
    if (asker->kind == ASKER_REMOTE) {
        forward_announce_repeated(forward, asker->remote.link, asker->remote.request, keys);
    }
    return held_note_repeated(kept, keys);
}

static bool answer_take(struct forward *forward, const struct forward_wire_answer *answer)
{
    if (UNLIKELY(answer->kind == FORWARD_ANSWER_FINDINGS)) {
        return inquiry_findings_take(forward, answer);
    }
    struct kept *kept = kept_find(forward, answer->id);
    if (kept == NULL) {
        /* The request has already been completed, so the late answer is ignored. */
        return true;
    }
    switch (answer->kind) {
    case FORWARD_ANSWER_REFUSED:
        kept_refused(forward, answer->id);
        return true;
    case FORWARD_ANSWER_WHOLE:
        return answer_take_whole(forward, kept, answer);
    case FORWARD_ANSWER_REPEATED:
        return answer_take_repeated(forward, kept, answer->resp);
    case FORWARD_ANSWER_CHARGE:
        answers_charge(forward->answers, &kept->request.asker, answer->version);
        if (forward->answering_link == 0) {
            answers_name_run(forward->answers, &kept->request.asker, answer->version);
        }
        return true;
    case FORWARD_ANSWER_PART:
    case FORWARD_ANSWER_LAST:
        break;
    case FORWARD_ANSWER_FINDINGS:
    case FORWARD_ANSWER_KINDS:
        return false;
    }
    if (answer->id != kept->id) {
        /* This part belongs to an earlier attempt, whose first parts were discarded. */
        return true;
    }
    if (!kept_take_part(forward, kept, answer->resp)) {
        return false;
    }
    if (kept->group->requests.next == &kept->in_group) {
        kept->group->moved_ms = forward->now_ms;
    }
    return answer->kind == FORWARD_ANSWER_PART || read_is_overtaken(kept) ||
           kept_answered(forward, kept, buffer_slice(&kept->partial), answer);
}

bool kept_answers_take(struct forward *forward, struct slice body)
{
    while (body.size > 0) {
        struct forward_wire_answer answer;
        if (!forward_wire_answer_read(&body, &answer) || !answer_take(forward, &answer)) {
            return false;
        }
    }
    return true;
}

void remote_own_answers_take(struct forward *forward)
{
    forward->answering_link = 0;
    forward_answers_take(forward);
    while (forward->own_answers.size > 0) {
        /* The buffer is detached, because taking an answer may add others. */
        struct buffer taken = forward->own_answers;
        forward->own_answers = (struct buffer){ 0 };
        forward->links[0]->bytes = 0;
        struct forward_wire_answer answer;
        for (struct slice left = buffer_slice(&taken); forward_own_answer_next(&left, &answer);) {
            bool is_ours = answer_take(forward, &answer);
            ASSERT(is_ours);
        }
        taken.size = 0;
        if (forward->own_answers.capacity == 0 && taken.capacity <= FORWARD_FRAME_BYTES) {
            forward->own_answers = taken;
        } else {
            buffer_free(&taken);
        }
        forward_answers_take(forward);
    }
}
