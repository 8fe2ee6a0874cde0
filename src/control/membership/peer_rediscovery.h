/*
 * peer_rediscovery.h — finds the other members again through the seeds, after their addresses have
 * changed.  The identifiers call that `seek`.
 *
 * A member knows the others' addresses from the list of members, and newer ones from their own
 * messages.  If all nodes got new addresses while they were down, no node can reach another.  So a
 * node that reaches no majority dials its seeds in turn.  A member that answers has proved its
 * identity (peer_greet.c), both sides know each other's address from then on, and gossip tells the
 * others.
 *
 * Read next: gossip.h, coordinator.h.
 */
#pragma once

#include <stdint.h>

struct cluster;
struct peer_event;

struct seek {
    /* The link to the seed that is being dialed, or 0 if there is none. */
    uint64_t link;
    /* The time of the next check whether this node reaches a majority. */
    uint64_t due_ms;
    /* The pause between dialing two seeds, which grows while no majority is reached. */
    uint32_t wait_ms;
    /* The index of the next seed to dial. */
    uint32_t at;
};

/* Dials the next seed if this node reaches no majority of the members.  Call it a few times a
 * second. */
void seek_step(struct cluster *cluster);
/* Handles an event of the link to a seed.  Returns false if the event belongs to another link. */
bool seek_on_event(struct cluster *cluster, const struct peer_event *event);
