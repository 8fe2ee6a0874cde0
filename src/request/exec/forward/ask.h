/*
 * ask.h — one node runs an admin command for another, and gives back its reply.
 *
 *   ASK     u64 id   the command as in forward_wire.h: its name and arguments
 *   ASKED   u64 id   its reply in RESP3
 *
 * Both travel over the CLIENT link that the asking node dialed.  Only commands whose row has
 * COMMAND_FOR_NODES are run for others; they run without a connection (ctx->conn is NULL).
 *
 * The asker is answered exactly once, with the reply or with an error that says whether the command
 * may have run: NOQUORUM, it surely did not; UNKNOWN, it was sent, and nothing was heard of it in
 * time.  Nothing is sent twice.
 *
 * Bounds: ASKS_MAX questions at a time, replies of ASK_REPLY_BYTES_MAX.
 *
 * Who wants an answer of several nodes makes parts of it (gather_nodes_new).  Commands need none of
 * this: they call admin_on_nodes, and admin.c does the rest.
 */
#pragma once

#include "answer/answers.h"

struct log;
struct peer_event;
struct peers;
struct dispatch;

enum { PEER_FRAME_ASK = 12, PEER_FRAME_ASKED = 13 }; /* CLIENT channel */
/* In an asker's `part`, where groups stand else: another node's question. */
#define ASKED_PART UINT32_MAX

struct asks;

/* All are borrowed; log may be NULL. */
struct asks *asks_new(struct peers *peers, struct answers *answers, struct log *log);
void asks_free(struct asks *asks); /* NULL is allowed; the askers get no answer */

/* What a node is asked.  argv[0] is the command's name, or its container's. */
struct ask {
    uint64_t node;    /* its number: another member's */
    const char *name; /* its id, for errors */
    uint32_t argc;
    const struct slice *argv; /* copied */
    uint32_t timeout_ms;
    struct asker asker; /* answered once, perhaps before asks_put returns */
};
void asks_put(struct asks *asks, const struct ask *ask, uint64_t now_ms);

/* Events of the CLIENT links.  True: the frame was for us.  `dispatch` runs what others ask. */
bool asks_on_frame(struct asks *asks, struct dispatch *dispatch, const struct peer_event *event);
void asks_on_down(struct asks *asks, uint64_t link);
/* The reply to a question of another node: an answer with ASKED_PART. */
void asks_answered(struct asks *asks, const struct passed_answer *answer);
/* Once per iteration: deadlines, and what found no room on its link. */
void asks_step(struct asks *asks, uint64_t now_ms);
uint64_t asks_deadline_ms(const struct asks *asks); /* UINT64_MAX: none */

/* What admin.c is given (implemented there). */
void admin_run_asked(struct dispatch *dispatch, const struct asker *asker, uint32_t argc,
                     const struct slice *argv);
