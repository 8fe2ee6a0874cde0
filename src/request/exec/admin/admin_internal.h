/*
 * admin_internal.h — what admin_files.c shares with the other files of its folder.
 */
#pragma once

#include "request/common/common.h"

struct command_ctx admin_context(struct dispatch *dispatch, const struct request *request,
                                 struct reply *reply);
void admin_execute(struct dispatch *dispatch, const struct request *request,
                   struct command_ctx *ctx);
/* Gives the captured reply, or begins the wait that the command has asked for. */
enum outcome admin_conclude(struct dispatch *dispatch, struct request *request,
                            struct command_ctx *ctx, uint32_t audit_id);

/* Queues a command that has asked for COMMAND_WAIT_FILES.  False: too many wait already. */
MUST_USE bool admin_files_keep(struct dispatch *dispatch, struct request *request,
                               const struct command_caller *caller, uint32_t audit_id);
/* Gives the answers that have waited for the mark of the ACL file, if that is on disk. */
void admin_files_answer(struct dispatch *dispatch);
