/*
 * pipeline_push.c — see pipeline_push.h.  Order: waiting, the commands of its own, all others.
 */
#include "request/push/pipeline_push.h"

#include "command/admin/host.h"
#include "command/push/monitor.h"
#include "command/push/tentative.h"
#include "command/push/tracking.h"
#include "io/io.h"
#include "network/server/transaction.h"
#include "request/push/relay.h"

enum { REST_MS = 10 }; /* while links are waited for */

static const char cut_off[] =
    "NOQUORUM this node reaches less than half of the cluster (nothing was done)";

/* One that its client numbers is a write like any other: the log remembers the number. */
static bool is_publish(const struct staged *staged)
{
    return staged->command->run == publish_command && staged->origin_node == 0;
}

static bool changes_subscriptions(const struct command *command)
{
    return command->run == subscribe_command || command->run == unsubscribe_command ||
           command->run == monitor_command || command->run == client_tracking_command;
}

static enum relay_state state_of(const struct pipeline *pipeline)
{
    bool is_on = feature_is_on(pipeline->shard->keyspace.cluster_version, FEATURE_PUSH_FRAME);
    return pipeline->relay != NULL && is_on ? relay_state(pipeline->relay) : RELAY_READY;
}

/* ── waiting ─────────────────────────────────────────────────────────────────────────────────── */

bool push_holds_back(const struct pipeline *pipeline, const struct staged *staged)
{
    const struct command *command = staged->command;
    struct conn_info *info = conn_info(staged->conn);
    /* A request that is held may yet end the transaction, or log in. */
    bool may_run =
        pipeline->held_first != NULL || (info->authenticated && !transaction_is_open(info));
    bool is_ours = command != NULL && may_run &&
                   ((command->flags & COMMAND_PUBSUB) != 0 || changes_subscriptions(command));
    uint32_t in_the_way = info->publishing;
    if (is_ours) {
        in_the_way = is_publish(staged) ? info->owed - info->publishing : info->owed;
        info->has_rested = false; /* that is for logins */
    }
    if (in_the_way > 0) {
        conn_await_answers(staged->conn);
        return true;
    }
    if (is_ours && state_of(pipeline) == RELAY_LINKING) {
        conn_rest(staged->conn, REST_MS);
        return true;
    }
    return false;
}

/* ── the commands of its own ─────────────────────────────────────────────────────────────────── */

static void refuse(struct pipeline *pipeline, struct staged *staged, const char *message)
{
    pipeline_note_rejected(pipeline, staged);
    pipeline_answer_error(pipeline, staged, message);
}

/* What it is told from now on follows its answer. */
static const struct asker *answer_first(struct staged *staged)
{
    const struct asker *asker = pipeline_asker(staged);
    conn_info(staged->conn)->pushes_behind = conn_tickets(staged->conn);
    return asker;
}

static void publish(struct pipeline *pipeline, struct staged *staged)
{
    if (staged->command->id == COMMAND_ID_publish && push_is_reserved(staged->argv[1])) {
        refuse(pipeline, staged, push_reserved_error);
        return;
    }
    if (state_of(pipeline) != RELAY_READY) {
        refuse(pipeline, staged, cut_off);
        return;
    }
    struct shard *shard = pipeline->shard;
    struct event event = event_published(staged->command, staged->argv);
    uint64_t start_ns = io_clock_ns(pipeline->io);
    const struct asker *asker = answer_first(staged);
    if (pipeline->relay != NULL) {
        relay_publish(pipeline->relay, &event, asker);
    } else {
        push_deliver(pipeline->push, &event);
    }
    meter_one(shard->meter, staged->command, staged->argv, staged->argc, staged->conn,
              shard->now_ms, io_clock_ns(pipeline->io) - start_ns);
    if (pipeline->relay == NULL) {
        struct reply *reply = pipeline_answer_begin(pipeline, staged);
        reply_integer(reply, push_audience(pipeline->push, &event).count);
        pipeline_answer_end(pipeline, staged, reply);
    }
}

static void subscribe(struct pipeline *pipeline, struct staged *staged)
{
    const struct command *command = staged->command;
    bool ends = command->run == unsubscribe_command || (command->run == client_tracking_command &&
                                                        slice_equal_nocase(staged->argv[2], "off"));
    if (!ends && state_of(pipeline) != RELAY_READY) {
        refuse(pipeline, staged, cut_off);
        return;
    }
    const struct asker *asker = answer_first(staged);
    struct reply said;
    pipeline->captured.size = 0;
    reply_begin_kept(&said, &pipeline->captured);
    pipeline->push->is_subscribing = true;
    pipeline_run_into(pipeline, staged, &said);
    pipeline->push->is_subscribing = false;
    relay_answer_fn *answer = (command->flags & COMMAND_PUBSUB) != 0 ? reply_by_pushes : reply_ok;
    if (!said.is_error && pipeline->relay != NULL) {
        relay_confirm(pipeline->relay, asker, answer);
        return;
    }
    struct reply *reply = pipeline_answer_begin(pipeline, staged);
    if (said.is_error) {
        reply_replay(reply, buffer_slice(&pipeline->captured));
    } else {
        answer(reply);
    }
    pipeline_answer_end(pipeline, staged, reply);
}

static bool has_conditions(const struct staged *exec)
{
    struct call call;
    for (uint32_t at = 1; calls_next(exec->argc, exec->argv, &at, &call);) {
        if (call.command != NULL && call.command->id == COMMAND_ID_watch) {
            return true;
        }
    }
    return false;
}

/* A transaction has changed subscriptions as it came, and runs when all nodes know.  True: that is
 * later. */
static bool confirm_first(struct pipeline *pipeline, struct staged *staged,
                          struct subscriber *subscriber)
{
    (void)answer_first(staged);
    /* Further confirmations stand right behind its answer. */
    pipeline_await_answers(pipeline, staged->conn);
    subscriber->tentative->is_announced = true;
    if (!has_conditions(staged)) {
        tentative_hasten(subscriber);
    }
    if (pipeline->relay == NULL) {
        return false;
    }
    struct asker later = catalog_put_off(pipeline, staged);
    relay_confirm(pipeline->relay, &later, reply_ok);
    return true;
}

/* ── all others ──────────────────────────────────────────────────────────────────────────────── */

/* Answers and returns true when a subscriber may not send this. */
static bool refuse_restricted(struct pipeline *pipeline, struct staged *staged)
{
    const struct command *command = staged->command;
    if (command->run == subscribe_command || command->run == unsubscribe_command ||
        command->id == COMMAND_ID_ping || command->id == COMMAND_ID_quit ||
        command->id == COMMAND_ID_reset || command->id == COMMAND_ID_exec) {
        return false;
    }
    pipeline_note_rejected(pipeline, staged);
    struct reply *reply = pipeline_answer_begin(pipeline, staged);
    reply_errorf(reply,
                 "ERR Can't execute '%s': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / "
                 "RESET are allowed in this context",
                 command->full_name);
    pipeline_answer_end(pipeline, staged, reply);
    return true;
}

static void show(struct pipeline *pipeline, const struct staged *staged, const struct call *call)
{
    const struct conn_info *info = conn_info(staged->conn);
    monitor_show(&pipeline->shard->keyspace, call, info->database, info->address,
                 pipeline->host->time_us(pipeline->host));
}

static void track(const struct pipeline *pipeline, struct staged *staged, const struct call *call)
{
    struct subscriber *subscriber = conn_info(staged->conn)->subscriber;
    uint32_t flags = call->command->flags;
    if ((flags & (COMMAND_WRITE | COMMAND_BLOCKING)) == COMMAND_WRITE && pipeline->relay != NULL) {
        /* The answer may come before this node applies the write, and the client ask its cache. */
        (void)answer_first(staged);
        tracking_note_write(subscriber, call);
    }
    if (staged->origin_node != 0) {
        push_note_forwarded(pipeline->push, staged->conn, staged->origin_node, staged->origin_seq);
    }
    if ((flags & (COMMAND_READ | COMMAND_SCRIPT)) != 0 && call->command->id != COMMAND_ID_watch) {
        tracking_note_read(subscriber, call);
    }
}

/* Each call of a transaction, or the command itself. */
static void observe(struct pipeline *pipeline, struct staged *staged, bool is_shown,
                    bool is_tracked)
{
    bool is_exec = staged->command->id == COMMAND_ID_exec;
    struct call call;
    for (uint32_t at = 1; is_exec && calls_next(staged->argc, staged->argv, &at, &call);) {
        if (call.command == NULL || call.command->id == COMMAND_ID_watch) {
            continue;
        }
        if (is_shown) {
            show(pipeline, staged, &call);
        }
        if (is_tracked) {
            track(pipeline, staged, &call);
        }
    }
    call = (struct call){ .command = staged->command,
                          .argc = is_exec ? 1 : staged->argc,
                          .argv = staged->argv };
    if (is_shown) {
        show(pipeline, staged, &call);
    }
    if (is_tracked && !is_exec) {
        track(pipeline, staged, &call);
    }
}

/* Pushes stay behind the answers to what was sent before them, unless those may take hours. */
static void keep_order(const struct staged *staged, struct conn_info *info)
{
    const struct command *command = staged->command;
    bool may_wait = (command->flags & COMMAND_BLOCKING) != 0;
    if (command->id == COMMAND_ID_xread || command->id == COMMAND_ID_xreadgroup) {
        may_wait = false;
        for (uint32_t i = 1; i < staged->argc; i++) {
            may_wait |= slice_equal_nocase(staged->argv[i], "block");
        }
    }
    uint64_t tickets = conn_tickets(staged->conn);
    if (!may_wait) {
        info->pushes_behind = tickets + !staged->has_asker;
    } else if (info->pushes_behind > tickets) { /* the last one was answered without a ticket */
        info->pushes_behind = tickets;
    }
}

bool push_sees(struct pipeline *pipeline, struct staged *staged)
{
    const struct command *command = staged->command;
    if (staged->conn == NULL || (staged->has_asker && staged->asker.kind == ASKER_TAKER)) {
        return false; /* it was seen when its client sent it */
    }
    struct conn_info *info = conn_info(staged->conn);
    const struct tentative *tentative =
        info->subscriber != NULL ? info->subscriber->tentative : NULL;
    if (UNLIKELY(tentative != NULL) && !tentative->is_announced && command->id == COMMAND_ID_exec &&
        confirm_first(pipeline, staged, info->subscriber)) {
        return true;
    }
    if (push_restricts(info) && refuse_restricted(pipeline, staged)) {
        return true;
    }
    if (info->subscriber != NULL) {
        keep_order(staged, info);
    }
    bool is_shown = monitor_is_on(&pipeline->shard->keyspace);
    bool is_tracked = tracking_is_on(info->subscriber);
    if (is_shown || is_tracked) {
        observe(pipeline, staged, is_shown, is_tracked);
    }
    if (is_tracked && command->id != COMMAND_ID_multi &&
        command_container(command)->id != COMMAND_ID_client) {
        info->subscriber->tracking &= ~(uint32_t)TRACKING_CACHING;
    }
    if (is_publish(staged)) {
        publish(pipeline, staged);
    } else if (changes_subscriptions(command)) {
        subscribe(pipeline, staged);
    } else {
        return false;
    }
    return true;
}
