/*
 * caller.h — writes the argument that says who sent a script (common/script_caller.h).
 */
#pragma once

#include "services/common/script_caller.h"

/* False: in database 0 this client's script does without the argument. */
bool script_needs_caller(const struct host *host, struct conn *conn, const struct command *command);
/* What follows the mark for this client's scripts; it may be empty. */
struct slice script_caller_write(const struct host *host, struct conn *conn, bool is_numbered,
                                 struct arena *arena);
