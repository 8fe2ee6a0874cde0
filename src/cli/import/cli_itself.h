/*
 * cli_itself.h — whether the source of an import is its target, by another node, port or address.
 *
 * Such an import would put old values over those that clients have written since.
 *
 * A cluster is known by the source of its positions (base/position.h).  A standalone node shares
 * that with the copies of its directory, and earlier releases do not tell it.  Then a process of
 * the source is looked for among the target's nodes, by its run_id.
 */
#pragma once

#include "cli/import/cli_source.h"

/* Writes nothing.  False: it is, and import->error says so. */
MUST_USE bool sources_are_others(struct sources *sources, struct import *import);
