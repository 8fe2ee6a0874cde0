/*
 * relay_wire.h — what the relays of two nodes say to each other.  Pure.
 *
 * The bodies of a link's PUSH frames are one stream of items, cut anywhere.  An item is
 *
 *   u32 size of the rest, u8 type, three varints, bytes
 *
 * and which of the numbers count depends on its type.  A PUSH_AHEAD frame is one COMMITTED that
 * passes the stream.
 */
#pragma once

#include "base/buffer.h"
#include "base/compiler.h"
#include "base/limits.h"

struct kv_block;

enum { PEER_FRAME_PUSH = 80, PEER_FRAME_PUSH_AHEAD = 81 }; /* CLIENT channel */

/* The records of one append share their index.  A position is the index, shifted by this, plus the
 * number of records with the same index before it. */
enum { RELAY_RECORD_BITS = 20 };

/* Never renumber. */
enum relay_type {
    /* In both directions. */
    RELAY_SYNC =
        1, /* round, the id of the process: is answered when all before it has been dealt with */
    RELAY_SYNCED = 2, /* round; to the node that dialed also the sender's own round */
    /* From the node that dialed, which listens. */
    RELAY_COUNT = 3, /* topic_kind, subscribers; the name */
    RELAY_ASK = 10,  /* group, position: for the ENTRYs behind it, and a QUIET */
    /* To it. */
    RELAY_QUIET = 4,     /* group, position, before: no entry between the two has messages */
    RELAY_EVENTS = 5,    /* serial, or 0; events (services/push/push.h) */
    RELAY_ENTRY = 6,     /* the same as QUIET, and the messages of the entry at the position */
    RELAY_COMMITTED = 7, /* group, position: an entry with messages, to who applies it */
    RELAY_AFTER = 8,     /* group, position: the events that follow wait for that entry */
    RELAY_MISSED = 9,    /* node, teller, its round: the one has missed a message of the other */
    RELAY_CHANGES = 11,  /* group, position, since: the keys that an entry has changed.  The sender
                            has left out no entry behind `since` */
    RELAY_LED = 12, /* an ENTRY from the leader of one of several groups: it waits behind AFTERs */
    /* The rest, and serials, need FEATURE_RESENT_MESSAGES.  A serial counts the PUBLISHes of the
     * sender's process, so that the receiver can drop one that comes again.
     *
     * The sender has no link with the node that this item names.  A listener sends it as a
     * question, and gets it back if the same holds there. */
    RELAY_LOST = 13,
    /* Invalidations that were redirected to the listener's clients may have been lost. */
    RELAY_STALE = 14,
};

struct relay_item {
    enum relay_type type;
    uint64_t numbers[3];
    struct slice bytes;
    struct kv_block *block; /* borrowed: its text is `bytes` (services/push/push.h); or NULL */
};

static inline bool relay_item_is_long(const struct relay_item *item)
{
    return item->bytes.size > ENTRY_BYTES_MAX;
}

void relay_item_append(struct buffer *out, const struct relay_item *item);
/* All but its bytes. */
void relay_item_append_head(struct buffer *out, const struct relay_item *item);
/* Reads the head of the first item of untrusted bytes, and returns its size; 0: it is incomplete or
 * malformed.  out->bytes may reach beyond the stream. */
size_t relay_item_head(struct slice stream, struct relay_item *out);

enum relay_read { RELAY_READ_ITEM, RELAY_READ_MORE, RELAY_READ_MALFORMED };
/* Takes the first item off untrusted bytes. */
MUST_USE enum relay_read relay_item_next(struct slice *stream, struct relay_item *out);
