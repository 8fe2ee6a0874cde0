/*
 * container.h — a node stays within what its cgroup allows.
 *
 * The kernel kills a process that needs more memory than its container has.  So the node keeps a
 * limit below that, which counts as maxmemory does: writes are refused, or keys are evicted.  The
 * rest is for what nobody can refuse: replies, snapshots, and writes that are under way.
 *
 * A single request that grows is held to what the container, the machine and the limits of the
 * process have left at that moment (db/room.h).
 */
#pragma once

#include "io/io.h"

struct config;
struct node;

struct container {
    struct io_quota quota;
    uint64_t next_read_ns; /* a quota can change while the process runs */
    uint64_t
        uncounted_bytes;     /* in use beside the budget: holes in pages, old values of snapshots */
    const uint64_t *counter; /* mem_thread_counter */
    uint64_t sampled_at;     /* what that showed at the last sample */
    uint64_t machine_bytes;  /* the machine's memory or the address space, whichever is less */
    uint64_t client_bytes;   /* in the buffers of connections at the last sample */
    uint64_t transit_bytes;  /* the same with those of log and links */
    /* So much of the partitions that are arriving does not count towards maxmemory. */
    uint64_t arriving_bytes;
};

/* Before the log is opened: fits the defaults of options to the container. */
void container_start(struct node *node);
/* Once the keyspace exists: lets requests ask how much room is left. */
void container_lend_room(struct node *node);
/* With each sample of the memory in use, in this order. */
void container_sample_budget(struct node *node);
void container_sample(struct node *node);
/* So much has been allocated since then that the next one must not wait for its time. */
bool container_wants_sample(const struct container *container);

/* Bytes: the container's, else the machine's. */
uint64_t container_memory(const struct node *node);
/* What counts as maxmemory; 0: no limit. */
uint64_t container_maxmemory(const struct node *node);
/* What it would be with these options. */
uint64_t container_maxmemory_with(const struct node *node, const struct config *config);
/* At which writes are refused or keys evicted: max-data, or else the same. */
uint64_t container_max_data(const struct node *node);
/* Gives the server the limits of its clients, from the options and the node's memory. */
void container_limit_clients(struct node *node);
