/*
 * series_steps.h — how a command on a time series reaches the other end of a rule.
 *
 * Each end names the other in its links (series_rules.h), and a rule is *live* only while both
 * agree.  So nothing has to be done when an end is deleted, expires or is copied.
 *
 * The other end may be a long series on another node.  So a command is cut into *steps*, which are
 * commands on one key that the coordinator of a transaction can send there (remote.call):
 *
 *   TS._PEEK key                          replies with the links, or with the key's error
 *   TS._PEEK key found command key ...    runs a read, given what was found at the other end
 *   TS._STEP key RUN command key ...      runs a write of samples, and replies with an array of its
 *                                         reply and its changes (series_compaction.h)
 *   TS._STEP key BUCKETS source changes   applies changes without names, if that is its source
 *   TS._STEP key LINKS links [for-redis]  replaces the links (series_emit.c)
 */
#pragma once

#include "db/overlay/remote_key_hooks.h"
#include "storage/series/series_rules.h"

enum series_peek {
    SERIES_PEEK_FOUND,
    SERIES_PEEK_NOTHING,
    /* The key holds another type. */
    SERIES_PEEK_WRONG_TYPE,
    /* Another node has yet to answer.  The command will run again, and now replies with
     * anything. */
    SERIES_PEEK_PENDING,
};

/* Returns true if the command runs at a coordinator, where its own key needs a step too. */
static inline bool series_is_remote(const struct command_ctx *ctx)
{
    return remote_of(ctx) != NULL;
}

/* The next three functions may be called only by commands with COMMAND_OTHER_KEYS in their effect.
 * This one appends the links of `key` to `out`. */
enum series_peek series_peek_links(struct command_ctx *ctx, struct slice key, struct buffer *out);
/* Appends only the live links. */
enum series_peek series_live_links(struct command_ctx *ctx, struct slice key, struct buffer *out);
/* Finds what LATEST adds to the series `key`: the open bucket of the rule that fills it. */
enum series_peek series_latest(struct command_ctx *ctx, struct slice key,
                               struct series_sample *out);

void series_store_links(struct command_ctx *ctx, struct slice key, struct slice links);
/* Gives the other ends of its live rules the new name of a series that was just renamed.  It needs
 * all partitions. */
void series_relink(struct command_ctx *ctx, struct slice from, struct slice to);
/* Applies the changes of the source `key` to its destinations. */
void series_deliver(struct command_ctx *ctx, struct slice key, struct slice changes);

/* These run the command of `ctx` at a coordinator. */
void series_write_in_steps(struct command_ctx *ctx);
void series_read_in_step(struct command_ctx *ctx, struct slice found);

/* ── the commands that steps run ─────────────────────────────────────────────────────────────── */

/* Runs TS.ADD, TS.MADD, TS.INCRBY, TS.DECRBY or TS.DEL.  The changes of destinations are appended
 * to `outbox`, or are delivered if that is NULL. */
void series_write_samples(struct command_ctx *ctx, struct buffer *outbox);
/* Runs TS.INFO, for which `found` is the live links.  Or runs TS.GET, TS.RANGE or TS.REVRANGE, for
 * which it is empty or the struct series_sample of series_latest. */
void series_read(struct command_ctx *ctx, struct slice found);
