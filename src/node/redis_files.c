/*
 * redis_files.c — see redis_files.h.  Order: finding the files, the commands, the decision.
 */
#include "node/redis_files.h"

#include "config/config_tls.h"
#include "config/config_unix_socket.h"
#include "io/io.h"

#include <errno.h>
#include <stdio.h>

enum {
    PATH_BYTES = 2048,
    /* The import needs a port that is known beforehand, also where the node would take any. */
    IMPORT_PORT = 7001,
};

/* The printed commands keep a file of this name in the data directory while they import. */
static const char MARK_NAME[] = "import-unfinished";

/* The paths that `minidb-cli import` takes.  One is empty if there is no such file. */
struct redis_files {
    char dump[PATH_BYTES], log[PATH_BYTES];
};

/* ── finding the files ───────────────────────────────────────────────────────────────────────── */

static int64_t list(struct io *io, const char *dir, struct buffer *names)
{
    return io_file_run(io,
                       &(struct io_file_op){ .kind = IO_FILE_LIST, .path = dir, .list = names });
}

/* Returns the first of the listed names that is `wanted`, or with `is_suffix` ends in it. */
static const char *name_find(const struct buffer *names, const char *wanted, bool is_suffix)
{
    for (size_t at = 0; at < names->size; at += strlen(names->data + at) + 1) {
        const char *name = names->data + at;
        size_t size = strlen(name);
        size_t skipped = is_suffix && size > strlen(wanted) ? size - strlen(wanted) : 0;
        if (strcmp(name + skipped, wanted) == 0) {
            return name;
        }
    }
    return NULL;
}

/* A path never begins with a dash, which would make it an option. */
static void path_join(char out[PATH_BYTES], const char *dir, const char *name)
{
    const char *slash = dir[strlen(dir) - 1] == '/' ? "" : "/";
    if (snprintf(out, PATH_BYTES, "%s%s%s%s", dir[0] == '-' ? "./" : "", dir, slash, name) < 0) {
        out[0] = '\0';
    }
}

/* An empty file holds no data.  One that cannot be read may, as Redis's user owns it. */
static void file_find(struct io *io, const char *dir, const struct buffer *names, const char *name,
                      char out[PATH_BYTES])
{
    if (name_find(names, name, /* is_suffix= */ false) == NULL) {
        return;
    }
    path_join(out, dir, name);
    int64_t file = io_file_run(io, &(struct io_file_op){ .kind = IO_FILE_OPEN, .path = out });
    if (file < 0) {
        return;
    }
    if (io_file_run(io, &(struct io_file_op){ .kind = IO_FILE_SIZE, .file = (int)file }) == 0) {
        out[0] = '\0';
    }
    (void)io_file_run(io, &(struct io_file_op){ .kind = IO_FILE_CLOSE, .file = (int)file });
}

/* Since Redis 7 the log is a folder with a manifest.  Several servers may share that folder. */
static void manifest_find(struct io *io, const char *folder, const char *log_name,
                          char out[PATH_BYTES])
{
    CLEANUP(buffer_free) struct buffer names = { 0 };
    char own[CONFIG_REDIS_NAME_BYTES + 16];
    (void)snprintf(own, sizeof(own), "%s.manifest", log_name);
    if (list(io, folder, &names) == -EACCES) {
        path_join(out, folder, "");
        return;
    }
    const char *name = name_find(&names, own, /* is_suffix= */ false);
    name = name != NULL ? name : name_find(&names, ".manifest", /* is_suffix= */ true);
    if (name != NULL) {
        path_join(out, folder, name);
    }
}

static const char *either(const char *given, const char *otherwise)
{
    return given[0] != '\0' ? given : otherwise;
}

/* Valkey has the same default names as Redis. */
static bool find_in(struct io *io, const char *dir, const struct config_redis_paths *paths,
                    struct redis_files *out)
{
    CLEANUP(buffer_free) struct buffer names = { 0 };
    const char *log_name = either(paths->log, "appendonly.aof");
    const char *log_folder = either(paths->log_folder, "appendonlydir");
    if (dir[0] == '\0' || list(io, dir, &names) < 0) {
        return false;
    }
    file_find(io, dir, &names, either(paths->dump, "dump.rdb"), out->dump);
    if (name_find(&names, log_folder, /* is_suffix= */ false) != NULL) {
        char folder[PATH_BYTES];
        path_join(folder, dir, log_folder);
        manifest_find(io, folder, log_name, out->log);
    }
    if (out->log[0] == '\0') {
        file_find(io, dir, &names, log_name, out->log);
    }
    return out->dump[0] != '\0' || out->log[0] != '\0';
}

/* Without a `dir`, Redis keeps its files in the working directory.  That is passed over only if the
 * node has a data directory of its own, and no line that names such a file. */
static bool find(const struct config *config, struct io *io, struct redis_files *out)
{
    const struct config_redis_paths *paths = &config->redis_paths;
    bool may_be_here = config->source[CONFIG_ID_data_dir] == SOURCE_DEFAULT ||
                       paths->dump[0] != '\0' || paths->log[0] != '\0' ||
                       paths->log_folder[0] != '\0';
    return find_in(io, config->data_dir, paths, out) ||
           find_in(io, either(paths->dir, may_be_here ? "." : ""), paths, out);
}

/* Returns true if this user may not look into a `dir` that is not the node's own.  That is how
 * packages set up the directory of Redis, so its dump is taken to be there. */
static bool assume_hidden(const struct config *config, struct io *io, struct redis_files *out)
{
    CLEANUP(buffer_free) struct buffer names = { 0 };
    const struct config_redis_paths *paths = &config->redis_paths;
    if (paths->dir[0] == '\0' || strcmp(paths->dir, config->data_dir) == 0 ||
        list(io, paths->dir, &names) != -EACCES) {
        return false;
    }
    path_join(out->dump, paths->dir, either(paths->dump, "dump.rdb"));
    return true;
}

static bool has_mark(const struct config *config, struct io *io)
{
    CLEANUP(buffer_free) struct buffer names = { 0 };
    return list(io, config->data_dir, &names) >= 0 &&
           name_find(&names, MARK_NAME, /* is_suffix= */ false) != NULL;
}

/* ── the commands ────────────────────────────────────────────────────────────────────────────── */

void shell_word_append(struct buffer *out, struct slice word)
{
    static const char plain[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-+=.,:/@";
    bool is_plain = word.size > 0;
    for (size_t i = 0; i < word.size; i++) {
        is_plain = is_plain && memchr(plain, word.data[i], sizeof(plain) - 1) != NULL;
    }
    buffer_append_text(out, is_plain ? " " : " '");
    for (size_t i = 0; i < word.size; i++) {
        buffer_append_text(out, word.data[i] == '\'' ? "'\\'" : "");
        buffer_append_byte(out, word.data[i]);
    }
    buffer_append_text(out, is_plain ? "" : "'");
}

static void option_append(struct buffer *out, const char *name, const char *value)
{
    if (value[0] != '\0') {
        buffer_printf(out, " %s", name);
        shell_word_append(out, slice_from(value));
    }
}

/* Returns true if the node leaves the choice of its only client port to the kernel. */
static bool takes_any_port(const struct config *config)
{
    return config_client_port(config) == 0 && !config_needs_unix_socket(config);
}

static void tls_append(const struct config *config, struct buffer *out)
{
    buffer_append_text(out, " --tls");
    option_append(out, "--cacert", config->tls_ca_cert_file);
    option_append(out, "--cacertdir", config->tls_ca_cert_dir);
    if (config_demands_certificates(config)) {
        option_append(out, "--cert", either(config->tls_client_cert_file, config->tls_cert_file));
        option_append(out, "--key", either(config->tls_client_key_file, config->tls_key_file));
    }
    option_append(out, "--sni", config->announce_host);
}

/* Appends a call of minidb-cli that reaches this node.  It lies beside the server's program. */
static void client_append(const struct config *config, struct buffer *out)
{
    CLEANUP(buffer_free) struct buffer program = { 0 };
    const char *slash = strrchr(program_invocation_name, '/');
    if (slash != NULL && strcmp(slash, "/minidb") == 0) {
        buffer_append(&program, program_invocation_name,
                      (size_t)(slash + 1 - program_invocation_name));
    }
    buffer_append_text(&program, "minidb-cli");
    shell_word_append(out, buffer_slice(&program));
    if (config_needs_unix_socket(config)) {
        option_append(out, "-s", config->unixsocket);
        return;
    }
    const char *host = config->host.items[0];
    host = strcmp(host, "0.0.0.0") == 0 ? "127.0.0.1" : strcmp(host, "::") == 0 ? "::1" : host;
    option_append(out, "-h", host);
    buffer_printf(out, " -p %d", takes_any_port(config) ? IMPORT_PORT : config_client_port(config));
    if (!config_has_plain_port(config)) {
        tls_append(config, out);
    }
}

/* Appends `words`, and the path of `name` in the data directory. */
static void own_path_append(const struct config *config, const char *words, const char *name,
                            struct buffer *out)
{
    char path[PATH_BYTES];
    path_join(path, config->data_dir, name);
    option_append(out, words, path);
}

/* Redis may still have the port, and the import would write there.  So the loop waits with a
 * command that Redis lacks.  It also ends at a refused login, which then fails the import. */
static void wait_append(const struct config *config, bool has_password, struct buffer *out)
{
    buffer_append_text(out, has_password ? "  until sleep 1; said=$(" : "  until sleep 1;");
    client_append(config, out);
    buffer_append_text(
        out, has_password ? " NODES 2>&1 ); do\n"
                            "    echo \"$said\"; kill -0 $! || break\n"
                            "    case $said in *NOAUTH* | *WRONGPASS* | *NOPERM*) break; esac\n"
                            "  done\n"
                          : " NODES; do kill -0 $! || break; done\n");
}

/* The commands are one subshell, so that a shell has read them all before it asks for the password,
 * and does not keep that.  Nothing is imported unless the node lives, and the node does not outlive
 * a failed import.  A directory without a log needs no mark, since it still counts as new. */
static void import_append(const struct config *config, struct slice command, const char *file,
                          bool has_data, struct buffer *out)
{
    bool has_password =
        config->requirepass[0] != '\0' || config->user_lines.size > 0 || config->aclfile[0] != '\0';
    buffer_append_text(out, "  (\n ");
    if (has_password) {
        buffer_append_text(out,
                           " [ -n \"$MINIDB_PASSWORD$MINIDB_PASSWORD_FILE\" ] ||\n"
                           "    { trap 'stty echo; exit 1' INT; printf 'Password: '; stty -echo\n"
                           "      IFS= read -r MINIDB_PASSWORD; stty echo; echo; trap - INT; }\n"
                           "  export MINIDB_PASSWORD\n ");
    }
    if (config->appendonly) {
        own_path_append(config, "mkdir -p -m 700", "", out);
        own_path_append(config, "&& touch", MARK_NAME, out);
        buffer_append_text(out, " || exit\n ");
    }
    buffer_append_slice(out, command);
    if (takes_any_port(config)) {
        buffer_printf(out, " --port %d", IMPORT_PORT);
    }
    buffer_append_text(out, " --ignore-redis-files yes &\n");
    wait_append(config, has_password, out);
    buffer_append_text(out, "  kill -0 $! || {");
    if (config->appendonly) {
        own_path_append(config, "ls", "aof-", out);
        buffer_append_text(out, "* >/dev/null 2>&1 ||");
        own_path_append(config, "rm", MARK_NAME, out);
        buffer_append_byte(out, ';');
    }
    buffer_append_text(out, " exit 1; }\n ");
    client_append(config, out);
    option_append(out, has_data ? "import --replace" : "import", file);
    buffer_append_text(out, " ||\n    { kill $!; wait; exit 1; }\n");
    if (config->appendonly) {
        own_path_append(config, " rm", MARK_NAME, out);
        buffer_append_byte(out, '\n');
    }
    buffer_append_text(out, "  )");
}

static void advise(const struct config *config, struct slice command, const char *file,
                   const char *other, bool has_data, bool is_marked, struct buffer *out)
{
    buffer_printf(out, "\nTo import it%s, stop that server, keep its clients away, and run:\n\n",
                  has_data ? " again, over any keys of the same names" : "");
    import_append(config, command, file, has_data, out);
    if (has_data) {
        buffer_append_text(out, "\n\nIf it has failed only for data of modules, which then stays "
                                "behind, add --skip-module-data.");
    }
    if (other[0] != '\0') {
        buffer_append_text(out, "\n\nIf that server was last run with `appendonly ");
        buffer_append_text(out, config->redis_paths.is_log_off ? "yes" : "no");
        buffer_append_text(out, "`, import this in its place:");
        shell_word_append(out, slice_from(other));
    }
    buffer_printf(out, "\n\nTo start %s, run:\n\n ",
                  has_data ? "with what the node has" : "without that data");
    if (is_marked) {
        own_path_append(config, "rm", MARK_NAME, out);
        buffer_append_text(out, "\n ");
    }
    buffer_append_slice(out, command);
    buffer_append_text(out, " --ignore-redis-files yes\n\n"
                            "A service takes `ignore-redis-files yes` from its configuration file, "
                            "and a container MINIDB_IGNORE_REDIS_FILES=yes.\n");
}

/* ── the decision ────────────────────────────────────────────────────────────────────────────── */

bool redis_files_check(const struct config *config, struct io *io, struct log *log, bool founds,
                       struct slice command, struct buffer *error, struct buffer *advice)
{
    struct redis_files files = { 0 };
    bool is_seen = find(config, io, &files);
    bool is_marked = config->appendonly && config->seed[0] == '\0' && has_mark(config, io);
    bool needs_import = founds || is_marked;
    if (!is_seen && !(needs_import && assume_hidden(config, io, &files))) {
        return true;
    }
    /* Redis loads its log in place of its dump, unless the log is turned off. */
    bool loads_log =
        files.log[0] != '\0' && (files.dump[0] == '\0' || !config->redis_paths.is_log_off);
    const char *file = loads_log ? files.log : files.dump;
    const char *other = loads_log ? files.dump : files.log;
    if (!needs_import || config->ignore_redis_files) {
        log_event(log, config->ignore_redis_files ? LOG_INFO : LOG_WARN, "redis_files_ignored",
                  LOG_STR("file", file), other[0] != '\0' ? LOG_STR("also", other) : LOG_SKIP);
        return true;
    }
    if (founds) {
        buffer_printf(
            error,
            "%s %s a file of Redis or Valkey, which minidb does not load by itself, so this "
            "node would be empty. Start with --ignore-redis-files yes, and use minidb-cli "
            "import if you need that data",
            file, is_seen ? "is" : "lies where this user may not look, and may be");
    } else {
        buffer_printf(error,
                      "the import of %s has not finished, so this node may lack data. Import it "
                      "again; or, if clients have used the node since, delete the file %s in %s",
                      file, MARK_NAME, config->data_dir);
    }
    advise(config, command, file, other, /* has_data= */ !founds, is_marked, advice);
    return false;
}
