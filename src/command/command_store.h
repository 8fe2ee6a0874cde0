/*
 * command_store.h — reads that become writes when they are told where to STORE.
 *
 *   SORT  GEORADIUS  GEORADIUSBYMEMBER
 *
 * Without STORE such a request is another command, the one with _RO behind its name: it is answered
 * at once and stands in no log.  With it, the destination is a key somewhere among the options.
 *
 * SORT's patterns (BY w_*, GET w_*) make it look at keys that no argument names.  A tag in front of
 * the star ({user}w_*) says that they lie where the sorted key lies, as in Redis Cluster.
 *
 * For command.c.
 */
#pragma once

#include "command/command.h"

/* True for the commands above, and SORT_RO. */
bool command_may_store(const struct command *command);
/* The command that the request is about. */
const struct command *command_without_store(const struct command *command, uint32_t argc,
                                            const struct slice *argv);
/* command_key_run for them. */
bool stored_key_run(const struct command *command, uint32_t argc, const struct slice *argv,
                    struct key_walk *walk);
/* Which keys a command may look at: a SORT, by its patterns, more than it names. */
enum sort_reach { SORT_NAMED_KEYS, SORT_OWN_SLOT, SORT_ANY_SLOT };
enum sort_reach sort_reach(const struct command *command, uint32_t argc, const struct slice *argv);
