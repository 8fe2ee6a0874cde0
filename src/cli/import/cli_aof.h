/*
 * cli_aof.h — the append-only files of Redis and Valkey.
 *
 *   one file        commands, perhaps behind an RDB file; up to Redis 6.2
 *   a directory     a manifest that names a base file and those that follow it, each of that form
 *
 * What they come to is worked out here, in memory, and imported like any keys.  Sent to a cluster
 * the commands would mean something else: keys would expire between two of them, and those of two
 * partitions are refused.  And so nothing is written unless all of it can be read.
 *
 * Read next: cli_replay.h.
 */
#pragma once

#include "cli/import/cli_replay.h"

/* Whether it is a directory, or the manifest in one. */
bool aof_has_manifest(const char *path);
bool aof_begins_with_commands(struct slice bytes);
/* False: import->from is only one of the files of a directory, and import->error says so. */
MUST_USE bool aof_is_alone(struct import *import);
/* Of import->from.  The caller's in any case; import->error says whether it is whole. */
struct replay *aof_read(struct import *import, uint64_t *out_stamp);
