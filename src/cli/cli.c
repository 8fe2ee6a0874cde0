/*
 * cli.c — minidb-cli: a client for people and scripts.
 *
 *   minidb-cli [options] [host] [port] [command ...]
 *
 * With a command it runs it and ends; without, it is a shell on a terminal and reads commands from
 * a pipe.  Some words are no commands of the server, but work of this program
 * (cli_backup_import_options.h).  Exit status: 0; 1 when the server cannot be reached or answered
 * with an error; 2 for wrong usage.
 */
#include "cli/cli.h"
#include "cli/archive/archive.h"
#include "cli/archive/options.h"
#include "cli/changes/cli_changes.h"
#include "cli/cli_backup_import_options.h"
#include "cli/cli_certificates.h"
#include "cli/cli_environment.h"
#include "cli/cli_login.h"
#include "cli/cli_node_pool.h"
#include "cli/cli_safe_to_stop.h"
#include "cli/cli_secret.h"
#include "cli/cli_tls.h"
#include "cli/cli_tool_help.h"
#include "cli/doctor/doctor.h"
#include "cli/verify/verify.h"

#include "base/assert.h"
#include "base/change_stream_position.h"
#include "base/database_prefix.h"
#include "base/duration.h"
#include "base/mem.h"
#include "base/text.h"
#include "base/version.h"
#include "io/systemd_journal.h"
#include "rdb/rdb_dialect.h"

#include <arpa/inet.h>
#include <errno.h>
#include <locale.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { EXIT_USAGE = 2, WRITE_PIECE_BYTES = 16 << 10, STDIN_BYTES_MAX = 512 << 20 };
enum { SCAN_COUNT_DEFAULT = 1000, SCAN_COUNT_MAX = 100000 };

static const char usage[] =
    "usage: minidb-cli [options] [host] [port] [command ...]\n\n"
    "With a command: runs it.  Without: a shell, or commands from standard input, one a line.\n\n"
    "  doctor [options]      check a live cluster against the checklist for production;\n"
    "                        see minidb-cli doctor --help\n"
    "  verify [options]      prove the promises of a live cluster while things go wrong;\n"
    "                        see minidb-cli verify --help (VERIFY is a command of the server's)\n"
    "  certificates DIR ...  make an authority, and certificates for nodes and clients;\n"
    "                        see minidb-cli certificates --help\n"
    "  help [command]        syntax and summary of a command; needs no server\n\n"
    "  -h, --host host       server [127.0.0.1]\n"
    "  -p, --port port       its port [7001]\n"
    "  -s, --socket path     its Unix socket, in place of host and port\n"
    "  -u url                redis://[[user]:password@]host[:port][/database]; rediss:// for TLS\n"
    "  -a, --pass password   password; better in MINIDB_PASSWORD (or REDISCLI_AUTH), or in the\n"
    "                        file that MINIDB_PASSWORD_FILE names\n"
    "  --askpass             read the password from the keyboard or standard input\n"
    "  --user name           user name\n"
    "  -n number             database [0]\n"
    "  -t time               give up connecting after so long; 0: never [5s]\n"
    "  -c                    follow MOVED and ASK, for the slot port\n"
    "  -e                    stop at the first error of commands from standard input\n"
    "  -x                    take the last argument from standard input\n"
    "  --eval file           run a Lua script; its keys follow, then a comma and its arguments\n"
    "  -r times              run the command several times; -1: until Ctrl-C\n"
    "  -i time               pause between repetitions, pages of a scan, or lines of figures;\n"
    "                        a time is seconds, or has a unit: 500ms, 1.5s, 1m, 2h\n"
    "  --json                replies as JSON, one a line\n"
    "  --csv                 replies as comma-separated values, one a line\n"
    "  --raw, --no-raw       bare values (the default in a pipe), or as on a terminal\n"
    "  --resp2, --resp3      protocol to speak [resp3]\n"
    "  --pipe                bulk load: send RESP or lines from standard input, count the replies\n"
    "  --scan                list the keys\n"
    "  --bigkeys             the key with the most elements, of each type\n"
    "  --memkeys             the key that takes the most memory, of each type\n"
    "  --hotkeys             the keys that are used most\n"
    "  --pattern glob        only keys that match, for these four [*]\n"
    "  --count number        keys to ask for at a time [1000]\n"
    "  --latency             measure round trips\n"
    "  --latency-history     the same, with a line every 15 seconds\n"
    "  --stat                figures of the server, every second\n"
    "  --help                this text; after the name of a tool, that tool's own\n"
    "  --version, -v         version\n\n"
    "TLS.  Each of these options turns it on.\n\n"
    "  --tls                 speak TLS, and check the server's certificate and its name\n"
    "  --cacert file         authorities to trust [those of this machine]\n"
    "  --cacertdir dir       a directory of such\n"
    "  --cert file           certificate of this client\n"
    "  --key file            its key; a password of it goes into MINIDB_KEY_PASSWORD\n"
    "  --sni name            name that the server is asked for, and has to show [the host]\n"
    "  --tls-ciphers list    ciphers of TLS 1.2; --tls-ciphersuites: of TLS 1.3\n"
    "  --insecure            take any certificate\n\n"
    "  --no-tls              the opposite: speak no TLS, whatever the variables say\n\n";

enum mode {
    MODE_COMMANDS,
    MODE_PIPE,
    MODE_KEYS,
    MODE_LATENCY,
    MODE_LATENCY_HISTORY,
    MODE_STAT,
    MODE_CHANGES,
    MODE_BACKUP,
    MODE_RESTORE,
    MODE_IMPORT,
    MODE_STOP,
};

struct options {
    struct slice host; /* size 0: none */
    uint16_t port;     /* 0: none */
    /* The Unix socket wins over host and port.  If there is none, its path is empty. */
    struct client_node socket;
    char *password, *user; /* borrowed */
    bool is_json, is_raw, is_tty, is_resp2, last_from_stdin;
    bool is_csv, asks_password, follows_redirects, stops_at_error, has_timeout, refuses_tls;
    uint64_t database, repeat;
    uint32_t interval_ms, timeout_ms;
    struct cli_url url; /* owned; host, user and password may point into it */
    struct cli_keys_options keys;
    struct cli_tls_options tls, source_tls;
    enum mode mode;
    int command; /* place of the command in argv; argc: none */
    struct cli_move_options move;
    struct cli_stop_options stop;
    char *source_password; /* borrowed */
    struct {
        char *own, *source; /* owned; NULL: none */
        const char *own_file;
    } passwords;         /* wherever they came from */
    const char *script;  /* the file of --eval */
    const char *operand; /* of backup, restore, import, safe-to-stop */
};

/* ── options ─────────────────────────────────────────────────────────────────────────────────── */

static int usage_show(void)
{
    (void)fputs(usage, stdout);
    cli_environment_help();
    cli_tool_help_all();
    cli_move_help_all();
    return EXIT_SUCCESS;
}

static int usage_error(const char *what, const char *argument)
{
    (void)fprintf(stderr, "minidb-cli: %s%s; see minidb-cli --help\n", what, argument);
    return EXIT_USAGE;
}

static bool is_one_of(const char *text, const char *a, const char *b)
{
    return strcmp(text, a) == 0 || (b != NULL && strcmp(text, b) == 0);
}

static bool port_parse(const char *text, uint16_t *out)
{
    uint64_t port = 0;
    bool ok = text_to_u64(slice_from(text), &port) && port > 0 && port <= UINT16_MAX;
    *out = ok ? (uint16_t)port : *out;
    return ok;
}

/* Seconds in any form that redis-cli takes, or a duration with its unit. */
static bool time_parse(const char *text, uint32_t *out_ms)
{
    uint64_t us = 0;
    double seconds = 0;
    if (duration_parse(slice_from(text), DURATION_S, DURATION_US, &us)) {
        seconds = (double)us / 1e6;
    } else if (!text_to_double(slice_from(text), &seconds)) {
        return false;
    }
    if (seconds < 0 || seconds >= 1e6) {
        return false;
    }
    *out_ms = (uint32_t)(seconds * 1000 + 0.999);
    return true;
}

/* Options that say what to do.  False: it is none of them. */
static bool mode_option(struct options *options, const char *name)
{
    static const struct {
        const char *name;
        enum mode mode;
        enum cli_keys_task task;
    } modes[] = {
        { .name = "--pipe", .mode = MODE_PIPE },
        { .name = "--latency", .mode = MODE_LATENCY },
        { .name = "--latency-history", .mode = MODE_LATENCY_HISTORY },
        { .name = "--stat", .mode = MODE_STAT },
        { "--scan", MODE_KEYS, CLI_KEYS_LIST },
        { "--bigkeys", MODE_KEYS, CLI_KEYS_BIG },
        { "--memkeys", MODE_KEYS, CLI_KEYS_MEMORY },
        { "--hotkeys", MODE_KEYS, CLI_KEYS_HOT },
    };
    for (size_t i = 0; i < ARRAY_COUNT(modes); i++) {
        if (strcmp(name, modes[i].name) == 0) {
            options->mode = modes[i].mode;
            options->keys.task = modes[i].task;
            return true;
        }
    }
    return false;
}

/* `value`: NULL for an option without one.  False: it is no option of TLS. */
static bool tls_option(struct options *options, const char *name, const char *value)
{
    bool is_source = strncmp(name, "--source-", strlen("--source-")) == 0;
    if (strncmp(name, "--", 2) != 0) {
        return false;
    }
    struct cli_tls_options *tls = is_source ? &options->source_tls : &options->tls;
    name += strlen(is_source ? "--source-" : "--");
    return value != NULL ? cli_tls_value(tls, name, value) : cli_tls_flag(tls, name);
}

/* Takes an option that has no value.  Returns false if there is none of that name. */
static bool plain_option(struct options *options, const char *name)
{
    ASSERT(options != NULL);
    bool *flag = is_one_of(name, "--json", NULL)               ? &options->is_json
                 : is_one_of(name, "--raw", NULL)              ? &options->is_raw
                 : is_one_of(name, "--no-raw", NULL)           ? &options->is_tty
                 : is_one_of(name, "--resp2", "-2")            ? &options->is_resp2
                 : is_one_of(name, "--csv", NULL)              ? &options->is_csv
                 : is_one_of(name, "--askpass", NULL)          ? &options->asks_password
                 : is_one_of(name, "--no-tls", NULL)           ? &options->refuses_tls
                 : is_one_of(name, "-c", NULL)                 ? &options->follows_redirects
                 : is_one_of(name, "-e", NULL)                 ? &options->stops_at_error
                 : is_one_of(name, "--one-node", NULL)         ? &options->move.is_one_node
                 : is_one_of(name, "--skip-functions", NULL)   ? &options->move.skips_functions
                 : is_one_of(name, "--skip-module-data", NULL) ? &options->move.skips_modules
                 : is_one_of(name, "--local", NULL)            ? &options->move.is_local
                 : is_one_of(name, "--wait", NULL)             ? &options->stop.waits
                 : is_one_of(name, "--any", NULL)              ? &options->stop.is_for_any
                 : is_one_of(name, "-x", NULL)                 ? &options->last_from_stdin
                                                               : NULL;
    if (flag != NULL) {
        *flag = true;
        options->is_tty &= flag != &options->is_raw; /* The later of the two wins. */
    } else if (is_one_of(name, "--resp3", "-3")) {
        options->is_resp2 = false;
    } else if (is_one_of(name, "--no-auth-warning", NULL)) {
        return true; /* scripts for redis-cli pass it; this client has no such warning */
    } else if (is_one_of(name, "--replace", NULL)) {
        options->move.existing = CLI_EXISTING_REPLACE;
    } else if (is_one_of(name, "--keep", NULL)) {
        options->move.existing = CLI_EXISTING_KEEP;
    } else if (is_one_of(name, "--follow", NULL)) {
        options->move.follows = true;
    } else if (is_one_of(name, "--standby", NULL)) {
        options->move.is_standby = true;
    } else if (is_one_of(name, "--no-compare", NULL)) {
        options->move.skips_compare = true;
    } else {
        return mode_option(options, name) || archive_flag(&options->move, name) ||
               tls_option(options, name, NULL);
    }
    return true;
}

/* Parses a list such as "0,3". */
static bool databases_parse(const char *text, struct database_set *out)
{
    database_set_clear(out);
    for (;;) {
        uint64_t number = 0;
        size_t size = strcspn(text, ",");
        if (!text_to_u64(slice_make(text, size), &number) || number >= DATABASES_MAX) {
            return false;
        }
        database_set_add(out, number);
        if (text[size] == '\0') {
            return true;
        }
        text += size + 1;
    }
}

/* 0: taken; else the exit status. */
static int url_option(struct options *options, char *text)
{
    struct cli_url *url = &options->url;
    if (url->host != NULL) {
        return usage_error("more than one ", "-u");
    }
    const char *wrong = cli_url_parse(text, url);
    memset(text, '*', strlen(text)); /* a password is not for the eyes of `ps` */
    if (wrong != NULL) {
        return usage_error("not a valid URL: ", wrong);
    }
    options->host = slice_from(url->host);
    options->port = url->port;
    options->tls.is_on |= url->is_tls;
    options->user = url->user != NULL ? url->user : options->user;
    options->database = url->has_database ? url->database : options->database;
    return 0;
}

/* The options of other files; as value_option. */
static int other_option(struct options *options, const char *name, const char *value)
{
    const char *why = NULL;
    if (is_one_of(name, "--new-source", NULL)) {
        bool is_good = position_source_read(slice_from(value), &options->move.new_source);
        why = is_good ? NULL : "it takes the 8 hexadecimal digits that name a source";
    } else if (!archive_option(&options->move, name, value, &why)) {
        return tls_option(options, name, value) ? 0 : -1;
    }
    if (why != NULL) {
        (void)fprintf(stderr, "minidb-cli: %s \"%s\": %s\n", name, value, why);
    }
    return why != NULL ? EXIT_USAGE : 0;
}

/* Options with a value.  0: taken; -1: unknown; else the exit status. */
static int value_option(struct options *options, const char *name, char *value)
{
    bool ok = true;
    if (is_one_of(name, "-h", "--host")) {
        options->host = client_host_bare(slice_from(value));
        ok = options->host.size > 0;
    } else if (is_one_of(name, "-p", "--port")) {
        ok = port_parse(value, &options->port);
    } else if (is_one_of(name, "-s", "--socket")) {
        ok = client_node_of_socket(slice_from(value), &options->socket);
    } else if (is_one_of(name, "-a", "--pass")) {
        options->password = value;
    } else if (is_one_of(name, "--user", NULL)) {
        options->user = value;
    } else if (is_one_of(name, "-n", NULL)) {
        ok =
            text_to_u64(slice_from(value), &options->database) && options->database < DATABASES_MAX;
    } else if (is_one_of(name, "-r", NULL)) {
        options->repeat = UINT64_MAX;
        ok = strcmp(value, "-1") == 0 ||
             (text_to_u64(slice_from(value), &options->repeat) && options->repeat > 0);
    } else if (is_one_of(name, "-i", NULL)) {
        ok = time_parse(value, &options->interval_ms);
        options->keys.pause_ms = options->interval_ms;
    } else if (is_one_of(name, "-t", NULL)) {
        ok = options->has_timeout = time_parse(value, &options->timeout_ms);
    } else if (is_one_of(name, "--timeout", NULL)) {
        ok = time_parse(value, &options->stop.timeout_ms);
    } else if (is_one_of(name, "-u", NULL)) {
        return url_option(options, value);
    } else if (is_one_of(name, "--eval", NULL)) {
        options->script = value;
    } else if (is_one_of(name, "--pattern", NULL)) {
        options->keys.pattern = value;
    } else if (is_one_of(name, "--count", NULL)) {
        ok = text_to_u64(slice_from(value), &options->keys.count) && options->keys.count > 0 &&
             options->keys.count <= SCAN_COUNT_MAX;
    } else if (is_one_of(name, "--databases", NULL)) {
        ok = databases_parse(value, &options->move.databases);
    } else if (is_one_of(name, "--source-pass", NULL)) {
        options->source_password = value;
    } else if (is_one_of(name, "--source-user", NULL)) {
        options->move.source_user = value;
    } else if (is_one_of(name, "--for", NULL)) {
        options->move.server = value;
        if (rdb_dialect_of(slice_from(value)) == NULL) {
            return usage_error("--for takes a server and its version, as redis-7.0, not ", value);
        }
    } else if (is_one_of(name, "--from", NULL)) {
        options->move.from = value;
    } else {
        return other_option(options, name, value);
    }
    return ok ? 0 : usage_error("not a valid value of ", name);
}

/* Is this argument a host, and not a command?  Addresses and names with a dot are; another word is
 * when a port follows and no command has that name. */
static bool is_host(int argc, char **argv, int at)
{
    const char *word = argv[at];
    unsigned char bytes[16];
    if (strcmp(word, "localhost") == 0 || inet_pton(AF_INET, word, bytes) == 1 ||
        inet_pton(AF_INET6, word, bytes) == 1 ||
        client_host_bare(slice_from(word)).size < strlen(word)) {
        return true;
    }
    uint16_t port = 0;
    bool port_follows = at + 1 < argc && !slice_equal_nocase(slice_from(word), "safe-to-stop") &&
                        port_parse(argv[at + 1], &port);
    return strspn(word, "0123456789") < strlen(word) &&
           (strchr(word, '.') != NULL || port_follows) && !cli_help_is_command(slice_from(word));
}

/* The command's word as work of this program; MODE_COMMANDS: it is the server's.  RESTORE is both:
 * there a time to live, a number, follows the key. */
static enum mode mode_of(int argc, char **argv, int at)
{
    struct slice word = slice_from(at < argc ? argv[at] : "");
    int64_t ttl = 0;
    if (slice_equal_nocase(word, "changes")) {
        return MODE_CHANGES;
    }
    if (slice_equal_nocase(word, "safe-to-stop")) {
        return MODE_STOP;
    }
    if (slice_equal_nocase(word, "backup") || slice_equal_nocase(word, "import")) {
        return slice_equal_nocase(word, "backup") ? MODE_BACKUP : MODE_IMPORT;
    }
    bool is_command = argc - at < 2 || (argc - at > 2 && strncmp(argv[at + 1], "--", 2) != 0 &&
                                        text_to_i64(slice_from(argv[at + 2]), &ttl));
    return slice_equal_nocase(word, "restore") && !is_command ? MODE_RESTORE : MODE_COMMANDS;
}

/* -1: run; else the exit status. */
static int changes_check(const struct options *options)
{
    const char *from = options->move.from;
    struct position position;
    if (options->operand != NULL || strcmp(options->keys.pattern, "*") != 0) {
        return usage_error("changes takes only ", "--from POSITION and --match PATTERN");
    }
    if (options->database != 0 || !database_set_is_full(&options->move.databases) ||
        options->is_csv) {
        return usage_error("changes prints all databases, as JSON", "");
    }
    return from == NULL || position_read(slice_from(from), &position)
               ? -1
               : usage_error("--from takes the position of an earlier line, not ", from);
}

/* What follows `backup` and the others: options, and one operand.  -1: run; else the exit status.
 */
static int move_parse(struct options *options, int argc, char **argv)
{
    const char *word = argv[options->command];
    for (int at = options->command + 1; at < argc; at++) {
        char *next = argv[at];
        bool is_option = next[0] == '-' && next[1] != '\0';
        int status = 0;
        if (is_one_of(next, "--help", NULL)) {
            return cli_move_help(word) || cli_tool_help(word) ? EXIT_SUCCESS : usage_show();
        }
        if (is_option && !plain_option(options, next)) {
            status = at + 1 < argc ? value_option(options, next, argv[at + 1]) : -1;
            at++;
        } else if (!is_option && options->operand != NULL) {
            return usage_error("too many arguments for ", word);
        } else if (!is_option) {
            options->operand = next;
        }
        if (status != 0) {
            return status > 0 ? status
                              : usage_error("unknown option, or its value is missing: ", next);
        }
    }
    if (options->mode == MODE_CHANGES) {
        return changes_check(options);
    }
    if (options->move.is_standby && (!options->move.follows || options->mode != MODE_IMPORT)) {
        return usage_error("--standby needs ", "import --follow");
    }
    if (options->move.new_source != 0 && !options->move.follows) {
        return usage_error("--new-source needs ", "backup --follow or import --follow");
    }
    if (options->move.follows && options->move.existing == CLI_EXISTING_KEEP) {
        return usage_error("--follow does not go with ", "--keep");
    }
    if (options->move.server != NULL && options->mode != MODE_BACKUP) {
        return usage_error("--for does not go with ", word);
    }
    if (options->move.from != NULL && options->move.server == NULL) {
        return usage_error("--from needs ", "--for");
    }
    if (options->database != 0) {
        return usage_error("use --databases instead of -n with ", word);
    }
    if (options->stop.is_for_any) {
        return options->operand == NULL ? -1
                                        : usage_error("--any does not go with ", options->operand);
    }
    return options->operand != NULL ? -1 : usage_error("an argument is missing after ", word);
}

/* Options that belong to one kind of work.  -1: run; else the exit status. */
static int options_check(const struct options *options)
{
    if (options->refuses_tls && options->tls.is_on) {
        return usage_error("--no-tls does not go with ", "rediss:// or an option of TLS");
    }
    if (options->move.is_local && (options->mode != MODE_BACKUP || options->move.server != NULL)) {
        return usage_error("--local goes only with ", "backup DIR");
    }
    if ((options->stop.waits || options->stop.is_for_any) && options->mode != MODE_STOP) {
        return usage_error("--wait and --any go only with ", "safe-to-stop");
    }
    if (options->move.match != NULL && options->mode != MODE_CHANGES &&
        options->mode != MODE_RESTORE) {
        return usage_error("--match goes only with ", "changes and restore");
    }
    if ((options->move.with_users || options->move.with_settings) &&
        options->mode != MODE_RESTORE && options->mode != MODE_IMPORT) {
        return usage_error("--with-users and --with-settings go only with ", "restore and import");
    }
    const char *why = archive_options_check(&options->move, options->mode == MODE_BACKUP,
                                            options->mode == MODE_RESTORE, options->operand);
    if (why != NULL || (options->is_json && options->move.lists)) {
        return usage_error(why != NULL ? why : "--json does not go with --list", "");
    }
    if (options->is_json && options->mode == MODE_STOP) {
        return usage_error("--json does not go with ", "safe-to-stop");
    }
    return options->stop.timeout_ms == 0 || options->stop.waits || options->mode == MODE_CHANGES
               ? -1
               : usage_error("--timeout needs ", "--wait");
}

/* -1: run; else the exit status. */
static int options_parse(struct options *options, int argc, char **argv)
{
    bool host_given = false;
    bool port_given = false;
    int at = 1;
    for (; at < argc; at++) {
        char *word = argv[at];
        bool is_option = word[0] == '-' && word[1] != '\0';
        bool may_be_address = !port_given && options->script == NULL; /* else it is a key */
        if (is_option && is_one_of(word, "--help", NULL)) {
            return usage_show();
        }
        if (is_option &&
            is_one_of(word, "--help=commands", NULL)) { /* for the shell's completion */
            cli_help_list(stdout);
            return EXIT_SUCCESS;
        }
        if (is_option && is_one_of(word, "--version", "-v")) {
            printf("minidb-cli %s (%s)\n", MINIDB_VERSION, MINIDB_REVISION);
            return EXIT_SUCCESS;
        }
        if (is_option && plain_option(options, word)) {
            continue;
        }
        if (is_option) {
            int status = at + 1 < argc ? value_option(options, word, argv[at + 1]) : -1;
            if (status != 0) {
                return status > 0 ? status
                                  : usage_error("unknown option, or its value is missing: ", word);
            }
            host_given = host_given || is_one_of(word, "-h", "--host");
            port_given = port_given || is_one_of(word, "-p", "--port") ||
                         options->url.host != NULL || options->socket.host[0] != '\0';
            at++;
        } else if (may_be_address && !host_given && is_host(argc, argv, at)) {
            options->host = client_host_bare(slice_from(word));
            host_given = true;
        } else if (may_be_address && port_parse(word, &options->port)) {
            port_given = true;
        } else {
            break;
        }
    }
    options->command = at;
    if (options->script != NULL) {
        return options->mode == MODE_COMMANDS
                   ? -1
                   : usage_error("--eval does not go with another mode, such as --scan or --pipe",
                                 "");
    }
    enum mode mode = mode_of(argc, argv, at);
    if (mode != MODE_COMMANDS) {
        options->mode = mode;
        return move_parse(options, argc, argv);
    }
    if (at < argc && (options->mode == MODE_KEYS || options->mode == MODE_PIPE)) {
        return usage_error("a scan or --pipe takes no command: ", argv[at]);
    }
    return -1;
}

/* ── one command ─────────────────────────────────────────────────────────────────────────────── */

bool cli_reply_is_error(const struct cli *cli)
{
    const struct cli_reply *reply = &cli->conn.link.parser.reply;
    return reply->count > 0 && reply->nodes[0].kind == CLI_ERROR;
}

void cli_write(struct cli *cli, struct slice text)
{
    while (text.size > 0) {
        size_t size = text.size < WRITE_PIECE_BYTES ? text.size : WRITE_PIECE_BYTES;
        struct pollfd cancel = { .fd = cli->conn.cancel_fd, .events = POLLIN };
        if (cancel.fd >= 0 && poll(&cancel, 1, 0) > 0) {
            (void)fputs("\n(cut short)\n", stdout);
            break;
        }
        (void)fwrite(text.data, 1, size, stdout);
        text = slice_make(text.data + size, text.size - size);
    }
    (void)fflush(stdout);
}

/* Prints the last reply.  Errors of scripts go to standard error. */
static void reply_print(struct cli *cli, const struct slice *args, uint32_t count)
{
    struct buffer out = { 0 };
    cli_print(&out, cli->style, &cli->conn.link.parser.reply, args, count);
    if (cli->style == CLI_STYLE_RAW && cli_reply_is_error(cli)) {
        (void)fwrite(out.data, 1, out.size, stderr);
    } else {
        cli_write(cli, buffer_slice(&out));
    }
    buffer_free(&out);
}

/* Scripts rely on the exit status 0 of FAULT and RATELIMIT, where nodes are often cut off on
 * purpose. */
bool cli_needs_all_nodes(const struct slice *args, uint32_t count)
{
    return count >= 3 && slice_equal_nocase(args[count - 2], "on") &&
           slice_equal_nocase(args[count - 1], "all") && !slice_equal_nocase(args[0], "fault") &&
           !slice_equal_nocase(args[0], "ratelimit");
}

uint32_t cli_failed_node_next(const struct cli *cli, uint32_t after)
{
    const struct cli_reply *reply = &cli->conn.link.parser.reply;
    for (uint32_t i = 0, at = 1; i < reply->nodes[0].count / 2; i++) {
        const struct cli_node *part = &reply->nodes[reply->nodes[at].end];
        if (at > after && part->kind == CLI_ERROR) {
            return at;
        }
        at = part->end;
    }
    return 0;
}

/* Names the nodes whose part of the reply to ON ALL is an error.  Returns true if there are any. */
static bool failed_nodes_print(const struct cli *cli)
{
    uint32_t first = cli_failed_node_next(cli, 0);
    for (uint32_t at = first; at != 0; at = cli_failed_node_next(cli, at)) {
        struct slice name = cli_text(&cli->conn.link.parser.reply, at);
        (void)fprintf(stderr, "minidb-cli: it failed on %.*s\n", (int)name.size, name.data);
    }
    return first != 0;
}

static int command_run(struct cli *cli, const struct slice *args, uint32_t count)
{
    const char *refusal = cli_refusal(args, count);
    if (refusal != NULL) {
        (void)fprintf(stderr, "minidb-cli: %s\n", refusal);
        return EXIT_FAILURE;
    }
    int result = cli_conn_send(&cli->conn, args, count);
    if (result < 0 && slice_equal_nocase(args[0], "shutdown")) {
        return EXIT_SUCCESS; /* a server that stops has no last word */
    }
    if (result < 0) {
        (void)fprintf(stderr, "minidb-cli: %s\n", cli->conn.error);
        return EXIT_FAILURE;
    }
    bool is_error =
        cli_reply_is_error(cli) || (cli_needs_all_nodes(args, count) && failed_nodes_print(cli));
    reply_print(cli, args, count);
    if (!is_error && cli_is_stream(args, count) && !cli_listen(cli)) {
        (void)fprintf(stderr, "minidb-cli: %s\n", cli->conn.error);
        return EXIT_FAILURE;
    }
    cli_watch(cli, args, count);
    return is_error ? EXIT_FAILURE : EXIT_SUCCESS;
}

static int command_repeat(struct cli *cli, const struct options *options, const struct slice *args,
                          uint32_t count)
{
    int status = EXIT_SUCCESS;
    for (uint64_t i = 0; i < options->repeat && status == EXIT_SUCCESS; i++) {
        if (i > 0 && options->interval_ms > 0) {
            cli_sleep_ms(options->interval_ms);
        }
        status = command_run(cli, args, count);
    }
    return status;
}

/* Appends the rest of the file to `out`.  Returns false if that is too large. */
static bool file_read(FILE *file, struct buffer *out)
{
    while (!feof(file) && !ferror(file) && out->size <= STDIN_BYTES_MAX) {
        size_t size = fread(buffer_reserve(out, 64 << 10), 1, 64 << 10, file);
        out->size += size;
    }
    return out->size <= STDIN_BYTES_MAX;
}

/* False: why not has been said. */
static bool script_read(const char *path, struct buffer *out)
{
    FILE *file = fopen(path, "rb");
    bool is_read = file != NULL && file_read(file, out) && ferror(file) == 0;
    if (!is_read) {
        (void)fprintf(stderr, "minidb-cli: cannot read %s: %s\n", path,
                      out->size > STDIN_BYTES_MAX ? "it is too large" : strerror(errno));
    }
    if (file != NULL) {
        (void)fclose(file);
    }
    return is_read;
}

/* Makes "key ... , arg ..." the words of an EVAL; there is room for three more. */
static uint32_t eval_words(struct slice *args, uint32_t count, struct slice script,
                           char digits[TEXT_I64_BYTES_MAX])
{
    uint32_t keys = 0;
    while (keys < count && !slice_equal(args[keys], slice_from(","))) {
        keys++;
    }
    uint32_t others = keys < count ? count - keys - 1 : 0;
    memmove(args + 3 + keys, args + count - others, others * sizeof(*args));
    memmove(args + 3, args, keys * sizeof(*args));
    args[0] = slice_from("EVAL");
    args[1] = script;
    args[2] = slice_make(digits, text_from_u64(keys, digits));
    return 3 + keys + others;
}

static int command_from_args(struct cli *cli, const struct options *options, int argc, char **argv)
{
    uint32_t count = (uint32_t)(argc - options->command);
    struct slice *args = mem_alloc((count + 4) * sizeof(*args));
    for (uint32_t i = 0; i < count; i++) {
        args[i] = slice_from(argv[options->command + (int)i]);
    }
    struct buffer last = { 0 }, script = { 0 };
    char digits[TEXT_I64_BYTES_MAX];
    int status = EXIT_FAILURE;
    if (options->last_from_stdin && !file_read(stdin, &last)) {
        (void)fputs("minidb-cli: standard input is too large; -x takes at most 512 MiB\n", stderr);
    } else if (options->script == NULL || script_read(options->script, &script)) {
        if (options->script != NULL) {
            count = eval_words(args, count, buffer_slice(&script), digits);
        }
        args[count] = buffer_slice(&last);
        status = command_repeat(cli, options, args, count + (options->last_from_stdin ? 1 : 0));
    }
    buffer_free(&last);
    buffer_free(&script);
    mem_free(args);
    return status;
}

/* ── all of it ───────────────────────────────────────────────────────────────────────────────── */

/* `help zadd`: from the table that this program was built with. */
static int help_run(struct cli *cli, int argc, char **argv)
{
    if (argc > 0 && strcmp(argv[argc - 1], "--help") == 0 && cli_tool_help("help")) {
        return EXIT_SUCCESS;
    }
    struct slice words[2] = { slice_from(argc > 0 ? argv[0] : ""),
                              slice_from(argc > 1 ? argv[1] : "") };
    struct buffer out = { 0 };
    cli_help_load(&cli->help, &cli->conn);
    bool is_known = cli_help_print(&cli->help, words, argc < 2 ? (uint32_t)argc : 2, &out);
    (void)fwrite(out.data, 1, out.size, is_known ? stdout : stderr);
    buffer_free(&out);
    return is_known ? EXIT_SUCCESS : EXIT_FAILURE;
}

static void cli_setup(struct cli *cli, const struct options *options)
{
    cli_conn_init(&cli->conn);
    struct slice host = options->host.size > 0 ? options->host : slice_from("127.0.0.1");
    cli_conn_target(&cli->conn, host, options->port != 0 ? options->port : CLIENT_PORT_DEFAULT);
    if (options->socket.host[0] != '\0') {
        cli_conn_target(&cli->conn, slice_from(options->socket.host), /* port= */ 0);
    }
    cli->conn.database = (uint32_t)options->database;
    cli->conn.wants_resp3 = !options->is_resp2;
    cli->conn.follows_redirects = options->follows_redirects;
    cli->stops_at_error = options->stops_at_error;
    if (options->has_timeout) {
        cli->conn.connect_ms = options->timeout_ms > 0 ? (int)options->timeout_ms : -1;
        cli->conn.greeting_ms = cli->conn.connect_ms;
    }
    cli_conn_login(&cli->conn, options->user, options->passwords.own);
    cli->conn.password_file = options->passwords.own_file;
    if (options->password != NULL) { /* not for the eyes of `ps` */
        memset(options->password, '*', strlen(options->password));
    }
    if (options->source_password != NULL) {
        memset(options->source_password, '*', strlen(options->source_password));
    }
    cli->is_terminal = isatty(STDOUT_FILENO) == 1;
    bool for_people = options->is_tty || (cli->is_terminal && !options->is_raw);
    cli->style = options->is_json  ? CLI_STYLE_JSON
                 : options->is_csv ? CLI_STYLE_CSV
                 : for_people      ? CLI_STYLE_TTY
                                   : CLI_STYLE_RAW;
}

static int cli_run(struct cli *cli, const struct options *options, int argc, char **argv)
{
    bool is_command = options->command < argc && options->script == NULL;
    if (is_command && strcmp(argv[options->command], "verify") == 0) { /* VERIFY is the server's */
        return verify_run(cli, argc - options->command, argv + options->command);
    }
    if (is_command && slice_equal_nocase(slice_from(argv[options->command]), "doctor")) {
        return doctor_run(cli, argc - options->command, argv + options->command);
    }
    if (is_command && strcmp(argv[options->command], "certificates") == 0) {
        return cli_certificates_run(argc - options->command, argv + options->command);
    }
    if (is_command && slice_equal_nocase(slice_from(argv[options->command]), "help")) {
        return help_run(cli, argc - options->command - 1, argv + options->command + 1);
    }
    is_command = is_command || options->script != NULL;
    bool is_shell = !is_command && options->mode == MODE_COMMANDS && isatty(STDIN_FILENO) == 1;
    if (is_shell) {
        return cli_shell_run(cli); /* opens the connection itself, and again when it is lost */
    }
    if (options->move.lists) {
        return archive_list_run(options->operand);
    }
    /* A service opens the connection itself, because it knows other nodes than the named one. */
    bool needs_none = options->mode == MODE_BACKUP
                          ? options->move.from != NULL || options->move.follows
                          : options->mode == MODE_IMPORT && options->move.state_dir != NULL;
    if (!needs_none && options->mode != MODE_STOP && cli_conn_open(&cli->conn) < 0) {
        (void)fprintf(stderr, "minidb-cli: %s\n", cli->conn.error);
        return EXIT_FAILURE;
    }
    switch (options->mode) {
    case MODE_LATENCY:
        return cli_latency_run(cli, options->interval_ms);
    case MODE_LATENCY_HISTORY:
        return cli_latency_history_run(cli, options->interval_ms);
    case MODE_KEYS:
        return cli_keys_run(cli, &options->keys);
    case MODE_PIPE:
        return cli_pipe_run(cli, /* is_bulk= */ true);
    case MODE_CHANGES:
        return cli_changes_run(&cli->conn, options->move.from, options->move.match,
                               options->stop.timeout_ms);
    case MODE_STAT:
        return cli_stat_run(cli, options->interval_ms);
    case MODE_BACKUP:
        if (options->move.follows) {
            return archive_follow_run(cli, &options->move, options->operand);
        }
        return options->move.server != NULL ? cli_export_run(cli, &options->move, options->operand)
                                            : cli_backup_run(cli, &options->move, options->operand);
    case MODE_STOP:
        return cli_stop_run(cli, &options->stop, options->operand);
    case MODE_RESTORE:
        return cli_restore_run(cli, &options->move, options->operand);
    case MODE_IMPORT:
        return cli_import_run(cli, &options->move, options->operand);
    case MODE_COMMANDS:
        return is_command ? command_from_args(cli, options, argc, argv)
                          : cli_pipe_run(cli, /* is_bulk= */ false);
    }
    return EXIT_FAILURE;
}

/* `given`: on the command line, where it is wiped; NULL: not there, and "": there is none. */
static bool password_find(const char *given, const char *variable, char **out, const char **file)
{
    if (given == NULL) {
        return cli_secret_find(variable, out, file);
    }
    *out = given[0] != '\0' ? client_text_copy(given) : NULL;
    return true;
}

/* False: standard error says what is wrong. */
static bool passwords_find(struct options *options)
{
    const char *given = options->password != NULL ? options->password : options->url.password;
    const char *of_redis = getenv("REDISCLI_AUTH");
    char **own = &options->passwords.own;
    if (options->asks_password) {
        *own = cli_password_ask();
        if (*own == NULL) {
            (void)fputs("minidb-cli: no password was given; type it, or set MINIDB_PASSWORD\n",
                        stderr);
            return false;
        }
    } else if (!password_find(given, "MINIDB_PASSWORD", own, &options->passwords.own_file)) {
        return false;
    } else if (given == NULL && *own == NULL && getenv("MINIDB_PASSWORD") == NULL &&
               of_redis != NULL && of_redis[0] != '\0') {
        *own = client_text_copy(of_redis);
    }
    bool is_good = options->mode != MODE_IMPORT ||
                   password_find(options->source_password, "MINIDB_SOURCE_PASSWORD",
                                 &options->passwords.source, &options->move.source_password_file);
    options->move.source_password = options->passwords.source;
    return is_good;
}

/* Returns false for work that connects to no server, which a wrong variable must not prevent.  The
 * variables may well name the files that `certificates` is about to make. */
static bool needs_server(const struct options *options, int argc, char **argv)
{
    if (options->mode == MODE_BACKUP) {
        return !options->move.lists && options->move.from == NULL;
    }
    if (options->command == argc || options->script != NULL) {
        return true;
    }
    const char *word = argv[options->command];
    if (strcmp(word, "verify") == 0 || slice_equal_nocase(slice_from(word), "doctor")) {
        return strcmp(argv[argc - 1], "--help") != 0;
    }
    return strcmp(word, "certificates") != 0 && !slice_equal_nocase(slice_from(word), "help");
}

/* Completes the options from the environment.  Returns false if a variable is invalid.  A URL says
 * whether to speak TLS, and one with a password also says who logs in. */
static bool variables_apply(struct options *options)
{
    if (options->user == NULL && options->url.password == NULL) {
        options->user = cli_environment_user();
    }
    bool is_plain = options->refuses_tls || (options->url.host != NULL && !options->tls.is_on);
    return cli_environment_address(&options->host, &options->port, &options->socket) &&
           (is_plain || cli_environment_tls(&options->tls));
}

int main(int argc, char **argv)
{
    journal_rank_stderr();
    if (setlocale(LC_CTYPE, "") == NULL || MB_CUR_MAX == 1) {
        (void)setlocale(LC_CTYPE, "C.UTF-8");
    }
    struct options options = {
        .repeat = 1,
        .keys = { .pattern = "*", .count = SCAN_COUNT_DEFAULT },
        .move = { .until_ms = UINT64_MAX, .until_position.stamp = UINT64_MAX },
    };
    database_set_fill(&options.move.databases);
    int status = options_parse(&options, argc, argv);
    status = status < 0 ? options_check(&options) : status;
    if (status < 0 && needs_server(&options, argc, argv) && !variables_apply(&options)) {
        status = EXIT_USAGE;
    }
    struct client_tls *tls = NULL;
    struct client_tls *source_tls = NULL;
    if (status < 0 && !cli_tls_open(&options.tls, &tls)) {
        cli_environment_tls_explain(&options.tls);
        status = EXIT_FAILURE;
    }
    if (status < 0 &&
        !(cli_tls_open(&options.source_tls, &source_tls) && passwords_find(&options))) {
        status = EXIT_FAILURE;
    }
    options.move.source_tls = source_tls;
    if (status < 0) {
        struct cli cli = { 0 };
        cli_setup(&cli, &options);
        cli.conn.link.tls = tls;
        status = cli_run(&cli, &options, argc, argv);
        cli_conn_deinit(&cli.conn);
        cli_help_free(&cli.help);
    }
    client_tls_free(source_tls);
    client_tls_free(tls);
    mem_free(options.passwords.source);
    mem_free(options.passwords.own);
    cli_url_free(&options.url);
    return status;
}
