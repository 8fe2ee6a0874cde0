/*
 * cli_select_guard.h — notices when commands from standard input have failed to change the
 * database, so that the rest is not run in the wrong one.
 *
 * That happens if a SELECT is refused or misspelt, or if its transaction fails, which undoes it.
 * Inside MULTI the server only queues a SELECT, and EXEC would run the commands behind it whatever
 * comes of it.  So the number is tried first, on a second connection.
 *
 * Commands are noted when they are sent, and their replies are judged in the same order.
 */
#pragma once

#include "base/database_set.h"
#include "cli/cli_conn.h"

enum select_kind : uint8_t {
    SELECT_KIND_OTHER,
    SELECT_KIND_SELECT,
    /* An unknown command that seems to be meant as SELECT. */
    SELECT_KIND_MISSPELT,
    SELECT_KIND_MULTI,
    SELECT_KIND_EXEC,
    SELECT_KIND_RESET,
};

struct select_note {
    enum select_kind kind;
    /* Nothing may be sent after this command until its reply has been judged. */
    bool is_awaited;
    /* The number of a SELECT, or UINT64_MAX if no server takes its argument. */
    uint64_t database;
};

struct select_guard {
    /* The server has accepted a SELECT of these under this login, so another is not awaited. */
    struct database_set accepted;
    /* What has been sent: a MULTI that has not ended, and a SELECT in it. */
    bool is_in_multi, has_select;
    /* What has been answered: the connection's database, and that after a successful EXEC. */
    uint64_t database, database_after;
    /* For each command that the server has queued, a byte that is 1 for a SELECT. */
    struct buffer queued;
    /* The second connection, which is opened when it is needed. */
    struct cli_conn probe;
};

void select_guard_init(struct select_guard *guard, const struct cli_conn *conn);
void select_guard_deinit(struct select_guard *guard);
/* Notes a command of at least one word that is about to be sent. */
struct select_note select_guard_note(struct select_guard *guard, const struct slice *args,
                                     uint32_t count);
/* Returns true if the commands after this reply would run in the wrong database.  Unless the reply
 * is an error, *out_why is then the reason, which is valid until the next call or reply. */
[[nodiscard]] bool select_guard_has_failed(struct select_guard *guard, struct select_note note,
                                           const struct cli_reply *reply, struct slice *out_why);
/* Returns true if `text`, a word or a line that cannot be run, seems to be meant as SELECT. */
bool select_guard_suspects(struct slice text);
