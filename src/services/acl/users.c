/*
 * users.c — see users.h.
 */
#include "services/acl/users.h"

#include "base/assert.h"
#include "base/mem.h"
#include "base/trim_bom_and_newlines.h"
#include "services/acl/default_user_passwords.h"
#include "services/acl/login_lines.h"
#include "services/common/admin_args.h"

static const char complete_word[] = "#complete";

/* Returns the index at which the named user is stored, or would be inserted.  A name that contains
 * a zero byte matches no user. */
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

struct acl_user *acl_users_default(const struct acl_users *users)
{
    struct acl_user *user = acl_users_find(users, slice_from("default"));
    ASSERT(user != NULL);
    return user;
}

/* Splits a line at white space, and returns the number of words.  As in Redis's ACL files there is
 * no quoting.  The caller frees *out_words. */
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

static void user_insert(struct acl_users *users, uint32_t at, struct acl_user *user)
{
    if ((users->count & (users->count - 1)) == 0) {
        /* The array doubles whenever the count reaches a power of two. */
        users->items =
            mem_realloc(users->items, (2 * (size_t)users->count + 1) * sizeof(struct acl_user *));
    }
    memmove(users->items + at + 1, users->items + at,
            (users->count++ - at) * sizeof(struct acl_user *));
    users->items[at] = user;
}

/* Returns a private copy of a shared user, and releases the reference to the original. */
static struct acl_user *user_unshare(struct acl_user *shared, const struct acl_table *table)
{
    struct acl_reading reading = { .table = table, .is_stored = true };
    struct acl_user *user = acl_user_new(slice_from(shared->name), &reading);
    struct buffer error = { 0 };
    struct slice *words = NULL;
    uint32_t count = line_split(buffer_slice(&shared->line), &words);
    bool is_read = acl_user_apply(user, &reading, words + 2, count - 2, &error);
    /* The same line was parsed successfully before. */
    ASSERT(is_read);
    mem_free(words);
    acl_user_release(shared);
    return user;
}

struct acl_user *acl_users_get(struct acl_users *users, const struct acl_reading *reading,
                               struct slice name)
{
    uint32_t at = place_of(users, name);
    if (acl_users_find(users, name) == NULL) {
        user_insert(users, at, acl_user_new(name, reading));
    } else if (users->items[at]->line.size > 0) {
        users->items[at] = user_unshare(users->items[at], reading->table);
    }
    return users->items[at];
}

bool acl_users_remove(struct acl_users *users, struct slice name)
{
    uint32_t at = place_of(users, name);
    if (acl_users_find(users, name) == NULL) {
        return false;
    }
    acl_user_release(users->items[at]);
    memmove(users->items + at, users->items + at + 1,
            (--users->count - at) * sizeof(struct acl_user *));
    return true;
}

void acl_users_free(struct acl_users *users)
{
    for (uint32_t i = 0; i < users->count; i++) {
        acl_user_release(users->items[i]);
    }
    mem_free(users->items);
    acl_words_clear(&users->revoked);
    *users = (struct acl_users){ .count = 0 };
}

/* Appends the user's line, without the passwords that only options have set. */
static void line_write(const struct acl_user *user, struct buffer *out)
{
    struct acl_user by_rules = *user;
    struct acl_word *words = mem_alloc((user->passwords.count + 1) * sizeof(*words));
    by_rules.passwords = (struct acl_words){ .items = words };
    for (uint32_t i = 0; i < user->passwords.count; i++) {
        if ((user->passwords.items[i].number & ACL_PASSWORD_BY_RULE) != 0) {
            words[by_rules.passwords.count++] = user->passwords.items[i];
        }
    }
    buffer_printf(out, "user %s", user->name);
    acl_user_write(&by_rules, out);
    mem_free(words);
}

void acl_users_write(const struct acl_users *users, struct buffer *out)
{
    for (uint32_t i = 0; i < users->count; i++) {
        const struct acl_user *user = users->items[i];
        if (user->line.size > 0) {
            buffer_append_slice(out, buffer_slice(&user->line));
        } else {
            line_write(user, out);
        }
        buffer_append_byte(out, '\n');
    }
    if (users->is_complete) {
        acl_option_lines_write(&acl_users_default(users)->passwords, out);
        acl_line_append(out, slice_from(complete_word));
        return;
    }
    for (uint32_t i = 0; i < users->revoked.count; i++) {
        buffer_printf(out, "#revoked %s\n", users->revoked.items[i].text);
    }
}

bool acl_list_is_complete(struct slice text)
{
    return acl_lines_with(text, complete_word).size > 0;
}

bool acl_users_fit(const struct acl_users *users, size_t size, struct buffer *error)
{
    if (users->count > USERS_MAX) {
        buffer_printf(error, "there would be more than %d users", USERS_MAX);
        return false;
    }
    for (uint32_t i = 0; i < users->count && size > USERS_BYTES_MAX; i++) {
        /* "off" is one byte longer than "on", and that byte does not count towards the limit. */
        size -= !users->items[i]->is_on;
    }
    if (size > USERS_BYTES_MAX) {
        buffer_printf(error, "the rules of all users together would take more than %d bytes",
                      USERS_BYTES_MAX);
    }
    return size <= USERS_BYTES_MAX;
}

/* ── reading ─────────────────────────────────────────────────────────────────────────────────── */

struct reader {
    struct acl_users *users;
    const struct acl_reading *reading;
    /* The previous set of users, whose unchanged users are reused, or NULL. */
    const struct acl_users *known;
    /* The index in `known` of the user whose line is expected next. */
    uint32_t known_at;
};

/* Reads a line that begins with '#'.  In an operator's file nearly all of them are comments. */
static bool remark_read(struct reader *reader, struct slice line, const struct slice *words,
                        uint32_t count, struct buffer *why)
{
    struct acl_users *users = reader->users;
    if (count == 2 && slice_equal(words[0], slice_from("#revoked")) && acl_is_hash(words[1])) {
        (void)acl_words_add(&users->revoked, words[1], 0);
    }
    if (!reader->reading->is_stored) {
        return true;
    }
    users->is_complete |= slice_equal(line, slice_from(complete_word));
    struct acl_user *user = acl_users_find(users, slice_from("default"));
    if (slice_equal(words[0], slice_from("#option")) &&
        (user == NULL || !acl_option_line_read(user, line))) {
        buffer_append_text(why, "the line of an option is malformed");
        return false;
    }
    return true;
}

static bool words_read(struct reader *reader, struct slice line, const struct slice *words,
                       uint32_t count, struct buffer *why)
{
    struct acl_users *users = reader->users;
    if (count == 0 || words[0].data[0] == '#') {
        return count == 0 || remark_read(reader, line, words, count, why);
    }
    if (count < 2 || !slice_equal_nocase(words[0], "user") || !acl_name_is_good(words[1])) {
        buffer_append_text(why, "should start with user keyword followed by the username");
        return false;
    }
    if (acl_users_find(users, words[1]) != NULL) {
        buffer_printf(why, "Duplicate user '%.*s' found", ADMIN_QUOTED(words[1]));
        return false;
    }
    if (!reader->reading->is_stored && line.size > USER_LINE_BYTES_MAX) {
        buffer_printf(why, "the line has more than %d bytes", USER_LINE_BYTES_MAX);
        return false;
    }
    struct acl_user *user = acl_users_get(users, reader->reading, words[1]);
    if (reader->known != NULL) {
        reader->known_at =
            place_of(reader->known, words[1]) + (acl_users_find(reader->known, words[1]) != NULL);
        if (strcmp(user->name, "default") != 0) {
            /* The user `default` is never shared, because default_user_passwords.c changes it in
             * place. */
            buffer_append_slice(&user->line, line);
        }
    }
    return acl_users_fit(users, 0, why) &&
           acl_user_apply(user, reader->reading, words + 2, count - 2, why);
}

/* Reuses the next user of the previous set if `line` is that user's unchanged line.  Returns false
 * if the line has to be parsed. */
static bool line_share(struct reader *reader, struct slice line)
{
    struct acl_users *users = reader->users;
    if (reader->known == NULL || reader->known_at == reader->known->count || line.size == 0) {
        return false;
    }
    struct acl_user *user = reader->known->items[reader->known_at];
    if (!slice_equal(line, buffer_slice(&user->line)) ||
        (users->count > 0 && strcmp(users->items[users->count - 1]->name, user->name) >= 0)) {
        return false;
    }
    reader->known_at++;
    user->references++;
    user_insert(users, users->count, user);
    return true;
}

static bool line_read(struct reader *reader, struct slice line, struct buffer *why)
{
    if (line_share(reader, line)) {
        return true;
    }
    struct slice *words = NULL;
    uint32_t count = line_split(line, &words);
    bool is_good = words_read(reader, line, words, count, why);
    mem_free(words);
    return is_good;
}

static bool text_read(struct reader *reader, struct slice text, const char *origin,
                      struct buffer *error)
{
    struct buffer why = { 0 };
    struct acl_users *out = reader->users;
    *out = (struct acl_users){ .count = 0 };
    size_t at = text.size - text_without_mark(text).size;
    for (uint32_t number = 1; at < text.size; number++) {
        const char *end = memchr(text.data + at, '\n', text.size - at);
        size_t size = end != NULL ? (size_t)(end - text.data) - at : text.size - at;
        if (!line_read(reader, slice_make(text.data + at, size), &why)) {
            buffer_printf(error, "%s:%u: %.*s", origin, number, (int)why.size, why.data);
            buffer_free(&why);
            acl_users_free(out);
            return false;
        }
        at += size + 1;
    }
    out->omits_default = acl_users_find(out, slice_from("default")) == NULL;
    if (out->omits_default &&
        !line_read(reader, slice_from("user default on nopass ~* &* +@all"), error)) {
        acl_users_free(out);
        return false;
    }
    return true;
}

bool acl_users_read(struct acl_users *out, const struct acl_reading *reading, struct slice text,
                    const char *origin, struct buffer *error)
{
    struct reader reader = { .users = out, .reading = reading };
    return text_read(&reader, text, origin, error);
}

bool acl_users_read_stored(struct acl_users *out, const struct acl_table *table, struct slice text,
                           const struct acl_users *known, struct buffer *error)
{
    struct acl_reading reading = { .table = table, .is_stored = true };
    struct reader reader = { .users = out, .reading = &reading, .known = known };
    return text_read(&reader, text, "stored users", error);
}
