/*
 * admin.h — runs the commands of the node and the cluster.
 */
#pragma once

#include "request/common/common.h"

/* OUTCOME_REPLAN only for another node's request, when this one does not lead the cluster. */
enum outcome admin_run(struct dispatch *dispatch, struct request *request);
/* The same for one that never waits, into any reply. */
void admin_run_into(struct dispatch *dispatch, const struct request *request, struct reply *reply);
/* Leaves the answer to admin_answer_waiting. */
void waiting_begin(struct dispatch *dispatch, struct request *request,
                   const struct command_ctx *ctx);
/* When the first one is late; UINT64_MAX: none will be. */
uint64_t waiting_deadline_ms(const struct dispatch *dispatch);
void waiting_free(struct dispatch *dispatch);
/* Runs the first command that waits for the operator's files again.  False: there is none. */
bool admin_files_resume(struct dispatch *dispatch);
void admin_files_free(struct dispatch *dispatch);
/* Runs what another node asks: an ask_run_fn (answer/ask.h) whose owner is the dispatch. */
void admin_run_asked(void *owner, const struct ask *ask);
/* Answers SAVE, WAIT and the like whose condition has come true. */
void admin_answer_waiting(struct dispatch *dispatch);
