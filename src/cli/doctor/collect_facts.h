/*
 * collect_facts.h — gathers the facts about all members that the doctor checks, by querying one
 * node.
 */
#pragma once

#include "cli/cli_conn.h"
#include "cli/doctor/collected_cluster_facts.h"

/* Fills `facts` for all members.  Returns false, with the reason in conn->error, only if the
 * members cannot be listed.  A later failure is recorded as the error of the affected sheet of
 * facts. */
[[nodiscard]] bool doctor_collect(struct cli_conn *conn, struct doctor_facts *facts);
