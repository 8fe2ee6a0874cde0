/*
 * tiering.h — half of all lives force their values to disk, with another limit on each node.
 *
 * The nodes of such a life have `max-data`, but for one now and then, and some have it switched off
 * and on.  Each has a room of its own for values (partition/disk_tier/tier.h), many of them none:
 * then a value leaves as soon as a snapshot has it.
 *
 * All is drawn from a generator of its own, so the other lives are what they would be without this.
 */
#pragma once

#include "base/prng.h"

struct config;
struct kv;
struct kv_entry;
struct node;

enum { TIERING_NODES_MAX = 8 };

/* How hard it has bitten. */
struct tiering_counts {
    uint64_t lives;
    uint64_t loads, blocking_reads;
    uint64_t waits; /* times that writes had to wait for a snapshot */
    uint64_t switches;
};

struct tiering_options {
    uint32_t room_bytes;    /* the most that a node gets */
    uint32_t unsaved_bytes; /* the least at which a node's writes wait */
    /* Each node has a heap of its own, and keeps its `maxmemory`.  Otherwise that is out of reach,
     * since the allocator has no seed. */
    bool has_own_heaps;
};

/* What the simulation has done to a node. */
struct tiering_harm {
    uint32_t memory; /* a set of partitions, whose counts may be wrong */
    bool may_misread;
};

/* All zero: a life without it. */
struct tiering {
    bool is_on;
    struct tiering_options options;
    struct prng prng;
    struct tiering_counts counts;
    struct tiered_node {
        uint64_t room_max, unsaved_min;
        bool has_max_data, switches;
        uint64_t turns;
        uint64_t loads, blocking_reads, failed_reads; /* when last looked at */
        bool has_waited;
    } nodes[TIERING_NODES_MAX];
};

bool tiering_is_drawn(uint64_t seed);
/* Sets thresholds.cold_bytes, which no node without `max-data` looks at. */
void tiering_begin(struct tiering *tiering, uint64_t seed, struct tiering_options options);
/* Before a start.  A node that has started without it gets `max-data` with its next turn. */
void tiering_boot(struct tiering *tiering, uint32_t number, struct config *config);
/* Before each turn.  Asserts I57: the tier's counts are right, and a sound disk has each value. */
void tiering_turn(struct tiering *tiering, uint32_t number, struct node *node,
                  struct tiering_harm harm);

/* For checkers: the value of a stub, which stays cold; for kv_entry_free.  NULL: it cannot be read,
 * and the node knows that now. */
struct kv_entry *tiering_read(struct node *node, const struct kv *kv, const struct kv_entry *stub);

void tiering_counts_add(struct tiering_counts *sum, const struct tiering_counts *counts);
/* Prints them.  False: there were many such lives, and hardly a value came from disk. */
[[nodiscard]] bool tiering_report(const struct tiering_counts *sum);
