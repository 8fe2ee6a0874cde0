/*
 * config_load.c — options from the command line, the environment and the file.
 *
 * The sources are read from the weakest to the strongest, so that each simply overwrites the one
 * before: file, environment, flags.  The command line is looked at twice, because it names the
 * file.
 */
#include "config/config.h"

#include "base/key_patterns.h"
#include "base/trim_bom_and_newlines.h"
#include "config/config_unix_socket.h"
#include "storage/data_dir.h"

#include <ctype.h>
#include <limits.h>
#include <stdio.h>
#include <unistd.h>

enum { ENV_NAME_MAX = 64 };

static const char file_suffix[] = "_FILE"; /* of a variable that names the file with the value */

/* ── flags ───────────────────────────────────────────────────────────────────────────────────── */

struct flags {
    int argc;
    char **argv;
    int at;
    struct slice name;  /* of the current flag, without dashes; size 0: a bare argument */
    struct slice value; /* after '=', or the argument itself */
    bool has_value;
};

/* The next argument; false at the end. */
static bool flags_next(struct flags *flags)
{
    if (flags->at >= flags->argc) {
        return false;
    }
    const char *text = flags->argv[flags->at++];
    if (strcmp(text, "-h") == 0 || strcmp(text, "-v") == 0) {
        text = text[1] == 'h' ? "--help" : "--version";
    }
    if (strncmp(text, "--", 2) != 0 || text[2] == '\0') {
        flags->name = slice_make(NULL, 0);
        flags->value = slice_from(text);
        flags->has_value = true;
        return true;
    }
    const char *equals = strchr(text, '=');
    flags->has_value = equals != NULL;
    flags->name =
        equals != NULL ? slice_make(text + 2, (size_t)(equals - text - 2)) : slice_from(text + 2);
    flags->value = slice_from(equals != NULL ? equals + 1 : "");
    return true;
}

/* The flag's value, when it was not given with '=': the next argument. */
static bool flags_take_value(struct flags *flags)
{
    if (!flags->has_value && flags->at < flags->argc &&
        strncmp(flags->argv[flags->at], "--", 2) != 0) {
        flags->value = slice_from(flags->argv[flags->at++]);
        flags->has_value = true;
    }
    return flags->has_value;
}

/* `--insecure` alone means yes; a yes or no behind it belongs to it. */
static void flags_take_yesno(struct flags *flags)
{
    if (flags->has_value) {
        return;
    }
    if (flags->at < flags->argc) {
        struct slice next = slice_from(flags->argv[flags->at]);
        if (slice_equal_nocase(next, "yes") || slice_equal_nocase(next, "no")) {
            flags->value = next;
            flags->at++;
            return;
        }
    }
    flags->value = slice_from("yes");
}

static void unknown_option(struct buffer *error, const char *before, struct slice name)
{
    buffer_append_text(error, "unknown option ");
    buffer_append_text(error, before);
    buffer_append(error, name.data, name.size < 64 ? name.size : 64);
    const char *near = config_option_suggest(name);
    if (near != NULL) {
        buffer_printf(error, "; did you mean %s%s?", before, near);
    } else {
        buffer_append_text(error, "; --help lists them");
    }
}

/* Sets one option; what is wrong with the value comes with the flag's name. */
static bool flag_assign(struct config *config, struct flags *flags, struct buffer *error)
{
    int id = config_option_find(flags->name);
    if (id < 0) {
        unknown_option(error, "--", flags->name);
        return false;
    }
    const struct config_option *option = config_option_at((enum config_id)id);
    buffer_printf(error, "--%s: ", option->name);
    if (option->kind == CONFIG_YESNO) {
        flags_take_yesno(flags);
    } else if (!flags_take_value(flags)) {
        buffer_printf(error, "needs a value: --%s <%s>", option->name, option->hint);
        return false;
    }
    if (!config_assign(config, (enum config_id)id, SOURCE_FLAG, flags->value, error)) {
        return false;
    }
    error->size = 0;
    return true;
}

static bool is_flag(const struct flags *flags, const char *name)
{
    return slice_equal(flags->name, slice_from(name));
}

/* Takes the two values of --rename-command.  Returns false if one is missing. */
static bool flags_take_renaming(struct flags *flags, struct slice *out_name)
{
    bool has_name = flags_take_value(flags);
    *out_name = flags->value;
    flags->has_value = false;
    return has_name && flags_take_value(flags);
}

static bool flags_load(struct config *config, int argc, char **argv, struct buffer *error)
{
    struct flags flags = { .argc = argc, .argv = argv, .at = 1 };
    while (flags_next(&flags)) {
        if (flags.name.size == 0 || is_flag(&flags, "check-config")) {
            continue; /* seen by the first look */
        }
        if (is_flag(&flags, "config")) {
            (void)flags_take_value(&flags);
        } else if (config_name_equal(flags.name, CONFIG_RENAME_COMMAND)) {
            struct slice name;
            (void)flags_take_renaming(&flags, &name);
            config_renaming_add(config, slice_from("--" CONFIG_RENAME_COMMAND), name, flags.value);
        } else if (!flag_assign(config, &flags, error)) {
            return false;
        }
    }
    return true;
}

/* What the command line asks for, and the file it names (borrowed; NULL: none). */
static enum config_outcome flags_look(int argc, char **argv, const char **out_path,
                                      struct buffer *error)
{
    enum config_outcome outcome = CONFIG_SERVE;
    struct flags flags = { .argc = argc, .argv = argv, .at = 1 };
    while (flags_next(&flags)) {
        if (is_flag(&flags, "help")) {
            return slice_equal(flags.value, slice_from("markdown")) ? CONFIG_HELP_DOCS
                   : slice_equal(flags.value, slice_from("conf"))   ? CONFIG_HELP_FILE
                                                                    : CONFIG_HELP;
        }
        if (is_flag(&flags, "version")) {
            return CONFIG_VERSION;
        }
        if (is_flag(&flags, "check-config")) {
            outcome = CONFIG_CHECK;
            continue;
        }
        if (flags.name.size > 0 && config_name_equal(flags.name, CONFIG_RENAME_COMMAND)) {
            struct slice name;
            if (flags_take_renaming(&flags, &name)) {
                continue;
            }
            buffer_append_text(error, "--" CONFIG_RENAME_COMMAND ": needs a command and its new "
                                      "name, or \"\" to hide it");
            return CONFIG_BAD_USAGE;
        }
        int id = flags.name.size > 0 ? config_option_find(flags.name) : -1;
        if (id >= 0) {
            if (config_option_at((enum config_id)id)->kind == CONFIG_YESNO) {
                flags_take_yesno(&flags);
            } else {
                (void)flags_take_value(&flags);
            }
            continue;
        }
        if (flags.name.size > 0 && !is_flag(&flags, "config")) {
            unknown_option(error, "--", flags.name);
            return CONFIG_BAD_USAGE;
        }
        bool is_bare = flags.name.size == 0;
        if (!flags_take_value(&flags) || flags.value.size == 0) {
            buffer_append_text(error, "--config: needs a value: --config <path>");
            return CONFIG_BAD_USAGE;
        }
        if (*out_path != NULL) {
            buffer_printf(error,
                          is_bare ? "unexpected argument '%.64s'"
                                  : "a second configuration file, '%.64s'",
                          flags.value.data);
            return CONFIG_BAD_USAGE;
        }
        *out_path = flags.value.data;
    }
    return outcome;
}

/* ── environment ─────────────────────────────────────────────────────────────────────────────── */

static const char *environment_find(char **environment, const char *name)
{
    size_t size = strlen(name);
    for (char **entry = environment; entry != NULL && *entry != NULL; entry++) {
        if (strncmp(*entry, name, size) == 0 && (*entry)[size] == '=') {
            return *entry + size + 1;
        }
    }
    return NULL;
}

static void environment_name(const char *option, char out[ENV_NAME_MAX])
{
    struct buffer name = { 0 };
    buffer_append_text(&name, "MINIDB_");
    for (const char *c = option; *c != '\0'; c++) {
        buffer_append_byte(&name, *c == '-' ? '_' : (char)toupper((unsigned char)*c));
    }
    buffer_append_byte(&name, '\0');
    memcpy(out, name.data, name.size < ENV_NAME_MAX ? name.size : ENV_NAME_MAX);
    out[ENV_NAME_MAX - 1] = '\0';
    buffer_free(&name);
}

/* Of MINIDB_<name>: the variable that was probably meant.  False: it is right, or none of our
 * business, as orchestrators set some that begin alike. */
static bool variable_meant(struct slice name, char out[ENV_NAME_MAX], const char **out_suffix)
{
    size_t size = name.size > strlen(file_suffix) ? name.size - strlen(file_suffix) : 0;
    bool names_file = size > 0 && memcmp(name.data + size, file_suffix, name.size - size) == 0;
    struct slice stem = names_file ? slice_make(name.data, size) : name;
    bool is_file_of_option = config_option_find(name) < 0 && config_option_find(stem) >= 0;
    int id = config_option_find(is_file_of_option ? stem : name);
    const char *near = NULL;
    *out_suffix = is_file_of_option ? file_suffix : "";
    if (id >= 0) { /* an alias is not read */
        near = config_option_at((enum config_id)id)->name;
        near = config_name_equal(is_file_of_option ? stem : name, near) ? NULL : near;
    } else if (slice_equal(stem, slice_from("CONFIG"))) {
        near = names_file ? "config" : NULL;
    } else if (!slice_equal(stem, slice_from("PASSWORD"))) {
        near = config_option_suggest(name);
        if (near == NULL && names_file) {
            near = config_option_suggest(stem);
            *out_suffix = file_suffix;
        }
    }
    environment_name(near != NULL ? near : "", out);
    return near != NULL;
}

static void environment_warn(struct config *config, char **environment)
{
    for (char **entry = environment; entry != NULL && *entry != NULL; entry++) {
        const char *equals = strchr(*entry, '=');
        if (strncmp(*entry, "MINIDB_", 7) != 0 || equals == NULL) {
            continue;
        }
        struct slice name = slice_make(*entry + 7, (size_t)(equals - *entry - 7));
        char known[ENV_NAME_MAX];
        const char *suffix = NULL;
        if (variable_meant(name, known, &suffix)) {
            buffer_printf(&config->warnings, "MINIDB_%.*s is not an option; did you mean %s%s?\n",
                          (int)name.size, name.data, known, suffix);
        }
    }
}

/* A byte order mark stays in a value that can hold one: without it the node would have another
 * secret than its cluster, or another directory than before. */
static bool file_value_assign(struct config *config, enum config_id id, const char *path,
                              struct slice value, struct buffer *error)
{
    struct slice shown = text_without_mark(value);
    size_t error_size = error->size;
    if (!config_assign(config, id, SOURCE_ENV, value, error)) {
        error->size = error_size;
        return config_assign(config, id, SOURCE_ENV, shown.size > 0 ? shown : value, error);
    }
    const struct config_option *option = config_option_at(id);
    bool works_as_shown = option->kind == CONFIG_PASSWORD && shown.size > 0 &&
                          id != CONFIG_ID_cluster_secret && id != CONFIG_ID_cluster_secret_also;
    if (shown.size < value.size && !works_as_shown) {
        buffer_printf(&config->warnings,
                      "%.512s begins with a byte order mark, which editors hide; it counts as "
                      "part of %s\n",
                      path, option->name);
    }
    return true;
}

/* An empty file is an error, as a secret that is missing must not pass in silence. */
static bool value_file_load(struct config *config, enum config_id id, const char *path,
                            struct buffer *error)
{
    struct buffer text = { 0 };
    struct slice value = { 0 };
    int status = config_text_read(path, &text);
    bool is_one_line = text_only_line(buffer_slice(&text), &value);
    while (value.size > 0 && value.data[value.size - 1] == '\r') {
        value.size--;
    }
    bool is_good = false;
    if (status < 0) {
        buffer_printf(error, "cannot read %.512s: %s", path, strerror(-status));
    } else if (!is_one_line || value.size == 0) {
        buffer_printf(error, "%.512s must hold the value on one line", path);
    } else {
        is_good = file_value_assign(config, id, path, value, error);
    }
    buffer_free(&text);
    return is_good;
}

static bool variable_load(struct config *config, enum config_id id, char **environment,
                          struct buffer *error)
{
    char name[ENV_NAME_MAX], file_name[ENV_NAME_MAX + sizeof(file_suffix)];
    environment_name(config_option_at(id)->name, name);
    (void)snprintf(file_name, sizeof(file_name), "%s%s", name, file_suffix);
    const char *value = environment_find(environment, name);
    const char *path = environment_find(environment, file_name);
    bool has_path = path != NULL && path[0] != '\0';
    if (value == NULL && !has_path) {
        return true;
    }
    buffer_printf(error, "environment variable %s: ", has_path ? file_name : name);
    if (has_path && value != NULL && value[0] != '\0') {
        buffer_printf(error, "%s is set too; keep one of them", name);
        return false;
    }
    if (has_path ? !value_file_load(config, id, path, error)
                 : !config_assign(config, id, SOURCE_ENV, slice_from(value), error)) {
        return false;
    }
    error->size = 0;
    return true;
}

static bool environment_load(struct config *config, char **environment, struct buffer *error)
{
    for (uint32_t id = 0; id < CONFIG_OPTIONS_COUNT; id++) {
        const struct config_option *option = config_option_at(id);
        bool is_read = option->kind != CONFIG_CONSTANT && (option->flags & CONFIG_IGNORED) == 0;
        if (is_read && !variable_load(config, id, environment, error)) {
            return false;
        }
    }
    environment_warn(config, environment);
    return true;
}

/* ── all of it ───────────────────────────────────────────────────────────────────────────────── */

/* The default that depends on another option. */
static void data_dir_derive(struct config *config)
{
    if (config->data_dir[0] == '\0') {
        struct buffer path = { 0 };
        struct buffer error = { 0 };
        buffer_printf(&path, "./data/%s", config->node_id);
        bool ok = config_value_set(config, CONFIG_ID_data_dir, buffer_slice(&path), &error);
        (void)ok; /* the name of a node is short */
        buffer_free(&path);
        buffer_free(&error);
    }
}

/* CONFIG SET refuses such patterns, but a node that has started with them before still starts. */
static void redeliver_warn(struct config *config)
{
    const char *trouble = key_patterns_trouble(slice_from(config->redeliver));
    if (trouble != NULL) {
        buffer_printf(&config->warnings,
                      "redeliver may protect no queue: %s; for example: " REDELIVER_EXAMPLE "\n",
                      trouble);
    }
}

static void databases_warn(struct config *config)
{
    if (config->databases > DATABASES_MAX) {
        buffer_printf(&config->warnings, "databases %u: there are at most %d, 0 to %d\n",
                      config->databases, DATABASES_MAX, DATABASES_MAX - 1);
    }
}

/* A file with wrong lines is told all that is wrong with it: also what they say together, with the
 * stronger sources. */
static void door_check(struct config *config, int argc, char **argv, char **environment,
                       struct buffer *error)
{
    struct buffer other = { 0 };
    bool is_read =
        environment_load(config, environment, &other) && flags_load(config, argc, argv, &other);
    config_redis_settle(config);
    if (is_read && !(config_may_be_guarded(config, &other) && config_check(config, &other))) {
        buffer_append_text(error, "\n");
        buffer_append_slice(error, buffer_slice(&other));
    }
    buffer_free(&other);
}

static bool has_meta_file(const struct config *config)
{
    bool is_there = false;
    for (unsigned i = 0; config->appendonly && i < DATA_DIR_COPIES; i++) {
        char path[PATH_MAX];
        (void)snprintf(path, sizeof(path), "%s/%s", config->data_dir, data_dir_copy_name(i));
        is_there |= access(path, F_OK) == 0;
    }
    return is_there;
}

enum config_outcome config_load(int argc, char **argv, char **environment, struct config *config,
                                struct buffer *error)
{
    config_defaults(config);
    const char *path = NULL;
    enum config_outcome outcome = flags_look(argc, argv, &path, error);
    if (outcome != CONFIG_SERVE && outcome != CONFIG_CHECK) {
        return outcome;
    }
    path = path != NULL ? path : environment_find(environment, "MINIDB_CONFIG");
    if (path != NULL && path[0] != '\0' && !config_file_load(config, path, error)) {
        door_check(config, argc, argv, environment, error);
        return CONFIG_BAD;
    }
    if (!environment_load(config, environment, error)) {
        return CONFIG_BAD;
    }
    if (!flags_load(config, argc, argv, error)) {
        return CONFIG_BAD_USAGE;
    }
    config_redis_settle(config);
    data_dir_derive(config);
    redeliver_warn(config);
    databases_warn(config);
    config_unix_socket_settle(config);
    /* The users in a data directory may have the password, which the node finds out. */
    bool is_left_to_node = outcome == CONFIG_SERVE && has_meta_file(config);
    return (is_left_to_node || config_may_be_guarded(config, error)) && config_check(config, error)
               ? outcome
               : CONFIG_BAD;
}
