/*
 * options.c — see options.h.
 */
#include "cli/archive/options.h"

#include "base/duration.h"
#include "base/limits.h"
#include "cli/archive/cli_time_format.h"

#include <ctype.h>
#include <stdio.h>
#include <sys/stat.h>

bool archive_flag(struct cli_move_options *options, const char *name)
{
    bool *flag = strcmp(name, "--list") == 0             ? &options->lists
                 : strcmp(name, "--with-users") == 0     ? &options->with_users
                 : strcmp(name, "--with-settings") == 0  ? &options->with_settings
                 : strcmp(name, "--allow-eviction") == 0 ? &options->allows_eviction
                                                         : NULL;
    if (flag != NULL) {
        *flag = true;
    }
    return flag != NULL;
}

static const char *until_take(struct cli_move_options *options, const char *value)
{
    struct position position;
    if (options->until != NULL) {
        return "the option is given twice";
    }
    options->until = value;
    if (position_read(slice_from(value), &position)) {
        options->until_position = position;
        return NULL;
    }
    return cli_time_parse(value, cli_wall_ms(), &options->until_ms);
}

static bool metrics_take(struct cli_move_options *options, struct slice text)
{
    uint64_t port = 0;
    if (text_to_u64(text, &port)) {
        options->metrics_port = (uint16_t)port;
        return port > 0 && port <= UINT16_MAX;
    }
    return cli_address_split(text, &options->metrics_host, &options->metrics_port) &&
           options->metrics_port != 0;
}

bool archive_option(struct cli_move_options *options, const char *name, const char *value,
                    const char **out_why)
{
    struct slice text = slice_from(value);
    if (strcmp(name, "--until") == 0) {
        *out_why = until_take(options, value);
    } else if (strcmp(name, "--match") == 0) {
        *out_why = options->match == NULL ? NULL : "the option is given twice";
        options->match = value;
    } else if (strcmp(name, "--state-dir") == 0) {
        *out_why = text.size > 0 ? NULL : "it takes a directory";
        options->state_dir = value;
    } else if (strcmp(name, "--retain") == 0) {
        /* A unit is required, because a bare 7 that was meant as days would delete nearly
         * everything. */
        bool is_good = duration_parse(text, DURATION_S, DURATION_MS, &options->retain_ms) &&
                       value[text.size - 1] > '9' && options->retain_ms >= 1000;
        *out_why = is_good ? NULL : "it takes 1s or more, with a unit, such as 7d or 36h";
    } else if (strcmp(name, "--memory") == 0) {
        bool is_good = text_to_bytes(text, &options->memory_bytes) && options->memory_bytes >= 1024;
        *out_why = is_good ? NULL : "it takes a size, such as 4gb";
    } else if (strcmp(name, "--metrics") == 0) {
        *out_why = metrics_take(options, text) ? NULL : "it takes PORT or HOST:PORT";
    } else {
        return false;
    }
    return true;
}

/* Returns an error message if `path` cannot be a backup's directory, such as a URL or "-", or else
 * NULL.  The messages never quote a URL, which may hold a password. */
static const char *place_check(const struct cli_move_options *options, bool writes,
                               const char *path)
{
    struct stat about;
    if (path == NULL || (stat(path, &about) == 0 && S_ISDIR(about.st_mode))) {
        return NULL;
    }
    if (strstr(path, "://") != NULL) {
        return writes
                   ? "a backup is written to a local directory, not to a URL: type `backup "
                     "--follow DIR`, and also `minidb-offsite DIR REMOTE`, as BACKUP.md describes"
                   : "a backup is read from a local directory, not from a URL: fetch it with "
                     "`rclone copy REMOTE/SOURCE DIR`, as BACKUP.md describes, and name DIR";
    }
    /* A path with a colon may be meant as an rclone remote, unless the colon is part of a time of
     * day. */
    const char *colon = path + strcspn(path, "/:");
    if (writes && *colon == ':' && !isdigit((unsigned char)colon[1])) {
        (void)fputs("minidb-cli: this backup is written to the local disk, not to a remote of "
                    "rclone; `minidb-offsite DIR REMOTE` does that\n",
                    stderr);
    }
    if (strcmp(path, "-") == 0) {
        return writes
                   ? "a backup cannot go to standard output: type `backup DIR`, and then `tar "
                     "-c DIR`; `redis-cli --rdb -` streams one RDB file"
                   : "a backup cannot come from standard input: unpack it, and name its directory";
    }
    return writes && options->server == NULL &&
                   text_glob(slice_from("*.rdb"), slice_from(path), /* ignore_case= */ true)
               ? "a backup is a directory: type `backup DIR`, or for one RDB file name its reader, "
                 "as in `backup --for valkey-9.1 dump.rdb`"
               : NULL;
}

static_assert(TEXT_GLOB_SURE_BYTES == 256, "the text says so");

const char *archive_options_check(const struct cli_move_options *options, bool is_backup,
                                  bool is_restore, const char *path)
{
    bool follows = is_backup && options->follows;
    bool reads = is_restore || (is_backup && options->from != NULL);
    if (options->lists && (!is_backup || follows)) {
        return "--list goes only with backup DIR";
    }
    if ((follows || options->lists) && (options->is_local || options->server != NULL ||
                                        !database_set_is_full(&options->databases))) {
        return "backup --follow and --list do not go with --local, --for or --databases";
    }
    if (!follows && (options->retain_ms != 0 || options->metrics_port != 0)) {
        return "--retain and --metrics go only with backup --follow";
    }
    if (!reads && (options->until != NULL || options->memory_bytes != 0)) {
        return "--until and --memory go only with restore, and with backup --for --from";
    }
    if (options->state_dir != NULL && !options->is_standby) {
        return "--state-dir goes only with import --follow --standby";
    }
    if (!is_restore && options->allows_eviction) {
        return "--allow-eviction goes only with restore";
    }
    if (is_restore && options->match != NULL && strlen(options->match) > TEXT_GLOB_SURE_BYTES) {
        return "the pattern of --match has more than 256 bytes; shorten it";
    }
    const char *why = is_backup ? place_check(options, /* writes= */ false, options->from) : NULL;
    return why == NULL && (is_backup || is_restore)
               ? place_check(options, is_backup && !options->lists, path)
               : why;
}
