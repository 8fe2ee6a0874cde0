/*
 * selecting.h — an EXEC with a SELECT on its way.
 *
 * Only its answer says whether the connection has another database now: an EXEC that was refused,
 * or that WATCH stopped, leaves the one before.  What the connection sends next waits for that.
 *
 * Read next: request/pipeline_multi.c.
 */
#pragma once

#include "answer/answers.h"

/* Who wants the answer; the client has its place already.  `before`: the database to go back to. */
struct asker selecting_asker(struct conn *conn, uint64_t ticket, uint8_t before);
/* For answers.c.  Frees it. */
void selecting_answered(struct answers *answers, struct selecting *selecting, struct slice resp,
                        uint64_t version, const struct command *command);
struct conn *selecting_conn(const struct selecting *selecting);
struct asker selecting_client(const struct selecting *selecting);
void selecting_drop(struct selecting *selecting);
