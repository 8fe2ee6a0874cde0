/*
 * spanning.h — how many requests would span groups, if the one group were split.
 *
 * A request counts if the keys that it names lie in several groups, if it is about all keys, or if
 * it follows a request for another group in a pipeline.  So a sample is two requests in a row, of
 * which the second is judged.  All others pay for one decrement.
 *
 * Read next: control/demand.h, which adds up what the nodes have found.
 */
#pragma once

#include "base/compiler.h"

#include <stdint.h>

struct request;
struct shard;

/* Estimates, of reads and writes. */
struct spanning_tally {
    uint64_t requests, spanning;
};

/* All zero at first. */
struct spanning {
    int32_t skip;    /* requests until the next look */
    uint32_t weight; /* requests that the sample stands for; 0: its first one is to come */
    uint32_t samples;
    uint32_t group;     /* of the first request, if ... */
    uintptr_t pipeline; /* ... this connection has sent more behind it */
    uint64_t random;
    struct spanning_tally tally;
};

void spanning_look(struct spanning *spanning, const struct shard *shard,
                   const struct request *request);
/* With each checked request of a client; a transaction is one. */
static inline void spanning_sample(struct spanning *spanning, const struct shard *shard,
                                   const struct request *request)
{
    if (UNLIKELY(--spanning->skip < 0)) {
        spanning_look(spanning, shard, request);
    }
}
/* Halves the tally, so that old traffic fades. */
void spanning_age(struct spanning *spanning);
