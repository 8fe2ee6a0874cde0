/*
 * block_links.h — the messages (block_wire.h) that are to go out, by link.
 *
 * What a turn of the loop has for a link travels in one frame.  A node talks to itself in the same
 * way, over BLOCK_LINK_SELF, so that neither side knows where the other one is.
 */
#pragma once

#include "wire/block_wire.h"

struct peers;
struct wait_entry;

static const uint64_t BLOCK_LINK_NONE = 0;
static const uint64_t BLOCK_LINK_SELF = UINT64_MAX;

struct block_link {
    struct block_link *next;
    uint64_t id; /* of peers.h, or BLOCK_LINK_SELF */
    struct buffer outbox;
    size_t held_bytes;           /* of that: the link had no room for them */
    struct wait_entry **entries; /* owned array: the places that it has in our queues, by slot */
    uint32_t entries_capacity;
};

struct block_links {
    struct block_link *first; /* owned */
};

/* NULL: nothing has gone over it. */
struct block_link *block_links_find(const struct block_links *links, uint64_t id);
struct block_link *block_links_open(struct block_links *links, uint64_t id);
/* With what it had not sent.  It has no entries any more. */
void block_links_close(struct block_links *links, struct block_link *link);
/* Something was written since the last flush, or is for this node. */
bool block_links_have_news(const struct block_links *links);
/* Puts what is for other nodes into frames, as far as their links have room. */
void block_links_flush(struct block_links *links, struct peers *peers);
