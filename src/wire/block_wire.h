/*
 * block_wire.h — what a node with waiting clients and the leader of their keys tell each other.
 *
 * A frame holds messages, one behind the other.  Each begins with its type (u8) and the id (varint)
 * that the client's node gave to one key of one waiter:
 *
 *   to the leader   ENTER    a place in the key's queue, with the condition
 *                   AGAIN    READY came to nothing: it goes back to its place
 *                   LEAVE
 *                   WITHDRAW the standing pop that came with ENTER is not to run any more
 *   from it         EMPTY    the answer to ENTER: the key has nothing
 *                   BEHIND   the answer to ENTER: what the key has is kept for others
 *                   READY    the answer to ENTER, or later: now is the time to run the command
 *                   OUTCOME  the end of a standing pop (request/exec/block/standing.h)
 *
 * The lower half of an id is its slot, which a node uses again only after LEAVE.
 *
 * Pure.  The bytes: docs/internals/FORMAT-WIRE.md.
 */
#pragma once

#include "base/buffer.h"
#include "types/generic/blocking.h"

enum { PEER_FRAME_BLOCK = 70 }; /* CLIENT channel */

enum block_message_type {
    BLOCK_ENTER = 1,
    BLOCK_AGAIN = 2,
    BLOCK_LEAVE = 3,
    BLOCK_EMPTY = 4,
    BLOCK_BEHIND = 5,
    BLOCK_READY = 6,
    BLOCK_WITHDRAW = 7, /* these two need FEATURE_STANDING_POPS */
    BLOCK_OUTCOME = 8,
};

struct block_message {
    enum block_message_type type;
    uint64_t id;
    /* ENTER */
    struct wait_condition condition; /* borrows from the frame */
    bool is_first;                   /* the client has not begun to wait for this key */
    uint64_t client, seq;            /* of a request that its client numbers; else 0 */
    struct slice call;               /* of a standing pop (forward_wire.h); size 0: none */
    uint64_t sender, number, floor;  /* its origin */
    /* EMPTY, BEHIND, READY */
    struct stream_id after; /* the condition's, with "$" resolved */
    /* OUTCOME */
    struct slice resp; /* null if it has not run; size 0: too long for this way */
    uint64_t index;    /* of the log: it is no later */
};

static inline uint32_t block_slot(uint64_t id)
{
    return (uint32_t)id;
}

static inline bool block_is_for_leader(const struct block_message *message)
{
    return message->type <= BLOCK_LEAVE || message->type == BLOCK_WITHDRAW;
}

void block_message_write(const struct block_message *message, struct buffer *to);
/* Takes the first message off untrusted bytes; false: they do not begin with one. */
MUST_USE bool block_message_read(struct slice *bytes, struct block_message *out);
