/*
 * config_file.c — the configuration file: reading it, and writing back what CONFIG SET changed.
 *
 * The form is redis.conf's: one option a line, name and values separated by spaces, quotes where a
 * value holds spaces, '#' begins a line that is a comment.
 *
 * Rewriting touches only options that CONFIG SET has set: their last line gets the new value, or a
 * line is added at the end.  Everything else stays byte for byte, and values that came from flags
 * or the environment (a password, say) never slip into the file.
 *
 * The one exception is `appendonly yes`, which is added where a chosen `appendfsync` would have no
 * effect without it (config_redis.h).
 *
 * Included files are never written.  If they give a secret its current value, the main file keeps
 * no line for it, because that line would bring the secret back after its next change.  A main file
 * that gets a secret is closed to all but its owner and its group.
 */
#include "config/config.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/sha256.h"
#include "base/text.h"
#include "base/trim_bom_and_newlines.h"
#include "config/config_redis.h"
#include "network/protocol/protocol_resp.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

enum {
    INCLUDES_MAX = 8,      /* files in files */
    WRONG_LINES_MAX = 100, /* told of at once: a file with more is none of ours */
};

/* ── lines ───────────────────────────────────────────────────────────────────────────────────── */

/* The next line with its newline; false at the end. */
static bool line_next(struct slice *rest, struct slice *out_line)
{
    if (rest->size == 0) {
        return false;
    }
    const char *newline = memchr(rest->data, '\n', rest->size);
    size_t size = newline != NULL ? (size_t)(newline - rest->data) + 1 : rest->size;
    *out_line = slice_make(rest->data, size);
    *rest = slice_make(rest->data + size, rest->size - size);
    return true;
}

static bool is_space(char c)
{
    return c == ' ' || c == '\t' || c == '\r' || c == '\n';
}

static struct slice trimmed(struct slice text)
{
    while (text.size > 0 && is_space(text.data[0])) {
        text = slice_make(text.data + 1, text.size - 1);
    }
    while (text.size > 0 && is_space(text.data[text.size - 1])) {
        text.size--;
    }
    return text;
}

static bool is_setting(struct slice line)
{
    return line.size > 0 && line.data[0] != '#';
}

/* ── reading ─────────────────────────────────────────────────────────────────────────────────── */

/* A file while it is read, with those that it includes. */
struct reading {
    struct config *config;
    struct buffer *error; /* a line for each that is wrong */
    uint32_t wrong;       /* lines */
    uint32_t depth;       /* of files in files; INCLUDES_MAX: no further ones */
    /* These name the line that is being read. */
    const char *file;
    uint32_t line;
    /* The main file's own options are only noted, so `config` gets what the included files give. */
    bool skips_main;
    /* An included file sets the option. */
    bool is_included[CONFIG_OPTIONS_COUNT];
    /* The last line that sets the option stands in the main file. */
    bool ends_in_main[CONFIG_OPTIONS_COUNT];
};

static void text_read(struct reading *reading, const char *name, struct slice text);

/* Values of several words are one text for the options that take such; else there must be one. */
static bool count_ok(const struct config_option *option, int64_t count, struct buffer *error)
{
    bool takes_many = option->kind == CONFIG_ADDRESSES || option->kind == CONFIG_OUTPUT_LIMIT ||
                      option->kind == CONFIG_CONSTANT ||
                      option == config_option_at(CONFIG_ID_databases);
    if (count == 0) {
        buffer_append_text(error, "needs a value");
        return false;
    }
    if (count > 1 && !takes_many) {
        buffer_append_text(error, "takes one value: put quotes around spaces, and comments on "
                                  "lines of their own");
        return false;
    }
    return true;
}

/* The socket's options take any number of words, because files with such lines have to start. */
static bool is_of_socket(int id)
{
    return id == CONFIG_ID_unixsocket || id == CONFIG_ID_unixsocketperm ||
           id == CONFIG_ID_unixsocketgroup;
}

/* Returns how many of a line's words stand before its comment.  A lone value is never a comment. */
static int64_t count_before_comment(const struct slice *words, int64_t count)
{
    for (int64_t i = 1; count > 2 && i < count; i++) {
        if (slice_begins(words[i], "#")) {
            return i;
        }
    }
    return count;
}

/* client-output-buffer-limit has no limits for replicas: these are written as none, and the list at
 * the start says so. */
static void limits_soften(struct reading *reading, struct slice *words, int64_t count)
{
    uint64_t bytes = 0;
    for (int64_t i = 0; i + 3 < count; i += 4) {
        if (slice_equal_nocase(words[i], "pubsub") || slice_equal_nocase(words[i], "normal")) {
            continue;
        }
        for (int64_t at = i + 1; at <= i + 3; at++) {
            if (text_to_bytes(words[at], &bytes) && bytes != 0) {
                words[at] = slice_from("0");
                config_redis_note(&reading->config->redis.notes, "client-output-buffer-limit");
            }
        }
    }
}

static void unknown_option(struct slice name, struct buffer *error)
{
    buffer_append_text(error, "unknown option ");
    buffer_append(error, name.data, name.size < 64 ? name.size : 64);
    const char *near = config_option_suggest(name);
    if (near != NULL) {
        buffer_printf(error, "; did you mean %s?", near);
    }
}

/* A setting that is no option, or has no such value: Redis may have it.  `why` says what is wrong
 * with it otherwise. */
static bool redis_take(struct reading *reading, struct slice name, struct slice value,
                       struct buffer *why)
{
    struct buffer refusal = { 0 };
    struct config_redis_file *redis = &reading->config->redis;
    enum config_redis_outcome outcome = config_redis_take(&redis->notes, name, value, &refusal);
    if (outcome == CONFIG_REDIS_REFUSED) {
        why->size = 0;
        buffer_append_slice(why, name);
        buffer_append_text(why, ": ");
        buffer_append_slice(why, buffer_slice(&refusal));
    }
    buffer_free(&refusal);
    redis->is_of_redis |= outcome != CONFIG_REDIS_UNKNOWN;
    return outcome == CONFIG_REDIS_TAKEN;
}

static bool value_assign(struct reading *reading, int id, struct slice name, struct slice value,
                         struct buffer *why)
{
    if (config_name_equal(name, "save")) {
        reading->config->redis.saves_nothing = value.size == 0;
    }
    if (id >= 0) {
        reading->is_included[id] |= reading->depth > 0;
        reading->ends_in_main[id] = reading->depth == 0;
    }
    if (reading->skips_main && reading->depth == 0) {
        return true;
    }
    if (id < 0 || !config_assign(reading->config, (enum config_id)id, SOURCE_FILE, value, why)) {
        return redis_take(reading, name, value, why);
    }
    const struct config_option *option = config_option_at((enum config_id)id);
    reading->config->redis.is_of_redis |=
        option->kind == CONFIG_CONSTANT || (option->flags & (CONFIG_IGNORED | CONFIG_LATER)) != 0;
    bool is_in_vain =
        (option->flags & CONFIG_IGNORED) != 0 && !slice_equal_nocase(value, option->initial);
    return !is_in_vain || redis_take(reading, name, value, why);
}

static bool words_assign(struct reading *reading, struct slice *words, int64_t count,
                         struct buffer *why)
{
    int id = config_option_find(words[0]);
    if (id < 0) {
        unknown_option(words[0], why);
    } else {
        const struct config_option *option = config_option_at((enum config_id)id);
        buffer_printf(why, "%s: ", option->name);
        if (is_of_socket(id)) {
            count = count_before_comment(words, count);
        } else if (!count_ok(option, count - 1, why)) {
            return false;
        }
        if (option->kind == CONFIG_OUTPUT_LIMIT) {
            limits_soften(reading, words + 1, count - 1);
        }
    }
    struct buffer value = { 0 };
    for (int64_t i = 1; i < count; i++) {
        buffer_append_text(&value, i > 1 ? " " : "");
        buffer_append_slice(&value, words[i]);
    }
    config_redis_paths_note(&reading->config->redis_paths, words[0], buffer_slice(&value));
    bool ok = value_assign(reading, id, words[0], buffer_slice(&value), why);
    buffer_free(&value);
    return ok;
}

bool config_text_is_empty(struct slice text)
{
    return text.size == 0 || trimmed(text_without_mark(text)).size == 0;
}

int config_text_read(const char *path, struct buffer *out)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return -errno;
    }
    ssize_t size = 1;
    while (size > 0 && out->size <= CONFIG_FILE_BYTES_MAX) {
        size = read(fd, buffer_reserve(out, 4096), 4096);
        out->size += size > 0 ? (size_t)size : 0;
    }
    int error = size < 0 ? -errno : 0;
    (void)close(fd);
    return error == 0 && out->size > CONFIG_FILE_BYTES_MAX ? -EFBIG : error;
}

/* False: it cannot be read, and `why` says so.  What is wrong in it is in `reading`. */
static bool path_read(struct reading *reading, const char *path, struct buffer *why)
{
    struct buffer text = { 0 };
    int result = config_text_read(path, &text);
    if (result < 0) {
        buffer_printf(why, "cannot read the configuration file %.512s: %s", path,
                      strerror(-result));
    } else {
        reading->config->has_empty_file |= config_text_is_empty(buffer_slice(&text));
        text_read(reading, path, buffer_slice(&text));
    }
    buffer_free(&text);
    return result == 0;
}

/* include PATTERN ...: the files stand in the line's place.  A pattern without any is fine, a plain
 * path that is not there is not (Redis). */
static bool include(struct reading *reading, const struct slice *words, int64_t count,
                    struct buffer *why)
{
    if (reading->depth == INCLUDES_MAX) {
        buffer_printf(why, "include: nested more than %d files deep; does a file include itself?",
                      (int)INCLUDES_MAX);
        return false;
    }
    bool ok = true;
    reading->depth++;
    for (int64_t i = 1; i < count && ok; i++) {
        char pattern[PATH_MAX];
        (void)snprintf(pattern, sizeof(pattern), "%.*s", (int)words[i].size, words[i].data);
        glob_t found;
        if (glob(pattern, 0, NULL, &found) != 0) {
            ok = strpbrk(pattern, "*?[") != NULL || path_read(reading, pattern, why);
            reading->config->has_empty_file = true;
            continue;
        }
        for (size_t at = 0; at < found.gl_pathc && ok; at++) {
            ok = path_read(reading, found.gl_pathv[at], why);
        }
        globfree(&found);
    }
    reading->depth--;
    if (!ok) { /* A file that cannot be read may set any option. */
        memset(reading->ends_in_main, 0, sizeof(reading->ends_in_main));
    }
    return ok;
}

void config_user_password_keep(struct slice user, struct slice rule, struct buffer *out)
{
    if (slice_begins(rule, ">") && memchr(rule.data, '\0', rule.size) == NULL &&
        memchr(user.data, '\0', user.size) == NULL) {
        buffer_printf(out, "%.*s%c%.*s%c", (int)user.size, user.data, '\0', (int)rule.size - 1,
                      rule.data + 1, '\0');
    }
}

/* Kept for the node, which knows the commands.  Only a password may have spaces in it, or be any
 * bytes: it is kept as its hash. */
static bool user_take(struct reading *reading, const struct slice *words, int64_t count,
                      struct buffer *why)
{
    struct buffer *lines = &reading->config->user_lines;
    for (int64_t i = 0; i < count; i++) {
        struct slice word = words[i];
        if (i >= 2 && word.size > 0 && (word.data[0] == '>' || word.data[0] == '<')) {
            config_user_password_keep(words[1], word, &reading->config->user_passwords);
            uint8_t hash[SHA256_BYTES];
            sha256(&(struct slice){ word.data + 1, word.size - 1 }, 1, hash);
            buffer_append_byte(lines, word.data[0] == '>' ? '#' : '!');
            for (size_t at = 0; at < SHA256_BYTES; at++) {
                buffer_printf(lines, "%02x", hash[at]);
            }
        } else if (word.size > 0 && (memchr(word.data, '\n', word.size) != NULL ||
                                     (word.data[0] != '(' && memchr(word.data, ' ', word.size)))) {
            buffer_append_text(why, "user: names and rules cannot contain spaces");
            return false;
        } else {
            buffer_append_slice(lines, word);
        }
        buffer_append_byte(lines, i + 1 < count ? ' ' : '\n');
    }
    return true;
}

/* Keeps a `rename-command` for the node, which knows the commands.  A line without any name means
 * nothing, as a template with an empty list may write it. */
static bool renaming_take(struct reading *reading, const struct slice *words, int64_t count,
                          struct buffer *why)
{
    if (count == 1 || (count == 2 && words[1].size == 0)) {
        return true;
    }
    if (count != 3) {
        buffer_append_text(why, CONFIG_RENAME_COMMAND ": takes a command and its new name, or \"\" "
                                                      "to hide it");
        return false;
    }
    struct buffer place = { 0 };
    buffer_printf(&place, "%s:%u: " CONFIG_RENAME_COMMAND, reading->file, reading->line);
    config_renaming_add(reading->config, buffer_slice(&place), words[1], words[2]);
    buffer_free(&place);
    return true;
}

/* False: `why` says what is wrong. */
static bool line_assign(struct reading *reading, struct slice line, struct buffer *why)
{
    struct slice *words = NULL;
    int64_t count = resp_split_line(line, &words);
    if (count < 0) {
        buffer_append_text(why, "unbalanced quotes");
        return false;
    }
    bool ok = count == 0;
    if (count > 1 && config_name_equal(words[0], "include")) {
        ok = include(reading, words, count, why);
    } else if (count > 1 && config_name_equal(words[0], "user")) {
        ok = user_take(reading, words, count, why);
    } else if (count > 0 && config_name_equal(words[0], CONFIG_RENAME_COMMAND)) {
        ok = renaming_take(reading, words, count, why);
    } else if (count > 0) {
        ok = words_assign(reading, words, count, why);
    }
    mem_free(words);
    return ok;
}

/* Why no line of it can be read, or NULL. */
static const char *form_trouble(struct slice text)
{
    bool is_utf16 = text.size >= 2 && (memcmp(text.data, "\xFF\xFE", 2) == 0 ||
                                       memcmp(text.data, "\xFE\xFF", 2) == 0);
    if (is_utf16) {
        return "this is UTF-16: save it as UTF-8";
    }
    bool is_one_line = text.size > 0 && memchr(text.data, '\n', text.size) == NULL;
    const char *end = is_one_line ? memchr(text.data, '\r', text.size) : NULL;
    bool has_more = end != NULL && end + 1 < text.data + text.size;
    return has_more ? "lines end with a carriage return alone: save it with line feeds" : NULL;
}

static void text_read(struct reading *reading, const char *name, struct slice text)
{
    struct buffer *error = reading->error;
    const char *trouble = form_trouble(text);
    if (trouble != NULL) {
        buffer_printf(error, "%s%s:1: %s", error->size > 0 ? "\n" : "", name, trouble);
        reading->wrong++;
        return;
    }
    struct buffer why = { 0 };
    struct slice line;
    text = text_without_mark(text);
    for (uint32_t number = 1; reading->wrong < WRONG_LINES_MAX && line_next(&text, &line);
         number++) {
        line = trimmed(line);
        why.size = 0;
        reading->file = name;
        reading->line = number;
        if (is_setting(line) && !line_assign(reading, line, &why)) {
            reading->wrong++;
            buffer_printf(error, "%s%s:%u: ", error->size > 0 ? "\n" : "", name, number);
            buffer_append_slice(error, buffer_slice(&why));
        }
    }
    buffer_free(&why);
}

/* A second password or cluster secret belongs in the file that has the first. */
static bool is_included_secret(const struct reading *reading, enum config_id id)
{
    enum config_id first = id == CONFIG_ID_requirepass_also      ? CONFIG_ID_requirepass
                           : id == CONFIG_ID_cluster_secret_also ? CONFIG_ID_cluster_secret
                                                                 : id;
    return config_option_at(id)->kind == CONFIG_PASSWORD &&
           (reading->is_included[id] || reading->is_included[first]);
}

static void overrides_note(const struct reading *reading, struct config *config)
{
    for (uint32_t id = 0; id < CONFIG_OPTIONS_COUNT; id++) {
        config->overrides_include[id] =
            reading->ends_in_main[id] && is_included_secret(reading, id);
    }
}

bool config_file_parse(struct config *config, const char *name, struct slice text,
                       struct buffer *error)
{
    struct reading reading = { .config = config, .error = error, .depth = INCLUDES_MAX };
    text_read(&reading, name, text);
    config_redis_settle(config);
    return reading.wrong == 0;
}

bool config_file_load(struct config *config, const char *path, struct buffer *error)
{
    struct reading reading = { .config = config, .error = error };
    if (!path_read(&reading, path, error) || reading.wrong > 0) {
        return false;
    }
    overrides_note(&reading, config);
    for (uint32_t id = 0; id < CONFIG_OPTIONS_COUNT; id++) {
        if (config->overrides_include[id]) {
            buffer_printf(&config->warnings,
                          "%.512s overrides an included file with its own %s, which may be a "
                          "retired one; keep the secret in one file\n",
                          path, config_option_at(id)->name);
        }
    }
    char *absolute = realpath(path, NULL);
    if (absolute != NULL) {
        size_t size = strlen(absolute) + 1;
        mem_free(config->file);
        config->file = memcpy(mem_alloc(size), absolute, size);
    }
    free(absolute); /* realpath's own */
    return true;
}

/* ── rewriting ───────────────────────────────────────────────────────────────────────────────── */

/* The option a line sets, or -1. */
static int line_option(struct slice line)
{
    line = trimmed(line);
    if (!is_setting(line)) {
        return -1;
    }
    size_t size = 0;
    while (size < line.size && !is_space(line.data[size])) {
        size++;
    }
    return config_option_find(slice_make(line.data, size));
}

/* A value as one word of the file, in quotes where it needs them. */
static void word_append(struct buffer *out, struct slice value)
{
    bool is_plain = value.size > 0 && value.data[0] != '#';
    for (size_t i = 0; i < value.size; i++) {
        unsigned char byte = (unsigned char)value.data[i];
        is_plain =
            is_plain && byte > ' ' && byte < 0x7F && byte != '"' && byte != '\'' && byte != '\\';
    }
    if (is_plain) {
        buffer_append_slice(out, value);
        return;
    }
    buffer_append_byte(out, '"');
    for (size_t i = 0; i < value.size; i++) {
        unsigned char byte = (unsigned char)value.data[i];
        if (byte == '"' || byte == '\\') {
            buffer_append_byte(out, '\\');
            buffer_append_byte(out, (char)byte);
        } else if (byte < ' ' || byte >= 0x7F) {
            buffer_printf(out, "\\x%02x", (unsigned)byte);
        } else {
            buffer_append_byte(out, (char)byte);
        }
    }
    buffer_append_byte(out, '"');
}

static void setting_append(const struct config *config, enum config_id id, struct buffer *out)
{
    const struct config_option *option = config_option_at(id);
    struct buffer value = { 0 };
    config_value_text(config, id, &value);
    buffer_printf(out, "%s ", option->name);
    if (option->kind == CONFIG_OUTPUT_LIMIT || option->kind == CONFIG_ADDRESSES) {
        buffer_append_slice(out, buffer_slice(&value)); /* several words */
    } else {
        word_append(out, buffer_slice(&value));
    }
    buffer_append_byte(out, '\n');
    buffer_free(&value);
}

/* True when the line already says what the config holds: then it keeps its looks. */
static bool line_says(const struct config *config, enum config_id id, struct slice line)
{
    struct config parsed;
    config_defaults(&parsed);
    struct buffer why = { 0 };
    struct reading reading = { .config = &parsed, .depth = INCLUDES_MAX };
    bool ok = line_assign(&reading, trimmed(line), &why) && config_value_equal(&parsed, config, id);
    buffer_free(&why);
    config_deinit(&parsed);
    return ok;
}

/* This says where an option goes that CONFIG SET has set. */
enum place {
    /* It replaces its last line in the main file.  Without such a line it goes to the end. */
    PLACE_LAST_LINE,
    /* It goes to the end, because an included file may override its last line. */
    PLACE_END,
    /* The included files give its value, so the main file loses its lines. */
    PLACE_INCLUDE,
};

static void text_rewrite(const struct config *config, struct slice text,
                         const enum place places[CONFIG_OPTIONS_COUNT], struct buffer *out)
{
    uint32_t lines_left[CONFIG_OPTIONS_COUNT] = { 0 }; /* that set the option, from here on */
    struct slice line;
    struct slice settings = text_without_mark(text);
    buffer_append(out, text.data, text.size - settings.size);
    for (struct slice rest = settings; line_next(&rest, &line);) {
        int id = line_option(line);
        if (id >= 0) {
            lines_left[id]++;
        }
    }
    bool is_written[CONFIG_OPTIONS_COUNT] = { false };
    for (struct slice rest = settings; line_next(&rest, &line);) {
        int id = line_option(line);
        bool is_last = id >= 0 && --lines_left[id] == 0;
        bool is_changed = id >= 0 && config->source[id] == SOURCE_RUNTIME;
        if (is_changed && places[id] == PLACE_INCLUDE) {
            continue;
        }
        if (is_changed && is_last && places[id] == PLACE_LAST_LINE) {
            is_written[id] = true;
            if (!line_says(config, (enum config_id)id, line)) {
                setting_append(config, (enum config_id)id, out);
                continue;
            }
        }
        buffer_append_slice(out, line);
    }
    bool has_heading = false;
    for (uint32_t id = 0; id < CONFIG_OPTIONS_COUNT; id++) {
        if (config->source[id] != SOURCE_RUNTIME || is_written[id] || places[id] == PLACE_INCLUDE ||
            config_option_at(id)->kind == CONFIG_CONSTANT) {
            continue;
        }
        if (out->size > 0 && out->data[out->size - 1] != '\n') {
            buffer_append_byte(out, '\n');
        }
        buffer_append_text(out, has_heading ? "" : "\n# Set at run time by CONFIG SET\n");
        has_heading = true;
        setting_append(config, id, out);
    }
}

/* Returns true if a start with this text would not obey its `appendfsync`. */
static bool text_ignores_sync(struct slice text, uint32_t depth)
{
    struct config parsed;
    config_defaults(&parsed);
    struct buffer error = { 0 };
    text_read(&(struct reading){ .config = &parsed, .error = &error, .depth = depth }, "", text);
    bool ignores = config_redis_ignores_sync(&parsed);
    buffer_free(&error);
    config_deinit(&parsed);
    return ignores;
}

/* Rewrites the text so that a chosen `appendfsync` holds at the next start.  It was chosen by
 * CONFIG SET, or in a file of minidb's own, to which this rewrite may add a setting of Redis. */
static void text_renew(const struct config *config, struct slice text, uint32_t depth,
                       const enum place places[CONFIG_OPTIONS_COUNT], struct buffer *out)
{
    size_t start = out->size;
    text_rewrite(config, text, places, out);
    enum config_source source = config->source[CONFIG_ID_appendfsync];
    bool is_chosen =
        source == SOURCE_RUNTIME || (source == SOURCE_FILE && !config->redis.is_of_redis);
    if (is_chosen && out->size > start &&
        text_ignores_sync(slice_make(out->data + start, out->size - start), depth)) {
        struct config with_log = *config; /* It only borrows the strings. */
        with_log.appendonly = true;
        with_log.source[CONFIG_ID_appendonly] = SOURCE_RUNTIME;
        out->size = start;
        text_rewrite(&with_log, text, places, out);
    }
}

void config_file_rewritten(const struct config *config, struct slice text, struct buffer *out)
{
    const enum place places[CONFIG_OPTIONS_COUNT] = { PLACE_LAST_LINE };
    text_renew(config, text, INCLUDES_MAX, places, out);
}

/* Reads the files that the main file's text includes, as they are now.  The caller deinitialises
 * `out_values`. */
static struct reading includes_read(struct slice text, struct config *out_values)
{
    struct buffer error = { 0 };
    struct reading reading = { .config = out_values, .error = &error, .skips_main = true };
    config_defaults(out_values);
    text_read(&reading, "", text);
    buffer_free(&error);
    reading.error = NULL;
    return reading;
}

/* No secret is left to files that are unreadable or wrong. */
static void places_find(const struct config *config, struct slice text,
                        enum place out_places[CONFIG_OPTIONS_COUNT])
{
    struct config included;
    struct reading reading = includes_read(text, &included);
    for (uint32_t id = 0; id < CONFIG_OPTIONS_COUNT; id++) {
        bool is_given = reading.wrong == 0 && is_included_secret(&reading, id) &&
                        config_value_equal(&included, config, id);
        out_places[id] = is_given                   ? PLACE_INCLUDE
                         : reading.ends_in_main[id] ? PLACE_LAST_LINE
                                                    : PLACE_END;
    }
    config_deinit(&included);
}

static void overrides_renew(struct config *config, struct slice text)
{
    struct config included;
    struct reading reading = includes_read(text, &included);
    overrides_note(&reading, config);
    config_deinit(&included);
}

/* Writes, syncs and closes.  < 0: -errno. */
static int file_fill(int fd, struct slice text)
{
    int error = 0;
    while (text.size > 0 && error == 0) {
        ssize_t written = write(fd, text.data, text.size);
        if (written > 0) {
            text = slice_make(text.data + written, text.size - (size_t)written);
        } else if (written < 0 && errno != EINTR) {
            error = -errno;
        }
    }
    if (error == 0 && fsync(fd) != 0) {
        error = -errno;
    }
    return close(fd) != 0 && error == 0 ? -errno : error;
}

static int directory_sync(const char *path)
{
    char directory[PATH_MAX];
    (void)snprintf(directory, sizeof(directory), "%s", path);
    char *slash = strrchr(directory, '/');
    ASSERT(slash != NULL); /* the path is absolute */
    slash[slash == directory ? 1 : 0] = '\0';
    int fd = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) {
        return -errno;
    }
    int error = fsync(fd) != 0 ? -errno : 0;
    (void)close(fd);
    return error;
}

/* Gives a new file the owner, group and mode of the old one, as far as this process may.  Nobody
 * but this process gains a right by that.  < 0: -errno. */
static int rights_inherit(int fd, const struct stat *old, bool has_secret)
{
    mode_t mode = old->st_mode & (has_secret ? 07770 : 07777);
    /* Only root can give a file away, but an owner can give it to any group that it is in. */
    if (fchown(fd, old->st_uid, old->st_gid) != 0 && fchown(fd, (uid_t)-1, old->st_gid) != 0) {
        if (errno != EPERM) {
            return -errno;
        }
        /* The file has another group now, which gets no more than everybody. */
        mode &= ~(mode_t)S_IRWXG | (mode & S_IRWXO) << 3;
    }
    return fchmod(fd, mode) == 0 ? 0 : -errno;
}

/* A new file beside the old one takes its place in one step.  It is created for its owner alone,
 * and has its final rights before it gets the text. */
static int file_replace(const char *path, struct slice text, bool has_secret)
{
    char temporary[PATH_MAX];
    if (snprintf(temporary, sizeof(temporary), "%s.XXXXXX", path) >= (int)sizeof(temporary)) {
        return -ENAMETOOLONG;
    }
    struct stat old;
    if (stat(path, &old) != 0) {
        return -errno;
    }
    int fd = mkostemp(temporary, O_CLOEXEC);
    if (fd < 0) {
        return -errno;
    }
    int error = rights_inherit(fd, &old, has_secret);
    if (error == 0) {
        error = file_fill(fd, text);
    } else {
        (void)close(fd);
    }
    if (error == 0 && rename(temporary, path) != 0) {
        error = -errno;
    }
    if (error != 0) {
        (void)unlink(temporary);
        return error;
    }
    return directory_sync(path);
}

int config_text_replace(const char *path, struct slice text)
{
    char whole[PATH_MAX];
    return realpath(path, whole) != NULL ? file_replace(whole, text, /* has_secret= */ true)
                                         : -errno;
}

/* Returns true if the main file gets a secret that CONFIG SET has set. */
static bool writes_secret(const struct config *config,
                          const enum place places[CONFIG_OPTIONS_COUNT])
{
    CLEANUP(buffer_free) struct buffer secrets = { 0 };
    for (uint32_t id = 0; id < CONFIG_OPTIONS_COUNT; id++) {
        if (config_option_at(id)->kind == CONFIG_PASSWORD && config->source[id] == SOURCE_RUNTIME &&
            places[id] != PLACE_INCLUDE) {
            config_value_text(config, id, &secrets);
        }
    }
    return secrets.size > 0;
}

int config_rewrite(struct config *config, struct buffer *error)
{
    if (config->file[0] == '\0') {
        buffer_append_text(error, "ERR The server is running without a config file");
        return -ENOENT;
    }
    struct buffer before = { 0 };
    struct buffer after = { 0 };
    int result = config_text_read(config->file, &before);
    if (result == 0) {
        enum place places[CONFIG_OPTIONS_COUNT];
        places_find(config, buffer_slice(&before), places);
        text_renew(config, buffer_slice(&before), /* depth= */ 0, places, &after);
        bool same = slice_equal(buffer_slice(&before), buffer_slice(&after));
        result =
            same ? 0
                 : file_replace(config->file, buffer_slice(&after), writes_secret(config, places));
    }
    if (result == 0) {
        overrides_renew(config, buffer_slice(&after));
    }
    buffer_free(&before);
    buffer_free(&after);
    if (result < 0) {
        buffer_printf(error, "ERR Rewriting config file: %s", strerror(-result));
    }
    return result;
}
