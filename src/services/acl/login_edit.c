/*
 * login_edit.c — see login_edit.h.
 */
#include "services/acl/login_edit.h"

#include "base/wire_reader.h"
#include "services/acl/default_user_passwords.h"
#include "services/acl/login_history.h"

#define FIRST_HEAD "#option requirepass"
#define SECOND_HEAD "#option requirepass-also"

void acl_edit_encode(const struct acl_edit *edit, struct buffer *out)
{
    buffer_append_varint(out, edit->kind);
    for (enum acl_part part = 0; part < ACL_PARTS; part++) {
        buffer_append_varint(out, edit->since[part]);
        buffer_append_sized(out, edit->lines[part]);
    }
    buffer_append_varint(out, edit->file_digest);
    buffer_append_sized(out, edit->own_default);
    buffer_append_sized(out, edit->own_options);
}

bool acl_edit_decode(struct slice bytes, struct acl_edit *out)
{
    struct wire wire = wire_of(bytes);
    out->kind = (enum acl_edit_kind)wire_below(&wire, ACL_EDIT_KINDS);
    for (enum acl_part part = 0; part < ACL_PARTS; part++) {
        out->since[part] = wire_below(&wire, UINT32_MAX);
        out->lines[part] = wire_text(&wire);
    }
    out->file_digest = wire_number(&wire);
    out->own_default = wire_text(&wire);
    out->own_options = wire_text(&wire);
    return !wire.has_failed && wire.left.size == 0;
}

bool acl_edit_sets_password(const struct acl_edit *edit)
{
    return edit != NULL && edit->kind == ACL_EDIT_CONFIG &&
           slice_begins(edit->lines[ACL_PART_OPTIONS], FIRST_HEAD " ");
}

bool acl_edit_sets_only_second(const struct acl_edit *edit)
{
    return slice_begins(edit->lines[ACL_PART_OPTIONS], SECOND_HEAD " ");
}

/* ── news ────────────────────────────────────────────────────────────────────────────────────── */

static void unseen_append(const struct acl_edit *edit, struct slice list, enum acl_part part,
                          struct buffer *out)
{
    struct acl_history history;
    struct slice lines = edit->lines[part];
    uint32_t since = edit->since[part];
    acl_history_read(&history, list, part);
    /* The history cannot hold each line of a large edit or file, but it knows them as a whole. */
    if (part == ACL_PART_USERS && (acl_history_find(&history, edit->file_digest) > since ||
                                   acl_history_find(&history, acl_line_digest(lines)) > since)) {
        return;
    }
    for (struct slice line; acl_line_next(&lines, &line);) {
        /* A password that a command has ended may have leaked, and old files may return. */
        bool is_retired = part == ACL_PART_OPTIONS && acl_history_is_retired(&history, line);
        if (!is_retired && !acl_history_has_had(&history, line, since)) {
            acl_line_append(out, line);
        }
    }
}

/* Returns the first line that begins with `prefix`, or an empty one. */
static struct slice line_find(struct slice text, const char *prefix)
{
    struct slice line;
    text = acl_lines_with(text, prefix);
    (void)acl_line_next(&text, &line);
    return line;
}

/* Returns true if the list has this line of requirepass, and waits for the last step of the change
 * that brought it.  Its requirepass-also then came with that line, or was requirepass before.  Any
 * other begins the next change. */
static bool awaits_last_step(struct slice list, struct slice first)
{
    struct slice second = line_find(list, SECOND_HEAD " ");
    if (second.size == 0 || !slice_equal(first, line_find(list, FIRST_HEAD " "))) {
        return false;
    }
    CLEANUP(buffer_free) struct buffer as_first = { 0 };
    buffer_append_text(&as_first, FIRST_HEAD);
    buffer_append(&as_first, second.data + strlen(SECOND_HEAD), second.size - strlen(SECOND_HEAD));
    struct acl_history history;
    acl_history_read(&history, list, ACL_PART_OPTIONS);
    uint32_t revision = acl_history_find_lines(&history, first);
    return acl_history_find_lines(&history, slice_from(SECOND_HEAD)) < revision &&
           (acl_history_find_lines(&history, second) == revision ||
            acl_history_has_had(&history, buffer_slice(&as_first), 0));
}

/* Files that have got another requirepass, and have no requirepass-also, end the cluster's.  They
 * may never have had it, because a command can have set it. */
static bool ends_second(const struct acl_edit *edit, struct slice list, struct slice news)
{
    struct slice first = line_find(edit->lines[ACL_PART_OPTIONS], FIRST_HEAD " ");
    return first.size > 0 && line_find(edit->own_options, SECOND_HEAD).size == 0 &&
           line_find(news, SECOND_HEAD).size == 0 &&
           (news.size > 0 || awaits_last_step(list, first));
}

void acl_edit_news(const struct acl_edit *edit, struct slice list, struct acl_lines *out)
{
    struct buffer *users = &out->parts[ACL_PART_USERS];
    struct buffer *options = &out->parts[ACL_PART_OPTIONS];
    if (edit->kind == ACL_EDIT_CONFIG) {
        buffer_append_slice(options, edit->lines[ACL_PART_OPTIONS]);
        return;
    }
    if (edit->kind == ACL_EDIT_LOAD) {
        acl_lines_diff(acl_lines_part(list, ACL_PART_USERS), edit->lines[ACL_PART_USERS], users);
        return;
    }
    unseen_append(edit, list, ACL_PART_USERS, users);
    if (edit->own_options.size > 0 && acl_lines_with(list, "user default on nopass ").size > 0) {
        /* Whoever starts a node with requirepass relies on it, whatever was there before. */
        buffer_append_slice(options, edit->own_options);
    } else {
        unseen_append(edit, list, ACL_PART_OPTIONS, options);
        if (ends_second(edit, list, buffer_slice(options))) {
            acl_line_append(options, slice_from(SECOND_HEAD));
        }
    }
}

/* ── applying ────────────────────────────────────────────────────────────────────────────────── */

/* Appends the users' lines after these changes, and returns the change of `default`, which may be
 * empty.  That user keeps its line if the change removes it. */
static struct slice lines_patch(struct slice lines, struct slice changes, struct buffer *out)
{
    struct slice of_default = slice_from("");
    for (struct acl_line_pair pair; acl_line_pair_next(&lines, &changes, &pair);) {
        bool is_default = acl_line_is_default(pair.head);
        of_default = is_default ? pair.after : of_default;
        if (!acl_line_is_removal(pair.after)) {
            acl_line_append(out, pair.after.size > 0 ? pair.after : pair.before);
        } else if (is_default) {
            acl_line_append(out, pair.before);
        }
    }
    return of_default;
}

static bool has_new_password(const struct acl_user *user, const struct acl_words *before)
{
    for (uint32_t i = 0; i < user->passwords.count; i++) {
        if (acl_words_find(before, acl_word_text(&user->passwords.items[i])) == NULL) {
            return true;
        }
    }
    return false;
}

/* Completes the passwords of `user`, which so far has those of its line.  `change` is what the news
 * say of that line. */
static bool passwords_change(const struct acl_edit *edit, struct slice change, struct slice options,
                             const struct acl_words *before, struct acl_user *user)
{
    if (acl_line_is_removal(change)) {
        acl_words_clear(&user->passwords);
    }
    /* Where the files have no requirepass, a line with a new password names all that are meant. */
    if (edit->own_options.size > 0 || !has_new_password(user, before)) {
        acl_passwords_add(user, before, ~(uint32_t)ACL_PASSWORD_BY_RULE);
    }
    if (!acl_options_change(user, options, edit->own_default)) {
        return false;
    }
    if (user->passwords.count == 0 && before->count > 0) {
        if (edit->kind == ACL_EDIT_CONFIG && slice_begins(options, FIRST_HEAD "\n")) {
            user->needs_no_password = true;
        } else {
            acl_passwords_add(user, before, UINT32_MAX);
        }
    }
    return true;
}

bool acl_edit_apply(const struct acl_edit *edit, const struct acl_lines *news,
                    const struct acl_table *table, const struct acl_users *before,
                    struct acl_users *out, struct buffer *error)
{
    CLEANUP(buffer_free) struct buffer list = { 0 };
    CLEANUP(buffer_free) struct buffer patched = { 0 };
    acl_users_write(before, &list);
    struct slice change = lines_patch(acl_lines_part(buffer_slice(&list), ACL_PART_USERS),
                                      buffer_slice(&news->parts[ACL_PART_USERS]), &patched);
    if (!acl_users_read_stored(out, table, buffer_slice(&patched), before, error)) {
        return false;
    }
    out->is_complete = true;
    if (!passwords_change(edit, change, buffer_slice(&news->parts[ACL_PART_OPTIONS]),
                          &acl_users_default(before)->passwords, acl_users_default(out))) {
        buffer_append_text(error, "the line of an option is malformed");
        acl_users_free(out);
        return false;
    }
    return true;
}

/* ── remembering ─────────────────────────────────────────────────────────────────────────────── */

void acl_edit_remember(const struct acl_edit *edit, const struct acl_lines *news,
                       struct slice before, uint32_t revision, struct buffer *text)
{
    for (enum acl_part part = 0; part < ACL_PARTS; part++) {
        CLEANUP(buffer_free) struct buffer changes = { 0 };
        struct acl_history history;
        struct slice old_lines = acl_lines_part(before, part);
        struct slice new_lines = acl_lines_part(buffer_slice(text), part);
        acl_history_read(&history, before, part);
        bool is_command = edit == NULL || edit->kind != ACL_EDIT_FILES;
        if (is_command) {
            acl_history_add_ends(&history, old_lines, new_lines, revision);
        }
        if (part == ACL_PART_OPTIONS) {
            acl_history_retire(&history, is_command ? old_lines : slice_from(""), revision);
            acl_history_reinstate(&history, new_lines);
        }
        acl_lines_diff(old_lines, new_lines, &changes);
        acl_history_add_lines(&history, buffer_slice(&changes), /* has_lockouts= */ false,
                              revision);
        if (edit != NULL) {
            acl_history_add_lines(&history, buffer_slice(&news->parts[part]),
                                  /* has_lockouts= */ true, revision);
        }
        if (edit != NULL && part == ACL_PART_USERS &&
            (edit->kind == ACL_EDIT_LOAD || news->parts[part].size > 0)) {
            acl_history_add(&history, acl_line_digest(edit->lines[part]), revision);
        }
        acl_history_write(&history, part, text);
    }
}
