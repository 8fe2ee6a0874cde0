/*
 * serializability_checker.h — checks that a history of transactions over several lists is strictly
 * serializable.
 *
 * A write appends its own number to some of the lists and is told their lengths; a read sees all
 * lists.  Nothing is ever removed, so the final lists show the order in which each was written, and
 * no search is needed.  One transaction precedes another if it does so in some list, or if it
 * returned before the other was invoked.  The history is strictly serializable if that relation has
 * no cycle.
 *
 * The final lists need not be read at one point in time, so a write that was never answered may
 * appear in only some of its lists.
 *
 * Read next: linearizability.h, for single keys.
 */
#pragma once

#include <stdint.h>

enum { SER_LISTS = 3 };

enum ser_outcome { SER_UNKNOWN, SER_DONE, SER_REFUSED };

struct ser_op {
    enum ser_outcome outcome;
    /* A bit mask of the lists to which the transaction appends, or 0 for a read. */
    uint32_t appends;
    /* The times at which the transaction was invoked and returned.  Transactions with equal times
     * count as concurrent. */
    uint64_t invoked, returned;
    /* For SER_DONE, the reported lengths of the lists that the transaction has written or read. */
    uint32_t lengths[SER_LISTS];
    /* For a read, the fingerprint (ser_print) of each list as it was seen. */
    uint64_t prints[SER_LISTS];
};

struct ser_list {
    /* The list's final elements, which the struct does not own.  Each should be its writer's index
     * in `ops`, but any value is tolerated. */
    const uint32_t *entries;
    uint32_t count;
};

struct ser_report {
    /* The numbers of acknowledged writes that are missing, and of writes that appear more than once
     * in a list. */
    uint32_t lost, doubled;
    bool has_order;
};

/* Returns a fingerprint of the first `count` entries of a list. */
uint64_t ser_print(const uint32_t *entries, uint32_t count);

/* Checks a history that starts with empty lists against the final `lists`.  The time grows with the
 * square of `count`. */
struct ser_report ser_check(const struct ser_op *ops, uint32_t count,
                            const struct ser_list lists[SER_LISTS]);
