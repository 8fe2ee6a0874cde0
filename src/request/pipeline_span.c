/*
 * pipeline_span.c — which requests become transactions across groups (txn/txn.h), and how the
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
#include "request/pipeline_internal.h"

#include "base/mutant.h"
#include "config/config.h"
#include "network/server/transaction.h"
#include "request/txn/txn.h"

/* Over copies it would not say what it says of versions, or of how a key is stored and used. */
static bool may_share(const struct staged *staged)
{
    const struct command *command = staged->command;
    return conn_info(staged->conn)->protocol != PROTOCOL_JSON && command->parent == NULL &&
           command->id != COMMAND_ID_object && command->id != COMMAND_ID_memory &&
           command->id != COMMAND_ID_setv && command->id != COMMAND_ID_getv &&
           command->id != COMMAND_ID_watch && command->id != COMMAND_ID_readout;
}

bool span_must_wait(const struct staged *staged)
{
    const struct command *command = staged->command;
    if (command == NULL || MUTANT(MUT_SPANNING_OVERTAKEN)) {
        return false;
    }
    bool is_data =
        (command->flags & (COMMAND_READ | COMMAND_WRITE)) != 0 &&
        (command->flags & (COMMAND_BLOCKING | COMMAND_PUBSUB | COMMAND_TRANSACTION)) == 0;
    bool may_span = command->spread == SPREAD_NONE
                        ? txns_keep_order(staged->conn) && may_share(staged) &&
                              (command->flags & COMMAND_KEYSPACE) == 0
                        : command->spread != SPREAD_EVERYWHERE;
    return !(is_data && may_span) && command->id != COMMAND_ID_multi &&
           command->id != COMMAND_ID_exec && !transaction_is_open(conn_info(staged->conn));
}

/* At the other levels each group answers its part, also without a leader. */
static bool goes_in_parts(const struct routed *routed)
{
    const struct command *command = routed->staged.command;
    return command->id == COMMAND_ID_watch ||
           (command->spread == SPREAD_SPLIT && !routed->is_write &&
            routed->level != CONSISTENCY_STRONG);
}

void pipeline_await_answers(const struct pipeline *pipeline, struct conn *conn)
{
    struct late_request *next = pipeline->held_first;
    while (next != NULL && next->asker.client.conn != conn) {
        next = next->next;
    }
    if (next != NULL) {
        next->waits_turn = true;
    }
    conn_await_answers(conn);
}

/* Of a request whose declared keys lie in one group. */
static bool strays(struct pipeline *pipeline, const struct staged *staged)
{
    const struct command *command = staged->command;
    if (command->id == COMMAND_ID_readout) {
        return readout_is_of_all(staged->argc, staged->argv);
    }
    if ((command_effect(command, staged->argc, staged->argv) & COMMAND_OTHER_KEYS) == 0) {
        return false;
    }
    if ((command->flags & (COMMAND_SCRIPT | COMMAND_TRANSACTION)) == 0) {
        return (command->flags & COMMAND_OTHER_KEYS) == 0; /* SORT by patterns; not the catalog */
    }
    enum script_habit habit =
        (command->flags & COMMAND_SCRIPT) != 0 ? txns_habit(pipeline->txns, staged->argv[1])
        : command_names_its_keys(command, staged->argc, staged->argv) ? SCRIPT_STAYS
                                                                      : SCRIPT_IS_NEW;
    if (habit == SCRIPT_IS_NEW) {
        pipeline_await_answers(pipeline, staged->conn);
    }
    return habit == SCRIPT_STRAYS;
}

bool span_takes(struct pipeline *pipeline, const struct routed *routed)
{
    struct routed kept = *routed;
    const struct staged *staged = &kept.staged;
    if (staged->command->id == COMMAND_ID_readout && staged->asker.kind == ASKER_TAKER) {
        kept.staged.conn = NULL; /* SYNC's is owed no answer, so it may be freed meanwhile */
    }
    bool is_behind = span_holds(staged->conn);
    if (!span_is_on(pipeline) || staged->by_slots || (goes_in_parts(routed) && !is_behind)) {
        return false;
    }
    bool spans = routed->scope == SCOPE_NONE ||
                 (consensus_whole(pipeline->shard->consensus) == NULL && strays(pipeline, staged));
    bool is_ordered = pipeline->config->ordered_pipelines && staged->conn != NULL &&
                      consensus_whole(pipeline->shard->consensus) == NULL &&
                      (routed->is_write || routed->level == CONSISTENCY_STRONG || is_behind);
    if (!spans && !is_behind && !(is_ordered && routed->follows_writes)) {
        return false;
    }
    trace_enter(pipeline->shard->answers.tracer, &staged->asker, PART_FORWARD);
    txns_add(pipeline->txns, &kept,
             (spans ? TXN_SPANS : 0) | (is_ordered ? TXN_KEEPS_ORDER : 0) |
                 (is_ordered && !spans && !may_share(staged) ? TXN_IS_ALONE : 0));
    return true;
}

bool pipeline_may_span(const struct pipeline *pipeline, const struct forward_request *request)
{
    const struct conn *conn = asker_conn(&request->asker);
    return span_is_on(pipeline) && request->asker.kind != ASKER_REMOTE &&
           request->command->id != COMMAND_ID_watch && (conn == NULL || !conn_by_slots(conn));
}

void pipeline_span(struct pipeline *pipeline, const struct forward_request *request)
{
    struct routed routed = {
        .staged = { .conn = asker_conn(&request->asker),
                    .command = request->command,
                    .argc = request->argc,
                    .argv = request->argv,
                    .spool = request->spool,
                    .has_asker = true,
                    .asker = request->asker },
        .scope = SCOPE_NONE,
        .is_write = request->is_write,
        .origin = request->origin,
    };
    txns_add_strayed(pipeline->txns, &routed);
}
