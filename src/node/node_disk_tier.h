/*
 * node_disk_tier.h — applies the option `max-data`, which keeps cold values on disk, to a node's
 * memory limits, file descriptors and disk space.
 *
 * Read next: partition/disk_tier/tier.h.
 */
#pragma once

#include "base/buffer.h"

struct budget;
struct config;
struct host_tier;
struct node;

/* These two set up the disk tier.  Call the first when the store is created, before the data is
 * loaded, and the second after loading. */
void node_tier_init(struct node *node);
void node_tier_start(struct node *node);
/* Refuses the start of a cache whose limit is less than half of the data that it has loaded.  That
 * is taken for a slip, which would empty all replicas.  The reason is in `error`. */
[[nodiscard]] int node_tier_check_limit(const struct node *node, char *error, size_t error_size);
/* Updates the disk tier from the memory in use.  Call it at each memory sample, before the memory
 * budget is updated. */
void node_tier_sample(struct node *node);
/* Drops values that are on disk from memory as needed (tier_step), and updates the memory budget.
 * Returns true if writes that were held back may go on. */
bool node_tier_step(struct node *node);

/* Checks whether CONFIG SET may switch `max-data` on or off as in `config`.  Returns false, with
 * the reason in `error`, if not. */
[[nodiscard]] bool node_tier_allows(const struct node *node, const struct config *config,
                                    struct buffer *error);
/* Updates the node's limits after `max-data` or `maxmemory` has changed. */
void node_tier_follow(struct node *node);

/* Returns the number of file descriptors to reserve for the snapshot files that `max-data` keeps
 * open. */
uint32_t node_tier_descriptors(const struct node *node, const struct config *config);
/* Returns how many of the `wanted` client connections the limit on file descriptors allows, after
 * reserving those for snapshot files. */
uint32_t node_clients_limit(const struct node *node, const struct config *config, uint32_t wanted);

void node_tier_facts(const struct node *node, const struct budget *budget, struct host_tier *out);
