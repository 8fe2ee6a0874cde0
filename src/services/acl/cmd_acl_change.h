/*
 * cmd_acl_change.h — the steps of a command that changes the cluster's users.
 */
#pragma once

#include "services/acl/users.h"

struct command_ctx;

/* Returns true if this node leads the cluster, and so decides the change of users.  Otherwise the
 * command has been answered with an error, or is marked for forwarding to the leader. */
[[nodiscard]] bool acl_is_decided_here(struct command_ctx *ctx);
/* Makes the command go to the leader with its first two words, and copies of these arguments. */
void acl_pass_on(struct command_ctx *ctx, const struct slice *arguments, uint32_t count);
/* Copies the users, as the latest change left them, into *out.  Returns false after replying with
 * an error. */
[[nodiscard]] bool acl_users_now(struct command_ctx *ctx, struct acl_users *out);
/* Proposes `users` to the cluster, and frees them.  Once they are in force, the client gets
 * `count`, or OK if `count` is negative. */
void acl_users_propose(struct command_ctx *ctx, struct acl_users *users, int64_t count);
/* Proposes an encoded edit (login_edit.h) on the leader, and answers the command. */
void acl_edit_propose(struct command_ctx *ctx, struct slice encoded);
/* Returns true if `status` is not negative.  Otherwise the command waits for its file, or is
 * answered with `error`, which is freed. */
[[nodiscard]] bool acl_status_take(struct command_ctx *ctx, int status, struct buffer *error);
/* Returns a rule of `mark` and the hash, in the command's arena. */
struct slice acl_hash_rule(struct command_ctx *ctx, char mark, const char hash[ACL_HASH_DIGITS]);
