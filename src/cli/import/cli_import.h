/*
 * cli_import.h — the state and steps that all imports and restores share, whatever their source.
 *
 *   cli_import.c        the start and the end of an import
 *   cli_import_file.c   RDB files, backups, and append-only files (cli_aof.h)
 *   cli_import_redis.c  a running Redis (cli_redis_import_state.h)
 */
#pragma once

#include "cli/archive/backup_metadata_files.h"
#include "cli/archive/restore_eviction_guard.h"
#include "cli/bulk_load/cli_load.h"
#include "cli/cli_progress.h"
#include "cli/import/cli_resume_checkpoint.h"
#include "cli/import/cli_script_catalog.h"

struct import {
    struct cli *cli;
    const struct cli_move_options *options;
    /* The command's name for messages: "restore" or "import". */
    const char *what;
    const char *from;
    struct cli_node_pool nodes;
    struct cli_load load;
    struct cli_resume resume;
    /* This run continues an interrupted run that has already written keys. */
    bool is_resumed;
    /* All keys in the cluster belong to this import, because the interrupted run began with an
     * empty cluster and one of its keys is still there. */
    bool owns_all;
    struct cli_progress progress;
    /* The number of keys handed to the loader in this run. */
    uint64_t keys;
    /* The approximate total number of keys to import. */
    uint64_t total;
    struct cli_catalog catalog;
    /* The backup's users and settings, and the state of copying them.  Only a restore uses these
     * two fields. */
    struct sidecars sidecars;
    struct config_sync config_sync;
    /* Facts about the source cluster.  The caller sets them before import_begin. */
    struct cli_origin origin;
    struct headroom headroom;
    /* The import stops before the cluster evicts.  The caller may set this, and import_begin does
     * if the cluster has keys of its own. */
    bool keeps_headroom;
    /* This and the next two fields count the source's module data, which is not imported. */
    uint32_t modules;
    /* The module commands that were skipped in an append-only file, with the name of the first. */
    struct rdb_tally module_commands;
    uint64_t keys_with_metadata;
    /* An append-only file had commands whose effect in the source depended on chance. */
    bool has_replayed_chance;
    /* The number of keys that the cluster had before the import and that the source does not
     * have. */
    uint64_t foreign;
    /* The first error message, or empty if there was no error. */
    struct buffer error;
};

/* Initialises `import`, which must not be moved afterwards because its fields point to each
 * other. */
void import_init(struct import *import, struct cli *cli, const struct cli_move_options *options,
                 const char *what, const char *from);
/* Checks that the cluster is as empty as the options require, and loads import->resume, which says
 * where to start.  `source` is a hash that identifies the source's data. */
[[nodiscard]] bool import_begin(struct import *import, uint64_t source);
static inline bool import_wants(const struct import *import, uint32_t database)
{
    return cli_move_wants(&import->options->databases, database);
}
/* Queues one key for writing to the cluster.  `position` is its place in the source, as for
 * cli_load_write. */
[[nodiscard]] bool import_write(struct import *import, const struct rdb_record *record,
                                uint64_t position);
[[nodiscard]] bool import_delete(struct import *import, uint32_t database, struct slice key);
[[nodiscard]] bool import_compare(struct import *import, const struct rdb_record *record);
/* import_save records the point from which an interrupted import resumes.  import_is_due returns
 * true if it was last called over a second ago. */
void import_save(struct import *import, uint64_t part, uint64_t position);
bool import_is_due(const struct import *import);

/* Adds an RDB file's functions, scripts, indexes and counts of module data to the import.  The file
 * must have been read to its end. */
void import_note_file(struct import *import, const struct rdb_file *file);

/* Prints how many keys were written since the loader's count was `before`, and how fast. */
void import_say_written(struct import *import, uint64_t before);
/* Prints what could not be imported so far.  Returns true if nothing was left out except what the
 * user has allowed. */
bool import_say_left(const struct import *import);
/* Finishes the import, prints its results and frees everything.  Returns the exit status. */
int import_end(struct import *import, bool is_good);

/* Imports from the running server at the address `from`, and returns the exit status.  Defined in
 * cli_import_redis.c. */
int import_redis_run(struct cli *cli, const struct cli_move_options *options, const char *from);
