/*
 * watching.h — a WATCH on its way: its keys' versions come back like the answer to a read.
 *
 * The client is told OK, and the connection keeps the versions for its next EXEC, whose apply
 * compares them (command/calls.h).  A key is read before the OK, so what the client reads behind it
 * is never older than what was noted.  If the WATCH fails, its keys count as changed: the client
 * may have sent its EXEC already, or may not look at the error.
 *
 * Read next: network/server/transaction.h.
 */
#pragma once

#include "answer/answers.h"

struct watching;

/* Who wants the versions of argv[1], argv[2] ...; the client has its place already.  To be answered
 * or dropped like every asker. */
struct asker watching_asker(struct conn *conn, uint64_t ticket, uint32_t argc,
                            const struct slice *argv);
/* For answers.c: versions, or an error, in RESP3.  Frees it. */
void watching_answered(struct answers *answers, struct watching *watching, struct slice resp,
                       const struct command *command);
struct conn *watching_conn(const struct watching *watching);
struct asker watching_client(const struct watching *watching);
void watching_drop(struct watching *watching);
