/*
 * ask.h — one node runs an admin command for another, and gives back its reply.
 *
 *   ASK      u64 id, the command: its name, the number of its arguments, and those
 *   ASK_AS   u64 id, the caller's user and address, the command; from cluster version 0.4 on
 *   ASKED    u64 id, its reply in RESP3
 *
 * Numbers are varints, and a text follows its size.  All frames travel over the CLIENT link that
 * the asking node dialed.
 *
 * The asker is answered exactly once, with the reply or with an error that says whether the command
 * may have run: NOQUORUM, it surely did not; UNKNOWN, it was sent, and nothing was heard of it in
 * time.  Nothing is sent twice.
 *
 * Bounds: ASKS_MAX questions at a time, replies of ASK_REPLY_BYTES_MAX.
 *
 * Read next: services/admin/on_nodes.h (which commands, and whose rights), ask_spread.c.
 */
#pragma once

#include "answer/answers.h"
#include "services/admin/on_nodes.h"

struct log;
struct peer_event;
struct peers;

enum { PEER_FRAME_ASK = 12, PEER_FRAME_ASKED = 13, PEER_FRAME_ASK_AS = 145 }; /* CLIENT channel */

struct asks;

/* All are borrowed; log may be NULL. */
struct asks *asks_new(struct peers *peers, struct answers *answers, struct log *log);
void asks_free(struct asks *asks); /* NULL is allowed; the askers get no answer */

/* What a node is asked.  argv[0] is the command's name, or its container's. */
struct ask {
    uint64_t node;    /* its number: another member's */
    const char *name; /* its id, for errors */
    uint32_t argc;
    const struct slice *argv;            /* copied */
    const struct command_caller *caller; /* copied; NULL: before cluster version 0.4 */
    uint32_t timeout_ms;
    struct asker asker; /* answered once, perhaps before asks_put returns */
};
void asks_put(struct asks *asks, const struct ask *ask, uint64_t now_ms);
/* Asks the other nodes of a plan for *asker.  True: this node is to run the command too, and to
 * answer what *asker is now.  `asks` is NULL on a standalone node. */
MUST_USE bool asks_spread(struct asks *asks, const struct command_ctx *ctx,
                          const struct on_plan *plan, struct asker *asker,
                          uint32_t request_timeout_ms, uint64_t now_ms);

/* Runs another node's command, and answers ask->asker now or later. */
typedef void ask_run_fn(void *owner, const struct ask *ask);
/* Events of the CLIENT links.  True: the frame was for us. */
bool asks_on_frame(struct asks *asks, const struct peer_event *event, ask_run_fn *run, void *owner);
void asks_on_down(struct asks *asks, uint64_t link);
/* Once per iteration: deadlines, and what found no room on its link. */
void asks_step(struct asks *asks, uint64_t now_ms);
uint64_t asks_deadline_ms(const struct asks *asks); /* UINT64_MAX: none */
