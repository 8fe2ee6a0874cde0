/*
 * local_read_seeds.h — which simulated lives run with `strong-reads local`.
 *
 * The seed decides without a draw, so all other lives stay what they were.  SIM_LOCAL=1 chooses it
 * for every life.
 */
#pragma once

#include <stdint.h>
#include <stdlib.h>

/* Two lives of eleven, and none of those that are known to kill other mutants. */
static inline bool life_reads_locally(uint64_t seed)
{
    return seed % 11 == 7 || seed % 11 == 10 || getenv("SIM_LOCAL") != NULL;
}

static inline const char *strong_reads_word(bool has_leases, bool reads_locally)
{
    return reads_locally ? "local" : has_leases ? "lease" : "readindex";
}
