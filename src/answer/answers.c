/*
 * answers.c — see answers.h.
 *
 * A client's answer is written straight into its connection, one for another node in RESP3 behind
 * those that are to be taken, one part of an answer into `captured`, from where it is gathered.
 */
#include "answer/answers.h"

#include "answer/failed_exec_client_rollback.h"
#include "answer/gather.h"
#include "answer/latency_trace.h"
#include "answer/watch_key_version_capture.h"
#include "base/assert.h"
#include "base/hash.h"

enum { CAPTURED_KEPT_BYTES = 1 << 20 }; /* a larger scratch buffer is given back to the heap */
enum { CHARGE_NS_MIN = 200000 };

void answers_init(struct answers *answers, struct meter *meter)
{
    *answers = (struct answers){ .meter = meter };
}

void answers_deinit(struct answers *answers)
{
    ASSERT(answers->reply == NULL);
    struct passed_answer passed;
    for (size_t at = 0; answers_take_passed(answers, &at, &passed);) {
        gaps_release(passed.gaps);
    }
    buffer_free(&answers->captured);
    buffer_free(&answers->passed);
    buffer_free(&answers->charges);
    tracer_free(answers->tracer);
}

struct reply *answer_begin(struct answers *answers, const struct asker *asker)
{
    ASSERT(answers->reply == NULL);
    trace_enter(answers->tracer, asker, PART_RUN);
    if (LIKELY(asker->kind == ASKER_CLIENT)) {
        answers->reply = conn_deferred_begin(asker->client.conn, asker->client.ticket);
        return answers->reply;
    }
    answers->reply = &answers->capture;
    if (asker->kind == ASKER_NOBODY) {
        reply_begin_sink(&answers->capture);
    } else if (asker->kind == ASKER_REMOTE) {
        static const struct passed_answer unknown; /* passed_close fills it in */
        answers->passed_open = answers->passed.size;
        buffer_append(&answers->passed, &unknown, sizeof(unknown));
        reply_begin_kept(&answers->capture, &answers->passed);
        if (answers->may_lend && (asker->remote.request & REQUEST_TAKES_GAPS) != 0) {
            answers->capture.gaps_left = REPLY_GAPS_MAX;
        }
    } else {
        answers->captured.size = 0;
        reply_begin_kept(&answers->capture, &answers->captured);
    }
    return answers->reply;
}

static void passed_close(struct answers *answers, const struct asker *asker,
                         const struct command *command)
{
    size_t start = answers->passed_open + sizeof(struct passed_answer);
    struct passed_answer head = {
        .link = asker->remote.link,
        .request = asker->remote.request,
        .group = asker->part,
        .version = answers->capture.version,
        .resp.size = answers->passed.size - start,
        .gaps = answers->capture.gaps,
        .is_bulky = command != NULL && (command->flags & COMMAND_KEYSPACE) != 0,
        .is_result = answers->capture.is_result,
    };
    memcpy(answers->passed.data + answers->passed_open, &head, sizeof(head));
}

bool answers_take_passed(struct answers *answers, size_t *at, struct passed_answer *out)
{
    struct buffer *passed = &answers->passed;
    ASSERT(answers->reply == NULL);
    if (*at == passed->size) {
        passed->size = 0;
        if (UNLIKELY(passed->capacity > CAPTURED_KEPT_BYTES)) {
            buffer_free(passed);
        }
        return false;
    }
    memcpy(out, passed->data + *at, sizeof(*out));
    out->resp.data = passed->data + *at + sizeof(*out);
    *at += sizeof(*out) + out->resp.size;
    return true;
}

/* Ends the answer of an asker that is no part. */
static ALWAYS_INLINE void answer_close(struct answers *answers, const struct asker *asker,
                                       const struct command *command)
{
    struct reply *reply = answers->reply;
    answers->reply = NULL;
    reply->is_result = answers->is_result;
    answers->is_result = false;
    trace_answered(answers->tracer, asker);
    if (LIKELY(asker->kind == ASKER_CLIENT)) {
        if (UNLIKELY(reply->is_error)) {
            meter_error(answers->meter, command, reply);
            if (!reply->is_result) {
                asker_note_error(asker, command, reply_error_text(reply));
            }
        }
        conn_deferred_end(asker->client.conn, asker->client.ticket);
        return;
    }
    ASSERT(reply == &answers->capture);
    reply_end(reply);
    if (asker->kind == ASKER_WATCHING) {
        watching_answered(answers, asker->watching, buffer_slice(&answers->captured), command);
        return;
    }
    if (asker->kind == ASKER_SELECTING) {
        selecting_answered(answers, asker->selecting, buffer_slice(&answers->captured),
                           answers->capture.version, command);
        return;
    }
    if (asker->kind == ASKER_REMOTE) {
        passed_close(answers, asker, command);
    } else if (asker->kind == ASKER_TAKER) {
        asker->taker->take(asker->taker, buffer_slice(&answers->captured));
    }
}

/* All parts are there. */
static void whole_answer(struct answers *answers, struct gather *gather)
{
    struct asker asker;
    const struct command *command = gather_asker(gather, &asker);
    gather_write(gather, answer_begin(answers, &asker));
    answer_close(answers, &asker, command);
    gather_free(gather);
}

void answer_end(struct answers *answers, const struct asker *asker, const struct command *command)
{
    ASSERT(answers->reply != NULL);
    if (UNLIKELY(asker->kind == ASKER_PART)) {
        answers->reply = NULL;
        answers->is_result = false;
        reply_end(&answers->capture);
        if (gather_take(asker, buffer_slice(&answers->captured))) {
            whole_answer(answers, asker->gather);
        }
    } else {
        answer_close(answers, asker, command);
    }
    if (UNLIKELY(answers->captured.capacity > CAPTURED_KEPT_BYTES)) {
        buffer_free(&answers->captured);
    }
}

void answer_cancel(struct answers *answers, const struct asker *asker)
{
    ASSERT(answers->reply != NULL && asker->kind == ASKER_CLIENT);
    answers->reply = NULL;
    conn_deferred_cancel(asker->client.conn, asker->client.ticket);
}

void answer_error(struct answers *answers, const struct asker *asker, const struct command *command,
                  const char *message)
{
    reply_error(answer_begin(answers, asker), message);
    answer_end(answers, asker, command);
}

void answer_replay(struct answers *answers, const struct asker *asker,
                   const struct command *command, struct slice resp, uint64_t version)
{
    answer_replay_gaps(answers, asker, command, resp, version, NULL);
}

void answer_replay_gaps(struct answers *answers, const struct asker *asker,
                        const struct command *command, struct slice resp, uint64_t version,
                        struct gap *gaps)
{
    ASSERT(resp.data != answers->captured.data || resp.size == 0);
    struct reply *reply = answer_begin(answers, asker);
    if (version > 0) {
        reply_version(reply, version);
    }
    reply->given = gaps;
    reply_replay(reply, resp);
    ASSERT(reply->given == NULL);
    answer_end(answers, asker, command);
}

/* Who wants the whole, of which this may be a part. */
static struct asker asker_of_whole(const struct asker *asker)
{
    struct asker whole = *asker;
    if (asker->kind == ASKER_PART) {
        (void)gather_asker(asker->gather, &whole);
    }
    return whole;
}

void answer_announce_repeated(struct answers *answers, const struct asker *asker,
                              struct slice changed_keys)
{
    ASSERT(answers->reply == NULL);
    struct asker whole = asker_of_whole(asker);
    if (whole.kind == ASKER_REMOTE) {
        struct passed_answer head = { .link = whole.remote.link,
                                      .request = whole.remote.request,
                                      .resp.size = changed_keys.size,
                                      .announces_repeated = true };
        buffer_append(&answers->passed, &head, sizeof(head));
        buffer_append_slice(&answers->passed, changed_keys);
    }
}

struct conn *asker_conn(const struct asker *asker)
{
    if (LIKELY(asker->kind == ASKER_CLIENT)) {
        return asker->client.conn;
    }
    if (asker->kind == ASKER_REMOTE) {
        return NULL;
    }
    struct asker whole = asker_of_whole(asker);
    return whole.kind == ASKER_CLIENT      ? whole.client.conn
           : whole.kind == ASKER_WATCHING  ? watching_conn(whole.watching)
           : whole.kind == ASKER_SELECTING ? selecting_conn(whole.selecting)
           : whole.kind == ASKER_TAKER     ? whole.taker->conn
                                           : NULL;
}

struct asker asker_payer(const struct asker *asker)
{
    if (asker->kind <= ASKER_CLIENT) {
        return *asker;
    }
    struct conn *conn = asker_conn(asker);
    struct asker whole = asker_of_whole(asker);
    return conn != NULL                 ? asker_client(conn, 0)
           : whole.kind == ASKER_REMOTE ? whole
                                        : (struct asker){ .kind = ASKER_NOBODY };
}

void answers_charge(struct answers *answers, const struct asker *asker, uint64_t run_ns)
{
    struct asker payer = asker->kind == ASKER_REMOTE ? *asker : asker_payer(asker);
    if (payer.kind == ASKER_CLIENT) {
        conn_info(payer.client.conn)->run_ns += run_ns;
    } else if (payer.kind == ASKER_REMOTE && (answers->uncharged_ns += run_ns) >= CHARGE_NS_MIN) {
        struct passed_charge charge = { payer.remote.link, payer.remote.request,
                                        answers->uncharged_ns };
        buffer_append(&answers->charges, &charge, sizeof(charge));
        answers->uncharged_ns = 0;
    }
}

void answers_name_run(struct answers *answers, const struct asker *asker, uint64_t charged_ns)
{
    struct slowlog *log = &answers->meter->slowlog;
    const struct conn *conn = asker_conn(asker);
    if (conn != NULL && charged_ns >= METER_HOLD_NS && slowlog_wants(log, charged_ns / 1000)) {
        const struct conn_info *info = conn_state(conn);
        slowlog_name_run(log, (charged_ns - CHARGE_NS_MIN) / 1000, charged_ns / 1000, info->address,
                         buffer_slice(&info->settings.name));
    }
}

void answers_meter_part(struct answers *answers, const struct asker *asker, const struct call *call,
                        uint64_t now_ms, uint64_t run_ns)
{
    meter_part(answers->meter, call, asker_conn(asker), now_ms, run_ns);
    answers_charge(answers, asker, run_ns);
}

bool asker_is_next(const struct asker *asker)
{
    struct asker whole = asker_of_whole(asker);
    return whole.kind == ASKER_CLIENT && conn_is_next(whole.client.conn, whole.client.ticket);
}

static struct asker asker_outermost(const struct asker *asker)
{
    struct asker whole = asker_of_whole(asker);
    if (whole.kind == ASKER_TAKER && whole.taker->is_pipelined) {
        return asker_client(whole.taker->conn, whole.taker->ticket);
    }
    whole = whole.kind == ASKER_SELECTING ? selecting_client(whole.selecting) : whole;
    return whole.kind == ASKER_WATCHING ? watching_client(whole.watching) : whole;
}

bool asker_has_its_turn(const struct asker *asker)
{
    struct asker whole = asker_outermost(asker);
    return whole.kind != ASKER_CLIENT || asker_is_next(&whole);
}

uint64_t asker_ticket(const struct asker *asker)
{
    struct asker whole = asker_outermost(asker);
    /* A taker works for a barrier, which is its connection's last request. */
    return whole.kind == ASKER_CLIENT ? whole.client.ticket : conn_tickets(asker_conn(asker)) - 1;
}

uint64_t asker_seed(const struct answers *answers, const struct asker *asker)
{
    const struct conn *conn = asker_conn(asker);
    uint64_t words[2] = { 0 };
    if (conn != NULL) {
        words[0] = ~conn_id(conn); /* No link has such a number. */
        words[1] = LIKELY(asker->kind == ASKER_CLIENT) ? asker->client.ticket : asker_ticket(asker);
    } else if (asker->kind == ASKER_REMOTE) {
        words[0] = asker->remote.link;
        words[1] = asker->remote.request;
    }
    return hash_bytes(words, sizeof(words), answers->seed) | 1;
}

bool asker_drops(const struct asker *asker, struct conn_wait wait)
{
    struct conn *conn = asker_conn(asker);
    if (LIKELY(conn == NULL || !conn_is_gone(conn))) {
        return false;
    }
    return conn_drops(conn, asker_ticket(asker), wait);
}

void asker_note_error(const struct asker *asker, const struct command *command, struct slice text)
{
    static const char *const timeouts[] = { "NOQUORUM ", "UNKNOWN ", "TRYAGAIN " };
    uint32_t flags = command != NULL ? command->flags : 0;
    struct conn *conn = asker_conn(asker);
    for (size_t i = 0; i < ARRAY_COUNT(timeouts); i++) {
        size_t size = strlen(timeouts[i]);
        if (text.size < size || memcmp(text.data, timeouts[i], size) != 0) {
            continue;
        }
        /* A read is UNKNOWN only in a pipeline with a later write, and has not timed out. */
        bool is_overtaken = (flags & COMMAND_WRITE) == 0 && strcmp(timeouts[i], "UNKNOWN ") == 0;
        if ((flags & COMMAND_POPS) == 0 && !is_overtaken && conn != NULL && !conn_is_gone(conn)) {
            conn_note_given_up(conn);
        }
        if (!is_overtaken && conn != NULL) {
            conn_note_timeout(conn, asker_ticket(asker), (flags & COMMAND_WRITE) != 0);
        }
    }
}

void answer_drop(const struct asker *asker)
{
    if (asker->kind == ASKER_PART) {
        gather_drop(asker);
    } else if (asker->kind == ASKER_WATCHING) {
        watching_drop(asker->watching);
    } else if (asker->kind == ASKER_SELECTING) {
        selecting_drop(asker->selecting);
    } else if (asker->kind == ASKER_TAKER) {
        asker->taker->take(asker->taker, slice_make(NULL, 0));
    }
}
