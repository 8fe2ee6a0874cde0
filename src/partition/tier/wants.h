/*
 * wants.h — the cold values that a command is going to need, as far as its arguments name them.
 *
 * A wrong guess costs a read that nobody uses, or one that blocks.
 */
#pragma once

#include "command/command.h"

/* False: it looks at no value of a key that is there (db_look_head), or replaces it. */
bool wants_values(const struct command *command, uint32_t argc, const struct slice *argv);
/* These add a struct cold_key for each value that is cold. */
void wants_add_key(const struct keyspace *keyspace, struct slice key, struct buffer *keys);
/* Any arguments: those of a command that does not fit want nothing. */
void wants_add(const struct keyspace *keyspace, const struct command *command, uint32_t argc,
               const struct slice *argv, struct buffer *keys);
