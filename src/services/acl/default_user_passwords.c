/*
 * default_user_passwords.c — see default_user_passwords.h.
 */
#include "services/acl/default_user_passwords.h"

#include "base/trim_bom_and_newlines.h"
#include "services/acl/login_lines.h"

static const char prefix[] = "#option ";

const char *acl_option_name(enum acl_option option)
{
    return option == ACL_REQUIREPASS ? "requirepass" : "requirepass-also";
}

/* ── lines ───────────────────────────────────────────────────────────────────────────────────── */

/* Appends the option's line.  `second` may be NULL, and then `first` too.  Two hashes are sorted,
 * so that equal passwords give equal lines. */
static void line_write(enum acl_option option, const char *first, const char *second,
                       struct buffer *out)
{
    bool swaps = second != NULL && memcmp(first, second, ACL_HASH_DIGITS) > 0;
    const char *hashes[] = { swaps ? second : first, swaps ? first : second };
    buffer_printf(out, "%s%s", prefix, acl_option_name(option));
    for (size_t i = 0; i < ARRAY_COUNT(hashes) && hashes[i] != NULL; i++) {
        buffer_append_byte(out, ' ');
        buffer_append(out, hashes[i], ACL_HASH_DIGITS);
    }
    buffer_append_byte(out, '\n');
}

void acl_option_line_write(enum acl_option option, struct slice password, struct buffer *out)
{
    struct slice shown = text_without_mark(password);
    char hashes[2][ACL_HASH_DIGITS];
    acl_password_hash(password, hashes[0]);
    acl_password_hash(shown, hashes[1]);
    line_write(option, password.size > 0 ? hashes[0] : NULL,
               shown.size > 0 && shown.size < password.size ? hashes[1] : NULL, out);
}

void acl_option_lines_write(const struct acl_words *passwords, struct buffer *out)
{
    for (enum acl_option option = 0; option < ACL_OPTIONS; option++) {
        const char *hashes[2] = { NULL, NULL };
        for (uint32_t i = 0; i < passwords->count; i++) {
            if ((passwords->items[i].number & acl_option_bit(option)) != 0) {
                hashes[hashes[0] != NULL] = passwords->items[i].text;
            }
        }
        if (hashes[0] != NULL) {
            line_write(option, hashes[0], hashes[1], out);
        }
    }
}

/* Returns the option of the line, or ACL_OPTIONS if it names none. */
static enum acl_option option_of(struct slice line)
{
    struct slice head = acl_line_head(line);
    if (!slice_begins(head, prefix)) {
        return ACL_OPTIONS;
    }
    struct slice name = slice_make(head.data + strlen(prefix), head.size - strlen(prefix));
    enum acl_option option = 0;
    while (option < ACL_OPTIONS && !slice_equal(name, slice_from(acl_option_name(option)))) {
        option++;
    }
    return option;
}

bool acl_option_line_read(struct acl_user *user, struct slice line)
{
    enum { WORD_BYTES = 1 + ACL_HASH_DIGITS };
    enum acl_option option = option_of(line);
    size_t at = acl_line_head(line).size;
    bool is_good = option != ACL_OPTIONS && (line.size - at) % WORD_BYTES == 0 &&
                   (line.size - at) / WORD_BYTES <= 2;
    for (; is_good && at < line.size; at += WORD_BYTES) {
        struct slice hash = slice_make(line.data + at + 1, ACL_HASH_DIGITS);
        is_good = acl_is_hash(hash);
        (void)acl_words_add(&user->passwords, hash, acl_option_bit(option));
        user->needs_no_password = false;
    }
    return is_good;
}

/* ── changes ─────────────────────────────────────────────────────────────────────────────────── */

/* Removes the passwords that neither a rule nor an option sets any more. */
static void unset_remove(struct acl_words *passwords)
{
    for (uint32_t i = passwords->count; i-- > 0;) {
        if (passwords->items[i].number == 0) {
            acl_words_remove(passwords, acl_word_text(&passwords->items[i]));
        }
    }
}

bool acl_options_change(struct acl_user *user, struct slice lines, struct slice own_line)
{
    bool is_good = true;
    for (struct slice line; is_good && acl_line_next(&lines, &line);) {
        enum acl_option option = option_of(line);
        bool ends_all = option == ACL_REQUIREPASS && !acl_line_is_removal(line);
        for (uint32_t i = 0; i < user->passwords.count; i++) {
            struct acl_word *word = &user->passwords.items[i];
            if ((ends_all || (word->number & acl_option_bit(option)) != 0) &&
                !acl_line_has(own_line, acl_word_text(word))) {
                word->number &= ~(uint32_t)ACL_PASSWORD_BY_RULE;
            }
            word->number &= ~acl_option_bit(option);
        }
        is_good = acl_option_line_read(user, line);
    }
    unset_remove(&user->passwords);
    return is_good;
}

void acl_passwords_add(struct acl_user *user, const struct acl_words *passwords, uint32_t bits)
{
    for (uint32_t i = 0; i < passwords->count; i++) {
        const struct acl_word *word = &passwords->items[i];
        if ((word->number & bits) != 0) {
            (void)acl_words_add(&user->passwords, acl_word_text(word), word->number & bits);
            user->needs_no_password = false;
        }
    }
}

/* Returns true if the user still has each hash that `bit` marks in `before`. */
static bool has_all(const struct acl_user *user, const struct acl_words *before, uint32_t bit)
{
    for (uint32_t i = 0; i < before->count; i++) {
        if ((before->items[i].number & bit) != 0 &&
            acl_words_find(&user->passwords, acl_word_text(&before->items[i])) == NULL) {
            return false;
        }
    }
    return true;
}

bool acl_default_apply(struct acl_user *user, const struct acl_reading *reading,
                       const struct slice *words, uint32_t count, struct buffer *error)
{
    struct acl_user before = { .name = NULL };
    acl_passwords_add(&before, &user->passwords, ~(uint32_t)ACL_PASSWORD_BY_RULE);
    bool is_good = acl_user_apply(user, reading, words, count, error);
    uint32_t kept = ACL_PASSWORD_BY_RULE;
    for (enum acl_option option = 0; option < ACL_OPTIONS; option++) {
        /* A password with a byte order mark ends if a rule removes either of its forms. */
        if (user->needs_no_password || has_all(user, &before.passwords, acl_option_bit(option))) {
            kept |= acl_option_bit(option);
        }
    }
    for (uint32_t i = 0; i < user->passwords.count; i++) {
        user->passwords.items[i].number &= kept;
    }
    unset_remove(&user->passwords);
    acl_passwords_add(user, &before.passwords, kept);
    acl_words_clear(&before.passwords);
    return is_good;
}
