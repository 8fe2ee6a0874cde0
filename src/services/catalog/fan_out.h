/*
 * fan_out.h — FUNCTION LOAD, RESTORE and DELETE of a client that sends them to every master.
 *
 * In Redis Cluster each master has its own libraries.  Here all share one catalog, so only the
 * first copy of such a command changes it, and the others have to succeed as well.
 */
#pragma once

#include "command/calls.h"

/* Gives a LOAD or RESTORE that would refuse an existing library the policy MERGE. */
void fan_out_rewrite(const struct command *command, uint32_t *argc, const struct slice **argv,
                     struct arena *arena);
/* Turns the refusal of a DELETE whose library is gone into OK.  `reply` is in RESP3. */
void fan_out_forgive(struct buffer *reply);
