/*
 * login_lines.h — compares logins as lines of text, without parsing their rules.
 *
 * Logins have two parts: the lines "user name rule ..." (users.h), and the lines "#option name hash
 * ..." (default_user_passwords.h).  The first two words of a line are its *head*, by which each
 * part is sorted.  In a list of changes, a head alone stands for a line that was removed.
 */
#pragma once

#include "base/buffer.h"

enum acl_part { ACL_PART_USERS, ACL_PART_OPTIONS, ACL_PARTS };

/* Both parts of some logins, or of their changes.  A zeroed struct is empty. */
struct acl_lines {
    struct buffer parts[ACL_PARTS];
};
void acl_lines_free(struct acl_lines *lines);
bool acl_lines_are_empty(const struct acl_lines *lines);

/* Returns the first run of lines in `text` that begin with `prefix`. */
struct slice acl_lines_with(struct slice text, const char *prefix);
/* Returns one part of a list of users. */
struct slice acl_lines_part(struct slice list, enum acl_part part);
/* Takes the next line, without its newline, from *rest.  Returns false at the end. */
bool acl_line_next(struct slice *rest, struct slice *out_line);
/* Appends the line and a newline, unless the line is empty. */
void acl_line_append(struct buffer *out, struct slice line);
struct slice acl_line_head(struct slice line);
bool acl_line_is_removal(struct slice line);
bool acl_line_is_default(struct slice line);
bool acl_line_has(struct slice line, struct slice text);
/* Returns 64 bits of the text's SHA-256.  A line has only hashes of passwords, so its digest gives
 * away less than they do. */
uint64_t acl_line_digest(struct slice text);

/* The lines that two texts have for one head.  The line of a text that lacks it is empty. */
struct acl_line_pair {
    struct slice head, before, after;
};
/* Takes the lowest head from two sorted texts.  Returns false when both have ended. */
bool acl_line_pair_next(struct slice *before, struct slice *after, struct acl_line_pair *out);
/* Appends the changes that turn `before` into `after`. */
void acl_lines_diff(struct slice before, struct slice after, struct buffer *out);
