/*
 * spoiled.h — a command has met a broken seal (storage/kv/kv_seal.h).
 *
 * Its reply is taken back, and its keys are spoiled as far as they may be wrong: nobody reads them
 * on this node until they are mended.
 *
 * Effects that were kept for a later entry (pieces, prepared transactions) may concern any key.  If
 * they are damaged the whole partition is spoiled: a member fetches it, and a lone node's files
 * have it at the next start.
 *
 * Read next: verify.h.
 */
#pragma once

#include "base/seal.h"
#include "command/command.h"
#include "io/linux/io_standby.h"

struct shard;

extern const char spoiled_try_again[];
/* For a read that has just counted a broken seal: that, or why it has not got a cold value. */
const char *spoiled_error(const struct keyspace *keyspace);

COLD void spoiled_command(const struct command_ctx *ctx);
/* It could not apply the entry with this index. */
COLD void spoiled_partition(struct shard *shard, uint32_t partition, uint64_t index);

/* Runs a command on data; nothing that was made of damaged memory is answered.  While one runs
 * that may take long, the standby tells other nodes so. */
static inline void run_sealed(struct io_standby *standby, struct command_ctx *ctx)
{
    uint64_t broken = seals_broken;
    if ((ctx->command->flags & COMMAND_FAST) != 0 && ctx->argc <= 2) {
        ctx->command->run(ctx);
    } else {
        io_standby_lend(standby);
        ctx->command->run(ctx);
        io_standby_take_back(standby);
    }
    if (UNLIKELY(seals_broken != broken)) {
        spoiled_command(ctx);
    }
}
