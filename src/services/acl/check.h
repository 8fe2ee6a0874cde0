/*
 * check.h — whether a user may send a request.  Pure.
 *
 * As in Redis, patterns of keys hold in all databases of their selector, and commands that name no
 * keys (KEYS, SCAN, FLUSHALL) are allowed or not as a whole.  What reads keys that it does not name
 * (SORT with patterns, READOUT, SYNC) needs a selector that may read all keys.
 */
#pragma once

#include "command/calls.h"
#include "services/acl/user.h"

/* In the order of how near a request came to being allowed. */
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
    struct slice object; /* borrowed: the command's name, the database, key or channel */
    bool is_in_transaction, is_in_script;
};

/* The keys of `call` stand with their databases.  Of EXEC only the command itself is looked at.
 * is_inner: it is one of the calls of an EXEC, where WATCH has versions between its keys. */
MUST_USE bool acl_allows(const struct acl_table *table, const struct acl_user *user,
                         const struct call *call, bool is_inner, struct acl_denial *out_denial);
/* A quick answer for most requests, which fit their command; false: acl_allows has to decide. */
bool acl_plainly_allows(const struct acl_table *table, const struct acl_user *user,
                        const struct command *command, uint32_t argc, const struct slice *argv);
/* Whether some selector lets the user read the bare key in one of the databases, a bit for each. */
bool acl_may_read(const struct acl_user *user, struct slice key, uint32_t databases);
/* Whether one selector allows the command, and `needs` on every key of database 0 that begins with
 * one of the prefixes.  Only patterns that are a literal and a star count. */
bool acl_allows_prefixes(const struct acl_user *user, const struct call *call,
                         const struct slice *prefixes, uint32_t count, uint32_t needs);
bool acl_may_read_all(const struct acl_user *user);
/* Whether `user` may read all keys that `other` may.  Patterns are compared as they are written. */
bool acl_reads_as_much(const struct acl_user *user, const struct acl_user *other);
/* Redis's words, without the code of the error.  Only ACL DRYRUN names the key. */
void acl_denial_write(const struct acl_denial *denial, const struct acl_user *user, bool names_key,
                      struct buffer *out);
