/*
 * monitor.h — the lines of MONITOR.
 *
 * The node that a client talks to writes the line, before the command runs; the node that runs a
 * script, those of its calls.  They go to the monitors of all nodes like messages.
 * Commands that manage the server are left out, and
 * passwords are replaced.
 */
#pragma once

#include "command/calls.h"
#include "services/push/push.h"

static inline bool monitor_is_on(const struct keyspace *keyspace)
{
    return keyspace->push != NULL && keyspace->push->topics.counts[TOPIC_MONITOR].topics > 0;
}
/* Sends the line for a call, whose keys stand with their database. */
void monitor_show(const struct keyspace *keyspace, const struct call *call, uint32_t database,
                  const char *address, uint64_t time_us);
/* As a monitor gets it. */
void monitor_write(struct reply *reply, struct slice line);
