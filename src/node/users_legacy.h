/*
 * users_legacy.h — a node's own users below cluster version 0.9, and the step from there to the
 * cluster's complete users.  It goes when no cluster can be at 0.8 any more.
 *
 * At those versions each node uses its own ACL file until a command changes a user, and always adds
 * its own requirepass (services/acl/passwords_legacy.h).  That lasts until the leader, after the
 * upgrade, has made its logins those of the cluster (control/membership/login_survey.h).
 *
 * When a node loads or saves its file, it puts a mark into its meta files: the digest of the file's
 * users, and the revision of the cluster's users (meta/user_list.h).  A node that starts with
 * another digest has an edited file, and sends it to the leader with the mark.  The leader loads it
 * only if no user has changed since the mark.  The node cannot judge that itself, because it may
 * have missed changes while it was down.
 *
 * An operator may edit the file and restart the node as soon as ACL LOAD or ACL SAVE is answered.
 * So both wait until the mark is on disk (request/exec/admin/admin_config_files.c).
 *
 * `user` lines of the configuration file count as an ACL file.
 */
#pragma once

#include "answer/answers.h"

struct acl_users;
struct host;
struct node;

enum users_file_state {
    USERS_FILE_SETTLED,
    /* The ACL file was read at startup, but not yet compared with the stored users. */
    USERS_FILE_READ,
    /* The ACL file was edited, and has to be sent to the meta group's leader. */
    USERS_FILE_EDITED,
    USERS_FILE_SENT,
    /* The meta group's leader has accepted the edited ACL file. */
    USERS_FILE_LOADED,
    /* The digest of the accepted ACL file is being written to the node's metadata file on disk. */
    USERS_FILE_MARKING,
};

struct users_file {
    struct answer_taker taker;
    enum users_file_state state;
    uint64_t retry_ms;
    /* The digest of the file that a pending ACL LOAD has read, or 0 if none is pending. */
    uint64_t awaited_digest;
    /* True if the edited ACL file is in force only because this node has no stored users. */
    bool is_edit_local;
};

/* Compares the ACL file with the stored users, and sends an edited file to the leader.  After the
 * upgrade, the leader completes the users.  Once the data is loaded, call it in each turn of the
 * loop, before any request. */
void users_legacy_step(struct node *node);
/* Adds this node's options to a copy of the users, if the cluster version wants them complete. */
void users_legacy_complete(const struct node *node, struct acl_users *users);
/* Appends a line with a digest of this node's logins, unless the users are complete. */
void users_legacy_describe(struct host *host, struct buffer *out);
/* Warns if the user `default` has other passwords than requirepass.  A starting node cannot know
 * whether its options or the stored rules are newer. */
void users_legacy_warn(struct node *node);
/* Updates the state of the ACL file after the cluster's users have taken effect on this node. */
void users_file_follow(struct node *node);
/* Remembers that ACL LOAD has read a file with the users in `text`.  The file's digest is recorded
 * once they have become the cluster's users. */
void users_file_await(struct node *node, struct slice text);
/* Records in the meta file that this node has loaded or saved an ACL file with the users in `text`,
 * so that later edits can be detected. */
void users_file_mark(struct node *node, struct slice text);
/* Returns true if the leader may replace the cluster's users with a node's edited ACL file, because
 * they have not changed since that node last loaded or saved it (`mark`).  Both arguments are
 * untrusted bytes. */
bool users_file_may_replace(struct host *host, struct slice text, struct slice mark);
