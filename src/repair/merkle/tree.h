/*
 * tree.h — the shape of the Merkle tree over a partition's keys.  It uses no clock or I/O.
 *
 * A partition's keys are ordered by their hashes.  The root covers all hashes.  Each node is
 * divided into REPAIR_CHILDREN equal ranges, recursively, as deep as a comparison needs:
 *
 *   root            64 children          64 children of each          ...
 *   every key       digests kept up to   computed from the keys on demand
 *                   date by each write
 *
 * A node's digest is the sum of its keys' digests, and so also the sum of its children's.  Replicas
 * that have applied the same log entries have the same tree.
 *
 * Read next: majority_vote.h.
 */
#pragma once

#include <stdint.h>

enum {
    REPAIR_CHILD_BITS = 6,
    REPAIR_CHILDREN = 1 << REPAIR_CHILD_BITS,
    /* The maximum number of hash bits that select a tree node, which gives ten levels. */
    REPAIR_BITS_MAX = 60,
};

/* A node of the Merkle tree.  It covers the keys whose hashes begin with the first `bits` bits of
 * `path`; the other bits of `path` are 0. */
struct repair_node {
    uint64_t path;
    /* The length of the node's hash prefix in bits, a multiple of REPAIR_CHILD_BITS. */
    uint8_t bits;
};

static const struct repair_node REPAIR_ROOT = { 0, 0 };

static inline bool repair_node_is_valid(struct repair_node node)
{
    return node.bits <= REPAIR_BITS_MAX && node.bits % REPAIR_CHILD_BITS == 0 &&
           (node.bits == 0 ? node.path == 0 : node.path << node.bits == 0);
}

static inline struct repair_node repair_child(struct repair_node node, uint32_t child)
{
    uint8_t bits = (uint8_t)(node.bits + REPAIR_CHILD_BITS);
    return (struct repair_node){ node.path | (uint64_t)child << (64 - bits), bits };
}

/* Returns the greatest key hash that the tree node covers. */
static inline uint64_t repair_node_last(struct repair_node node)
{
    return node.bits == 0 ? UINT64_MAX : node.path | UINT64_MAX >> node.bits;
}

/* Returns the index of the child that covers `hash`, which must be within the tree node. */
static inline uint32_t repair_child_of(struct repair_node node, uint64_t hash)
{
    return (uint32_t)(hash << node.bits >> (64 - REPAIR_CHILD_BITS));
}

/* Returns a tree node's digest, which is the sum of its children's digests. */
static inline uint64_t repair_sum(const uint64_t children[REPAIR_CHILDREN])
{
    uint64_t sum = 0;
    for (uint32_t i = 0; i < REPAIR_CHILDREN; i++) {
        sum += children[i];
    }
    return sum;
}
