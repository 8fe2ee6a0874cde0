/*
 * user_list.h — the cluster's users: the second part of the meta group's state, beside the members.
 *
 * To the meta group they are a text (command/acl/users.h), which an entry replaces as a whole.  It
 * is empty until somebody changes a user.  It travels and is stored together with the list of
 * members, so it is never older than that.  A change raises the epoch, by which nodes say what
 * their disks have.
 *
 *   entry   u8 format (4), the text
 *   state   without users: the list of members; else u8 format (4), u32 size, the text, the list
 */
#pragma once

#include "meta/members.h"

/* The body of a META entry. */
void user_list_change_encode(struct slice text, struct buffer *out);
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
