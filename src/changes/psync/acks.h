/*
 * acks.h — what a replica confirms with REPLCONF ACK, and how far behind that shows it to be.
 */
#pragma once

#include "base/buffer.h"
#include "base/compiler.h"

enum { ACKS_AWAITED = 16 };

/* All zero at first. */
struct replica_acks {
    struct buffer input; /* owned: the beginning of a command */
    bool has_any;
    uint64_t offset;
    uint64_t complete_ms; /* the replica has all commits up to this wall time; 0: unknown */
    uint32_t count;
    struct {
        uint64_t offset, time_ms;
    } awaited[ACKS_AWAITED];
};

/* Other commands are ignored.  False: the bytes are no commands, or too long ones. */
MUST_USE bool replica_acks_hear(struct replica_acks *acks, struct slice bytes);
/* A replica at this offset has all commits up to this time. */
void replica_acks_await(struct replica_acks *acks, uint64_t offset, uint64_t time_ms);
