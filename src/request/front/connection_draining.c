/*
 * connection_draining.c — see connection_draining.h.
 */
#include "request/front/connection_draining.h"

#include "request/front/front_internal.h"
#include "request/front/pipeline_order.h"
#include "services/admin/sentinel_libraries.h"

void conn_draining_set(struct dispatch *dispatch, uint32_t drain_kinds)
{
    dispatch->front->drain_kinds |= drain_kinds;
}

void conn_draining_lift(struct dispatch *dispatch, uint32_t drain_kinds)
{
    dispatch->front->drain_kinds &= ~drain_kinds;
    server_wake_all(dispatch->server);
}

bool conn_draining_may_switch(const struct conn *conn)
{
    return conn_port_kind(conn) != PORT_SENTINEL && conn_port_kind(conn) != PORT_SLOTS;
}

bool conn_draining_will_switch(const struct conn *conn)
{
    return conn_port_kind(conn) == PORT_REPLICA &&
           sentinel_client_has(conn, HABIT_LEAVES_FORMER_MASTER);
}

/* Returns true if the request should wait until Sentinel reports the new master.  A write that
 * could not be dropped when its client closes is better answered at once.  But a client's pool
 * opens more connections if all wait, so HELLO, AUTH and SELECT wait, which keeps the new ones from
 * sending writes.  A connection without reads, writes or transactions goes on, since its client may
 * use it to follow Sentinel. */
static bool waits_for_switch(const struct request *request)
{
    uint32_t id = request->command->id;
    bool is_for_data =
        conn_state(request->conn)->usage != CONN_USAGE_NONE ||
        (request->command->flags & (COMMAND_READ | COMMAND_WRITE | COMMAND_TRANSACTION)) != 0;
    return conn_draining_may_switch(request->conn) &&
           ((is_for_data && conn_expects_replies(request->conn)) || id == COMMAND_ID_hello ||
            id == COMMAND_ID_auth || id == COMMAND_ID_select);
}

/* Returns true if the command changes nothing.  Such a command is safe to resend, and an open
 * transaction may need it on another connection. */
static bool only_looks(const struct command *command)
{
    uint32_t more = COMMAND_WRITE | COMMAND_TRANSACTION;
    return (command->flags & (COMMAND_READ | more)) == COMMAND_READ ||
           order_is_answered_here(command);
}

static uint32_t drain_kinds_of(const struct request *request)
{
    const struct command *command = request->command;
    uint32_t drain_kinds =
        waits_for_switch(request) ? DRAIN_HOLD_SWITCHING | DRAIN_HOLD_SWITCHED : 0;
    if (only_looks(command)) {
        return drain_kinds & DRAIN_HOLD_SWITCHED;
    }
    if (drain_kinds != 0 && (command->flags & (COMMAND_WRITE | COMMAND_TRANSACTION)) != 0 &&
        conn_draining_will_switch(request->conn)) {
        drain_kinds |= DRAIN_HOLD_STRAGGLERS;
    }
    if (conn_state(request->conn)->transaction != NULL) {
        return drain_kinds & ~(uint32_t)DRAIN_HOLD_SWITCHING;
    }
    if ((command->flags & COMMAND_POPS) != 0) {
        drain_kinds |= DRAIN_HOLD_POPS;
    }
    if (command->id == COMMAND_ID_watch || command->id == COMMAND_ID_multi) {
        drain_kinds |= DRAIN_HOLD_TRANSACTIONS;
    }
    return drain_kinds;
}

bool conn_draining_holds(const struct dispatch *dispatch, const struct request *request)
{
    bool is_barred =
        request->command != NULL && (drain_kinds_of(request) & dispatch->front->drain_kinds) != 0;
    if (is_barred) {
        order_note_wait(dispatch, request->conn);
        conn_suspend(request->conn);
    }
    return is_barred;
}
