/*
 * cli_move.h — data on its way out of a cluster and into one.
 *
 *   minidb-cli backup DIR               cli_backup.c
 *   minidb-cli restore DIR              cli_import.c: the files of a backup are RDB files
 *   minidb-cli import FILE | HOST:PORT  cli_import.c, cli_import_redis.c, cli_follow.c
 *
 * All of them can be interrupted; the same command goes on where they stopped.  Exit status: 0; 1
 * with one line that says what is wrong, or what was left behind.
 *
 * Read next: cli_load.h (how keys get into a cluster).
 */
#pragma once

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
    bool follows; /* a running Redis: what changes there comes over, too, until Ctrl-C */
    const char *source_user, *source_password; /* of the Redis; NULL: none */
};

/* Why the work ends, with no NUL; the first reason stays.  Returns false. */
bool cli_fail(struct buffer *error, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* The same with a text that may be long: an error of a server. */
bool cli_fail_text(struct buffer *error, struct slice text);

/* The cluster is cli->conn, and open. */
int cli_backup_run(struct cli *cli, const char *dir);
int cli_restore_run(struct cli *cli, const struct cli_move_options *options, const char *dir);
int cli_import_run(struct cli *cli, const struct cli_move_options *options, const char *from);
