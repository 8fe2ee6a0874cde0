/*
 * roster_step.h — gives meta/roster.h the facts about the members, and proposes what it decides.
 */
#pragma once

#include "meta/roster.h"

struct cluster;

/* Does nothing unless this node leads the meta group. */
void roster_step(struct cluster *cluster);
/* Appends the body of the change's entry. */
void roster_change_encode(const struct roster_change *change, struct buffer *out);
/* Returns false if the meta group takes no entry now. */
MUST_USE bool roster_propose(struct cluster *cluster, const struct roster_change *change);
