/*
 * capacity_forecast.h — predicts whether the data would still fit on the nodes after a change of
 * the members or settings.
 *
 * An operator should learn at once that a drain cannot finish, and not from a move that waits.  So
 * the leader of the meta group applies the change to a copy of the list of members, and runs for
 * each node the capacity check that the node will later run itself (status/capacity_check.h).  A
 * node that has not reported its capacity counts as having room, because it still refuses data that
 * does not fit.
 */
#pragma once

#include "base/buffer.h"

struct cluster;

/* Returns whether the data would fit on all nodes after `change`, the body of a meta group entry.
 * If not, appends the shortfalls to `why`.  With `may_evict` a cache may evict keys to make
 * room. */
[[nodiscard]] bool forecast_fits(struct cluster *cluster, struct slice change, bool may_evict,
                                 struct buffer *why);
