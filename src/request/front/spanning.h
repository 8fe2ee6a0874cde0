/*
 * spanning.h — how many requests would span groups, if the one group were split.
 *
 * A request counts if the keys that it names lie in several groups, if it is about all keys, or if
 * it follows a request for another group in a pipeline.  Independent keys are spared that.  A
 * sample is two requests in a row, of which the second is judged.  Others pay for one decrement.
 *
 * The samples also name prefixes (services/meter/span_prefixes.h), before a split and after it.
 *
 * Read next: control/status/demand.h, which adds up what the nodes have found.
 */
#pragma once

#include "base/compiler.h"

#include <stdint.h>

struct dispatch;
struct request;

/* Estimates, of reads and writes. */
struct spanning_tally {
    uint64_t requests, spanning;
};

/* All zero at first. */
struct spanning {
    int32_t skip;    /* requests until the next look */
    uint32_t weight; /* requests that the sample stands for; 0: its first one is to come */
    uint32_t samples;
    /* This connection has sent more after the sample's first request. */
    uintptr_t pipeline;
    uint64_t random;
    struct spanning_tally tally;
};

void spanning_look(struct spanning *spanning, const struct dispatch *dispatch,
                   const struct request *request);
/* With each checked request of a client; a transaction is one. */
static inline void spanning_sample(struct spanning *spanning, const struct dispatch *dispatch,
                                   const struct request *request)
{
    if (UNLIKELY(--spanning->skip < 0)) {
        spanning_look(spanning, dispatch, request);
    }
}
/* Halves the tally, so that old traffic fades. */
void spanning_age(struct dispatch *dispatch);
