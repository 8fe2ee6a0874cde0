/*
 * eviction_policy.c — see eviction_policy.h.
 */
#include "node/eviction_policy.h"

#include "base/assert.h"
#include "base/features.h"
#include "io/log.h"
#include "network/peer/peers.h"
#include "node/node.h"

/* What maxmemory-policy says, in terms of entries. */
static struct kv_evict eviction_of(enum config_maxmemory_policy policy)
{
    switch (policy) {
    case MAXMEMORY_NOEVICTION:
    case MAXMEMORY_ALLKEYS_LRU:
    case MAXMEMORY_ALLKEYS_LFU:
        return (struct kv_evict){ .order = KV_EVICT_UNUSED };
    case MAXMEMORY_ALLKEYS_RANDOM:
        return (struct kv_evict){ .order = KV_EVICT_ANY };
    case MAXMEMORY_VOLATILE_LRU:
    case MAXMEMORY_VOLATILE_LFU:
        return (struct kv_evict){ .order = KV_EVICT_UNUSED, .only_volatile = true };
    case MAXMEMORY_VOLATILE_RANDOM:
        return (struct kv_evict){ .order = KV_EVICT_ANY, .only_volatile = true };
    case MAXMEMORY_VOLATILE_TTL:
        return (struct kv_evict){ .order = KV_EVICT_SOONEST, .only_volatile = true };
    }
    UNREACHABLE();
}

static enum peer_evicts evicts_of(enum config_maxmemory_policy policy)
{
    return policy == MAXMEMORY_NOEVICTION      ? PEER_EVICTS_NONE
           : eviction_of(policy).only_volatile ? PEER_EVICTS_VOLATILE
                                               : PEER_EVICTS_ALL;
}

/* Returns the most that over half of the members allow, but no more than this node does. */
static enum peer_evicts allowed_by_most(const struct cluster *cluster)
{
    enum peer_evicts own = cluster->evicts;
    uint32_t heard = 1, for_volatile = 1, for_all = 1;
    for (uint32_t i = 0; i < cluster->members.count; i++) {
        enum peer_evicts evicts = PEER_EVICTS_NONE;
        if (peers_evicts(cluster->peers, cluster->members.items[i].number, &evicts)) {
            heard++;
            for_volatile += evicts != PEER_EVICTS_NONE;
            for_all += evicts == PEER_EVICTS_ALL;
        }
    }
    return for_all > heard / 2        ? own
           : for_volatile > heard / 2 ? PEER_EVICTS_VOLATILE
                                      : PEER_EVICTS_NONE;
}

void eviction_policy_count(struct node *node)
{
    struct eviction_policy *policy = &node->eviction_policy;
    struct cluster *cluster = &node->cluster;
    enum peer_evicts own = evicts_of(node->config->maxmemory_policy);
    if (own != cluster->evicts) {
        cluster->evicts = own;
        cluster_say_hello(cluster);
    }
    bool needs_majority =
        own != PEER_EVICTS_NONE && !policy->is_ordered && cluster->peers != NULL &&
        feature_is_on(node->shard.keyspace.cluster_version, FEATURE_EVICTION_VOTES);
    enum peer_evicts allowed = needs_majority ? allowed_by_most(cluster) : own;
    if (allowed != own && (!policy->is_overruled || allowed != policy->allowed)) {
        log_event(node->log, LOG_WARN, "eviction_overruled",
                  LOG_STR("policy", config_word(node->config, CONFIG_ID_maxmemory_policy)),
                  LOG_STR("evicts", allowed == PEER_EVICTS_NONE ? "no keys" : "keys that expire"),
                  LOG_STR("meaning", "no majority of the members has such a maxmemory-policy, so "
                                     "writes are refused instead when this node is full"));
    }
    policy->is_overruled = allowed != own;
    policy->allowed = allowed;
    policy->news = cluster->peers != NULL ? peers_evicts_news(cluster->peers) : 0;
}

bool eviction_policy_evicts(const struct node *node)
{
    const struct eviction_policy *policy = &node->eviction_policy;
    return node->config->maxmemory_policy != MAXMEMORY_NOEVICTION &&
           (!policy->is_overruled || policy->allowed != PEER_EVICTS_NONE);
}

bool eviction_policy_follow(struct node *node)
{
    const struct eviction_policy *policy = &node->eviction_policy;
    enum config_maxmemory_policy option = node->config->maxmemory_policy;
    if (option != MAXMEMORY_NOEVICTION && node->cluster.peers != NULL &&
        UNLIKELY(policy->news != peers_evicts_news(node->cluster.peers))) {
        eviction_policy_count(node);
    }
    struct kv_evict how = eviction_of(option);
    how.only_volatile |= policy->is_overruled;
    return evict_configure(&node->evict, container_max_data(node), eviction_policy_evicts(node),
                           how);
}
