/*
 * container_limits.c — see container_limits.h.
 */
#include "node/container_limits.h"

#include "base/compare.h"
#include "base/features.h"
#include "base/mem.h"
#include "changes/changes.h"
#include "control/membership/upgrade.h"
#include "io/linux/io_usage.h"
#include "io/log.h"
#include "network/peer/peer_memory.h"
#include "node/node.h"
#include "partition/snapshot/snapshot_transfer.h"
#include "request/exec/query/queries.h"
#include "request/route/route.h"

enum {
    /* Without maxmemory, 1/SPARE_SHARE of the container's memory is kept in reserve. */
    SPARE_SHARE = 4,
    /* Without maxmemory, at least this much memory is kept in reserve, but never more than half. */
    SPARE_BYTES_MIN = 64 << 20,
    /* 1/LAST_SHARE of the container's memory is always kept in reserve, whatever maxmemory says.
     * So is that share of the machine's, if there is no limit. */
    LAST_SHARE = 10,
    /* Memory is sampled early once 1/SAMPLE_SHARE of the guarded memory has been allocated since
     * the last sample. */
    SAMPLE_SHARE = 128,
    SEGMENT_SHARE = 32,
    /* While a node imports another cluster's data or is in a standby cluster, it may exceed
     * maxmemory by 1/COPY_SHARE. */
    COPY_SHARE = 4,
    /* Data imported or replicated from another cluster may exceed maxmemory by at least this much.
     * It is more than a full source node can be over its own limit. */
    COPY_BYTES_MIN = 64 << 20,
    /* By default, client buffers may take at most 1/CLIENTS_SHARE of the node's memory. */
    CLIENTS_SHARE = 4,
    /* Client buffers may take 1/CLIENTS_SHARE_LAST of the container's memory even when the
     * container is full. */
    CLIENTS_SHARE_LAST = 20,
    /* Clients are throttled to keep their buffers below 1/CLIENTS_MAXMEMORY_SHARE of maxmemory. */
    CLIENTS_MAXMEMORY_SHARE = 10,
    /* The lowest target, derived from maxmemory, to which client buffers are throttled. */
    CLIENTS_BYTES_MIN = 16 << 20,
    /* The number of extra copies of a write that the log's buffer holds. */
    COPIES_IN_LOG = 1,
    /* The number of extra copies of a write that the links to the replicas hold in a cluster. */
    COPIES_FOR_REPLICAS = 2,
    /* The amount of the machine's memory and of the address space that no request may use. */
    RESERVE_BYTES = 32 << 20,
};

static const uint64_t READ_EVERY_NS = 1000000000;

static uint64_t limit_of(const struct node *node, const struct config *config, bool takes_copy);

static uint64_t ceiling_within(uint64_t memory)
{
    return memory - memory / LAST_SHARE;
}

static uint64_t ceiling_of(const struct container *container)
{
    return ceiling_within(container->quota.memory_bytes);
}

static void quota_read(struct node *node)
{
    struct container *container = &node->container;
    struct io_quota quota = io_quota(node->io);
    bool is_same = quota.memory_bytes == container->quota.memory_bytes &&
                   quota.millicores == container->quota.millicores;
    container->quota = quota;
    if (is_same) {
        return;
    }
    log_event(node->log, LOG_INFO, "cgroup_limits", LOG_U64("memory_bytes", quota.memory_bytes),
              LOG_U64("millicores", quota.millicores),
              LOG_U64("maxmemory_effective", container_maxmemory(node)));
}

static uint64_t minus(uint64_t a, uint64_t b)
{
    return a - min_u64(a, b);
}

/* Returns the machine's memory if nothing else limits the node, and otherwise 0. */
static uint64_t bare_bytes(const struct node *node)
{
    const struct container *container = &node->container;
    bool has_limit = container->quota.memory_bytes != 0 || node->config->maxmemory != 0 ||
                     node->config->max_data != 0;
    return has_limit ? 0 : min_u64(container->quota.machine_bytes, container->address_bytes);
}

/* Buffers of clients lower this limit, unlike a container's, for which clients are closed. */
uint64_t container_machine_limit(const struct node *node)
{
    const struct container *container = &node->container;
    uint64_t ceiling = ceiling_within(bare_bytes(node));
    return ceiling - min_u64(container->uncounted_bytes + container->client_bytes, ceiling / 2);
}

static bool applies_machine_limit(const struct node *node)
{
    return !node->cluster.meta.is_clustered ||
           feature_is_on(node->cluster.meta.cluster_version, FEATURE_MACHINE_LIMIT);
}

uint64_t container_any_limit(const struct node *node)
{
    uint64_t machine = applies_machine_limit(node) ? container_machine_limit(node) : 0;
    return machine != 0 ? machine : container_maxmemory(node);
}

static void machine_limit_follow(struct node *node)
{
    struct budget *budget = &node->evict.budget;
    uint64_t limit = container_machine_limit(node);
    bool is_full = limit != 0 && budget_used(budget) > limit;
    bool applies = applies_machine_limit(node);
    budget_set_machine_limit(budget, applies ? limit : 0, ceiling_within(bare_bytes(node)));
    upgrade_note_machine(&node->cluster, is_full && !applies);
    if (is_full && applies) {
        log_event(node->log, LOG_WARN, "machine_full", LOG_SELDOM,
                  LOG_U64("machine_bytes", bare_bytes(node)),
                  LOG_STR("meaning", "writes that need memory are refused"));
    }
}

/* Returns the bytes that keys share because of COPY.  They will be allocated when one of the keys
 * changes, or at the next start. */
static uint64_t shared_bytes(struct node *node)
{
    budget_update(&node->evict.budget);
    const struct budget *budget = &node->evict.budget;
    return minus(budget->held.data_bytes, mem_active_bytes() + budget->away_bytes);
}

/* Returns how much memory a request may still use.  Free pages that the allocator keeps are
 * available, although the kernel counts them as used.  The address ranges that it keeps are
 * fragmented over several arenas, so only half of them count, and only for small allocations. */
static struct room room_of(void *context, uint32_t partition)
{
    struct node *node = context;
    struct io_headroom headroom = io_headroom_read();
    mem_stats_refresh();
    uint64_t idle = minus(mem_resident_bytes(), mem_active_bytes());
    uint64_t address = min_u64(headroom.address_bytes, ROOM_UNLIMITED);
    uint64_t shared = shared_bytes(node);
    uint64_t kept = RESERVE_BYTES + shared;
    uint64_t memory = minus(min_u64(headroom.available_bytes, ROOM_UNLIMITED) + idle, kept);
    if (node->container.quota.memory_bytes != 0) {
        struct io_usage usage;
        io_usage_read(&usage);
        uint64_t used = minus(usage.resident_bytes, idle) + shared;
        memory = min_u64(memory, minus(ceiling_of(&node->container), used));
    }
    return (struct room){
        .data_bytes = evict_room(&node->evict, partition),
        .memory_bytes = min_u64(memory, minus(address, kept)),
        .small_bytes = min_u64(memory, minus(address + (idle + mem_retained_bytes()) / 2, kept)),
    };
}

static uint64_t addresses_left(void)
{
    return minus(min_u64(io_addresses_left(), ROOM_UNLIMITED), RESERVE_BYTES);
}

void container_lend_room(struct node *node)
{
    node->shard.keyspace.room.measure = room_of;
    node->shard.keyspace.room.measure_addresses = addresses_left;
    node->shard.keyspace.room.context = node;
    node->shard.promises.evict = &node->evict;
}

/* The log's default segment size is reduced in a small container or machine, because a start reads
 * a whole segment at a time in addition to all the data. */
void container_start(struct node *node)
{
    struct config *config = node->config;
    struct io_usage usage;
    io_usage_read(&usage);
    node->container.address_bytes = io_addresses_left();
    node->container.machine_bytes =
        min_u64(usage.system_memory_bytes, node->container.address_bytes);
    container_sample(node);
    uint64_t memory =
        config->max_data != 0 ? limit_of(node, config, false) : node->container.guarded_bytes;
    uint64_t mebibytes = max_u64((memory / SEGMENT_SHARE) >> 20, 1);
    if (memory != 0 && config->source[CONFIG_ID_aof_segment_size] == SOURCE_DEFAULT) {
        config->aof_segment_size = min_u64(config->aof_segment_size, mebibytes << 20);
    }
}

/* Returns the bytes of partitions being received that do not count towards maxmemory.  If they
 * counted, the whole cluster would evict or refuse writes until they are complete.  So they count
 * only as far as a container has no room for them. */
static uint64_t arriving_bytes(const struct node *node)
{
    if (node->cluster.transfers == NULL) {
        return 0;
    }
    uint64_t bytes = snapshot_transfers_stats(node->cluster.transfers).arriving_bytes;
    uint64_t memory = node->container.quota.memory_bytes;
    uint64_t spare =
        minus(ceiling_of(&node->container) - memory / LAST_SHARE, container_maxmemory(node));
    return memory != 0 ? min_u64(bytes, spare) : bytes;
}

void container_sample_budget(struct node *node)
{
    struct container *container = &node->container;
    struct server_memory clients = { 0 };
    if (node->server != NULL) {
        clients = server_memory(node->server);
    }
    container->client_bytes = clients.buffer_bytes;
    container->transit_bytes = clients.buffer_bytes + aof_buffer_bytes(node->shard.aof);
    if (node->cluster.peers != NULL) {
        container->transit_bytes += peers_buffer_bytes(node->cluster.peers);
    }
    if (node->dispatch.changes != NULL) {
        container->transit_bytes += changes_bytes(node->dispatch.changes);
    }
    container->arriving_bytes = arriving_bytes(node);
    uint64_t uncounted = container->transit_bytes + container->arriving_bytes;
    budget_sample(&node->evict.budget, minus(node->memory_used, uncounted),
                  clients.request_bytes + dispatch_held_bytes(&node->dispatch) +
                      queries_held_bytes(node->front.queries));
}

/* Measures the memory that the kernel counts, and the budget does not. */
static void pages_sample(struct node *node)
{
    struct container *container = &node->container;
    uint64_t guarded = container->quota.memory_bytes + bare_bytes(node);
    if (guarded != container->guarded_bytes) {
        container->guarded_bytes = guarded;
        container->counter = guarded != 0 ? mem_thread_counter() : NULL;
    }
    if (container->counter == NULL) {
        return;
    }
    container->sampled_at = *container->counter;
    uint64_t active = mem_active_bytes();
    uint64_t resident = mem_resident_bytes();
    /* Client buffers are left out so that they block no write.  Clients are closed to make room for
     * data instead (clients_most). */
    container->uncounted_bytes =
        minus(active, budget_memory(&node->evict.budget) + container->client_bytes);
    /* The allocator keeps freed pages for some seconds and the kernel counts them as used, so they
     * are purged near the limit. */
    if (resident > ceiling_within(guarded) && resident > active + guarded / LAST_SHARE / 2) {
        (void)relief_ask(&node->relief);
    }
}

void container_sample(struct node *node)
{
    struct container *container = &node->container;
    uint64_t now_ns = io_clock_ns(node->io);
    if (now_ns >= container->next_read_ns) {
        container->next_read_ns = now_ns + READ_EVERY_NS;
        quota_read(node);
    }
    node->shard.keyspace.maxmemory = node->config->max_data != 0
                                         ? node->config->max_data
                                         : limit_of(node, node->config, /* takes_copy= */ false);
    if (node->server != NULL) {
        container_limit_clients(node);
    }
    pages_sample(node);
    machine_limit_follow(node);
}

bool container_wants_sample(const struct container *container)
{
    return container->counter != NULL &&
           *container->counter - container->sampled_at > container->guarded_bytes / SAMPLE_SHARE;
}

uint64_t container_memory(const struct node *node)
{
    if (node->container.quota.memory_bytes != 0) {
        return node->container.quota.memory_bytes;
    }
    struct io_usage usage;
    io_usage_read(&usage);
    return usage.system_memory_bytes;
}

static uint64_t with_copy(uint64_t limit, bool takes_copy)
{
    return UNLIKELY(takes_copy) && limit != 0 && limit < ROOM_UNLIMITED
               ? limit + max_u64(limit / COPY_SHARE, COPY_BYTES_MIN)
               : limit;
}

/* Returns the effective maxmemory.  The kernel also counts memory that maxmemory leaves out, so
 * that memory lowers the limit while it is in use.  A cache keeps a fixed margin instead, since
 * evicting would only create more such memory. */
static uint64_t limit_of(const struct node *node, const struct config *config, bool takes_copy)
{
    const struct container *container = &node->container;
    uint64_t memory = container->quota.memory_bytes;
    uint64_t wanted = config->maxmemory;
    if (wanted == 0 && (memory != 0 || config->max_data != 0)) {
        uint64_t all = memory != 0 ? memory : container->machine_bytes;
        uint64_t spare = all / SPARE_SHARE;
        wanted = all - (spare > SPARE_BYTES_MIN ? spare : min_u64(SPARE_BYTES_MIN, all / 2));
    }
    wanted = with_copy(wanted, takes_copy);
    if (memory == 0) {
        return wanted;
    }
    uint64_t highest = ceiling_of(container);
    if (config->maxmemory_policy == MAXMEMORY_NOEVICTION && config->max_data == 0) {
        highest -= min_u64(container->uncounted_bytes, highest / 2);
    } else {
        highest -= memory / LAST_SHARE;
    }
    return min_u64(wanted, highest);
}

/* Returns true while the node imports another cluster's data or is in a standby cluster, and so may
 * exceed its memory limit.  A full source is somewhat above its own limit, and the same keys never
 * take exactly the same memory. */
static bool takes_copy(const struct node *node)
{
    return node->evict.budget.room_until_ms > node->shard.now_ms;
}

uint64_t container_maxmemory(const struct node *node)
{
    return limit_of(node, node->config, node->config->max_data == 0 && takes_copy(node));
}

uint64_t container_max_data(const struct node *node)
{
    return UNLIKELY(node->config->max_data != 0)
               ? with_copy(node->config->max_data, takes_copy(node))
               : container_maxmemory(node);
}

uint64_t container_maxmemory_with(const struct node *node, const struct config *config)
{
    return limit_of(node, config, /* takes_copy= */ false);
}

/* Returns the total size of all client buffers at which the client with the largest is closed at
 * once. */
static uint64_t clients_most(const struct node *node)
{
    const struct container *container = &node->container;
    uint64_t wanted = config_share_bytes(node->config->maxmemory_clients, node->config->maxmemory);
    uint64_t memory = container->quota.memory_bytes;
    if (wanted == 0) {
        wanted =
            min_u64(memory != 0 ? memory : UINT64_MAX, container->machine_bytes) / CLIENTS_SHARE;
    }
    if (memory == 0) {
        return wanted;
    }
    uint64_t left = minus(ceiling_of(container),
                          budget_memory(&node->evict.budget) + container->arriving_bytes);
    return min_u64(wanted, max_u64(left, memory / CLIENTS_SHARE_LAST));
}

void container_limit_clients(struct node *node)
{
    const struct config *config = node->config;
    struct server_options *options = server_options(node->server);
    options->output_limit_bytes = config->client_output_limit.normal_bytes;
    options->closes_on_timeout = config->close_on_timeout;
    options->soft_bytes = config->client_output_limit.normal_soft_bytes;
    options->soft_s = config->client_output_limit.normal_soft_s;
    options->pubsub_limit_bytes = config->client_output_limit.pubsub_bytes;
    options->pubsub_soft_bytes = config->client_output_limit.pubsub_soft_bytes;
    options->pubsub_soft_s = config->client_output_limit.pubsub_soft_s;
    options->buffers_limit_bytes = clients_most(node);
    options->memory_target_bytes = options->buffers_limit_bytes;
    if (config->maxmemory_clients == 0 && config->maxmemory != 0) {
        uint64_t target = max_u64(config->maxmemory / CLIENTS_MAXMEMORY_SHARE, CLIENTS_BYTES_MIN);
        options->memory_target_bytes = min_u64(target, options->buffers_limit_bytes);
    }
    options->extra_copies =
        COPIES_IN_LOG + (node->cluster.members.count > 1 ? COPIES_FOR_REPLICAS : 0);
}
