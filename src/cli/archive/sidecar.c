/*
 * sidecar.c — see sidecar.h.
 */
#include "cli/archive/sidecar.h"

#include "base/crc32c.h"
#include "base/mem.h"
#include "cli/backup/cli_files.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <unistd.h>

#define SUM_LINE "# crc32c %08" PRIx32 "\n"
enum { SUM_LINE_BYTES = 18, ASK_TRIES = 3 };

/* It holds for the whole cluster, but has the commands of a node's option. */
static const char events[] = "notify-keyspace-events";

/* ── files ───────────────────────────────────────────────────────────────────────────────────── */

/* Frees the text. */
static bool file_write(const char *dir, const char *name, struct buffer *text, struct buffer *error)
{
    char path[CLI_PATH_BYTES];
    (void)snprintf(path, sizeof(path), "%s/%s", dir, name);
    buffer_printf(text, SUM_LINE, crc32c(0, text->data, text->size));
    int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    bool is_good = (fd >= 0 && cli_write_all(fd, buffer_slice(text)) && fsync(fd) == 0) ||
                   cli_fail(error, "%s: %s", path, strerror(errno));
    if (fd >= 0) {
        (void)close(fd);
    }
    buffer_free(text);
    return is_good;
}

static bool file_read(const char *dir, const char *name, struct buffer *out, struct buffer *error)
{
    struct mapped file = { 0 };
    if (!mapped_open(&file, dir, name, error)) {
        return false;
    }
    char sum[SUM_LINE_BYTES + 1];
    size_t size = file.bytes.size > SUM_LINE_BYTES ? file.bytes.size - SUM_LINE_BYTES : 0;
    (void)snprintf(sum, sizeof(sum), SUM_LINE, crc32c(0, file.bytes.data, size));
    bool is_good = size > 0 && memcmp(file.bytes.data + size, sum, SUM_LINE_BYTES) == 0;
    buffer_append(out, file.bytes.data, size);
    mapped_close(&file);
    return is_good || cli_fail(error, "%s: it is damaged", file.path);
}

bool sidecar_write_position(const char *dir, struct position position, struct buffer *error)
{
    char room[POSITION_TEXT_BYTES];
    struct buffer text = { 0 };
    buffer_append_slice(&text, position_write(position, room));
    buffer_append_byte(&text, '\n');
    return file_write(dir, "position", &text, error);
}

bool sidecar_read_position(const char *dir, struct position *out, struct buffer *error)
{
    struct buffer text = { 0 };
    bool is_good = file_read(dir, "position", &text, error) &&
                   (position_read(slice_make(text.data, text.size - 1), out) ||
                    cli_fail(error, "%s/position: it is damaged", dir));
    buffer_free(&text);
    return is_good;
}

bool sidecar_write_origin(const char *dir, struct cli_origin origin, struct buffer *error)
{
    struct buffer text = { 0 };
    if (!origin.is_known) {
        return true;
    }
    buffer_printf(&text, "%" PRIu64 " %" PRIu64 " %" PRIu64 "\n", origin.source, origin.version,
                  origin.maxmemory);
    return file_write(dir, "origin", &text, error);
}

struct cli_origin sidecar_read_origin(const char *dir)
{
    char path[CLI_PATH_BYTES];
    struct cli_origin origin = { 0 };
    struct buffer text = { 0 };
    struct buffer why = { 0 };
    (void)snprintf(path, sizeof(path), "%s/origin", dir);
    if (file_read(dir, "origin", &text, &why)) {
        struct slice line = slice_make(text.data, text.size - 1);
        origin.is_known = cli_number_next(&line, &origin.source) &&
                          cli_number_next(&line, &origin.version) &&
                          cli_number_next(&line, &origin.maxmemory);
    } else if (access(path, F_OK) == 0) {
        (void)fprintf(stderr, "minidb-cli: versions may be lower than at the source: %.*s\n",
                      (int)why.size, why.data);
    }
    buffer_free(&text);
    buffer_free(&why);
    return origin;
}

/* ── saving ──────────────────────────────────────────────────────────────────────────────────── */

void sidecar_lines_add(struct buffer *text, const struct cli_reply *reply, uint32_t per_line)
{
    for (uint32_t i = 1; i < reply->count; i++) {
        buffer_append_slice(text, cli_text(reply, i));
        buffer_append_byte(text, i % per_line == 0 ? '\n' : ' ');
    }
}

/* Appends the lines of the reply.  False: *why. */
static bool lines_ask(struct cli_nodes *nodes, struct cli_conn *conn, const char *command,
                      uint32_t per_line, struct buffer *text, struct slice *why)
{
    const struct cli_reply *reply = &conn->link.parser.reply;
    struct slice args[4];
    uint32_t count = 0;
    for (struct slice rest = slice_from(command); rest.size > 0 && count < ARRAY_COUNT(args);) {
        args[count++] = cli_word_next(&rest);
    }
    for (int tries = 1; conn->link.fd < 0 || cli_conn_command(conn, args, count) < 0; tries++) {
        if (nodes == NULL || tries == ASK_TRIES || cli_nodes_open(nodes, conn) < 0) {
            *why = slice_from(conn->error);
            return false;
        }
    }
    sidecar_lines_add(text, reply, per_line);
    *why = cli_text(reply, 0);
    return reply->nodes[0].kind != CLI_ERROR;
}

static void warn_left_out(const char *what, const char *right, struct slice why)
{
    (void)fprintf(stderr, "minidb-cli: the backup holds no %s, which need %s: %.*s\n", what, right,
                  (int)why.size, why.data);
}

bool sidecars_save(struct cli_nodes *nodes, struct cli_conn *conn, const char *dir,
                   struct buffer *error)
{
    struct buffer text = { 0 };
    struct slice why;
    if (!lines_ask(nodes, conn, "ACL LIST", 1, &text, &why)) {
        if (conn->link.fd < 0) {
            return cli_fail_text(error, why);
        }
        warn_left_out("users", "+acl|list", why);
    } else if (text.size > 0 && !file_write(dir, "users.acl", &text, error)) {
        return false;
    }
    /* An older server may not know the settings of a cluster. */
    bool is_told = lines_ask(nodes, conn, "CONFIG GET notify-keyspace-events", 2, &text, &why) &&
                   (lines_ask(nodes, conn, "CONFIG GET CLUSTER *", 2, &text, &why) ||
                    slice_begins(why, "ERR "));
    if (conn->link.fd < 0) {
        buffer_free(&text);
        return cli_fail_text(error, why);
    }
    if (!is_told) {
        warn_left_out("settings", "+config|get", why);
    }
    bool is_good = !is_told || text.size == 0 || file_write(dir, "settings", &text, error);
    buffer_free(&text);
    return is_good;
}

/* ── restoring ───────────────────────────────────────────────────────────────────────────────── */

bool sidecars_read(struct sidecars *sidecars, const char *dir, const struct sidecars *later,
                   const struct cli_move_options *options, struct buffer *error)
{
    if (later != NULL && options->with_users) {
        buffer_append_slice(&sidecars->users, buffer_slice(&later->users));
    }
    if (later != NULL && options->with_settings) {
        buffer_append_slice(&sidecars->settings, buffer_slice(&later->settings));
    }
    bool has_users = !options->with_users || sidecars->users.size > 0 ||
                     file_read(dir, "users.acl", &sidecars->users, error);
    if (has_users && (!options->with_settings || sidecars->settings.size > 0 ||
                      file_read(dir, "settings", &sidecars->settings, error))) {
        return true;
    }
    buffer_printf(error, ", so the %s cannot be restored (nothing was written)",
                  has_users ? "settings" : "users");
    return false;
}

void sidecars_free(struct sidecars *sidecars)
{
    buffer_free(&sidecars->users);
    buffer_free(&sidecars->settings);
}

struct tally {
    const char *what;
    uint32_t taken, refused;
};

static void change_send(struct cli_load *load, const struct slice *args, uint32_t count,
                        struct slice name, struct tally *tally)
{
    const struct cli_reply *reply = load->error->size == 0 ? load_ask(load, 0, args, count) : NULL;
    if (reply != NULL && reply->nodes[0].kind == CLI_ERROR) {
        printf("not taken: the %s %.*s: %.*s\n", tally->what, (int)name.size, name.data,
               (int)cli_text(reply, 0).size, cli_text(reply, 0).data);
        tally->refused += 1;
    } else if (reply != NULL) {
        tally->taken += 1;
    }
}

/* A standalone node shows the settings of a cluster, but refuses to set them. */
static bool setting_is(struct cli_load *load, struct slice name, struct slice value)
{
    const struct slice args[] = { slice_from("CONFIG"), slice_from("GET"), slice_from("CLUSTER"),
                                  name };
    const struct cli_reply *reply = load_ask(load, 0, args, ARRAY_COUNT(args));
    return reply != NULL && reply->count == 3 && slice_equal(cli_text(reply, 2), value);
}

static void settings_restore(struct slice text, struct cli_load *load, struct tally *tally)
{
    for (struct slice line; cli_line_next(&text, &line);) {
        struct slice args[5] = { slice_from("CONFIG"), slice_from("SET"), slice_from("CLUSTER") };
        struct slice name = cli_word_next(&line);
        uint32_t count = slice_equal_nocase(name, events) ? 2 : 3;
        if (count == 3 && setting_is(load, name, line)) {
            tally->taken += 1;
            continue;
        }
        args[count++] = name;
        args[count++] = line;
        change_send(load, args, count, name, tally);
    }
}

static void user_restore(struct slice name, struct slice rules, struct cli_load *load,
                         struct tally *tally)
{
    struct slice *args = mem_alloc((rules.size + 4) * sizeof(*args));
    uint32_t count = 0;
    args[count++] = slice_from("ACL");
    args[count++] = slice_from("SETUSER");
    args[count++] = name;
    args[count++] = slice_from("reset");
    while (rules.size > 0) {
        args[count++] = cli_word_next(&rules);
    }
    change_send(load, args, count, name, tally);
    mem_free(args);
}

/* The user who restores comes last, since it may lose the right to go on. */
static void users_restore(struct slice text, struct cli_load *load, struct tally *tally)
{
    const struct slice ask[] = { slice_from("ACL"), slice_from("WHOAMI") };
    const struct cli_reply *reply = load_ask(load, 0, ask, 2);
    struct buffer own = { 0 };
    struct slice own_rules = { 0 };
    if (reply == NULL) {
        return;
    }
    buffer_append_slice(&own, cli_text(reply, 0));
    for (struct slice line; cli_line_next(&text, &line);) {
        (void)cli_word_next(&line); /* "user" */
        struct slice name = cli_word_next(&line);
        if (slice_equal(name, buffer_slice(&own))) {
            own_rules = line;
        } else {
            user_restore(name, line, load, tally);
        }
    }
    if (own_rules.size > 0 && tally->refused == 0) {
        user_restore(buffer_slice(&own), own_rules, load, tally);
    } else if (own_rules.size > 0) {
        printf("not taken: the user %.*s, so that it can still log in\n", (int)own.size, own.data);
    }
    buffer_free(&own);
}

bool sidecars_restore(const struct sidecars *sidecars, struct cli_load *load)
{
    struct tally settings = { .what = "setting" };
    struct tally users = { .what = "user" };
    if (sidecars->settings.size > 0) {
        settings_restore(buffer_slice(&sidecars->settings), load, &settings);
        printf("restored: %u settings\n", settings.taken);
    }
    if (sidecars->users.size > 0) {
        users_restore(buffer_slice(&sidecars->users), load, &users);
        printf("restored: %u users\n", users.taken);
    }
    return load->error->size == 0 && settings.refused + users.refused == 0;
}
