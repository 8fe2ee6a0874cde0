/*
 * sentinel.h — publishes Sentinel's events to this node's subscribers: +switch-master on every
 * port, and on the Sentinel port +slave, +sdown and -sdown of replicas.
 *
 * Read next: services/admin/cmd_sentinel.c.
 */
#pragma once

#include "base/limits.h"

#include <stdbool.h>
#include <stdint.h>

struct node;

struct sentinel_address {
    char host[64];
    uint32_t ports[2]; /* for clients without TLS, and with it */
};

/* What subscribers have last been told. */
struct sentinel {
    /* This node led the first partition in the last iteration; 0: none did. */
    uint64_t leader;
    struct sentinel_address master; /* ports 0: none yet */
    /* This is the number of that master. */
    uint64_t number;
    struct {
        uint64_t number;
        bool is_up;
    } members[MEMBERS_MAX]; /* by their place in the list */
};

void sentinel_tick(struct node *node);
/* Once per iteration.  A new master is announced at once, since the old one holds its clients only
 * briefly (control/leaders/switchover.h). */
void sentinel_step(struct node *node);
