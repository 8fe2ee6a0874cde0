/*
 * pipeline_busy.c — what other clients get while a script runs for longer than they should wait.
 *
 * On its own node this runs within the script, so nothing may touch data or the log.  Clients can
 * log in, and stop the script or the node.  MULTI and WATCH are taken, because a transaction that
 * lost either would run as something else; the keys count as changed.  All else is answered with
 * BUSY, and a transaction that it belongs to is discarded.
 *
 * Other nodes answer BUSY to what would have to wait for that one.
 *
 * Read next: network/server/server_aside.c, control/busy_script.h.
 */
#include "request/pipeline_internal.h"

#include "command/calls.h"
#include "command/script/engine.h"
#include "network/server/transaction.h"

static bool says_nosave(const struct staged *staged)
{
    for (uint32_t i = 1; i < staged->argc; i++) {
        if (slice_equal_nocase(staged->argv[i], "nosave")) {
            return true;
        }
    }
    return false;
}

static bool may_run(const struct staged *staged)
{
    static const char *const names[] = {
        "auth", "hello", "watch", "unwatch", "script|kill", "function|kill", "function|stats",
    };
    const struct command *command = staged->command;
    if (command == NULL || !command_arity_ok(command, staged->argc)) {
        return false;
    }
    if (command->id == COMMAND_ID_multi || command->id == COMMAND_ID_discard ||
        command->id == COMMAND_ID_quit || command->id == COMMAND_ID_reset) {
        return true;
    }
    if (transaction_is_open(conn_info(staged->conn))) {
        return false;
    }
    for (size_t i = 0; i < ARRAY_COUNT(names); i++) {
        if (strcmp(command->full_name, names[i]) == 0) {
            return true;
        }
    }
    return command->id == COMMAND_ID_shutdown && says_nosave(staged);
}

static bool must_wait(struct pipeline *pipeline, const struct staged *staged)
{
    const struct command *command = staged->command;
    if (command == NULL) {
        return false;
    }
    return (command->id == COMMAND_ID_once && conn_info(staged->conn)->transaction != NULL) ||
           ((command->flags & COMMAND_NOAUTH) != 0 && acl_login_waits(pipeline, staged));
}

static void refuse(struct pipeline *pipeline, struct staged *staged, const char *error)
{
    struct conn_info *info = conn_info(staged->conn);
    bool is_exec = staged->command != NULL && staged->command->id == COMMAND_ID_exec;
    bool discards = is_exec && transaction_is_open(info);
    multi_note_refused(staged);
    if (is_exec) {
        transaction_end(info);
    }
    pipeline_note_rejected(pipeline, staged);
    struct reply *reply = pipeline_answer_begin(pipeline, staged);
    reply_errorf(reply, "%s%s", discards ? EXEC_DISCARDED : "", error);
    pipeline_answer_end(pipeline, staged, reply);
}

/* The versions of the keys cannot be had, and the script may change them. */
static void watch_as_changed(struct pipeline *pipeline, struct staged *staged)
{
    transaction_lose_watch(conn_info(staged->conn));
    struct reply *reply = pipeline_answer_begin(pipeline, staged);
    reply_ok(reply);
    pipeline_answer_end(pipeline, staged, reply);
}

static void run_aside(struct pipeline *pipeline, struct staged *staged)
{
    if (staged->command->id == COMMAND_ID_watch) {
        watch_as_changed(pipeline, staged);
        return;
    }
    struct reply *reply = pipeline_answer_begin(pipeline, staged);
    pipeline_run_into(pipeline, staged, reply);
    pipeline_answer_end(pipeline, staged, reply);
}

static void answer(struct pipeline *pipeline, struct staged *staged)
{
    bool is_logged_in = conn_is_authenticated(staged->conn) ||
                        (staged->command != NULL && (staged->command->flags & COMMAND_NOAUTH) != 0);
    if (!is_logged_in || !may_run(staged)) {
        refuse(pipeline, staged,
               is_logged_in
                   ? script_busy_error(script_is_function(pipeline->shard->keyspace.scripts))
                   : "NOAUTH Authentication required.");
    } else if (!conn_is_checked(staged->conn) || acl_admits(pipeline, staged)) {
        run_aside(pipeline, staged);
    }
}

static void read_busy(void *owner, struct conn *conn)
{
    struct pipeline *pipeline = owner;
    struct request request;
    while (conn_next_request(conn, &request)) {
        struct staged staged = {
            .conn = conn,
            .argv = request.argv,
            .argc = request.argc,
            .id = request.id,
            .command = command_resolve(request.argc, request.argv),
        };
        if (must_wait(pipeline, &staged)) {
            conn_untake(conn, 1);
            break;
        }
        answer(pipeline, &staged);
    }
    conn_input_end(conn);
}

void pipeline_serve_busy(struct pipeline *pipeline)
{
    server_serve_aside(pipeline->server, read_busy, pipeline);
}

/* ── on other nodes ──────────────────────────────────────────────────────────────────────────── */

static bool waits_for_all_nodes(const struct command *command)
{
    command_fn *run = command->run;
    return run == publish_command || run == subscribe_command || run == unsubscribe_command ||
           run == monitor_command || run == client_tracking_command || run == acl_setuser_command ||
           run == acl_deluser_command || run == acl_load_command;
}

static bool is_led_by(const struct shard *shard, const struct slice *key, uint64_t node)
{
    uint32_t partition = key != NULL ? keyspace_partition(&shard->keyspace, *key) : 0;
    const struct replica *replica = consensus_replica(shard->consensus, partition);
    return replica != NULL && replica->leader == node;
}

static bool needs_node(const struct pipeline *pipeline, const struct staged *staged, uint64_t node)
{
    uint32_t flags = staged->command->flags;
    bool may_leave = (flags & COMMAND_READ) != 0
                         ? pipeline_level(pipeline, staged) != CONSISTENCY_ANY
                         : (flags & COMMAND_WRITE) != 0;
    bool is_needed = waits_for_all_nodes(staged->command);
    for (uint32_t i = 1; staged->command->id == COMMAND_ID_watch && i < staged->argc; i++) {
        is_needed |= is_led_by(pipeline->shard, &staged->argv[i], node);
    }
    return is_needed ||
           (may_leave &&
            is_led_by(pipeline->shard,
                      command_first_key(staged->command, staged->argc, staged->argv), node));
}

bool busy_takes(struct pipeline *pipeline, struct staged *staged)
{
    struct busy_elsewhere *busy = &pipeline->busy;
    command_fn *run = staged->command->run;
    if (pipeline->shard->timer_ms >= busy->until_ms) {
        busy->number = 0;
        return false;
    }
    if (run == (busy->is_function ? function_kill_command : script_kill_command)) {
        struct reply *reply = pipeline_answer_begin(pipeline, staged);
        busy->is_killed = true;
        reply_ok(reply);
        pipeline_answer_end(pipeline, staged, reply);
        return true;
    }
    if (run != function_kill_command && run != script_kill_command &&
        !needs_node(pipeline, staged, busy->node)) {
        return false;
    }
    if (staged->command->id == COMMAND_ID_watch) {
        watch_as_changed(pipeline, staged);
        return true;
    }
    pipeline_note_rejected(pipeline, staged);
    struct reply *reply = pipeline_answer_begin(pipeline, staged);
    reply_errorf(reply, "%s%s", staged->command->id == COMMAND_ID_exec ? EXEC_DISCARDED : "",
                 script_busy_error(busy->is_function));
    pipeline_answer_end(pipeline, staged, reply);
    return true;
}
