/*
 * redeliver.h — the writes that a node makes by itself for the records of pops.
 *
 * It settles and renews those of its own clients (common/deliveries.h).  And in the partitions that
 * it leads, it returns those that nobody has attended to.  That time is counted in sweeps, and only
 * while writes get through: what has kept a record from being settled must not return it as well.
 *
 * A SETTLE cannot be taken back, and may get through after a worker's claim has failed.  So while a
 * claim may be unanswered, a harmless write probes the way to the leader first:
 *
 *   the probe is answered   a request was given up since the pop   the pop is
 *   promptly                whichever                              settled
 *   late                    no                                     settled
 *   late                    yes                                    left to be returned
 *
 * So a client whose requests fail for reasons of its own makes nobody's jobs run twice.  Nor does
 * one that merely closes after an EXEC from after the pop's grace period.  What is prompt follows
 * from how long such writes have lately taken, so a slow disk or link is no failure.
 *
 * In one group, a claim that came before the probe is answered before it.  With several, it may
 * wait much longer, for locks or another leader.  So the probe is repeated, for REDELIVER_RENEW_MS
 * at most, while a possible claim from the pop's grace period is unanswered.
 *
 * Celery asks for its next job before it acknowledges the last one, and reads the job only after
 * that is answered.  So the grace period begins anew after each slow answer to such a request,
 * within the same bound.
 */
#pragma once

#include "request/common/dispatch.h"

/* Once per iteration. */
void redeliver_step(struct dispatch *dispatch);
/* In the shard's timer_ms; UINT64_MAX: the loop need not wake for it. */
uint64_t redeliver_deadline_ms(const struct dispatch *dispatch);
/* The pops that have arrived, or may yet, are settled; or no leader answers. */
bool redeliver_may_stop(const struct dispatch *dispatch);
/* Some node may be about to settle a pop in this node's partitions. */
bool redeliver_has_records(const struct dispatch *dispatch);
/* The records in the partitions that this node leads. */
uint64_t redeliver_unsettled(const struct dispatch *dispatch);
/* When no answer can come any more, and before the connections go. */
void redeliver_free(struct dispatch *dispatch);
