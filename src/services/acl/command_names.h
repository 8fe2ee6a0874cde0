/*
 * command_names.h — the names by which a node's clients and scripts call commands, after the lines
 * `rename-command` of its configuration.
 *
 * Names are translated once, where a request comes in: behind the parsers of a connection, and in
 * redis.call.  All other code sees the real names of the command table.  So users' rules, the log,
 * other nodes, MONITOR and the statistics never learn a new name, and do not depend on one.
 *
 * A script uses the names of the node that runs it.  Only its effects are logged, so replicas with
 * different names still apply the same.
 *
 * A node without such lines has no `struct command_names`, and its pointers to one are NULL.
 */
#pragma once

#include "base/arena.h"
#include "base/buffer.h"
#include "command/command.h"

struct command_names;

struct command_names *command_names_new(void);
/* Frees `names`, which may be NULL. */
void command_names_free(struct command_names *names);

/* Gives the command that is now called `name` the name `new_name`, or hides it if that is empty.
 * Returns false, and appends the reason to `error`, if it cannot. */
[[nodiscard]] bool command_names_change(struct command_names *names, struct slice name,
                                        struct slice new_name, struct buffer *error);

/* Rewrites each word of a request that names a command, also inside commands that wrap others.  A
 * new name becomes the real one, and a name that was taken away becomes that of no command.  It
 * must run only once on a request, because two commands may have swapped their names. */
void command_names_translate(const struct command_names *names, struct arena *arena, uint32_t argc,
                             struct slice *argv);

/* Returns true if the command, or its container, has no name at all.  `names` may be NULL. */
bool command_names_hide(const struct command_names *names, const struct command *command);

/* Returns the place where the encoded reply to COMMAND is kept, since it depends on the names. */
struct buffer *command_names_cached_table(struct command_names *names, bool is_resp3);

/* Appends a line of text that is equal for nodes with equal names, which may be NULL.  It stands
 * for the new names by a hash under `key`, so nobody can try guesses against it. */
void command_names_describe(const struct command_names *names, uint64_t key, struct buffer *out);
