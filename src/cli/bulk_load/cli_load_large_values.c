/*
 * cli_load_large_values.c — loads values that are too large for a single request.
 *
 * Such a value is built chunk by chunk under a temporary name in the same partition, and then
 * renamed, so no client sees it half built.  After an error it is started over.  The temporary name
 * is derived from the key, so the remains of an interrupted run are found again.
 */
#include "cli/bulk_load/cli_load.h"

#include "base/hash.h"
#include "base/limits.h"
#include "base/list.h"
#include "base/text.h"
#include "db/request_memory_limit.h"
#include "rdb/rdb_value.h"

#include <stdio.h>

enum {
    /* A collection larger than this is written in chunks.  A long string is also split into chunks
     * of this size. */
    WHOLE_BYTES_MAX = 1 << 20,
    /* Values of other types are sent whole up to this larger size, because commands may not
     * reproduce all of their state. */
    WHOLE_OTHER_BYTES_MAX = 7 << 20,
    /* RESTORE accepts any value up to this encoded size, however much it expands in memory. */
    SURE_BYTES_MAX = 4 << 10,
    PIPELINE_BYTES = 256 << 10,
    NAME_BYTES = 1024,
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
    struct slice key;
    /* The temporary key under which the value is built. */
    char name[NAME_BYTES];
    struct emitter emitter;
    uint32_t unanswered;
    /* When the cluster first refused this value for lack of room, or 0 if it never did. */
    uint64_t lacking_ms;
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
    size_t whole_max = type_is_collection(form.type) ? WHOLE_BYTES_MAX : WHOLE_OTHER_BYTES_MAX;
    return record->value.size > whole_max || rdb_take_items(&reader, form, NULL) == RDB_TOO_LARGE;
}

struct emitting {
    struct rdb_reader reader;
    struct emitter *emitter;
    bool is_impossible;
};

static void chunk_emit(struct rdb_reader *reader, const struct items *chunk)
{
    struct emitting *emitting = OWNER_OF(reader, struct emitting, reader);
    emitting->is_impossible |= !type_ops_of(chunk->type)->emit(NULL, chunk, emitting->emitter);
}

enum rdb_result load_emit(const struct rdb_record *record, struct emitter *emitter)
{
    struct emitting emitting = { { record->value, UINT64_MAX, .on_piece = chunk_emit },
                                 .emitter = emitter };
    struct rdb_loaded loaded = { 0 };
    struct buffer room = { 0 };
    struct rdb_form form;
    enum rdb_result result = load_form(record, &form);
    emitter->size_max = SIZE_MAX;
    if (result == RDB_OK) {
        result = form.number == RDB_FORM_STRING
                     ? rdb_take_text(&emitting.reader, &room, &loaded.items.text)
                     : rdb_load(&loaded, &emitting.reader, form);
    }
    if (result == RDB_OK) {
        chunk_emit(&emitting.reader, &loaded.items);
    }
    rdb_unload(&loaded);
    buffer_free(&room);
    emit_close(emitter);
    return emitting.is_impossible ? RDB_MALFORMED : result;
}

/* Reads the replies to all outstanding requests.  If this or a function below returns false,
 * conn->error or the last reply has the reason. */
static bool answers_take(struct large *large)
{
    bool is_good = true;
    for (; large->unanswered > 0 && is_good; large->unanswered--) {
        is_good = cli_conn_answer(large->conn) == 0 &&
                  large->conn->link.parser.reply.nodes[0].kind != CLI_ERROR;
    }
    return is_good;
}

static bool ask(struct large *large, const char *command, struct slice second, struct slice third)
{
    struct slice args[3] = { slice_from(command), second, third };
    cli_request(&large->conn->output, args, third.data != NULL ? 3 : 2);
    large->unanswered += 1;
    return answers_take(large);
}

static void on_command(struct emitter *emitter)
{
    struct large *large = OWNER_OF(emitter, struct large, emitter);
    large->unanswered += 1;
    emitter->is_lost = emitter->out->size >= PIPELINE_BYTES && !answers_take(large);
}

/* Chooses a temporary name with the same slot as the key, using the key's hashed part as a {tag} if
 * possible.  Without that tag, RENAME may span Raft groups if the option `together` places the key
 * by its name instead of its slot. */
static void name_make(struct large *large)
{
    struct slice part = hash_slot_part(large->key);
    (void)snprintf(large->name, sizeof(large->name), UNFINISHED_KEY_PREFIX "{%.*s}", (int)part.size,
                   part.size > 0 ? part.data : "");
    for (uint32_t number = 0; hash_slot(slice_from(large->name)) != hash_slot(large->key);
         number++) {
        (void)snprintf(large->name, sizeof(large->name), UNFINISHED_KEY_PREFIX "%u", number);
    }
}

bool load_conn_select(struct cli_conn *conn, uint32_t database)
{
    char number[TEXT_I64_BYTES_MAX];
    const struct slice args[] = { slice_from("SELECT"),
                                  slice_make(number, text_from_u64(database, number)) };
    if (conn->database != database && cli_conn_command(conn, args, ARRAY_COUNT(args)) == 0 &&
        conn->database != database) {
        struct slice why = cli_text(&conn->link.parser.reply, 0);
        (void)snprintf(conn->error, sizeof(conn->error), "%.*s", (int)why.size, why.data);
    }
    return conn->database == database;
}

static bool conn_ready(struct cli_load *load, uint32_t database)
{
    if (load->large.link.fd >= 0 && load_conn_select(&load->large, database)) {
        return true;
    }
    load->large.database = database;
    return cli_node_pool_open(load->nodes, &load->large) == 0;
}

const struct cli_reply *load_ask(struct cli_load *load, uint32_t database, const struct slice *args,
                                 uint32_t count)
{
    const struct cli_reply *reply = &load->large.link.parser.reply;
    uint64_t end_ms = client_now_ms() + CLI_RETRY_TIMEOUT_MS;
    while (conn_ready(load, database)) {
        bool is_answered = cli_conn_command(&load->large, args, count) == 0;
        if (is_answered &&
            (reply->nodes[0].kind != CLI_ERROR || !cli_error_is_transient(cli_text(reply, 0)) ||
             slice_begins(cli_text(reply, 0), "NOREADOUT "))) {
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

/* Sets the expiry of the completed temporary key, and renames it to the real key. */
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
        struct rdb_digest left;
        bool is_gone =
            large->conn->link.fd >= 0 &&
            slice_begins(cli_text(&large->conn->link.parser.reply, 0), "ERR no such key") &&
            (load_may_have_expired(record->expire_ms) ||
             (load_digest(record, cli_wall_ms() + LOAD_SLACK_MS, &left) &&
              load_may_have_expired(left.until_ms)));
        large->load->expired += is_gone;
        return is_gone && (!large->load->is_mirror || ask(large, "DEL", large->key, none));
    }
    bool is_kept = keeps && large->conn->link.parser.reply.nodes[0].integer == 0;
    large->load->kept += is_kept;
    large->load->written += !is_kept;
    return !is_kept || ask(large, "DEL", name, none);
}

static bool try_once(struct large *large, const struct rdb_record *record,
                     enum rdb_result *out_read)
{
    const struct slice none = { NULL, 0 };
    struct slice name = slice_from(large->name);
    if (!conn_ready(large->load, record->database) || !ask(large, "DEL", name, none)) {
        return false;
    }
    large->emitter =
        (struct emitter){ &large->conn->output, .on_command = on_command, .key = name };
    /* After a refusal for lack of memory, send a string in one request.  Its first chunk would pad
     * the string to full size, for which one of several leaders grants only a share of the free
     * memory, whereas it accepts a whole string. */
    large->emitter.piece_bytes = large->lacking_ms == 0 ? WHOLE_BYTES_MAX : 0;
    *out_read = load_emit(record, &large->emitter);
    return !large->emitter.is_lost && answers_take(large) &&
           (*out_read == RDB_OK ? put_in_place(large, record) : ask(large, "DEL", name, none));
}

/* Reads and discards the replies to the requests after a failed request, so that they are not
 * mistaken for replies of the next attempt. */
static void answers_drop(struct large *large)
{
    while (large->unanswered > 0 && cli_conn_answer(large->conn) == 0) {
        large->unanswered--;
    }
    large->unanswered = 0;
}

enum after_error { AGAIN, LEAVE_IT, STOP };

/* Decides whether to retry a value that could not be written, skip it, or stop loading.  The
 * partial value of a skipped key is deleted. */
static enum after_error after_error(struct large *large, uint64_t started_ms)
{
    struct cli_load *load = large->load;
    bool is_open = large->conn->link.fd >= 0;
    struct slice error =
        is_open ? cli_text(&large->conn->link.parser.reply, 0) : slice_from(large->conn->error);
    uint64_t now_ms = client_now_ms();
    bool lacks_room = slice_begins(error, room_lacking);
    large->lacking_ms = lacks_room && large->lacking_ms == 0 ? now_ms : large->lacking_ms;
    if (lacks_room || !is_open || cli_error_is_transient(error)) {
        if (now_ms < (lacks_room ? large->lacking_ms + LOAD_ROOM_MS
                                 : started_ms + 2 * CLI_RETRY_TIMEOUT_MS)) {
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
    struct large large = { .load = load, .conn = &load->large, .key = record->key };
    enum rdb_result read = RDB_OK;
    name_make(&large);
    uint64_t started_ms = client_now_ms();
    bool is_done = false;
    enum after_error next = AGAIN;
    while (!is_done && next == AGAIN) {
        is_done = try_once(&large, record, &read);
        next = is_done ? LEAVE_IT : after_error(&large, started_ms);
    }
    if (is_done && read != RDB_OK) {
        const char *why = read == RDB_TOO_LARGE ? "an item of more than 512 MiB" : "malformed";
        cli_load_refuse(load, slice_from(why), record->key);
    }
    return next != STOP;
}
