/*
 * tree.h — the Merkle tree over what a partition holds.  Pure.
 *
 * A partition's keys are ordered by their hashes.  The root covers all hashes; a node is cut into
 * REPAIR_CHILDREN equal parts, each of them again, as deep as anybody wants to look:
 *
 *   root            64 children          64 children of each          ...
 *   every key       sums kept up to      computed from the keys when somebody asks
 *                   date by each write
 *
 * A node's digest is the sum of its keys' digests, and so the sum of its children's.  Replicas that
 * have applied the same entries of the log have the same tree.
 *
 * Read next: judge.h.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum {
    REPAIR_CHILD_BITS = 6,
    REPAIR_CHILDREN = 1 << REPAIR_CHILD_BITS,
    REPAIR_BITS_MAX = 60, /* of a hash: ten levels */
};

/* The keys whose hashes begin with the first `bits` bits of `path`; the others of path are 0. */
struct repair_node {
    uint64_t path;
    uint8_t bits; /* a multiple of REPAIR_CHILD_BITS */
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

/* The greatest hash in it. */
static inline uint64_t repair_node_last(struct repair_node node)
{
    return node.bits == 0 ? UINT64_MAX : node.path | UINT64_MAX >> node.bits;
}

/* Which child of the node a hash in it belongs to. */
static inline uint32_t repair_child_of(struct repair_node node, uint64_t hash)
{
    return (uint32_t)(hash << node.bits >> (64 - REPAIR_CHILD_BITS));
}

/* The node's digest. */
static inline uint64_t repair_sum(const uint64_t children[REPAIR_CHILDREN])
{
    uint64_t sum = 0;
    for (uint32_t i = 0; i < REPAIR_CHILDREN; i++) {
        sum += children[i];
    }
    return sum;
}
