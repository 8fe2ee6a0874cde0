/*
 * wrapped_pop.h — a pop as the last arguments of REDELIVER (types/generic/unsettled.h).
 */
#pragma once

#include "command/calls.h"

/* It takes elements out of a list, set or sorted set, and only its reply has them then. */
static inline bool command_takes_elements(const struct command *command)
{
    const uint32_t both = COMMAND_POPS | COMMAND_FREES;
    return (command->flags & both) == both && command->keys != KEYS_WRAPPED;
}

/* False: what follows the counted keys is no such pop, with as many arguments as it needs. */
MUST_USE bool wrapped_pop_read(const struct command *command, uint32_t argc,
                               const struct slice *argv, struct call *out);
/* command_key_run: the counted keys, and then those of the pop. */
bool wrapped_key_run(const struct command *command, uint32_t argc, const struct slice *argv,
                     struct key_walk *walk);
