/*
 * front_internal.h — the files of the front, for each other (front.h).
 */
#pragma once

#include "request/exec/admin/admin.h"
#include "request/exec/txn/span.h"
#include "request/front/front.h"
#include "request/route/route.h"
#include "services/audit/audit.h"
#include "services/push/push.h"

/* ── admit.c ─────────────────────────────────────────────────────────────────────────────────── */

/* Checks a request that may start, and runs it. `traced_batch`: 0, or the size of the batch for
 * which it is traced. */
void admit_and_run(struct dispatch *dispatch, struct request *request, uint64_t now_ns,
                   uint32_t traced_batch);

/* Its connection is a usual one, its arguments fit, and its user may send it. */
bool admit_is_usual(const struct dispatch *dispatch, const struct request *request);

static inline void admit_audit(const struct dispatch *dispatch, const struct request *request)
{
    if (audit_may_cover(request->command)) {
        struct call call = { request->command, .argc = request->argc, .argv = request->argv };
        audit_request(dispatch->host, request->conn, &call, /* via= */ NULL);
    }
}
/* The second half of that, for a request that was put together or has waited in the front. */
void front_run(struct dispatch *dispatch, struct request *request);

/* ── acl.c ───────────────────────────────────────────────────────────────────────────────────── */

/* True for most requests that acl_admits would let pass, and quicker. */
bool acl_plainly_admits(const struct dispatch *dispatch, const struct request *request);
/* False, and it is answered: the connection's user may not send this, or one of these calls. */
bool acl_admits(struct dispatch *dispatch, struct request *request);
bool acl_admits_calls(struct dispatch *dispatch, struct request *request, uint32_t argc,
                      const struct slice *argv);
/* It is a login that has to wait: its connection rests, and it is to be given back. */
bool acl_login_waits(struct dispatch *dispatch, const struct request *request);
/* How long it would have to; 0 for what is no login. */
struct call;
uint32_t acl_login_wait_ms(const struct dispatch *dispatch, struct conn *conn,
                           const struct call *call);

/* ── busy.c ──────────────────────────────────────────────────────────────────────────────────── */

/* A script runs long on another node.  True: the request was answered, with BUSY or as a kill. */
bool busy_takes(struct dispatch *dispatch, struct request *request);

/* ── catalog.c ───────────────────────────────────────────────────────────────────────────────── */

/* False if the request neither is nor holds a data command of search, SCRIPT or FUNCTION.  All of
 * those use keys that they do not name. */
static inline bool may_use_catalog(const struct request *request)
{
    return UNLIKELY((request->command->flags & (COMMAND_OTHER_KEYS | COMMAND_TRANSACTION)) != 0) &&
           (request_effect(request) & COMMAND_OTHER_KEYS) != 0;
}

/* True: it is answered, or runs when the catalog has answered.  Else it is to run now, perhaps with
 * other arguments. */
bool catalog_takes_any(struct dispatch *dispatch, struct request *request);
/* The same, quicker for most requests. */
static inline bool catalog_takes(struct dispatch *dispatch, struct request *request)
{
    uint32_t flags = request->command->flags;
    return UNLIKELY((flags & COMMAND_NOSCRIPT) != 0) &&
           ((flags & COMMAND_SCRIPT) != 0 || may_use_catalog(request)) &&
           catalog_takes_any(dispatch, request);
}
/* The request goes to front_run again when this asker has been answered. */
struct asker catalog_put_off(struct dispatch *dispatch, struct request *request);
/* True: a request with SCRIPT or FUNCTION goes to dispatch_run when the other nodes are ready. */
bool catalog_runs_any(struct dispatch *dispatch, struct request *request);
static inline bool catalog_runs(struct dispatch *dispatch, struct request *request)
{
    return UNLIKELY((request->command->flags & COMMAND_NOSCRIPT) != 0) &&
           may_use_catalog(request) && catalog_runs_any(dispatch, request);
}
uint64_t catalog_deadline_ms(const struct dispatch *dispatch);
void catalog_resume(struct dispatch *dispatch);
void catalog_free(struct dispatch *dispatch);

/* ── database.c ──────────────────────────────────────────────────────────────────────────────── */

/* A request enters: from now on its keys have the form of base/database.h, and what looks at all
 * keys is told its database (command_scope). */
void database_enter(struct dispatch *dispatch, struct request *request);
/* True for a SELECT that will succeed. */
bool database_selected(const struct command *command, uint32_t argc, const struct slice *argv,
                       uint32_t *out_database);

/* ── multi.c ─────────────────────────────────────────────────────────────────────────────────── */

/* True when the request was queued, or was EXEC or WATCH: it is answered, or will be. */
bool multi_takes(struct dispatch *dispatch, struct request *request);
/* It does not pass command_check, but is queued: its error is one of EXEC's replies. */
bool multi_fails_later(const struct request *request);
/* A request was refused before it could be queued: so will be EXEC. */
void multi_note_refused(const struct request *request);
/* What the connection's EXEC will log beyond its own arguments. */
size_t multi_bytes(struct conn *conn);

/* ── order.c ─────────────────────────────────────────────────────────────────────────────────── */

/* One log orders the request and all that its connection has under way. */
bool order_is_by_log(const struct dispatch *dispatch, const struct request *request);
/* It changes nothing, and this node can answer it now. */
bool order_is_answered_here(const struct command *command);
/* A sound WAIT.  What is acknowledged before its reply is on as many replicas as it asks for. */
bool order_is_wait_for_majority(const struct dispatch *dispatch, const struct request *request);

/* ── pubsub.c ────────────────────────────────────────────────────────────────────────────────── */

/* PUBLISH, or a command that changes what a connection is told. */
static inline bool pubsub_is_for(const struct command *command)
{
    return (command->flags & (COMMAND_PUBSUB | COMMAND_CONNECTION | COMMAND_ADMIN)) != 0 &&
           ((command->flags & COMMAND_PUBSUB) != 0 || command->run == monitor_command ||
            command->run == client_tracking_command);
}
/* An idempotent PUBLISH is none: it is a write like any other, so that the log remembers it. */
static inline bool pubsub_is_publish(const struct request *request)
{
    return request->command->run == publish_command && request->origin_node == 0;
}
/* Of a PUBLISH that has not started: it may go into the log, and need not hold up its pipeline. */
bool pubsub_may_log(const struct dispatch *dispatch, const struct request *request);
/* Whether the links to the other nodes are up. */
bool pubsub_is_ready(const struct dispatch *dispatch);
/* Whether the request waits for those links, the node's start, a script or a rate limit. */
bool pubsub_waits(const struct dispatch *dispatch, const struct request *request);
/* Whether the request begins a subscription, tracking or monitoring. */
bool pubsub_subscribes(const struct request *request);
/* Whether it is such a request, and waits where others get BUSY or RATELIMIT. */
bool pubsub_is_patient(const struct request *request);
/* Whether it subscribes or unsubscribes, like all that its connection has under way.  It may then
 * start at once, and the other nodes confirm them together. */
bool pubsub_joins_earlier(const struct request *request);
/* Closes the connection of such a request in place of a temporary error.  Libraries subscribe once
 * for each connection, so after an error they would stay connected and never ask again. */
void pubsub_turn_away(struct dispatch *dispatch, struct request *request, const char *error);
bool pubsub_sees(struct dispatch *dispatch, struct request *request);
/* Shows a checked request to subscribers, tracking and MONITOR. True: it is answered, or will be.
 * While nobody in the cluster subscribes, other commands pay one test. */
static inline bool pubsub_takes(struct dispatch *dispatch, struct request *request)
{
    return UNLIKELY(dispatch->push->postbox.is_in_use || pubsub_is_for(request->command)) &&
           pubsub_sees(dispatch, request);
}

/* ── run.c ───────────────────────────────────────────────────────────────────────────────────── */

/* Of a request that may block, and is the last that was taken from its connection. */
bool run_is_wanted(struct dispatch *dispatch, const struct request *pop);
/* Then this takes the place of admit_and_run. */
void run_begin(struct dispatch *dispatch, const struct request *pop);
/* While no connection is being read: passes on the answers that have come. */
void runs_end(struct dispatch *dispatch);
void runs_free(struct front *front);

/* ── search.c ────────────────────────────────────────────────────────────────────────────────── */

/* True: it is a search or needs one, and is answered now or later. */
bool search_takes_any(struct dispatch *dispatch, struct request *request);
static inline bool search_takes(struct dispatch *dispatch, struct request *request)
{
    return may_use_catalog(request) && search_takes_any(dispatch, request);
}
void search_resume(struct dispatch *dispatch);
uint64_t search_deadline_ms(const struct dispatch *dispatch);
void search_free(struct dispatch *dispatch);

/* ── slots.c ─────────────────────────────────────────────────────────────────────────────────── */

/* A request that came by the slot port: false when it has been answered, as it may not run here. */
MUST_USE bool slots_admit(struct dispatch *dispatch, struct request *request);

/* ── version.c ───────────────────────────────────────────────────────────────────────────────── */

static inline bool version_is_behind(const struct dispatch *dispatch)
{
    return UNLIKELY(dispatch->shard->keyspace.cluster_version < VERSION_ALL_REQUESTS);
}
/* Answers and returns true when a checked request needs a later version. */
bool version_refuses(struct dispatch *dispatch, struct request *request);

/* moved.c: true when the request is to be given back; its connection is suspended then. */
bool moved_holds(const struct request *request);

/* ── cold.c ──────────────────────────────────────────────────────────────────────────────────── */

/* Needs shard->tier.  True: the caller gives the whole batch back; its connection is woken. */
bool cold_holds(struct dispatch *dispatch, const struct request *batch, uint32_t count);
