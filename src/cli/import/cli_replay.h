/*
 * cli_replay.h — replays logged commands on a keyspace in this program's memory, using the server's
 * own code for each command.
 *
 * No time passes during a replay.  Redis logs a DEL when a key expires, so an expired key stays
 * until that DEL, because a later command may have renewed it in time.
 */
#pragma once

#include "cli/backup/cli_rdb_mmap_reader.h"
#include "cli/import/cli_import.h"

struct replay;

/* Creates an empty in-memory keyspace.  Function libraries, and keys that it cannot hold, are
 * recorded in `import`. */
struct replay *replay_new(struct import *import);
/* Frees `replay`, which may be NULL. */
void replay_free(struct replay *replay);
void replay_put(struct replay *replay, const struct rdb_record *record);
void replay_select(struct replay *replay, uint32_t database);
/* Runs one logged command, and may modify `argv`.  Returns false if the command cannot be
 * reproduced as in the source; *out_why is then the reason, valid until the next call. */
[[nodiscard]] bool replay_run(struct replay *replay, uint32_t argc, struct slice *argv,
                              struct slice *out_why);
uint64_t replay_keys(const struct replay *replay);
/* Calls `fn` for each key, in the same order every time.  A key's position is the number of keys
 * before it. */
[[nodiscard]] bool replay_walk(struct replay *replay, record_fn *fn, void *context);
