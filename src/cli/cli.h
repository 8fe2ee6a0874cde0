/*
 * cli.h — what the parts of minidb-cli share.
 *
 * Read next: options/options.h (the command line), cli.c (one command), cli_shell.c (interactive),
 * cli_pipe.c (commands from a pipe), cli_watch.c (--latency, --stat, progress), cli_keys_scan.c
 * (--scan, --bigkeys ...).
 */
#pragma once

#include "cli/cli_conn.h"
#include "cli/cli_word_list.h"
#include "cli/shell/cli_help.h"
#include "cli/shell/cli_line.h"
#include "cli/shell/cli_print.h"

/* The exit status for a wrong command line. */
enum { EXIT_USAGE = 2 };

struct cli {
    struct cli_conn conn;
    struct cli_help help;
    enum cli_style style;
    bool is_terminal;    /* standard output */
    bool stops_at_error; /* of commands from standard input */
};

enum cli_keys_task { CLI_KEYS_LIST, CLI_KEYS_BIG, CLI_KEYS_MEMORY, CLI_KEYS_HOT };

struct cli_keys_options {
    enum cli_keys_task task;
    const char *pattern; /* borrowed */
    uint64_t count;      /* keys asked for in one SCAN */
    uint32_t pause_ms;   /* between two of them */
};

/* Each returns the program's exit status. */
int cli_shell_run(struct cli *cli);
/* is_bulk (--pipe): the input may be RESP, and replies are counted instead of printed. */
int cli_pipe_run(struct cli *cli, bool is_bulk);
int cli_keys_run(struct cli *cli, const struct cli_keys_options *options);
/* interval_ms 0: the default. */
int cli_latency_run(struct cli *cli, uint32_t interval_ms);
int cli_latency_history_run(struct cli *cli, uint32_t interval_ms);
int cli_stat_run(struct cli *cli, uint32_t interval_ms);

/* After a command that goes on in the background (BGSAVE, SNAPSHOT): shows how far it is, on a
 * terminal, until it has ended or Ctrl-C.  After STANDBY PROMOTE: says what may be missing. */
void cli_watch(struct cli *cli, const struct slice *args, uint32_t count);
/* Behind the first reply to a command that cli_is_stream: prints all that follows, and closes the
 * connection.  False: it broke, and conn.error says how. */
bool cli_listen(struct cli *cli);
/* Writes text to standard output, unless Ctrl-C (conn.cancel_fd) says enough. */
void cli_write(struct cli *cli, struct slice text);
/* True when the last reply is an error. */
bool cli_reply_is_error(const struct cli *cli);
/* Returns true if the command ends in ON ALL, and counts as failed when any node has failed. */
bool cli_needs_all_nodes(const struct slice *args, uint32_t count);
/* Finds the next node whose part of the last reply, one to ON ALL, is an error.  Returns the index
 * of its name in the reply, or 0 if there is none.  `after` is the previous result, at first 0. */
uint32_t cli_failed_node_next(const struct cli *cli, uint32_t after);
