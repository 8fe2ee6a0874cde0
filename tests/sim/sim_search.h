/*
 * sim_search.h — clients that write documents and search them (I55), and the comparison of each
 * node's indexes with its keys (I56).
 *
 * Every write has a number, which it stores in the field `n`.  The other fields follow from it.
 */
#pragma once

#include "sim.h"

enum {
    SIM_SEARCH_KEYS = 120,
    SIM_SEARCH_QUERIES = 6,
};

struct sim_query {
    const char *text; /* dialect 2, with a vector of four bytes in $v */
    uint32_t divisor; /* of the numbers that match */
    bool is_negated;
};

extern const struct sim_query sim_queries[SIM_SEARCH_QUERIES];

static inline bool sim_query_matches(const struct sim_query *query, uint32_t number)
{
    return (number % query->divisor == 0) != query->is_negated;
}

/* Whether a life searches: three in eleven, or with SIM_SEARCH=1 each. */
bool sim_search_is_drawn(uint64_t seed);
struct sim_search *sim_search_new(struct sim *sim);
void sim_search_free(struct sim_search *search); /* NULL is allowed */
uint64_t sim_search_next_ns(const struct sim_search *search);
/* At that time, while clients may write. */
void sim_search_step(struct sim_search *search);
/* What has no answer yet gets none. */
void sim_search_close(struct sim_search *search);
/* At rest every node has to answer. */
void sim_search_check(struct sim_search *search, sim_run_fn *run);

/* invariants/indexes.c.  It passes over partitions that are not ready, except at rest. */
void check_indexes(const struct sim_machine *machine, bool is_at_rest);
