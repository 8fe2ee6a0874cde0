/*
 * users.h — all users, and the text that they are kept and sent as.
 *
 * The text is an ACL file of Redis: a line "user name rule ..." for each.  `default` is always
 * there; without a line it is on, needs no password and may do everything.  A line
 * "#revoked hash", which Redis does not have, stands for each revoked option.
 *
 * A set of users never changes.  ACL SETUSER makes the text of another one, which the cluster
 * agrees on (meta/user_list.h), and each node reads that.  The new set shares the users whose lines
 * are unchanged with the old one, so a change parses only its own lines and that of `default`.
 */
#pragma once

#include "services/acl/user.h"

struct acl_users {
    struct acl_user **items; /* owned, with a reference to each; in the order of their names */
    uint32_t count;
    bool omits_default;       /* the text had no line for `default` */
    struct acl_words revoked; /* hashes of options that are no passwords any more (passwords.h) */
};

/* False: `error` says what is wrong, as "origin:line: why"; *out is empty. */
MUST_USE bool acl_users_read(struct acl_users *out, const struct acl_reading *reading,
                             struct slice text, const char *origin, struct buffer *error);
/* The same for a text that acl_users_write has made.  *out shares users with `known`. */
MUST_USE bool acl_users_read_stored(struct acl_users *out, const struct acl_table *table,
                                    struct slice text, const struct acl_users *known,
                                    struct buffer *error);
/* Whether users whose text has `size` bytes are within the limits; else `error` says why not.
 * Switching users off never takes them past a limit. */
MUST_USE bool acl_users_fit(const struct acl_users *users, size_t size, struct buffer *error);
void acl_users_write(const struct acl_users *users, struct buffer *out);
void acl_users_free(struct acl_users *users);

/* NULL: there is none. */
struct acl_user *acl_users_find(const struct acl_users *users, struct slice name);
/* The user of that name, unshared so that it may be changed; a new one, if there is none. */
struct acl_user *acl_users_get(struct acl_users *users, const struct acl_reading *reading,
                               struct slice name);
bool acl_users_remove(struct acl_users *users, struct slice name);
