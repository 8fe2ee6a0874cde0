/*
 * commands.h — the functions and opcodes of this folder's commands.
 */
#pragma once

#define COMMAND_ROWS "types/tdigest/commands.def"
#include "command/declare.def"
