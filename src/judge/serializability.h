/*
 * serializability.h — do transactions over several lists have one order, which agrees with the
 * clock?
 *
 * A write appends its own number to some of the lists and is told their lengths; a read sees all
 * lists.  Nothing is ever removed, so the lists as they are in the end say in which order each was
 * written, and no search is needed.  One transaction comes before another if it does so in some
 * list, or was answered before the other was asked.  The history is strictly serializable when that
 * relation has no cycle.
 *
 * The lists need not be read at one moment in the end: a write that was never answered may stand in
 * only some of its lists.
 *
 * Read next: linearizability.h, for single keys.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum { SER_LISTS = 3 };

enum ser_outcome { SER_UNKNOWN, SER_DONE, SER_REFUSED };

struct ser_op {
    enum ser_outcome outcome;
    uint32_t appends;            /* to these lists (bits); 0: it is a read */
    uint64_t invoked, returned;  /* at equal times they overlap */
    uint32_t lengths[SER_LISTS]; /* SER_DONE: of the lists that it has written or read */
    uint64_t prints[SER_LISTS];  /* of a read: ser_print of each */
};

struct ser_list {
    const uint32_t *entries; /* borrowed: places in `ops`, or anything */
    uint32_t count;
};

struct ser_report {
    uint32_t lost, doubled; /* writes: acknowledged and missing; more than once in a list */
    bool has_order;
};

/* A fingerprint of the first so many entries. */
uint64_t ser_print(const uint32_t *entries, uint32_t count);

/* Of a history that begins with empty lists.  The work grows with the square of `count`. */
struct ser_report ser_check(const struct ser_op *ops, uint32_t count,
                            const struct ser_list lists[SER_LISTS]);
