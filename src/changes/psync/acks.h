/*
 * acks.h — tracks the offset that a Redis replica confirms with REPLCONF ACK, and derives its lag
 * from that.
 */
#pragma once

#include "base/buffer.h"

enum { ACKS_AWAITED = 16 };

/* The acknowledgements received from one Redis replica.  Initialise it with zeros. */
struct replica_acks {
    /* The received bytes of a command that is not complete yet.  This struct owns the buffer. */
    struct buffer input;
    bool has_any;
    uint64_t offset;
    /* The wall clock time up to which the replica is known to have all commits, or 0 if unknown. */
    uint64_t complete_ms;
    uint32_t count;
    struct {
        uint64_t offset, time_ms;
    } awaited[ACKS_AWAITED];
};

/* Parses bytes from the replica, records each REPLCONF ACK, and ignores other commands.  Returns
 * false if the bytes are malformed or a command is too long. */
[[nodiscard]] bool replica_acks_hear(struct replica_acks *acks, struct slice bytes);
/* Records that the replica will have all commits up to `time_ms` once it has acknowledged
 * `offset`. */
void replica_acks_await(struct replica_acks *acks, uint64_t offset, uint64_t time_ms);
