/*
 * container.c — see container.h.
 */
#include "node/container.h"

#include "base/mem.h"
#include "io/linux/io_usage.h"
#include "io/log.h"
#include "node/node.h"

enum {
    SPARE_SHARE = 4,            /* of the container's memory, without maxmemory ... */
    SPARE_BYTES_MIN = 64 << 20, /* ... and at least so much, unless that is more than half */
    LAST_SHARE = 10,            /* spare, whatever maxmemory says */
    SAMPLE_SHARE = 128,         /* allocated between two samples */
    SEGMENT_SHARE = 32,
    CLIENTS_SHARE = 4,
    RESERVE_BYTES = 32 << 20, /* of the machine's memory and of address space: no request gets it */
};

static const uint64_t READ_EVERY_NS = 1000000000;

static uint64_t least(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static uint64_t ceiling_of(const struct container *container)
{
    return container->quota.memory_bytes - container->quota.memory_bytes / LAST_SHARE;
}

static void quota_read(struct node *node)
{
    struct container *container = &node->container;
    struct io_quota quota = io_quota(node->io);
    if (quota.memory_bytes == container->quota.memory_bytes &&
        quota.millicores == container->quota.millicores) {
        return;
    }
    container->quota = quota;
    container->counter = quota.memory_bytes != 0 ? mem_thread_counter() : NULL;
    if (node->server != NULL) {
        server_options(node->server)->buffers_limit_bytes = container_maxmemory_clients(node);
    }
    log_event(node->log, LOG_INFO, "cgroup_limits", LOG_U64("memory_bytes", quota.memory_bytes),
              LOG_U64("millicores", quota.millicores),
              LOG_U64("maxmemory_effective", container_maxmemory(node)));
}

static uint64_t minus(uint64_t a, uint64_t b)
{
    return a - least(a, b);
}

/* What COPY shares is allocated when one of the keys changes, or at the next start. */
static uint64_t shared_bytes(struct node *node)
{
    budget_update(&node->evict.budget);
    return minus(node->evict.budget.held.data_bytes, mem_active_bytes());
}

/* The kernel counts the pages that the allocator keeps for later as used, but a request can have
 * them.  The addresses that it keeps lie in pieces, and in several arenas: they are room only
 * for small allocations, and only half of them count. */
static struct room room_of(void *context, uint32_t partition)
{
    struct node *node = context;
    struct io_headroom headroom = io_headroom_read();
    mem_stats_refresh();
    uint64_t idle = minus(mem_resident_bytes(), mem_active_bytes());
    uint64_t address = least(headroom.address_bytes, ROOM_UNLIMITED);
    uint64_t shared = shared_bytes(node);
    uint64_t kept = RESERVE_BYTES + shared;
    uint64_t memory = minus(least(headroom.available_bytes, ROOM_UNLIMITED) + idle, kept);
    if (node->container.quota.memory_bytes != 0) {
        struct io_usage usage;
        io_usage_read(&usage);
        uint64_t used = minus(usage.resident_bytes, idle) + shared;
        memory = least(memory, minus(ceiling_of(&node->container), used));
    }
    return (struct room){
        .data_bytes = evict_room(&node->evict, partition),
        .memory_bytes = least(memory, minus(address, kept)),
        .address_bytes = minus(address, RESERVE_BYTES),
        .small_bytes = least(memory, minus(address + (idle + mem_retained_bytes()) / 2, kept)),
    };
}

void container_lend_room(struct node *node)
{
    node->shard.keyspace.room.measure = room_of;
    node->shard.keyspace.room.context = node;
    node->shard.promises.evict = &node->evict;
}

/* A start reads the log a whole segment at a time, beside all the data. */
void container_start(struct node *node)
{
    struct config *config = node->config;
    container_sample(node);
    uint64_t mebibytes = (node->container.quota.memory_bytes / SEGMENT_SHARE) >> 20;
    if (mebibytes != 0 && config->source[CONFIG_ID_aof_segment_size] == SOURCE_DEFAULT) {
        config->aof_segment_size = least(config->aof_segment_size, mebibytes << 20);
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
    if (container->counter == NULL) {
        return;
    }
    container->sampled_at = *container->counter;
    uint64_t active = mem_active_bytes();
    uint64_t resident = mem_resident_bytes();
    container->uncounted_bytes = active - least(active, budget_used(&node->evict.budget));
    /* The allocator keeps freed pages for some seconds, and the kernel counts them. */
    if (resident > ceiling_of(container) &&
        resident > active + container->quota.memory_bytes / LAST_SHARE / 2) {
        (void)relief_ask(&node->relief);
    }
}

bool container_wants_sample(const struct container *container)
{
    return container->counter != NULL && *container->counter - container->sampled_at >
                                             container->quota.memory_bytes / SAMPLE_SHARE;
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

/* What maxmemory leaves out, the kernel counts, so it holds writes back for as long as it is there.
 * To evict for it would only make more of it: a cache keeps a fixed distance instead. */
uint64_t container_maxmemory(const struct node *node)
{
    const struct container *container = &node->container;
    uint64_t memory = container->quota.memory_bytes;
    uint64_t wanted = node->config->maxmemory;
    if (memory == 0) {
        return wanted;
    }
    if (wanted == 0) {
        uint64_t spare = memory / SPARE_SHARE;
        wanted = memory - (spare > SPARE_BYTES_MIN ? spare : least(SPARE_BYTES_MIN, memory / 2));
    }
    uint64_t most = ceiling_of(container);
    if (node->config->maxmemory_policy == MAXMEMORY_NOEVICTION) {
        most -= least(container->uncounted_bytes, most / 2);
    } else {
        most -= memory / LAST_SHARE;
    }
    return least(wanted, most);
}

uint64_t container_maxmemory_clients(const struct node *node)
{
    uint64_t wanted = node->config->maxmemory_clients;
    return wanted != 0 ? wanted : container_memory(node) / CLIENTS_SHARE;
}
