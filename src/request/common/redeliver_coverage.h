/*
 * redeliver_coverage.h — decides which keys have redelivery, and of what kind.  It uses no clock,
 * I/O or randomness.
 *
 * The default covers the lists whose names only a job queue has.  It must cover nothing else: a job
 * had better run twice than never, but a semaphore in a list must never gain a token.  The patterns
 * of the option `redeliver` add to the default, and the word `none` among them turns it off.
 *
 * The default is no value of the option.  So it never becomes a cluster's setting, and no backup or
 * standby carries it.  Only the client's node applies it, so the nodes need not agree on it.
 *
 * Read next: pop_delivery_tracking.h (what each kind means for a pop).
 */
#pragma once

#include "base/slice.h"

#include <stdint.h>

enum coverage_source : uint8_t { COVERED_NOT, COVERED_BY_DEFAULT, COVERED_BY_PATTERN };

struct coverage {
    enum coverage_source source;
    /* False if the name is that of a library whose workers run a job without telling the server
     * first.  Their pops need no grace period. */
    bool may_be_claimed;
    /* True if the worker may drop a job when its subscription ends, as Celery does. */
    bool heeds_subscription;
};

/* Returns how a pop from `bare`, a key without its database prefix, is covered.  `patterns` is the
 * value of the option, and `is_list` says that the command pops from a list. */
struct coverage coverage_of(const char *patterns, struct slice bare, bool is_list);
/* Returns true if the option's value has any pattern besides the word `none`. */
bool coverage_has_patterns(const char *patterns);
/* Returns the size of the suffix by which Celery names the list for one priority of a queue, or 0
 * if `bare` has none. */
size_t coverage_priority_size(struct slice bare);
