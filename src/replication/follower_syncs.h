/*
 * follower_syncs.h — WAITAOF: how much of a leader's logs its followers have synced.
 *
 * Without `appendfsync always` a follower acknowledges entries that it has only written.  So the
 * leader asks:
 *
 *   leader                               follower
 *   SYNC_ASK positions   ────────────>   keeps those that its logs contain, and syncs
 *   SYNC_TELL positions  <────────────
 *
 * A position is u16 group, u64 term and u64 index.  The follower checks each, because it may have
 * lost power since its acknowledgement.  One question to a follower is under way at a time, and it
 * serves all clients that wait.
 *
 * Read next: wait_replicas.h.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct consensus;
struct peer_event;
struct replica;
struct sync_debt;
struct sync_follower;

enum { PEER_FRAME_SYNC_ASK = 181, PEER_FRAME_SYNC_TELL = 182 };

/* The lists are owned and begin empty.  Each has at most one element for a node. */
struct follower_syncs {
    struct consensus *consensus;
    /* These are the followers that this node has asked, or is about to ask. */
    struct sync_follower *followers;
    /* These answers to leaders wait for this node's disk. */
    struct sync_debt *debts;
};

void follower_syncs_deinit(struct follower_syncs *syncs);

/* Whether a follower has synced the log of a group that is led here, up to an index that it has
 * acknowledged.  If that is not known, the next step asks it. */
bool follower_syncs_confirm(struct follower_syncs *syncs, const struct replica *replica,
                            uint64_t node, uint64_t index);
/* Drops what the followers have said.  That is required when the groups change. */
void follower_syncs_forget(struct follower_syncs *syncs);

/* Sends the questions and answers that are due. */
void follower_syncs_step(struct follower_syncs *syncs);
/* Returns true if the frame was for this module. */
bool follower_syncs_on_frame(struct follower_syncs *syncs, const struct peer_event *event);
