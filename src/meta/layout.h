/*
 * layout.h — how many Raft groups share the partitions, and how that changes.
 *
 * Pure.  All groups of a layout own equally many partitions (sharding/group_number.h).  The layout
 * is a part of the meta group's state (members.h).  It changes by an attempt:
 *
 *   begun       the meta group names it: its number, how many groups are to be, and a term that is
 *               far above those in use
 *   ended       each group's leader logs an END entry, and takes nothing more
 *   committed   every replica has applied its END: the meta group makes the attempt the layout.
 *               The logs of the new groups begin at its term, and at an index above all old ones
 *   aborted     or not: the old groups go on.  Any change of the members aborts it
 *
 * So terms and indexes of a partition only grow, whichever group owns it.
 *
 * Read next: regrouping.h (who decides), replication/regroup.h (what a node does then).
 */
#pragma once

#include "base/buffer.h"
#include "base/compiler.h"
#include "base/slice.h"

#include <stdbool.h>
#include <stdint.h>

/* All zero: a group for each partition, as a lone node's log and released clusters have them. */
struct layout {
    uint64_t generation;  /* the attempt that made it */
    uint32_t groups;      /* a power of two */
    uint64_t index, term; /* the logs of its groups begin behind this entry */
};

struct layout_attempt {
    uint64_t number; /* of the latest one */
    uint32_t groups; /* 0: it is over */
    uint64_t term;
};

enum {
    LAYOUT_FOUNDED = 1, /* the generation that a lone node makes by itself, without END entries */
    LAYOUT_GAP = 1000,  /* of terms: a group that has ended may hold half as many elections */
    LAYOUT_BYTES = 8 + 4 + 8 + 8,
    LAYOUT_ATTEMPT_BYTES = 8 + 4 + 8,
};

static inline uint32_t layout_groups(const struct layout *layout, uint32_t partitions)
{
    return layout->groups == 0 || layout->groups > partitions ? partitions : layout->groups;
}

/* The attempts up to this one are committed or aborted. */
static inline uint64_t layout_attempts_over(const struct layout_attempt *attempt)
{
    return attempt->number - (attempt->groups != 0);
}

void layout_write(const struct layout *layout, char to[LAYOUT_BYTES]);
void layout_attempt_write(const struct layout_attempt *attempt, char to[LAYOUT_ATTEMPT_BYTES]);

/* Untrusted bytes; false when no node would have written them. */
MUST_USE bool layout_read(const char from[LAYOUT_BYTES], struct layout *out);
MUST_USE bool layout_attempt_read(const char from[LAYOUT_ATTEMPT_BYTES],
                                  struct layout_attempt *out);

/* A step of an attempt: an entry of the meta group. */
struct layout_step {
    enum { LAYOUT_BEGIN = 1, LAYOUT_COMMIT, LAYOUT_ABORT } kind;
    struct layout_attempt attempt;
    uint64_t index; /* LAYOUT_COMMIT: of the layout; LAYOUT_BEGIN: the epoch it was planned at */
};

enum { LAYOUT_STEP_BYTES = 1 + LAYOUT_ATTEMPT_BYTES + 8 };

void layout_step_write(const struct layout_step *step, char to[LAYOUT_STEP_BYTES]);
MUST_USE bool layout_step_read(struct slice bytes, struct layout_step *out);

/* A step that comes too late changes nothing.  True: the layout is another one now. */
bool layout_step_apply(const struct layout_step *step, uint64_t epoch, struct layout *layout,
                       struct layout_attempt *attempt);
