/*
 * config_redis.c — see config_redis.h.
 */
#include "config/config_redis.h"

#include "config/config.h"

#include <stdio.h>

enum reason {
#define REASON(id, text) REASON_##id,
#define WITHOUT(reason, name, like_here)
#define VALUES(reason, name, values)
#define REFUSED(name, harmless, text)
#include "config/config_redis.def"
    REASONS_COUNT
};

static const char *const reasons[] = {
#define REASON(id, text) text,
#define WITHOUT(reason, name, like_here)
#define VALUES(reason, name, values)
#define REFUSED(name, harmless, text)
#include "config/config_redis.def"
};

enum row_kind { ROW_WITHOUT, ROW_VALUES, ROW_REFUSED };

struct row {
    enum row_kind kind;
    enum reason reason;
    const char *name;
    /* The values from the setting's row in config_redis.def, separated by '|'. */
    const char *values;
    const char *refusal;
};

static const struct row rows[] = {
#define REASON(id, text)
#define WITHOUT(reason, name, like_here) { ROW_WITHOUT, REASON_##reason, name, like_here, NULL },
#define VALUES(reason, name, values) { ROW_VALUES, REASON_##reason, name, values, NULL },
#define REFUSED(name, harmless, text) { ROW_REFUSED, REASONS_COUNT, name, harmless, text },
#include "config/config_redis.def"
};
static_assert(ARRAY_COUNT(rows) <= CONFIG_REDIS_ROWS_MAX, "there is a note for every row");

/* Returns true if `value` is in the '|'-separated `list`, ignoring case. */
static bool is_among(struct slice value, const char *list)
{
    if (value.size == 0) {
        return list[0] == '\0';
    }
    for (;;) {
        size_t size = strcspn(list, "|");
        if (size == value.size && strncasecmp(list, value.data, size) == 0) {
            return true;
        }
        if (list[size] == '\0') {
            return false;
        }
        list += size + 1;
    }
}

enum config_redis_outcome config_redis_take(struct config_redis_notes *notes, struct slice name,
                                            struct slice value, struct buffer *error)
{
    for (size_t i = 0; i < ARRAY_COUNT(rows); i++) {
        const struct row *row = &rows[i];
        if (!config_name_equal(name, row->name)) {
            continue;
        }
        bool is_listed = is_among(value, row->values);
        if (row->kind == ROW_REFUSED && !is_listed) {
            buffer_append_text(error, row->refusal);
            return CONFIG_REDIS_REFUSED;
        }
        if (row->kind == ROW_VALUES && !is_listed) {
            return CONFIG_REDIS_UNKNOWN;
        }
        notes->has[i] |= is_listed == (row->kind == ROW_VALUES) && row->kind != ROW_REFUSED;
        return CONFIG_REDIS_TAKEN;
    }
    return CONFIG_REDIS_UNKNOWN;
}

void config_redis_note(struct config_redis_notes *notes, const char *name)
{
    for (size_t i = 0; i < ARRAY_COUNT(rows); i++) {
        notes->has[i] |= strcmp(rows[i].name, name) == 0;
    }
}

static void text_keep(char *to, size_t size, struct slice value)
{
    (void)snprintf(to, size, "%.*s", (int)value.size, value.size > 0 ? value.data : "");
}

void config_redis_paths_note(struct config_redis_paths *paths, struct slice name,
                             struct slice value)
{
    if (config_name_equal(name, "dir")) {
        text_keep(paths->dir, sizeof(paths->dir), value);
    } else if (config_name_equal(name, "dbfilename")) {
        text_keep(paths->dump, sizeof(paths->dump), value);
    } else if (config_name_equal(name, "appendfilename")) {
        text_keep(paths->log, sizeof(paths->log), value);
    } else if (config_name_equal(name, "appenddirname")) {
        text_keep(paths->log_folder, sizeof(paths->log_folder), value);
    } else if (config_name_equal(name, "appendonly")) {
        paths->is_log_off = slice_equal_nocase(value, "no");
    }
}

static void notes_list(const struct config_redis_notes *notes, struct buffer *out)
{
    size_t start = out->size;
    for (int reason = 0; reason < REASONS_COUNT; reason++) {
        bool has_names = false;
        for (size_t i = 0; i < ARRAY_COUNT(rows); i++) {
            if (notes->has[i] && (int)rows[i].reason == reason) {
                buffer_append_text(out, out->size == start
                                            ? "Settings of Redis that have no effect "
                                              "here:\n"
                                            : "");
                buffer_printf(out, "%s%s", has_names ? ", " : "  ", rows[i].name);
                has_names = true;
            }
        }
        if (has_names) {
            buffer_printf(out, ": %s\n", reasons[reason]);
        }
    }
}

/* Returns true if the file says `appendonly no`, but Redis would have taken snapshots. */
static bool relies_on_snapshots(const struct config *config)
{
    return !config->appendonly && config->source[CONFIG_ID_appendonly] == SOURCE_FILE &&
           !config->redis.saves_nothing;
}

/* Redis obeys `appendfsync` only with `appendonly yes`, which is not its default.  So the
 * `everysec` of a stock redis.conf is nobody's choice. */
bool config_redis_ignores_sync(const struct config *config)
{
    bool is_log_unasked =
        config->source[CONFIG_ID_appendonly] == SOURCE_DEFAULT || relies_on_snapshots(config);
    return config->redis.is_of_redis && is_log_unasked &&
           config->source[CONFIG_ID_appendfsync] == SOURCE_FILE &&
           config->appendfsync != AOF_SYNC_ALWAYS;
}

void config_redis_settle(struct config *config)
{
    if (config_redis_ignores_sync(config)) {
        config->appendfsync = AOF_SYNC_ALWAYS;
        config_redis_note(&config->redis.notes, "appendfsync");
    }
    if (relies_on_snapshots(config)) {
        config->appendonly = true;
        config_redis_note(&config->redis.notes, "appendonly");
    }
    notes_list(&config->redis.notes, &config->warnings);
}
