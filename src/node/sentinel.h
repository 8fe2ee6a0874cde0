/*
 * sentinel.h — tells this node's subscribers when SENTINEL has another master to name.
 *
 * Read next: command/admin/cmd_sentinel.c.
 */
#pragma once

#include <stdint.h>

struct node;

/* The last leader that this node has known of; port 0: none yet. */
struct sentinel {
    char host[64];
    uint32_t port;
};

/* Publishes +switch-master if the first partition has got another leader. */
void sentinel_tick(struct node *node);
