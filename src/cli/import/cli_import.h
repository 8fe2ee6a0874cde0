/*
 * cli_import.h — one import: what its sources share.
 *
 *   cli_import.c        its beginning and its end
 *   cli_import_file.c   RDB files, backups, and append-only files (cli_aof.h)
 *   cli_import_redis.c  a running Redis (cli_redis.h)
 */
#pragma once

#include "cli/archive/headroom.h"
#include "cli/archive/sidecar.h"
#include "cli/cli_progress.h"
#include "cli/import/cli_catalog.h"
#include "cli/import/cli_resume.h"
#include "cli/load/cli_load.h"

struct import {
    struct cli *cli;
    const struct cli_move_options *options;
    const char *what; /* "restore" or "import" */
    const char *from;
    struct cli_nodes nodes;
    struct cli_load load;
    struct cli_resume resume;
    bool is_resumed; /* an earlier run has written keys */
    bool owns_all;   /* that one began with an empty cluster, and a key of it is still there */
    struct cli_progress progress;
    uint64_t keys;  /* given to the loader in this run */
    uint64_t total; /* keys that there are to be taken, about */
    struct cli_catalog catalog;
    /* Only a restore has these two. */
    struct sidecars sidecars;
    struct carry carry;
    struct cli_origin origin; /* set before import_begin */
    struct headroom headroom;
    /* Of the source, and left behind: */
    uint32_t modules;
    struct rdb_tally module_commands; /* of an append-only file, by their names */
    uint64_t keys_with_metadata;
    uint64_t foreign;    /* keys that the cluster had before, and the source has not */
    struct buffer error; /* empty: none */
};

/* It must stay where it is. */
void import_init(struct import *import, struct cli *cli, const struct cli_move_options *options,
                 const char *what, const char *from);
/* Whether the cluster is as `options` want it, and where to begin: import->resume.  `source`: what
 * the source is. */
MUST_USE bool import_begin(struct import *import, uint64_t source);
static inline bool import_wants(const struct import *import, uint32_t database)
{
    return cli_move_wants(import->options->databases, database);
}
/* `position`: see cli_load_write. */
MUST_USE bool import_write(struct import *import, const struct rdb_record *record,
                           uint64_t position);
MUST_USE bool import_delete(struct import *import, uint32_t database, struct slice key);
MUST_USE bool import_compare(struct import *import, const struct rdb_record *record);
/* Writes down where the same command is to go on; due once a second. */
void import_save(struct import *import, uint64_t part, uint64_t position);
bool import_is_due(const struct import *import);

/* What a file that was read to its end has beside keys. */
void import_note_file(struct import *import, const struct rdb_file *file);

/* Says how many keys have come since there were `before`. */
void import_say_written(struct import *import, uint64_t before);
/* Says what was not taken so far.  True: nothing but what the user has allowed. */
bool import_say_left(const struct import *import);
/* Says what became of it, and frees all.  Returns the exit status. */
int import_end(struct import *import, bool is_good);

/* cli_import_redis.c */
int import_redis_run(struct cli *cli, const struct cli_move_options *options, const char *from);
