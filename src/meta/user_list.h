/*
 * user_list.h — the cluster's ACL users, which the meta group replicates along with the list of
 * members.
 *
 * The meta group treats the users as a text (services/acl/users.h): lines "user name ..." sorted by
 * name, then a trailer of lines that begin with '#'.  The last line, "#revision n", counts the
 * changes.  The text is empty until a user is first changed.  It is sent and stored together with
 * the list of members, so it is never older than that list.  A change raises the epoch, which nodes
 * use to report the state that they have on disk.
 *
 * A log entry replaces the text or patches it.  A patch has the lines of the changed users, "user
 * name" alone for a deleted user, and the whole trailer.  Applying it twice does no harm.
 *
 *   entry   u8 format (4), the text; or u8 format (7), a patch
 *   state   without users: the list of members; else u8 format (4), u32 size, the text, the list
 */
#pragma once

#include "meta/members.h"

/* Appends the body of a META log entry that turns the user list `before` into `text`.  The entry is
 * never a patch if `before` is empty. */
void user_list_change_encode(struct slice before, struct slice text, struct buffer *out);
/* Appends a revision line to `text`, which has none yet.  The revision is that of `before`, plus
 * one if the two texts differ. */
void user_list_revise(struct slice before, struct buffer *text);
/* Returns the revision number of a user list, or 0 if it has no revision line. */
uint32_t user_list_revision(struct slice text);
/* Returns a hash of the user lines, without the trailing '#' lines.  The hash is never 0. */
uint64_t user_list_digest(struct slice text);
/* Applies a META log entry that changes either the users or the list of members.  Returns false if
 * the entry is invalid, as members_apply does. */
[[nodiscard]] bool meta_apply(struct members *members, struct buffer *users, struct slice body,
                              uint64_t index, uint64_t term);

void meta_state_encode(const struct members *members, struct slice users, struct buffer *out);
/* Decodes the members and users from untrusted bytes, into which `*out_users` then points.  Returns
 * false if the bytes are malformed. */
[[nodiscard]] bool meta_state_decode(struct slice bytes, struct members *out_members,
                                     struct slice *out_users);

static inline void user_list_replace(struct buffer *users, struct slice text)
{
    users->size = 0;
    buffer_append_slice(users, text);
}
