/*
 * regroup.h — this node's replicas give way to those of another layout (meta/layout.h).
 *
 * A new replica takes its partitions over as they are, when all the old ones that owned them have
 * applied the END of the attempt that made the layout: then they are as on every other such node,
 * and nothing is copied.  Its log is empty behind the layout's index and term, and its members are
 * those of the old groups.  Otherwise it holds nothing: like a replica that was removed it is a
 * suspect, and gets a snapshot if it is a member.
 *
 * One batch of records says all that, so that recovery finds the old replicas or the new ones.
 *
 * Read next: log_begin.h, control/moves/regrouping.h.
 */
#pragma once

#include "replication/consensus.h"

/* Whether the new group that owns this partition would take its partitions over. */
bool regroup_carries(const struct consensus *consensus, const struct layout *layout,
                     uint32_t partition);

/* Nothing may refer to the old replicas any more.  The caller empties the partitions of new
 * replicas that are vacated. */
void regroup_replicas(struct consensus *consensus, const struct layout *layout);

/* The replica has adopted a snapshot as of which this was the newest END. */
void regroup_note_end(const struct consensus *consensus, struct replica *replica,
                      const struct log_end *end);

/* The attempts up to this one were aborted, or are the layout: their ENDs freeze nobody. */
void regroup_thaw(struct consensus *consensus, uint64_t attempts_over);
