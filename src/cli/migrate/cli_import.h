/*
 * cli_import.h — one import: what its sources share.
 *
 *   cli_import.c        the course of it, and RDB files
 *   cli_import_redis.c  a running Redis
 */
#pragma once

#include "cli/cli_progress.h"
#include "cli/migrate/cli_load.h"
#include "cli/migrate/cli_resume.h"

struct import {
    struct cli *cli;
    const struct cli_move_options *options;
    const char *what; /* "restore" or "import" */
    const char *from;
    struct cli_nodes nodes;
    struct cli_load load;
    struct cli_resume resume;
    struct cli_progress progress;
    uint64_t keys;               /* given to the loader in this run */
    uint64_t total;              /* keys that there are to be taken, about */
    uint32_t functions, modules; /* of the source: left behind */
    struct buffer error;         /* empty: none */
};

void import_init(struct import *import, struct cli *cli, const struct cli_move_options *options,
                 const char *what, const char *from);
/* Whether the cluster is as `options` want it, and where to begin: import->resume.  `source`: what
 * the source is. */
MUST_USE bool import_begin(struct import *import, uint64_t source);
static inline bool import_wants(const struct import *import, uint32_t database)
{
    /* What has no place here is refused, and said. */
    return database >= 32 || (import->options->databases >> database & 1) != 0;
}
/* `position`: see cli_load_write. */
MUST_USE bool import_write(struct import *import, const struct rdb_record *record,
                           uint64_t position);
MUST_USE bool import_compare(struct import *import, const struct rdb_record *record);
/* Writes down where the same command is to go on; due once a second. */
void import_save(struct import *import, uint64_t part, uint64_t position);
bool import_is_due(const struct import *import);
/* Says how many keys have come since there were `before`. */
void import_say_written(struct import *import, uint64_t before);
/* Says what became of it, and frees all.  Returns the exit status. */
int import_end(struct import *import, bool is_good);

/* cli_import_redis.c */
int import_redis_run(struct cli *cli, const struct cli_move_options *options, const char *from);
