/*
 * current.h — the request whose own code this node is running right now.
 *
 * A node that crashes, or that a request keeps busy for long, names that request to the other nodes
 * (forward/poison.h).  So every place that runs a request before it is in the log marks it here.
 * What is applied from the log is not marked: all replicas run that, whoever asks.
 */
#pragma once

#include "answer/answers.h"

struct faults;

struct current_request {
    const struct asker *asker;           /* borrowed; NULL: no request runs */
    const struct request_origin *origin; /* borrowed; NULL: it has none */
    uint64_t runs;                       /* so far, which tells one run from the next */
    const struct faults *faults;         /* borrowed; NULL without the option chaos */
};

/* Ends the process if FAULT CRASH names one of these arguments. */
COLD void current_obey_faults(const struct faults *faults, uint32_t argc, const struct slice *argv);

static inline void current_check_faults(const struct current_request *current, uint32_t argc,
                                        const struct slice *argv)
{
    if (UNLIKELY(current->faults != NULL)) {
        current_obey_faults(current->faults, argc, argv);
    }
}

/* The asker and the origin must stay where they are until current_end, or the next begin. */
static inline void current_begin(struct current_request *current, const struct asker *asker,
                                 const struct request_origin *origin, uint32_t argc,
                                 const struct slice *argv)
{
    current->asker = asker;
    current->origin = origin;
    current->runs++;
    current_check_faults(current, argc, argv);
}

static inline void current_end(struct current_request *current)
{
    current->asker = NULL;
}
