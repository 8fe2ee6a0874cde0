/*
 * readout.h — what the coordinator of transactions across groups needs of READOUT (cmd_readout.c).
 */
#pragma once

#include "command/command.h"

extern const char readout_busy[];

/* READOUT key ALL. */
bool readout_is_of_all(uint32_t argc, const struct slice *argv);
/* A position without a stamp is left out. */
void readout_reply_begun(const struct command_ctx *ctx, uint32_t first, uint32_t count,
                         uint64_t ticket, struct position position);
