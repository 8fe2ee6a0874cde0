/*
 * readout.h — what the clients of READOUT (cmd_readout.c) and the coordinator of transactions
 * across groups need of it.
 */
#pragma once

#include "command/command.h"

enum { READOUT_EMPTY_PAUSE_MS = 1 }; /* after a piece that had nothing yet */

extern const char readout_busy[];

/* READOUT key ALL. */
bool readout_is_of_all(uint32_t argc, const struct slice *argv);
/* A position without a stamp is left out. */
void readout_reply_begun(const struct command_ctx *ctx, uint32_t first, uint32_t count,
                         uint64_t ticket, struct position position);
