/*
 * cli_aof.h — reads the append-only files (AOF) of Redis and Valkey for an import.  They have two
 * forms:
 *
 *   one file        commands, perhaps after an RDB preamble; up to Redis 6.2
 *   a directory     a manifest that names a base file and the files after it, each of that form
 *
 * The commands are replayed in this program's memory, and the resulting keys are imported like any
 * others.  Sent to a cluster, the commands would mean something else: keys would expire between two
 * commands, and commands over two partitions are refused.  It also means that nothing is written
 * unless the whole AOF can be read.
 *
 * Read next: cli_replay.h.
 */
#pragma once

#include "cli/import/cli_replay.h"

/* Returns true if `path` is a directory or a .manifest file, as in a multi-part AOF. */
bool aof_has_manifest(const char *path);
bool aof_begins_with_commands(struct slice bytes);
/* Returns false, with a message in import->error, if import->from is just one file of a multi-part
 * AOF. */
[[nodiscard]] bool aof_is_not_a_part(struct import *import);
/* Replays the AOF at import->from in memory, and returns the resulting keys.  The caller must free
 * them in any case; import->error says whether the replay failed. */
struct replay *aof_read(struct import *import, uint64_t *out_stamp);
