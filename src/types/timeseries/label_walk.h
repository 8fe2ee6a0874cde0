/*
 * label_walk.h — a query by labels as a data command, for scripts and transactions in one group.
 *
 * The index of labels (label_index.h) knows nothing of uncommitted writes, and is built in slices.
 * So this walks all keys of the database at once, as KEYS does.
 */
#pragma once

#include "db/command_context.h"
#include "types/timeseries/label_result.h"

/* Runs the query of `ctx` for a user who may read what `reader` says. */
void label_walk_reply(struct command_ctx *ctx, struct label_reader reader);
