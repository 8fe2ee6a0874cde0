/*
 * node_tier.h — what `max-data` means for a node: its limits, its descriptors and its disk.
 *
 * Read next: partition/tier/tier.h.
 */
#pragma once

#include "base/buffer.h"
#include "base/compiler.h"

struct budget;
struct config;
struct host_tier;
struct node;

/* With the shard, before the data is loaded; and when it is. */
void node_tier_init(struct node *node);
void node_tier_start(struct node *node);
/* With each sample of the memory, before the budget's. */
void node_tier_sample(struct node *node);
/* Runs tier_step, and returns what that does. */
bool node_tier_step(struct node *node);

/* Of a CONFIG SET that would lead to these options.  False: `error` says why not. */
MUST_USE bool node_tier_allows(const struct node *node, const struct config *config,
                               struct buffer *error);
/* `max-data` or `maxmemory` has changed. */
void node_tier_follow(struct node *node);

/* For snapshot files that are held open. */
uint32_t node_tier_descriptors(const struct node *node, const struct config *config);
/* How many of the wanted connections the machine allows beside those. */
uint32_t node_clients_limit(const struct node *node, const struct config *config, uint32_t wanted);

void node_tier_facts(const struct node *node, const struct budget *budget, struct host_tier *out);
