/*
 * forecast.h — whether the data would fit after a change of the members or settings.
 *
 * An operator should hear at once that a drain cannot end, and not from a move that waits.  So the
 * leader of the meta group applies the change to a copy of the list, and asks for each node what
 * that node will ask itself later (status/intake.h).  A node that has not reported counts as one
 * that has room, because it still refuses what does not fit.
 */
#pragma once

#include "base/buffer.h"
#include "base/compiler.h"

struct cluster;

/* `change` is the body of an entry of the meta group.  With `may_evict` a cache may shrink.  If the
 * data would not fit, this appends the figures to `why`, and returns false. */
MUST_USE bool forecast_fits(struct cluster *cluster, struct slice change, bool may_evict,
                            struct buffer *why);
