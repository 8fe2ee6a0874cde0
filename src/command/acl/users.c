/*
 * users.c — see users.h.
 */
#include "command/acl/users.h"

#include "base/assert.h"
#include "base/mem.h"
#include "command/admin/admin.h"

/* Where the name stands, or would.  One with a zero in it is found nowhere. */
static uint32_t place_of(const struct acl_users *users, struct slice name)
{
    uint32_t low = 0;
    uint32_t high = users->count;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        const char *other = users->items[middle]->name;
        if (strncmp(other, name.data, name.size) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

struct acl_user *acl_users_find(const struct acl_users *users, struct slice name)
{
    uint32_t at = place_of(users, name);
    bool is_there = at < users->count && slice_equal(slice_from(users->items[at]->name), name);
    return is_there ? users->items[at] : NULL;
}

struct acl_user *acl_users_get(struct acl_users *users, const struct acl_reading *reading,
                               struct slice name)
{
    uint32_t at = place_of(users, name);
    if (acl_users_find(users, name) == NULL) {
        users->items = mem_realloc(users->items, (users->count + 1) * sizeof(struct acl_user *));
        memmove(users->items + at + 1, users->items + at,
                (users->count++ - at) * sizeof(struct acl_user *));
        users->items[at] = acl_user_new(name, reading);
    }
    return users->items[at];
}

bool acl_users_remove(struct acl_users *users, struct slice name)
{
    uint32_t at = place_of(users, name);
    if (acl_users_find(users, name) == NULL) {
        return false;
    }
    acl_user_free(users->items[at]);
    memmove(users->items + at, users->items + at + 1,
            (--users->count - at) * sizeof(struct acl_user *));
    return true;
}

void acl_users_free(struct acl_users *users)
{
    for (uint32_t i = 0; i < users->count; i++) {
        acl_user_free(users->items[i]);
    }
    mem_free(users->items);
    acl_words_clear(&users->revoked);
    *users = (struct acl_users){ .count = 0 };
}

void acl_users_write(const struct acl_users *users, struct buffer *out)
{
    for (uint32_t i = 0; i < users->count; i++) {
        buffer_printf(out, "user %s", users->items[i]->name);
        acl_user_write(users->items[i], out);
        buffer_append_byte(out, '\n');
    }
    for (uint32_t i = 0; i < users->revoked.count; i++) {
        buffer_printf(out, "#revoked %s\n", users->revoked.items[i].text);
    }
}

/* ── reading ─────────────────────────────────────────────────────────────────────────────────── */

/* Words have no quotes, as in Redis's ACL files.  The caller frees them. */
static uint32_t line_split(struct slice line, struct slice **out_words)
{
    struct slice *words = mem_alloc((line.size / 2 + 1) * sizeof(*words));
    uint32_t count = 0;
    for (size_t at = 0; at < line.size; at++) {
        size_t start = at;
        while (at < line.size && line.data[at] != ' ' && line.data[at] != '\t' &&
               line.data[at] != '\r') {
            at++;
        }
        if (at > start) {
            words[count++] = slice_make(line.data + start, at - start);
        }
    }
    *out_words = words;
    return count;
}

static bool words_read(struct acl_users *users, const struct acl_reading *reading,
                       const struct slice *words, uint32_t count, struct buffer *why)
{
    if (count == 2 && slice_equal(words[0], slice_from("#revoked")) && acl_is_hash(words[1])) {
        (void)acl_words_add(&users->revoked, words[1], 0);
    }
    if (count == 0 || words[0].data[0] == '#') {
        return true;
    }
    if (count < 2 || !slice_equal_nocase(words[0], "user") || !acl_name_is_good(words[1])) {
        buffer_append_text(why, "should start with user keyword followed by the username");
        return false;
    }
    if (acl_users_find(users, words[1]) != NULL) {
        buffer_printf(why, "Duplicate user '%.*s' found", ADMIN_QUOTED(words[1]));
        return false;
    }
    return acl_user_apply(acl_users_get(users, reading, words[1]), reading, words + 2, count - 2,
                          why);
}

static bool line_read(struct acl_users *users, const struct acl_reading *reading, struct slice line,
                      struct buffer *why)
{
    struct slice *words = NULL;
    uint32_t count = line_split(line, &words);
    bool is_good = words_read(users, reading, words, count, why);
    mem_free(words);
    return is_good;
}

bool acl_users_read(struct acl_users *out, const struct acl_reading *reading, struct slice text,
                    const char *origin, struct buffer *error)
{
    static const char mark[] = "\xEF\xBB\xBF"; /* of UTF-8, as some editors write it */
    struct buffer why = { 0 };
    *out = (struct acl_users){ .count = 0 };
    size_t at = text.size >= 3 && memcmp(text.data, mark, 3) == 0 ? 3 : 0;
    for (uint32_t number = 1; at < text.size; number++) {
        const char *end = memchr(text.data + at, '\n', text.size - at);
        size_t size = end != NULL ? (size_t)(end - text.data) - at : text.size - at;
        if (!line_read(out, reading, slice_make(text.data + at, size), &why)) {
            buffer_printf(error, "%s:%u: %.*s", origin, number, (int)why.size, why.data);
            buffer_free(&why);
            acl_users_free(out);
            return false;
        }
        at += size + 1;
    }
    if (acl_users_find(out, slice_from("default")) == NULL) {
        bool is_read =
            line_read(out, reading, slice_from("user default on nopass ~* &* +@all"), &why);
        ASSERT(is_read);
    }
    return true;
}
