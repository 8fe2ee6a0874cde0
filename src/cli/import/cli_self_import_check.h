/*
 * cli_self_import_check.h — detects that the source of an import is its own target, reached through
 * another node, port or address.
 *
 * Such an import would overwrite the values that clients write meanwhile with older ones.
 *
 * A cluster is identified by the source id in its stream positions (base/change_stream_position.h).
 * But a standalone node shares that id with copies of its directory, and older releases do not
 * report it.  In those cases the run_id of the source's process is looked for among the target's
 * nodes.
 */
#pragma once

#include "cli/import/cli_source_servers.h"

/* Returns true if no source is the target itself, and otherwise sets import->error.  It writes
 * nothing to either side. */
[[nodiscard]] bool sources_are_others(struct sources *sources, struct import *import);
