/*
 * options.h — the command line of minidb-cli.
 *
 *   options.def       has one row for each option
 *   option_table.c    makes the table of it, and reads each kind of value
 *   options.c         splits the command line, and chooses the tool
 *   option_checks.c   refuses whatever that tool would ignore or misread
 *   option_help.c     describes the tools, and prints --help
 *
 * All of this happens before the program connects.
 */
#pragma once

#include "cli/cli_backup_import_options.h"
#include "cli/cli_certificates.h"
#include "cli/cli_login.h"
#include "cli/cli_safe_to_stop.h"
#include "cli/cli_tls.h"
#include "cli/doctor/doctor.h"
#include "cli/verify/verify.h"

enum { CLI_SCAN_COUNT_DEFAULT = 1000, CLI_SCAN_COUNT_MAX = 100000 };

/* The work that a command line asks for. */
enum cli_tool {
    CLI_TOOL_COMMAND,
    /* The shell, or commands from standard input. */
    CLI_TOOL_INPUT,
    /* An option chooses each of these. */
    CLI_TOOL_EVAL,
    CLI_TOOL_PIPE,
    CLI_TOOL_SCAN,
    CLI_TOOL_BIGKEYS,
    CLI_TOOL_MEMKEYS,
    CLI_TOOL_HOTKEYS,
    CLI_TOOL_LATENCY,
    CLI_TOOL_LATENCY_HISTORY,
    CLI_TOOL_STAT,
    /* A word chooses each of these. */
    CLI_TOOL_BACKUP,
    CLI_TOOL_RESTORE,
    CLI_TOOL_IMPORT,
    CLI_TOOL_CHANGES,
    CLI_TOOL_STOP,
    CLI_TOOL_DOCTOR,
    CLI_TOOL_VERIFY,
    CLI_TOOL_CERTIFICATES,
    CLI_TOOL_HELP,
};

enum cli_request { CLI_REQUEST_RUN, CLI_REQUEST_HELP, CLI_REQUEST_COMMANDS, CLI_REQUEST_VERSION };
/* How replies are printed without --json or --csv.  By default standard output decides. */
enum cli_look { CLI_LOOK_DEFAULT, CLI_LOOK_RAW, CLI_LOOK_TERMINAL };

/* Texts point into argv or into `url`, unless they are said to be owned. */
struct cli_options {
    enum cli_request request;
    enum cli_tool tool;
    /* The command with its arguments, the keys and arguments of --eval, or a tool's operands. */
    struct cli_word_list words;
    /* The server.  What is not given is empty or 0, and the socket wins over host and port. */
    struct slice host;
    uint16_t port;
    struct client_node socket;
    /* The parts of -u, owned.  All but its password have been copied to the other fields. */
    struct cli_url url;
    const char *user;
    /* The values of -a and --source-pass, owned, or NULL. */
    char *password, *source_password;
    bool asks_password, has_timeout, refuses_tls, is_resp2;
    struct cli_tls_options tls, source_tls;
    bool is_json, is_csv, last_from_stdin, follows_redirects, stops_at_error;
    enum cli_look look;
    uint64_t database, repeat;
    uint32_t interval_ms, timeout_ms;
    /* The file of --eval. */
    const char *script;
    struct cli_keys_options keys;
    struct cli_move_options move;
    struct cli_stop_options stop;
    struct doctor_options doctor;
    struct verify_options verify;
    struct cli_certificates_options certificates;
};

/* Reads the command line, and overwrites the passwords in it, which `ps` would show.  Prints the
 * reason and returns false if it is wrong.  `out` has to be freed in either case. */
[[nodiscard]] bool cli_options_parse(struct cli_options *out, int argc, char **argv);
void cli_options_free(struct cli_options *options);
/* Prints the --help of a tool that has a word, or else the general one. */
void cli_options_help(enum cli_tool tool);
