/*
 * users_file.h — whether the ACL file that a node starts with replaces the cluster's users.
 *
 * When a node loads or saves its file, it puts a mark into its meta files: the digest of the file's
 * users, and the revision of the cluster's (meta/user_list.h).  A node that starts with another
 * digest has an edited file, and sends it to the leader with the mark.  The leader loads it only if
 * no user has changed since the mark.  The node cannot judge that itself, because it may have
 * missed changes while it was down.
 *
 * An operator may edit the file and restart the node as soon as ACL LOAD or ACL SAVE is answered.
 * So both wait until the mark is on disk (request/exec/admin/admin_files.c).
 *
 * `user` lines of the configuration file count as an ACL file.
 */
#pragma once

#include "answer/answers.h"

struct host;
struct node;

enum users_file_state {
    USERS_FILE_SETTLED,
    USERS_FILE_READ,   /* not yet compared with the stored users */
    USERS_FILE_EDITED, /* to be sent to the leader */
    USERS_FILE_SENT,
    USERS_FILE_LOADED,  /* the leader has taken it */
    USERS_FILE_MARKING, /* its mark is on the way to the disk */
};

struct users_file {
    struct answer_taker taker;
    enum users_file_state state;
    struct buffer text; /* the users of the file, as they would be stored */
    uint64_t retry_ms;
    uint64_t awaited_digest; /* of the file of an ACL LOAD that has not taken effect; 0: none */
    uint64_t mark_serial;    /* of the meta file that has the latest mark (control/meta_file.h) */
    bool omits_default;      /* the file has no line for `default` */
    bool is_edit_local;      /* the edited file counts only because this node has no stored users */
};

/* Called in each iteration of a node that has loaded its data, before any request. */
void users_file_step(struct node *node);
/* The cluster's users have taken effect on this node. */
void users_file_follow(struct node *node);
/* ACL LOAD has read a file with these users.  It is marked once they are the cluster's. */
void users_file_await(struct node *node, struct slice text);
/* This node has loaded or saved a file with these users. */
void users_file_mark(struct node *node, struct slice text);
/* The latest mark is on disk, or the disk has refused it for now. */
bool users_file_is_marked(const struct node *node);
/* The leader's verdict on a file and its mark, which are untrusted bytes. */
bool users_file_may_replace(struct host *host, struct slice text, struct slice mark);
