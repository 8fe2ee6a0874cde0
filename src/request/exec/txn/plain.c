/*
 * plain.c — a batch of plain commands, each of which its leader runs (coordinator.h).
 *
 * Most requests of a pipeline name their keys, and those lie in one partition.  Such requests need
 * no copies: the first step to each group carries them, and the leader runs them in order over the
 * transaction's overlay.  What they write stays there until it is prepared.  The transaction is
 * needed only so that no client sees a later request without the earlier ones.
 */
#include "request/exec/txn/coordinator.h"

#include "command/push/push.h"
#include "network/protocol/reply_check.h"

bool plain_fits(const struct shard *shard, const struct request *record)
{
    const struct command *command = record->command;
    uint32_t unfit = COMMAND_SCRIPT | COMMAND_TRANSACTION | COMMAND_OTHER_KEYS | COMMAND_KEYSPACE |
                     COMMAND_BLOCKING | COMMAND_PUBSUB;
    return record->scope < GROUP_WIDE && (command->flags & unfit) == 0 &&
           command->id != COMMAND_ID_move && command->id != COMMAND_ID_copy &&
           (has_one_key(command) || command_names_its_keys(command, record->argc, record->argv)) &&
           feature_is_on(shard->keyspace.cluster_version, FEATURE_GROUP_STEPS);
}

static void plan(struct workspace *workspace, struct txn_request *request)
{
    const struct request *record = request->record;
    struct part *part = workspace_part(workspace, record->scope);
    struct writer writer =
        push_writer(workspace->txns->shard->keyspace.push, record->conn, /* origin= */ 0, 0);
    bool only_reads =
        !record->is_write && read_lock_is_taken(workspace->batch, KEY_READ, /* hash= */ 0);
    for (struct key_walk walk = { 0 };
         command_key_next(record->command, record->argc, record->argv, &walk);) {
        operation_write(&part->operations,
                        &(struct operation){ OPERATION_USE, .text = record->argv[walk.at],
                                             .only_reads = only_reads });
    }
    struct slice call =
        shipping_encode(workspace->txns, record->command, record->argc, record->argv, writer);
    operation_write(&part->operations,
                    &(struct operation){ OPERATION_RUN, call, .number = request->seed });
    *(part->user != NULL ? &part->user->next_in_part : &part->unanswered) = request;
    part->user = request;
    part->is_wanted = part->is_used = true;
    workspace->needs_more |= record->is_write && (record->command->flags & COMMAND_FREES) == 0;
}

void plain_plan(struct workspace *workspace)
{
    const struct list *requests = &workspace->batch->requests;
    for (struct list *at = requests->next; at != requests; at = at->next) {
        request_at(at)->messages = slice_from("");
        if (!request_at(at)->is_stopped) {
            plan(workspace, request_at(at));
        }
    }
}

void plain_take(struct part *part, const struct operation *operation, struct wire *results)
{
    if (operation->kind == OPERATION_USE) {
        if (!part->batch->has_locks) {
            buffer_append_sized(&part->checks, operation->text);
            buffer_append_varint(&part->checks, wire_number(results));
        }
        return;
    }
    struct txn_request *request = part->unanswered;
    part->unanswered = request->next_in_part;
    part->is_written |= wire_number(results) != 0;
    struct slice reply = wire_text(results);
    struct slice messages = wire_text(results);
    if (reply.size == 0 || reply_value_size(reply) != reply.size) {
        wire_fail(results);
    }
    request->answer.size = 0;
    buffer_append_slice(&request->answer, reply);
    if (UNLIKELY(messages.size > 0)) {
        request->messages = workspace_keep(part->batch->workspace, messages);
    }
}

void plain_end(struct workspace *workspace)
{
    const struct list *requests = &workspace->batch->requests;
    for (struct list *at = requests->next; at != requests; at = at->next) {
        buffer_append_slice(&workspace->messages, request_at(at)->messages);
    }
}
