/*
 * standalone_role.c — the event-loop callbacks of a standalone node, which belongs to no cluster
 * (node_role.h).
 */
#include "control/cluster.h"

#include "network/peer/peers.h"
#include "request/common/dispatch.h"

static void close_link(struct cluster *cluster, const struct peer_event *event)
{
    peers_close(cluster->peers, event->link);
}

static void look_at_disk(struct cluster *cluster)
{
    bool refuses = aof_is_full(cluster->shard->aof) || cluster->shard->files != FILES_KEPT;
    cluster->disk.state = refuses ? DISK_FULL : DISK_OK;
}

static void do_nothing(struct cluster *cluster)
{
    (void)cluster;
}

static uint64_t never(const struct cluster *cluster)
{
    (void)cluster;
    return UINT64_MAX;
}

static bool is_drained(struct cluster *cluster)
{
    return !dispatch_is_busy(cluster->dispatch);
}

const struct role lone_role = {
    .on_peer_event = close_link,
    .on_verdict = do_nothing,
    .step = look_at_disk,
    .flush = do_nothing,
    .send = do_nothing,
    .deadline_ns = never,
    .may_stop = is_drained,
    .end = do_nothing,
};
