/*
 * node_disk_tier.c — see node_disk_tier.h.
 */
#include "node/node_disk_tier.h"

#include "base/compare.h"
#include "base/mem.h"
#include "io/io.h"
#include "io/log.h"
#include "node/node.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

enum {
    /* 1/MOVING_SHARE of the memory is reserved for values that move between memory and disk. */
    MOVING_SHARE = 8,
    /* The disk has to hold the data this many times: two generations of snapshot files, and the one
     * being written. */
    DISK_TIMES = 3,
    /* The free pages that the allocator keeps for reuse may take up to 1/IDLE_SHARE of the memory
     * limit. */
    IDLE_SHARE = 32,
    /* If the allowance for the allocator's free pages is smaller than this, purging them is not
     * worthwhile. */
    IDLE_BYTES_MIN = 4 << 20,
    /* A small cache may have been this far above its limit when it stopped: an import may overdraw
     * it, and evictions lag behind. */
    START_EXCESS_BYTES = 96 << 20,
};

static void configure(struct node *node)
{
    tier_configure(&node->tier, node->config->max_data != 0, container_maxmemory(node));
}

void node_tier_init(struct node *node)
{
    tier_init(&node->tier, &node->shard, node->log);
    configure(node);
}

/* Logs a warning if the disk is too small for `max-data` in the worst case, where one `{tag}` puts
 * all data in each snapshot file.  The log reaches back to the oldest of those files, and between
 * two of them grows by `snapshot-log-size` and a memory full of new values.  Existing files count
 * as available space. */
static void look_at_disk(const struct node *node)
{
    uint64_t data = keyspace_stats(&node->shard.keyspace).data_bytes;
    uint64_t most = min_u64(node->config->max_data, ROOM_UNLIMITED / DISK_TIMES);
    uint64_t log =
        DISK_TIMES * (min_u64(node->tier.memory_limit, most) +
                      min_u64(node->config->snapshot_log_size, ROOM_UNLIMITED / DISK_TIMES));
    uint64_t needed = DISK_TIMES * most - SNAPSHOT_GENERATIONS * min_u64(data, most) + log -
                      min_u64(log, aof_stats(node->shard.aof).log_bytes);
    int64_t free_bytes = most > 0 ? free_space_bytes(&node->free_space) : -1;
    if (free_bytes >= 0 && (uint64_t)free_bytes < needed) {
        log_event(node->log, LOG_WARN, "disk_too_small", LOG_I64("free_bytes", free_bytes),
                  LOG_U64("free_bytes_needed", needed),
                  LOG_STR("meaning", "writes may stop before the data has reached max-data"));
    }
}

/* Logs a warning if a cache starts with more data than its limit, as happens when a restart loses a
 * max-data that only CONFIG SET had set. */
static void warn_of_eviction(const struct node *node)
{
    uint64_t data = keyspace_stats(&node->shard.keyspace).data_bytes;
    uint64_t limit = container_max_data(node);
    if (node->config->maxmemory_policy != MAXMEMORY_NOEVICTION && limit != 0 && data > limit) {
        log_event(node->log, LOG_WARN, "cache_over_limit", LOG_U64("data_bytes", data),
                  LOG_U64(node->config->max_data != 0 ? "max_data" : "maxmemory", limit),
                  LOG_STR("meaning", "the excess is going to be evicted on all replicas, if most "
                                     "members' policies allow that. If this "
                                     "node had max-data or a higher limit before, set that again"));
    }
}

int node_tier_check_limit(const struct node *node, char *error, size_t error_size)
{
    struct kv_stats stats = keyspace_stats(&node->shard.keyspace);
    enum config_maxmemory_policy policy = node->config->maxmemory_policy;
    bool evicts = policy == MAXMEMORY_ALLKEYS_LRU || policy == MAXMEMORY_ALLKEYS_LFU ||
                  policy == MAXMEMORY_ALLKEYS_RANDOM ||
                  (policy != MAXMEMORY_NOEVICTION && stats.volatile_keys > stats.keys / 2);
    uint64_t limit = container_max_data(node);
    if (!evicts || limit == 0 || stats.data_bytes <= limit ||
        stats.data_bytes - limit <= max_u64(limit, START_EXCESS_BYTES)) {
        return 0;
    }
    (void)snprintf(error, error_size,
                   "this node has %" PRIu64 " bytes of data and a %s of %" PRIu64
                   ", so most keys would be evicted, on all replicas. Start with the maxmemory and "
                   "max-data that it had. To shrink the cache on purpose, then lower them with "
                   "CONFIG SET; or start with --maxmemory-policy noeviction, and set the policy "
                   "with CONFIG SET",
                   stats.data_bytes, node->config->max_data != 0 ? "max-data" : "maxmemory", limit);
    return -EINVAL;
}

void node_tier_start(struct node *node)
{
    tier_started(&node->tier);
    warn_of_eviction(node);
    look_at_disk(node);
}

static void tell_budget(struct node *node)
{
    const struct tier *tier = &node->tier;
    struct budget *budget = &node->evict.budget;
    const struct kv_tier_stats *values = &tier->counts.values;
    budget->is_tiered = tier->is_on;
    budget->away_bytes = values->cold_bytes - min_u64(values->cold_bytes, values->stub_bytes);
    budget->staying_bytes = tier->counts.staying_bytes;
    budget->stub_bytes = values->stub_bytes;
    budget->staying_max =
        values->is_counted ? tier->memory_limit - tier->memory_limit / MOVING_SHARE : 0;
}

/* Limits the free pages that the allocator keeps.  With `max-data` the node always uses all of its
 * memory, so those pages would exceed the limit. */
static void give_back_idle_pages(struct node *node)
{
    uint64_t idle_max = node->tier.memory_limit / IDLE_SHARE;
    if (node->tier.is_on && idle_max >= IDLE_BYTES_MIN) {
        uint64_t resident = mem_resident_bytes();
        relief_bound_idle(&node->relief, resident - min_u64(resident, mem_active_bytes()),
                          resident > node->tier.memory_limit ? idle_max : UINT64_MAX);
    }
}

static bool has_spare_descriptors(const struct node *node)
{
    uint32_t wanted = node->config->maxclients + node->cluster.meta.partitions;
    return node_clients_limit(node, node->config, wanted) >= wanted;
}

/* Returns how far the values that one request loads from disk may exceed the memory limit, or 0 for
 * no bound.  A standby cluster, a restore and an import have none, since they must accept whatever
 * their source has committed. */
static uint64_t excess_bytes_max(const struct node *node)
{
    bool takes_copy = node->evict.budget.room_until_ms > node->shard.now_ms;
    if (!node->tier.is_on || takes_copy) {
        return 0;
    }
    return node->config->request_margin != 0
               ? node->config->request_margin
               : max_u64(node->tier.memory_limit / COLD_EXCESS_SHARE, COLD_EXCESS_BYTES_MIN);
}

void node_tier_sample(struct node *node)
{
    configure(node);
    node->tier.has_spare_descriptors = node->tier.is_on && has_spare_descriptors(node);
    node->shard.keyspace.room.excess_bytes_max = excess_bytes_max(node);
    tier_sample(&node->tier, node->memory_used);
    give_back_idle_pages(node);
    tell_budget(node);
}

/* The memory budget counts the data in each turn of the loop, so it has to learn just as often how
 * much of the data is in memory. */
bool node_tier_step(struct node *node)
{
    bool may_write_again = tier_step(&node->tier);
    tell_budget(node);
    return may_write_again;
}

/* ── options ─────────────────────────────────────────────────────────────────────────────────── */

/* Each partition needs two descriptors: one for its snapshot file, and one for an older file that a
 * backup may hold open. */
uint32_t node_tier_descriptors(const struct node *node, const struct config *config)
{
    return config->max_data != 0 ? 2 * node->cluster.meta.partitions : 0;
}

uint32_t node_clients_limit(const struct node *node, const struct config *config, uint32_t wanted)
{
    uint32_t files = node_tier_descriptors(node, config);
    uint32_t limit = io_connections_limit(node->io, wanted + files);
    return limit > files ? limit - files : 0;
}

static bool has_descriptors(const struct node *node, const struct config *config,
                            struct buffer *error)
{
    uint32_t limit = node_clients_limit(node, config, config->maxclients);
    if (limit < config->maxclients) {
        buffer_printf(error,
                      "max-data keeps files open, and 'ulimit -n' then allows only %u clients: "
                      "raise it, or lower maxclients",
                      limit);
    }
    return limit >= config->maxclients;
}

static bool fits_into_memory(const struct node *node, const struct config *config,
                             struct buffer *error)
{
    uint64_t limit = container_maxmemory_with(node, config);
    uint64_t needed =
        node->evict.budget.overhead + keyspace_stats(&node->shard.keyspace).data_bytes;
    limit = min_u64(limit != 0 ? limit : UINT64_MAX, node->container.machine_bytes);
    if (needed > limit) {
        buffer_printf(error,
                      "without max-data this node needs %" PRIu64
                      " bytes of memory, and has %" PRIu64 ": raise maxmemory, or delete keys",
                      needed, limit);
    }
    return needed <= limit;
}

bool node_tier_allows(const struct node *node, const struct config *config, struct buffer *error)
{
    if ((config->max_data != 0) == (node->config->max_data != 0)) {
        return true;
    }
    if (node->loading != NULL) {
        buffer_append_text(error, "max-data cannot be switched on or off while the data is loaded");
        return false;
    }
    return (config->max_data != 0 ? has_descriptors : fits_into_memory)(node, config, error);
}

void node_tier_follow(struct node *node)
{
    if (node->loading == NULL) {
        node_sample_memory(node);
        look_at_disk(node);
    }
}

void node_tier_facts(const struct node *node, const struct budget *budget, struct host_tier *out)
{
    const struct tier *tier = &node->tier;
    const struct cold_stats *stats = &tier->files.stats;
    *out = (struct host_tier){
        .max_data = node->config->max_data,
        .max_data_effective = node->config->max_data != 0 ? container_max_data(node) : 0,
        .used = budget->is_tiered ? budget_used(budget) : 0,
        .data_bytes = budget->held.data_bytes,
        .lookups = tier->reads.lookups,
        .misses = tier->reads.misses,
        .loads = tier->loads,
        .reloads = tier->unloader.returns,
        .reads = stats->reads,
        .read_bytes = stats->read_bytes,
        .read_us = stats->read_ns / 1000,
        .blocking_reads = stats->blocking_reads,
        .failed_reads = stats->failed_reads,
        .writes_wait = tier_holds_writes(node->shard.tier),
    };
    for (uint32_t i = 0; node->shard.tier != NULL && i < node->shard.keyspace.count; i++) {
        const struct kv_tier_stats *own = kv_tier_stats(node->shard.keyspace.partitions[i]);
        if (own != NULL) {
            out->cold_keys += own->cold_keys;
            out->cold_bytes += own->cold_bytes;
            out->unsaved_bytes += own->unsaved_bytes;
        }
    }
}
