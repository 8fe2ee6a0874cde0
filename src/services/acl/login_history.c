/*
 * login_history.c — see login_history.h.
 */
#include "services/acl/login_history.h"

#include "base/text.h"

#include <inttypes.h>

static const char *const prefixes[ACL_PARTS] = { "#had-user ", "#had-option " };

void acl_history_read(struct acl_history *out, struct slice list, enum acl_part part)
{
    size_t at = strlen(prefixes[part]);
    struct slice rest = acl_lines_with(list, prefixes[part]);
    out->count = 0;
    for (struct slice line; out->count < USER_HISTORY_MAX && acl_line_next(&rest, &line);) {
        size_t end = acl_line_head(line).size;
        uint64_t digest = 0;
        uint64_t revision = 0;
        if (end < line.size && text_to_u64(slice_make(line.data + at, end - at), &digest) &&
            text_to_u64(slice_make(line.data + end + 1, line.size - end - 1), &revision)) {
            out->items[out->count++] = (struct acl_history_item){ digest, (uint32_t)revision };
        }
    }
}

void acl_history_write(const struct acl_history *history, enum acl_part part, struct buffer *out)
{
    for (uint32_t i = 0; i < history->count; i++) {
        buffer_printf(out, "%s%" PRIu64 " %u\n", prefixes[part], history->items[i].digest,
                      history->items[i].revision);
    }
}

/* Returns the index of the digest, or the count if it is not there. */
static uint32_t place_of(const struct acl_history *history, uint64_t digest)
{
    uint32_t at = 0;
    while (at < history->count && history->items[at].digest != digest) {
        at++;
    }
    return at;
}

uint32_t acl_history_find(const struct acl_history *history, uint64_t digest)
{
    uint32_t at = place_of(history, digest);
    return at < history->count ? history->items[at].revision : 0;
}

uint32_t acl_history_find_lines(const struct acl_history *history, struct slice lines)
{
    uint32_t last = 0;
    for (struct slice line; acl_line_next(&lines, &line);) {
        uint32_t revision = acl_history_find(history, acl_line_digest(line));
        last = revision > last ? revision : last;
    }
    return last;
}

bool acl_history_has_had(const struct acl_history *history, struct slice line, uint32_t since)
{
    uint64_t digest = acl_line_digest(line);
    return acl_history_find(history, digest) > since || acl_history_find(history, ~digest) > since;
}

/* Returns the digest of the password in an option's line, which is the same for both options. */
static uint64_t password_digest(struct slice line)
{
    size_t at = acl_line_head(line).size;
    return acl_line_digest(slice_make(line.data + at, line.size - at));
}

bool acl_history_is_retired(const struct acl_history *history, struct slice line)
{
    return acl_history_find(history, password_digest(line)) > 0;
}

static void place_clear(struct acl_history *history, uint32_t at)
{
    if (at < history->count) {
        history->count--;
        memmove(history->items + at, history->items + at + 1,
                (history->count - at) * sizeof(*history->items));
    }
}

void acl_history_add(struct acl_history *history, uint64_t digest, uint32_t revision)
{
    uint32_t at = place_of(history, digest);
    place_clear(history, at == USER_HISTORY_MAX ? 0 : at);
    history->items[history->count++] = (struct acl_history_item){ digest, revision };
}

static bool locks_out(struct slice line)
{
    size_t at = acl_line_head(line).size;
    return at == line.size || slice_begins(slice_make(line.data + at, line.size - at), " off ");
}

void acl_history_add_lines(struct acl_history *history, struct slice lines, bool has_lockouts,
                           uint32_t revision)
{
    uint32_t added = 0;
    for (struct slice line; added < USER_HISTORY_MAX && acl_line_next(&lines, &line);) {
        if (has_lockouts || !locks_out(line)) {
            acl_history_add(history, acl_line_digest(line), revision);
            added++;
        }
    }
}

void acl_history_add_ends(struct acl_history *history, struct slice before, struct slice after,
                          uint32_t revision)
{
    uint32_t added = 0;
    for (struct acl_line_pair pair;
         added < USER_HISTORY_MAX && acl_line_pair_next(&before, &after, &pair);) {
        if (pair.before.size > 0 && !slice_equal(pair.before, pair.after) &&
            !locks_out(pair.before)) {
            acl_history_add(history, ~acl_line_digest(pair.before), revision);
            added++;
        }
    }
}

void acl_history_retire(struct acl_history *history, struct slice lines, uint32_t revision)
{
    for (struct slice line; acl_line_next(&lines, &line);) {
        acl_history_add(history, password_digest(line), revision);
    }
}

void acl_history_reinstate(struct acl_history *history, struct slice lines)
{
    for (struct slice line; acl_line_next(&lines, &line);) {
        place_clear(history, place_of(history, password_digest(line)));
    }
}
