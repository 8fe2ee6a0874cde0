/*
 * conn_reply_budget.c — limits the replies that all connections together begin at a time.
 *
 * Each connection's window (conn_reply_flow_control.c) admits at least one request.  Hundreds of
 * them could so make one turn of the loop produce hundreds of megabytes.  The other nodes would
 * hear nothing meanwhile, and the limit on clients' memory is enforced only at the end of a turn.
 * So the node has a budget, which is spent in two cases:
 *
 *   per turn    The replies that this turn has written or reserved have reached TURN_BYTES.
 *   under way   The reserved replies have reached AWAITED_BYTES_MAX or the pool, since they may all
 *               arrive in one turn.  While hardly any arrive, each tick excuses TURN_BYTES more, so
 *               that requests for a group without a majority do not stop those for other groups.
 *               While they flow, each tick takes as much back.
 *
 * Then a connection waits in a line if its next reply is long, or if it has many replies already.
 * A new connection first waits for the reply that shows how long its replies are.  The request
 * stays unread, and so cannot time out.  All other requests pass.  Those could keep the budget
 * spent for ever, so the line may begin TURN_BYTES in each tick, however much is under way.
 *
 * Read next: request/common/reply_flow_control.h.
 */
#include "base/compare.h"
#include "network/server/conn.h"
#include "network/server/conn_reply_flow_control.h"

enum {
    /* Writing and sending so much takes some milliseconds, even into fresh pages. */
    TURN_BYTES = 4 << 20,
    AWAITED_BYTES_MAX = 4 * TURN_BYTES,
    /* A connection with less unsent and expected output may go on with short replies. */
    FEW_BYTES = 16 << 10,
    /* Forecasts leave out values up to this size, so a connection's first replies count it. */
    UNMEASURED_BYTES = 4 << 10,
    /* Only so many do, or one new connection could spend the budget on replies of a few bytes. */
    UNMEASURED_MAX = TURN_BYTES / 2 / UNMEASURED_BYTES,
};

static bool awaits_too_much(const struct server *server)
{
    uint64_t bytes = server->budget.awaited_bytes - server->budget.excused_bytes;
    return bytes >= WINDOW_POOL_BYTES_MIN &&
           bytes >= min_u64(server_pool_bytes(server), AWAITED_BYTES_MAX);
}

/* Returns true if the budget is spent, for the line or else for connections that are not in it. */
static bool is_spent(const struct server *server, bool is_for_line)
{
    const struct reply_budget *budget = &server->budget;
    return server->stats.output_buffer_bytes + budget->reserved_bytes >=
               budget->output_before_bytes + TURN_BYTES ||
           (awaits_too_much(server) && (!is_for_line || budget->moved_bytes >= TURN_BYTES));
}

static void charge(const struct conn *conn, struct slot *slot, uint32_t bytes)
{
    struct reply_budget *budget = &conn->server->budget;
    slot->charged_bytes += bytes;
    budget->reserved_bytes += bytes;
    budget->awaited_bytes += bytes;
    budget->moved_bytes += conn == budget->served ? bytes : 0;
}

void budget_take(const struct conn *conn, struct slot *slot, uint32_t bytes)
{
    slot->charged_bytes = 0;
    bool is_unmeasured = conn->recent_count == 0 && conn->info.owed <= UNMEASURED_MAX;
    charge(conn, slot, bytes + (is_unmeasured ? UNMEASURED_BYTES : 0));
}

void conn_charge_guess(struct conn *conn, uint64_t value_bytes)
{
    struct slot *slot = &conn->slots[(conn->slots_tail - 1) & (conn->slots_capacity - 1)];
    if (value_bytes >= FEW_BYTES && slot->expected_bytes > slot->charged_bytes) {
        charge(conn, slot, slot->expected_bytes - slot->charged_bytes);
    }
}

void budget_return(struct server *server, const struct slot *slot, uint32_t bytes)
{
    struct reply_budget *budget = &server->budget;
    budget->awaited_bytes -= slot->charged_bytes;
    budget->arrived_bytes += bytes;
    budget->excused_bytes = min_u64(budget->excused_bytes, budget->awaited_bytes);
}

void budget_tick(struct server *server)
{
    struct reply_budget *budget = &server->budget;
    if (budget->arrived_bytes < TURN_BYTES) {
        budget->excused_bytes = min_u64(budget->excused_bytes + TURN_BYTES, budget->awaited_bytes);
    } else {
        budget->excused_bytes -= min_u64(budget->excused_bytes, TURN_BYTES);
    }
    budget->arrived_bytes = 0;
    budget->moved_bytes = 0;
}

bool conn_lacks_budget(const struct conn *conn)
{
    const struct server *server = conn->server;
    bool is_served = conn == server->budget.served;
    return UNLIKELY(is_spent(server, /* is_for_line= */ is_served)) ||
           (UNLIKELY(server->budget.line.first != NULL) && !is_served);
}

bool conn_awaits_budget(struct conn *conn, uint64_t bytes, bool is_guess)
{
    uint64_t usual_bytes = is_guess ? conn->recent_bytes / (conn->recent_count + 1) : 0;
    bool is_modest = max_u64(bytes, usual_bytes) < FEW_BYTES &&
                     conn_queued_weight(conn) + conn->reserved_bytes < FEW_BYTES;
    if (conn->recent_count == 0 && conn->reserved_bytes > 0) {
        conn_await_answers(conn);
        return true;
    }
    if (is_modest || conn->socket == NULL || conn_is_full(conn)) {
        return false;
    }
    if (!conn->awaits_budget) {
        conn->awaits_budget = true;
        conn_list_push(&conn->server->budget.line, CONN_LIST_BUDGET, conn);
    }
    conn_suspend(conn);
    return true;
}

void budget_line_leave(struct conn *conn)
{
    if (conn->awaits_budget) {
        conn->awaits_budget = false;
        conn_list_remove(&conn->server->budget.line, CONN_LIST_BUDGET, conn);
    }
}

bool budget_line_may_move(const struct server *server)
{
    return UNLIKELY(server->budget.line.first != NULL) &&
           !is_spent(server, /* is_for_line= */ true);
}

void budget_line_move(struct server *server)
{
    if (UNLIKELY(server->budget.line.first != NULL) && server->resumable.first == NULL &&
        server->budget.served == NULL) {
        /* The line gets a turn's budget of its own, or a steady flow of messages could stop it. */
        budget_turn_end(server);
    }
    while (server->resumable.first == NULL && budget_line_may_move(server)) {
        struct conn *conn = server->budget.line.first;
        budget_line_leave(conn);
        server->budget.served = conn;
        conn_wake(conn);
    }
}

void budget_turn_end(struct server *server)
{
    server->budget.output_before_bytes = server->stats.output_buffer_bytes;
    server->budget.reserved_bytes = 0;
    server->budget.served = NULL;
}
