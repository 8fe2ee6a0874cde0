/*
 * permission_check.h — decides whether a user's ACL rules allow a request.  The functions have no
 * side effects.
 *
 * As in Redis, key patterns apply in all databases of their selector, and commands that name no
 * keys (KEYS, SCAN, FLUSHALL) are allowed or denied as a whole.  A command that reads keys without
 * naming them (SORT with patterns, READOUT, SYNC) needs a selector that may read all keys.
 */
#pragma once

#include "command/multi_exec_encoding.h"
#include "services/acl/user.h"

/* The reasons for denying a request.  A later value means that the request came closer to being
 * allowed. */
enum acl_reason {
    ACL_DENIED_DATABASE,
    ACL_DENIED_COMMAND,
    ACL_DENIED_KEY,
    ACL_DENIED_OTHER_KEYS,
    ACL_DENIED_CHANNEL,
    ACL_DENIED_AUTH,
    ACL_REASONS,
};

struct acl_denial {
    enum acl_reason reason;
    /* The name of the denied command, database, key or channel.  This struct does not own the
     * text. */
    struct slice object;
    bool is_in_transaction, is_in_script;
};

/* Returns true if the user may run `call`, whose keys include their database prefixes; otherwise
 * fills *out_denial.  For EXEC, the queued commands are not checked.  `is_inner` says that `call`
 * is inside an EXEC, where WATCH has a version after each key. */
[[nodiscard]] bool acl_allows(const struct acl_table *table, const struct acl_user *user,
                              const struct call *call, bool is_inner,
                              struct acl_denial *out_denial);
/* The fast path of the ACL check, for single-key commands whose arity is already checked.  Returns
 * true if the request is allowed, and false if acl_allows has to decide. */
bool acl_allows_fast(const struct acl_table *table, const struct acl_user *user,
                     const struct command *command, uint32_t argc, const struct slice *argv);
/* Returns true if the user may read `key`, given without a database prefix, in `database`.  With
 * ACL_ANY_DATABASE, one database is enough. */
enum { ACL_ANY_DATABASE = UINT16_MAX };
bool acl_may_read(const struct acl_user *user, struct slice key, uint32_t database);
/* Returns true if a single selector allows the command, and grants the access `needs` to every key
 * of database 0 that begins with one of the prefixes.  Only patterns of the form "literal*"
 * count. */
bool acl_allows_prefixes(const struct acl_user *user, const struct call *call,
                         const struct slice *prefixes, uint32_t count, uint32_t needs);
bool acl_may_read_all(const struct acl_user *user);
/* Returns true if `user` may read all keys that `other` may read.  Key patterns are compared as
 * text. */
bool acl_reads_as_much(const struct acl_user *user, const struct acl_user *other);
/* Appends Redis's message for the denial, without the error code.  The message names the key only
 * if `names_key` is set, which ACL DRYRUN does. */
void acl_denial_write(const struct acl_denial *denial, const struct acl_user *user, bool names_key,
                      struct buffer *out);
