/*
 * noop_writes.h — a write that changes nothing is answered as a read.
 *
 * Workers poll empty queues, and clients spin on locks.  The row of such a command says on which
 * state it changes nothing (is_noop).  Where a STRONG read may be answered from that state, so may
 * the command, and nothing is logged.  It runs over an overlay that is dropped, so its reply and
 * its errors are its own.
 *
 *   an expired key    counts as a change: removing it is one, and has an event
 *   a deletion        is logged behind a write of its keys that this node knows to be under way.
 *                     A client that has given up on a write deletes the key to be rid of it
 *   a standby         refuses the write as ever
 *
 * Read next: request/route/noop.c.
 */
#pragma once

#include "command/calls.h"
#include "partition/shard.h"

struct noop_write {
    struct call call; /* as its client sent it */
    struct key_place place;
    uint64_t now_ms;
};

static inline bool command_is_deletion(const struct command *command)
{
    return (command->flags & (COMMAND_FREES | COMMAND_POPS)) == COMMAND_FREES;
}

/* Whether it changes nothing on what the replica has applied. */
bool noop_write_holds(struct shard *shard, const struct replica *replica,
                      const struct noop_write *write);
/* Then this answers its client.  False: memory is damaged, and nothing was answered. */
MUST_USE bool noop_write_answer(struct shard *shard, const struct noop_write *write,
                                const struct asker *client);
