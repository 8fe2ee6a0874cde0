/*
 * copies.h — ACL SETUSER and DELUSER of a cluster client that sends them to every node.
 *
 * In Redis Cluster each node has its own users, so all nodes give the same reply.  Here the first
 * copy changes the users of all.  With slot-port-per-node, the leader of the cluster remembers that
 * change, and gives its reply to one copy from each other node without making it again.
 *
 * A change is known by a digest of its words and of the rules that it left its users with.  So a
 * copy is skipped only while its result holds.  A node names itself in a last word, "via PLACE".
 */
#pragma once

#include "base/node_set.h"
#include "services/acl/users.h"

struct acl_copy {
    bool is_fanned_out; /* false: an ordinary command, neither remembered nor skipped */
    bool is_passed_on;  /* it came with its sender's word */
    uint32_t sender;    /* the node that got it, by its place in the list of members */
    uint32_t argc;
    const struct slice *argv; /* with hashes for passwords, and without the sender */
};

struct acl_changes {
    struct acl_change {
        uint8_t digest[SHA256_BYTES];
        struct node_set senders;
        int64_t reply;
    } items[USER_CHANGES_KEPT_MAX];
    uint32_t oldest;
};

/* Describes the command, and takes the sender's word off its arguments. */
struct acl_copy acl_copy_take(struct command_ctx *ctx);
/* Sets the words that go to the leader. */
void acl_copy_pass_on(struct command_ctx *ctx, const struct acl_copy *copy);
/* True: a copy from another node has made this change.  This copy counts as answered then. */
MUST_USE bool acl_copy_is_done(struct command_ctx *ctx, const struct acl_copy *copy,
                               const struct acl_users *users, int64_t *out_reply);
/* The copy has made a change, whose result is `users`. */
void acl_copy_remember(struct command_ctx *ctx, const struct acl_copy *copy,
                       const struct acl_users *users, int64_t reply);
