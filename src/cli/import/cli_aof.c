/*
 * cli_aof.c — see cli_aof.h.  This file finds the files of an AOF, and parses the commands in them.
 */
#include "cli/import/cli_aof.h"

#include "base/hash.h"
#include "cli/import/cli_command_args.h"

#include <dirent.h>
#include <inttypes.h>
#include <sys/stat.h>

enum { NAME_BYTES = 256 };

struct aof {
    struct import *import;
    struct replay *replay;
    struct mapped file;
    struct cli_parser parser;
    struct cli_command_args words;
    uint64_t stamp;
};

/* ── names ───────────────────────────────────────────────────────────────────────────────────── */

static bool ends_with(const char *text, const char *end)
{
    size_t size = strlen(text);
    return size >= strlen(end) && strcmp(text + size - strlen(end), end) == 0;
}

static bool is_directory(const char *path)
{
    struct stat about;
    return stat(path, &about) == 0 && S_ISDIR(about.st_mode);
}

/* Copies the directory part of `path` to `out`, and returns the file name part. */
static const char *directory_of(const char *path, char out[CLI_PATH_BYTES])
{
    const char *slash = strrchr(path, '/');
    (void)snprintf(out, CLI_PATH_BYTES, "%.*s", slash != NULL ? (int)(slash - path) : 1,
                   slash != NULL ? path : ".");
    return slash != NULL ? slash + 1 : path;
}

/* Returns the number of AOF manifests in `dir`, and copies the name of one of them to `out`. */
static uint32_t manifests_in(const char *dir, char out[NAME_BYTES])
{
    uint32_t count = 0;
    DIR *list = opendir(dir);
    if (list == NULL) {
        return 0;
    }
    for (const struct dirent *entry = readdir(list); entry != NULL; entry = readdir(list)) {
        if (ends_with(entry->d_name, ".manifest") && strncmp(entry->d_name, "temp-", 5) != 0) {
            (void)snprintf(out, NAME_BYTES, "%s", entry->d_name);
            count += 1;
        }
    }
    (void)closedir(list);
    return count;
}

bool aof_has_manifest(const char *path)
{
    return is_directory(path) || ends_with(path, ".manifest");
}

bool aof_begins_with_commands(struct slice bytes)
{
    return bytes.size > 0 && (bytes.data[0] == '*' || bytes.data[0] == '#');
}

bool aof_is_not_a_part(struct import *import)
{
    char dir[CLI_PATH_BYTES];
    char manifest[NAME_BYTES];
    const char *name = directory_of(import->from, dir);
    bool is_part = ends_with(name, ".base.rdb") || ends_with(name, ".base.aof") ||
                   ends_with(name, ".incr.aof");
    return !is_part || manifests_in(dir, manifest) == 0 ||
           cli_fail(&import->error, "%s: it is only a part of an append-only file; import %s",
                    import->from, dir);
}

/* ── one file ────────────────────────────────────────────────────────────────────────────────── */

static uint64_t offset_of(const struct aof *aof, struct slice rest)
{
    return aof->file.bytes.size - rest.size;
}

static bool unreadable(struct aof *aof, const char *why, struct slice rest)
{
    return cli_fail(&aof->import->error,
                    "%s: %s at byte %" PRIu64 " (nothing was written); redis-check-aof --fix "
                    "makes it end before that",
                    aof->file.path, why, offset_of(aof, rest));
}

static bool command_run(struct aof *aof, struct slice rest)
{
    struct slice why;
    if (replay_run(aof->replay, aof->words.count, aof->words.at, &why)) {
        return true;
    }
    char name[LOAD_SAMPLE_BYTES * 4];
    load_show_key(aof->words.at[0], name);
    return cli_fail(
        &aof->import->error,
        "%s: the command %s at byte %" PRIu64 " cannot be carried out here: %.*s "
        "(nothing was written); import an RDB file (SAVE) or the running server instead",
        aof->file.path, name, offset_of(aof, rest), (int)why.size, why.data);
}

static bool commands_run(struct aof *aof, struct slice rest)
{
    /* The input from the MULTI of the open transaction onwards, or empty if no transaction is
     * open. */
    struct slice multi = { NULL, 0 };
    while (rest.size > 0) {
        struct slice begin = rest;
        if (rest.data[0] == '#') {
            /* Skip an annotation line, such as a timestamp. */
            const char *end = memchr(rest.data, '\n', rest.size);
            if (end == NULL) {
                return unreadable(aof, "it is cut short", begin);
            }
            rest = slice_make(end + 1, rest.size - (size_t)(end + 1 - rest.data));
            continue;
        }
        cli_parser_next(&aof->parser);
        enum cli_parse result =
            rest.data[0] == '*' ? cli_parse(&aof->parser, &rest) : CLI_PARSE_BAD;
        if (result != CLI_PARSE_DONE || !cli_command_args_take(&aof->words, &aof->parser.reply)) {
            return unreadable(aof, result == CLI_PARSE_MORE ? "it is cut short" : "it is damaged",
                              begin);
        }
        if (slice_equal_nocase(aof->words.at[0], "multi")) {
            multi = begin;
        } else if (slice_equal_nocase(aof->words.at[0], "exec")) {
            multi.size = 0;
        } else if (!command_run(aof, begin)) {
            return false;
        }
    }
    return multi.size == 0 || unreadable(aof, "it is cut short in the transaction", multi);
}

static bool put_one(void *context, const struct rdb_record *record, uint64_t position)
{
    (void)position;
    replay_put(context, record);
    return true;
}

static bool file_read(struct aof *aof, const char *dir, const char *name)
{
    struct buffer *error = &aof->import->error;
    if (!mapped_open(&aof->file, dir, name, error)) {
        return false;
    }
    aof->stamp = hash_bytes(&aof->file.stamp, sizeof(aof->file.stamp), aof->stamp);
    replay_select(aof->replay, 0);
    if (!rdb_file_has_magic(aof->file.bytes) &&
        (aof->file.bytes.size > 0 || !ends_with(name, ".rdb"))) {
        return commands_run(aof, aof->file.bytes);
    }
    struct rdb_file rdb;
    uint64_t keys = 0;
    bool is_good = mapped_check(&aof->file, /* databases= */ NULL, &rdb, &keys, error) &&
                   mapped_walk(&aof->file, put_one, aof->replay, error);
    import_note_file(aof->import, &rdb);
    is_good = is_good && commands_run(aof, rdb_file_trailing_bytes(&rdb));
    rdb_file_free(&rdb);
    return is_good;
}

/* ── a directory ─────────────────────────────────────────────────────────────────────────────── */

/* Parses a manifest line such as "file appendonly.aof.1.base.rdb seq 1 type b".  Returns the type:
 * 'b' for the base, 'i' for an incremental file, 'h' for an outdated file, or 0 if the line is
 * invalid. */
static char line_take(struct slice line, char out_name[NAME_BYTES])
{
    struct cli_args words = { 0 };
    char type = 0;
    out_name[0] = '\0';
    bool is_good = cli_args_split(&words, line) && words.count % 2 == 0;
    for (uint32_t i = 0; is_good && i < words.count; i += 2) {
        struct slice value = words.items[i + 1];
        if (slice_equal_nocase(words.items[i], "type") && value.size == 1) {
            type = value.data[0];
        } else if (slice_equal_nocase(words.items[i], "file") && value.size < NAME_BYTES) {
            (void)snprintf(out_name, NAME_BYTES, "%.*s", (int)value.size, value.data);
        }
    }
    cli_args_free(&words);
    is_good = out_name[0] != '\0' && strchr(out_name, '/') == NULL;
    return is_good && (type == 'b' || type == 'i' || type == 'h') ? type : '\0';
}

/* Replays the AOF files of type `wanted` in the manifest's order, and adds their number to
 * *count. */
static bool files_read(struct aof *aof, const char *dir, const struct mapped *manifest, char wanted,
                       uint32_t *count)
{
    struct slice rest = manifest->bytes;
    for (uint32_t number = 1; rest.size > 0; number++) {
        char name[NAME_BYTES];
        const char *end = memchr(rest.data, '\n', rest.size);
        struct slice line = { rest.data, end != NULL ? (size_t)(end - rest.data) : 0 };
        bool is_remark = end != NULL && rest.data[0] == '#';
        char type = line_take(line, name);
        if (type == '\0' && !is_remark) {
            return cli_fail(&aof->import->error, "%s: line %u is damaged (nothing was written)",
                            manifest->path, number);
        }
        if (!is_remark && type == wanted) {
            *count += 1;
            if (!file_read(aof, dir, name)) {
                return false;
            }
        }
        rest = slice_make(rest.data + line.size + 1, rest.size - line.size - 1);
    }
    return true;
}

static bool directory_read(struct aof *aof)
{
    const char *from = aof->import->from;
    struct buffer *error = &aof->import->error;
    char dir[CLI_PATH_BYTES];
    char name[NAME_BYTES];
    uint32_t count = 1;
    if (is_directory(from)) {
        (void)snprintf(dir, sizeof(dir), "%s", from);
        count = manifests_in(dir, name);
    } else {
        (void)snprintf(name, sizeof(name), "%s", directory_of(from, dir));
    }
    if (count != 1) {
        return cli_fail(error, "%s: %s", from,
                        count > 1 ? "it has several manifests; name one of them"
                                  : "it has no *.manifest, as an appendonlydir has; name a file, "
                                    "or use `restore` for a backup");
    }
    struct mapped manifest = { 0 };
    count = 0;
    bool is_good =
        mapped_open(&manifest, dir, name, error) && files_read(aof, dir, &manifest, 'b', &count) &&
        files_read(aof, dir, &manifest, 'i', &count) &&
        (count > 0 ||
         cli_fail(error, "%s: it names no file; import an RDB file or the running server instead",
                  manifest.path));
    mapped_close(&manifest);
    return is_good;
}

struct replay *aof_read(struct import *import, uint64_t *out_stamp)
{
    struct aof aof = { .import = import, .replay = replay_new(import) };
    (void)(aof_has_manifest(import->from) ? directory_read(&aof)
                                          : file_read(&aof, NULL, import->from));
    import->total = replay_keys(aof.replay);
    *out_stamp = aof.stamp;
    mapped_close(&aof.file);
    cli_parser_deinit(&aof.parser);
    cli_command_args_free(&aof.words);
    return aof.replay;
}
