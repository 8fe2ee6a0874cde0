/*
 * seek.h — finding the others again when they are not where they were.
 *
 * A member knows the others' addresses from the list of members, and better ones from what they say
 * themselves.  When all were given other addresses while they were off, nobody knows anybody's.  So
 * who reaches no majority dials its seeds, one after the other: a member that answers has proved
 * who it is (peer_greet.c), both sides know each other's address from then on, and gossip tells the
 * others.
 *
 * Read next: gossip.h, coordinator.h.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct cluster;
struct peer_event;

struct seek {
    uint64_t link;    /* to a seed; 0: none */
    uint64_t due_ms;  /* the next look */
    uint32_t wait_ms; /* grows while nobody is found */
    uint32_t at;      /* the next seed, counted from the list's beginning */
};

/* A few times a second. */
void seek_step(struct cluster *cluster);
/* True: the event is of the link to a seed. */
bool seek_on_event(struct cluster *cluster, const struct peer_event *event);
