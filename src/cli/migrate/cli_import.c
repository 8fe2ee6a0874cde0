/*
 * cli_import.c — keys from RDB files into a cluster: those of Redis, and those of a backup.
 *
 * Each file is read three times, through a mapping: to see that it is whole, before anything is
 * written; to write its keys; and to compare them with what the cluster has then.
 *
 * Read next: cli_import.h, cli_load.h, rdb/rdb_file.h.
 */
#include "cli/migrate/cli_import.h"

#include "base/database.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/text.h"
#include "cli/migrate/cli_backup_files.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

enum { PATH_BYTES = 4096, SAVE_MS = 1000, PAUSE_MS = 200, SHOW_KEYS = 1024 };

/* ── the course of it ────────────────────────────────────────────────────────────────────────── */

void import_init(struct import *import, struct cli *cli, const struct cli_move_options *options,
                 const char *what, const char *from)
{
    *import = (struct import){ .cli = cli, .options = options, .what = what, .from = from };
    cli_nodes_init(&import->nodes, &cli->conn);
    cli_load_init(&import->load, &import->nodes, options->existing);
}

/* True: the reply is there, and no error.  Errors that pass are waited for. */
static bool ask_patiently(struct cli_conn *conn, const struct slice *args, uint32_t count)
{
    const struct cli_reply *reply = &conn->link.parser.reply;
    uint64_t end_ms = client_now_ms() + CLI_PATIENCE_MS;
    while (cli_conn_command(conn, args, count) == 0) {
        bool is_error = reply->nodes[0].kind == CLI_ERROR;
        if (!is_error || !cli_error_passes(cli_text(reply, 0)) || client_now_ms() > end_ms) {
            return !is_error;
        }
        cli_sleep_ms(PAUSE_MS);
    }
    return false;
}

/* Asks the cluster in one of its databases; -1: import->error. */
static int64_t ask_number(struct import *import, uint32_t database, const struct slice *args,
                          uint32_t count)
{
    struct cli_conn *conn = &import->cli->conn;
    char number[TEXT_I64_BYTES_MAX];
    struct slice select[2] = { slice_from("SELECT") };
    select[1] = slice_make(number, text_from_u64(database, number));
    const struct cli_reply *reply = &conn->link.parser.reply;
    if (ask_patiently(conn, select, 2) && ask_patiently(conn, args, count) &&
        reply->nodes[0].kind == CLI_INTEGER) {
        return reply->nodes[0].integer;
    }
    (void)cli_fail_text(&import->error,
                        conn->link.fd >= 0 ? cli_text(reply, 0) : slice_from(conn->error));
    return -1;
}

/* Whether what an earlier run wrote is still there; without such a key it is believed. */
static bool still_there(struct import *import)
{
    struct slice args[2] = { slice_from("EXISTS"), buffer_slice(&import->resume.key) };
    return args[1].size == 0 || ask_number(import, import->resume.database, args, 2) > 0;
}

static bool cluster_is_empty(struct import *import)
{
    struct slice size = slice_from("DBSIZE");
    for (uint32_t i = 0; i < DATABASES; i++) {
        int64_t keys = import_wants(import, i) ? ask_number(import, i, &size, 1) : 0;
        if (keys > 0) {
            (void)cli_fail(&import->error,
                           "database %u has %" PRId64
                           " keys already; --replace or --keep says what "
                           "becomes of those that are on both sides",
                           i, keys);
        }
        if (keys != 0) {
            return false;
        }
    }
    return true;
}

bool import_begin(struct import *import, uint64_t source)
{
    char to[128];
    char from[PATH_BYTES + 64];
    char path[PATH_BYTES];
    cli_conn_name(&import->cli->conn, to, sizeof(to));
    const char *real = realpath(import->from, path); /* NULL: it is an address */
    (void)snprintf(from, sizeof(from), "%s %d %u", real != NULL ? real : import->from,
                   (int)import->options->existing, import->options->databases);
    bool has_begun = cli_resume_open(&import->resume, from, to, source);
    if (import->options->follows) { /* what changes while nobody follows is lost */
        import->resume.path[0] = '\0';
        has_begun = false;
    }
    if (has_begun) {
        if (still_there(import)) {
            import->load.written = import->resume.written;
            import->load.kept = import->resume.kept;
            import->load.expired = import->resume.expired;
            printf("goes on behind the first %" PRIu64 " keys\n",
                   import->resume.written + import->resume.kept + import->resume.expired);
            (void)fflush(stdout);
            return true;
        }
        if (import->error.size > 0) {
            return false;
        }
        printf("begins anew: what an earlier run had written is gone\n");
        import->resume.part = 0;
        import->resume.position = 0;
    }
    return import->options->existing != CLI_EXISTING_NONE || cluster_is_empty(import);
}

void import_save(struct import *import, uint64_t part, uint64_t position)
{
    struct cli_resume *resume = &import->resume;
    resume->part = part;
    resume->position = position;
    resume->written = import->load.written;
    resume->kept = import->load.kept;
    resume->expired = import->load.expired;
    resume->saved_ms = client_now_ms();
    cli_resume_save(resume);
}

bool import_is_due(const struct import *import)
{
    return client_now_ms() - import->resume.saved_ms > SAVE_MS;
}

static void progress_count(struct import *import)
{
    if (import->keys++ % SHOW_KEYS == 0) {
        double done = import->total > 0 ? (double)import->keys / (double)import->total : 0;
        cli_progress_show(&import->progress, done < 1 ? done : 1, import->keys);
    }
}

bool import_write(struct import *import, const struct rdb_record *record, uint64_t position)
{
    progress_count(import);
    if (!cli_load_write(&import->load, record, position)) {
        return cli_fail_text(&import->error, buffer_slice(&import->load.error));
    }
    if (import->resume.key.size == 0 && record->expire_ms == 0 && record->key.size > 0) {
        buffer_append_slice(&import->resume.key, record->key);
        import->resume.database = record->database;
    }
    return true;
}

bool import_compare(struct import *import, const struct rdb_record *record)
{
    progress_count(import);
    if (!cli_load_compare(&import->load, record)) {
        return cli_fail_text(&import->error, buffer_slice(&import->load.error));
    }
    return true;
}

void import_say_written(struct import *import, uint64_t before)
{
    uint64_t written = import->load.written - before;
    double seconds = cli_progress_seconds(&import->progress);
    cli_progress_clear(&import->progress);
    printf("%s: %" PRIu64 " keys written in %.1f s, %.0f/s\n", import->from, written, seconds,
           (double)written / seconds);
    (void)fflush(stdout);
}

static void refusals_print(const struct import *import)
{
    const struct cli_load *load = &import->load;
    for (uint32_t i = 0; i < load->refusals_count; i++) {
        printf("not taken: %" PRIu64 " keys, the first is %s: %s\n", load->refusals[i].keys,
               load->refusals[i].key, load->refusals[i].why);
    }
    if (import->functions > 0) {
        printf("not taken: %u libraries of functions\n", import->functions);
    }
    if (import->modules > 0) {
        printf("not taken: data of %u modules\n", import->modules);
    }
}

/* True when both sides are the same, but for what was there before. */
static bool compared_print(const struct import *import)
{
    const struct cli_load *load = &import->load;
    uint64_t wrong = load->missing + load->different + load->changed_expiry;
    if (import->options->skips_compare) {
        return true;
    }
    printf("compared: %" PRIu64 " keys are equal", load->equal);
    if (wrong > 0) {
        printf(", %" PRIu64 " are missing, %" PRIu64 " hold something else, %" PRIu64
               " expire at another time; the first is %s",
               load->missing, load->different, load->changed_expiry, load->example);
    }
    printf("\n");
    return wrong == 0 || (import->options->existing == CLI_EXISTING_KEEP && load->missing == 0);
}

int import_end(struct import *import, bool is_good)
{
    const struct cli_load *load = &import->load;
    cli_progress_clear(&import->progress);
    if (!is_good) {
        bool has_begun = load->written + load->kept > 0;
        (void)fprintf(stderr, "minidb-cli: %.*s%s\n", (int)import->error.size, import->error.data,
                      has_begun && import->resume.path[0] != '\0'
                          ? "; the same command goes on from here"
                          : "");
    } else {
        if (load->kept > 0) {
            printf("kept: %" PRIu64 " keys that existed\n", load->kept);
        }
        refusals_print(import);
        is_good = compared_print(import) && cli_load_refused(load) == 0;
        cli_resume_remove(&import->resume);
    }
    buffer_free(&import->error);
    cli_resume_free(&import->resume);
    cli_load_free(&import->load);
    cli_nodes_deinit(&import->nodes);
    return is_good ? EXIT_SUCCESS : EXIT_FAILURE;
}

/* ── files ───────────────────────────────────────────────────────────────────────────────────── */

struct files {
    const char *dir;                  /* of a backup; NULL: one file */
    struct backup_manifest *manifest; /* of that */
    uint32_t count;
    int fd; /* the file that is mapped; -1: none */
    struct slice bytes;
    char path[PATH_BYTES];
};

/* The kernel's word for a mapped file that became shorter, or whose disk does not answer. */
static void on_bus_error(int number)
{
    static const char text[] = "\nminidb-cli: the file cannot be read any more\n";
    (void)number;
    (void)!write(STDERR_FILENO, text, sizeof(text) - 1);
    _exit(EXIT_FAILURE);
}

static void file_close(struct files *files)
{
    if (files->bytes.size > 0) {
        (void)munmap((void *)(uintptr_t)files->bytes.data, files->bytes.size);
    }
    if (files->fd >= 0) {
        (void)close(files->fd);
    }
    files->bytes.size = 0;
    files->fd = -1;
}

static bool file_open(struct import *import, struct files *files, uint32_t at)
{
    char name[BACKUP_NAME_BYTES];
    struct stat stat;
    file_close(files);
    backup_name(at, name);
    (void)snprintf(files->path, sizeof(files->path), "%s%s%s",
                   files->dir != NULL ? files->dir : import->from, files->dir != NULL ? "/" : "",
                   files->dir != NULL ? name : "");
    files->fd = open(files->path, O_RDONLY | O_CLOEXEC);
    if (files->fd < 0 || fstat(files->fd, &stat) < 0) {
        return cli_fail(&import->error, "%s: %s", files->path, strerror(errno));
    }
    if (stat.st_size == 0) {
        return cli_fail(&import->error, "%s: it is empty", files->path);
    }
    void *bytes = mmap(NULL, (size_t)stat.st_size, PROT_READ, MAP_SHARED, files->fd, 0);
    if (bytes == MAP_FAILED) {
        return cli_fail(&import->error, "%s: %s", files->path, strerror(errno));
    }
    (void)madvise(bytes, (size_t)stat.st_size, MADV_SEQUENTIAL);
    files->bytes = slice_make(bytes, (size_t)stat.st_size);
    return true;
}

static bool damaged(struct import *import, const struct files *files, uint64_t offset,
                    const char *why)
{
    return cli_fail(&import->error, "%s: %s at byte %" PRIu64 " (nothing was written)", files->path,
                    why, offset);
}

/* Looks at one file from its first byte to its last. */
static bool file_check(struct import *import, struct files *files, uint32_t at)
{
    struct rdb_file file;
    struct rdb_record record;
    enum rdb_file_result result = RDB_FILE_END;
    if (!file_open(import, files, at)) {
        return false;
    }
    uint64_t wrong =
        files->dir != NULL ? backup_compare(&files->manifest->parts[at], files->bytes) : UINT64_MAX;
    if (wrong != UINT64_MAX) {
        return damaged(import, files, wrong, "it is damaged within the MiB that begins");
    }
    if (!rdb_file_begin(&file, files->bytes)) {
        return cli_fail(&import->error, "%s: %s", files->path, file.wrong);
    }
    while ((result = rdb_file_next(&file, &record)) == RDB_FILE_RECORD) {
        import->total += import_wants(import, record.database);
    }
    if (result == RDB_FILE_DAMAGED) {
        (void)damaged(import, files, rdb_file_offset(&file), file.wrong);
    } else if (!rdb_file_is_whole(&file)) {
        (void)cli_fail(
            &import->error,
            "%s: its checksum is wrong: something in it is damaged (nothing was written)",
            files->path);
    }
    import->functions += file.functions;
    import->modules += file.modules;
    rdb_file_free(&file);
    return import->error.size == 0;
}

/* Everything before this place, or before the first key without an answer, is written. */
static void save(struct import *import, uint32_t at, uint64_t offset)
{
    uint64_t first = cli_load_position(&import->load);
    import_save(import, at, first < offset ? first : offset);
}

typedef bool record_fn(struct import *import, const struct rdb_record *record, uint32_t at,
                       uint64_t offset);

static bool write_one(struct import *import, const struct rdb_record *record, uint32_t at,
                      uint64_t offset)
{
    if (import->keys % SHOW_KEYS == 0 && import_is_due(import)) {
        save(import, at, offset);
    }
    bool is_good = import_write(import, record, offset);
    if (!is_good) {
        save(import, at, offset);
    }
    return is_good;
}

static bool compare_one(struct import *import, const struct rdb_record *record, uint32_t at,
                        uint64_t offset)
{
    (void)at;
    (void)offset;
    return import_compare(import, record);
}

/* Hands on the records of a file that was checked, those before `position` left out. */
static bool file_walk(struct import *import, struct files *files, uint32_t at, uint64_t position,
                      record_fn *fn)
{
    struct rdb_file file;
    struct rdb_record record;
    bool is_good = file_open(import, files, at) && rdb_file_begin(&file, files->bytes);
    if (!is_good) {
        return cli_fail(&import->error, "%s: it has changed meanwhile", files->path);
    }
    uint64_t offset = rdb_file_offset(&file);
    while (is_good && rdb_file_next(&file, &record) == RDB_FILE_RECORD) {
        bool is_wanted = import_wants(import, record.database);
        if (is_wanted && offset < position) {
            import->keys += 1;
        } else if (is_wanted) {
            is_good = fn(import, &record, at, offset);
        }
        offset = rdb_file_offset(&file);
    }
    rdb_file_free(&file);
    if (is_good && !cli_load_finish(&import->load)) {
        is_good = cli_fail_text(&import->error, buffer_slice(&import->load.error));
        if (fn == write_one) {
            save(import, at, offset);
        }
    }
    return is_good;
}

static bool files_write(struct import *import, struct files *files)
{
    struct cli_resume *resume = &import->resume;
    uint64_t before = import->load.written;
    cli_progress_begin(&import->progress, import->what, 0);
    for (uint32_t i = (uint32_t)resume->part; i < files->count; i++) {
        uint64_t position = i == resume->part ? resume->position : 0;
        if (!file_walk(import, files, i, position, write_one)) {
            return false;
        }
    }
    import_say_written(import, before);
    return true;
}

static bool files_compare(struct import *import, struct files *files)
{
    bool is_good = true;
    import->keys = 0;
    cli_progress_begin(&import->progress, "compare", 0);
    for (uint32_t i = 0; is_good && i < files->count; i++) {
        is_good = file_walk(import, files, i, 0, compare_one);
    }
    return is_good;
}

/* What the files are: others have other sizes or times. */
static uint64_t files_stamp(const struct files *files)
{
    struct stat about;
    if (fstat(files->fd, &about) < 0) {
        return 0;
    }
    uint64_t numbers[3] = { (uint64_t)about.st_size, (uint64_t)about.st_mtim.tv_sec,
                            (uint64_t)about.st_mtim.tv_nsec };
    return hash_key(slice_make(numbers, sizeof(numbers)), files->count);
}

static int files_run(struct import *import, struct files *files)
{
    (void)signal(SIGBUS, on_bus_error);
    bool is_good = true;
    files->fd = -1;
    for (uint32_t i = 0; is_good && i < files->count; i++) {
        is_good = file_check(import, files, i);
    }
    is_good = is_good && import_begin(import, files_stamp(files)) && files_write(import, files) &&
              (import->options->skips_compare || files_compare(import, files));
    file_close(files);
    return import_end(import, is_good);
}

int cli_restore_run(struct cli *cli, const struct cli_move_options *options, const char *dir)
{
    char path[PATH_BYTES];
    struct import import;
    struct files files = { .dir = dir, .fd = -1 };
    import_init(&import, cli, options, "restore", dir);
    (void)snprintf(path, sizeof(path), "%s/manifest", dir);
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        (void)cli_fail(&import.error, "%s: %s", path, strerror(errno));
        return import_end(&import, false);
    }
    files.manifest = mem_zalloc(sizeof(*files.manifest));
    uint32_t line = backup_manifest_read(file, files.manifest);
    (void)fclose(file);
    files.count = files.manifest->partitions;
    if (line != 0) {
        (void)cli_fail(&import.error, "%s: line %u is damaged", path, line);
    } else if (!files.manifest->is_complete) {
        (void)cli_fail(&import.error, "%s: the backup is not finished; `minidb-cli backup` goes on",
                       dir);
    }
    int status = import.error.size > 0 ? import_end(&import, false) : files_run(&import, &files);
    backup_manifest_free(files.manifest);
    mem_free(files.manifest);
    return status;
}

int cli_import_run(struct cli *cli, const struct cli_move_options *options, const char *from)
{
    struct client_node source;
    if (access(from, F_OK) < 0 && client_node_parse(slice_from(from), 0, &source)) {
        return import_redis_run(cli, options, from);
    }
    struct import import;
    struct files files = { .count = 1, .fd = -1 };
    import_init(&import, cli, options, "import", from);
    if (options->follows) {
        (void)cli_fail(&import.error, "%s: only a running Redis can be followed (HOST:PORT)", from);
        return import_end(&import, false);
    }
    return files_run(&import, &files);
}
