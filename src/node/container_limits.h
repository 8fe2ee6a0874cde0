/*
 * container_limits.h — keeps a node within the memory of its cgroup or its machine.
 *
 * The kernel kills a process that needs more memory than its container has.  So the node keeps a
 * limit below that, which acts like maxmemory: writes are refused, or keys are evicted.  The rest
 * is for allocations that cannot be refused: replies, snapshots, and writes that are under way.
 *
 * Without a container, `maxmemory` and `max-data`, the node has the *machine's limit*: nine tenths
 * of its memory, less what is in use and does not count against maxmemory.  Nobody has chosen that
 * limit, so it only refuses writes.  A full member stops the writes of all its groups, so members
 * wait for cluster version 0.9, before which they only object to the upgrade.
 *
 * A single request that grows is limited to the memory that the container, the machine and the
 * process's resource limits have left at that time (db/request_memory_limit.h).
 */
#pragma once

#include "io/io.h"

struct config;
struct node;

struct container {
    struct io_quota quota;
    /* The time at which the cgroup's limits are read again, since they can change while the process
     * runs. */
    uint64_t next_read_ns;
    /* The memory that the node has to stay within: its container's, or its machine's if no option
     * limits the data, or else 0. */
    uint64_t guarded_bytes;
    /* The memory in use that the budget does not count, such as fragmentation and old values kept
     * for snapshots. */
    uint64_t uncounted_bytes;
    /* The allocator's count of bytes allocated by this thread (mem_thread_counter), or NULL if
     * guarded_bytes is 0. */
    const uint64_t *counter;
    /* The allocator's count of bytes allocated by this thread (`*counter`) at the last memory
     * sample. */
    uint64_t sampled_at;
    /* The address space that was left at the start. */
    uint64_t address_bytes;
    /* The size of the machine's memory or of the available address space, whichever is less. */
    uint64_t machine_bytes;
    /* The bytes in the buffers of client connections at the last memory sample. */
    uint64_t client_bytes;
    /* The bytes in the buffers of client connections, the log, links to other nodes and the stream
     * of changes at the last memory sample. */
    uint64_t transit_bytes;
    /* The bytes of partitions still being received from other nodes that do not count towards
     * maxmemory. */
    uint64_t arriving_bytes;
};

/* Adjusts the defaults of options to the container's memory.  Call it before the log is opened. */
void container_start(struct node *node);
/* Installs the callbacks through which requests ask how much memory is left.  Call it once the
 * keyspace exists. */
void container_lend_room(struct node *node);
/* These two update the memory budget and the limits that follow from the container.  Call them in
 * this order at each memory sample. */
void container_sample_budget(struct node *node);
void container_sample(struct node *node);
/* Returns true if so much has been allocated since the last memory sample that the next one should
 * be taken early. */
bool container_wants_sample(const struct container *container);

/* Returns the container's memory limit in bytes, or the machine's memory if there is no limit. */
uint64_t container_memory(const struct node *node);
/* Returns the effective maxmemory, taking the container's limit into account, or 0 for no limit. */
uint64_t container_maxmemory(const struct node *node);
/* Returns the machine's limit, even if it waits for the cluster version.  It is 0 if the node has
 * another limit. */
uint64_t container_machine_limit(const struct node *node);
/* Returns the limit on memory that is in force, which may be the machine's, or 0 for none. */
uint64_t container_any_limit(const struct node *node);
/* Returns the effective maxmemory that the node would have with the options in `config`. */
uint64_t container_maxmemory_with(const struct node *node, const struct config *config);
/* Returns the data size at which writes are refused or keys are evicted: max-data if it is set, and
 * otherwise the effective maxmemory. */
uint64_t container_max_data(const struct node *node);
/* Sets the server's limits for client buffers, from the options and the node's memory. */
void container_limit_clients(struct node *node);
