/*
 * verify_report.h — what VERIFY, REPAIR and MERKLE tell of the replicas.  Plain data: the node
 * gathers it (repair/anti_entropy/verify.h), cmd_verify.c turns it into replies.
 */
#pragma once

#include "base/buffer.h"
#include "db/context.h"

#include <stdbool.h>
#include <stdint.h>

enum {
    VERIFY_LEAVES = 64,
    VERIFY_REPLICAS_MAX = 16,
    VERIFY_FINDINGS_MAX = 64,
    VERIFY_KEY_BYTES = 64, /* of a key's name; the rest is cut */
};
/* In place of a partition. */
#define VERIFY_ALL UINT32_MAX

enum verify_outcome {
    VERIFY_MENDED,   /* it got what the majority has */
    VERIFY_DISPUTED, /* nobody can say what is right */
};

/* Keys of one replica that were not what they should be. */
struct verify_finding {
    uint32_t partition;
    uint32_t keys;
    uint64_t node; /* its number; 0: no one in particular */
    enum verify_outcome outcome;
    uint32_t key_size;          /* 0: the right replicas have no such key */
    char key[VERIFY_KEY_BYTES]; /* of one of them, with its database */
};

/* The Merkle tree of one replica as it was read: the digests of the root's children. */
struct verify_tree {
    uint64_t node;
    uint64_t leaves[VERIFY_LEAVES];
};

struct verify_report {
    uint32_t partitions; /* that were compared to the end */
    uint32_t missing;    /* ... or not: nobody leads them, or it takes longer */
    uint32_t disputed;
    uint64_t keys, wrong, mended;
    struct verify_finding findings[VERIFY_FINDINGS_MAX];
    uint32_t findings_count;
    /* Of a single partition. */
    uint64_t index; /* of the log: all trees are as of this entry */
    struct verify_tree trees[VERIFY_REPLICAS_MAX];
    uint32_t trees_count;
};

struct host;
struct reply;
/* The answer to VERIFY, REPAIR and MERKLE (COMMAND_WAIT_VERIFY). */
void verify_reply(struct reply *reply, struct host *host, const struct verify_request *request,
                  const struct verify_report *report);
