/*
 * remote_key_hooks.h — the hooks through which an overlay reaches keys that are stored on other
 * nodes.
 *
 * The coordinator of a transaction across groups runs its commands over a keyspace of its own,
 * which holds copies of the keys that it has fetched.  The overlay calls the coordinator before
 * each key is read or changed.  If a key has not been fetched yet, a script may pause until it has.
 * Otherwise the command continues as if the key were missing.  Such an execution is only a guess,
 * which finds out what else to fetch, and is repeated.
 *
 * Read next: request/exec/txn/txn.h.
 */
#pragma once

#include "db/db.h"
#include "db/effect.h"

/* Special results that remote_steps.type returns in place of an enum kv_type. */
enum {
    REMOTE_NO_KEY = -1,
    /* The key's type has not arrived from its node yet, and the command's reply has already been
     * written. */
    REMOTE_HALTED = -2,
};

/* An element that a command such as LMOVE has taken from one key, and has yet to add to another. */
struct remote_move {
    struct slice element;
    /* The keyspace notifications that `take` produced.  The command publishes them at the right
     * place in its own order of events. */
    struct slice events;
    /* The buffer that holds `element` and `events`, owned by this struct. */
    struct buffer kept;
};

/* The operations by which a command that moves an element works on a large key that was not fetched
 * from its node.  Each `opcode` names a single-key command, which runs on that node. */
struct remote_steps {
    int (*type)(struct command_ctx *ctx, struct slice key);
    /* Removes move->element from the key, or else pops an element.  The remote reply becomes the
     * command's reply.  Returns false if no element was taken. */
    bool (*take)(struct command_ctx *ctx, uint32_t opcode, struct slice key,
                 struct remote_move *move);
    void (*put)(struct command_ctx *ctx, uint32_t opcode, struct slice key, struct slice element);
};

struct remote {
    /* Tells the coordinator that the key is needed.  Returns false if it has not been fetched; the
     * keyspace may then hold its name, but no value. */
    bool (*need_key)(struct remote *remote, struct effects_key key);
    /* Tells the coordinator that the number of the partition's keys is needed, or also their names.
     * Returns how many keys of the database exist besides those in the coordinator's keyspace. */
    uint64_t (*need_partition)(struct remote *remote, uint32_t partition, uint32_t database,
                               bool needs_names);
    /* Runs a command instead of ctx->command->run, so that it can be sent to the node that holds
     * its key. */
    void (*run)(struct remote *remote, struct command_ctx *ctx);
    const struct remote_steps *(*steps)(struct remote *remote, struct slice key);
    /* Runs the single-key command `call` for the running one, and writes its reply to call->reply.
     * Returns false if that reply is still missing, so that this execution will be repeated.  If
     * later calls depend on the reply, `is_awaited` must be true. */
    bool (*call)(struct remote *remote, struct command_ctx *call, bool is_awaited);
    /* Returns the offset that importing another cluster's data has added to the key versions of a
     * partition from which a key was fetched. */
    uint64_t (*version_offset)(const struct remote *remote, uint32_t partition);

    /* True if the fetched copies of all partitions share one table, so that no partition can be
     * scanned or counted as a whole. */
    bool shares_table;
    /* True if a needed key had not been fetched, so this execution only finds out what to fetch and
     * will be repeated. */
    bool is_guessing;
    /* True if the execution cannot continue even to find more keys to fetch, so all further calls
     * fail. */
    bool is_halted;
    /* True if the transaction's script was killed.  That counts even in an execution that would
     * otherwise be repeated. */
    bool is_killed;
    /* True if the script ignores the result of its current call, and so notices only an error. */
    bool is_reply_unused;
    /* True if a node that holds one of the keys has no memory left. */
    bool is_full;
    /* True if the partition of one of the keys belongs to a standby cluster. */
    bool is_standby;
    /* True if one of the keys is in a standby cluster's partition that currently refuses reads. */
    bool is_torn;
    /* True if a key watched for EXEC has changed or expired.  The WATCH conditions are checked on
     * the nodes that hold their keys. */
    bool is_watch_broken;
    /* True if an FCALL has run from a copy of its function library that was attached to the
     * request, and may be outdated. */
    bool has_attached_code;
    /* True if a script of the transaction has called TIME. */
    bool has_told_time;
    /* The time, in microseconds, that TIME returns to the transaction's scripts. */
    uint64_t time_us;
    /* The microseconds added to time_us, so that requests which are bundled into one transaction
     * get different times. */
    uint32_t later_us;
    /* True if time_us is not fixed yet, and fetched keys have arrived with a later time. */
    bool is_time_behind;
    /* The time that the transaction's scripts have spent paused, waiting for replies from other
     * nodes. */
    uint64_t paused_ns;
    /* The size of the key names and values that this attempt of the transaction has fetched. */
    uint64_t held_bytes;
    /* The amount up to which held_bytes may grow before free memory is measured again
     * (db/request_memory_limit.h). */
    uint64_t assured_bytes;
    /* The number of commands that scripts have called in this execution. */
    uint64_t calls;
    /* The number of commands that scripts called in this execution before it met a key that was not
     * fetched. */
    uint64_t calls_sure;
    /* The number of script calls that were already counted and shown to MONITOR, over all
     * executions of the transaction. */
    uint64_t calls_told;
};

static inline struct remote *remote_of(const struct command_ctx *ctx)
{
    return ctx->effects != NULL ? ctx->effects->remote : NULL;
}

/* Returns true if the command runs where all partitions are, which needs a cluster of one group. */
static inline bool command_sees_all_keys(const struct command_ctx *ctx)
{
    uint32_t count = ctx->effects != NULL ? ctx->effects->range.count : 0;
    return remote_of(ctx) == NULL && (count == 0 || count == ctx->keyspace->count);
}

static inline bool remote_need_key(const struct effects *effects, struct effects_key key)
{
    return LIKELY(effects->remote == NULL) || effects->remote->need_key(effects->remote, key);
}

static inline uint64_t remote_need_partition(const struct effects *effects, uint32_t partition,
                                             uint32_t database, bool needs_names)
{
    struct remote *remote = effects->remote;
    return remote != NULL ? remote->need_partition(remote, partition, database, needs_names) : 0;
}

static inline bool remote_shares_table(const struct effects *effects)
{
    return effects->remote != NULL && effects->remote->shares_table;
}

/* Returns the operations for working on a key on its own node, or NULL if the key is available
 * locally. */
static inline const struct remote_steps *remote_steps(const struct command_ctx *ctx,
                                                      struct slice key)
{
    struct remote *remote = remote_of(ctx);
    return UNLIKELY(remote != NULL) ? remote->steps(remote, key) : NULL;
}

/* Runs a prepared command of a transaction or a script, through the coordinator if the keys are on
 * other nodes, and otherwise directly. */
static inline void remote_or_here(struct command_ctx *ctx)
{
    struct remote *remote = remote_of(ctx);
    if (UNLIKELY(remote != NULL)) {
        remote->run(remote, ctx);
    } else {
        ctx->command->run(ctx);
    }
}

/* Returns the time for a script's TIME call, which must not be earlier than any write that the
 * script has read.  If keys with a later time arrived while the script was paused, it is stopped
 * and runs again with their time. */
static inline uint64_t remote_tell_time(struct remote *remote)
{
    if (remote->is_time_behind) {
        remote->is_guessing = remote->is_halted = true;
    } else {
        remote->has_told_time = true;
    }
    return remote->time_us + remote->later_us;
}

/* Returns true if the script's latest call is to be counted and shown to MONITOR.  That happens
 * once for each call, in the first execution that reaches it with all keys fetched. */
static inline bool remote_call_is_news(struct remote *remote)
{
    bool is_news = ++remote->calls > remote->calls_told && !remote->is_guessing;
    remote->calls_told += is_news;
    remote->calls_sure += !remote->is_guessing;
    return is_news;
}
