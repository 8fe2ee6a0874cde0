/*
 * busy_script.h — a script that runs long is the whole cluster's business.
 *
 * Its node says so on the RAFT links, twenty times a second and once more when it is over.  The
 * others then answer BUSY instead of passing requests on to it (request/front/busy.c), and a
 * SCRIPT KILL that one of them takes goes back over the same link.  Each run has a number, so that
 * a late kill stops no other script.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct cluster;
struct peer_event;

enum {
    PEER_FRAME_SCRIPT_BUSY = 55, /* u64 the run's number, 0 when it is over; u8 it is a function */
    PEER_FRAME_SCRIPT_KILL = 56, /* u64 that number */
};

/* This node's own. */
struct busy_script {
    uint64_t number; /* 0: none runs long */
    uint64_t say_at_ns;
};

/* From within the script, again and again.  True: somebody wants it killed. */
bool busy_script_is_killed(struct cluster *cluster, bool is_function);
void busy_script_ended(struct cluster *cluster);
/* Frames of the RAFT links.  True: it was for us. */
bool busy_script_on_frame(struct cluster *cluster, const struct peer_event *event);
