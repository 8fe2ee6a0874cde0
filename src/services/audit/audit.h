/*
 * audit.h — the audit trail: who flushed data, who changed users, options or members, and whose
 * login was refused.
 *
 * The client's node logs a command before it runs, so the line does not depend on a reply that may
 * never come.  The line has a number, and an error reply adds `audit_failed` with that number.  The
 * calls of one transaction or script share a number.  A script's calls are logged where it runs.
 *
 * Anybody can cause a refused login, so those lines have a budget, and the rest is only counted.
 *
 * Read next: redact.h (which arguments a line shows).
 */
#pragma once

#include "command/calls.h"

struct log;

/* Zeroed, with `log` set, it is ready. */
struct audit {
    struct log *log;  /* borrowed; NULL: none */
    bool hides_users; /* hide-user-data-from-log */
    uint32_t last_id;
    uint64_t now_ms; /* of the last tick, by a clock that never steps */
    /* Refused logins of the current period. */
    uint64_t period_began_ms;
    uint64_t sources[AUDIT_REFUSALS_MAX]; /* a hash of the address of each that was logged */
    uint32_t logged;
    uint64_t omitted;
};

struct audit_actor {
    struct slice user, address;
    const char
        *via; /* "multi", "script", "start" or "on"; NULL: the client sent the command by itself */
};

/* A quick test that is false for nearly all commands that are not audited. */
static inline bool audit_may_cover(const struct command *command)
{
    uint32_t drops = COMMAND_OTHER_KEYS | COMMAND_FREES; /* keys that it does not name */
    return UNLIKELY((command->flags & (COMMAND_ADMIN | COMMAND_KEYSPACE)) != 0 ||
                    (command->flags & drops) == drops || command->parent != NULL);
}

/* Logs the call if it is audited.  Returns `id`, or a new number if that is 0 and a line needs one.
 */
uint32_t audit_call(struct host *host, const struct audit_actor *actor, const struct call *call,
                    uint32_t id);
/* The same for a call of the request that `conn` answers or defers next. */
void audit_request(struct host *host, struct conn *conn, const struct call *call, const char *via);
void audit_failed(struct host *host, uint32_t id, struct slice code);
/* Logs `audit_failed` if the reply says so.  It is server_options.on_tagged_reply. */
void audit_reply(void *host, uint32_t id, const struct reply *reply);

void audit_login_refused(struct host *host, struct conn *conn, struct slice name,
                         const char *method);
/* Ends a period that is over, and logs how many refusals it omitted.  UINT64_MAX ends any. */
void audit_tick(struct audit *audit, uint64_t now_ms);
