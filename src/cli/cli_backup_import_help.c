/*
 * cli_backup_import_help.c — the --help texts of backup, restore and import, and their section of
 * the program's general --help.
 */
#include "base/compiler.h"
#include "cli/cli_backup_import_options.h"

#include <stdio.h>

enum { BACKUP = 1, RESTORE = 2, IMPORT = 4, ALL = 7 };

/* The lines of the help text.  A row is printed for each command whose bit is set in `commands`. */
static const struct {
    uint32_t commands;
    const char *words, *text;
} rows[] = {
    { BACKUP, "backup DIR", "write all keys of the cluster into files, while it serves" },
    { BACKUP, "backup --follow DIR", "keep a base and all changes since, until Ctrl-C" },
    { BACKUP, "backup --list DIR", "check the files, and show the times that can be restored" },
    { RESTORE, "restore DIR", "bring a backup into a cluster of any size" },
    { IMPORT, "import FILE", "bring in an RDB file, an append-only file or an appendonlydir" },
    { IMPORT, "import HOST:PORT", "bring in a running Redis, Valkey or minidb, or its cluster" },
    { IMPORT, "import SOCKET", "the same through its Unix socket" },
    { ALL, NULL, NULL },
    { BACKUP | IMPORT, "--follow", "go on with what changes in the source, until Ctrl-C" },
    { BACKUP, "--retain time", "with --follow: how far back a restore can go [7d]" },
    { BACKUP, "--metrics address", "with --follow: serve /metrics at PORT or HOST:PORT" },
    { IMPORT, "--standby", "with --follow, of minidb: stay its standby until STANDBY PROMOTE" },
    { IMPORT, "--state-dir path", "with --standby: keep there what a restarted service needs" },
    { BACKUP | IMPORT, "--new-source id", "with --follow: go on with this other source" },
    { BACKUP, "--list", "see backup --list" },
    { BACKUP, "--local", "backup of this node's own copy: needs no majority, and may be old" },
    { BACKUP, "--for server", "backup as one RDB file, for redis-7.0, valkey-9.1 ..." },
    { BACKUP, "--from backup", "with --for: make it of this backup, not of the cluster" },
    { BACKUP | RESTORE, "--until time", "read a continuous backup up to 2026-12-26T14:02:59Z," },
    { BACKUP | RESTORE, "", "14:02, '10 minutes ago', or a position [its end]" },
    { BACKUP | RESTORE, "--memory size", "about how much that reading may hold [half of all]" },
    { RESTORE, "--match glob", "restore only the keys that match" },
    { RESTORE, "--allow-eviction", "restore even if the cluster evicts for it" },
    { RESTORE | IMPORT, "--with-users", "take the users, too" },
    { RESTORE | IMPORT, "--with-settings", "take the settings, too, such as redeliver" },
    { RESTORE | IMPORT, "--replace", "keys that exist get the new value [no key may exist]" },
    { RESTORE | IMPORT, "--keep", "keys that exist stay as they are" },
    { ALL, "--databases numbers", "take only these, as 0,3 (backup: only with --for) [all]" },
    { RESTORE | IMPORT, "--no-compare", "do not compare both sides" },
    { RESTORE | IMPORT, "--skip-functions", "leave functions and scripts behind" },
    { IMPORT, "--skip-module-data", "it is no failure that what modules keep stays behind" },
    { IMPORT, "--one-node", "of a Redis Cluster: only the node that is named" },
    { IMPORT, "--source-pass word", "password of the source; better in MINIDB_SOURCE_PASSWORD" },
    { IMPORT, "--source-user name", "its user name" },
    { IMPORT, "--source-tls", "speak TLS with it; also --source-cacert, --source-cert and so on" },
};

static const struct {
    uint32_t bit;
    const char *name, *operand, *examples, *pages;
} commands[] = {
    { BACKUP, "backup", "DIR",
      "  Take one backup:\n"
      "    minidb-cli -h db1 backup /backups/monday\n"
      "  Back up continuously, so that any second of 30 days can be restored:\n"
      "    minidb-cli -h db1 backup --follow --retain 30d /backups/shop\n"
      "  See what can be restored:\n"
      "    minidb-cli backup --list /backups/shop\n"
      "  Make a file for Valkey of a backup:\n"
      "    minidb-cli backup --for valkey-9.1 --from /backups/monday dump.rdb\n",
      "BACKUP.md" },
    { RESTORE, "restore", "DIR",
      "  Bring everything into an empty cluster:\n"
      "    minidb-cli -h db1 restore --with-settings --with-users /backups/shop\n"
      "  Go back to the time before a mistake:\n"
      "    minidb-cli -h db1 restore --until '10 minutes ago' /backups/shop\n"
      "  Bring some keys back into a cluster that serves:\n"
      "    minidb-cli -h db1 restore --match 'user:*' --replace /backups/monday\n",
      "BACKUP.md" },
    { IMPORT, "import", "FILE | HOST:PORT | SOCKET",
      "  Load a file of Redis:\n"
      "    minidb-cli -h db1 import dump.rdb\n"
      "  Move while clients write.  After \"all is here\", stop them and press Ctrl-C:\n"
      "    minidb-cli -h db1 import --follow --with-users old:6379\n"
      "  Leave a managed Redis, whose password is in MINIDB_SOURCE_PASSWORD:\n"
      "    minidb-cli -h db1 import --follow --source-tls old:6379\n"
      "  Keep a standby of another minidb:\n"
      "    minidb-cli -h db1 import --follow --standby --with-settings --with-users main:7001\n",
      "FROM-REDIS.md and STANDBY.md" },
};

static void rows_print(uint32_t wanted)
{
    for (size_t i = 0; i < ARRAY_COUNT(rows); i++) {
        if (rows[i].words == NULL) {
            printf("\n");
        } else if ((rows[i].commands & wanted) != 0) {
            printf("  %-22s%s\n", rows[i].words, rows[i].text);
        }
    }
}

void cli_move_help_all(void)
{
    printf("Moving data.  Each of these commands has its own --help, with examples.\n\n");
    rows_print(ALL);
}

bool cli_move_help(const char *command)
{
    for (size_t i = 0; i < ARRAY_COUNT(commands); i++) {
        if (slice_equal_nocase(slice_from(command), commands[i].name)) {
            printf("usage: minidb-cli [-h host] [-p port] %s [options] %s\n\n", commands[i].name,
                   commands[i].operand);
            rows_print(commands[i].bit);
            printf("\nExamples.\n\n%s\n"
                   "After an interruption, run the same command again.  Exit status 1: it has\n"
                   "failed, or has left data behind.  For logins and TLS see minidb-cli --help.\n"
                   "The manual has more in %s.\n",
                   commands[i].examples, commands[i].pages);
            return true;
        }
    }
    return false;
}
