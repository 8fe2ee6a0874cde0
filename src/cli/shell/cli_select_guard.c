/*
 * cli_select_guard.c — see cli_select_guard.h.
 */
#include "cli/shell/cli_select_guard.h"

#include "base/edit_distance.h"
#include "base/text.h"
#include "cli/import/cli_command_args.h"
#include "services/table.h"

#include <ctype.h>

/* Two letters that have changed places are two edits. */
enum { MISSPELT_EDITS_MAX = 2 };

void select_guard_init(struct select_guard *guard, const struct cli_conn *conn)
{
    *guard = (struct select_guard){ .database = conn->database, .database_after = conn->database };
    cli_conn_init_like(&guard->probe, conn);
}

void select_guard_deinit(struct select_guard *guard)
{
    cli_conn_deinit(&guard->probe);
    buffer_free(&guard->queued);
}

/* ── requests ────────────────────────────────────────────────────────────────────────────────── */

bool select_guard_suspects(struct slice text)
{
    /* Only the first run of letters counts, as in SELECT3, or behind a byte order mark. */
    size_t first = 0;
    while (first < text.size && !isalpha((unsigned char)text.data[first])) {
        first++;
    }
    size_t end = first;
    while (end < text.size && isalpha((unsigned char)text.data[end])) {
        end++;
    }
    struct slice word = slice_make(text.data + first, end - first);
    return cli_word_is_one_of(word, "use db database") ||
           (word.size < EDIT_DISTANCE_BYTES_MAX &&
            edit_distance(word, slice_from("select")) <= MISSPELT_EDITS_MAX);
}

/* Returns the argument of SELECT, or UINT64_MAX if it is spelled as servers refuse it, as 01. */
static uint64_t selected_by(const struct slice *args, uint32_t count)
{
    char digits[TEXT_I64_BYTES_MAX];
    uint64_t number = 0;
    bool is_plain = count == 2 && text_to_u64(args[1], &number) &&
                    slice_equal(args[1], slice_make(digits, text_from_u64(number, digits)));
    return is_plain ? number : UINT64_MAX;
}

static bool is_accepted(const struct select_guard *guard, uint64_t database)
{
    return database < DATABASES_MAX && database_set_has(&guard->accepted, database);
}

struct select_note select_guard_note(struct select_guard *guard, const struct slice *args,
                                     uint32_t count)
{
    struct slice name = args[0];
    if (slice_equal_nocase(name, "select")) {
        uint64_t database = selected_by(args, count);
        guard->has_select = guard->is_in_multi;
        return (struct select_note){ SELECT_KIND_SELECT, !is_accepted(guard, database), database };
    }
    if (slice_equal_nocase(name, "multi")) {
        guard->is_in_multi = true;
        return (struct select_note){ .kind = SELECT_KIND_MULTI };
    }
    bool is_exec = slice_equal_nocase(name, "exec"), is_reset = slice_equal_nocase(name, "reset");
    struct select_note note = { .kind = is_exec    ? SELECT_KIND_EXEC
                                        : is_reset ? SELECT_KIND_RESET
                                                   : SELECT_KIND_OTHER,
                                .is_awaited = is_exec && guard->has_select };
    if (is_exec || is_reset || slice_equal_nocase(name, "discard")) {
        guard->is_in_multi = guard->has_select = false;
    }
    if (is_reset || slice_equal_nocase(name, "auth") || slice_equal_nocase(name, "hello")) {
        database_set_clear(&guard->accepted);
    }
    if (command_resolve(1, &name) == NULL && select_guard_suspects(name)) {
        note = (struct select_note){ .kind = SELECT_KIND_MISSPELT, .is_awaited = true };
    }
    return note;
}

/* ── replies ─────────────────────────────────────────────────────────────────────────────────── */

static bool is_status(const struct cli_reply *reply, const char *word)
{
    return reply->nodes[0].kind == CLI_STATUS && slice_equal_nocase(cli_text(reply, 0), word);
}

/* Returns true if a queued SELECT is sure to fail.  The second connection lacks a login that the
 * input has made, so neither its NOAUTH or NOPERM nor a failure to connect proves anything. */
static bool is_doomed(struct select_guard *guard, uint64_t database, struct slice *out_why)
{
    struct cli_conn *probe = &guard->probe;
    if (database == UINT64_MAX) {
        *out_why = slice_from("SELECT takes the number of a database");
        return true;
    }
    char digits[TEXT_I64_BYTES_MAX];
    const struct slice args[] = { slice_from("SELECT"),
                                  slice_make(digits, text_from_u64(database, digits)) };
    if (is_accepted(guard, database) || (probe->link.fd < 0 && cli_conn_open(probe) < 0) ||
        cli_conn_command(probe, args, ARRAY_COUNT(args)) < 0 ||
        probe->link.parser.reply.nodes[0].kind != CLI_ERROR) {
        return false;
    }
    *out_why = cli_text(&probe->link.parser.reply, 0);
    return slice_begins(*out_why, "ERR ") && !slice_begins(*out_why, "ERR max number");
}

static bool has_exec_failed(struct select_guard *guard, const struct cli_reply *reply,
                            struct slice *out_why)
{
    if (reply->nodes[0].kind != CLI_ARRAY) {
        *out_why = slice_from("the transaction was not run, and so neither was its SELECT");
        return guard->database_after != guard->database;
    }
    uint32_t at = 1;
    for (size_t i = 0; i < guard->queued.size && i < reply->nodes[0].count; i++) {
        if (guard->queued.data[i] != 0 && reply->nodes[at].kind == CLI_ERROR) {
            *out_why = cli_text(reply, at);
            return true;
        }
        at = reply->nodes[at].end;
    }
    guard->database = guard->database_after;
    return false;
}

bool select_guard_has_failed(struct select_guard *guard, struct select_note note,
                             const struct cli_reply *reply, struct slice *out_why)
{
    bool is_error = reply->nodes[0].kind == CLI_ERROR;
    bool is_select = note.kind == SELECT_KIND_SELECT;
    *out_why = slice_from("");
    if (is_status(reply, "queued")) {
        buffer_append_byte(&guard->queued, (char)is_select);
        guard->database_after = is_select ? note.database : guard->database_after;
        return is_select && is_doomed(guard, note.database, out_why);
    }
    if (note.kind == SELECT_KIND_EXEC) {
        return note.is_awaited && has_exec_failed(guard, reply, out_why);
    }
    if (is_error) {
        return is_select || note.kind == SELECT_KIND_MISSPELT;
    }
    if (is_select || note.kind == SELECT_KIND_RESET) {
        guard->database = note.database;
    }
    if (is_select && note.database < DATABASES_MAX) {
        database_set_add(&guard->accepted, note.database);
    }
    if (note.kind == SELECT_KIND_MULTI) {
        guard->queued.size = 0;
        guard->database_after = guard->database;
    }
    return false;
}
