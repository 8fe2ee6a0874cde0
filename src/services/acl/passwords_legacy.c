/*
 * passwords_legacy.c — see passwords_legacy.h.
 */
#include "services/acl/passwords_legacy.h"

#include "base/trim_bom_and_newlines.h"
#include "services/acl/acl.h"
#include "services/acl/default_user_passwords.h"

static struct slice hash_text(const char hash[ACL_HASH_DIGITS])
{
    return slice_make(hash, ACL_HASH_DIGITS);
}

/* Returns true if the password with this hash is revoked.  No password is revoked while `default`
 * has `nopass`, which accepts any password. */
static bool is_revoked(const struct acl_users *users, struct slice hash)
{
    return !acl_users_default(users)->needs_no_password &&
           acl_words_find(&users->revoked, hash) != NULL;
}

static struct slice option_text(const char *option)
{
    return slice_from(option != NULL ? option : "");
}

/* The option requirepass or requirepass-also.  `hash` is of its value, and `shown` of the value
 * without a byte order mark; usually they are equal. */
struct option {
    bool is_set, is_marked;
    /* True if the CONFIG SET that is being checked sets this option. */
    bool is_named;
    char hash[ACL_HASH_DIGITS], shown[ACL_HASH_DIGITS];
};

static struct option option_of(struct slice value)
{
    struct slice shown = text_without_mark(value);
    struct option option = { .is_set = value.size > 0,
                             .is_marked = shown.size > 0 && shown.size < value.size };
    acl_password_hash(value, option.hash);
    if (option.is_marked) {
        acl_password_hash(shown, option.shown);
    } else {
        memcpy(option.shown, option.hash, ACL_HASH_DIGITS);
    }
    return option;
}

/* Writes to `out` those of requirepass and requirepass-also that are set and not revoked by an ACL
 * rule, and returns their number. */
static uint32_t options_valid(const struct acl *acl, struct option out[2])
{
    struct slice values[] = { option_text(acl->password), option_text(acl->password_also) };
    uint32_t count = 0;
    for (uint32_t i = 0; !acl->users.is_complete && i < ACL_OPTIONS && values[i].size > 0; i++) {
        out[count] = option_of(values[i]);
        count += !is_revoked(&acl->users, hash_text(out[count].hash));
    }
    return count;
}

uint32_t acl_option_hashes(const struct acl *acl, char out[ACL_OPTION_HASHES_MAX][ACL_HASH_DIGITS])
{
    struct option options[2];
    uint32_t valid = options_valid(acl, options);
    uint32_t count = 0;
    for (uint32_t i = 0; i < valid; i++) {
        memcpy(out[count++], options[i].hash, ACL_HASH_DIGITS);
        if (options[i].is_marked && !is_revoked(&acl->users, hash_text(options[i].shown))) {
            memcpy(out[count++], options[i].shown, ACL_HASH_DIGITS);
        }
    }
    return count;
}

bool acl_legacy_has_password(const struct acl *acl)
{
    return !acl->users.is_complete && option_text(acl->password).size > 0;
}

void acl_legacy_complete(const struct acl *acl, struct acl_users *users)
{
    struct acl_user *user = acl_users_default(users);
    struct slice values[] = { option_text(acl->password), option_text(acl->password_also) };
    for (enum acl_option i = 0; i < ACL_OPTIONS && values[i].size > 0; i++) {
        struct option option = option_of(values[i]);
        const char *hashes[] = { option.hash, option.shown };
        for (size_t at = 0; at < ARRAY_COUNT(hashes) && !is_revoked(users, hash_text(hashes[at]));
             at++) {
            (void)acl_words_add(&user->passwords, hash_text(hashes[at]), acl_option_bit(i));
        }
    }
    user->needs_no_password &= values[ACL_REQUIREPASS].size == 0;
    acl_words_clear(&users->revoked);
    users->is_complete = true;
}

/* ── ACL SETUSER default ─────────────────────────────────────────────────────────────────────── */

static bool rules_remove(const struct slice *rules, uint32_t count, const char *hash)
{
    bool is_found = false;
    for (uint32_t i = 0; i < count && !is_found; i++) {
        if (slice_begins(rules[i], "<")) {
            char named[ACL_HASH_DIGITS];
            acl_password_hash(slice_make(rules[i].data + 1, rules[i].size - 1), named);
            is_found = slice_equal(hash_text(named), hash_text(hash));
        } else if (slice_begins(rules[i], "!")) {
            is_found =
                slice_equal(slice_make(rules[i].data + 1, rules[i].size - 1), hash_text(hash));
        }
    }
    return is_found;
}

uint32_t acl_marked_forms(const struct acl *acl, const struct slice *rules, uint32_t count,
                          char out[ACL_OPTION_HASHES_MAX][ACL_HASH_DIGITS])
{
    struct option options[2];
    uint32_t valid = options_valid(acl, options);
    uint32_t found = 0;
    for (uint32_t i = 0; i < valid; i++) {
        const struct option *option = &options[i];
        bool is_listed = found > 0 && memcmp(out[0], option->hash, ACL_HASH_DIGITS) == 0;
        if (option->is_marked && rules_remove(rules, count, option->shown) &&
            !rules_remove(rules, count, option->hash) && !is_listed) {
            memcpy(out[found++], option->hash, ACL_HASH_DIGITS);
        }
    }
    return found;
}

/* Removes the user's passwords from the revoked list, because a rule that sets a password makes it
 * valid again. */
static void reinstate(struct acl_users *users, const struct acl_user *user)
{
    for (uint32_t i = 0; i < user->passwords.count; i++) {
        acl_words_remove(&users->revoked, acl_word_text(&user->passwords.items[i]));
    }
}

bool acl_legacy_apply(struct acl_users *users, const struct acl_reading *reading,
                      const struct acl_words *options, const struct slice *words, uint32_t count,
                      struct buffer *error)
{
    struct acl_user *user = acl_users_default(users);
    bool was_open = user->needs_no_password;
    /* The passwords from requirepass and requirepass-also temporarily join the user's passwords, so
     * that the rules can remove them. */
    for (uint32_t i = 0; i < options->count; i++) {
        (void)acl_words_add(&user->passwords, acl_word_text(&options->items[i]), 0);
        user->needs_no_password = false;
    }
    if (!acl_user_apply(user, reading, words, count, error)) {
        return false;
    }
    bool are_all_kept = options->count > 0;
    for (uint32_t i = 0; i < options->count; i++) {
        struct slice hash = acl_word_text(&options->items[i]);
        const struct acl_word *kept = acl_words_find(&user->passwords, hash);
        are_all_kept &= kept != NULL;
        if (kept == NULL && !user->needs_no_password) {
            (void)acl_words_add(&users->revoked, hash, 0);
        } else if (kept != NULL && kept->number != ACL_PASSWORD_BY_RULE) {
            acl_words_remove(&user->passwords, hash);
        }
    }
    if (user->needs_no_password) {
        /* The rule `nopass` makes all revoked values of requirepass and requirepass-also valid
         * again. */
        acl_words_clear(&users->revoked);
    }
    user->needs_no_password |= was_open && are_all_kept && user->passwords.count == 0;
    reinstate(users, user);
    return true;
}

/* ── CONFIG SET requirepass ──────────────────────────────────────────────────────────────────── */

/* Returns the password option `name` as it will be after a CONFIG SET of `pairs`.  `now` is its
 * present value. */
static struct option option_after(const char *name, const char *now, const struct slice *pairs,
                                  uint32_t count)
{
    struct option option = option_of(option_text(now));
    for (uint32_t i = 0; i + 1 < count; i += 2) {
        if (slice_equal_nocase(pairs[i], name)) {
            option = option_of(pairs[i + 1]);
            option.is_named = true;
        }
    }
    return option;
}

static bool option_is(const struct option *option, struct slice hash)
{
    return option->is_set && (slice_equal(hash_text(option->hash), hash) ||
                              slice_equal(hash_text(option->shown), hash));
}

static bool option_is_set_again(const struct acl *acl, const struct option *option)
{
    return option->is_named && option->is_set &&
           (is_revoked(&acl->users, hash_text(option->hash)) ||
            is_revoked(&acl->users, hash_text(option->shown)));
}

/* Adds the hashes of the password in requirepass or requirepass-also, with and without byte order
 * mark, to `hashes`.  Returns true if either was missing. */
static bool option_add(struct acl_words *hashes, const struct option *option)
{
    bool is_new = acl_words_add(hashes, hash_text(option->hash), 0);
    return acl_words_add(hashes, hash_text(option->shown), 0) || is_new;
}

void acl_passwords_after(const struct acl *acl, const struct slice *pairs, uint32_t count,
                         struct buffer *out_hashes)
{
    struct option first = option_after("requirepass", acl->password, pairs, count);
    struct option second = option_after("requirepass-also", acl->password_also, pairs, count);
    struct option former = option_after("requirepass-also", acl->password_also, NULL, 0);
    if (!first.is_set) {
        return;
    }
    const struct acl_words *rules = &acl->default_user->passwords;
    struct acl_words after = { .count = 0 };
    for (uint32_t i = 0; i < rules->count; i++) {
        struct slice hash = acl_word_text(&rules->items[i]);
        bool is_replaced = first.is_named || option_is(&former, hash);
        if (!is_replaced || option_is(&first, hash) || option_is(&second, hash)) {
            (void)acl_words_add(&after, hash, 0);
        }
    }
    bool changes = after.count < rules->count || option_is_set_again(acl, &first);
    if (option_is_set_again(acl, &second)) {
        changes |= option_add(&after, &second);
    }
    /* Other nodes may have no requirepass, so the rules must keep at least one password.  A revoked
     * requirepass cannot serve as that password, and then the rules stay unchanged. */
    changes &= first.is_named || after.count > 0 || !is_revoked(&acl->users, hash_text(first.hash));
    if (first.is_named || after.count == 0) {
        (void)option_add(&after, &first);
    }
    for (uint32_t i = 0; changes && i < after.count; i++) {
        buffer_append_slice(out_hashes, acl_word_text(&after.items[i]));
    }
    acl_words_clear(&after);
}

bool acl_passwords_replace(struct acl_users *users, const struct acl_reading *reading,
                           struct slice hashes)
{
    struct acl_user *user = acl_users_default(users);
    struct buffer error = { 0 };
    bool is_good =
        hashes.size > 0 && hashes.size <= USER_BYTES_MAX && hashes.size % ACL_HASH_DIGITS == 0;
    acl_words_clear(&user->passwords);
    for (size_t at = 0; is_good && at < hashes.size; at += ACL_HASH_DIGITS) {
        char rule[1 + ACL_HASH_DIGITS] = "#";
        memcpy(rule + 1, hashes.data + at, ACL_HASH_DIGITS);
        struct slice word = slice_make(rule, sizeof(rule));
        is_good = acl_user_apply(user, reading, &word, 1, &error);
    }
    reinstate(users, user);
    buffer_free(&error);
    return is_good;
}
