/*
 * label_walk.c — see label_walk.h.
 */
#include "types/timeseries/label_walk.h"

#include "base/mem.h"
#include "command/command.h"
#include "types/timeseries/commands.h"
#include "types/timeseries/series_command_helpers.h"
#include "types/timeseries/series_steps.h"

enum { WALK_STEP = 256, WALK_ROOM = 2 * (WALK_STEP + KV_SCAN_SLACK) };
/* The reply is copied, and a script converts it, all without a pause. */
static const struct label_budget budget = { .bytes_max = REPLY_VALUES_BYTES_MAX / 4 };

struct walk {
    struct command_ctx *ctx;
    struct label_query query;
    uint32_t database;
    struct buffer partial;
};

static void walk_free(struct walk *walk)
{
    label_query_free(&walk->query);
    buffer_free(&walk->partial);
}

/* Appends the sized keys of the series among a partition's next entries.  They are copied, because
 * reading a value from disk replaces its entry. */
static void list_series(const struct walk *walk, uint32_t partition, uint64_t *position,
                        struct buffer *keys)
{
    const struct command_ctx *ctx = walk->ctx;
    const struct kv_entry *entries[WALK_ROOM];
    uint32_t count = ctx->effects != NULL
                         ? effects_scan(ctx->effects, partition, walk->database, position,
                                        WALK_STEP, entries, WALK_ROOM)
                         : kv_scan_database(ctx->keyspace->partitions[partition], walk->database,
                                            position, WALK_STEP, entries, WALK_ROOM);
    for (uint32_t i = 0; i < count; i++) {
        if (!kv_entry_is_gone(entries[i], db_expired_ms(ctx)) &&
            kv_entry_type(entries[i]) == KV_TIMESERIES &&
            database_of(kv_entry_key(entries[i])) == walk->database) {
            buffer_append_sized(keys, kv_entry_key(entries[i]));
        }
    }
}

static const char *add_if_matching(struct walk *walk, struct slice key)
{
    const struct kv_entry *entry = db_look(walk->ctx, key);
    if (series_entry_error(entry) != NULL) {
        return NULL;
    }
    struct series series = series_of(kv_entry_large(entry));
    struct series_query *range = &walk->query.range;
    if (!label_filter_matches(&walk->query.filter, series_labels(&series), /* pace= */ NULL)) {
        return NULL;
    }
    range->has_open_bucket =
        range->wants_open_bucket &&
        series_latest(walk->ctx, key, &range->open_bucket) == SERIES_PEEK_FOUND;
    return label_result_add(&walk->query, key,
                            walk->query.kind != LABEL_QUERY_NAMES ? &series : NULL, budget,
                            &walk->partial);
}

static const char *walk_all(struct walk *walk)
{
    CLEANUP(buffer_free) struct buffer keys = { 0 };
    const char *error = NULL;
    uint64_t position = 0;
    for (uint32_t partition = 0; partition < walk->ctx->keyspace->count && error == NULL;
         partition += position == 0) {
        keys.size = 0;
        list_series(walk, partition, &position, &keys);
        for (struct wire in = wire_of(buffer_slice(&keys)); in.left.size > 0 && error == NULL;) {
            error = add_if_matching(walk, wire_text(&in));
        }
    }
    return error;
}

/* The reply is made apart, because a transaction cannot retract a part of its own. */
static const char *walk_reply(struct walk *walk, struct label_reader reader)
{
    CLEANUP(buffer_free) struct buffer said = { 0 };
    struct slice partial = buffer_slice(&walk->partial);
    struct reply reply;
    reply_begin_kept(&reply, &said);
    const char *error = label_result_reply(&walk->query, &partial, 1, reader, budget, &reply);
    if (error == NULL) {
        reply_end(&reply);
        reply_replay(walk->ctx->reply, buffer_slice(&said));
    }
    return error;
}

void label_walk_reply(struct command_ctx *ctx, struct label_reader reader)
{
    if (!command_sees_all_keys(ctx)) {
        reply_error(ctx->reply, "ERR TSDB: with several groups, a query by labels cannot run in a "
                                "script or before a write; send it alone");
        return;
    }
    CLEANUP(walk_free) struct walk walk = { .ctx = ctx };
    uint32_t argc = command_scope(ctx->argc, ctx->argv, &walk.database);
    /* In a transaction the command's name has become its opcode. */
    struct slice *argv = memcpy(mem_alloc(argc * sizeof(*argv)), ctx->argv, argc * sizeof(*argv));
    argv[0] = slice_from(ctx->command->name);
    const char *error = label_query_read(argc, argv, &walk.query);
    error = error != NULL ? error : walk_all(&walk);
    (void)series_refuses(ctx, error != NULL ? error : walk_reply(&walk, reader));
    mem_free(argv);
}

static bool may_read_any(void *, struct slice)
{
    return true;
}

/* The client's node hands a query to request/exec/query, unless it is in a transaction of a user
 * who may read all keys (request/front/search_requests.c). */
void ts_query_command(struct command_ctx *ctx)
{
    if (ctx->other_calls != NULL && command_has(ctx, FEATURE_ATOMIC_LABELS)) {
        label_walk_reply(ctx, (struct label_reader){ may_read_any, NULL });
    } else {
        reply_errorf(ctx->reply, "ERR '%s' is not allowed here", ctx->command->name);
    }
}
