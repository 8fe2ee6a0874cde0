/*
 * shipping.c — calls on large values run where those lie (coordinator.h).
 *
 * A script pauses for the reply.  Any other run ends at such a call, or goes on without the reply,
 * and is repeated.  Then the same calls come in the same order, and get the replies that were kept.
 *
 * A write whose reply a script does not take is *deferred*: the script goes on, and the call goes
 * with the next round.  If it fails there, the attempt begins again and defers nothing.
 *
 * A command over a large key and others is taken apart, where that is simple and where Redis does
 * not look at all of the value.  Its own code cannot serve, since that needs all its values in one
 * place.  For any other command the value is fetched whole; so it is once the calls on it have cost
 * as much as that would.
 *
 * Order: one call, commands in parts, the way in.
 */
#include "request/exec/txn/coordinator.h"

#include "base/mem.h"
#include "base/text.h"
#include "command/push/key_messages.h"
#include "command/types/stream_keys.h"
#include "wire/forward_wire.h"

enum {
    CALL_BYTES_MAX = 1 << 20,
    ROUND_COST = 24 << 10, /* of a call, as struct copy has that of a value ... */
    REPLAY_COST = 512,     /* ... and of each one before it, which is repeated */
};

static void halt(struct workspace *workspace, struct reply *reply)
{
    workspace->remote.is_guessing = workspace->remote.is_halted = true;
    reply_error(reply, "ERR its keys are being fetched");
}

/* ── one call ────────────────────────────────────────────────────────────────────────────────── */

static void fetch_all(struct workspace *workspace, struct command_ctx *ctx)
{
    uint64_t asks = workspace->asks;
    for (struct key_walk walk = { 0 };
         command_key_next(ctx->command, ctx->argc, ctx->argv, &walk);) {
        struct copy *copy = workspace_need(workspace, ctx->argv[walk.at]);
        if (copy != NULL && copy_is_there(workspace, copy)) {
            workspace_fetch_whole(workspace, copy);
        }
    }
    if (workspace->asks > asks && !workspace->must_fetch && run_await(workspace)) {
        shipping_run(&workspace->remote, ctx);
    } else {
        halt(workspace, ctx->reply);
    }
}

static void replay(struct workspace *workspace, struct command_ctx *ctx, struct slice call)
{
    const struct shipment *shipment = &workspace->shipments[workspace->next_shipment++];
    if (!slice_equal(shipment->call, call)) {
        workspace->must_fetch = true;
        halt(workspace, ctx->reply);
        return;
    }
    reply_replay(ctx->reply, shipment->reply);
    struct slice messages = shipment->messages;
    for (struct event event; event_next(&messages, &event);) {
        effects_add_message(ctx->effects, &event);
    }
}

/* Keyspace events would have to stand between those of the script's other calls. */
static bool may_defer(const struct workspace *workspace, const struct command_ctx *ctx)
{
    return ctx->is_scripted && workspace->remote.is_reply_unused && workspace->depth == 0 &&
           (ctx->command->flags & COMMAND_WRITE) != 0 && !workspace->batch->defers_nothing &&
           ctx->keyspace->event_classes == 0;
}

void shipping_send_deferred(struct workspace *workspace)
{
    for (uint32_t i = 0; workspace->deferred > 0 && i < workspace->parts_count; i++) {
        workspace->parts[i]->is_wanted |= workspace->parts[i]->shipped.size > 0;
    }
}

/* NULL: there is no room for it in this round. */
static struct shipment *shipment_add(struct workspace *workspace, const struct command_ctx *ctx,
                                     struct part *part, struct slice call)
{
    if (!part_ask(part, &(struct operation){ OPERATION_CALL, call, ctx->seed, ctx->is_scripted })) {
        return NULL;
    }
    if (workspace->shipments_count == workspace->shipments_capacity) {
        workspace->shipments_capacity = 2 * workspace->shipments_capacity + 8;
        workspace->shipments = mem_realloc(workspace->shipments,
                                           workspace->shipments_capacity * sizeof(struct shipment));
    }
    call.data = memcpy(arena_alloc(&workspace->arena, call.size), call.data, call.size);
    store_u32(buffer_reserve(&part->shipped, sizeof(uint32_t)), workspace->shipments_count);
    part->shipped.size += sizeof(uint32_t);
    workspace->shipments[workspace->shipments_count] = (struct shipment){ .call = call };
    return &workspace->shipments[workspace->shipments_count++];
}

struct slice shipping_encode(struct txns *txns, const struct command *command, uint32_t argc,
                             const struct slice *argv, struct writer writer)
{
    struct buffer *call = &txns->scratch;
    size_t size = forward_wire_call_size(command, argc, argv);
    call->size = 0;
    forward_wire_call_write(command, argc, argv, buffer_reserve(call, size));
    call->size = size;
    if (UNLIKELY(writer.origin != 0)) {
        event_append_writer(call, writer);
    }
    return buffer_slice(call);
}

static void ship(struct workspace *workspace, struct command_ctx *ctx, struct copy *copy)
{
    struct slice call =
        shipping_encode(workspace->txns, ctx->command, ctx->argc, ctx->argv, ctx->effects->writer);
    if (workspace->next_shipment < workspace->shipments_count) {
        replay(workspace, ctx, call);
        return;
    }
    if (copy->rent >= copy->cost) {
        fetch_all(workspace, ctx);
        return;
    }
    bool was_wanted = copy->part->is_wanted;
    struct shipment *shipment = shipment_add(workspace, ctx, copy->part, call);
    if (shipment == NULL) {
        halt(workspace, ctx->reply);
        return;
    }
    if (may_defer(workspace, ctx)) {
        shipment->is_deferred = workspace->has_shipped_write = true;
        shipment->reply = slice_from("_\r\n");
        workspace->deferred++;
        copy->part->is_wanted = was_wanted || copy->part->operations.size > TXN_STEP_BYTES / 2;
        copy->rent += REPLAY_COST;
        replay(workspace, ctx, shipment->call);
        return;
    }
    if (workspace->depth == 0 ? run_await(workspace) : run_await_or_guess(workspace)) {
        copy->rent += ROUND_COST;
        replay(workspace, ctx, shipment->call);
        return;
    }
    workspace->next_shipment++;
    copy->rent +=
        workspace->is_incomplete ? REPLAY_COST : ROUND_COST + REPLAY_COST * workspace->remote.calls;
    workspace->is_incomplete = true;
    if (ctx->is_scripted && workspace->depth == 0) {
        halt(workspace, ctx->reply);
    } else { /* what follows may go in the same round, unless it looks at this */
        workspace->unanswered++;
        reply_null(ctx->reply);
    }
}

/* ── commands in parts ───────────────────────────────────────────────────────────────────────── */

/* The replies of a command's parts, one behind the other. */
struct parts {
    struct workspace *workspace;
    struct command_ctx *ctx;
    struct buffer said;
    uint64_t unanswered; /* the workspace's, when it began */
};

/* Valid until the next part. */
static struct slice run_part(struct parts *parts, const struct command *command, uint32_t argc,
                             const struct slice *argv)
{
    struct command_ctx inner = *parts->ctx;
    struct reply reply;
    size_t before = parts->said.size;
    reply_begin_kept(&reply, &parts->said);
    inner.command = command;
    inner.argc = argc;
    inner.argv = argv;
    inner.reply = &reply;
    inner.has_first_key_hash = false;
    shipping_run(&parts->workspace->remote, &inner);
    reply_end(&reply);
    return slice_make(parts->said.data + before, parts->said.size - before);
}

static struct slice run_named(struct parts *parts, uint32_t id, struct slice key,
                              const struct slice *word)
{
    struct slice argv[] = { slice_from(command_at(id)->name), key, word != NULL ? *word : key };
    return run_part(parts, command_at(id), word != NULL ? 3 : 2, argv);
}

/* For a look that its client has not asked for: it is no keymiss. */
static struct slice run_probe(struct parts *parts, uint32_t id, struct slice key)
{
    size_t messages = parts->ctx->effects->messages.size;
    struct slice said = run_named(parts, id, key, NULL);
    if (!parts->ctx->effects->has_gap) {
        parts->ctx->effects->messages.size = messages;
    }
    return said;
}

static bool are_answered(const struct parts *parts)
{
    return parts->workspace->unanswered == parts->unanswered && !parts->workspace->remote.is_halted;
}

static bool is_error(struct slice resp)
{
    return resp.data[0] == '-';
}

static bool is_null(struct slice resp)
{
    return slice_equal(resp, slice_from("_\r\n")) || slice_equal(resp, slice_from("*-1\r\n"));
}

/* What follows the first line. */
static struct slice behind_head(struct slice resp)
{
    const char *rest = (const char *)memchr(resp.data, '\n', resp.size) + 1;
    return slice_make(rest, resp.size - (size_t)(rest - resp.data));
}

static int64_t integer_of(struct slice resp)
{
    int64_t number = 0;
    return resp.data[0] == ':' && text_to_i64(slice_make(resp.data + 1, resp.size - 3), &number)
               ? number
               : 0;
}

/* Each of the following answers and returns true, unless it lacks a reply. */

/* MGET, MSET, DEL ... */
static bool run_by_key(struct parts *parts)
{
    const struct command_ctx *ctx = parts->ctx;
    uint32_t step = (uint32_t)ctx->command->key_step;
    struct buffer values = { 0 };
    int64_t sum = 0;
    bool is_sum = false;
    for (uint32_t at = 1; at < ctx->argc; at += step) {
        struct slice argv[] = { ctx->argv[0], ctx->argv[at], ctx->argv[at + step - 1] };
        parts->said.size = 0;
        struct slice said = run_part(parts, ctx->command, 1 + step, argv);
        bool is_array = said.data[0] == '*' && values.size <= REPLY_VALUES_BYTES_MAX;
        buffer_append_slice(&values, is_array ? behind_head(said) : slice_from("_\r\n"));
        is_sum |= said.data[0] == ':';
        sum += integer_of(said);
    }
    bool is_whole = are_answered(parts);
    if (is_whole && values.size > REPLY_VALUES_BYTES_MAX) {
        reply_error(ctx->reply, "ERR values exceed maximum allowed size of a reply");
    } else if (is_whole && (ctx->command->flags & COMMAND_BY_KEY) != 0) {
        reply_array(ctx->reply, ctx->argc - 1);
        reply_replay(ctx->reply, buffer_slice(&values));
    } else if (is_whole && is_sum) {
        reply_integer(ctx->reply, sum);
    } else if (is_whole) {
        reply_ok(ctx->reply);
    }
    buffer_free(&values);
    return is_whole;
}

/* LMPOP, BLPOP ...: with each key alone, until one has something. */
static bool run_first(struct parts *parts)
{
    enum { OTHER_WORDS_MAX = 7 };
    const struct command_ctx *ctx = parts->ctx;
    struct key_walk keys = { 0 };
    (void)command_key_run(ctx->command, ctx->argc, ctx->argv, &keys);
    struct slice argv[OTHER_WORDS_MAX + 1];
    uint32_t behind = ctx->argc - keys.last - 1;
    if (keys.at + behind > OTHER_WORDS_MAX) {
        reply_error(ctx->reply, "ERR syntax error");
        return true;
    }
    memcpy(argv, ctx->argv, keys.at * sizeof(*argv));
    memcpy(argv + keys.at + 1, ctx->argv + keys.last + 1, behind * sizeof(*argv));
    if ((ctx->command->flags & COMMAND_MOVABLE_KEYS) != 0) {
        argv[keys.at - 1] = slice_from("1");
    }
    for (uint32_t at = keys.at;; at++) {
        argv[keys.at] = ctx->argv[at];
        struct slice said = run_part(parts, ctx->command, keys.at + 1 + behind, argv);
        if (!are_answered(parts)) {
            return false;
        }
        if (!is_null(said) || at == keys.last) {
            reply_replay(ctx->reply, said);
            return true;
        }
    }
}

/* Redis tells of the push first. */
static void swap_messages(struct buffer *messages, size_t first, size_t second)
{
    if (first < second && second < messages->size) {
        size_t size = second - first;
        char *moved = memcpy(mem_alloc(size), messages->data + first, size);
        memmove(messages->data + first, messages->data + second, messages->size - second);
        memcpy(messages->data + messages->size - size, moved, size);
        mem_free(moved);
    }
}

static bool run_move(struct parts *parts)
{
    const struct command_ctx *ctx = parts->ctx;
    bool has_ends = ctx->argc >= 5;
    bool pops_left = has_ends && slice_equal_nocase(ctx->argv[3], "left");
    bool pushes_left = !has_ends || slice_equal_nocase(ctx->argv[4], "left");
    bool is_list = !is_error(run_probe(parts, COMMAND_ID_llen, ctx->argv[2]));
    size_t messages = ctx->effects->messages.size;
    uint32_t pop = pops_left ? COMMAND_ID_lpop : COMMAND_ID_rpop;
    size_t target_size = parts->said.size;
    struct slice said = !are_answered(parts) ? ctx->argv[0]
                        : is_list            ? run_named(parts, pop, ctx->argv[1], NULL)
                                             : run_probe(parts, COMMAND_ID_llen, ctx->argv[1]);
    if (!are_answered(parts)) {
        return false;
    }
    if (said.data[0] != '$') {
        reply_replay(ctx->reply, integer_of(said) > 0 ? slice_make(parts->said.data, target_size)
                                 : is_error(said)     ? said
                                                      : slice_from("_\r\n"));
        return true;
    }
    struct buffer popped = parts->said;
    struct slice element = behind_head(said);
    size_t popped_at = ctx->effects->messages.size;
    element.size -= 2;
    parts->said = (struct buffer){ 0 };
    (void)run_named(parts, pushes_left ? COMMAND_ID_lpush : COMMAND_ID_rpush, ctx->argv[2],
                    &element);
    if (!ctx->effects->has_gap) {
        swap_messages(&ctx->effects->messages, messages, popped_at);
    }
    reply_bulk(ctx->reply, element);
    buffer_free(&popped);
    return true; /* whatever the push answers */
}

static bool run_smove(struct parts *parts)
{
    const struct command_ctx *ctx = parts->ctx;
    struct slice said = run_probe(parts, COMMAND_ID_scard, ctx->argv[1]);
    bool is_empty = integer_of(said) == 0;
    said = is_empty ? said : run_probe(parts, COMMAND_ID_scard, ctx->argv[2]);
    if (are_answered(parts) && !is_empty && !is_error(said)) {
        said = run_named(parts, COMMAND_ID_srem, ctx->argv[1], &ctx->argv[3]);
        is_empty = integer_of(said) == 0;
    }
    if (!are_answered(parts)) {
        return false;
    }
    reply_replay(ctx->reply, said);
    if (!is_empty && !is_error(said)) {
        (void)run_named(parts, COMMAND_ID_sadd, ctx->argv[2], &ctx->argv[3]);
    }
    return true;
}

/* XREAD, XREADGROUP. */
static bool run_streams(struct parts *parts)
{
    struct command_ctx *ctx = parts->ctx;
    uint32_t first = 0, count = 0, found = 0;
    if (!stream_keys_find(ctx->argc, ctx->argv, &first, &count)) {
        return false;
    }
    struct slice *argv = mem_alloc((first + 2) * sizeof(*argv));
    struct slice error = { 0 };
    memcpy(argv, ctx->argv, first * sizeof(*argv));
    for (uint32_t i = 0; i < count && error.size == 0; i++) {
        argv[first] = ctx->argv[first + i];
        argv[first + 1] = ctx->argv[first + count + i];
        struct slice said = run_part(parts, ctx->command, first + 2, argv);
        /* XREADGROUP checks all streams before it reads one. */
        parts->workspace->must_fetch |= is_error(said) && i > 0 && are_answered(parts) &&
                                        (ctx->command->flags & COMMAND_WRITE) != 0;
        error = is_error(said) ? said : error;
        parts->said.size -= is_null(said) ? said.size : 0;
        found += !is_null(said);
    }
    mem_free(argv);
    if (!are_answered(parts) || parts->workspace->must_fetch) {
        return false;
    }
    if (error.size > 0 || found == 0) {
        reply_replay(ctx->reply, error.size > 0 ? error : slice_from("*-1\r\n"));
    } else {
        reply_replay_named(ctx->reply, buffer_slice(&parts->said), found);
    }
    return true;
}

typedef bool parts_fn(struct parts *parts);

/* NULL: it cannot be taken apart. */
static parts_fn *parts_of(const struct command_ctx *ctx)
{
    switch (ctx->command->id) {
    case COMMAND_ID_lmpop:
    case COMMAND_ID_zmpop:
    case COMMAND_ID_blpop:
    case COMMAND_ID_brpop:
    case COMMAND_ID_blmpop:
    case COMMAND_ID_bzpopmin:
    case COMMAND_ID_bzpopmax:
    case COMMAND_ID_bzmpop:
        return run_first;
    case COMMAND_ID_lmove:
    case COMMAND_ID_blmove:
    case COMMAND_ID_rpoplpush:
    case COMMAND_ID_brpoplpush:
        return run_move;
    case COMMAND_ID_smove:
        return run_smove;
    default:
        return command_reads_streams(ctx->command)    ? run_streams
               : ctx->command->spread == SPREAD_SPLIT ? run_by_key
                                                      : NULL;
    }
}

static void run_in_parts(struct workspace *workspace, struct command_ctx *ctx, parts_fn *run)
{
    struct parts parts = { workspace, ctx, .unanswered = workspace->unanswered };
    workspace->depth++;
    if (!run(&parts)) {
        halt(workspace, ctx->reply);
    }
    workspace->depth--;
    buffer_free(&parts.said);
}

/* ── the way in ──────────────────────────────────────────────────────────────────────────────── */

/* READOUT key ALL: while all partitions are locked, each opens its view. */
static void run_readout(struct workspace *workspace, struct command_ctx *ctx)
{
    struct remote *remote = &workspace->remote;
    if (!readout_is_of_all(ctx->argc, ctx->argv) || !batch_is_wide(workspace->batch)) {
        reply_error(ctx->reply, "ERR READOUT cannot be a part of a transaction across groups");
        return;
    }
    uint64_t ticket = (workspace->batch->id.process ^ workspace->batch->id.number << 20) >> 1 | 1;
    for (uint32_t p = 0; p < ctx->keyspace->count; p++) {
        (void)remote->need_partition(remote, p, /* database= */ 0, /* needs_names= */ false);
    }
    for (uint32_t p = 0; p < ctx->keyspace->count && !remote->is_guessing; p++) {
        struct part *part = workspace_part(workspace, p);
        if (!part->has_readout) {
            (void)part_ask(part,
                           &(struct operation){ .kind = OPERATION_READOUT, .number = ticket });
            workspace->is_incomplete = true;
        }
    }
    readout_reply_begun(ctx, &workspace->batch->txns->shard->keyspace, 0, ctx->keyspace->count,
                        ticket);
}

static bool may_go_whole(const struct command_ctx *ctx)
{
    bool answers_version = db_knows_new_version(ctx) && (ctx->command->id == COMMAND_ID_setv ||
                                                         ctx->command->id == COMMAND_ID_getv);
    return !answers_version && ctx->command->id != COMMAND_ID_move &&
           ctx->command->id != COMMAND_ID_copy &&
           command_names_its_keys(ctx->command, ctx->argc, ctx->argv) &&
           command_encode_max(ctx->argc, ctx->argv) <= CALL_BYTES_MAX;
}

/* Only the names that match have to come. */
static void run_keys(struct workspace *workspace, struct command_ctx *ctx)
{
    if (!workspace_need_matches(workspace, ctx->argv[1])) {
        halt(workspace, ctx->reply);
        return;
    }
    workspace->has_matches = true;
    ctx->command->run(ctx);
    workspace->has_matches = false;
}

/* All keys of a script's call are asked for before it pauses. */
static void await_keys(struct workspace *workspace, const struct command_ctx *ctx)
{
    bool are_here = true;
    for (struct key_walk walk = { 0 };
         command_key_next(ctx->command, ctx->argc, ctx->argv, &walk);) {
        are_here &= workspace_want(workspace, ctx->argv[walk.at]);
    }
    if (!are_here) {
        (void)run_await_or_guess(workspace);
    }
}

/* A guess sends no call.  A preview shows what the calls are going to cost. */
static void guess_at(struct workspace *workspace, struct command_ctx *ctx, struct copy *there)
{
    if (ctx->is_scripted && workspace->remote.is_reply_unused && workspace->depth == 0) {
        reply_null(ctx->reply);
        return;
    }
    if (workspace->is_preview && there->state == COPY_THERE) {
        there->rent += ROUND_COST;
        if (there->rent >= there->cost) {
            workspace_fetch_whole(workspace, there);
        }
    }
    halt(workspace, ctx->reply);
}

static void run_by_its_keys(struct workspace *workspace, struct command_ctx *ctx)
{
    struct copy *there = NULL;
    uint32_t keys = 0, together = 0;
    if (ctx->is_scripted) {
        await_keys(workspace, ctx);
    }
    for (struct key_walk walk = { 0 }; command_key_next(ctx->command, ctx->argc, ctx->argv, &walk);
         keys++) {
        struct copy *copy = workspace_need(workspace, ctx->argv[walk.at]);
        if (copy != NULL && copy_is_there(workspace, copy)) {
            there = there != NULL ? there : copy;
            together += copy->part == there->part;
        }
    }
    if (UNLIKELY(workspace->remote.is_halted)) {
        halt(workspace, ctx->reply);
    } else if (LIKELY(there == NULL)) {
        ctx->command->run(ctx);
    } else if (workspace->remote.is_guessing) {
        guess_at(workspace, ctx, there);
    } else if (together == keys && may_go_whole(ctx)) {
        ship(workspace, ctx, there);
    } else if (keys > 1 && workspace->depth == 0 && together != keys && parts_of(ctx) != NULL) {
        run_in_parts(workspace, ctx, parts_of(ctx));
    } else {
        fetch_all(workspace, ctx);
    }
}

void shipping_run(struct remote *remote, struct command_ctx *ctx)
{
    struct workspace *workspace = (struct workspace *)remote;
    bool was_in_script = workspace->is_in_script;
    workspace->is_in_script = ctx->is_scripted;
    if (remote->is_halted) {
        halt(workspace, ctx->reply);
    } else if ((ctx->command->flags & (COMMAND_SCRIPT | COMMAND_TRANSACTION)) != 0) {
        ctx->command->run(ctx);
    } else if (UNLIKELY(ctx->command->id == COMMAND_ID_readout)) {
        run_readout(workspace, ctx);
    } else if (UNLIKELY(ctx->command->id == COMMAND_ID_keys) && batch_is_wide(workspace->batch)) {
        run_keys(workspace, ctx);
    } else {
        run_by_its_keys(workspace, ctx);
    }
    workspace->is_in_script = was_in_script;
}
