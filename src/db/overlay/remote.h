/*
 * remote.h — an overlay whose keys lie on other nodes.
 *
 * The coordinator of a transaction across groups runs its commands over a keyspace of its own,
 * which holds copies of the keys that it has fetched.  The overlay tells it of each key before that
 * is looked at or changed.  When one is not there yet, a script may pause until it is.  Otherwise
 * the command goes on as if it were missing; that run is only a guess, which finds out what else to
 * fetch, and is repeated.
 *
 * Read next: request/exec/txn/txn.h.
 */
#pragma once

#include "db/db.h"
#include "db/effect.h"

/* In place of an enum kv_type. */
enum {
    REMOTE_NO_KEY = -1,
    REMOTE_HALTED = -2, /* the type has not come, and the command was answered */
};

/* An element on its way from one key to another. */
struct remote_move {
    struct slice element;
    struct slice events; /* of `take`: the command publishes them when it is their turn */
    struct buffer kept;  /* owned: what those lie in */
};

/* What a command that moves an element does to a large key that has stayed where it lies.  The
 * opcode is of a command of that one key, which runs there. */
struct remote_steps {
    int (*type)(struct command_ctx *ctx, struct slice key);
    /* Takes move->element, or else pops one.  Its reply is the command's.  False: it got none. */
    bool (*take)(struct command_ctx *ctx, uint32_t opcode, struct slice key,
                 struct remote_move *move);
    void (*put)(struct command_ctx *ctx, uint32_t opcode, struct slice key, struct slice element);
};

struct remote {
    /* False: it has not been fetched.  The keyspace may hold its name, but no value. */
    bool (*need_key)(struct remote *remote, struct effects_key key);
    /* The partition's keys as a whole: their number, or also their names.  Returns how many of the
     * database there are beside those in the keyspace. */
    uint64_t (*need_partition)(struct remote *remote, uint32_t partition, uint32_t database,
                               bool needs_names);
    /* In the place of ctx->command->run: the command may run where its key lies. */
    void (*run)(struct remote *remote, struct command_ctx *ctx);
    const struct remote_steps *(*steps)(struct remote *remote, struct slice key);
    /* Of the import record of a partition from which a key was fetched. */
    uint64_t (*version_offset)(const struct remote *remote, uint32_t partition);

    /* The copies of all partitions share one table, so no partition can be looked at as a whole. */
    bool shares_table;
    bool is_guessing;       /* something was not there */
    bool is_halted;         /* not even a guess can go on: all further calls fail */
    bool is_killed;         /* its script was, which counts also in a guess */
    bool is_reply_unused;   /* of a script's call: it notices only an error */
    bool is_full;           /* a node that holds one of the keys has no memory left */
    bool is_standby;        /* the partition of one of the keys is a standby's */
    bool is_torn;           /* ... which refuses reads */
    bool is_watch_broken;   /* the conditions of EXEC were looked at where their keys lie */
    bool has_attached_code; /* a function has run from a copy of its library */
    bool has_told_time;     /* a script has called TIME ... */
    uint64_t time_us;       /* ... which answers this */
    uint32_t later_us;      /* than that, so that the requests of a bundle are told apart */
    bool is_time_behind;    /* that is not fixed yet, and keys have come with a later one */
    uint64_t paused_ns;     /* that its scripts have waited for rounds */
    uint64_t held_bytes;    /* of names and values that the attempt has gathered */
    uint64_t assured_bytes; /* for those (db/room.h) */
    uint64_t calls;         /* of this run, by scripts */
    uint64_t calls_sure;    /* of those, before it began to guess */
    uint64_t calls_told;    /* of all runs: so many were counted, and shown to MONITOR */
};

static inline struct remote *remote_of(const struct command_ctx *ctx)
{
    return ctx->effects != NULL ? ctx->effects->remote : NULL;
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

/* NULL: the key is here. */
static inline const struct remote_steps *remote_steps(const struct command_ctx *ctx,
                                                      struct slice key)
{
    struct remote *remote = remote_of(ctx);
    return UNLIKELY(remote != NULL) ? remote->steps(remote, key) : NULL;
}

/* Runs a prepared call of a transaction or a script. */
static inline void remote_or_here(struct command_ctx *ctx)
{
    struct remote *remote = remote_of(ctx);
    if (UNLIKELY(remote != NULL)) {
        remote->run(remote, ctx);
    } else {
        ctx->command->run(ctx);
    }
}

/* What a script has read was not written after the TIME that it is told next.  So one that has
 * paused runs again, with the time of its keys. */
static inline uint64_t remote_tell_time(struct remote *remote)
{
    if (remote->is_time_behind) {
        remote->is_guessing = remote->is_halted = true;
    } else {
        remote->has_told_time = true;
    }
    return remote->time_us + remote->later_us;
}

/* Behind a script's call: true once for each, in the first run in which it was no guess. */
static inline bool remote_call_is_news(struct remote *remote)
{
    bool is_news = ++remote->calls > remote->calls_told && !remote->is_guessing;
    remote->calls_told += is_news;
    remote->calls_sure += !remote->is_guessing;
    return is_news;
}
