/*
 * outbox.h — raft's messages to other members, collected into one frame a member.
 *
 * All groups of a node put theirs into the same outboxes; outboxes_send makes a frame of each
 * (raft_wire.h).  A message for a member that cannot be reached is lost, like any may be: raft
 * sends again.
 */
#pragma once

#include "base/buffer.h"
#include "base/limits.h"
#include "cluster/raft/raft_message.h"

struct peers;
struct replica;

enum { PEER_FRAME_RAFT = 1 }; /* kinds 1-9: RAFT channel; body: messages */

struct outbox {
    uint64_t node;
    struct buffer bytes; /* owned: messages, encoded */
};

struct outboxes {
    struct peers *peers; /* borrowed */
    struct outbox items[MEMBERS_MAX];
    uint32_t count;
};

/* Adds a message, and the entries it names from the replica's window. */
void outboxes_post(struct outboxes *outboxes, const struct replica *replica,
                   const struct raft_message *message);
/* Puts what was collected into frames (peers_flush sends them). */
void outboxes_send(struct outboxes *outboxes);
void outboxes_deinit(struct outboxes *outboxes);
