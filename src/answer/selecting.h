/*
 * selecting.h — an EXEC on its way that changes its connection: the database, the name, what it
 * subscribes to.
 *
 * Such calls run when EXEC arrives.  Only its answer says whether they count: one that was refused,
 * or that WATCH stopped, leaves the connection as it was.  What the connection sends next waits for
 * that.
 *
 * Read next: request/front/multi.c, services/push/tentative.h.
 */
#pragma once

#include "answer/answers.h"

/* Before the first such call: notes how the connection is. */
struct selecting *selecting_new(struct conn *conn);
bool selecting_has_changed(const struct selecting *selecting);
/* The EXEC is not sent.  Frees it; NULL is allowed. */
void selecting_undo(struct selecting *selecting);
/* Who wants the answer; the client has its place already. */
struct asker selecting_asker(struct selecting *selecting, uint64_t ticket);
/* For answers.c.  Frees it. */
void selecting_answered(struct answers *answers, struct selecting *selecting, struct slice resp,
                        uint64_t version, const struct command *command);
struct conn *selecting_conn(const struct selecting *selecting);
struct asker selecting_client(const struct selecting *selecting);
void selecting_drop(struct selecting *selecting);
