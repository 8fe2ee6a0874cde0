/*
 * broadcast_command_dedup.h — deduplicates the ACL SETUSER and DELUSER commands that a cluster
 * client sends to every node.
 *
 * In Redis Cluster each node has its own users, so all nodes give the same reply.  Here the first
 * copy of the command changes the users of all nodes.  With slot-port-per-node, the cluster's
 * leader remembers that change, and gives its reply to one copy from each other node without
 * repeating the change.
 *
 * A change is identified by a digest of its arguments and of the resulting rules of its users.  So
 * a copy is skipped only while its result is still in force.  A forwarding node identifies itself
 * in a last argument, "via PLACE", with its index in the member list.
 */
#pragma once

#include "base/node_set.h"
#include "services/acl/users.h"

struct acl_fan_out {
    /* True if the client may have sent this command to every node.  Other commands are neither
     * remembered nor skipped. */
    bool is_fanned_out;
    /* True if another node forwarded the command, and named itself in a last argument, "via
     * PLACE". */
    bool is_passed_on;
    /* The node that received the command from the client, as an index into the member list. */
    uint32_t sender;
    uint32_t argc;
    /* The command's arguments, with passwords replaced by hashes and without the "via" argument. */
    const struct slice *argv;
};

struct acl_changes {
    struct acl_change {
        uint8_t digest[SHA256_BYTES];
        struct node_set senders;
        int64_t reply;
    } items[USER_CHANGES_KEPT_MAX];
    uint32_t oldest;
};

/* Returns a description of the running command, and removes the forwarding node's "via" argument
 * from ctx's arguments. */
struct acl_fan_out acl_fan_out_take(struct command_ctx *ctx);
/* Sets the arguments with which the command is forwarded to the cluster's leader. */
void acl_fan_out_pass_on(struct command_ctx *ctx, const struct acl_fan_out *copy);
/* Returns true, with the reply in *out_reply, if the same command sent to another node has already
 * made this change.  The sender of `copy` then counts as answered. */
[[nodiscard]] bool acl_fan_out_is_done(struct command_ctx *ctx, const struct acl_fan_out *copy,
                                       const struct acl_users *users, int64_t *out_reply);
/* Remembers that the command has made a change with the result `users`, so that its duplicates from
 * other nodes get the same reply. */
void acl_fan_out_remember(struct command_ctx *ctx, const struct acl_fan_out *copy,
                          const struct acl_users *users, int64_t reply);
