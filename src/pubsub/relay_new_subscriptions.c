/*
 * relay_new_subscriptions.c — keeps old messages from new subscriptions (relay.h).
 *
 * A write may be answered long before this node delivers its messages, and a client may subscribe
 * in between.  But a leader names each commit with messages in its stream before the writer gets
 * the reply, or else when it learns of the first subscriber.  It acknowledges subscriptions in the
 * same stream.  So the order of that stream says which is older, and SUBSCRIBE need not wait until
 * this node has caught up.
 *
 * This node may also apply a commit before the leader's word of it arrives.  The commit then
 * counts as if that word came now.
 *
 * No later message is lost: a subscription is left out only of commits that this node has heard of
 * before it has confirmed the subscription.
 */
#include "pubsub/relay_internal.h"

#include "base/compare.h"
#include "partition/shard.h"
#include "replication/consensus.h"

uint64_t relay_horizon(const struct relay *relay, const struct relay_node *node)
{
    if (node == &relay->nodes[RELAY_SELF]) {
        return relay->push->topics.serial;
    }
    return max_u64(relay->confirmed, node != NULL ? node->from.acknowledged : 0);
}

static const struct relay_node *leader_of(struct relay *relay, uint32_t group)
{
    const struct replica *replica = consensus_replica(relay->shard->consensus, group_first(group));
    return replica_is_leader(replica) ? &relay->nodes[RELAY_SELF]
                                      : relay_node_of(relay, replica->leader, /* may_add= */ false);
}

void relay_date_commits(struct relay *relay, const struct relay_node *sender,
                        const struct relay_item *item)
{
    bool names_commits = item->type == RELAY_ENTRY || item->type == RELAY_LED ||
                         item->type == RELAY_COMMITTED || item->type == RELAY_QUIET;
    if (!names_commits || !relay_is_group(relay, item->numbers[0])) {
        return;
    }
    uint32_t group = (uint32_t)item->numbers[0];
    /* A follower may apply an old commit after it has acknowledged a subscription, so its word
     * counts no more than the leader's. */
    uint64_t serial =
        min_u64(relay_horizon(relay, sender), relay_horizon(relay, leader_of(relay, group)));
    horizons_limit(&relay->commits.horizons[group_first(group)], item->numbers[1], serial,
                   positions_lowest(&relay->commits.delivered, group));
}
