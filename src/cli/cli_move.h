/*
 * cli_move.h — data on its way out of a cluster and into one.
 *
 *   minidb-cli backup DIR               cli_backup.c
 *   minidb-cli backup --for SERVER FILE cli_export.c
 *   minidb-cli backup --follow DIR      cli/archive/archive.h
 *   minidb-cli restore DIR              cli_import_file.c: the files of a backup are RDB files
 *   minidb-cli import FILE | HOST:PORT  cli_import.h
 *
 * All of them can be interrupted; the same command goes on where they stopped.  Exit status: 0; 1
 * with one line that says what is wrong, or what was left behind.
 *
 * Read next: cli_load.h (how keys get into a cluster).
 */
#pragma once

#include "base/position.h"
#include "base/text.h"
#include "cli/cli.h"

enum cli_existing {
    CLI_EXISTING_NONE, /* there must not be any keys */
    CLI_EXISTING_REPLACE,
    CLI_EXISTING_KEEP,
};

struct cli_move_options {
    enum cli_existing existing;
    uint32_t databases; /* a bit for each that is taken */
    bool skips_compare;
    bool is_local;       /* a backup of one node's own copy */
    bool follows;        /* a running Redis: what changes there comes over, too, until Ctrl-C */
    bool is_standby;     /* with follows: Ctrl-C leaves the cluster a standby */
    uint32_t new_source; /* with follows: cli/changes/cli_guard.h; 0: none */
    bool skips_functions, skips_modules;       /* to leave them behind is no failure */
    bool is_one_node;                          /* of a Redis Cluster, and not all */
    const char *source_user, *source_password; /* of the Redis; NULL: none */
    const char *source_password_file;          /* likewise */
    const struct client_tls *source_tls;       /* likewise */
    const char *server;                        /* that a backup is for; NULL: minidb */
    const char *from;                          /* a backup to make that one of; NULL: the cluster */
    const char *match;                         /* a pattern for keys; NULL: all */

    /* cli/archive/options.h; 0 is the default. */
    bool lists, with_users, with_settings, allows_eviction;
    /* An applier that runs as a service keeps its state here (cli/standby/cli_service.h). */
    const char *state_dir;
    uint16_t metrics_port;
    struct slice metrics_host;
    uint64_t retain_ms, memory_bytes;
    const char *until;              /* as typed; NULL: the latest */
    uint64_t until_ms;              /* UINT64_MAX: it is no time */
    struct position until_position; /* stamp UINT64_MAX: it is no position */
};

static inline bool cli_move_matches(const struct cli_move_options *options, struct slice key)
{
    return options->match == NULL ||
           text_glob(slice_from(options->match), key, /* ignore_case= */ false);
}

/* Of all databases also those that have no place here: their keys are refused, and named. */
static inline bool cli_move_wants(uint32_t databases, uint32_t database)
{
    return database < 32 ? (databases >> database & 1) != 0 : databases == UINT32_MAX;
}

/* Since 1970. */
uint64_t cli_wall_ms(void);

/* Why the work ends, with no NUL; the first reason stays.  Returns false. */
bool cli_fail(struct buffer *error, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* The same with a text that may be long: an error of a server. */
bool cli_fail_text(struct buffer *error, struct slice text);

/* Prints the --help of one of the three commands.  False: it is none of them. */
bool cli_move_help(const char *command);
/* Prints their part of the program's --help. */
void cli_move_help_all(void);

/* The cluster is cli->conn.  It is open, unless there is an options->state_dir. */
int cli_backup_run(struct cli *cli, const struct cli_move_options *options, const char *dir);
/* The same without users and settings, and without a word at the end, unless it fails. */
bool cli_backup_write(struct cli *cli, const char *dir);
/* The same as the base of a continuous backup: of one moment with its position, or not at all.
 * Progress renews an alarm(ARCHIVE_STALL_S). */
bool cli_backup_write_base(struct cli *cli, const char *dir, struct buffer *error);
/* The same as one file for options->server.  With options->from it needs no cluster. */
int cli_export_run(struct cli *cli, const struct cli_move_options *options, const char *path);
int cli_restore_run(struct cli *cli, const struct cli_move_options *options, const char *dir);
int cli_import_run(struct cli *cli, const struct cli_move_options *options, const char *from);
