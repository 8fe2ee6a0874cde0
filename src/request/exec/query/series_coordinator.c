/*
 * series_coordinator.c — what the client's node does for a query by labels, beyond the steps that
 * query.c takes for every query.
 */
#include "request/exec/query/query_internal.h"

#include "services/acl/acl.h"
#include "services/host/host.h"
#include "types/timeseries/label_result.h"

struct series_asker {
    const struct acl *acl;
    struct conn *conn;
};

/* The connection is checked for each key, because the merge may have paused (see queries_allow). */
static bool may_read(void *context, struct slice key)
{
    const struct series_asker *asker = context;
    return !conn_has_left(asker->conn, 0) && conn_is_authenticated(asker->conn) &&
           acl_shows_key(asker->acl, conn_info(asker->conn), key);
}

void series_merge(const struct queries *queries, const struct request *request,
                  const struct label_query *query, const struct buffer *partials,
                  struct query_job *job, struct reply *reply)
{
    struct series_asker asker = { queries->dispatch->host->acl, request->conn };
    const char *error = label_result_reply(
        query, (const void *)partials->data, (uint32_t)(partials->size / sizeof(struct slice)),
        (struct label_reader){ may_read, &asker },
        (struct label_budget){ &job->pace, job->budget.bytes_max }, reply);
    if (error != NULL) {
        reply_retract(reply);
        reply_error(reply, error);
    }
}
