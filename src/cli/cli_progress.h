/*
 * cli_progress.h — the progress indicator of a long operation: one line on the terminal that is
 * redrawn in place.
 */
#pragma once

#include <stdint.h>

struct cli_progress {
    /* The name of the operation, such as "backup". */
    const char *what;
    /* Progress is shown only if standard error is a terminal. */
    bool is_shown;
    uint64_t started_ms, shown_ms;
    /* The fraction of the work that an earlier, interrupted run had already done. */
    double begun_at;
};

void cli_progress_begin(struct cli_progress *progress, const char *what, double done);
/* Redraws the progress line, unless it was drawn very recently.  `done` is the completed fraction,
 * from 0 to 1. */
void cli_progress_show(struct cli_progress *progress, double done, uint64_t keys);
/* Erases the progress line, so that other output can be printed. */
void cli_progress_clear(struct cli_progress *progress);
/* Returns the seconds that have passed since cli_progress_begin. */
double cli_progress_seconds(const struct cli_progress *progress);
