/*
 * commands.h — the functions and opcodes of this folder's commands.
 */
#pragma once

#define COMMAND_ROWS "types/zset/commands.def"
#include "command/declare.def"

#define COMMAND_ROWS "types/zset/geo_commands.def"
#include "command/declare.def"
