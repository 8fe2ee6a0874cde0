/*
 * label_result.h — the nodes' partial results of a query by labels, and the reply that is made of
 * them.
 *
 * A partial result has these for each series, in any order:
 *
 *   sized   its key, with the database
 *   sized   its encoded labels, or nothing if the reply does not need them
 *   u32     the size of its rows
 *   rows    in the order of the reply: a u64 time, and a double for each column
 *
 * The functions pause as the pace says, and return NULL or the error for the client.
 */
#pragma once

#include "network/protocol/reply.h"
#include "types/timeseries/label_query.h"

struct label_budget {
    struct pace *pace;
    /* The most that a partial result, or the reply, may take. */
    size_t bytes_max;
};

extern const char label_result_too_large[];

/* Appends one series to a partial result.  `series` is NULL for TS.QUERYINDEX, and must not change
 * in a pause. */
const char *label_result_add(const struct label_query *query, struct slice key,
                             const struct series *series, struct label_budget budget,
                             struct buffer *out);

/* The least that some series take in a partial result, and in the reply. */
struct label_sizes {
    size_t partial_bytes, reply_bytes;
};

/* Adds to `sizes` what label_result_add would append for a query of ranges, and keeps no rows. */
const char *label_result_measure(const struct label_query *query, struct slice key,
                                 const struct series *series, struct label_budget budget,
                                 struct label_sizes *sizes);

struct label_reader {
    bool (*may_read)(void *context, struct slice key);
    void *context;
};

/* Writes the reply for partial results, which may be malformed, in the order of keys or groups.
 * After an error the reply is incomplete, and has to be retracted. */
const char *label_result_reply(const struct label_query *query, const struct slice *partials,
                               uint32_t count, struct label_reader reader,
                               struct label_budget budget, struct reply *reply);
