/*
 * commands.h — the functions and opcodes of this folder's commands.
 */
#pragma once

#define COMMAND_ROWS "types/generic/commands.def"
#include "command/declare.def"

#define COMMAND_ROWS "types/generic/database_commands.def"
#include "command/declare.def"

#define COMMAND_ROWS "types/generic/sort_commands.def"
#include "command/declare.def"
