/*
 * doctor.h — `minidb-cli doctor`: checks a live cluster against the checklist for production.
 *
 *   collect_facts.c             queries one node about all nodes, with commands that change nothing
 *   collected_cluster_facts.c   holds the replies as names and values
 *   checks.c                    has one function and table row for each check
 *   check_runner.c              runs the checks over the facts, and records which of them lacked a
 *                               fact
 *   output.c                    writes the results as text and as JSON
 *   support_report.c            writes a report without secrets, which the operator can share
 *
 * Only collect_facts.c and doctor.c use I/O or a clock.
 */
#pragma once

#include "cli/cli.h"

struct doctor_options {
    /* The names of the checks to leave out. */
    struct cli_word_list skipped;
    /* The file for the support report, or NULL. */
    const char *report;
};

/* Runs `minidb-cli doctor` and returns the exit status.  It opens cli->conn itself. */
int doctor_run(struct cli *cli, const struct doctor_options *options);
/* Prints the name of each check and its page of the manual, for --help. */
void doctor_checks_print(void);
