/*
 * sentinel.c — see sentinel.h.
 */
#include "node/sentinel.h"

#include "command/push/push.h"
#include "node/node.h"
#include "replication/consensus.h"

void sentinel_tick(struct node *node)
{
    const struct consensus *consensus = node->cluster.consensus;
    const struct member *leader =
        members_find(&node->cluster.members, consensus_replica(consensus, 0)->leader);
    struct sentinel *last = &node->sentinel;
    if (leader == NULL || (leader->port == last->port && strcmp(leader->host, last->host) == 0)) {
        return;
    }
    if (last->port != 0) {
        struct buffer text = { 0 };
        buffer_printf(&text, "%s %s %u %s %u", node->config->sentinel_master_name, last->host,
                      last->port, leader->host, leader->port);
        struct event event = { EVENT_MESSAGE, slice_from("+switch-master"),
                               .text = buffer_slice(&text) };
        push_announce(node->dispatch.push, &event);
        buffer_free(&text);
    }
    _Static_assert(sizeof(last->host) == sizeof(leader->host), "a host fits");
    memcpy(last->host, leader->host, sizeof(last->host));
    last->port = leader->port;
}
