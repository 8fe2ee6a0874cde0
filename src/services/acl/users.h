/*
 * users.h — the set of all ACL users, and the text in which they are stored and sent.
 *
 * The text is a Redis ACL file, with a line "user name rule ..." for each user.  `default` always
 * exists; without a line it is on, needs no password and may do everything.  The stored text goes
 * on with lines that Redis does not have: the options' passwords (default_user_passwords.h), the
 * word "#complete", and the history (login_history.h).
 *
 * A set of users never changes.  ACL SETUSER produces the text of a new set, the cluster agrees on
 * that text (meta/user_list.h), and each node parses it.  The new set shares the users whose lines
 * are unchanged with the old set, so a change parses only its own lines and that of `default`.
 */
#pragma once

#include "services/acl/user.h"

struct acl_users {
    /* The users, sorted by name.  This struct owns the array, and holds a reference to each
     * user. */
    struct acl_user **items;
    uint32_t count;
    /* True if the parsed text had no line for `default`. */
    bool omits_default;
    /* True if these users are all logins there are, so that no node adds its own requirepass.  The
     * cluster's users are complete from cluster version 0.9 on. */
    bool is_complete;
    /* Before that, the hashes of passwords from requirepass and requirepass-also that no longer let
     * a client in (passwords_legacy.h).  Each has a line "#revoked hash". */
    struct acl_words revoked;
};

/* Parses the text of an ACL file into *out.  On failure it returns false, leaves *out empty, and
 * writes "origin:line: reason" to `error`. */
[[nodiscard]] bool acl_users_read(struct acl_users *out, const struct acl_reading *reading,
                                  struct slice text, const char *origin, struct buffer *error);
/* Parses a text that acl_users_write has produced; failures are as in acl_users_read.  *out shares
 * the unchanged users with `known`. */
[[nodiscard]] bool acl_users_read_stored(struct acl_users *out, const struct acl_table *table,
                                         struct slice text, const struct acl_users *known,
                                         struct buffer *error);
/* Returns true if the users, whose text has `size` bytes, are within the limits; otherwise `error`
 * says why not.  Switching users off never exceeds a limit. */
[[nodiscard]] bool acl_users_fit(const struct acl_users *users, size_t size, struct buffer *error);
void acl_users_write(const struct acl_users *users, struct buffer *out);
void acl_users_free(struct acl_users *users);

/* Returns true if this stored text has complete users. */
bool acl_list_is_complete(struct slice text);

struct acl_user *acl_users_default(const struct acl_users *users);
/* Returns the user with this name, or NULL. */
struct acl_user *acl_users_find(const struct acl_users *users, struct slice name);
/* Returns the named user, first copying it if it is shared, so that the caller may change it.
 * Creates the user if it does not exist. */
struct acl_user *acl_users_get(struct acl_users *users, const struct acl_reading *reading,
                               struct slice name);
bool acl_users_remove(struct acl_users *users, struct slice name);
