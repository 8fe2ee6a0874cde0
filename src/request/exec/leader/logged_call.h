/*
 * logged_call.h — the log entry of a plain write serves as the copy of its request.
 *
 * A deposed leader passes its own clients' writes on (replication/orphans.h).  Most commands are
 * logged as they were sent.  The usual forms of SET and EXPIRE differ only by an absolute expiry,
 * which is made relative again, so that it counts from when the write takes effect.  Only the other
 * commands that are rewritten for the log need a copy.
 */
#pragma once

#include "request/common/common.h"

/* Whether the request can be restored from its entry, although command_prepare has rewritten it. */
static inline bool logged_call_is_reversible(const struct request *request)
{
    uint32_t id = request->command->id;
    if (id != COMMAND_ID_set) {
        return id == COMMAND_ID_expire || id == COMMAND_ID_pexpire || id == COMMAND_ID_setex ||
               id == COMMAND_ID_psetex;
    }
    for (uint32_t i = 3; i < request->argc; i++) {
        if (request->argv[i].size > 3 && request->argv[i].data[0] > '9') {
            return false; /* It has an option other than NX, XX, GET, EX and PX. */
        }
    }
    return true;
}

/* Restores the request for which `write` waits, which the caller frees.  A command of several
 * partitions has a pending for each, and `write` is the last; it gets the asker of the whole. */
struct late_request *logged_call_restore(struct slice encoded, const struct pending *write);
