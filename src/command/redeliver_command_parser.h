/*
 * redeliver_command_parser.h — parses the pop command that REDELIVER carries as its last arguments
 * (types/generic/unacked_pop_record.h).
 */
#pragma once

#include "command/multi_exec_encoding.h"

/* Reads the pop command that follows REDELIVER's own keys.  Returns false unless it pops from a
 * list, set or sorted set (COMMAND_TAKES) and has enough arguments. */
[[nodiscard]] bool wrapped_pop_read(const struct command *command, uint32_t argc,
                                    const struct slice *argv, struct call *out);
/* Implements command_key_run for REDELIVER: yields its own keys, and then the keys of the pop that
 * it carries. */
bool wrapped_key_run(const struct command *command, uint32_t argc, const struct slice *argv,
                     struct key_walk *walk);
