/*
 * commands.h — the functions and opcodes of this folder's commands.
 */
#pragma once

#define COMMAND_ROWS "types/string/commands.def"
#include "command/declare.def"

#define COMMAND_ROWS "types/string/bit_commands.def"
#include "command/declare.def"
