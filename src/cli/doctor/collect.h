/*
 * collect.h — asks one node for the facts of all members.
 */
#pragma once

#include "cli/cli_conn.h"
#include "cli/doctor/facts.h"

/* Returns false, with the reason in conn->error, if not even the members are known.  Any later
 * failure becomes the error of a sheet. */
MUST_USE bool doctor_collect(struct cli_conn *conn, struct doctor_facts *facts);
