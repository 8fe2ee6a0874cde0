/*
 * redis_files.h — notices the dump or log of a Redis or Valkey whose place this node takes.
 *
 * A node that founded a cluster beside them would look as if the data were gone, so it does not
 * start.  It does not load them either, because their server may still be running.  Any other node
 * logs them and goes on.  Nothing is written, so the next start decides alike.
 *
 * The printed commands leave a mark in the data directory until their import has succeeded.  With
 * that mark, a node that has data does not start either.
 *
 * Read next: config/config_redis.h.
 */
#pragma once

#include "config/config.h"

struct io;

/* Returns false if the node must not start.  Then `error` has the reason in one line, and `advice`
 * has lines with commands for a shell.  `command` is this process's own, from shell_word_append. */
[[nodiscard]] bool redis_files_check(const struct config *config, struct io *io, struct log *log,
                                     bool founds, struct slice command, struct buffer *error,
                                     struct buffer *advice);
/* Appends a space, and `word` in such a form that a POSIX shell reads it back. */
void shell_word_append(struct buffer *out, struct slice word);
