/*
 * pop_redelivery.h — the background writes that give pops at-least-once delivery.
 *
 * A pop with redelivery keeps its element in a record.  A node settles (deletes) and renews the
 * records of its own clients (common/pop_delivery_tracking.h).  In the partitions that it leads, it
 * returns the elements of records that no node has settled or renewed in time.  That time is
 * counted in sweeps, and only while writes get through: a failure that has kept a record from being
 * settled must not also return it.
 *
 * A claim is the request by which a worker tells the server that it has the job.  A SETTLE cannot
 * be undone, and may get through after the claim has failed.  So while a claim may be unanswered, a
 * harmless write first probes the path to the leader:
 *
 *   the probe is answered   a request was given up since the pop   the pop is
 *   promptly                whichever                              settled
 *   late                    no                                     settled
 *   late                    yes                                    left to be returned
 *
 * So a client whose requests fail for reasons of its own makes no job run twice.  Nor does a client
 * that merely closes after an EXEC sent after the pop's grace period.  The limit for a prompt
 * answer follows from how long such writes have lately taken, so a slow disk or link is no failure.
 *
 * With one group, a claim that came before the probe is answered before it.  With several groups,
 * the claim may wait much longer, for locks or another leader.  So the probe is repeated, for
 * REDELIVER_RENEW_MS at most, while a possible claim from the pop's grace period is unanswered.
 *
 * Celery asks for its next job before it acknowledges the last one, and reads the new job only
 * after that acknowledgement is answered.  So the grace period restarts after each slow answer to
 * such a request, within the same bound.
 *
 * A pop whose library makes no claim needs neither a grace period nor a probe.
 */
#pragma once

#include "request/common/dispatch.h"

/* Sends the background writes (REDELIVER) that are due: they delete or renew the saved copies of
 * popped elements, or push the elements back.  Call it once per loop iteration. */
void redeliver_step(struct dispatch *dispatch);
/* Returns when redeliver_step has to run next, on the clock shard->timer_ms, or UINT64_MAX if the
 * event loop need not wake for it. */
uint64_t redeliver_deadline_ms(const struct dispatch *dispatch);
/* Returns true if redelivery does not delay a shutdown: the saved elements are deleted for all pops
 * whose replies have reached their clients or still may, or no leader has answered in time. */
bool redeliver_may_stop(const struct dispatch *dispatch);
/* Returns true if this node's partitions hold records of unacknowledged pops, which some node may
 * be about to settle. */
bool redeliver_has_records(const struct dispatch *dispatch);
/* Returns the number of records that save the elements of unacknowledged pops for redelivery, in
 * the partitions that this node leads. */
uint64_t redeliver_unsettled(const struct dispatch *dispatch);
/* Frees all redelivery state.  Call it when no more answers can arrive, and before the connections
 * are freed. */
void redeliver_free(struct dispatch *dispatch);
