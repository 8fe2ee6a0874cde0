/*
 * known_failures.h — how a simulation excuses, counts and reports the known failures of
 * known_failures.def.
 *
 *   if (is_wrong && !(is_that_case && known_excuses(&known, KNOWN_ISOLATION_X))) { fail(...); }
 *   ...
 *   failed += known_report(&known, "ISOLATION_", is_standard_run);
 *
 * An excuse covers one symptom, and the life goes on.
 * With --strict a simulation excuses nothing.
 *
 * A standard run has to meet each row of its simulation, so that a row cannot outlive its cause.
 * That is the run which the second tier of tests starts.
 */
#pragma once

#include <inttypes.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

enum known_case {
    KNOWN_NONE, /* a failure that no row describes */
#define KNOWN(name, text) KNOWN_##name,
#include "support/known_failures.def"
#undef KNOWN
    KNOWN_CASES
};

struct known_row {
    const char *name, *text;
};

static const struct known_row known_rows[KNOWN_CASES] = {
    { "NONE", "" },
#define KNOWN(name, text) { #name, text },
#include "support/known_failures.def"
#undef KNOWN
};

/* The counts of one run, over all its lives. */
struct known {
    bool is_strict;
    uint64_t met[KNOWN_CASES];
};

/* Counts the case.  False if the life has to fail all the same. */
static inline bool known_excuses(struct known *known, enum known_case which)
{
    known->met[which] += 1;
    return which != KNOWN_NONE && !known->is_strict;
}

/* Prints a line for each row with this prefix that was met.  In a standard run a row that was not
 * met is a failure; returns the number of those. */
static inline uint32_t known_report(const struct known *known, const char *prefix, bool is_standard)
{
    uint32_t stale = 0;
    for (uint32_t i = KNOWN_NONE + 1; i < KNOWN_CASES; i++) {
        const struct known_row *row = &known_rows[i];
        if (strncmp(row->name, prefix, strlen(prefix)) != 0) {
            continue;
        }
        if (known->met[i] > 0) {
            printf("known %s (met %" PRIu64 " times): %s\n", row->name, known->met[i], row->text);
        } else if (is_standard) {
            printf("FAIL %s no longer occurs: delete its row in "
                   "tests/sim/support/known_failures.def\n",
                   row->name);
            stale += 1;
        }
    }
    return stale;
}
