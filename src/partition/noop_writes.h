/*
 * noop_writes.h — answers a write that would change nothing like a read, without logging it.
 *
 * Workers poll empty queues, and clients spin on locks.  The table row of such a command has a
 * function, is_noop, that says in which state the command changes nothing.  Wherever a STRONG read
 * may be answered from that state, the command may be answered too, and nothing is logged.  The
 * command runs over an overlay that is then dropped, so it produces its usual reply and errors.
 *
 * - An expired key counts as a change, because removing it is one, and raises an event.
 * - A deletion is still logged if this node knows that a write of its keys is in flight.  A client
 *   that has given up on a write deletes the key to be rid of that write.
 * - A standby cluster refuses the write as usual.
 *
 * Read next: request/route/noop_write_as_read.c.
 */
#pragma once

#include "command/multi_exec_encoding.h"
#include "partition/shard.h"

struct noop_write {
    /* The command and its arguments as the client sent them. */
    struct call call;
    struct key_place place;
    uint64_t now_ms;
};

static inline bool command_is_deletion(const struct command *command)
{
    return (command->flags & (COMMAND_FREES | COMMAND_POPS)) == COMMAND_FREES;
}

/* Returns true if the write would change nothing in the state that the replica has applied, so that
 * it may be answered without logging. */
bool noop_write_holds(struct shard *shard, const struct replica *replica,
                      const struct noop_write *write);
/* Answers the client of a write for which noop_write_holds has returned true.  Returns false,
 * without answering, if corrupt memory was found. */
[[nodiscard]] bool noop_write_answer(struct shard *shard, const struct noop_write *write,
                                     const struct asker *client);
