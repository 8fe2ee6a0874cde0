/*
 * info.h — what the front has to know of INFO.
 */
#pragma once

#include "command/command.h"

/* True: this INFO needs counts from other nodes first, and the connection is suspended. */
bool info_waits(struct host *host, struct conn *conn, uint32_t argc, const struct slice *argv);
