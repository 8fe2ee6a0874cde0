/*
 * span.c — which requests become transactions across groups (txn/txn.h), and how the
 * others of their connection stay in order with them.
 *
 * Such a request begins when all before it on its connection are answered.  Until it is answered
 * itself, what might be another one follows it to the coordinator, and all else is not read.
 *
 * A script whose declared keys lie in one group goes to that group's leader, who turns it away if
 * it reaches for others.  Its connection's next requests wait for that only while the script is new
 * to this node; one that has strayed goes to the coordinator from then on.
 *
 * With ordered-pipelines every request goes to the coordinator that finds others of its connection
 * under way.  It waits there for their answers, and shares a transaction with those behind it.
 */
#include "request/exec/executors.h"

#include "config/config.h"
#include "request/exec/txn/txn.h"

/* At the other levels each group answers its part, also without a leader. */
static bool goes_in_parts(const struct request *request)
{
    const struct command *command = request->command;
    return command->id == COMMAND_ID_watch ||
           (command->spread == SPREAD_SPLIT && !request->is_write &&
            request->level != CONSISTENCY_STRONG);
}

/* Of a request whose declared keys lie in one group. */
static bool strays(struct dispatch *dispatch, const struct request *request)
{
    const struct command *command = request->command;
    if (command->id == COMMAND_ID_readout) {
        return readout_is_of_all(request->argc, request->argv);
    }
    if ((command_effect(command, request->argc, request->argv) & COMMAND_OTHER_KEYS) == 0) {
        return false;
    }
    if ((command->flags & (COMMAND_SCRIPT | COMMAND_TRANSACTION)) == 0) {
        return (command->flags & COMMAND_OTHER_KEYS) == 0; /* SORT by patterns; not the catalog */
    }
    enum script_habit habit =
        (command->flags & COMMAND_SCRIPT) != 0 ? txns_habit(dispatch->txns, request->argv[1])
        : command_names_its_keys(command, request->argc, request->argv) ? SCRIPT_STAYS
                                                                        : SCRIPT_IS_NEW;
    /* What follows it goes to the coordinator anyway, and can share its transaction there. */
    if (habit == SCRIPT_IS_NEW && (command->flags & COMMAND_SCRIPT) != 0 &&
        span_keeps_order(dispatch, request) &&
        (conn_has_input(request->conn) || span_holds(request->conn))) {
        return true;
    }
    if (habit == SCRIPT_IS_NEW) {
        conn_await_answers(request->conn);
    }
    return habit == SCRIPT_STRAYS;
}

bool span_keeps_order(const struct dispatch *dispatch, const struct request *request)
{
    return dispatch->config->ordered_pipelines && request->conn != NULL &&
           consensus_whole(dispatch->shard->consensus) == NULL &&
           (request->is_write || request->level == CONSISTENCY_STRONG || span_holds(request->conn));
}

bool span_takes(struct dispatch *dispatch, const struct request *sent)
{
    struct request kept = *sent;
    const struct request *request = &kept;
    if (request->command->id == COMMAND_ID_readout && request->asker.kind == ASKER_TAKER) {
        kept.conn = NULL; /* SYNC's is owed no answer, so it may be freed meanwhile */
    }
    bool is_behind = span_holds(request->conn);
    if (!span_is_on(dispatch) || request->by_slots || (goes_in_parts(request) && !is_behind)) {
        return false;
    }
    bool spans = request->scope == SCOPE_NONE ||
                 (consensus_whole(dispatch->shard->consensus) == NULL && strays(dispatch, request));
    bool is_ordered = span_keeps_order(dispatch, request);
    if (!spans && !is_behind && !(is_ordered && request->follows_writes)) {
        return false;
    }
    trace_enter(dispatch->shard->answers.tracer, &request->asker, PART_FORWARD);
    txns_add(dispatch->txns, &kept,
             (spans ? TXN_SPANS : 0) | (is_ordered ? TXN_KEEPS_ORDER : 0) |
                 (is_ordered && !spans && !request_may_share(request) ? TXN_IS_ALONE : 0));
    return true;
}

bool span_is_possible(const struct dispatch *dispatch, const struct request *request)
{
    const struct conn *conn = asker_conn(&request->asker);
    return span_is_on(dispatch) && request->asker.kind != ASKER_REMOTE &&
           request->command->id != COMMAND_ID_watch && (conn == NULL || !conn_by_slots(conn));
}

void span_strayed(struct dispatch *dispatch, const struct request *request)
{
    struct request whole = *request;
    whole.scope = SCOPE_NONE;
    txns_add_strayed(dispatch->txns, &whole);
}
