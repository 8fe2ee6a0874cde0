/*
 * series_emit.h — writes a time series, or a change of it, as commands that Redis takes too.
 */
#pragma once

#include "db/redis_command_writer.h"

emit_fn series_emit;
