/*
 * scrub_fetch.h — what a damaged file held is fetched from the other replicas.
 *
 * No peer has the same bytes: each log interleaves the partitions of its own node, and each
 * snapshot is of a moment of its own.  So blocks are fetched by their contents.  The replicas of
 * the file's partitions descend their Merkle trees (verify.h), and this node gets every key that it
 * does not hold as the majority does.  What it holds rightly does not travel.
 *
 * Where no majority answers in time, the node goes by its seals: a bad file is the greater risk.
 */
#pragma once

#include "services/admin/verify_report.h"

struct log;
struct shard;
struct verify;

struct scrub_fetch {
    struct verify *verify; /* borrowed, as the next two */
    const struct shard *shard;
    struct log *log;
    bool is_wanted;
    uint32_t wanted, asked; /* a partition, or VERIFY_ALL */
    uint64_t id;            /* of the question that is under way; 0: none */
    uint64_t until_ms;
    uint64_t keys_before;
};

/* A partition, or VERIFY_ALL.  A lone node wants nothing. */
void scrub_fetch_want(struct scrub_fetch *fetch, uint32_t partition);
/* Some times a second.  True while the peers are waited for. */
bool scrub_fetch_step(struct scrub_fetch *fetch, bool may_begin);
/* The files have gone meanwhile. */
void scrub_fetch_cancel(struct scrub_fetch *fetch);
