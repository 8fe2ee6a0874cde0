/*
 * stream_request.h — what the commands of streams share: ids and ranges in requests, opening a
 * stream, and entries in answers.
 *
 * Read next: storage/values/stream.h.
 */
#pragma once

#include "base/compiler.h"
#include "command/command.h"
#include "storage/values/stream_lag.h"
#include "types/common/wait_condition.h"

/* ── reading requests: false when the error has been written ─────────────────────────────────── */

/* 5-3, or 5 for 5-missing_seq; nothing is written. */
MUST_USE bool stream_id_from_text(struct slice text, uint64_t missing_seq, struct stream_id *out);
MUST_USE bool args_stream_id(struct command_ctx *ctx, uint32_t at, struct stream_id *out);
/* $ is the stream's last id. */
MUST_USE bool args_stream_id_or_last(struct command_ctx *ctx, uint32_t at,
                                     const struct items_large *stream, struct stream_id *out);
/* The bounds of a range: ids, - and +, and "(" before an id that does not belong to it. */
MUST_USE bool args_stream_first(struct command_ctx *ctx, uint32_t at, struct stream_id *out);
MUST_USE bool args_stream_last(struct command_ctx *ctx, uint32_t at, struct stream_id *out);
/* Any of these but the last. */
MUST_USE bool args_stream_bound(struct command_ctx *ctx, uint32_t at, struct stream_id *out);
/* blocking_read of XREAD and XREADGROUP. */
MUST_USE bool xread_blocking_read(struct command_ctx *ctx, struct blocking *out);
void stream_id_error(struct command_ctx *ctx);
/* Of XGROUP and XINFO: too many words, or other ones. */
void stream_subcommand_error(struct command_ctx *ctx);

/* ── opening ─────────────────────────────────────────────────────────────────────────────────── */

/* The stream under a key, for reading; *out NULL: there is none.  False: WRONGTYPE was answered. */
MUST_USE bool db_stream(struct command_ctx *ctx, struct slice key, const struct items_large **out);
/* The same for changing it, in items->large.  db_items_end must follow. */
MUST_USE bool db_stream_edit(struct command_ctx *ctx, struct slice key, struct items *items);
/* Puts an empty stream there, if there is none. */
void stream_create(struct items *items);
/* A group of a stream that may not be there (NULL); with the error when there is none. */
MUST_USE bool stream_group_open(struct command_ctx *ctx, const struct items_large *stream,
                                struct slice key, struct slice name, struct stream_group *out);
/* False, with the error written: there cannot be another group, or a consumer of this name. */
MUST_USE bool stream_takes_group(struct command_ctx *ctx, const struct items_large *stream);
MUST_USE bool stream_takes_consumer(struct command_ctx *ctx, const struct items_large *stream,
                                    const struct stream_group *group, struct slice name);
void stream_no_group(struct command_ctx *ctx, struct slice key, struct slice name);
/* The consumer of this name, or what is to become one (number 0), seen now. */
struct stream_consumer stream_consumer_open(const struct command_ctx *ctx,
                                            const struct items_large *stream,
                                            const struct stream_group *group, struct slice name);

struct stream_lag stream_lag_open(const struct command_ctx *ctx, const struct items_large *stream);
/* One more delivery of an entry that had so many. */
uint64_t stream_times_more(const struct command_ctx *ctx, uint64_t times);

/* ── entries that were released (XNACK) ──────────────────────────────────────────────────────── */

/* The number of the consumer STREAM_NOBODY; 0: the group has none. */
uint64_t stream_nobody(const struct command_ctx *ctx, const struct items_large *stream,
                       const struct stream_group *group);
/* The name of a pending entry's owner; an empty one of nobody. */
struct slice stream_owner_name(const struct items_large *stream, const struct stream_group *group,
                               uint64_t owner, uint64_t nobody);

/* ── answering ───────────────────────────────────────────────────────────────────────────────── */

/* The entries of these ranks, the last one first when is_reverse. */
void reply_stream_entries(struct reply *reply, const struct items_large *stream, uint64_t rank,
                          uint64_t count, bool is_reverse);
/* The one with this id; false, and nothing is written: there is none. */
bool reply_stream_entry(struct reply *reply, const struct items_large *stream, struct stream_id id);
/* Adds to *bytes what an answer of these entries takes, at least until it is too much. */
void stream_measure(const struct items_large *stream, uint64_t rank, uint64_t count,
                    uint64_t *bytes);
