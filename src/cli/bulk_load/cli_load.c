/*
 * cli_load.c — see cli_load.h.  This file pipelines the loader's requests, and handles their
 * replies.
 */
#include "cli/bulk_load/cli_load.h"

#include "base/assert.h"
#include "base/database_prefix.h"
#include "base/hash.h"
#include "base/limits.h"
#include "base/mem.h"
#include "base/text.h"
#include "cli/bulk_load/cli_target_databases.h"
#include "db/request_memory_limit.h"
#include "rdb/rdb_dump_payload.h"
#include "rdb/rdb_skip_value.h"
#include "rdb/rdb_value.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

enum {
    LANE_REQUESTS = 2048,
    /* The limit on a connection's unanswered request bytes.  A single larger request may exceed
     * it. */
    LANE_BYTES = 4 << 20,
    /* The number of requests that are queued on one connection before the next connection takes
     * over. */
    BATCH_REQUESTS = 512,
    /* The delay before a request is retried after a transient error. */
    PAUSE_MS = 200,
};

enum sent_kind {
    SENT_SELECT,
    SENT_WRITE,
    /* A GET that checks a string's value. */
    SENT_CHECK_TEXT,
    /* A DUMP that checks a value of any type other than string. */
    SENT_CHECK_ITEMS,
    /* A PEXPIRETIME that checks a key's expiry time. */
    SENT_CHECK_EXPIRY,
    /* A PTTL that checks that a key does not exist. */
    SENT_CHECK_ABSENT,
};

/* A request that is waiting for its reply. */
struct sent {
    enum sent_kind kind;
    uint32_t size;
    /* The database in which the request runs.  For a SELECT, it is the database that was selected
     * before. */
    uint32_t database;
    uint64_t position;
    /* The expected result of a check: the digest of a value, or an expiry time. */
    uint64_t expected;
    /* Fields that expire by this time are left out of the digest. */
    uint64_t after_ms;
    /* The time at which the key or one of the digest's fields expires, or 0 if never. */
    uint64_t expire_ms;
};

struct load_lane {
    struct cli_conn conn;
    struct sent ring[LANE_REQUESTS];
    uint64_t begun, ended;
    /* The encoded requests.  Those from offset `ended_at` onwards are still unanswered. */
    struct buffer bytes;
    size_t ended_at;
    /* The offset in `bytes` from which the requests have not been sent yet. */
    size_t sent_at;
    /* The database that is selected after all queued requests have run. */
    uint32_t database;
    uint32_t in_batch;
    uint64_t pause_until_ms;
    /* The time since which all replies have been transient errors, or 0 if the last reply was
     * not. */
    uint64_t failing_since_ms;
};

uint64_t cli_wall_ms(void)
{
    struct timespec now;
    (void)clock_gettime(CLOCK_REALTIME, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

/* ── creating and freeing ────────────────────────────────────────────────────────────────────── */

void cli_load_init(struct cli_load *load, struct cli_node_pool *nodes, enum cli_existing existing,
                   struct buffer *error)
{
    *load = (struct cli_load){ .nodes = nodes, .existing = existing, .error = error };
    load->lanes = mem_zalloc(LOAD_LANES * sizeof(*load->lanes));
    for (uint32_t i = 0; i < LOAD_LANES; i++) {
        cli_conn_init_like(&load->lanes[i].conn, nodes->like);
    }
    cli_conn_init_like(&load->large, nodes->like);
}

void cli_load_free(struct cli_load *load)
{
    for (uint32_t i = 0; i < LOAD_LANES; i++) {
        cli_conn_deinit(&load->lanes[i].conn);
        buffer_free(&load->lanes[i].bytes);
    }
    mem_free(load->lanes);
    cli_conn_deinit(&load->large);
    buffer_free(&load->room);
    buffer_free(&load->different_lines);
    buffer_free(&load->payload);
    buffer_free(&load->converted);
    buffer_free(&load->expanded);
}

uint64_t cli_load_position(const struct cli_load *load)
{
    uint64_t first = UINT64_MAX;
    for (uint32_t i = 0; i < LOAD_LANES; i++) {
        const struct load_lane *lane = &load->lanes[i];
        for (uint64_t at = lane->ended; at < lane->begun; at++) {
            const struct sent *sent = &lane->ring[at % LANE_REQUESTS];
            first = sent->kind == SENT_WRITE && sent->position < first ? sent->position : first;
        }
    }
    return first;
}

uint64_t cli_load_refused(const struct cli_load *load)
{
    uint64_t keys = 0;
    for (uint32_t i = 0; i < load->refusals_count; i++) {
        keys += load->refusals[i].keys;
    }
    return keys;
}

void cli_load_refuse(struct cli_load *load, struct slice why, struct slice key)
{
    char text[sizeof(load->refusals[0].why)];
    (void)snprintf(text, sizeof(text), "%.*s", (int)(why.size < 150 ? why.size : 150), why.data);
    uint32_t at = 0;
    while (at < load->refusals_count && strcmp(load->refusals[at].why, text) != 0) {
        at++;
    }
    if (at == LOAD_REFUSALS_MAX) {
        /* The table of reasons is full, so count the key under the last reason. */
        load->refusals[--at].keys += 1;
        return;
    }
    struct load_refusal *refusal = &load->refusals[at];
    if (at == load->refusals_count) {
        load->refusals_count += 1;
        memcpy(refusal->why, text, sizeof(text));
        load_show_key(key, refusal->key);
    }
    refusal->keys += 1;
}

void cli_load_refuse_earlier(struct cli_load *load, uint64_t keys)
{
    ASSERT(keys > 0);
    if (load->refusals_count == 0) {
        /* The earlier run's count is added only if this run has refused no keys, because otherwise
         * it has found the same keys again. */
        load->refusals[load->refusals_count++] =
            (struct load_refusal){ .why = "by the run that was interrupted", .keys = keys };
    }
}

const char *load_unfit(const struct rdb_record *record)
{
    struct rdb_form form;
    enum rdb_result result = load_form(record, &form);
    return record->unfit != NULL               ? record->unfit
           : record->database >= DATABASES_MAX ? "minidb has only databases 0 to 4095"
           : record->key.size > KEY_BYTES_MAX  ? "a key of more than 64 KiB"
           : result == RDB_UNSUPPORTED         ? rdb_form_lack(record->form)
           : result != RDB_OK ? "its type is unknown here; copy it with the commands of that type"
                              : NULL;
}

/* ── requests ────────────────────────────────────────────────────────────────────────────────── */

static void lane_add(struct load_lane *lane, const struct sent *about, const struct slice *args,
                     uint32_t count)
{
    size_t before = lane->bytes.size;
    ASSERT(lane->begun - lane->ended < LANE_REQUESTS);
    cli_request(&lane->bytes, args, count);
    struct sent *sent = &lane->ring[lane->begun++ % LANE_REQUESTS];
    *sent = *about;
    sent->size = (uint32_t)(lane->bytes.size - before);
    lane->in_batch += 1;
}

static void lane_select(struct load_lane *lane, uint32_t database)
{
    if (lane->database == database) {
        return;
    }
    char number[TEXT_I64_BYTES_MAX];
    struct slice args[2] = { slice_from("SELECT") };
    args[1] = slice_make(number, text_from_u64(database, number));
    struct sent sent = { .kind = SENT_SELECT, .database = lane->database };
    lane_add(lane, &sent, args, 2);
    lane->database = database;
}

/* Returns argument number `at` of a RESP request that the loader itself encoded. */
static struct slice request_arg(struct slice request, uint32_t at)
{
    const char *from = memchr(request.data, '\n', request.size);
    for (;; at--) {
        uint64_t size = 0;
        const char *end = memchr(from + 1, '\r', request.size);
        (void)text_to_u64(slice_make(from + 2, (size_t)(end - from) - 2), &size);
        if (at == 0) {
            return slice_make(end + 2, size);
        }
        from = end + 2 + size + 1;
    }
}

/* ── answers ─────────────────────────────────────────────────────────────────────────────────── */

void load_differs(struct cli_load *load, uint64_t *counter, uint32_t database, struct slice key,
                  bool is_due)
{
    if ((load->on_mismatch != NULL &&
         load->on_mismatch(load->context, database, key, counter == &load->surplus)) ||
        is_due) {
        return;
    }
    if (load->missing + load->different + load->changed_expiry + load->surplus == 0) {
        load_show_key(key, load->example);
    }
    if (counter == &load->different && load->different < LOAD_LISTED_MAX) {
        buffer_append_text(&load->different_lines, "  ");
        cli_quote(&load->different_lines, key);
        buffer_printf(&load->different_lines, " in database %u\n", database);
    }
    *counter += 1;
}

bool load_expiry_is(uint64_t expected_ms, uint64_t found_ms)
{
    expected_ms = expected_ms < EXPIRE_MS_MAX ? expected_ms : EXPIRE_MS_MAX;
    return llabs((int64_t)found_ms - (int64_t)expected_ms) <= LOAD_SLACK_MS;
}

static bool has_items(const struct sent *sent, struct slice payload)
{
    struct rdb_digest digest;
    struct rdb_record found = { 0 };
    struct buffer room = { 0 };
    bool has = load_take_payload(payload, &found, &room) &&
               load_digest(&found, sent->after_ms, &digest) && digest.sum == sent->expected;
    buffer_free(&room);
    return has;
}

static bool is_as_expected(const struct sent *sent, const struct cli_reply *reply)
{
    const struct cli_node *node = &reply->nodes[0];
    struct slice text = cli_text(reply, 0);
    switch (sent->kind) {
    case SENT_CHECK_TEXT:
        return node->kind == CLI_BULK && hash_key(text, 0) == sent->expected;
    case SENT_CHECK_ITEMS:
        return node->kind == CLI_BULK && has_items(sent, text);
    /* A missing key (-2) passes, because the check of its value has already counted it. */
    case SENT_CHECK_EXPIRY:
        return node->kind == CLI_INTEGER &&
               (node->integer == -2 ||
                load_expiry_is(sent->expected, node->integer < 0 ? 0 : (uint64_t)node->integer));
    /* A key that is about to expire counts as absent. */
    case SENT_CHECK_ABSENT:
        return node->kind == CLI_INTEGER && node->integer != -1 && node->integer <= LOAD_SLACK_MS;
    case SENT_SELECT:
    case SENT_WRITE:
        break;
    }
    UNREACHABLE();
}

static void check_take(struct cli_load *load, const struct sent *sent, struct slice request,
                       const struct cli_reply *reply)
{
    struct slice key = request_arg(request, 1);
    if (is_as_expected(sent, reply)) {
        load->equal += sent->kind == SENT_CHECK_TEXT || sent->kind == SENT_CHECK_ITEMS;
    } else {
        load_differs(load,
                     sent->kind == SENT_CHECK_EXPIRY    ? &load->changed_expiry
                     : sent->kind == SENT_CHECK_ABSENT  ? &load->surplus
                     : reply->nodes[0].kind == CLI_NULL ? &load->missing
                                                        : &load->different,
                     sent->database, key, load_may_have_expired(sent->expire_ms));
    }
}

bool load_error_ends_all(struct slice error)
{
    static const char *const words[] = { "OOM ",    "MISCONF ",  "NOAUTH ",
                                         "NOPERM ", "READONLY ", "ERR DB index" };
    for (size_t i = 0; i < sizeof(words) / sizeof(words[0]); i++) {
        if (slice_begins(error, words[i])) {
            return true;
        }
    }
    return false;
}

/* Queues a failed request again at the end of the connection's pipeline, and delays further sending
 * briefly. */
static void lane_repeat(struct load_lane *lane, const struct sent *sent, struct slice request)
{
    struct buffer copy = { 0 };
    buffer_append_slice(&copy, request);
    lane_select(lane, sent->database);
    struct sent *again = &lane->ring[lane->begun++ % LANE_REQUESTS];
    *again = *sent;
    buffer_append_slice(&lane->bytes, buffer_slice(&copy));
    buffer_free(&copy);
    uint64_t now = client_now_ms();
    lane->pause_until_ms = now + PAUSE_MS;
    lane->failing_since_ms = lane->failing_since_ms == 0 ? now : lane->failing_since_ms;
}

static void error_take(struct cli_load *load, struct load_lane *lane, const struct sent *sent,
                       struct slice request, struct slice error)
{
    bool lacks_room = slice_begins(error, room_lacking);
    bool passes = lacks_room || cli_error_is_transient(error);
    uint64_t timeout_ms = lacks_room ? LOAD_ROOM_MS : CLI_RETRY_TIMEOUT_MS;
    bool is_patient =
        lane->failing_since_ms == 0 || client_now_ms() - lane->failing_since_ms < timeout_ms;
    if (passes && is_patient && sent->kind != SENT_SELECT) {
        lane_repeat(lane, sent, request);
    } else if (passes || load_error_ends_all(error) || sent->kind == SENT_SELECT) {
        (void)cli_fail_text(load->error, error);
        /* Leave the request unanswered, so that cli_load_position stays before it and a resumed run
         * repeats it. */
        lane->ended -= 1;
        lane->ended_at -= sent->size;
    } else if (sent->kind != SENT_WRITE) {
        /* An error such as WRONGTYPE in reply to a check means that the key differs. */
        load_differs(load, &load->different, sent->database, request_arg(request, 1),
                     /* is_due= */ false);
    } else if (slice_begins(error, "BUSYKEY ")) {
        load->kept += 1;
    } else {
        cli_load_refuse(load, error, request_arg(request, 1));
    }
}

static void answer_take(struct cli_load *load, struct load_lane *lane)
{
    const struct cli_reply *reply = &lane->conn.link.parser.reply;
    struct sent sent = lane->ring[lane->ended % LANE_REQUESTS];
    struct slice request = slice_make(lane->bytes.data + lane->ended_at, sent.size);
    lane->ended += 1;
    lane->ended_at += sent.size;
    if (reply->nodes[0].kind == CLI_ERROR) {
        error_take(load, lane, &sent, request, cli_text(reply, 0));
        return;
    }
    lane->failing_since_ms = 0;
    if (sent.kind == SENT_WRITE) {
        /* A null reply to SET NX means that the key already existed. */
        bool is_kept = reply->nodes[0].kind == CLI_NULL;
        load->kept += is_kept;
        load->written += !is_kept;
    } else if (sent.kind != SENT_SELECT) {
        check_take(load, &sent, request, reply);
    }
}

/* Consumes "+OK" replies without running the parser, as a fast path for the most common reply. */
static void take_oks(struct cli_load *load, struct load_lane *lane)
{
    struct cli_conn *conn = &lane->conn;
    while (lane->ended < lane->begun && conn->link.input.size - conn->link.input_at >= 5 &&
           memcmp(conn->link.input.data + conn->link.input_at, "+OK\r\n", 5) == 0) {
        const struct sent *sent = &lane->ring[lane->ended++ % LANE_REQUESTS];
        load->written += sent->kind == SENT_WRITE;
        lane->ended_at += sent->size;
        lane->failing_since_ms = 0;
        conn->link.input_at += 5;
    }
}

static void answers_take(struct cli_load *load, struct load_lane *lane)
{
    const struct cli_parser *parser = &lane->conn.link.parser;
    bool is_between =
        lane->conn.link.has_reply || (parser->reply.count == 0 && parser->line.size == 0);
    while (lane->ended < lane->begun && load->error->size == 0) {
        if (is_between) {
            take_oks(load, lane);
        }
        if (lane->ended == lane->begun || cli_conn_next(&lane->conn) != CLI_PARSE_DONE) {
            break;
        }
        is_between = true;
        answer_take(load, lane);
    }
    if (lane->ended_at > LANE_BYTES / 4 || lane->ended == lane->begun) {
        buffer_consume(&lane->bytes, lane->ended_at);
        lane->sent_at -= lane->ended_at;
        lane->ended_at = 0;
    }
}

/* ── the connections ─────────────────────────────────────────────────────────────────────────── */

/* Reopens one of the loader's pipelined connections, perhaps to another node, so that its
 * unanswered requests are sent again. */
static bool lane_reopen(struct cli_load *load, struct load_lane *lane)
{
    bool is_idle = lane->ended == lane->begun;
    uint32_t database = is_idle ? lane->database : lane->ring[lane->ended % LANE_REQUESTS].database;
    /* The handshake passes over a node that does not have the highest database yet. */
    lane->conn.database = load->highest > database ? load->highest : database;
    if (cli_node_pool_open(load->nodes, &lane->conn) < 0 ||
        !load_conn_select(&lane->conn, database)) {
        return cli_fail(load->error, "%s", lane->conn.error);
    }
    lane->sent_at = lane->ended_at;
    return true;
}

static bool lane_send(struct load_lane *lane)
{
    size_t size = lane->bytes.size - lane->sent_at;
    if (size == 0 || (lane->pause_until_ms != 0 && client_now_ms() < lane->pause_until_ms)) {
        return true;
    }
    lane->pause_until_ms = 0;
    int64_t sent =
        client_link_send(&lane->conn.link, slice_make(lane->bytes.data + lane->sent_at, size));
    lane->sent_at += sent > 0 ? (size_t)sent : 0;
    return sent >= 0;
}

static bool lane_step(struct cli_load *load, struct load_lane *lane)
{
    if (lane->conn.link.fd < 0 && !lane_reopen(load, lane)) {
        return false;
    }
    if (!lane_send(lane) || cli_conn_receive(&lane->conn) < 0) {
        cli_conn_close(&lane->conn);
        /* The next call of this function reopens the connection. */
        return true;
    }
    answers_take(load, lane);
    return load->error->size == 0;
}

static bool has_room(const struct load_lane *lane)
{
    /* A record may need three requests.  Half of the ring buffer of unanswered requests stays free,
     * because each request may be repeated with an extra SELECT. */
    return lane->begun - lane->ended < LANE_REQUESTS / 2 - 4 &&
           lane->bytes.size - lane->ended_at < LANE_BYTES;
}

/* Waits until any connection is ready, and then sends and receives as much as possible. */
static bool step(struct cli_load *load)
{
    struct pollfd fds[LOAD_LANES];
    for (uint32_t i = 0; i < LOAD_LANES; i++) {
        struct load_lane *lane = &load->lanes[i];
        bool wants_out = lane->bytes.size > lane->sent_at && lane->pause_until_ms == 0;
        fds[i] = (struct pollfd){ .fd = lane->ended < lane->begun ? lane->conn.link.fd : -1,
                                  .events = (short)(POLLIN | (wants_out ? POLLOUT : 0)) };
    }
    if (poll(fds, LOAD_LANES, PAUSE_MS) < 0 && errno != EINTR) {
        return cli_fail(load->error, "poll: %s", strerror(errno));
    }
    for (uint32_t i = 0; i < LOAD_LANES; i++) {
        struct load_lane *lane = &load->lanes[i];
        bool is_due = fds[i].revents != 0 || lane->pause_until_ms != 0 || lane->conn.link.fd < 0;
        if (lane->ended < lane->begun && is_due && !lane_step(load, lane)) {
            return false;
        }
    }
    return true;
}

/* Returns a connection whose pipeline has room for another record, waiting for replies if
 * necessary.  Returns NULL with the reason in load->error. */
static struct load_lane *lane_next(struct cli_load *load)
{
    struct load_lane *lane = &load->lanes[load->at];
    if (load->error->size > 0) {
        return NULL;
    }
    if (lane->in_batch < BATCH_REQUESTS && has_room(lane)) {
        return lane;
    }
    lane->in_batch = 0;
    if (!lane_step(load, lane)) {
        return NULL;
    }
    for (;;) {
        for (uint32_t i = 1; i <= LOAD_LANES; i++) {
            uint32_t at = (load->at + i) % LOAD_LANES;
            if (has_room(&load->lanes[at])) {
                load->at = at;
                load->lanes[at].in_batch = 0;
                return &load->lanes[at];
            }
        }
        if (!step(load)) {
            return NULL;
        }
    }
}

bool cli_load_finish(struct cli_load *load)
{
    for (uint32_t i = 0; i < LOAD_LANES; i++) {
        struct load_lane *lane = &load->lanes[i];
        while (load->error->size == 0 && lane->ended < lane->begun) {
            if (lane->conn.link.fd < 0 || lane->sent_at < lane->bytes.size) {
                (void)lane_step(load, lane);
            }
            if (load->error->size == 0 && lane->ended < lane->begun) {
                (void)step(load);
            }
        }
    }
    return load->error->size == 0;
}

uint32_t cli_load_databases(struct cli_load *load)
{
    load->databases = target_databases_count(config_sync_server_of(load));
    return load->databases;
}

/* Makes sure that the target has the database, and that each lane's node knows so.  The requests
 * behind a failed SELECT would otherwise run in the wrong database. */
static bool database_reach(struct cli_load *load, uint32_t database)
{
    if (LIKELY(database < DATABASES_MIN || database <= load->highest)) {
        return true;
    }
    if (!cli_load_finish(load)) {
        return false;
    }
    if (database >= load->databases) {
        load->databases = target_databases_reach(config_sync_server_of(load), database,
                                                 load->source_databases, load->error);
    }
    if (load->databases == 0) {
        return false;
    }
    load->highest = database;
    for (struct load_lane *lane = load->lanes; lane < load->lanes + LOAD_LANES; lane++) {
        /* The connection does not follow the SELECTs of the pipeline. */
        lane->conn.database = lane->database;
        if (lane->conn.link.fd >= 0 && !load_conn_select(&lane->conn, database)) {
            cli_conn_close(&lane->conn);
        }
        lane->database = database;
    }
    return true;
}

/* Returns a connection that has room for another record, and has selected its database.  Returns
 * NULL with the reason in load->error. */
static struct load_lane *lane_for(struct cli_load *load, uint32_t database)
{
    struct load_lane *lane = database_reach(load, database) ? lane_next(load) : NULL;
    if (lane != NULL) {
        lane_select(lane, database);
    }
    return lane;
}

/* ── records ─────────────────────────────────────────────────────────────────────────────────── */

bool load_take_payload(struct slice payload, struct rdb_record *record, struct buffer *room)
{
    if (!rdb_payload_is_whole(payload)) {
        return false;
    }
    struct slice rest = rdb_payload_value(payload);
    struct slice form;
    bool is_good = rdb_take(&rest, 1, &form);
    if (is_good && (unsigned char)form.data[0] == RDB_KEY_METADATA) {
        is_good = rdb_skip(&rest, RDB_SHAPE_KEY_METADATA) && rdb_take(&rest, 1, &form);
    }
    record->form = is_good ? (unsigned char)form.data[0] : 0;
    record->value = rest;
    if (is_good && rdb_form_has_template(record->form) &&
        rdb_version_has_templates(load_u16(payload.data + payload.size - RDB_FOOTER_BYTES))) {
        struct rdb_reader reader = { .rest = rest, .bytes_left = UINT32_MAX };
        room->size = 0;
        is_good = rdb_template_expand(/* templates= */ NULL, record->form, &reader, room) &&
                  reader.rest.size == 0;
        record->form = RDB_FORM_HASH;
        record->value = buffer_slice(room);
    }
    return is_good;
}

struct slice load_payload(const struct rdb_record *record, struct buffer *room)
{
    room->size = 0;
    buffer_append_byte(room, (char)record->form);
    buffer_append_slice(room, record->value);
    rdb_payload_end(room, 0);
    return buffer_slice(room);
}

/* Decodes the record's string value into *out.  Returns false if it is malformed or exceeds the
 * size limit. */
static bool text_of(struct cli_load *load, const struct rdb_record *record, struct slice *out)
{
    struct rdb_reader reader = { .rest = record->value, .bytes_left = UINT32_MAX };
    return rdb_take_text(&reader, &load->room, out) == RDB_OK;
}

static void write_text(const struct cli_load *load, struct load_lane *lane,
                       const struct rdb_record *record, const struct sent *sent, struct slice text)
{
    char time[TEXT_I64_BYTES_MAX];
    struct slice args[6] = { slice_from("SET"), record->key, text };
    uint32_t count = 3;
    if (record->expire_ms != 0) {
        args[count++] = slice_from("PXAT");
        args[count++] = slice_make(time, text_from_u64(record->expire_ms, time));
    }
    if (load->existing == CLI_EXISTING_KEEP) {
        args[count++] = slice_from("NX");
    }
    lane_add(lane, sent, args, count);
}

static void write_payload(struct cli_load *load, struct load_lane *lane,
                          const struct rdb_record *record, const struct sent *sent)
{
    char time[TEXT_I64_BYTES_MAX];
    struct slice args[6] = { slice_from("RESTORE"), record->key };
    args[2] = slice_make(time, text_from_u64(record->expire_ms, time));
    args[3] = load_payload(record, &load->payload);
    args[4] = slice_from("ABSTTL");
    args[5] = slice_from("REPLACE");
    lane_add(lane, sent, args, load->existing == CLI_EXISTING_KEEP ? 5 : 6);
}

bool cli_load_write(struct cli_load *load, const struct rdb_record *record, uint64_t position)
{
    struct slice text = { NULL, 0 };
    bool is_text = record->form == RDB_FORM_STRING;
    struct rdb_record converted = *record;
    enum load_conversion conversion = load_convert_for_target(load, &converted);
    record = &converted;
    if (conversion == LOAD_EXPIRED ||
        (record->expire_ms != 0 && record->expire_ms <= cli_wall_ms())) {
        load->expired += 1;
        return !load->is_mirror || cli_load_delete(load, record);
    }
    if (rdb_is_of_unknown_module(record->form, record->value)) {
        /* If the cluster mirrors the source, the key is deleted, because the module's value may
         * have replaced a value that was already copied. */
        rdb_tally_add(&load->module_keys, record->key);
        return !load->is_mirror || record->database >= DATABASES_MAX ||
               record->key.size > KEY_BYTES_MAX || cli_load_delete(load, record);
    }
    if (load_unfit(record) != NULL) {
        cli_load_refuse(load, slice_from(load_unfit(record)), record->key);
        return true;
    }
    if (is_text && !text_of(load, record, &text)) {
        cli_load_refuse(load, slice_from("a string of more than 512 MiB, or malformed"),
                        record->key);
        return true;
    }
    if (conversion == LOAD_WITHOUT_EXPIRIES) {
        rdb_tally_add(&load->lost_expiries, record->key);
    }
    if (is_text ? text.size > VALUE_BYTES_MAX : load_is_large(record)) {
        return database_reach(load, record->database) && load_large(load, record);
    }
    struct load_lane *lane = lane_for(load, record->database);
    if (lane == NULL) {
        return false;
    }
    struct sent sent = { .kind = SENT_WRITE, .database = record->database, .position = position };
    if (is_text) {
        write_text(load, lane, record, &sent, text);
    } else {
        write_payload(load, lane, record, &sent);
    }
    return true;
}

bool cli_load_delete(struct cli_load *load, const struct rdb_record *record)
{
    struct sent sent = { .kind = SENT_WRITE, .database = record->database };
    struct slice args[2] = { slice_from("DEL"), record->key };
    struct load_lane *lane =
        record->database < DATABASES_MAX ? lane_for(load, record->database) : NULL;
    if (lane == NULL) {
        return load->error->size == 0;
    }
    lane_add(lane, &sent, args, 2);
    return true;
}

/* Sets the expected reply to GET or DUMP in `sent`.  Returns false if the value cannot be loaded,
 * which was already counted when it was written. */
static bool check_of(struct cli_load *load, const struct rdb_record *record, struct sent *sent,
                     struct rdb_digest *digest)
{
    struct slice text;
    if (load_unfit(record) != NULL) {
        return false;
    }
    if (record->form == RDB_FORM_STRING) {
        bool is_read = text_of(load, record, &text);
        sent->kind = SENT_CHECK_TEXT;
        sent->expected = is_read ? hash_key(text, 0) : 0;
        return is_read;
    }
    sent->kind = SENT_CHECK_ITEMS;
    sent->after_ms = cli_wall_ms() + 2 * LOAD_SLACK_MS;
    bool is_read = load_digest(record, sent->after_ms, digest);
    sent->expected = digest->sum;
    if (digest->until_ms != 0 && (sent->expire_ms == 0 || digest->until_ms < sent->expire_ms)) {
        sent->expire_ms = digest->until_ms;
    }
    return is_read;
}

bool cli_load_compare(struct cli_load *load, const struct rdb_record *record)
{
    struct rdb_digest digest = { 0 };
    struct sent sent = {
        .database = record->database,
        .expire_ms = record->expire_ms,
        .position = UINT64_MAX,
    };
    struct rdb_record converted = *record;
    if (load_convert_for_target(load, &converted) == LOAD_WITHOUT_EXPIRIES) {
        record = &converted;
    }
    if (!check_of(load, record, &sent, &digest)) {
        return true;
    }
    if (digest.bytes > LOAD_DUMP_BYTES_MAX) {
        return load_compare_large(load, record);
    }
    struct load_lane *lane = lane_for(load, record->database);
    if (lane == NULL) {
        return false;
    }
    struct slice args[2] = { slice_from(record->form == RDB_FORM_STRING ? "GET" : "DUMP"),
                             record->key };
    lane_add(lane, &sent, args, 2);
    if (record->expire_ms != 0 || load->is_live) {
        sent.kind = SENT_CHECK_EXPIRY;
        sent.expected = record->expire_ms;
        args[0] = slice_from("PEXPIRETIME");
        lane_add(lane, &sent, args, 2);
    }
    return true;
}

bool cli_load_compare_absent(struct cli_load *load, uint32_t database, struct slice key)
{
    const struct sent sent = { .kind = SENT_CHECK_ABSENT, .database = database };
    const struct slice args[2] = { slice_from("PTTL"), key };
    struct load_lane *lane = key.size <= KEY_BYTES_MAX ? lane_for(load, database) : NULL;
    if (lane != NULL) {
        lane_add(lane, &sent, args, 2);
    }
    return load->error->size == 0;
}
