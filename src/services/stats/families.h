/*
 * families.h — statistics of commands, summed up by their group ("string", "generic" ...): few
 * enough to watch all the time.
 */
#pragma once

#include "services/meter/stats.h"

enum { FAMILIES_MAX = 24 }; /* Redis has fifteen groups */

struct family {
    const char *name; /* static */
    struct command_stats sum;
};

/* Groups of which at least one command ran, in the order of the table; returns how many.  all:
 * command_rows() of them. */
uint32_t families_sum(const struct command_stats *all, struct family out[FAMILIES_MAX]);
