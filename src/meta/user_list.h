/*
 * user_list.h — the cluster's users: the second part of the meta group's state, beside the members.
 *
 * To the meta group they are a text (services/acl/users.h): lines "user name ..." in the order of
 * the names, then a trailer of lines that begin with '#'.  The last, "#revision n", counts the
 * changes.  The text is empty until somebody changes a user.  It travels and is stored together
 * with the list of members, so it is never older than that.  A change raises the epoch, by which
 * nodes say what their disks have.
 *
 * An entry replaces the text or patches it.  A patch has the lines of the changed users, "user
 * name" alone for a deleted one, and the whole trailer.  Applying it twice does no harm.
 *
 *   entry   u8 format (4), the text; or u8 format (7), a patch
 *   state   without users: the list of members; else u8 format (4), u32 size, the text, the list
 */
#pragma once

#include "meta/members.h"

/* The body of a META entry that turns `before` into `text`; never a patch if `before` is empty. */
void user_list_change_encode(struct slice before, struct slice text, struct buffer *out);
/* Appends the revision to `text`, which has none: that of `before`, plus one if they differ. */
void user_list_revise(struct slice before, struct buffer *text);
/* 0: the text has none. */
uint32_t user_list_revision(struct slice text);
/* A hash of the users without the trailer; never 0. */
uint64_t user_list_digest(struct slice text);
/* Applies a META entry of either kind, as members_apply. */
MUST_USE bool meta_apply(struct members *members, struct buffer *users, struct slice body,
                         uint64_t index, uint64_t term);

void meta_state_encode(const struct members *members, struct slice users, struct buffer *out);
/* Untrusted bytes; *out_users is borrowed from them. */
MUST_USE bool meta_state_decode(struct slice bytes, struct members *out_members,
                                struct slice *out_users);

static inline void user_list_replace(struct buffer *users, struct slice text)
{
    users->size = 0;
    buffer_append_slice(users, text);
}
