/*
 * login_files.h — turns edits of a node's files into changes of the cluster's users.
 *
 * The *files* are whatever gives a starting node logins: `aclfile` or the `user` lines, and
 * requirepass and requirepass-also from any source.  The meta file keeps the node's last *reading*
 * of them: a digest of each line, and for each part the revision of the users that it goes with.
 *
 * A node whose files differ from that reading has an edit (services/acl/login_edit.h).  It sends
 * the edit to the leader until its own copy of the cluster's users shows no news of it any more,
 * and applies the news by itself meanwhile.  Only then does it renew the reading.  A crash thus
 * repeats the edit, and the cluster's history makes that harmless.  Before the edit is sent, the
 * reading says that its lines are in doubt, so they also count as edited if they are changed back.
 *
 * A node without a reading has no edit.  A part of the files that is missing or empty is *silent*,
 * and keeps its reading.  The options are silent if the files give `default` no password at all.
 *
 *   reading   1 if the users came from an aclfile; for each part its revision, and its text
 *   text      for each line its head, a space, and its digest in decimal or "?" for a doubt
 */
#pragma once

#include "answer/answers.h"
#include "services/acl/login_lines.h"

struct acl_edit;
struct node;

struct login_reading {
    struct acl_lines digests;
    uint32_t since[ACL_PARTS];
    bool is_of_aclfile;
};

enum login_files_state {
    /* The reading is that of the files. */
    LOGIN_FILES_SETTLED,
    /* The reading is the node's first, and waits for the cluster's users to get its revisions. */
    LOGIN_FILES_FIRST,
    /* The cluster may lack something that the files say. */
    LOGIN_FILES_EDITED,
};

struct login_files {
    struct answer_taker taker;
    enum login_files_state state;
    /* What the files say, in the stored form, and how that differs from the reading. */
    struct acl_lines lines, changes;
    struct login_reading reading;
    /* True if the file with the users was missing or empty. */
    bool are_users_silent;
    /* True once the files have been compared with the cluster's users. */
    bool has_compared;
    /* True if the edit had news, and its success has not been logged yet. */
    bool has_news;
    /* The edit is sent at this time, which is UINT64_MAX while it waits for an answer. */
    uint64_t send_ms;
    /* While an ACL LOAD is under way: the users that it has read, and the revision at that time. */
    struct {
        bool is_awaited;
        struct buffer lines;
        uint32_t revision;
    } load;
    /* The serial number of the meta file that has the reading (control/meta_file.h). */
    uint64_t mark_serial;
};

/* Compares the files with the last reading.  `users` are the lines of their users, or NULL if that
 * file is missing or empty.  Call it when the meta file has been read, and before it is written. */
void login_files_start(struct node *node, const struct slice *users);
void login_files_free(struct login_files *files);
/* Returns the edit that has all lines of the files.  It points into `files`. */
struct acl_edit login_files_whole(const struct login_files *files);
/* Sets *out to the edit that the cluster may still lack.  Returns false if there is none. */
bool login_files_edit(const struct login_files *files, struct acl_edit *out);

/* Renews the reading if the cluster's users now have all that the files say. */
void login_files_follow(struct node *node);
/* Sends an edit to the leader.  Once the data is loaded, call it in each turn of the loop. */
void login_files_step(struct node *node);

/* Appends the encoded edit of an ACL LOAD that has read these users.  They become the reading when
 * the cluster has them. */
void login_files_load(struct node *node, struct slice users, struct buffer *out);
/* Takes these users for the reading, as when ACL SAVE has written them. */
void login_files_take(struct node *node, struct slice users);
/* Follows a CONFIG REWRITE, which may have written other passwords. */
void login_files_rewritten(struct node *node);
/* Returns true if the reading is on disk, or if writing the meta file currently fails.  ACL LOAD,
 * ACL SAVE and CONFIG REWRITE wait for that, since the next edit may follow at once. */
bool login_files_is_marked(const struct node *node);
