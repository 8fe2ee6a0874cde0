/*
 * on_nodes.h — `ON node` and `ON ALL` at the end of an admin command: where the command runs.
 *
 * Rows with COMMAND_FOR_NODES take the clause, and their functions never see it.  All other admin
 * commands refuse it.  The caller's rights are checked on its own node, like those of any request,
 * and again on each node that runs the command.
 *
 * Read next: answer/ask.h, request/exec/admin/admin.c.
 */
#pragma once

#include "command/command.h"
#include "services/meter/busiest.h"

/* Whether the request has the clause, or an ON in the wrong place that its command would skip. */
bool on_is_named(const struct command *command, uint32_t argc, const struct slice *argv);
/* Whether a client's request needs on_plan: it names ON, or goes to all nodes without that. */
bool on_applies(struct host *host, const struct command *command, uint32_t argc,
                const struct slice *argv);

struct on_plan {
    enum on_target {
        ON_SELF,
        ON_MEMBER,
        ON_ALL,        /* the reply maps the nodes' names to their replies */
        ON_ALL_JOINED, /* CLIENT LIST with `client-list cluster`: the reply is one list */
        ON_ALL_SUMMED, /* TOPCLIENTS: the nodes reply with parts, which are added up */
    } target;
    uint32_t member; /* of ON_MEMBER, by position (host.h) */
    struct command_caller caller;
    /* ON_ALL_SUMMED is to answer this. */
    struct busiest_query query;
};

/* Makes ctx's arguments those for each node, without the clause.  False: an error was written. */
MUST_USE bool on_plan(struct command_ctx *ctx, struct on_plan *out);
/* Whether this node runs what another one asks.  ctx->command may be NULL, and ctx->caller is NULL
 * before cluster version 0.4.  False: an error was written. */
MUST_USE bool on_admits(struct command_ctx *ctx);
/* Logs a command with ON on the node that is about to run it.  Returns as audit_call. */
uint32_t on_audit(const struct command_ctx *ctx);

/* True for those that may leave their answer to the root (command_wait). */
bool command_may_wait(const struct command *command, const struct slice *argv, uint32_t argc);
