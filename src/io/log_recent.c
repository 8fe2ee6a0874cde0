/*
 * log_recent.c — see log_recent.h.
 */
#include "io/log_recent.h"

#include "base/compiler.h"

#include <inttypes.h>
#include <stdio.h>

enum rank { ALERT, STORY, DETAIL };

static const struct row {
    const char *name, *page, *meaning;
    enum rank rank;
} rows[] = {
#define EVENT(name, rank, page, meaning) { #name, page, meaning, rank },
#include "io/log_events.def"
#undef EVENT
};

static bool is_public_text(const char *key)
{
    static const char *const keys[] = {
        "node",           "leader",          "state", "wrong", "on_purpose", "gaining",  "losing",
        "no_answer_from", "cluster_version", "group", "nodes", "by",         "successor"
    };
    for (size_t i = 0; i < ARRAY_COUNT(keys); i++) {
        if (strcmp(key, keys[i]) == 0) {
            return true;
        }
    }
    return false;
}

/* Formats a log field as "key=value " and returns its length, as snprintf does.  Returns 0 for a
 * field that the status page must not show. */
static int field_write(const struct log_field *field, char *to, size_t room)
{
    if (field->kind == LOG_FIELD_STR && is_public_text(field->key) && field->text.size > 0) {
        return snprintf(to, room, "%s=%.*s ", field->key, (int)field->text.size, field->text.data);
    }
    if (log_field_is_meta_group(field)) {
        return snprintf(to, room, "group=meta ");
    }
    bool is_number = field->kind == LOG_FIELD_U64 || field->kind == LOG_FIELD_I64;
    return is_number && strcmp(field->key, "incarnation") != 0
               ? snprintf(to, room, "%s=%" PRId64 " ", field->key, (int64_t)field->number)
               : 0;
}

void log_recent_add(struct log_recent *recent, uint64_t now_ms, enum log_level level,
                    const char *event, const struct log_field *fields)
{
    const struct row *row = rows;
    while (row < rows + ARRAY_COUNT(rows) && strcmp(row->name, event) != 0) {
        row++;
    }
    if (row == rows + ARRAY_COUNT(rows) || row->rank == DETAIL) {
        return;
    }
    const char *runbook = row->rank == ALERT ? row->page : NULL;
    struct log_recent_event added = { now_ms, 1, level, row->name, row->meaning, runbook, "" };
    size_t size = 0;
    for (; fields->kind != LOG_FIELD_END; fields++) {
        size_t more =
            (size_t)field_write(fields, added.details + size, sizeof(added.details) - size);
        size += size + more < sizeof(added.details) ? more : 0;
    }
    added.details[size > 0 ? size - 1 : 0] = '\0';
    struct log_recent_event *last = &recent->events[(recent->count - 1) % LOG_RECENT_MAX];
    if (recent->count > 0 && last->name == added.name &&
        strcmp(last->details, added.details) == 0) {
        last->time_ms = now_ms;
        last->times++;
    } else {
        recent->events[recent->count++ % LOG_RECENT_MAX] = added;
    }
}
