/*
 * doctor.h — minidb-cli doctor: a live cluster against the checklist for production.
 *
 *   collect.c   asks one node about all, with commands that change nothing
 *   facts.c     holds the answers as names and values
 *   checks.c    has one row for each finding
 *   exam.c      runs the rows over the facts, and notes which lacked a fact
 *   output.c    writes the verdict for people and as JSON
 *   report.c    writes what may leave the operator's hands
 *
 * Only collect.c and doctor.c use I/O or a clock.
 */
#pragma once

#include "cli/cli.h"

/* Opens cli->conn itself, and returns the exit status.  argv[0] is "doctor". */
int doctor_run(struct cli *cli, int argc, char **argv);
