/*
 * front_internal.h — the functions that the files of the request front end share with each other
 * (front.h).
 */
#pragma once

#include "request/exec/admin/admin.h"
#include "request/exec/txn/span_routing.h"
#include "request/front/front.h"
#include "request/route/route.h"
#include "services/audit/audit.h"
#include "services/push/push.h"

/* ── admission_checks.c ──────────────────────────────────────────────────────────────────────── */

/* Runs the admission checks on a request whose turn has come, and then runs it.  If the request is
 * to be traced, `traced_batch` is the size of its batch; otherwise it is 0. */
void admit_and_run(struct dispatch *dispatch, struct request *request, uint64_t now_ns,
                   uint32_t traced_batch);

/* Returns true if the request needs no further checks: its connection is logged in and has no
 * transaction state, its arguments are valid, and its user may send it. */
bool admit_is_usual(const struct dispatch *dispatch, const struct request *request);

static inline void admit_audit(const struct dispatch *dispatch, const struct request *request)
{
    if (audit_may_cover(request->command)) {
        struct call call = { request->command, .argc = request->argc, .argv = request->argv };
        audit_request(dispatch->host, request->conn, &call, /* via= */ NULL);
    }
}
/* Runs a request that has already passed admission, such as an assembled EXEC or a request that has
 * waited in the front end. */
void front_run(struct dispatch *dispatch, struct request *request);

/* ── acl.c ───────────────────────────────────────────────────────────────────────────────────── */

/* A fast ACL check.  Returns true for most requests that acl_admits would allow; false means that
 * the full check is needed. */
bool acl_plainly_admits(const struct dispatch *dispatch, const struct request *request);
/* Both return true if the connection's user may run the request, or all commands of the
 * transaction.  Otherwise they reply with NOPERM and return false. */
bool acl_admits(struct dispatch *dispatch, struct request *request);
bool acl_admits_calls(struct dispatch *dispatch, struct request *request, uint32_t argc,
                      const struct slice *argv);
/* Returns true if the request is a login that has to be delayed.  Its connection is then paused,
 * and the caller returns the request to the input buffer. */
bool acl_login_waits(struct dispatch *dispatch, const struct request *request);
/* acl_login_wait_ms returns how long a login has to be delayed, or 0 if the call is not a login. */
struct call;
uint32_t acl_login_wait_ms(const struct dispatch *dispatch, struct conn *conn,
                           const struct call *call);

/* ── busy_script_replies.c ───────────────────────────────────────────────────────────────────── */

/* Handles a request while a script keeps another node busy.  Returns true if it has answered the
 * request, with BUSY or as a SCRIPT KILL. */
bool busy_takes(struct dispatch *dispatch, struct request *request);

/* ── script_catalog_lookup.c ─────────────────────────────────────────────────────────────────── */

/* Returns false if the request surely contains no search, SCRIPT or FUNCTION command that touches
 * data.  It tests a flag that those share: they use keys that they do not name. */
static inline bool may_use_catalog(const struct request *request)
{
    return UNLIKELY((request->command->flags & (COMMAND_OTHER_KEYS | COMMAND_TRANSACTION)) != 0) &&
           (request_effect(request) & COMMAND_OTHER_KEYS) != 0;
}

/* Provides the code for a request's script calls.  Returns true if the request was answered, or
 * will run when the cluster's store of scripts and functions (the catalog) has answered.  Otherwise
 * the caller runs it now, perhaps with changed arguments. */
bool catalog_takes_any(struct dispatch *dispatch, struct request *request);
/* Provides the code for a request's script calls through catalog_takes_any, and returns its result.
 * An inline test skips most requests without scripts. */
static inline bool catalog_takes(struct dispatch *dispatch, struct request *request)
{
    uint32_t flags = request->command->flags;
    return UNLIKELY((flags & COMMAND_NOSCRIPT) != 0) &&
           ((flags & COMMAND_SCRIPT) != 0 || may_use_catalog(request)) &&
           catalog_takes_any(dispatch, request);
}
/* Postpones the request, and returns a reply target.  When that target is answered, the request is
 * passed to front_run again. */
struct asker catalog_postpone(struct dispatch *dispatch, struct request *request);
/* Returns true if it takes over a request with SCRIPT or FUNCTION commands.  The request is passed
 * to dispatch_run when the other nodes are ready. */
bool catalog_runs_any(struct dispatch *dispatch, struct request *request);
static inline bool catalog_runs(struct dispatch *dispatch, struct request *request)
{
    return UNLIKELY((request->command->flags & COMMAND_NOSCRIPT) != 0) &&
           may_use_catalog(request) && catalog_runs_any(dispatch, request);
}
uint64_t catalog_deadline_ms(const struct dispatch *dispatch);
void catalog_resume(struct dispatch *dispatch);
void catalog_free(struct dispatch *dispatch);

/* ── database_key_prefix.c ───────────────────────────────────────────────────────────────────── */

/* Rewrites the keys of a new request to carry their database number (base/database_prefix.h).  A
 * command on all keys gets the database as an extra argument (command_scope). */
void database_enter(struct dispatch *dispatch, struct request *request);
/* Returns true if the call is a SELECT of a number below `databases`, and stores that number. */
bool database_selected(const struct call *call, uint32_t databases, uint32_t *out_database);

/* ── multi_exec.c ────────────────────────────────────────────────────────────────────────────── */

/* Returns true if the request was queued in a MULTI, or was EXEC or WATCH.  It is then answered,
 * now or later. */
bool multi_takes(struct dispatch *dispatch, struct request *request);
/* Returns true for a command that fails command_check, but is queued in a MULTI anyway.  Its error
 * becomes one of EXEC's replies. */
bool multi_fails_later(const struct request *request);
/* Records that a request was refused before it could be queued, so that the connection's EXEC fails
 * too. */
void multi_note_refused(const struct request *request);
/* Returns the size of the connection's queued commands and watches, which its EXEC will log in
 * addition to its own arguments. */
size_t multi_bytes(struct conn *conn);

/* ── pipeline_order.c ────────────────────────────────────────────────────────────────────────── */

/* Returns true if a single Raft log orders the request and all unanswered requests of its
 * connection. */
bool order_is_by_log(const struct dispatch *dispatch, const struct request *request);
/* Returns true for PING, ECHO and TIME, which change nothing and which this node can answer at
 * once. */
bool order_is_answered_here(const struct command *command);
/* Returns true for a valid WAIT that asks for no more replicas than a majority has.  Every
 * acknowledged write already satisfies it. */
bool order_is_wait_for_majority(const struct dispatch *dispatch, const struct request *request);

/* ── pubsub.c ────────────────────────────────────────────────────────────────────────────────── */

/* Returns true for the pub/sub commands, MONITOR and CLIENT TRACKING: they publish, or change which
 * pushes a connection gets. */
static inline bool pubsub_is_for(const struct command *command)
{
    return (command->flags & (COMMAND_PUBSUB | COMMAND_CONNECTION | COMMAND_ADMIN)) != 0 &&
           ((command->flags & COMMAND_PUBSUB) != 0 || command->run == monitor_command ||
            command->run == client_tracking_command);
}
/* Returns true for a plain PUBLISH.  An idempotent PUBLISH does not count: it runs as an ordinary
 * write, so that the log records it. */
static inline bool pubsub_is_publish(const struct request *request)
{
    return request->command->run == publish_command && request->origin_node == 0;
}
/* Returns true if a PUBLISH that has not started may go through the Raft log, so that it need not
 * stall its pipeline. */
bool pubsub_may_log(const struct dispatch *dispatch, const struct request *request);
/* Returns true if the pub/sub links to the other nodes are up. */
bool pubsub_is_ready(const struct dispatch *dispatch);
/* Returns true if a pub/sub request has to wait: for links to other nodes, the loading of data, a
 * busy script or a rate limit. */
bool pubsub_waits(const struct dispatch *dispatch, const struct request *request);
/* Returns true if the request begins a subscription, client tracking or MONITOR. */
bool pubsub_subscribes(const struct request *request);
/* Returns true if the request begins a subscription, tracking or MONITOR, and so waits where other
 * requests get BUSY or RATELIMIT. */
bool pubsub_waits_instead_of_error(const struct request *request);
/* Returns true if the request and all unanswered requests of its connection only subscribe or
 * unsubscribe.  It may then start at once, and the other nodes confirm them together. */
bool pubsub_joins_earlier(const struct request *request);
/* Closes the connection of a subscribing request instead of sending a temporary error.  Client
 * libraries subscribe once per connection, so after an error they would stay connected and never
 * retry. */
void pubsub_turn_away(struct dispatch *dispatch, struct request *request, const char *error);
bool pubsub_sees(struct dispatch *dispatch, struct request *request);
/* Passes an admitted request to pub/sub, client tracking and MONITOR.  Returns true if they answer
 * it, now or later.  While the cluster has no subscribers, other commands pay only one test. */
static inline bool pubsub_takes(struct dispatch *dispatch, struct request *request)
{
    return UNLIKELY(dispatch->push->postbox.is_in_use || pubsub_is_for(request->command)) &&
           pubsub_sees(dispatch, request);
}

/* ── blocking_pop_batch.c ────────────────────────────────────────────────────────────────────── */

/* Returns true if a blocking pop should be sent to the leader in one batch with the requests around
 * it.  The pop must be the last request parsed from its connection. */
bool run_is_wanted(struct dispatch *dispatch, const struct request *pop);
/* Sends a blocking pop and the requests after it as one batch.  It replaces admit_and_run if
 * run_is_wanted is true. */
void run_begin(struct dispatch *dispatch, const struct request *pop);
/* Passes the answers of finished batches of blocking pops and their neighbouring requests to the
 * clients.  It must not be called while a connection is being read. */
void runs_end(struct dispatch *dispatch);
void runs_free(struct front *front);

/* ── search_requests.c ───────────────────────────────────────────────────────────────────────── */

/* Returns true if the request is a search or needs one first.  It is then answered, now or
 * later. */
bool search_takes_any(struct dispatch *dispatch, struct request *request);
static inline bool search_takes(struct dispatch *dispatch, struct request *request)
{
    return may_use_catalog(request) && search_takes_any(dispatch, request);
}
void search_resume(struct dispatch *dispatch);
uint64_t search_deadline_ms(const struct dispatch *dispatch);
void search_free(struct dispatch *dispatch);

/* ── cluster_slot_routing.c ──────────────────────────────────────────────────────────────────── */

/* Checks a request from the slot port, which serves Redis Cluster clients.  Returns false if it was
 * answered here, such as with MOVED or CROSSSLOT. */
[[nodiscard]] bool slots_admit(struct dispatch *dispatch, struct request *request);

/* ── cluster_version_check.c ─────────────────────────────────────────────────────────────────── */

static inline bool version_is_behind(const struct dispatch *dispatch)
{
    return UNLIKELY(dispatch->shard->keyspace.cluster_version < VERSION_ALL_REQUESTS);
}
/* Rejects an admitted request and returns true if it needs a newer cluster version. */
bool version_refuses(struct dispatch *dispatch, struct request *request);

/* Returns true if the request has to wait because of a MOVING push (hold_during_client_redirect.c).
 * Its connection is then suspended, and the caller returns the request to the input buffer. */
bool moving_notice_holds(const struct request *request);

/* ── cold_value_wait.c ───────────────────────────────────────────────────────────────────────── */

/* Returns true if the batch has to wait for cold values on disk.  The caller then returns the whole
 * batch to the input buffer, and the connection is woken later.  Requires shard->tier. */
bool cold_holds(struct dispatch *dispatch, const struct request *batch, uint32_t count);
