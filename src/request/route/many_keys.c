/*
 * many_keys.c — see many_keys.h.
 */
#include "request/route/many_keys.h"

#include "request/exec/txn/txn.h"

#include <inttypes.h>

enum {
    /* The coordinator's records of one key take about so much, without its name. */
    KEY_RECORD_BYTES = 256,
    /* The name is stored with its copy, in an operation, in the step and in the frame. */
    NAME_COPIES = 4,
};

bool many_keys_admit(struct dispatch *dispatch, struct request *request, struct span_plan *plan)
{
    uint64_t keys = 0, bytes = 0;
    for (struct key_walk walk = { 0 };
         command_key_next(request->command, request->argc, request->argv, &walk); keys++) {
        bytes += KEY_RECORD_BYTES + NAME_COPIES * request->argv[walk.at].size;
    }
    if (keys < MANY_KEYS_MIN) {
        return true;
    }
    if ((plan->flags & TXN_SPANS) == 0) {
        /* Alone, it only waits at the coordinator for its turn, and then goes directly to its
         * group (launch_next).  So it needs no records of its keys. */
        plan->flags |= TXN_IS_ALONE;
        return true;
    }
    uint64_t limit_bytes = server_options(dispatch->server)->buffers_limit_bytes;
    if (limit_bytes != 0 && bytes > limit_bytes) {
        request_rejectf(dispatch, request,
                        "ERR the request has too many keys: it needs %" PRIu64
                        " MiB, and clients may now hold %" PRIu64
                        " (maxmemory-clients); send fewer at once (nothing was written)",
                        (bytes >> 20) + 1, limit_bytes >> 20);
        return false;
    }
    if (request->asker.kind == ASKER_CLIENT) {
        conn_weigh(request->asker.client.conn, request->asker.client.ticket, bytes);
    }
    return true;
}
