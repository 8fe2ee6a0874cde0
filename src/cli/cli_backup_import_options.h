/*
 * cli_backup_import_options.h — the options and entry points of the commands that copy data out of
 * a cluster and into one: backup, restore and import.
 *
 *   minidb-cli backup DIR               cli_backup.c
 *   minidb-cli backup --for SERVER FILE cli_export_rdb.c
 *   minidb-cli backup --follow DIR      cli/archive/archive.h
 *   minidb-cli restore DIR              cli_import_file.c: the files of a backup are RDB files
 *   minidb-cli import FILE | HOST:PORT  cli_import.h
 *
 * Each command can be interrupted, and resumes when it is run again.  The exit status is 0, or 1
 * with one line that says what is wrong or which data was not copied.
 *
 * Read next: cli_load.h (how keys get into a cluster).
 */
#pragma once

#include "base/change_stream_position.h"
#include "base/database_set.h"
#include "base/text.h"
#include "cli/cli.h"

enum cli_existing {
    /* The target cluster must not have any keys. */
    CLI_EXISTING_NONE,
    CLI_EXISTING_REPLACE,
    CLI_EXISTING_KEEP,
};

struct cli_move_options {
    enum cli_existing existing;
    /* The databases to copy. */
    struct database_set databases;
    bool skips_compare;
    /* --resume: continue an interrupted run even if clients may have written since. */
    bool resumes;
    /* --local: back up one node's own copy of the data, which may be stale. */
    bool is_local;
    /* --follow: keep copying the changes of the running source until Ctrl-C. */
    bool follows;
    /* --standby, with --follow: the target cluster stays a read-only standby after Ctrl-C. */
    bool is_standby;
    /* --new-source, with --follow: the id of a different source that the user agrees to follow, or
     * 0 (see cli/changes/cli_source_guard.h). */
    uint32_t new_source;
    /* Whether functions and scripts, or the data of modules, may be left out without failing the
     * command. */
    bool skips_functions, skips_modules;
    /* --one-node: import only the named node of a Redis Cluster, instead of all its nodes. */
    bool is_one_node;
    /* The credentials for the source server of an import.  Each is NULL if not given. */
    const char *source_user, *source_password;
    /* The file that holds the source server's password, or NULL. */
    const char *source_password_file;
    /* The TLS settings for the source server, or NULL to connect without TLS. */
    const struct client_tls *source_tls;
    /* --for: the server that must be able to load the backup, such as "redis-7.0".  NULL means
     * minidb. */
    const char *server;
    /* --from: an existing backup to convert for `server`.  NULL means that the data is read from
     * the cluster. */
    const char *from;
    /* --match: a glob pattern that selects keys, or NULL for all keys. */
    const char *match;

    /* The flags --list, --with-users, --with-settings and --allow-eviction. */
    bool lists, with_users, with_settings, allows_eviction;
    /* --state-dir: where a standby's applier that runs as a service keeps its state across restarts
     * (cli/standby/cli_restart_state_files.h). */
    const char *state_dir;
    /* --metrics, --retain and --memory.  0 selects the default. */
    uint16_t metrics_port;
    struct slice metrics_host;
    uint64_t retain_ms, memory_bytes;
    /* The argument of --until as the user typed it, or NULL to restore the latest state. */
    const char *until;
    /* The argument of --until as a Unix time, or UINT64_MAX if it is not a time. */
    uint64_t until_ms;
    /* The argument of --until as a position in the change stream.  Its `stamp` field is UINT64_MAX
     * if the argument is not a position. */
    struct position until_position;
};

static inline bool cli_move_matches(const struct cli_move_options *options, struct slice key)
{
    return options->match == NULL ||
           text_glob(slice_from(options->match), key, /* ignore_case= */ false);
}

/* Returns true if `databases` selects `database`.  The full set also selects
 * numbers that minidb does not have, so that their keys are refused and reported instead of
 * silently skipped. */
static inline bool cli_move_wants(const struct database_set *databases, uint32_t database)
{
    return database < DATABASES_MAX ? database_set_has(databases, database)
                                    : database_set_is_full(databases);
}

/* Returns the wall-clock time in milliseconds since 1970. */
uint64_t cli_wall_ms(void);

/* Formats an error message into `error`, without a terminating NUL, unless it already holds an
 * earlier message.  Always returns false. */
bool cli_fail(struct buffer *error, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Stores `text`, such as a server's possibly long error reply, in `error` unless it already holds
 * an earlier message.  Always returns false. */
bool cli_fail_text(struct buffer *error, struct slice text);

/* Runs `minidb-cli backup DIR` and returns the exit status.  cli->conn is the connection to the
 * cluster, and is already open unless options->state_dir is set. */
int cli_backup_run(struct cli *cli, const struct cli_move_options *options, const char *dir);
/* Writes a backup of the cluster into `dir`, without users and settings.  Prints no summary at the
 * end, only an error if it fails. */
bool cli_backup_write(struct cli *cli, const char *dir);
/* Writes into `dir` a full backup from which a continuous backup's changes continue.  Fails unless
 * it shows a single point in time and has its position in the change stream.  Any progress renews
 * an alarm(ARCHIVE_STALL_S). */
bool cli_backup_write_base(struct cli *cli, const char *dir, struct buffer *error);
/* Runs `backup --for`: writes one RDB file that options->server can load, and returns the exit
 * status.  With options->from it converts an existing backup and needs no cluster. */
int cli_export_run(struct cli *cli, const struct cli_move_options *options, const char *path);
int cli_restore_run(struct cli *cli, const struct cli_move_options *options, const char *dir);
int cli_import_run(struct cli *cli, const struct cli_move_options *options, const char *from);
