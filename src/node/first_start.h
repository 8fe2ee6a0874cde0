/*
 * first_start.h — keeps a node from serving an empty database in the place of data that exists: in
 * the files of a Redis, on a volume that is not mounted, in a directory that it would not load, or
 * in a cluster whose member it was.
 *
 * Read next: redis_files.h, founding_guard.h.
 */
#pragma once

#include "config/config.h"

#include <signal.h>

struct io;

/* Decides whether the node may start.  It runs before node_start, and gives up when `*stops` is no
 * longer 0.  `command` is this process's own, from shell_word_append.  Returns 1 if the node may
 * start, and 0 if it has given up.  Otherwise it returns a negative errno, with the reason in
 * `error`, and perhaps with commands for a shell in `advice`. */
[[nodiscard]] int first_start_check(const struct config *config, struct io *io, struct log *log,
                                    struct slice command, const volatile sig_atomic_t *stops,
                                    struct buffer *error, struct buffer *advice);
