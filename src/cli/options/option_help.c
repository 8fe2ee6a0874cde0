/*
 * option_help.c — the table of tools, and every --help (option_table.h).
 *
 * The manual page and the shell's completion are made from the general --help (dist/).  They take
 * each line that begins with two spaces and a dash for an option, up to the next two spaces.
 */
#include "cli/options/option_table.h"

#include "cli/cli_environment.h"

#include <stdio.h>

enum { TEXT_COLUMN = 24, TEXT_WIDTH = 72 };

#define LOGINS "For logins and TLS see minidb-cli --help.  The manual has more in "
#define MOVE_END                                                                                   \
    "\nAfter an interruption, run the same command again.\n"                                       \
    "Exit status: 1 it has failed, or has left data behind; 2 wrong usage.\n" LOGINS

/* clang-format off */
const struct tool_row tool_rows[TOOLS] = {
    [CLI_TOOL_COMMAND] = { .name = "a command", .words_max = UINT32_MAX },
    [CLI_TOOL_INPUT] = { .name = "commands from standard input" },
    [CLI_TOOL_EVAL] = { .name = "--eval", .words_max = UINT32_MAX },
    [CLI_TOOL_PIPE] = { .name = "--pipe" },
    [CLI_TOOL_SCAN] = { .name = "--scan" },
    [CLI_TOOL_BIGKEYS] = { .name = "--bigkeys" },
    [CLI_TOOL_MEMKEYS] = { .name = "--memkeys" },
    [CLI_TOOL_HOTKEYS] = { .name = "--hotkeys" },
    [CLI_TOOL_LATENCY] = { .name = "--latency" },
    [CLI_TOOL_LATENCY_HISTORY] = { .name = "--latency-history" },
    [CLI_TOOL_STAT] = { .name = "--stat" },
    [CLI_TOOL_BACKUP] = { "backup", 1, 1, "DIR", "write all keys into files, once or continuously",
        "Writes all keys of the cluster into files, while it serves.  With --follow it keeps a\n"
        "base and all changes since.\n",
        "Examples.\n\n"
        "  Take one backup:\n"
        "    minidb-cli -h db1 backup /backups/monday\n"
        "  Back up continuously, so that any second of 30 days can be restored:\n"
        "    minidb-cli -h db1 backup --follow --retain 30d /backups/shop\n"
        "  See what can be restored:\n"
        "    minidb-cli backup --list /backups/shop\n"
        "  Make a file for Valkey of a backup:\n"
        "    minidb-cli backup --for valkey-9.1 --from /backups/monday dump.rdb\n"
        MOVE_END "BACKUP.md.\n" },
    [CLI_TOOL_RESTORE] = { "restore", 1, 1, "DIR", "bring a backup into a cluster",
        "Brings a backup into a cluster of any size.\n",
        "Examples.\n\n"
        "  Bring everything into an empty cluster:\n"
        "    minidb-cli -h db1 restore --with-settings --with-users /backups/shop\n"
        "  Go back to the time before a mistake:\n"
        "    minidb-cli -h db1 restore --until '10 minutes ago' /backups/shop\n"
        "  Bring some keys back into a cluster that serves:\n"
        "    minidb-cli -h db1 restore --match 'user:*' --replace /backups/monday\n"
        MOVE_END "BACKUP.md.\n" },
    [CLI_TOOL_IMPORT] = { "import", 1, 1, "SOURCE", "bring in a file of Redis, or a running server",
        "SOURCE is an RDB file, an append-only file or an appendonlydir.  Or it is the HOST:PORT\n"
        "or the Unix socket of a running Redis, Valkey or minidb, which stands for its cluster.\n",
        "Examples.\n\n"
        "  Load a file of Redis:\n"
        "    minidb-cli -h db1 import dump.rdb\n"
        "  Move while clients write.  After \"all is here\", stop them and press Ctrl-C:\n"
        "    minidb-cli -h db1 import --follow --with-users old:6379\n"
        "  Leave a managed Redis, whose password is in MINIDB_SOURCE_PASSWORD:\n"
        "    minidb-cli -h db1 import --follow --source-tls old:6379\n"
        "  Keep a standby of another minidb:\n"
        "    minidb-cli -h db1 import --follow --standby --with-settings --with-users main:7001\n"
        MOVE_END "FROM-REDIS.md and STANDBY.md.\n" },
    [CLI_TOOL_CHANGES] = { "changes", 0, 0, "", "print every commit as a line of JSON",
        "Prints every commit of all databases as a line of JSON, until Ctrl-C.  Each line has a\n"
        "position, after which a later run can go on.\n",
        "Examples.\n\n"
        "  Watch some keys:\n"
        "    minidb-cli -h db1 changes --match 'user:*'\n"
        "  Go on after the last line of an earlier run:\n"
        "    minidb-cli -h db1 changes --from \"$(tail -n 1 changes.json | jq -r .position)\"\n\n"
        "Exit status: 1 the feed has failed or timed out; 2 wrong usage; 3 the position is too "
        "old.\n" LOGINS "CHANGES.md.\n" },
    [CLI_TOOL_STOP] = { "safe-to-stop", 1, 1, "NODE", "tell whether a member may stop now",
        "Tells whether the member NODE may stop now, and if not, what is missing.  It may if\n"
        "every group keeps a majority that has caught up.  NODE is an id, as NODES shows it.  Any\n"
        "member can be asked, and nothing is changed.\n",
        "Examples.\n\n"
        "  Restart a node as soon as that is safe:\n"
        "    minidb-cli -h db1 safe-to-stop --wait db2 && ssh db2 systemctl restart minidb\n"
        "  See whether the cluster would survive the loss of any one node:\n"
        "    minidb-cli -h db1 safe-to-stop --any\n\n"
        "Exit status: 0 it may stop; 1 it may not, or there is no answer; 2 wrong usage; 3 the\n"
        "majorities are safe, but other nodes still build their search indexes.\n"
        LOGINS "UPGRADE.md.\n" },
    [CLI_TOOL_DOCTOR] = { "doctor", 0, 0, "",
        "check a live cluster against the checklist for production",
        "Checks all nodes of a live cluster against the checklist for production, and changes\n"
        "nothing.  Run it under the usual load.\n",
        "Exit status: 0 no finding; 1 no node answers, or the report cannot be written; 2 wrong\n"
        "usage; 3 findings; 4 no finding, but not all checks could run.\n\n"
        "  minidb-cli -h db1 doctor --skip tls-clients --report minidb-report.txt\n\n"
        "Checks:\n\n" },
    [CLI_TOOL_VERIFY] = { "verify", 0, 0, "",
        "prove the promises of a live cluster while things go wrong (VERIFY is a command of the "
        "server's)",
        "Lets clients write and read while things go wrong, and judges what they saw: were\n"
        "acknowledged writes lost, was one carried out twice, is every read explained,\n"
        "are transactions whole and in one order, did a queue hand out each job once?\n",
        "It works in keys of its own, which it deletes.  Exit status: 0 when all promises were "
        "kept.\n" },
    [CLI_TOOL_CERTIFICATES] = { "certificates", 1, UINT32_MAX, "DIR [HOST[,HOST...] ...]",
        "make an authority, and certificates for nodes and clients",
        "Makes an authority in DIR (ca.crt, ca.key) unless there is one, and signs with it.  Each\n"
        "HOST[,HOST...] gets HOST.crt and HOST.key, for a node that is reached by these names or\n"
        "addresses; they are good for localhost, too.\n",
        "Only this command needs ca.key: keep it away from the nodes.\n" },
    [CLI_TOOL_HELP] = { "help", 0, 2, "[command [subcommand]]",
        "syntax and summary of a command; needs no server",
        "Prints the syntax and summary of a command of the server, and needs no server for it.\n"
        "Tools such as backup and doctor have their own --help.\n",
        "Examples.\n\n"
        "    minidb-cli help zadd\n"
        "    minidb-cli help config set\n\n"
        "Exit status: 1 there is no such command.\n" },
};
/* clang-format on */

/* Prints `text` beside the label of `columns` characters that has just been printed, or below it if
 * there is no room. */
static void text_print(int columns, const char *text)
{
    if (columns + 2 > TEXT_COLUMN) {
        putchar('\n');
        columns = 0;
    }
    for (; *text != '\0'; columns = 0) {
        size_t size = strlen(text);
        const char *space = size > TEXT_WIDTH ? memrchr(text, ' ', TEXT_WIDTH + 1) : NULL;
        size = space != NULL ? (size_t)(space - text) : size;
        printf("%*s%.*s\n", TEXT_COLUMN - columns, "", (int)size, text);
        text += size + strspn(text + size, " ");
    }
}

static void option_print(enum option_id id)
{
    const struct option_row *row = &option_rows[id];
    int columns = printf("  %s", option_name(id).text);
    columns += row->letter != 0 && row->name != NULL ? printf(", --%s", row->name) : 0;
    columns += row->hint != NULL ? printf(" %s", row->hint) : 0;
    text_print(columns, row->help);
}

static void general_print(void)
{
    printf("usage: minidb-cli [options] [host] [port] [command ...]\n\n"
           "With a command: runs it.  Without: a shell, or commands from standard input, one a "
           "line.\nThese tools stand in the place of a command, and each has its own --help.\n\n");
    for (enum cli_tool tool = CLI_TOOL_BACKUP; tool <= CLI_TOOL_HELP; tool++) {
        text_print(printf("  %s", tool_rows[tool].name), tool_rows[tool].summary);
    }
    for (enum option_id id = OPTION_NONE + 1; id < OPTIONS; id++) {
        if (option_rows[id].heading != NULL) {
            printf("\n%s\n\n", option_rows[id].heading);
        }
        option_print(id);
    }
    putchar('\n');
    cli_environment_help();
}

void cli_options_help(enum cli_tool tool)
{
    const struct tool_row *row = &tool_rows[tool];
    if (row->above == NULL) {
        general_print();
        return;
    }
    printf("usage: minidb-cli %s%s%s%s%s\n\n%s\n",
           option_goes_with(OPTION_HOST, tool) ? "[-h host] [-p port] " : "", row->name,
           tool != CLI_TOOL_HELP ? " [options]" : "", row->operands[0] != '\0' ? " " : "",
           row->operands, row->above);
    const char *gap = "";
    for (enum option_id id = OPTION_NONE + 1; id < OPTIONS; id++) {
        if (option_goes_with(id, tool) && (option_rows[id].flags & COMMON) == 0) {
            option_print(id);
            gap = "\n";
        }
    }
    printf("%s%s", gap, row->below);
    if (tool == CLI_TOOL_DOCTOR) {
        doctor_checks_print();
    }
}
