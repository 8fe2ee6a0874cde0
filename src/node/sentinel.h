/*
 * sentinel.h — publishes Sentinel's events to this node's subscribers: +switch-master on every
 * port, and on the Sentinel port +slave, +sdown and -sdown of replicas.  A node that is cut off has
 * no new master to announce, so it disconnects the clients that would wait for that news.
 *
 * Read next: services/admin/cmd_sentinel.c.
 */
#pragma once

#include "base/limits.h"

#include <stdint.h>

struct node;

struct sentinel_address {
    char host[64];
    /* The client ports without TLS and with TLS, in that order. */
    uint32_t ports[2];
};

/* The master and replicas as they were last announced to Sentinel subscribers. */
struct sentinel {
    /* The node that led the first partition in the last turn of the loop, or 0 if none did. */
    uint64_t leader;
    /* The address of the master that was last announced.  Its ports are 0 if there has been
     * none. */
    struct sentinel_address master;
    /* The node number of the master that was last announced. */
    uint64_t number;
    /* The id of the newest connection at the time when this node found itself cut off.  It is 0
     * while the node is not cut off, or has had no connection since. */
    uint64_t newest_at_cut;
    /* The last announced state of each member, by index in the list of members. */
    struct {
        uint64_t number;
        bool is_up;
    } members[MEMBERS_MAX];
};

void sentinel_tick(struct node *node);
/* Announces a new master at once, since the old one holds its clients only briefly
 * (control/leaders/sentinel_switchover.h).  Call it in each turn of the event loop. */
void sentinel_step(struct node *node);
