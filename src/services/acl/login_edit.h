/*
 * login_edit.h — changes the cluster's users by what a node's files or options say.
 *
 * A node sends an *edit* to the cluster's leader.  Its *news* are the lines that take effect on the
 * present list of users (login_lines.h).  All functions are pure, so the node can also work out
 * what the leader will do.
 *
 * The lines are compared in their stored form.  If a release wrote unchanged rules differently, it
 * would take them for edited.
 *
 *   edit   kind; for each part its `since` and its lines; file_digest, own_default, own_options
 *
 * Numbers are varints, and each text is preceded by its size.
 *
 * Read next: login_history.h, node/login_files.h (the sender).
 */
#pragma once

#include "services/acl/login_lines.h"
#include "services/acl/users.h"

/* Nodes send "ACL LOAD edit BYTES". */
#define ACL_EDIT_WORD "edit"

enum acl_edit_kind : uint8_t {
    /* The lines have changed since the node last read its files. */
    ACL_EDIT_FILES,
    /* The lines are all users of the node's file, and replace the cluster's. */
    ACL_EDIT_LOAD,
    /* The lines are the options of a CONFIG SET. */
    ACL_EDIT_CONFIG,
    ACL_EDIT_KINDS,
};

/* This struct owns none of its texts. */
struct acl_edit {
    enum acl_edit_kind kind;
    struct slice lines[ACL_PARTS];
    /* A line of ACL_EDIT_FILES is no news if the cluster has had it after this revision. */
    uint32_t since[ACL_PARTS];
    /* The digest of all users in the node's file. */
    uint64_t file_digest;
    /* What the node's files say of `default`, whether it has changed or not. */
    struct slice own_default, own_options;
};

void acl_edit_encode(const struct acl_edit *edit, struct buffer *out);
/* Decodes untrusted bytes, into which *out then points.  Returns false if they are malformed. */
[[nodiscard]] bool acl_edit_decode(struct slice bytes, struct acl_edit *out);

/* Returns true if the edit, which may be NULL, is a CONFIG SET that gives requirepass a value. */
bool acl_edit_sets_password(const struct acl_edit *edit);
/* Returns true if the edit gives requirepass-also a value, and says nothing of requirepass. */
bool acl_edit_sets_only_second(const struct acl_edit *edit);

/* Appends the lines of the edit that take effect on this list of users. */
void acl_edit_news(const struct acl_edit *edit, struct slice list, struct acl_lines *out);
/* Makes the users that result from `before` and the news.  Only CONFIG SET can take the last
 * password of `default`.  On failure it returns false, leaves *out empty and writes `error`. */
[[nodiscard]] bool acl_edit_apply(const struct acl_edit *edit, const struct acl_lines *news,
                                  const struct acl_table *table, const struct acl_users *before,
                                  struct acl_users *out, struct buffer *error);
/* Appends the history to `text`, a list that is to replace `before` at this revision.  `edit` and
 * `news` are NULL if ACL SETUSER or DELUSER has made the change. */
void acl_edit_remember(const struct acl_edit *edit, const struct acl_lines *news,
                       struct slice before, uint32_t revision, struct buffer *text);
