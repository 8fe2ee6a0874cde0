/*
 * roster_step.h — passes the members' current state to the membership policy (meta/roster.h), and
 * proposes the changes that it decides on.
 */
#pragma once

#include "meta/roster.h"

struct cluster;

/* Proposes a change to the list of members if one is due.  It does nothing unless this node leads
 * the meta group. */
void roster_step(struct cluster *cluster);
/* Appends the body of the meta group's log entry for a membership change. */
void roster_change_encode(const struct roster_change *change, struct buffer *out);
/* Proposes a membership change to the meta group.  Returns false if the group accepts no entry
 * now. */
[[nodiscard]] bool roster_propose(struct cluster *cluster, const struct roster_change *change);
