/*
 * acl.h — a node's access control: which user a connection is logged in as, and what it may do.
 *
 * Requests are checked on the node that their client is connected to (request/front/acl.c).  A
 * connection of the user `default` is not checked at all if that user has every permission.
 *
 * Every node uses the cluster's users.  `requirepass`, `requirepass-also` and the nodes' files are
 * ways to change those (login_edit.h).
 *
 * Read next: user.h (rules), users.h (the text of all users), node/host_acl_user_storage.c (where
 * that text is stored).
 */
#pragma once

#include "services/acl/broadcast_command_dedup.h"
#include "services/acl/denial_log.h"
#include "services/acl/login_throttle.h"
#include "services/acl/passwords_legacy.h"
#include "services/acl/users.h"

struct conn;
struct conn_info;
struct host;

struct acl {
    struct acl_table table;
    struct acl_users users;
    /* The user named `default`, which is an element of `users`. */
    const struct acl_user *default_user;
    /* The option acl-pubsub-default: whether new users may access all channels. */
    bool has_all_channels;
    /* The option tls-auth-clients-user: whether a client certificate logs its connection in. */
    bool takes_certificates;
    /* The options requirepass and requirepass-also.  NULL or "" means that the option is not
     * set.  They count only while the users are not complete (passwords_legacy.h). */
    const char *password, *password_also;
    /* The number of failed logins by AUTH and HELLO since the last CONFIG RESETSTAT. */
    uint64_t auth_failures;
    struct acl_denials denials;
    struct acl_logins logins;
    struct acl_changes changes;
};

/* Creates the access control state, with `default` as the only user. */
struct acl *acl_new(void);
/* Frees the access control state.  `acl` may be NULL. */
void acl_free(struct acl *acl);
struct acl_reading acl_reading_of(const struct acl *acl, bool is_stored);

/* Replaces the node's users with `users`, and takes ownership of them.  Closes each connection
 * whose user was deleted, or has lost the right to the connection's subscriptions, monitoring or
 * tracking.  `is_late` says that the node may have missed the change for a while.  Clients may then
 * have logged in with what had ended, so a user that loses a password loses its connections too. */
void acl_adopt(struct host *host, struct acl_users *users, bool is_late);
/* Takes over the keyspace's count of databases.  It ends the streams of changes whose users were
 * allowed all databases so far, but not the new ones. */
void acl_follow_databases(struct host *host);
/* Tells the server how to authenticate and check new connections.  Call it after `requirepass` has
 * changed. */
void acl_follow_options(struct host *host);

/* Returns true if a new connection is logged in as `default` without giving a password. */
bool acl_is_open(const struct acl *acl);
const struct acl_user *acl_user_of(const struct acl *acl, const struct conn_info *info);
/* Logs the connection in as the named user.  Returns false, and records the failure, if the user is
 * unknown or off, or the password is wrong. */
[[nodiscard]] bool acl_log_in(struct host *host, struct conn *conn, struct slice name,
                              struct slice password, uint64_t now_ms);
/* Logs the connection in without a password, for a client that has proved its name with a
 * certificate.  Returns false if the user is unknown or off. */
[[nodiscard]] bool acl_log_in_named(struct host *host, struct conn *conn, struct slice name);
/* Logs the connection out, so that it belongs to `default` like a new connection. */
void acl_log_out(struct host *host, struct conn *conn);
/* Returns true if the connection's user may read `key`, which includes its database prefix. */
bool acl_shows_key(const struct acl *acl, const struct conn_info *info, struct slice key);
/* Returns true if the connection's user may read a key of this name in some database.  `name` has
 * no database prefix. */
bool acl_shows_name(const struct acl *acl, const struct conn_info *info, struct slice name);
bool acl_shows_all_keys(const struct acl *acl, const struct conn_info *info);
/* Returns true if `user` may send the command `name` with this first argument or subcommand. */
bool acl_may_send(const struct acl *acl, const struct acl_user *user, const char *name,
                  struct slice argument);
/* Returns true if the connection's user may send CLIENT SETINFO. */
bool acl_may_name_library(const struct acl *acl, const struct conn_info *info);
