/*
 * relay_wire.h — what the relays of two nodes say to each other.  Pure.
 *
 * The bodies of a link's PUSH frames are one stream of items, cut anywhere.  An item is
 *
 *   u32 size of the rest, u8 type, three varints, bytes
 *
 * and which of the numbers count depends on its type.
 */
#pragma once

#include "base/buffer.h"
#include "base/compiler.h"

enum { PEER_FRAME_PUSH = 80 }; /* CLIENT channel */

/* The records of one append share their index.  A position is the index, shifted by this, plus the
 * number of the partition's records with the same index before it. */
enum { RELAY_RECORD_BITS = 20 };

/* Never renumber. */
enum relay_type {
    /* In both directions. */
    RELAY_SYNC = 1,   /* round: is answered when all before it has been dealt with */
    RELAY_SYNCED = 2, /* round */
    /* From the node that dialed, which listens. */
    RELAY_COUNT = 3, /* topic_kind, subscribers; the name */
    /* To it. */
    RELAY_APPLIED = 4,   /* varints: the position of the sender in each partition */
    RELAY_EVENTS = 5,    /* events (command/push/push.h) */
    RELAY_ENTRY = 6,     /* partition, position, since: the events of an entry, to who does not hold
                            it.  The sender has left out no entry behind `since` */
    RELAY_COMMITTED = 7, /* partition, position: an entry with messages, to who holds it */
    RELAY_AFTER = 8,     /* partition, position: the events that follow wait for that entry */
    RELAY_MISSED = 9,    /* node, teller: the one has missed a message of the other */
};

struct relay_item {
    enum relay_type type;
    uint64_t numbers[3];
    struct slice bytes;
};

void relay_item_append(struct buffer *out, const struct relay_item *item);

enum relay_read { RELAY_READ_ITEM, RELAY_READ_MORE, RELAY_READ_MALFORMED };
/* Takes the first item off untrusted bytes. */
MUST_USE enum relay_read relay_item_next(struct slice *stream, struct relay_item *out);
