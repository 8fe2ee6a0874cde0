/*
 * uncovered_lists.c — see uncovered_lists.h.
 */
#include "request/common/uncovered_lists.h"

#include "request/common/redeliver_coverage.h"

#include <string.h>

static struct slice name_of(const struct uncovered_list *list)
{
    return slice_make(list->name, list->size);
}

static bool ends_in(struct slice name, const char *suffix)
{
    size_t size = strlen(suffix);
    return name.size >= size && memcmp(name.data + name.size - size, suffix, size) == 0;
}

/* Returns true for a list that is known to hold no jobs: Laravel waits for one only to be woken,
 * Celery for its workers' answers, and `minidb-cli verify` has one for each run. */
static bool holds_no_jobs(struct slice bare)
{
    bare.size -= coverage_priority_size(bare);
    return slice_begins(bare, "minidb-verify:") || ends_in(bare, ":notify") ||
           ends_in(bare, ".pidbox");
}

void uncovered_lists_note(struct uncovered_lists *lists, struct slice bare, bool is_covered)
{
    if ((is_covered && lists->count == 0) || bare.size == 0 ||
        bare.size > UNCOVERED_NAME_BYTES_MAX || holds_no_jobs(bare)) {
        return;
    }
    struct uncovered_list fresh = { .waits = 1, .size = (uint32_t)bare.size };
    slice_copy(fresh.name, bare);
    if (coverage_priority_size(bare) > 0) {
        fresh.name[fresh.size - 1] = '0';
    }
    struct uncovered_list *rarest = lists->items;
    for (struct uncovered_list *at = lists->items; at < lists->items + lists->count; at++) {
        if (slice_equal(name_of(at), name_of(&fresh))) {
            at->waits++;
            if (is_covered) {
                *at = lists->items[--lists->count];
            }
            return;
        }
        rarest = at->waits < rarest->waits ? at : rarest;
    }
    if (is_covered) {
        return;
    }
    if (lists->count < UNCOVERED_LISTS_MAX) {
        lists->items[lists->count++] = fresh;
    } else {
        /* The newcomer inherits the count, or the next one would always push it out again. */
        fresh.waits += rarest->waits;
        *rarest = fresh;
    }
}

/* Appends a pattern that matches the name.  A byte that cannot be typed becomes a `?`. */
static void pattern_write(struct slice name, struct buffer *out)
{
    size_t priority_size = coverage_priority_size(name);
    if (slice_equal(name, slice_from("none"))) {
        buffer_append_text(out, "[n]one");
        return;
    }
    for (size_t i = 0; i < name.size - priority_size; i++) {
        char byte = name.data[i];
        if ((unsigned char)byte <= ' ' || (unsigned char)byte > '~' || byte == '`') {
            buffer_append_byte(out, '?');
        } else {
            buffer_printf(out, "%s%c", strchr("*?[]\\,;\"'", byte) != NULL ? "\\" : "", byte);
        }
    }
    buffer_append_text(out, priority_size > 0 ? "??[0-9]" : "");
}

uint32_t uncovered_lists_write(const struct uncovered_lists *lists, const char *patterns,
                               struct buffer *out)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < lists->count; i++) {
        struct slice name = name_of(&lists->items[i]);
        if (coverage_of(patterns, name, /* is_list= */ true).source == COVERED_NOT) {
            buffer_append_text(out, count++ > 0 ? " " : "");
            pattern_write(name, out);
        }
    }
    return count;
}
