/*
 * group_split_merge_state.h — the number of Raft groups that share the partitions, and the steps by
 * which a split or merge changes it.
 *
 * The module is pure.  All groups of a layout own equally many partitions
 * (sharding/group_id_encoding.h).  The layout is part of the meta group's state (members.h).  An
 * attempt to change it goes through these states:
 *
 *   begun       the meta group logs the attempt's number, the new number of groups, and a term that
 *               is far above those in use
 *   ended       each group's leader logs an END entry, and accepts no more writes
 *   committed   every replica has applied its END, and the meta group makes the attempt the layout.
 *               The logs of the new groups begin at its term, and at an index above all old ones
 *   aborted     otherwise: the old groups go on.  Any membership change aborts an attempt
 *
 * So the terms and indexes of a partition only grow, whichever group owns it.
 *
 * Read next: split_merge.h (the decision), replication/split_merge_replicas.h (what a node does
 * then).
 */
#pragma once

#include "base/buffer.h"
#include "base/slice.h"

#include <stdint.h>

/* How the partitions are divided into Raft groups.  All zero means one group for each partition, as
 * in a standalone node's log and in clusters of earlier releases. */
struct layout {
    /* The number of the split or merge attempt that produced this layout. */
    uint64_t generation;
    /* The number of Raft groups, a power of two. */
    uint32_t groups;
    /* The logs of the Raft groups that this split or merge has produced begin after the entry with
     * this index and term. */
    uint64_t index, term;
};

struct layout_attempt {
    /* The number of the latest attempt to split or merge the groups. */
    uint64_t number;
    /* The number of groups that the attempt aims for, or 0 once it is committed or aborted. */
    uint32_t groups;
    uint64_t term;
};

enum {
    /* The generation of the first division into Raft groups.  A standalone node creates it by
     * itself when it founds a cluster, without logging the END entries that close old groups. */
    LAYOUT_FOUNDED = 1,
    /* The gap in Raft terms between the groups before and after a split or merge.  An old group may
     * still hold half this many elections after the END entry that closes its log. */
    LAYOUT_GAP = 1000,
    LAYOUT_BYTES = 8 + 4 + 8 + 8,
    LAYOUT_ATTEMPT_BYTES = 8 + 4 + 8,
};

static inline uint32_t layout_groups(const struct layout *layout, uint32_t partitions)
{
    return layout->groups == 0 || layout->groups > partitions ? partitions : layout->groups;
}

/* Returns the number up to which all attempts to change the layout are committed or aborted. */
static inline uint64_t layout_attempts_over(const struct layout_attempt *attempt)
{
    return attempt->number - (attempt->groups != 0);
}

void layout_write(const struct layout *layout, char to[LAYOUT_BYTES]);
void layout_attempt_write(const struct layout_attempt *attempt, char to[LAYOUT_ATTEMPT_BYTES]);

/* Decodes a layout from untrusted bytes.  Returns false if no node would have written them. */
[[nodiscard]] bool layout_read(const char from[LAYOUT_BYTES], struct layout *out);
[[nodiscard]] bool layout_attempt_read(const char from[LAYOUT_ATTEMPT_BYTES],
                                       struct layout_attempt *out);

/* An entry of the meta group's log that begins, commits or aborts an attempt to split or merge the
 * Raft groups. */
struct layout_step {
    enum { LAYOUT_BEGIN = 1, LAYOUT_COMMIT, LAYOUT_ABORT } kind;
    struct layout_attempt attempt;
    /* For LAYOUT_COMMIT, the log index after which the new groups begin.  For LAYOUT_BEGIN, the
     * version (epoch) of the member list for which the split or merge was planned. */
    uint64_t index;
};

enum { LAYOUT_STEP_BYTES = 1 + LAYOUT_ATTEMPT_BYTES + 8 };

void layout_step_write(const struct layout_step *step, char to[LAYOUT_STEP_BYTES]);
[[nodiscard]] bool layout_step_read(struct slice bytes, struct layout_step *out);

/* Applies the logged begin, commit or abort of a split or merge of groups, ignoring a stale one.
 * Returns true if the division into groups, `layout`, has changed. */
bool layout_step_apply(const struct layout_step *step, uint64_t epoch, struct layout *layout,
                       struct layout_attempt *attempt);
