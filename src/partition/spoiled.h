/*
 * spoiled.h — a command has met a broken seal (storage/kv/kv_seal.h).
 *
 * Its reply is taken back, and its keys are spoiled as far as they may be wrong: nobody reads them
 * on this node until they are mended.
 *
 * Read next: verify.h.
 */
#pragma once

#include "base/seal.h"
#include "command/command.h"

COLD void spoiled_command(const struct command_ctx *ctx);

/* Runs a command on data; nothing that was made of damaged memory is answered. */
static inline void run_sealed(struct command_ctx *ctx)
{
    uint64_t broken = seals_broken;
    ctx->command->run(ctx);
    if (UNLIKELY(seals_broken != broken)) {
        spoiled_command(ctx);
    }
}
