/*
 * admin_config_files.c — queues the commands that read or write the configuration, ACL or
 * certificate files (COMMAND_WAIT_FILES).
 *
 * Only the first command of the queue has a job on the worker thread, and it runs again when that
 * job has ended (node/config_file_background_io.h).  The answer to ACL LOAD, ACL SAVE or CONFIG
 * REWRITE then also waits until the node's reading of its logins is on disk (node/login_files.h).
 */
#include "request/exec/admin/admin.h"

#include "base/list.h"
#include "base/mem.h"
#include "request/exec/admin/admin_internal.h"
#include "request/exec/forward/forward.h"
#include "services/host/host.h"
#include "services/table.h"

struct file_waiter {
    struct file_waiter *next;
    /* A copy of the waiting request, owned by this struct. */
    struct request *request;
    /* The user and address of the client that sent the command with ON, owned by this struct.
     * Without ON they are NULL. */
    char *user, *address;
    uint32_t audit_id;
};

/* A command's answer, held back until the node's reading is on disk.  The holder of `taker`
 * owns this struct until the answer arrives, and dispatch->file_answers owns it afterwards. */
struct file_answer {
    struct answer_taker taker;
    struct file_answer *next;
    struct dispatch *dispatch;
    const struct command *command;
    struct asker asker;
    struct buffer resp;
};

/* ── answers that wait for the reading ───────────────────────────────────────────────────────── */

static void file_answer_free(struct file_answer *answer)
{
    buffer_free(&answer->resp);
    mem_free(answer);
}

static void take_answer(struct answer_taker *taker, struct slice resp)
{
    struct file_answer *answer = OWNER_OF(taker, struct file_answer, taker);
    if (resp.size == 0) {
        answer_drop(&answer->asker);
        file_answer_free(answer);
        return;
    }
    buffer_append_slice(&answer->resp, resp);
    answer->next = answer->dispatch->file_answers;
    answer->dispatch->file_answers = answer;
}

/* Redirects the request's answer into a struct file_answer.  The answer may come from the cluster's
 * leader, which cannot know whether this node has saved its reading. */
static void intercept_answer(struct dispatch *dispatch, struct request *request)
{
    struct file_answer *answer = mem_alloc(sizeof(*answer));
    *answer = (struct file_answer){ .taker = { .take = take_answer, .conn = request->conn },
                                    .dispatch = dispatch,
                                    .command = request->command,
                                    .asker = request->asker };
    request->asker = (struct asker){ .kind = ASKER_TAKER, .taker = &answer->taker };
}

void admin_files_answer(struct dispatch *dispatch)
{
    while (dispatch->file_answers != NULL && dispatch->host->users->is_marked(dispatch->host)) {
        struct file_answer *answer = dispatch->file_answers;
        dispatch->file_answers = answer->next;
        answer_replay(&dispatch->shard->answers, &answer->asker, answer->command,
                      buffer_slice(&answer->resp), /* version= */ 0);
        file_answer_free(answer);
    }
}

/* ── the queue ───────────────────────────────────────────────────────────────────────────────── */

bool admin_files_keep(struct dispatch *dispatch, struct request *request,
                      const struct command_caller *caller, uint32_t audit_id)
{
    struct file_waiter **last = &dispatch->file_waiters;
    for (uint32_t count = 1; *last != NULL; last = &(*last)->next) {
        if (count++ == FILE_WAITERS_MAX) {
            return false;
        }
    }
    (void)request_asker(request);
    struct file_waiter *waiter = *last = mem_alloc(sizeof(*waiter));
    *waiter = (struct file_waiter){ .request = request_copy(request), .audit_id = audit_id };
    if (caller != NULL) {
        waiter->user = mem_string(caller->user);
        waiter->address = mem_string(caller->address);
    }
    if (request->conn != NULL) {
        conn_await_answers(request->conn);
    }
    return true;
}

static void remove_first(struct dispatch *dispatch)
{
    struct file_waiter *waiter = dispatch->file_waiters;
    dispatch->file_waiters = waiter->next;
    request_free(waiter->request);
    mem_free(waiter->user);
    mem_free(waiter->address);
    mem_free(waiter);
}

bool admin_files_resume(struct dispatch *dispatch)
{
    struct file_waiter *waiter = dispatch->file_waiters;
    if (waiter == NULL) {
        return false;
    }
    struct request request = *waiter->request;
    struct reply capture;
    capture_begin(dispatch, &capture);
    struct command_ctx ctx = admin_context(dispatch, &request, &capture);
    struct command_caller caller;
    if (waiter->user != NULL) {
        caller = (struct command_caller){ slice_from(waiter->user), slice_from(waiter->address) };
        ctx.caller = &caller;
    }
    admin_execute(dispatch, &request, &ctx);
    if (ctx.wait != COMMAND_WAIT_FILES) {
        if (command_container(request.command)->id == COMMAND_ID_acl ||
            request.command->run == config_rewrite_command) {
            intercept_answer(dispatch, &request);
        }
        if (admin_conclude(dispatch, &request, &ctx, waiter->audit_id) == OUTCOME_REPLAN) {
            forward_pass_on(dispatch, &request);
        }
        remove_first(dispatch);
    }
    arena_reset(&dispatch->arena);
    return true;
}

void admin_files_free(struct dispatch *dispatch)
{
    while (dispatch->file_waiters != NULL) {
        answer_drop(&dispatch->file_waiters->request->asker);
        remove_first(dispatch);
    }
    while (dispatch->file_answers != NULL) {
        struct file_answer *answer = dispatch->file_answers;
        dispatch->file_answers = answer->next;
        answer_drop(&answer->asker);
        file_answer_free(answer);
    }
}
