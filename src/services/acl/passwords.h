/*
 * passwords.h — the passwords of `default`, which come from its rules and from options.
 *
 * Rules belong to the cluster, while `requirepass` and `requirepass-also` belong to each node and
 * come back from its file at every start.  As in Redis, replacing the password in one way ends the
 * password that was set in the other:
 *
 *   ACL SETUSER default resetpass   The hashes of the options are noted as revoked, together with
 *                                   the users (users.h).  A revoked option lets nobody in.
 *   CONFIG SET requirepass new      If the rules have passwords, the new one takes their place.
 *
 * Both need FEATURE_ONE_PASSWORD.  Before that the passwords of options and rules are independent.
 */
#pragma once

#include "services/acl/users.h"

struct command_ctx;
struct acl;

/* Each of requirepass and requirepass-also has a second form if it has a byte order mark. */
enum { ACL_OPTIONS = 4 };

/* The hashes of the options that are set and not revoked; returns how many there are. */
uint32_t acl_option_hashes(const struct acl *acl, char out[ACL_OPTIONS][ACL_HASH_DIGITS]);

/* Rules that remove a marked option as it is shown have to remove the marked form too.  Returns how
 * many such hashes these rules leave out. */
uint32_t acl_marked_forms(const struct acl *acl, const struct slice *rules, uint32_t count,
                          char out[ACL_OPTIONS][ACL_HASH_DIGITS]);

/* acl_user_apply for `default`.  Its rules can also remove the passwords in `options`, which are
 * hashes; those are then revoked. */
MUST_USE bool acl_default_apply(struct acl_users *users, const struct acl_reading *reading,
                                const struct acl_words *options, const struct slice *words,
                                uint32_t count, struct buffer *error);

/* Before CONFIG SET sets these names and values: the hashes that the rules of `default` must have
 * afterwards, one after the other.  Nothing is appended if the rules stay as they are. */
void acl_passwords_after(const struct acl *acl, const struct slice *pairs, uint32_t count,
                         struct buffer *out_hashes);
/* Gives `default` these hashes and no others.  False: they are malformed. */
MUST_USE bool acl_passwords_replace(struct acl_users *users, const struct acl_reading *reading,
                                    struct slice hashes);
/* The same for the whole cluster, as the answer to a command on its leader (cmd_acl_change.c). */
void acl_passwords_propose(struct command_ctx *ctx, struct slice hashes);
