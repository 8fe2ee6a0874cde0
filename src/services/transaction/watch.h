/*
 * watch.h — what WATCH notes of a key, its token, and whether the key has changed since.
 *
 *   the key     token                                      it has not changed if
 *   exists      its version, as clients see it             it has that version
 *   a stream    WATCH_STREAM and its last write's index    only its groups have changed since
 *   is missing  WATCH_MISSING and the partition's index    no such key was written behind that
 *
 * The first is a fact of the partition, and any replica can tell it at apply.  For the other two a
 * node goes by what it has seen itself (kv_entry_touched, storage/kv/removals.h), and takes what it
 * has not seen for a change.  So a transaction with such a token runs once, in effects mode.
 *
 * Read next: calls.h, answer/watching.h.
 */
#pragma once

#include "command/calls.h"

bool watch_holds(struct command_ctx *ctx, struct slice key, uint64_t token);
