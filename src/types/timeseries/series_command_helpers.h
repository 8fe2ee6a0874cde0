/*
 * series_command_helpers.h — how the commands of time series open their keys, and the parts of
 * their replies.
 */
#pragma once

#include "db/db.h"
#include "types/timeseries/series_arguments.h"

/* Returns the command's arguments from argv[at] on. */
static inline struct series_words series_words_at(const struct command_ctx *ctx, uint32_t at)
{
    return series_words_from((struct series_words){ ctx->argv, ctx->argc }, at);
}

/* Replies with the error unless it is NULL.  Returns true if it has replied. */
bool series_refuses(struct command_ctx *ctx, const char *error);
extern const char series_wrong_type[];
/* Returns the error for a key whose entry is NULL or no time series, and otherwise NULL. */
const char *series_entry_error(const struct kv_entry *entry);
/* Opens an existing series for reading.  Returns false after replying with an error. */
[[nodiscard]] bool series_open(struct command_ctx *ctx, struct slice key, struct series *out);
/* Returns false if the command must not add a sample at `time`, because that is a slip which would
 * erase the series. */
bool series_admits(const struct command_ctx *ctx, const struct series *series, uint64_t time);

/* Writes a sample's value: a double, which in RESP2 is a status such as 1.5E-1 or NaN. */
void series_reply_value(struct reply *reply, double value);
void series_reply_sample(struct reply *reply, struct series_sample sample);
/* Writes encoded labels as a map, and in RESP2 as an array of pairs. */
void series_reply_labels(struct reply *reply, struct slice labels);
