/*
 * wrapped_pop.h — a pop as the last arguments of REDELIVER (types/generic/unsettled.h).
 */
#pragma once

#include "command/calls.h"

/* False: what follows the counted keys is no pop with COMMAND_TAKES and enough arguments. */
MUST_USE bool wrapped_pop_read(const struct command *command, uint32_t argc,
                               const struct slice *argv, struct call *out);
/* command_key_run: the counted keys, and then those of the pop. */
bool wrapped_key_run(const struct command *command, uint32_t argc, const struct slice *argv,
                     struct key_walk *walk);
