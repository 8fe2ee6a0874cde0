/*
 * default_user_passwords.h — the passwords that requirepass and requirepass-also give to `default`.
 *
 * They are passwords of the cluster's user like those of its rules, and acl_word.number says what
 * has set each one.  The list of users keeps them apart from the user's line, as a node's files do:
 *
 *   #option requirepass hash
 *   #option requirepass-also hash
 *
 * A password that begins with a byte order mark has two hashes: with and without it.
 */
#pragma once

#include "services/acl/user.h"

enum acl_option { ACL_REQUIREPASS, ACL_REQUIREPASS_ALSO, ACL_OPTIONS };

const char *acl_option_name(enum acl_option option);
/* Returns the bit of acl_word.number that marks the option's passwords. */
static inline uint32_t acl_option_bit(enum acl_option option)
{
    return (uint32_t)ACL_PASSWORD_BY_RULE << (1 + option);
}

/* Appends the line that gives the option this password, or that removes it if that is empty. */
void acl_option_line_write(enum acl_option option, struct slice password, struct buffer *out);
/* Appends a line for each option that has set one of these passwords. */
void acl_option_lines_write(const struct acl_words *passwords, struct buffer *out);
/* Adds the hashes of an option's line to the user.  Returns false if the line is malformed. */
[[nodiscard]] bool acl_option_line_read(struct acl_user *user, struct slice line);

/* Sets or removes the options in `lines`, which ends the passwords that they had.  As in Redis, a
 * new requirepass also ends those of the rules.  A password of the rules stays in both cases if
 * `own_line` names it.  Returns false if a line is malformed. */
[[nodiscard]] bool acl_options_change(struct acl_user *user, struct slice lines,
                                      struct slice own_line);
/* Adds to the user those of `passwords` that one of `bits` has set. */
void acl_passwords_add(struct acl_user *user, const struct acl_words *passwords, uint32_t bits);

/* Applies rules to the user `default`, like acl_user_apply.  They can remove the options'
 * passwords too, except by `nopass`. */
[[nodiscard]] bool acl_default_apply(struct acl_user *user, const struct acl_reading *reading,
                                     const struct slice *words, uint32_t count,
                                     struct buffer *error);
