/*
 * monitor.h — the lines of MONITOR.
 *
 * The node that a client talks to writes the line, before the command runs, and the line goes to
 * the monitors of all nodes like a message.  Commands that manage the server are left out, and
 * passwords are replaced.
 */
#pragma once

#include "command/calls.h"

/* Appends the line for a call, whose keys stand with their database; false: it gets none. */
MUST_USE bool monitor_line(struct buffer *out, const struct call *call, uint32_t database,
                           const char *address, uint64_t time_us);
/* As a monitor gets it. */
void monitor_write(struct reply *reply, struct slice line);
