/*
 * admin_internal.h — what admin_config_files.c shares with the other files of its folder.
 */
#pragma once

#include "request/common/common.h"

struct command_ctx admin_context(struct dispatch *dispatch, const struct request *request,
                                 struct reply *reply);
void admin_execute(struct dispatch *dispatch, const struct request *request,
                   struct command_ctx *ctx);
/* Finishes a command that has run: sends its captured reply, forwards it to the cluster's leader,
 * or begins the wait that it has asked for. */
enum outcome admin_conclude(struct dispatch *dispatch, struct request *request,
                            struct command_ctx *ctx, uint32_t audit_id);

/* Queues a command that has asked for COMMAND_WAIT_FILES.  Returns false if too many commands wait
 * already. */
[[nodiscard]] bool admin_files_keep(struct dispatch *dispatch, struct request *request,
                                    const struct command_caller *caller, uint32_t audit_id);
/* Sends the held answers of commands, if the node's reading of its logins is on disk by now
 * (node/login_files.h). */
void admin_files_answer(struct dispatch *dispatch);
