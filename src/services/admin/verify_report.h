/*
 * verify_report.h — the result of comparing replicas, as VERIFY, REPAIR and MERKLE report it.  The
 * node fills these plain structs (repair/anti_entropy/verify.h), and cmd_verify.c turns them into
 * replies.
 */
#pragma once

#include "base/buffer.h"
#include "db/command_context.h"

#include <stdint.h>

enum {
    VERIFY_LEAVES = 64,
    VERIFY_REPLICAS_MAX = 16,
    VERIFY_FINDINGS_MAX = 64,
    /* The name of a key on which replicas differ is cut to this length in the report. */
    VERIFY_KEY_BYTES = 64,
};
/* This value in place of a partition number means all partitions. */
#define VERIFY_ALL UINT32_MAX

enum verify_outcome {
    /* The replica was repaired with the data that the majority has. */
    VERIFY_REPAIRED,
    /* No majority of the replicas agrees, so the right data is unknown. */
    VERIFY_DISPUTED,
};

/* Keys of one partition that the comparison of replicas has found to be wrong on one replica. */
struct verify_finding {
    uint32_t partition;
    uint32_t keys;
    /* The number of the node with the wrong keys, or 0 if no particular node is to blame. */
    uint64_t node;
    enum verify_outcome outcome;
    /* The length of `key`.  0 means that the correct replicas have no such key, or that this struct
     * only counts the wrong keys that are not reported by name. */
    uint32_t key_size;
    /* The name of a key on which the replicas differ, with its database prefix. */
    char key[VERIFY_KEY_BYTES];
};

/* The Merkle tree of one replica at the time of the comparison, as the digests of the root's
 * children. */
struct verify_tree {
    uint64_t node;
    uint64_t leaves[VERIFY_LEAVES];
};

struct verify_report {
    /* The number of partitions that were compared completely. */
    uint32_t partitions;
    /* The number of partitions that were not compared completely, because they have no leader or
     * time ran out. */
    uint32_t missing;
    uint32_t disputed;
    uint64_t keys, wrong, mended;
    struct verify_finding findings[VERIFY_FINDINGS_MAX];
    uint32_t findings_count;
    /* The remaining fields are set only if a single partition was compared. */
    /* The log index as of which all the Merkle trees were read. */
    uint64_t index;
    struct verify_tree trees[VERIFY_REPLICAS_MAX];
    uint32_t trees_count;
};

struct host;
struct reply;
/* Writes the reply to VERIFY, REPAIR or MERKLE, once the comparison that the command waits for
 * (COMMAND_WAIT_VERIFY) has ended. */
void verify_reply(struct reply *reply, struct host *host, const struct verify_request *request,
                  const struct verify_report *report);
