/*
 * move_states.h — the state machine of a replica that moves.  Pure.
 *
 *             COPYING               SWITCHING
 *   ABSENT  ───────────>  LEARNER  <─────────>  VOTER
 *      ^                     │                    │
 *      └─────────────────────┴────────────────────┘
 *       LEAVING or COPYING; a voter also by SWITCHING
 *
 * The state is the node's role in the group's Raft configuration, and the arrows are named by the
 * phase of the step.  sharding/migration.h plans the steps.  This file states the rules a second
 * time, and the leader asserts them before it proposes anything:
 *
 *   - No replica skips LEARNER, or moves away from the role that the placement gives it.
 *   - Only a node that is alive becomes a learner, and only one that has also caught up a voter.
 *   - If the voters change, a majority of the new ones is alive and has caught up.
 *
 * A recovery from a lost majority is not bound by them (recovery/quorum_loss.h).
 */
#pragma once

#include "sharding/migration.h"

bool move_step_is_legal(const struct migration *migration, const struct migration_step *step);
