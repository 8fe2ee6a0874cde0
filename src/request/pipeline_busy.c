/*
 * pipeline_busy.c — what other clients get while a script runs for longer than they should wait.
 *
 * This runs within the script, so nothing here may touch data or the log.  Clients can log in, and
 * stop the script or the node.  A transaction waits, because one that lost its MULTI or its WATCH
 * would run as something else.  All else is answered with BUSY.
 *
 * Read next: network/server/server_aside.c.
 */
#include "request/pipeline_internal.h"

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
        "auth", "hello", "quit", "script|kill", "function|kill", "function|stats",
    };
    const struct command *command = staged->command;
    if (command == NULL || !command_arity_ok(command, staged->argc)) {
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
    uint32_t flags = staged->command != NULL ? staged->command->flags : 0;
    return (flags & COMMAND_TRANSACTION) != 0 || transaction_is_open(conn_info(staged->conn)) ||
           ((flags & COMMAND_NOAUTH) != 0 && acl_login_waits(pipeline, staged));
}

static void answer(struct pipeline *pipeline, struct staged *staged)
{
    bool is_logged_in = conn_is_authenticated(staged->conn) ||
                        (staged->command != NULL && (staged->command->flags & COMMAND_NOAUTH) != 0);
    if (!is_logged_in || !may_run(staged)) {
        pipeline_note_rejected(pipeline, staged);
        pipeline_answer_error(pipeline, staged,
                              is_logged_in ? script_busy_error(pipeline->shard->keyspace.scripts)
                                           : "NOAUTH Authentication required.");
    } else if (!conn_is_checked(staged->conn) || acl_admits(pipeline, staged)) {
        struct reply *reply = pipeline_answer_begin(pipeline, staged);
        pipeline_run_into(pipeline, staged, reply);
        pipeline_answer_end(pipeline, staged, reply);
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
