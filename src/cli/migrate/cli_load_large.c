/*
 * cli_load_large.c — values that no single request can carry.
 *
 * Such a value is put together piece by piece under a name of its own that lies in the same
 * partition, and then renamed: nobody sees half of it.  When something goes wrong in between it is
 * begun anew.  The name follows from the key, so what an interrupted run has left is found again.
 */
#include "cli/migrate/cli_load.h"

#include "base/hash.h"
#include "base/limits.h"
#include "base/text.h"
#include "db/room.h"
#include "rdb/rdb_value.h"

#include <stdio.h>

enum {
    WHOLE_BYTES_MAX = 1 << 20,        /* a value of more goes in pieces */
    WHOLE_STREAM_BYTES_MAX = 7 << 20, /* ... which of a stream does not bring everything over */
    SURE_BYTES_MAX = 4 << 10,         /* whatever a value of less becomes, RESTORE takes it */
    PIECE_BYTES = 256 << 10,
    PIECE_ITEMS_MAX = 4096,
    NAME_BYTES = 48,
    PAUSE_MS = 200,
};

void load_show_key(struct slice key, char out[LOAD_SAMPLE_BYTES * 4])
{
    struct buffer text = { 0 };
    bool is_cut = key.size > LOAD_SAMPLE_BYTES - 4;
    cli_quote(&text, slice_make(key.data, is_cut ? LOAD_SAMPLE_BYTES - 4 : key.size));
    (void)snprintf(out, LOAD_SAMPLE_BYTES * 4, "%.*s%s", (int)text.size, text.data,
                   is_cut ? "..." : "");
    buffer_free(&text);
}

/* ── putting together ────────────────────────────────────────────────────────────────────────── */

struct large {
    struct cli_load *load;
    struct cli_conn *conn;
    enum kv_type type;
    struct slice key;
    char name[NAME_BYTES]; /* meanwhile */
    struct buffer body;    /* items, as arguments of the next request */
    uint32_t args;
    uint64_t expire_ms;  /* of all fields in it; 0: they never do */
    uint64_t last_ms;    /* when the last field of a hash expires; UINT64_MAX: never */
    uint32_t unanswered; /* requests behind one that failed */
    bool is_failed;      /* conn->error or the last reply says why */
};

enum rdb_result load_form(const struct rdb_record *record, struct rdb_form *out)
{
    return rdb_form_of(record->form, record->value, out);
}

bool load_is_large(const struct rdb_record *record)
{
    struct rdb_form form;
    if (record->value.size <= SURE_BYTES_MAX || load_form(record, &form) != RDB_OK) {
        return false;
    }
    struct rdb_reader reader = { .rest = record->value, .bytes_left = RESTORE_BYTES_MAX };
    size_t whole_max = form.type == KV_STREAM ? WHOLE_STREAM_BYTES_MAX : WHOLE_BYTES_MAX;
    return record->value.size > whole_max || rdb_take_items(&reader, form, NULL) == RDB_TOO_LARGE;
}

/* Sends what stands in conn->output and takes one reply. */
static bool ask(struct large *large, const char *command, struct slice second, struct slice third)
{
    struct slice args[3] = { slice_from(command), second, third };
    bool is_good = cli_conn_command(large->conn, args, third.data != NULL ? 3 : 2) == 0 &&
                   large->conn->link.parser.reply.nodes[0].kind != CLI_ERROR;
    large->is_failed = !is_good;
    return is_good;
}

/* HSETEX name PXAT ms FIELDS count, before so many arguments. */
static void put_expiry(struct buffer *out, struct slice name, uint64_t expire_ms, uint32_t args)
{
    char numbers[2][TEXT_I64_BYTES_MAX];
    struct slice words[] = {
        slice_from("HSETEX"), name,
        slice_from("PXAT"),   slice_make(numbers[0], text_from_u64(expire_ms, numbers[0])),
        slice_from("FIELDS"), slice_make(numbers[1], text_from_u64(args / 2, numbers[1])),
    };
    buffer_printf(out, "*%u\r\n", args + (uint32_t)ARRAY_COUNT(words));
    for (size_t i = 0; i < ARRAY_COUNT(words); i++) {
        cli_request_arg(out, words[i]);
    }
}

static void items_send(struct large *large)
{
    static const char *const commands[] = {
        [KV_LIST] = "RPUSH", [KV_SET] = "SADD", [KV_ZSET] = "ZADD", [KV_HASH] = "HSET"
    };
    struct slice args[3] = { slice_from(commands[large->type]), slice_from(large->name) };
    if (large->args == 0 || large->is_failed) {
        return;
    }
    struct buffer *out = &large->conn->output;
    if (large->expire_ms != 0) {
        put_expiry(out, args[1], large->expire_ms, large->args);
    } else {
        buffer_printf(out, "*%u\r\n", large->args + 2);
        cli_request_arg(out, args[0]);
        cli_request_arg(out, args[1]);
    }
    buffer_append_slice(out, buffer_slice(&large->body));
    large->is_failed = cli_conn_answer(large->conn) < 0 ||
                       large->conn->link.parser.reply.nodes[0].kind == CLI_ERROR;
    large->body.size = 0;
    large->args = 0;
}

static void item_add(void *context, const struct item *item)
{
    struct large *large = context;
    if (large->is_failed) {
        return;
    }
    uint64_t last_ms =
        large->type == KV_HASH && item->expire_ms != 0 ? item->expire_ms : UINT64_MAX;
    large->last_ms = last_ms > large->last_ms ? last_ms : large->last_ms;
    if (large->type == KV_HASH && item->expire_ms != large->expire_ms) {
        items_send(large);
        large->expire_ms = item->expire_ms;
    }
    if (large->type == KV_ZSET) {
        char score[TEXT_DOUBLE_BYTES_MAX];
        cli_request_arg(&large->body, slice_make(score, text_from_double(item->score, score)));
        large->args += 1;
    }
    cli_request_arg(&large->body, item->member);
    large->args += 1;
    if (large->type == KV_HASH) {
        cli_request_arg(&large->body, item->value);
        large->args += 1;
    }
    if (large->body.size >= PIECE_BYTES || large->args >= PIECE_ITEMS_MAX) {
        items_send(large);
    }
}

/* The end comes first, so that the server makes room once.  One of several leaders grants such
 * padding only a share of the room, but takes the string whole. */
static enum rdb_result text_send(struct large *large, struct rdb_reader *reader)
{
    struct slice text;
    enum rdb_result read = rdb_take_text(reader, &large->body, &text);
    for (size_t end = read == RDB_OK ? text.size : 0; end > 0 && !large->is_failed;) {
        char number[TEXT_I64_BYTES_MAX];
        size_t begin = end > WHOLE_BYTES_MAX ? end - WHOLE_BYTES_MAX : 0;
        struct slice args[] = { slice_from("SETRANGE"), slice_from(large->name),
                                slice_make(number, text_from_u64(begin, number)),
                                slice_make(text.data + begin, end - begin) };
        large->is_failed = cli_conn_command(large->conn, args, ARRAY_COUNT(args)) != 0 ||
                           large->conn->link.parser.reply.nodes[0].kind == CLI_ERROR;
        if (large->is_failed && large->conn->link.fd >= 0 &&
            load_error_is(cli_text(&large->conn->link.parser.reply, 0), room_lacking)) {
            (void)ask(large, "SET", args[1], text);
            break;
        }
        end = begin;
    }
    return read;
}

/* A name of the same slot. */
static void name_make(struct large *large)
{
    uint32_t number = 0;
    do {
        (void)snprintf(large->name, sizeof(large->name), "minidb-cli:unfinished:%u", number++);
    } while (hash_slot(slice_from(large->name)) != hash_slot(large->key));
}

static bool conn_ready(struct cli_load *load, uint32_t database)
{
    if (load->large.link.fd >= 0 && load->large.database == database) {
        return true;
    }
    load->large.database = database;
    return cli_nodes_open(load->nodes, &load->large) == 0;
}

const struct cli_reply *load_ask(struct cli_load *load, uint32_t database, const struct slice *args,
                                 uint32_t count)
{
    const struct cli_reply *reply = &load->large.link.parser.reply;
    uint64_t end_ms = client_now_ms() + CLI_PATIENCE_MS;
    while (conn_ready(load, database)) {
        bool is_answered = cli_conn_command(&load->large, args, count) == 0;
        if (is_answered &&
            (reply->nodes[0].kind != CLI_ERROR || !cli_error_passes(cli_text(reply, 0)) ||
             load_error_is(cli_text(reply, 0), "NOREADOUT "))) {
            return reply;
        }
        if (client_now_ms() > end_ms) {
            (void)cli_fail_text(load->error,
                                is_answered ? cli_text(reply, 0) : slice_from(load->large.error));
            return NULL;
        }
        cli_sleep_ms(PAUSE_MS);
    }
    (void)cli_fail(load->error, "%s", load->large.error);
    return NULL;
}

/* Gives the key its value, which is whole now. */
static bool put_in_place(struct large *large, const struct rdb_record *record)
{
    const struct slice none = { NULL, 0 };
    struct slice name = slice_from(large->name);
    char time[TEXT_I64_BYTES_MAX];
    struct slice at = slice_make(time, text_from_u64(record->expire_ms, time));
    bool keeps = large->load->existing == CLI_EXISTING_KEEP;
    if (record->expire_ms != 0 && !ask(large, "PEXPIREAT", name, at)) {
        return false;
    }
    if (!ask(large, keeps ? "RENAMENX" : "RENAME", name, large->key)) {
        bool is_gone =
            large->conn->link.fd >= 0 &&
            load_error_is(cli_text(&large->conn->link.parser.reply, 0), "ERR no such key") &&
            (load_is_due(record->expire_ms) || load_is_due(large->last_ms));
        large->load->expired += is_gone;
        return is_gone && (!large->load->is_mirror || ask(large, "DEL", large->key, none));
    }
    bool is_kept = keeps && large->conn->link.parser.reply.nodes[0].integer == 0;
    large->load->kept += is_kept;
    large->load->written += !is_kept;
    return !is_kept || ask(large, "DEL", name, none);
}

static bool try_once(struct large *large, const struct rdb_record *record, struct rdb_form form,
                     enum rdb_result *out_read)
{
    const struct slice none = { NULL, 0 };
    struct rdb_reader reader = { .rest = record->value, .bytes_left = UINT64_MAX };
    if (!conn_ready(large->load, record->database)) {
        large->is_failed = true;
        return false;
    }
    if (!ask(large, "DEL", slice_from(large->name), none)) {
        return false;
    }
    if (form.type == KV_STREAM) {
        large->is_failed = !load_stream_send(large->conn, slice_from(large->name), record->value,
                                             form, out_read, &large->unanswered);
    } else if (form.type == KV_STRING) {
        *out_read = text_send(large, &reader);
    } else {
        *out_read = rdb_visit_items(&reader, form, item_add, large);
        items_send(large);
    }
    if (*out_read != RDB_OK && !large->is_failed) {
        return ask(large, "DEL", slice_from(large->name), none);
    }
    return !large->is_failed && put_in_place(large, record);
}

/* Requests behind the one that failed may still be on their way.  Their answers must not be taken
 * for those of the next try. */
static void answers_drop(struct large *large)
{
    while (large->unanswered > 0 && cli_conn_answer(large->conn) == 0) {
        large->unanswered--;
    }
    large->unanswered = 0;
}

enum after_error { AGAIN, LEAVE_IT, STOP };

/* What is to be done about a value that was not written.  Whatever there is of it goes. */
static enum after_error after_error(struct large *large, uint64_t started_ms)
{
    struct cli_load *load = large->load;
    bool is_open = large->conn->link.fd >= 0;
    struct slice error =
        is_open ? cli_text(&large->conn->link.parser.reply, 0) : slice_from(large->conn->error);
    if (!is_open || cli_error_passes(error)) {
        if (client_now_ms() - started_ms < 2 * CLI_PATIENCE_MS) {
            answers_drop(large);
            cli_sleep_ms(PAUSE_MS);
            return AGAIN;
        }
    } else if (!load_error_ends_all(error)) {
        cli_load_refuse(load, error, large->key);
        answers_drop(large);
        return conn_ready(load, load->large.database) &&
                       ask(large, "DEL", slice_from(large->name), slice_make(NULL, 0))
                   ? LEAVE_IT
                   : STOP;
    }
    (void)cli_fail_text(load->error, error);
    return STOP;
}

bool load_large(struct cli_load *load, const struct rdb_record *record)
{
    struct rdb_form form;
    struct large large = { .load = load, .conn = &load->large, .key = record->key };
    enum rdb_result read = load_form(record, &form);
    large.type = form.type;
    name_make(&large);
    uint64_t started_ms = client_now_ms();
    bool is_done = false;
    enum after_error next = AGAIN;
    while (!is_done && next == AGAIN) {
        large.is_failed = false;
        large.body.size = 0;
        large.args = 0;
        is_done = try_once(&large, record, form, &read);
        next = is_done ? LEAVE_IT : after_error(&large, started_ms);
    }
    buffer_free(&large.body);
    if (is_done && read != RDB_OK) {
        const char *why = read == RDB_TOO_LARGE ? "an item of more than 512 MiB" : "malformed";
        cli_load_refuse(load, slice_from(why), record->key);
    }
    return next != STOP;
}
