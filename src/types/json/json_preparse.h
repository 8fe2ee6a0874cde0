/*
 * json_preparse.h — the function that rows of commands.def name for their long arguments.
 */
#pragma once

#include "db/context.h"

command_preparse_fn json_preparse;
