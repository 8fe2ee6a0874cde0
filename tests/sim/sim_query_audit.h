/*
 * sim_query_audit.h — I66: a query sees all of a transaction within one group, or none of it.
 *
 * It is a part of sim_search.c, which calls these functions.
 */
#pragma once

#include "sim.h"

enum { SIM_AUDIT_KEYS = 24 };

struct sim_audit;

/* Returns NULL unless the life is drawn for it: one in eleven, or with SIM_AUDIT=1 each that
 * searches.  Until sim_audit_free, all queries and indexes work in very short slices. */
struct sim_audit *sim_audit_new(struct sim *sim);
/* The functions below accept NULL. */
void sim_audit_free(struct sim_audit *audit);
uint64_t sim_audit_next_ns(const struct sim_audit *audit);
/* Does what is due by now, if anything. */
void sim_audit_step(struct sim_audit *audit);
void sim_audit_close(struct sim_audit *audit);
