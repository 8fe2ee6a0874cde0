/*
 * index_wait.h — a move lets no voter go while those that are to hold its group build their search
 * indexes for it.
 *
 * The group's leader asks them for their reports (services/admin/stop_rule.h).  Only a report that
 * was asked for after all had the keys counts.  The wait ends in any case: it is not for a node
 * that fails to report, for a build that has stopped, or for an index that is created meanwhile.
 *
 * Read next: rebalance.c.
 */
#pragma once

#include "sharding/migration.h"

struct cluster;
struct index_waits;
struct replica;

struct index_waits *index_waits_new(uint32_t groups);
/* After the asks have ended.  NULL is allowed. */
void index_waits_free(struct index_waits *waits);

/* At each step of a move whose voters could change places.  True: not yet. */
bool index_wait_goes_on(struct cluster *cluster, const struct replica *replica,
                        const struct migration *migration);
/* At any other step, so that the group's next wait begins anew. */
void index_wait_end(struct index_waits *waits, uint32_t slot);
