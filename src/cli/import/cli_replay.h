/*
 * cli_replay.h — keys in this program's memory, changed by the server's own code for each command.
 *
 * No time passes here.  Redis logs a DEL when a key expires, so a key whose time has come stays
 * until then: a later command may have renewed it while there was still time.
 */
#pragma once

#include "cli/backup/cli_files.h"
#include "cli/import/cli_import.h"

struct replay;

/* Keys that it cannot hold, and functions, are noted in the import. */
struct replay *replay_new(struct import *import);
void replay_free(struct replay *replay); /* NULL is allowed */
void replay_put(struct replay *replay, const struct rdb_record *record);
void replay_select(struct replay *replay, uint32_t database);
/* Changes `argv`.  False: the keys are not what they were in the source; *out_why is valid until
 * the next call. */
MUST_USE bool replay_run(struct replay *replay, uint32_t argc, struct slice *argv,
                         struct slice *out_why);
uint64_t replay_keys(const struct replay *replay);
/* In the same order each time; a position is the number of keys before. */
MUST_USE bool replay_walk(struct replay *replay, record_fn *fn, void *context);
