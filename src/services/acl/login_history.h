/*
 * login_history.h — the lines that the cluster's logins have had lately, so that an edit of the
 * nodes' files takes effect only once.
 *
 * The same edit arrives many times: from each node of a rolling restart, from a node that has
 * crashed after sending it, and after a command that the operator has also written into the files.
 * A repetition must not undo what was changed in between.  So the list of users remembers the
 * digest of each new line (login_lines.h) with the revision that brought it, oldest first:
 *
 *   #had-user digest revision
 *   #had-option digest revision
 *
 * It also remembers when a command has replaced or removed a line, under the complement of the
 * digest.  The ends that a node's files cause are left out, because a node that has crashed in its
 * edit could not take that back otherwise.
 *
 * A password that a command has taken from both options is *retired*, until it is valid again.  It
 * is remembered under the digest of its hash alone.
 *
 * Each part has its own bound, so that busy users do not push out a retired requirepass.  A command
 * that deletes a user or leaves it off brings no line, since it is safer to lock a user out again
 * than to pass over an edit that was meant to.
 */
#pragma once

#include "base/limits.h"
#include "services/acl/login_lines.h"

struct acl_history {
    uint32_t count;
    struct acl_history_item {
        uint64_t digest;
        uint32_t revision;
    } items[USER_HISTORY_MAX];
};

/* Reads the history of one part from a list of users. */
void acl_history_read(struct acl_history *out, struct slice list, enum acl_part part);
void acl_history_write(const struct acl_history *history, enum acl_part part, struct buffer *out);
/* Returns the last revision that brought this digest, or 0 if none is remembered. */
uint32_t acl_history_find(const struct acl_history *history, uint64_t digest);
/* Returns the last revision that brought any of these lines, or 0. */
uint32_t acl_history_find_lines(const struct acl_history *history, struct slice lines);
/* Returns true if the line has come, or a command has ended it, after this revision. */
bool acl_history_has_had(const struct acl_history *history, struct slice line, uint32_t since);
/* Returns true if the password in this line of an option is retired. */
bool acl_history_is_retired(const struct acl_history *history, struct slice line);
void acl_history_add(struct acl_history *history, uint64_t digest, uint32_t revision);
/* Adds the digest of each line, but of removals and users that are off only if `has_lockouts`. */
void acl_history_add_lines(struct acl_history *history, struct slice lines, bool has_lockouts,
                           uint32_t revision);
/* Adds the end of each line of `before` that `after` lacks, apart from users that were off. */
void acl_history_add_ends(struct acl_history *history, struct slice before, struct slice after,
                          uint32_t revision);
/* These two functions retire the passwords in these lines of options, and undo that. */
void acl_history_retire(struct acl_history *history, struct slice lines, uint32_t revision);
void acl_history_reinstate(struct acl_history *history, struct slice lines);
