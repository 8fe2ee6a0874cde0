/*
 * audit.h — the audit trail: who flushed data, who changed users, options or members, and whose
 * login was refused.
 *
 * The client's node logs a command before it runs, so the line does not depend on a reply that may
 * never come.  The line has a number, and an error reply adds `audit_failed` with that number.  The
 * calls of one transaction or script share a number.  A script's calls are logged where it runs.
 *
 * Read next: redact.h (which arguments a line shows), acl/audit_log.h.
 */
#pragma once

#include "command/calls.h"
#include "services/acl/audit_log.h"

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
