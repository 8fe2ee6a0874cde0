/*
 * sim_flushes.h — I65: flushes among transactions.
 *
 * In some of the lives that have a bank, more clients use a database of their own beside it.  They
 * increment both counters of a pair in one transaction, read a pair, and flush the database, alone
 * or in a transaction.  Whoever sees a pair finds its counters equal.  They include no increment
 * that was answered before a flush began that is now answered, and every answered one that began
 * after all flushes were answered.
 */
#pragma once

#include "sim.h"

/* Three lives in seventeen do, or with SIM_FLUSHES=1 each. */
bool sim_flushes_are_drawn(uint64_t seed);

struct sim_flushes;
/* Returns NULL if the life has no flushes.  The other functions allow that. */
struct sim_flushes *sim_flushes_new(struct sim *sim);
void sim_flushes_free(struct sim_flushes *flushes);
/* Judges the answers that have come, and sends more requests. */
void sim_flushes_step(struct sim_flushes *flushes);
/* Ends the connections, so that what has no answer yet gets none. */
void sim_flushes_close(struct sim_flushes *flushes);
