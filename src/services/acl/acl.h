/*
 * acl.h — a node's users at work: who a connection is, and whether it may send a request.
 *
 * Requests are checked on the node that their client talks to (request/front/acl.c).  A
 * connection of an almighty `default` is not checked at all.
 *
 * `requirepass` and its companion are passwords of `default` beside those that its rules give it,
 * and with them `default` is not `nopass` (passwords.h).
 *
 * Read next: user.h (rules), users.h (the text of all users), node/host_users.c (where it is kept).
 */
#pragma once

#include "services/acl/copies.h"
#include "services/acl/denials.h"
#include "services/acl/logins.h"
#include "services/acl/passwords.h"
#include "services/acl/users.h"

struct conn;
struct conn_info;
struct host;

struct acl {
    struct acl_table table;
    struct acl_users users;
    const struct acl_user *default_user;  /* one of them */
    bool has_all_channels;                /* acl-pubsub-default */
    bool takes_certificates;              /* tls-auth-clients-user */
    const char *password, *password_also; /* requirepass, -also; NULL or "": none */
    uint64_t auth_failures;               /* of AUTH and HELLO, since RESETSTAT */
    struct acl_denials denials;
    struct acl_logins logins;
    struct acl_changes changes;
};

/* With `default` alone. */
struct acl *acl_new(void);
void acl_free(struct acl *acl); /* NULL is allowed */
struct acl_reading acl_reading_of(const struct acl *acl, bool is_stored);

/* These are the users from now on; takes them over.  Connections end whose user is gone, or
 * may no longer subscribe to, monitor or track what they do. */
void acl_adopt(struct host *host, struct acl_users *users);
/* Tells the server how new connections begin; `requirepass` has changed. */
void acl_follow_options(struct host *host);

const struct acl_user *acl_user_of(const struct acl *acl, const struct conn_info *info);
/* The connection is that user from now on.  False: the user is unknown or off, or the password is
 * wrong; that is noted. */
MUST_USE bool acl_log_in(struct host *host, struct conn *conn, struct slice name,
                         struct slice password, uint64_t now_ms);
/* The same for one who has proved the name in another way, by a certificate. */
MUST_USE bool acl_log_in_named(struct host *host, struct conn *conn, struct slice name);
/* It is as a new one. */
void acl_log_out(struct host *host, struct conn *conn);
/* Whether a key, which stands with its database, may be shown to the connection. */
bool acl_shows_key(const struct acl *acl, const struct conn_info *info, struct slice key);
/* The same for a bare name, which may be of any database. */
bool acl_shows_name(const struct acl *acl, const struct conn_info *info, struct slice name);
bool acl_shows_all_keys(const struct acl *acl, const struct conn_info *info);
/* Whether it may send CLIENT SETINFO. */
bool acl_may_name_library(const struct acl *acl, const struct conn_info *info);
